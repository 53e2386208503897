//! `spec.filesFrom`: copies all keys of named objects, and of ConfigMaps that labels select.

mod collect;
mod selection;

use std::collections::BTreeMap;

use kube::ResourceExt;
use quorate_crds::{
    DistributedConfig, DistributedConfigSpec, FilesFrom, WholeObjectRef,
    head::{Bundle, BundleFile, MAX_BYTES, MAX_PLAIN_BYTES},
};

use crate::{
    Location, Notes, Problem, ProblemKind, SourceKind, SourceRef, Sources, limits::MAX_FILES,
    paths, problem::missing,
};

pub use selection::{ALL_NAMES, Labelled, Labels, Selection, selections};

/// The objects that `spec.filesFrom` names.
pub fn named(config: &DistributedConfig) -> impl Iterator<Item = SourceRef> {
    items(config).map(|(source, ..)| source)
}

/// The object that each copied key comes from, by the path of its file.
#[must_use]
pub fn origins(config: &DistributedConfig, sources: &Sources) -> BTreeMap<String, SourceRef> {
    let mut origins = BTreeMap::new();
    let selections = selections(config).unwrap_or_default();
    for (source, labelled) in &sources.labelled {
        if let Ok(keys) = &labelled.keys
            && selections
                .iter()
                .any(|of| of.selects(source, &labelled.labels))
        {
            let paths = keys.0.keys().map(|key| selection::prefix(source) + key);
            origins.extend(paths.map(|path| (path, source.clone())));
        }
    }
    for source in named(config) {
        let keys = sources.keys(&source).into_iter().flat_map(|keys| &keys.0);
        origins.extend(keys.map(|(key, _)| (key.clone(), source.clone())));
    }
    origins.retain(|path, _| config.spec.files.iter().all(|file| file.path != *path));
    origins
}

/// The most bytes that the files of a config have together.
pub(crate) const fn capacity(spec: &DistributedConfigSpec) -> usize {
    if spec.compression.is_some() {
        MAX_PLAIN_BYTES
    } else {
        MAX_BYTES
    }
}

/// Adds the files of `spec.filesFrom` to those of `spec.files`.
pub(crate) fn add(
    config: &DistributedConfig,
    sources: &Sources,
    bundle: &mut Bundle,
    notes: &mut Notes,
) -> Vec<Problem> {
    let mut problems = add_named(config, sources, bundle, notes);
    match selections(config) {
        Ok(selections) if selections.is_empty() => {}
        Ok(selections) => {
            let collector = collect::Collector::new(&config.spec, &selections, sources);
            let unmatched = collector.add_to(bundle, notes);
            let is_selected = |source: &&SourceRef| {
                let is_covered = |of: &Selection| of.covers(&source.namespace);
                source.name == ALL_NAMES && selections.iter().any(is_covered)
            };
            let mut unread: Vec<_> =
                (sources.unknown.unread.iter().filter(is_selected).cloned()).collect();
            if sources.unknown.allows_missing && !unmatched.is_empty() {
                let namespace = config.namespace().unwrap_or_default();
                unread.push(SourceRef::new(SourceKind::ConfigMap, &namespace, ALL_NAMES));
            }
            if unread.is_empty() {
                problems.extend(unmatched);
            }
            notes.unknown.extend(unread);
        }
        Err(problem) => problems.push(problem),
    }
    if bundle.files.len() > MAX_FILES {
        let reason = format!(
            "the config would have {} files, but at most {MAX_FILES} are allowed; split it",
            bundle.files.len()
        );
        problems.push(Problem::new(ProblemKind::TooLarge, reason));
    }
    let locate = |problem: Problem| problem.within(Location::Field("filesFrom"));
    problems.into_iter().map(locate).collect()
}

fn add_named(
    config: &DistributedConfig,
    sources: &Sources,
    bundle: &mut Bundle,
    notes: &mut Notes,
) -> Vec<Problem> {
    let (spec, mut problems) = (&config.spec, Vec::new());
    let mut taken: BTreeMap<&String, SourceRef> = BTreeMap::new();
    for (source, item, object) in items(config) {
        let Some(keys) = sources.keys(&source) else {
            let may_exist = sources.unknown.allows_missing && !object.optional;
            if may_exist || sources.unknown.unread.contains(&source) {
                notes.unknown.insert(source);
            } else if object.optional {
                notes.absent_objects.push(source);
            } else {
                problems.push(missing(&source));
            }
            continue;
        };
        let secret = source.kind == SourceKind::Secret;
        for (key, bytes) in &keys.0 {
            if is_replaced(spec, &source, key) {
                continue;
            }
            let is_in_spec = spec.files.iter().any(|file| top_of(&file.path) == key);
            let conflict = match taken.get(key) {
                // Readers of the status may not know the keys of a Secret.
                Some(other) if secret && other.kind == SourceKind::Secret => {
                    Some(format!("{source} and {other} have the same key"))
                }
                Some(other) => Some(format!("{source} and {other} both have the key {key:?}")),
                None if is_in_spec => Some(format!(
                    "the key {key:?} of {source} is also a path of spec.files"
                )),
                None => paths::path_error(key).map(|why| format!("a key of {source}: {why}")),
            };
            if let Some(conflict) = conflict {
                let reason = format!("{conflict}; give each file its own valid name");
                problems.push(Problem::new(ProblemKind::PathInvalid, reason));
                continue;
            }
            taken.insert(key, source.clone());
            let file = BundleFile {
                mode: mode(item).unwrap_or(sources.default_mode(secret)),
                secret,
                bytes: bytes.clone(),
            };
            bundle.files.insert(key.clone(), file);
        }
    }
    problems
}

pub(crate) fn items(
    config: &DistributedConfig,
) -> impl Iterator<Item = (SourceRef, &FilesFrom, &WholeObjectRef)> {
    let namespace = config.namespace().unwrap_or_default();
    config.spec.files_from.iter().filter_map(move |item| {
        let (kind, object) = match (&item.config_map_ref, &item.secret_ref) {
            (Some(object), _) => (SourceKind::ConfigMap, object),
            (None, object) => (SourceKind::Secret, object.as_ref()?),
        };
        Some((SourceRef::new(kind, &namespace, &object.name), item, object))
    })
}

/// Whether a file of `spec.files` takes the place of a key, which that file or a layer names.
fn is_replaced(spec: &DistributedConfigSpec, source: &SourceRef, key: &str) -> bool {
    let Some(file) = spec.files.iter().find(|file| file.path == key) else {
        return false;
    };
    let is_secret = source.kind == SourceKind::Secret;
    let copied = if is_secret {
        &file.secret_key_ref
    } else {
        &file.config_map_key_ref
    };
    let mut read = spec.layers.iter().filter_map(|layer| {
        if is_secret {
            layer.secret_ref.as_ref()
        } else {
            layer.config_map_ref.as_ref()
        }
    });
    copied
        .as_ref()
        .is_some_and(|of| of.name == source.name && of.key == key)
        || read.any(|of| of.name == source.name && of.key.as_deref() == Some(key))
}

/// The name that a path takes in the config's directory.
fn top_of(path: &str) -> &str {
    path.split_once('/').map_or(path, |(top, _)| top)
}

fn mode(item: &FilesFrom) -> Option<u32> {
    item.mode.map(|mode| mode.unsigned_abs() & 0o777)
}

/// The name under which a status has the newest version of the ConfigMaps that a config selects.
#[must_use]
pub fn selected_name(config: &DistributedConfig) -> String {
    let (namespace, name) = (&config.metadata.namespace, &config.metadata.name);
    let [namespace, name] = [namespace, name].map(|text| text.as_deref().unwrap_or_default());
    format!("SelectedConfigMaps {namespace}/{name}")
}
