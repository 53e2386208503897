//! The objects that a config depends on, directly and through configRef.

use std::collections::{BTreeSet, VecDeque};

use kube::ResourceExt;
use quorate_crds::{ConfigRef, DistributedConfig};

use crate::{
    files_from,
    limits::{MAX_CONFIGS, MAX_HOPS},
    sources::{SourceKind, SourceRef, Sources},
};

/// Returns all objects that the root depends on, as far as the snapshot reaches. The target of a
/// configRef is always included, since only its spec shows whether it is shared. What lies behind
/// the target is included only if it is. Behind a published file, only configs are included, which
/// show cycles. The numbers of hops and configs are limited.
#[must_use]
pub fn references(root: &DistributedConfig, sources: &Sources) -> BTreeSet<SourceRef> {
    let (mut found, merged) = walk(root, sources, |target| target.file.is_none());
    found.extend(walk(root, sources, |_| true).0);
    found.extend(merged.into_iter().flat_map(key_references));
    found
}

/// The root, and the configs whose layers it merges through references without a file.
#[must_use]
pub fn merged_configs<'a>(
    root: &'a DistributedConfig,
    sources: &'a Sources,
) -> Vec<&'a DistributedConfig> {
    walk(root, sources, |target| target.file.is_none()).1
}

/// Returns the targets of the followed references, and the root with those that are shared.
pub fn walk<'a>(
    root: &'a DistributedConfig,
    sources: &'a Sources,
    follows: impl Fn(&&ConfigRef) -> bool,
) -> (BTreeSet<SourceRef>, Vec<&'a DistributedConfig>) {
    let mut entered = Vec::new();
    let root_reference = reference_to(root);
    let mut found = BTreeSet::new();
    let mut configs = 0;
    let mut queue = VecDeque::from([(root, 0)]);
    // Breadth first, so that every config is reached by its shortest chain.
    while let Some((config, hops)) = queue.pop_front() {
        entered.push(config);
        for target in config.spec.config_refs().filter(&follows) {
            let target = config_reference(config, target);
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
    (found, entered)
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

/// The reference that a configRef in `config` stands for.
#[must_use]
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
#[must_use]
pub fn is_shared_with(target: &DistributedConfig, consumer: &DistributedConfig) -> bool {
    let consumer = consumer.namespace().unwrap_or_default();
    target.namespace().unwrap_or_default() == consumer
        || target
            .spec
            .shared_with
            .iter()
            .any(|namespace| *namespace == "*" || *namespace == consumer)
}
