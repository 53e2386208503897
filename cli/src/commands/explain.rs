//! `explain`: which layer sets each value, and which layers it overrides; and which object each
//! file of `spec.filesFrom` is copied from.
//!
//! The published Secret (head) stores this provenance. The command gets the values by resolving the
//! layers with the user's own permissions, if the result is identical to the head, or if the
//! operator confirms that these layers give the head. Otherwise it shows those that the published
//! files have. Values from Secrets are never shown.

use std::collections::BTreeMap;

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Layer, head::Head, names};
use quorate_resolve::{
    Bundle, Merged, Provenance, SourceKind, SourceRef, Sources, config_reference,
    difference::Origins, files_from, masked::PLACEHOLDER, merge, public_values::PublicValues,
    redaction::MIN_SECRET_BYTES, workload::copies,
};
use serde::Serialize;
use serde_json::Value;

use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{Cell, Style, Tone, table},
    observed, options, pointer,
    printer::{Printer, note},
    resolver::resolve,
    revision_store, sources,
};

/// The replacement for a value from a Secret.
const REDACTED: &str = "«redacted»";
/// The maximum number of characters of a value that a table shows.
const MAX_VALUE_CHARS: usize = 60;

/// The origin of values.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// Namespace of the config.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The published revision. Absent if the current layers are explained instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// The layers, lowest precedence first.
    pub layers: Vec<LayerSource>,
    /// The requested values.
    pub keys: Vec<ExplainedKey>,
    /// The requested files of `spec.filesFrom`, each with the object that has its key.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// The reason why values or the revision are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A layer.
#[derive(Debug, PartialEq, Serialize)]
pub struct LayerSource {
    /// Its name.
    pub name: String,
    /// The object or field that has its values.
    pub source: String,
}

/// A value that one layer sets as a whole: a scalar, a list or an empty object.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ExplainedKey {
    /// JSON pointer to the value.
    pub key: String,
    /// The value, if known and not from a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// Whether the value is known to be from a Secret.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub secret: bool,
    /// Whether a layer deleted the value by null.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The layer that sets or deletes the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layer: Option<String>,
    /// The overridden layers, highest precedence first.
    pub overrode: Vec<String>,
}

/// Runs the command.
///
/// # Errors
/// Fails when the config or key does not exist, or when neither the head nor the layers can be
/// read.
pub async fn run(cluster: &Cluster, printer: Printer, options: &options::ExplainArgs) -> Result {
    let prefix = pointer::tokens(options.key.as_deref().unwrap_or_default())
        .map_err(|error| CliError::new(error.to_string()))?;
    let explanation = fetch(cluster, &options.name, &pointer::of(&prefix)).await?;
    if explanation.keys.is_empty() && explanation.files.is_empty() {
        return Err(CliError::not_found(format!(
            "DistributedConfig {}/{} has no value at {}",
            explanation.namespace,
            explanation.name,
            options.key.as_deref().unwrap_or("/")
        )));
    }
    if let Some(text) = &explanation.note {
        note(text);
    }
    printer.print(&explanation, |style| text(style, &explanation))?;
    Ok(Exit::Ok)
}

/// Explains the values below a JSON pointer.
pub(super) async fn fetch(cluster: &Cluster, name: &str, prefix: &str) -> Result<Explanation> {
    let config = cluster.config(name).await?;
    let head = head(cluster, &config).await;
    if config.spec.workload.is_some() {
        return Ok(of_workload(&config, head?.as_ref(), prefix));
    }
    let sources = sources::fetch_all(cluster, &config).await;
    // After the sources, so that it is false if one has changed before it was read.
    let is_confirmed = match (&head, &sources) {
        (Ok(Some(head)), Ok(_)) => observed::gives(cluster, &config, head).await?,
        _ => false,
    };
    explain(&config, head, sources, prefix, is_confirmed)
}

/// The files of a protected workload are keys of its sources, and there are no values.
fn of_workload(config: &DistributedConfig, head: Option<&Head>, prefix: &str) -> Explanation {
    let namespace = config.namespace().unwrap_or_default();
    let mut files = BTreeMap::new();
    for (source, keys) in head.iter().flat_map(|head| copies(&head.bundle)) {
        let origin = source.within(&namespace).to_string();
        let paths = keys.0.keys().map(|key| format!("{source}/{key}"));
        let asked = paths.filter(|path| pointer::is_within(&format!("/{path}"), prefix));
        files.extend(asked.map(|path| (path, origin.clone())));
    }
    Explanation {
        namespace,
        name: config.name_any(),
        revision: head.map(|head| head.revision),
        layers: Vec::new(),
        keys: Vec::new(),
        files,
        note: Some("a protected workload has no layers: its sources are copied whole".into()),
    }
}

async fn head(cluster: &Cluster, config: &DistributedConfig) -> Result<Option<Head>> {
    revision_store::read(
        cluster,
        config,
        &names::head_name(&config.name_any()),
        names::HEAD_TYPE,
    )
    .await
}

/// `is_confirmed` is whether the operator has found that the sources give the head.
#[allow(clippy::too_many_arguments, reason = "independent inputs")]
fn explain(
    config: &DistributedConfig,
    head: Result<Option<Head>>,
    sources: Result<Sources>,
    prefix: &str,
    is_confirmed: bool,
) -> Result<Explanation> {
    let published = head.as_ref().ok().and_then(Option::as_ref);
    let mut files = copied_files(config, published, sources.as_ref().ok());
    files.retain(|path, _| prefix.is_empty() || prefix == format!("/{path}"));
    let in_files = published.map(|head| published_values(config, head, sources.as_ref().ok()));
    let resolved = sources.and_then(|sources| resolve_layers(config, &sources));
    let own_hash = resolved.as_ref().ok().map(|(bundle, _)| bundle.hash());
    let other_cluster = (published.filter(|head| own_hash.as_ref() != Some(&head.hash)))
        .and_then(|head| other_cluster(config, head));
    if let Some(cluster) = other_cluster {
        for origin in files.values_mut() {
            *origin = format!("cluster {cluster}");
        }
    }
    let (mut provenance, revision, mut merged, note) = match (head, resolved) {
        (Ok(Some(head)), resolved) => {
            let stored = stored_provenance(&head.bundle);
            let stored = stored.or_else(|| config.spec.layers.is_empty().then(Provenance::default));
            let provenance = stored.ok_or_else(|| {
                CliError::not_found(format!(
                    "revision {} has no provenance: its files left no room for it in the Secret",
                    head.revision
                ))
            })?;
            let (merged, note) = match resolved {
                Ok((bundle, merged))
                    if bundle.hash() == head.hash
                        && stored_provenance(&bundle) == stored_provenance(&head.bundle) =>
                {
                    (Some(merged), None)
                }
                _ if let Some(cluster) = other_cluster => (
                    None,
                    Some(format!(
                        "these are the values in the pods' files: revision {} comes from the layers \
                         of cluster {cluster}",
                        head.revision
                    )),
                ),
                Ok((_, merged)) if is_confirmed => (
                    Some(merged),
                    Some(format!(
                        "another version of Quorate rendered revision {} from these layers, so its files may have these values in another form",
                        head.revision
                    )),
                ),
                Ok(_) => (
                    None,
                    Some(format!(
                        "these are the values in the pods' files: the current layers differ from \
                         revision {}",
                        head.revision
                    )),
                ),
                Err(failure) => (
                    None,
                    Some(format!(
                        "these are the values in the pods' files: {failure}"
                    )),
                ),
            };
            (provenance, Some(head.revision), merged, note)
        }
        (head, Ok((_, merged))) => {
            let reason = head.err().map_or_else(
                || "nothing is published yet".to_owned(),
                |failure| failure.message,
            );
            let note = format!("these are the current layers, not what pods read: {reason}");
            (Provenance::of(&merged), None, Some(merged), Some(note))
        }
        (Err(failure), Err(_)) | (Ok(None), Err(failure)) => return Err(failure),
    };
    if let Some(merged) = &mut merged {
        merged
            .tree
            .reveal(&pointer::tokens(prefix).unwrap_or_default());
        provenance = Provenance::of(merged);
    }
    Ok(Explanation {
        namespace: config.namespace().unwrap_or_default(),
        name: config.name_any(),
        revision,
        layers: provenance
            .layers
            .iter()
            .map(|name| match other_cluster {
                Some(cluster) => LayerSource {
                    name: name.clone(),
                    source: format!("cluster {cluster}"),
                },
                None => layer_source(config, name),
            })
            .collect(),
        keys: if provenance.layers.is_empty() && !config.spec.files_from.is_empty() {
            Vec::new()
        } else {
            keys(
                &provenance,
                &merged
                    .as_ref()
                    .map(merged_values)
                    .or(in_files)
                    .unwrap_or_default(),
                prefix,
            )
        },
        files,
        note,
    })
}

/// The cluster that has decided the published files, unless this one's layers have given them.
fn other_cluster<'a>(config: &'a DistributedConfig, head: &Head) -> Option<&'a str> {
    let decision = config.status.as_ref()?.agreement.as_ref()?;
    (head.inputs.is_none() && decision.hash == head.hash).then_some(&decision.origin)
}

/// The origin of each published file of `spec.filesFrom` or, without a head, of each current one.
fn copied_files(
    config: &DistributedConfig,
    head: Option<&Head>,
    sources: Option<&Sources>,
) -> BTreeMap<String, String> {
    let origins = sources
        .into_iter()
        .flat_map(|sources| files_from::origins(config, sources));
    let mut origins: BTreeMap<_, _> = origins
        .map(|(path, source)| (path, source.to_string()))
        .collect();
    let Some(head) = head.filter(|_| !config.spec.files_from.is_empty()) else {
        return origins;
    };
    let paths = head.bundle.files.keys();
    paths
        .filter(|path| config.spec.files.iter().all(|file| file.path != **path))
        .map(|path| {
            let unknown = || "(a key that is gone, or that you may not read)".to_owned();
            (path.clone(), origins.remove(path).unwrap_or_else(unknown))
        })
        .collect()
}

fn resolve_layers(config: &DistributedConfig, sources: &Sources) -> Result<(Bundle, Merged)> {
    let failed = |problems: &dyn std::fmt::Display| {
        CliError::new(format!("the current layers do not resolve: {problems}"))
    };
    let bundle = resolve(config, sources).map_err(|problems| failed(&problems))?;
    let merged = merge(config, sources).map_err(|problems| failed(&problems))?;
    Ok((bundle, merged))
}

/// The known values by their pointers. One from a Secret is `None`.
type Values = BTreeMap<String, Option<Value>>;

fn merged_values(merged: &Merged) -> Values {
    let mut values = Values::new();
    merged.tree.visit_leaves(&mut |pointer, leaf| {
        values.insert(pointer.to_owned(), (!leaf.secret()).then(|| leaf.to_json()));
    });
    values
}

/// The values in the published files. One that has moved into a Secret since is hidden too.
fn published_values(config: &DistributedConfig, head: &Head, sources: Option<&Sources>) -> Values {
    let PublicValues { provenance, values } = PublicValues::of(&config.spec, &head.bundle);
    let no_sources = Sources::default();
    let origins = Origins {
        config,
        sources: sources.unwrap_or(&no_sources),
    };
    let secrets = origins
        .sources
        .keys
        .iter()
        .filter(|(source, _)| source.kind == SourceKind::Secret);
    let secrets = secrets
        .flat_map(|(_, keys)| keys)
        .flat_map(|keys| keys.0.values());
    let secrets: Vec<_> = secrets
        .map(|value| String::from_utf8_lossy(value))
        .collect();
    let is_public = |value: &Value| {
        let text = value.as_str().filter(|text| text.len() >= MIN_SECRET_BYTES);
        text.is_none_or(|text| {
            text != PLACEHOLDER && !secrets.iter().any(|secret| secret.contains(text))
        })
    };
    let of_secret_layers = provenance.leaves.iter().filter_map(|(pointer, layers)| {
        let layer = provenance.layers.get(usize::from(*layers.first()?))?;
        (origins.source_of(layer).kind == SourceKind::Secret).then(|| (pointer.clone(), None))
    });
    let shown = values
        .into_iter()
        .map(|(pointer, value)| (pointer, Some(value).filter(is_public)));
    shown.chain(of_secret_layers).collect()
}

fn keys(provenance: &Provenance, values: &Values, prefix: &str) -> Vec<ExplainedKey> {
    let name = |index: &u16| {
        provenance
            .layers
            .get(usize::from(*index))
            .cloned()
            .unwrap_or_default()
    };
    // A list is one value, so the requested key may be an element of it.
    let relevant = |key: &str| {
        pointer::is_within(key, prefix) || (!key.is_empty() && pointer::is_within(prefix, key))
    };
    let key = |(key, layers): (&String, &Vec<u16>), deleted: bool| {
        let leaf = values.get(key).filter(|_| !deleted);
        let secret = leaf.is_some_and(Option::is_none);
        ExplainedKey {
            key: if key.is_empty() {
                "/".to_owned()
            } else {
                key.clone()
            },
            value: leaf.cloned().flatten(),
            secret,
            deleted,
            layer: layers.first().map(name),
            overrode: layers.iter().skip(1).map(name).collect(),
        }
    };
    let given = provenance
        .leaves
        .iter()
        .filter(|(pointer, _)| relevant(pointer))
        .map(|leaf| key(leaf, false));
    let deleted = provenance
        .deleted
        .iter()
        .filter(|(pointer, _)| relevant(pointer))
        .map(|leaf| key(leaf, true));
    let mut all: Vec<ExplainedKey> = given.chain(deleted).collect();
    all.sort_by(|a, b| a.key.cmp(&b.key));
    all
}

/// The source of a layer. `platform/base` is layer `base` of the config that layer `platform`
/// names.
fn layer_source(config: &DistributedConfig, name: &str) -> LayerSource {
    let (own, inner) = name
        .split_once('/')
        .map_or((name, None), |(own, inner)| (own, Some(inner)));
    let layer = config.spec.layers.iter().find(|layer| layer.name == own);
    let source = layer.map_or_else(
        || "a layer that was removed from the spec".to_owned(),
        |l| source(config, l),
    );
    let source = inner.map_or_else(
        || source.clone(),
        |inner| format!("layer {inner} of {source}"),
    );
    LayerSource {
        name: name.to_owned(),
        source,
    }
}

fn source(config: &DistributedConfig, layer: &Layer) -> String {
    let own = config.namespace().unwrap_or_default();
    let reference = |kind, namespace: &str, name: &str| {
        SourceRef {
            kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
        .to_string()
    };
    let object = |kind, object: &quorate_crds::ObjectRef| {
        let key = object
            .key
            .as_ref()
            .map(|key| format!(" key {key}"))
            .unwrap_or_default();
        reference(kind, &own, &object.name) + &key
    };
    let from = match (&layer.config_map_ref, &layer.secret_ref, &layer.config_ref) {
        (Some(map), ..) => object(SourceKind::ConfigMap, map),
        (_, Some(secret), _) => object(SourceKind::Secret, secret),
        (.., Some(target)) => {
            let file = target.file.as_ref().map(|file| format!(" file {file}"));
            config_reference(config, target).to_string() + &file.unwrap_or_default()
        }
        _ => "inline".to_owned(),
    };
    layer
        .at
        .as_ref()
        .map_or_else(|| from.clone(), |at| format!("{from} at {at}"))
}

fn text(style: Style, explanation: &Explanation) -> String {
    let rows: Vec<Vec<Cell>> = explanation
        .keys
        .iter()
        .map(|key| {
            let value = match &key.value {
                _ if key.deleted => Cell::toned("(deleted)", Tone::Faint),
                _ if key.secret => Cell::toned(REDACTED, Tone::Faint),
                Some(value) => truncate(&value.to_string()).into(),
                None => "".into(),
            };
            let layer = Cell::toned(key.layer.as_deref().unwrap_or_default(), Tone::Good);
            vec![
                (&key.key).into(),
                value,
                layer,
                Cell::toned(key.overrode.join(", "), Tone::Faint),
            ]
        })
        .collect();
    let mut text = match explanation.revision {
        Some(revision) => format!(
            "{}/{}, revision {revision}\n\n",
            explanation.namespace, explanation.name
        ),
        None => format!("{}/{}\n\n", explanation.namespace, explanation.name),
    };
    if !explanation.files.is_empty() {
        let files = explanation.files.iter();
        let files: Vec<Vec<Cell>> = files
            .map(|(path, source)| vec![path.into(), source.into()])
            .collect();
        text += &table(style, &["FILE", "COPIED FROM"], &files);
        if rows.is_empty() {
            return text;
        }
        text.push('\n');
    }
    text += &table(style, &["KEY", "VALUE", "LAYER", "OVERRIDES"], &rows);
    let layers: Vec<Vec<Cell>> = explanation
        .layers
        .iter()
        .map(|layer| vec![(&layer.name).into(), (&layer.source).into()])
        .collect();
    text + "\n" + &table(style, &["LAYER", "SOURCE (the last wins)"], &layers)
}

fn truncate(value: &str) -> String {
    if value.chars().count() <= MAX_VALUE_CHARS {
        return value.to_owned();
    }
    value
        .chars()
        .take(MAX_VALUE_CHARS - 1)
        .chain(['…'])
        .collect()
}

fn stored_provenance(bundle: &Bundle) -> Option<Provenance> {
    serde_json::from_slice(&bundle.provenance).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{PLAIN, at};
    use quorate_resolve::Keys;
    use serde_json::json;
    use std::sync::Arc;

    fn config() -> DistributedConfig {
        serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u1"},
            "spec": {
                "layers": [
                    {"name": "base", "inline": {"server": {"port": 8080, "hosts": ["a", "b"], "debug": true}, "db": {"user": "web"}}},
                    {"name": "region", "configMapRef": {"name": "web-eu", "key": "values.yaml"}},
                    {"name": "creds", "at": "/db", "secretRef": {"name": "web-db"}}
                ],
                "files": [{"path": "app.yaml"}]
            }
        }))
        .unwrap()
    }

    fn sources(port: &str) -> Sources {
        let keys = |name: &str, value: &str| {
            Some(Arc::new(Keys(
                [(name.to_owned(), value.as_bytes().to_vec())].into(),
            )))
        };
        let reference = |kind, name: &str| SourceRef {
            kind,
            namespace: "shop".into(),
            name: name.into(),
        };
        let region = format!("server: {{port: {port}, debug: null}}");
        let mut sources = Sources::default();
        sources.keys.insert(
            reference(SourceKind::ConfigMap, "web-eu"),
            keys("values.yaml", &region),
        );
        sources.keys.insert(
            reference(SourceKind::Secret, "web-db"),
            keys("password", "hunter2"),
        );
        sources
    }

    fn head() -> Head {
        Head::next(
            None,
            7,
            resolve(&config(), &sources("8443")).unwrap(),
            at(0),
        )
    }

    #[test]
    fn values_and_layers_are_shown_without_secrets() {
        let explanation =
            explain(&config(), Ok(Some(head())), Ok(sources("8443")), "", false).unwrap();
        assert_eq!(explanation.note, None);
        let text = text(PLAIN, &explanation);
        assert_eq!(
            text,
            "shop/web, revision 7\n\
             \n\
             KEY             VALUE        LAYER    OVERRIDES\n\
             /db/password    «redacted»   creds\n\
             /db/user        \"web\"        base\n\
             /server/debug   (deleted)    region   base\n\
             /server/hosts   [\"a\",\"b\"]    base\n\
             /server/port    8443         region   base\n\
             \n\
             LAYER    SOURCE (the last wins)\n\
             base     inline\n\
             region   ConfigMap shop/web-eu key values.yaml\n\
             creds    Secret shop/web-db at /db\n"
        );
        let json = serde_json::to_string(&explanation).unwrap();
        assert!(
            !json.contains("hunter2") && json.contains("\"secret\":true"),
            "{json}"
        );
    }

    #[test]
    fn files_of_another_cluster_name_no_local_object() {
        let mut config = config();
        let decision = quorate_crds::AgreementStatus {
            origin: "eu".into(),
            hash: head().hash,
            ..Default::default()
        };
        config.status.get_or_insert_default().agreement = Some(decision);
        for (own_port, is_foreign) in [("9", true), ("8443", false)] {
            let explained = explain(&config, Ok(Some(head())), Ok(sources(own_port)), "", true);
            let explained = explained.unwrap();
            let (text, note) = (text(PLAIN, &explained), explained.note.unwrap_or_default());
            assert!(text.contains("8443"), "{text}");
            assert_eq!(note.contains("layers of cluster eu"), is_foreign, "{note}");
            assert_eq!(text.contains("Secret shop/web-db"), !is_foreign, "{text}");
        }
    }

    #[test]
    fn a_key_selects_its_subtree_or_enclosing_list() {
        let keys = |prefix: &str| -> Vec<String> {
            let explanation = explain(
                &config(),
                Ok(Some(head())),
                Ok(sources("8443")),
                prefix,
                false,
            )
            .unwrap();
            explanation.keys.into_iter().map(|key| key.key).collect()
        };
        assert_eq!(keys("/db"), ["/db/password", "/db/user"]);
        assert_eq!(keys("/server/port"), ["/server/port"]);
        assert_eq!(keys("/server/hosts/1"), ["/server/hosts"]);
        assert_eq!(keys("/serv"), [""; 0]);
    }

    #[test]
    fn values_are_shown_only_if_pods_read_them() {
        let assert_published = |sources: Result<Sources>, reason: &str| {
            let explanation =
                explain(&config(), Ok(Some(head())), sources, "/server/port", false).unwrap();
            assert!(
                explanation
                    .note
                    .clone()
                    .unwrap_or_default()
                    .contains(reason),
                "{explanation:?}"
            );
            assert_eq!(
                (
                    explanation.keys[0].layer.as_deref(),
                    &explanation.keys[0].value
                ),
                (Some("region"), &Some(8443.into()))
            );
        };
        assert_published(
            Ok(sources("9")),
            "the current layers differ from revision 7",
        );
        assert_published(
            Err(CliError::new("get Secret shop/web-db: forbidden (403)")),
            "forbidden (403)",
        );
        assert_published(Ok(Sources::default()), "the current layers do not resolve");
    }

    #[test]
    fn without_a_head_the_layers_are_explained() {
        let forbidden = CliError::new("get Secret shop/web.quorate: forbidden (403)");
        let explanation = explain(
            &config(),
            Err(forbidden.clone()),
            Ok(sources("8443")),
            "",
            false,
        )
        .unwrap();
        assert_eq!((explanation.revision, explanation.keys.len()), (None, 5));
        assert!(explanation.note.unwrap().contains("not what pods read"));
        assert_eq!(
            explain(
                &config(),
                Err(forbidden.clone()),
                Err(CliError::new("x")),
                "",
                false
            ),
            Err(forbidden)
        );
    }

    #[test]
    fn files_of_a_workload_name_their_sources() {
        let file = quorate_crds::head::BundleFile {
            mode: 0o440,
            secret: true,
            bytes: b"hunter2".to_vec(),
        };
        let mut bundle = Bundle::default();
        for path in ["secret/db/user", "secret/db2/user"] {
            bundle.files.insert(path.into(), file.clone());
        }
        let head = Head::next(None, 1, bundle, crate::testing::at(0));
        let explained = of_workload(&crate::testing::config(), Some(&head), "/secret/db");
        let expected = [("secret/db/user".into(), "Secret shop/db".into())];
        assert_eq!(explained.files, BTreeMap::from(expected));
    }
}
