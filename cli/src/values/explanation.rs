//! Says which layer sets each value of a config, and where that value was written. Pure.
//!
//! The published Secret (head) stores the provenance, and is exact. The values are those of the
//! layers, if these give the head. Otherwise they are read from the published files. A user who may
//! not read the head gets what is written in the layers, and is told whether the pods have it.
//! Values from Secrets are never shown.

use std::collections::BTreeMap;

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_resolve::{
    Bundle, Merged, Provenance, SourceKind, SourceRef, Sources, Tree,
    files_from::{self, ALL_NAMES},
    masked::PLACEHOLDER,
    public_values::PublicValues,
    redaction::MIN_SECRET_BYTES,
    workload,
};
use serde::Serialize;
use serde_json::Value;

use super::{
    copies::{self, CopiedValue},
    currency, listing, origin,
    stages::Divergence,
    trace::{Setting, Traced},
};
use crate::{
    exit::{CliError, Result},
    pointer,
};

/// The origin of values.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    pub namespace: String,
    pub name: String,
    /// The published revision. Absent if the current layers are explained instead.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Whether the values are known to be the published ones.
    pub published: bool,
    /// The layers, lowest precedence first.
    pub layers: Vec<LayerSource>,
    /// The requested values.
    pub keys: Vec<ExplainedKey>,
    /// The requested files of `spec.filesFrom`, each with the object that has its key.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// The requested values in files that are copied from ConfigMaps.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub copied_values: Vec<CopiedValue>,
    /// The requested keys that differ between what is published, on trial and written.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<Divergence>,
    /// The sources whose values are missing here.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<UnknownPart>,
    /// Whether the pods have these values, or why values or the revision are missing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

#[derive(Debug, PartialEq, Serialize)]
pub struct LayerSource {
    pub name: String,
    /// The object or field that has its values.
    pub source: String,
}

/// A source that was not read.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UnknownPart {
    pub source: String,
    /// The pointer below which it may supply or override values. Absent if its keys are files.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<String>,
    /// Whether it is a Secret.
    pub secret: bool,
}

/// A value that one layer sets as a whole: a scalar, a list or an empty object.
#[derive(Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the fields of the JSON output"
)]
pub struct ExplainedKey {
    /// JSON pointer to the value.
    pub key: String,
    /// The value, if known and not from a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// In place of `value`: what the known layers have, if an unknown one may override it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed_value: Option<Value>,
    /// Whether the value is known to be from a Secret.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub secret: bool,
    /// Whether a layer deleted the value by null.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// The layer that sets or deletes the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layer: Option<String>,
    /// The object that a person must edit, also if it lies behind shared configs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Whether the value arrives through another config.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
    /// Whether another value is written now, so that the origin no longer has this one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// The overridden layers, highest precedence first.
    pub overrode: Vec<String>,
    /// The overridden values in the same order, also those within shared configs.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overridden: Vec<Setting>,
}

impl ExplainedKey {
    /// Takes the origin from the first setting. A value that a Secret overrides may be an earlier
    /// password, so it is left out.
    fn with_settings(self, settings: Vec<Setting>) -> Self {
        let mut settings = settings.into_iter();
        let winner = settings.next();
        let overridden = settings.map(|setting| Setting {
            value: setting.value.filter(|_| !self.secret),
            ..setting
        });
        Self {
            inherited: winner.as_ref().is_some_and(|winner| winner.inherited),
            origin: winner.map(|winner| winner.origin),
            overridden: overridden.collect(),
            ..self
        }
    }
}

/// Names an object, or the ConfigMaps that a selector matches.
pub fn name_of(source: &SourceRef) -> String {
    match (source.name.as_str(), source.namespace.as_str()) {
        (ALL_NAMES, listing::ALL) => "the selected ConfigMaps of other namespaces".to_owned(),
        (ALL_NAMES, namespace) => format!("the selected ConfigMaps of namespace {namespace}"),
        _ => source.to_string(),
    }
}

/// Explains the values below a pointer. `is_confirmed` is whether the operator has found that the
/// sources give the head.
pub fn explain(
    traced: &Traced,
    head: Option<&Head>,
    prefix: &str,
    is_confirmed: bool,
) -> Result<Explanation> {
    let config = &*traced.config;
    let mut all = match head {
        _ if config.spec.workload.is_some() => of_workload(traced, head),
        Some(head) => of_head(traced, head, prefix, is_confirmed)?,
        None => of_layers(traced, prefix)?,
    };
    (all.namespace, all.name) = (config.namespace().unwrap_or_default(), config.name_any());
    all.revision = head.map(|head| head.revision);
    all.published = head.is_some() || traced.doubts.is_empty();
    all.copied_values = copies::values(traced, head);
    let secret_variables = copies::contents(traced, head).map(|of| of.secret_variables);
    all.keys.extend(
        secret_variables
            .into_iter()
            .flatten()
            .map(|key| ExplainedKey {
                key,
                secret: true,
                ..ExplainedKey::default()
            }),
    );
    if let (Some(note), Some(doubt)) = (&mut all.note, copies::running_pods_may_differ(traced)) {
        *note = format!("{note}; but {doubt}");
    }
    if all.layers.is_empty() && !config.spec.files_from.is_empty() {
        all.keys.clear();
    }
    // A list is one value, so the requested key may be an element of it.
    let is_asked = |key: &str| {
        pointer::is_within(key, prefix) || (key != "/" && pointer::is_within(prefix, key))
    };
    all.keys.retain(|key| is_asked(&key.key));
    all.keys.sort_by(|a, b| a.key.cmp(&b.key));
    (all.files).retain(|path, _| pointer::is_within(&format!("/{path}"), prefix));
    (all.copied_values)
        .retain(|of| is_asked(&of.key) || is_asked(&format!("{}{}", of.folder, of.key)));
    all.unknown.retain(|part| {
        let at = part.at.as_deref().unwrap_or_default().trim_end_matches('/');
        pointer::is_within(at, prefix) || pointer::is_within(prefix, at)
    });
    Ok(all)
}

/// The files of a protected workload are keys of its sources, and there are no layers.
fn of_workload(traced: &Traced, head: Option<&Head>) -> Explanation {
    let Some(head) = head else {
        return Explanation {
            unknown: unknown_parts(traced),
            note: Some(currency_note(traced) + "; the workload's Secrets are not shown"),
            ..Explanation::default()
        };
    };
    let namespace = traced.config.namespace().unwrap_or_default();
    let mut files = BTreeMap::new();
    for (source, keys) in workload::copies(&head.bundle) {
        let origin = source.within(&namespace).to_string();
        files.extend((keys.0.keys()).map(|key| (format!("{source}/{key}"), origin.clone())));
    }
    Explanation {
        files,
        note: Some("a protected workload gets its ConfigMaps and Secrets whole, so no value overrides another".into()),
        ..Explanation::default()
    }
}

/// Says whether the pods have what is written.
fn currency_note(traced: &Traced) -> String {
    if !traced.doubts.is_empty() {
        return format!(
            "these are the values as written, and the pods may have others: {}",
            traced.doubts.join("; ")
        );
    }
    let revision = traced.config.status.as_ref().and_then(|of| of.revision);
    let revision = revision.unwrap_or_default();
    match currency::unfinished(&traced.config) {
        Some(state) => {
            format!(
                "these values are published as revision {revision}, but some pods may lack them: {state}"
            )
        }
        None => format!("the pods have these values, in revision {revision}"),
    }
}

fn of_layers(traced: &Traced, prefix: &str) -> Result<Explanation> {
    let merged = traced
        .merged
        .as_ref()
        .ok_or_else(|| CliError::new(failure(traced)))?;
    Ok(Explanation {
        layers: layers(&traced.config, &merged.layers),
        keys: written_keys(traced, merged, prefix),
        files: copied_files(&traced.config, None, &traced.sources),
        unknown: unknown_parts(traced),
        note: Some(currency_note(traced)),
        ..Explanation::default()
    })
}

fn failure(traced: &Traced) -> String {
    let problems = traced.resolution.as_ref().err().map(ToString::to_string);
    format!(
        "the current layers do not resolve: {}",
        problems.unwrap_or_default()
    )
}

fn of_head(traced: &Traced, head: &Head, prefix: &str, is_confirmed: bool) -> Result<Explanation> {
    let (config, revision) = (&*traced.config, head.revision);
    let stored = stored_provenance(&head.bundle);
    let stored = stored.or_else(|| config.spec.layers.is_empty().then(Provenance::default));
    let stored = stored.ok_or_else(|| {
        CliError::not_found(format!(
            "revision {revision} has no provenance: its files left no room for it in the Secret"
        ))
    })?;
    let whole = traced
        .resolution
        .as_ref()
        .ok()
        .filter(|done| done.notes.unknown.is_empty());
    let own = whole.map(|done| &done.bundle);
    let has_same_files = own.is_some_and(|own| own.files == head.bundle.files);
    let is_same =
        has_same_files && own.and_then(stored_provenance) == stored_provenance(&head.bundle);
    let other_cluster = other_cluster(config, head).filter(|_| !has_same_files);
    let is_other_form = own.is_some() && is_confirmed && other_cluster.is_none();
    let mut all = Explanation {
        layers: layers(config, &stored.layers),
        files: copied_files(config, Some(head), &traced.sources),
        ..Explanation::default()
    };
    if let Some(merged) = traced.merged.as_ref().filter(|_| is_same || is_other_form) {
        all.layers = layers(config, &merged.layers);
        all.keys = written_keys(traced, merged, prefix);
        all.note = (!is_same).then(|| format!(
            "another version of Quorate rendered revision {revision} from these layers, so its files may have these values in another form"
        ));
        return Ok(all);
    }
    all.keys = published_keys(traced, head);
    let unknown: Vec<_> = traced.unknown().iter().map(name_of).collect();
    let reason = match other_cluster {
        Some(cluster) => format!("revision {revision} comes from the layers of cluster {cluster}"),
        None if traced.resolution.is_err() => failure(traced),
        None if own.is_some() => format!("the current layers differ from revision {revision}"),
        None => format!("you may not read {}", unknown.join(", ")),
    };
    all.note = Some(format!(
        "these are the values of the published revision: {reason}"
    ));
    if let Some(cluster) = other_cluster {
        let origin = format!("cluster {cluster}");
        let sources = all.layers.iter_mut().map(|layer| &mut layer.source);
        for source in sources.chain(all.files.values_mut()) {
            source.clone_from(&origin);
        }
        for key in &mut all.keys {
            (key.origin, key.overridden) = (Some(origin.clone()), Vec::new());
        }
    }
    Ok(all)
}

/// The cluster that has decided the published files, unless this one's layers have given them.
fn other_cluster<'a>(config: &'a DistributedConfig, head: &Head) -> Option<&'a str> {
    let decision = config.status.as_ref()?.agreement.as_ref()?;
    (head.inputs.is_none() && decision.hash == head.hash).then_some(&decision.origin)
}

fn stored_provenance(bundle: &Bundle) -> Option<Provenance> {
    serde_json::from_slice(&bundle.provenance).ok()
}

fn layers(config: &DistributedConfig, names: &[String]) -> Vec<LayerSource> {
    let layer = |name: &String| LayerSource {
        name: name.clone(),
        source: origin::source(config, name),
    };
    names.iter().map(layer).collect()
}

pub fn unknown_parts(traced: &Traced) -> Vec<UnknownPart> {
    let part = |source: &SourceRef, at| UnknownPart {
        source: name_of(source),
        at,
        secret: source.kind == SourceKind::Secret,
    };
    let gaps = traced.merged.as_ref().map_or_default(Merged::gaps);
    let mut parts: Vec<_> = (gaps.iter())
        .map(|gap| part(&gap.source, Some(shown(&pointer::of(&gap.at)))))
        .collect();
    parts.dedup();
    let mut copied = traced.unknown();
    copied.retain(|source| gaps.iter().all(|gap| gap.source != *source));
    parts.extend(copied.iter().map(|source| part(source, None)));
    parts
}

/// The origin of each published file of `spec.filesFrom` or, without a head, of each current one.
fn copied_files(
    config: &DistributedConfig,
    head: Option<&Head>,
    sources: &Sources,
) -> BTreeMap<String, String> {
    let origins = files_from::origins(config, sources).into_iter();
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

fn shown(pointer: &str) -> String {
    if pointer.is_empty() { "/" } else { pointer }.to_owned()
}

fn tokens(pointer: &str) -> Vec<String> {
    quorate_resolve::pointer::tokens(pointer).unwrap_or_default()
}

/// A key with the names of its layers, and nothing else.
fn bare_key(pointer: &str, indexes: &[u16], names: &[String]) -> ExplainedKey {
    let name = |index: &u16| names.get(usize::from(*index)).cloned().unwrap_or_default();
    ExplainedKey {
        key: shown(pointer),
        layer: indexes.first().map(name),
        overrode: indexes.iter().skip(1).map(name).collect(),
        ..ExplainedKey::default()
    }
}

/// The keys of the layers. A secret key is shown by its place, unless the user has named it.
fn written_keys(traced: &Traced, merged: &Merged, named: &str) -> Vec<ExplainedKey> {
    let mut tree = merged.tree.clone();
    tree.reveal(&tokens(named));
    let mut keys = Vec::new();
    tree.visit_leaves(&mut |pointer, leaf| {
        let path = tokens(pointer);
        let deleted = matches!(leaf, Tree::Deleted { .. });
        let is_open = merged.gap_at(&path).is_some();
        // An unknown layer has keys of its own, so its place is no empty object.
        if is_open && matches!(leaf, Tree::Object { .. }) {
            return;
        }
        let value = (!deleted && !leaf.secret()).then(|| leaf.to_json());
        let mut key = ExplainedKey {
            secret: leaf.secret(),
            deleted,
            ..bare_key(pointer, leaf.layers(), &merged.layers)
        };
        if is_open {
            key.unconfirmed_value = value;
        } else {
            key.value = value;
        }
        keys.push(key.with_settings(traced.settings(&path, leaf.layers())));
    });
    keys
}

/// The keys of the published revision, with the values that its files show.
fn published_keys(traced: &Traced, head: &Head) -> Vec<ExplainedKey> {
    let PublicValues { provenance, values } = PublicValues::of(&traced.config.spec, &head.bundle);
    let merged = traced.merged.as_ref();
    let written = merged.map_or_default(|merged| written_keys(traced, merged, ""));
    let mut written: BTreeMap<_, _> = written.into_iter().map(|of| (of.key.clone(), of)).collect();
    let mut keys = Vec::new();
    for (pointer, indexes) in provenance.leaves.iter().chain(&provenance.deleted) {
        let mut key = bare_key(pointer, indexes, &provenance.layers);
        let (path, now) = (tokens(pointer), written.remove(&key.key));
        let layer = key.layer.clone().unwrap_or_default();
        key.deleted = !provenance.leaves.contains_key(pointer);
        if !key.deleted {
            let value = values.get(pointer);
            let place = origin::place(&traced.config, &traced.sources, &layer);
            key.secret = place.is_some_and(|place| place.is_secret)
                || now.as_ref().is_some_and(|now| now.secret)
                || value.is_some_and(|value| is_in_secret(value, &traced.sources))
                || now.is_none() && may_be_in_unread_secret(traced, &path);
            key.value = value.filter(|_| !key.secret).cloned();
        }
        let now = now.filter(|now| now.layer == key.layer && !key.secret);
        let now = now.map(|mut now| {
            now.value = now.value.or(now.unconfirmed_value.take());
            now
        });
        // The files need not show every value, but the layers of an up-to-date config do.
        let is_unshown = key.value.is_none() && traced.doubts.is_empty();
        keys.push(match now {
            Some(now) if now.value == key.value || is_unshown => ExplainedKey {
                overrode: key.overrode,
                ..now
            },
            _ => {
                let mut settings = traced.settings_of(&layer, &path, key.value.clone());
                settings.truncate(1);
                let earlier = key.overrode.iter();
                settings.extend(earlier.flat_map(|layer| traced.settings_of(layer, &path, None)));
                key.with_settings(settings)
            }
        });
    }
    keys
}

/// Whether a published value is masked, or has moved into a Secret since.
fn is_in_secret(value: &Value, sources: &Sources) -> bool {
    let Some(text) = value.as_str().filter(|text| text.len() >= MIN_SECRET_BYTES) else {
        return false;
    };
    let secrets = (sources.keys.iter()).filter(|(source, _)| source.kind == SourceKind::Secret);
    let mut values = secrets
        .flat_map(|(_, keys)| keys)
        .flat_map(|keys| keys.0.values());
    text == PLACEHOLDER || values.any(|secret| String::from_utf8_lossy(secret).contains(text))
}

/// Whether a key that has left the known layers since the publication may have moved into a Secret
/// that was not read.
fn may_be_in_unread_secret(traced: &Traced, path: &[String]) -> bool {
    let mut gaps = traced.merged.iter().flat_map(Merged::gaps);
    !traced.doubts.is_empty()
        && gaps.any(|gap| gap.source.kind == SourceKind::Secret && gap.overlaps(path))
}
