//! `diff -f`: what applying manifests would publish, and which pods would be asked. Only reads.
//!
//! The objects of the manifests take the place of those in the cluster, and the operator's code
//! resolves every config that depends on one of them.

mod pods;
mod workload;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kube::{Api, ResourceExt, api::ListParams};
use quorate_crds::{
    DistributedConfig,
    head::{Bundle, Head},
    names,
};
use quorate_resolve::{SourceKind, SourceRef, Sources, change, output, references};
use serde::Serialize;

use self::pods::Stage;
use crate::{
    cluster::{Cluster, list_readable},
    commands::{
        diff::read_revision,
        lint::{self, diagnostics_text},
    },
    difference::{FileDiff, compare_files, files_text},
    exit::{CliError, Exit, Result},
    format::{Style, Tone, printable},
    manifest::{files, objects::Manifests},
    options::DiffArgs,
    printer::{Printer, note},
    resolver::{resolve, resolve_change},
    revision_store, shared, sources,
};

#[derive(Serialize)]
struct Previews {
    configs: Vec<Preview>,
}

#[derive(Serialize)]
struct Preview {
    namespace: String,
    name: String,
    effect: Effect,
    message: String,
    files: Vec<FileDiff>,
    stages: Vec<Stage>,
    restarts: Vec<String>,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Effect {
    Unchanged,
    /// Published at once, whatever the strategy.
    Published,
    RolledOut,
    /// The files stay, but an output gets other ones.
    Remapped,
    /// The files differ, but stay as they are.
    Held,
    Invalid,
}

/// Runs the command.
///
/// # Errors
/// Fails when a manifest, a source or a published Secret cannot be read.
pub async fn run(cluster: &Cluster, printer: Printer, options: &DiffArgs) -> Result {
    let texts = files::read(&options.filename)?;
    let manifests = Manifests::of(&texts, &cluster.namespace);
    let problems = lint::check_forms(&manifests, &texts);
    if !problems.is_empty() {
        note(diagnostics_text(Style::default(), &problems).trim_end());
        return Ok(Exit::Failed);
    }
    let (mut sources, _) = manifests.sources();
    let live = live_configs(cluster, &manifests).await?;
    for (reference, config) in &live {
        sources
            .configs
            .entry(reference.clone())
            .or_insert_with(|| Some(Arc::clone(config)));
    }
    let changed = Box::pin(add_changed_files(cluster, &manifests, &live, &mut sources)).await?;
    let mut configs = Vec::new();
    for (reference, config) in &sources.configs {
        let Some(config) = config else { continue };
        let inputs = references(config, &sources);
        let live = live.get(reference).map(AsRef::as_ref);
        let workload = workload::in_manifests(config, &manifests, &cluster.namespace);
        let is_affected = inputs
            .iter()
            .chain([reference])
            .any(|input| manifests.find(input).is_some() || changed.contains(input))
            || workload.is_some()
            || live.is_some_and(|live| workload::has_source(live, &manifests))
            || sources::selects_any(cluster, config, &sources).await?;
        if is_affected
            && options
                .name
                .as_ref()
                .is_none_or(|name| *name == reference.name)
        {
            let cluster = Cluster {
                namespace: reference.namespace.clone(),
                ..cluster.clone()
            };
            let config = as_applied(config, live);
            configs.push(match &config.spec.workload {
                None => preview(&cluster, &config, live, &sources).await?,
                Some(protected) => {
                    match workload::expand(&cluster, (&config, protected), workload, &sources).await
                    {
                        Ok((config, sources)) => preview(&cluster, &config, live, &sources).await?,
                        Err(error) => Preview::of(&config).refused(error)?,
                    }
                }
            });
        }
    }
    if configs.is_empty() {
        note("the manifests affect no such DistributedConfig");
    }
    let previews = Previews { configs };
    printer.print(&previews, |style| {
        previews
            .configs
            .iter()
            .map(|preview| preview.text(style))
            .collect()
    })?;
    let effects = || previews.configs.iter().map(|preview| preview.effect);
    Ok(if effects().any(|effect| effect == Effect::Invalid) {
        Exit::Failed
    } else if options.exit_code && effects().any(|effect| effect != Effect::Unchanged) {
        Exit::Different
    } else {
        Exit::Ok
    })
}

/// Adds the shared files that the manifests would change, and returns their configs. The users of a
/// config that would hold the change back keep reading what is published.
async fn add_changed_files(
    cluster: &Cluster,
    manifests: &Manifests,
    live: &BTreeMap<SourceRef, Arc<DistributedConfig>>,
    sources: &mut Sources,
) -> Result<BTreeSet<SourceRef>> {
    let mut changed = BTreeSet::new();
    for (file, owner) in shared::in_order(sources) {
        let live = live.get(&file.config).map(AsRef::as_ref);
        let owner = as_applied(&owner, live);
        let mut inputs = references(&owner, sources)
            .into_iter()
            .chain([file.config.clone()]);
        if !inputs.any(|input| manifests.find(&input).is_some() || changed.contains(&input)) {
            continue;
        }
        let cluster = Cluster {
            namespace: file.config.namespace.clone(),
            ..cluster.clone()
        };
        let effect = preview(&cluster, &owner, live, sources).await?.effect;
        if matches!(effect, Effect::Published | Effect::RolledOut) && owner.spec.pin.is_none() {
            let complete = sources::complete(&cluster, &owner, sources.clone()).await?;
            changed.insert(file.config.clone());
            shared::add(sources, file, &owner, resolve(&owner, &complete).as_ref());
        }
    }
    Ok(changed)
}

/// Lists the configs of all namespaces or, without that right, of those in the manifests.
async fn live_configs(
    cluster: &Cluster,
    manifests: &Manifests,
) -> Result<BTreeMap<SourceRef, Arc<DistributedConfig>>> {
    let (client, all) = (&cluster.client, ListParams::default());
    let configs = match list_readable(&Api::all(client.clone()), &all).await {
        Err(error) if error.code() == Some(403) => {
            note("configs of other namespaces are not shown: you may not list them");
            let namespaces = manifests
                .objects
                .iter()
                .map(|object| &object.reference.namespace);
            let mut configs = Vec::new();
            for namespace in namespaces.collect::<BTreeSet<_>>() {
                configs.extend(
                    list_readable(&Api::namespaced(client.clone(), namespace), &all).await?,
                );
            }
            configs
        }
        listed => listed?,
    };
    let entry = |config: DistributedConfig| {
        let (namespace, name) = (config.namespace().unwrap_or_default(), config.name_any());
        (
            SourceRef {
                kind: SourceKind::DistributedConfig,
                namespace,
                name,
            },
            Arc::new(config),
        )
    };
    Ok(configs.into_iter().map(entry).collect())
}

/// The config after `kubectl apply`, which keeps a pin or a suspension that no apply has set.
fn as_applied(written: &DistributedConfig, live: Option<&DistributedConfig>) -> DistributedConfig {
    let mut config = written.clone();
    config.metadata.uid = live.and_then(ResourceExt::uid);
    let Some(live) = live else { return config };
    let stays = |field: &str| {
        !live.managed_fields().iter().any(|entry| {
            let applies = entry.operation.as_deref() == Some("Apply")
                || entry.manager.as_deref() == Some("kubectl-client-side-apply");
            applies
                && entry
                    .fields_v1
                    .as_ref()
                    .is_some_and(|fields| fields.0["f:spec"][field].is_object())
        })
    };
    config.spec.pin = config
        .spec
        .pin
        .or(live.spec.pin.clone().filter(|_| stays("f:pin")));
    config.spec.suspend |= live.spec.suspend && stays("f:suspend");
    config
}

async fn preview(
    cluster: &Cluster,
    config: &DistributedConfig,
    live: Option<&DistributedConfig>,
    sources: &Sources,
) -> Result<Preview> {
    let mut preview = Preview::of(config);
    let content = content(cluster, config, sources).await;
    let bundle = match content.and_then(|bundle| check_outputs(config, bundle)) {
        Err(error) => return preview.refused(error),
        Ok(bundle) => bundle,
    };
    let head = revision_store::read(
        cluster,
        config,
        &names::head_name(&preview.name),
        names::HEAD_TYPE,
    )
    .await?;
    let bundle = match live.zip(head.as_ref()) {
        Some((live, head)) if Box::pin(is_other_form(cluster, live, head, &bundle)).await? => {
            head.bundle.clone()
        }
        _ => bundle,
    };
    (preview.effect, preview.message) = effect(config, head.as_ref(), &bundle.hash());
    let mut denial = None;
    if let (Effect::RolledOut, Some(head)) = (preview.effect, &head) {
        let name = change::name(&head.hash, &bundle.hash());
        if !live
            .into_iter()
            .chain([config])
            .any(|of| change::is_allowed(of, &name))
        {
            let sources = sources::complete(cluster, config, sources.clone()).await?;
            denial = resolve_change(config, &sources, Some(&head.bundle)).err();
            denial = denial.or_else(|| accidents(config, &sources, [&head.bundle, &bundle]));
        }
    }
    if let Some(problems) = denial {
        (preview.effect, preview.message) = (Effect::Invalid, problems.to_string());
    }
    preview.files = compare_files(&head.map(|head| head.bundle).unwrap_or_default(), &bundle);
    if matches!(preview.effect, Effect::Unchanged | Effect::Held)
        && !config.spec.suspend
        && let Some(output) = remapped_output(config, live)
    {
        preview.effect = Effect::Remapped;
        preview.message += &format!(", but output {output} would get other files or keys");
        preview.restarts = restarts(config, live);
    }
    let rollout = match preview.effect {
        Effect::Published => None,
        Effect::RolledOut => config.spec.rollout.clone(),
        Effect::Unchanged | Effect::Remapped | Effect::Held | Effect::Invalid => {
            return Ok(preview);
        }
    };
    if let Some(protected) = &config.spec.workload {
        preview.restarts = vec![protected.reference().to_string()];
        return Ok(preview);
    }
    preview.restarts = restarts(config, live);
    match pods::list(cluster, config).await {
        Ok(pods) => preview.stages = pods::stages(&rollout.unwrap_or_default(), &pods),
        Err(error) => note(&format!("pods are not shown: {error}")),
    }
    Ok(preview)
}

/// Whether these files are the published ones, which another version has rendered in another form.
async fn is_other_form(
    cluster: &Cluster,
    live: &DistributedConfig,
    head: &Head,
    files: &Bundle,
) -> Result<bool> {
    if files.hash() == head.hash || live.spec.workload.is_some() {
        return Ok(false);
    }
    // The manifests may replace sources that the user cannot read.
    let Ok(stored) = sources::fetch_all(cluster, live).await else {
        return Ok(false);
    };
    let today = resolve_change(live, &stored, None);
    Ok(today.is_ok_and(|today| today.bundle.hash() == files.hash())
        && crate::observed::gives(cluster, live, head).await?)
}

/// Notes the warnings about a change, and returns why it would be held as an accident.
fn accidents(
    config: &DistributedConfig,
    sources: &Sources,
    bundles: [&quorate_resolve::Bundle; 2],
) -> Option<quorate_resolve::Problems> {
    use quorate_resolve::accidents::{Survey, Verdict, find};
    let [old, new] = bundles.map(|bundle| Survey::of(bundle, None));
    let found = find([&old, &new], jiff::Timestamp::now());
    let Verdict { denials, warnings } = Verdict::of(config, sources, &found, true);
    for warning in warnings {
        note(&crate::format::printable(&format!("warning: {warning}")));
    }
    (!denials.is_empty()).then_some(quorate_resolve::Problems(denials))
}

/// The first existing output that would get other files or keys, which restarts workloads.
fn remapped_output<'a>(
    config: &'a DistributedConfig,
    live: Option<&DistributedConfig>,
) -> Option<&'a str> {
    let before = &live?.spec.outputs;
    let remapped = config.spec.outputs.iter().find(|new| {
        let mut same = before
            .iter()
            .filter(|old| old.kind == new.kind && old.name == new.name);
        same.any(|old| old.mapping() != new.mapping())
    });
    Some(&remapped?.name)
}

/// The workloads that the config would name, and those whose annotations ask for restarts today.
fn restarts(config: &DistributedConfig, live: Option<&DistributedConfig>) -> Vec<String> {
    let named = |of: &DistributedConfig| of.spec.restart.clone().map(|restart| restart.workloads);
    let [new, old] = [named(config), live.and_then(named)].map(Option::unwrap_or_default);
    let status = live.and_then(|live| live.status.as_ref());
    let annotated = status
        .into_iter()
        .flat_map(|status| &status.restarts)
        .map(|restart| &restart.workload)
        .filter(|workload| !old.contains(workload) && !new.contains(workload));
    new.iter()
        .chain(annotated)
        .map(ToString::to_string)
        .collect()
}

async fn content(
    cluster: &Cluster,
    config: &DistributedConfig,
    sources: &Sources,
) -> Result<Bundle> {
    if let Some(pin) = &config.spec.pin {
        return Ok(read_revision(cluster, config, pin.revision).await?.bundle);
    }
    let mut rules = config
        .spec
        .rollout
        .iter()
        .flat_map(|rollout| rollout.problems(config.spec.selects_pods()));
    if let Some(problem) = rules.next() {
        return Err(CliError::failed(problem.to_string()));
    }
    let sources = sources::complete(cluster, config, sources.clone()).await?;
    let resolution = resolve_change(config, &sources, None)
        .map_err(|problems| CliError::failed(problems.to_string()))?;
    for warning in &resolution.notes.warnings {
        note(&printable(&format!(
            "warning: {}: {warning}",
            config.name_any()
        )));
    }
    Ok(resolution.bundle)
}

/// Passes the files on, if all outputs can be made of them.
fn check_outputs(config: &DistributedConfig, bundle: Bundle) -> Result<Bundle> {
    for of in &config.spec.outputs {
        output::keys(&config.spec, of, &bundle)
            .map_err(|error| CliError::failed(format!("output {}: {error}", of.name)))?;
    }
    Ok(bundle)
}

fn effect(config: &DistributedConfig, head: Option<&Head>, hash: &str) -> (Effect, String) {
    let spec = &config.spec;
    let rolled_back = head.and_then(|head| head.rollout_state.rolled_back.as_ref());
    let pinned = spec
        .pin
        .as_ref()
        .map(|pin| format!(", since spec.pin names revision {}", pin.revision));
    let pinned = pinned.unwrap_or_default();
    match head {
        Some(head) if head.hash == hash => (
            Effect::Unchanged,
            format!("revision {} stays{pinned}", head.revision),
        ),
        _ if spec.suspend => (
            Effect::Held,
            "nothing is published while spec.suspend is true".into(),
        ),
        None => (
            Effect::Published,
            "the first revision would be published at once".into(),
        ),
        Some(_) if spec.pin.is_some() => (
            Effect::Published,
            format!("would be published at once{pinned}"),
        ),
        Some(_) if rolled_back.is_some_and(|entry| entry.hash == hash) => (
            Effect::Held,
            "this content was rolled back, and waits for `retry`".into(),
        ),
        Some(head) if spec.workload.is_some() => (
            Effect::RolledOut,
            format!(
                "would replace revision {} by the workload's own strategy",
                head.revision
            ),
        ),
        Some(head) => {
            let strategy = spec
                .rollout
                .as_ref()
                .map(|rollout| rollout.strategy)
                .unwrap_or_default();
            (
                Effect::RolledOut,
                format!(
                    "would replace revision {} by strategy {strategy}",
                    head.revision
                ),
            )
        }
    }
}

impl Preview {
    fn of(config: &DistributedConfig) -> Self {
        Self {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            effect: Effect::Invalid,
            message: String::new(),
            files: Vec::new(),
            stages: Vec::new(),
            restarts: Vec::new(),
        }
    }

    /// Takes a fault of the config as its message, and passes other errors on.
    fn refused(self, error: CliError) -> Result<Self> {
        match error.exit {
            Exit::Failed | Exit::NotFound => Ok(Self {
                message: error.message,
                ..self
            }),
            _ => Err(error),
        }
    }

    fn text(&self, style: Style) -> String {
        let tone = if self.effect == Effect::Invalid {
            Tone::Bad
        } else {
            Tone::Strong
        };
        let title = printable(&format!(
            "{}/{}: {}",
            self.namespace, self.name, self.message
        ));
        let stages: String = self.stages.iter().map(|stage| stage.text(style)).collect();
        let restarts = if self.restarts.is_empty() {
            String::new()
        } else {
            format!("restarts: {}\n", printable(&self.restarts.join(", ")))
        };
        format!(
            "{}\n{}{stages}{restarts}",
            style.paint(tone, &title),
            files_text(style, &self.files)
        )
    }
}
