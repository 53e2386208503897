//! Finds the ConfigMaps of a shared config that have the changed values of its file.

use std::collections::BTreeSet;

use quorate_resolve::{Provenance, SourceKind, SourceRef, difference::Origins, pointer};

use super::Facts;

/// The ConfigMaps that set these keys, which `layer` reads from a file of `shared`. A revision
/// names only its last write, but one deploy may have changed several ConfigMaps.
pub(super) fn maps_with(
    facts: &Facts<'_>,
    shared: &SourceRef,
    layer: &str,
    keys: &BTreeSet<String>,
) -> Option<BTreeSet<SourceRef>> {
    let sources = &facts.written.sources;
    let owner = sources.content.configs.get(shared)?.as_deref()?;
    let layer = facts
        .config
        .spec
        .layers
        .iter()
        .find(|of| of.name == layer)?;
    let path = layer.config_ref.as_ref()?.file.as_ref()?;
    let file = owner.spec.files.iter().find(|file| file.path == *path)?;
    let at = pointer::tokens(layer.at.as_deref().unwrap_or_default())?;
    let from = pointer::tokens(file.from.as_deref().unwrap_or_default())?;
    let stored = &sources
        .publications
        .get(shared)?
        .content
        .head
        .bundle
        .provenance;
    let provenance: Provenance = serde_json::from_slice(stored).ok()?;
    let origins = Origins {
        config: owner,
        sources: &sources.content,
    };
    let map_with = |key: &String| {
        let tokens = pointer::tokens(key)?;
        let within_owner = pointer::of(from.iter().chain(tokens.strip_prefix(&at[..])?));
        let winner = provenance.leaves.get(&within_owner)?.first()?;
        let source = origins.source_of(provenance.layers.get(usize::from(*winner))?);
        (source.kind == SourceKind::ConfigMap).then_some(source)
    };
    Some(keys.iter().filter_map(map_with).collect())
}
