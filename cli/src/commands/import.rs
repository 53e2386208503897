//! `import`: a config that publishes all keys of a ConfigMap or Secret as files, also later ones.
//!
//! The config refers to its source, and so contains no value of it.

use std::sync::Arc;

use kube::api::PostParams;
use quorate_crds::DistributedConfig;
use quorate_resolve::{Keys, SourceKind, SourceRef, Sources, has_same_values, to_yaml};
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, call},
    commands::lint,
    exit::{CliError, Exit, Result},
    manifest::files::ManifestText,
    options::ImportArgs,
    patch::FIELD_MANAGER,
    printer::{Printer, note},
    resolver::resolve,
    values::reader,
};

/// The extensions of the keys that a layer can read.
const DOCUMENTS: [&str; 6] = [".yaml", ".yml", ".json", ".toml", ".properties", ".env"];

/// Runs the command.
///
/// # Errors
/// Fails when the source is missing or does not fit into a config, or the config exists.
pub async fn run(cluster: &Cluster, printer: Printer, options: &ImportArgs) -> Result {
    let source = options.source.in_namespace(&cluster.namespace);
    let name = options.config.as_deref().unwrap_or(&source.name);
    let import = Import {
        keys: reader::read_keys(cluster, &source).await?,
        source: &source,
        name,
    };
    let layers = if options.layers {
        import.documents()
    } else {
        Vec::new()
    };
    let manifest = import.manifest(&layers);
    let yaml = to_yaml(&manifest.clone().into());
    import.validate(&yaml)?;
    let (config, _) = import.resolve(&layers)?;
    let next = format!(
        "no pod may read this config yet: `kubectl quorate adopt deployment/NAME -n {} --config {name}` grants a workload access",
        cluster.namespace
    );
    if !options.apply && !printer.dry_run {
        printer.print(&manifest, |_| yaml)?;
        note("nothing was created: apply this manifest, or add --apply");
        note(&next);
        return Ok(Exit::Ok);
    }
    let params = PostParams {
        field_manager: Some(FIELD_MANAGER.into()),
        ..PostParams::default()
    };
    let what = format!("create DistributedConfig {}/{name}", cluster.namespace);
    call(&what, cluster.configs().create(&params, &config)).await?;
    printer.print(&manifest, |_| {
        format!("{}/{name} created\n", printer.resource)
    })?;
    note(&next);
    Ok(Exit::Ok)
}

struct Import<'a> {
    source: &'a SourceRef,
    keys: Arc<Keys>,
    name: &'a str,
}

impl Import<'_> {
    fn failure(&self, reason: impl std::fmt::Display) -> CliError {
        CliError::failed(format!("{} cannot be imported: {reason}", self.source))
    }

    /// The config that reads `documents` as layers, and copies all other keys.
    fn manifest(&self, documents: &[&String]) -> Value {
        let field = match self.source.kind {
            SourceKind::Secret => "secretRef",
            _ => "configMapRef",
        };
        let (mut layers, mut files) = (Vec::new(), Vec::new());
        for key in documents {
            let (name, at) = (format!("imported-{}", layers.len() + 1), format!("/{key}"));
            let reference = json!({"name": self.source.name, "key": key});
            layers.push(json!({"name": name, "at": at, field: reference}));
            files.push(json!({"path": key, "from": at}));
        }
        let mut spec = json!({
            "filesFrom": [{field: {"name": self.source.name}}],
            "validation": {"accidents": "Hold"},
        });
        if !layers.is_empty() {
            (spec["layers"], spec["files"]) = (layers.into(), files.into());
        }
        json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": self.name, "namespace": self.source.namespace},
            "spec": spec,
        })
    }

    /// Checks the limits of the CRD, such as those for the name and the number of layers.
    fn validate(&self, yaml: &str) -> Result<()> {
        let text = ManifestText {
            name: String::new(),
            text: yaml.to_owned(),
        };
        let (report, _) = lint::check(&[text], &self.source.namespace, true);
        report
            .problems
            .first()
            .map_or(Ok(()), |problem| Err(self.failure(&problem.message)))
    }

    fn resolve(
        &self,
        documents: &[&String],
    ) -> Result<(DistributedConfig, quorate_resolve::Bundle)> {
        let config = serde_json::from_value(self.manifest(documents))
            .map_err(|error| self.failure(error))?;
        let mut sources = Sources::default();
        sources
            .keys
            .insert(self.source.clone(), Some(Arc::clone(&self.keys)));
        let bundle = resolve(&config, &sources).map_err(|problems| self.failure(problems))?;
        Ok((config, bundle))
    }

    /// The keys whose files keep all their values if they are rendered from layers.
    fn documents(&self) -> Vec<&String> {
        let mut documents = Vec::new();
        let Ok((_, copied)) = self.resolve(&[]) else {
            return documents;
        };
        for key in self
            .keys
            .0
            .keys()
            .filter(|key| DOCUMENTS.iter().any(|end| key.ends_with(end)))
        {
            documents.push(key);
            let rendered = self.resolve(&documents);
            if !rendered.is_ok_and(|(config, rendered)| {
                has_same_values(&config.spec.files, &copied, &rendered)
            }) {
                note(&format!(
                    "{key} is copied unchanged: a layer would not keep all its values"
                ));
                documents.pop();
            }
        }
        documents
    }
}
