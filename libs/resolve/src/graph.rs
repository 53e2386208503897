//! The objects that a config depends on, directly and through configRef.

use std::collections::{BTreeSet, VecDeque};

use kube::ResourceExt;
use quorate_crds::{ConfigRef, DistributedConfig, Layer};

use crate::{
    files_from,
    limits::{MAX_CONFIGS, MAX_HOPS},
    sources::{SourceKind, SourceRef, Sources},
};

/// Returns all objects that the root depends on, as far as the snapshot reaches. The target of a
/// configRef is always included, since only its spec shows whether it is shared. What lies behind
/// the target is included only if it is. The numbers of hops and configs are limited.
#[must_use]
pub fn references(root: &DistributedConfig, sources: &Sources) -> BTreeSet<SourceRef> {
    let root_reference = reference_to(root);
    let mut found = BTreeSet::new();
    let mut configs = 0;
    let mut queue = VecDeque::from([(root, 0)]);
    // Breadth first, so that every config is reached by its shortest chain.
    while let Some((config, hops)) = queue.pop_front() {
        found.extend(key_references(config));
        for target in config
            .spec
            .layers
            .iter()
            .filter_map(|layer| target_of(config, layer))
        {
            if target == root_reference
                || hops >= MAX_HOPS
                || configs > MAX_CONFIGS
                || !found.insert(target.clone())
            {
                continue;
            }
            configs += 1;
            if let Some(next) = sources
                .config(&target)
                .filter(|next| is_shared_with(next, config))
            {
                queue.push_back((next, hops + 1));
            }
        }
    }
    found
}

/// Returns those of [`references`] that the snapshot lacks. Fetch them, and ask again until none is
/// left.
#[must_use]
pub fn required(root: &DistributedConfig, sources: &Sources) -> BTreeSet<SourceRef> {
    let mut references = references(root, sources);
    references.retain(|reference| !sources.knows(reference));
    references
}

/// The ConfigMaps and Secrets that a config itself names.
fn key_references(config: &DistributedConfig) -> impl Iterator<Item = SourceRef> {
    let namespace = config.namespace().unwrap_or_default();
    let spec = &config.spec;
    let layers = spec.layers.iter().flat_map(|layer| {
        [
            layer
                .config_map_ref
                .as_ref()
                .map(|r| (SourceKind::ConfigMap, &r.name)),
            layer
                .secret_ref
                .as_ref()
                .map(|r| (SourceKind::Secret, &r.name)),
        ]
    });
    let files = spec.files.iter().flat_map(|file| {
        [
            file.config_map_key_ref
                .as_ref()
                .map(|r| (SourceKind::ConfigMap, &r.name)),
            file.secret_key_ref
                .as_ref()
                .map(|r| (SourceKind::Secret, &r.name)),
        ]
    });
    layers
        .chain(files)
        .flatten()
        .map(move |(kind, name)| SourceRef::new(kind, &namespace, name))
        .chain(files_from::named(config))
}

fn target_of(config: &DistributedConfig, layer: &Layer) -> Option<SourceRef> {
    layer
        .config_ref
        .as_ref()
        .map(|target| config_reference(config, target))
}

/// The reference that a configRef in `config` stands for.
pub fn config_reference(config: &DistributedConfig, target: &ConfigRef) -> SourceRef {
    let own_namespace = config.namespace().unwrap_or_default();
    SourceRef::new(
        SourceKind::DistributedConfig,
        target.namespace.as_deref().unwrap_or(&own_namespace),
        &target.name,
    )
}

/// The reference to a config.
pub fn reference_to(config: &DistributedConfig) -> SourceRef {
    SourceRef::new(
        SourceKind::DistributedConfig,
        &config.namespace().unwrap_or_default(),
        &config.name_any(),
    )
}

/// Whether `target` may be referenced from the consumer's namespace.
pub fn is_shared_with(target: &DistributedConfig, consumer: &DistributedConfig) -> bool {
    let consumer = consumer.namespace().unwrap_or_default();
    target.namespace().unwrap_or_default() == consumer
        || target
            .spec
            .shared_with
            .iter()
            .any(|namespace| *namespace == "*" || *namespace == consumer)
}
