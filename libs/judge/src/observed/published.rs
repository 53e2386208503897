//! The published Secrets of configs, as sources of the configs that read their files.

use std::collections::BTreeSet;

use quorate_crds::DistributedConfig;
use quorate_resolve::{
    SourceRef, Sources, config_reference, merged_configs, references,
    shared::{self, Publication, SharedRef},
};

/// What the published Secret of a config offers to other configs.
#[derive(Debug)]
pub struct Published {
    /// The revisions.
    pub content: Publication,
    /// The Secret's uid, which only its readers know.
    pub uid: String,
    /// The uid of its config, unless it comes from a backup.
    pub owner: Option<String>,
}

impl Published {
    pub(super) fn bytes(&self) -> usize {
        let bundles = self
            .content
            .earlier
            .iter()
            .chain([&self.content.head.bundle]);
        bundles
            .map(|files| files.file_bytes() + files.provenance.len())
            .sum()
    }
}

/// The objects whose changes trigger a config: its references, and the published Secrets of those
/// whose files it reads.
#[must_use]
pub fn watched(config: &DistributedConfig, sources: &Sources) -> BTreeSet<SourceRef> {
    // Its own are named before their configs are known, or each run would drop them from the cache.
    let own = config
        .spec
        .config_refs()
        .filter_map(|target| SharedRef::of(config, target));
    let files = own.chain(shared::wanted(config, sources));
    let mut all = references(config, sources);
    all.extend(files.map(|file| file.secret()));
    all
}

/// The sources whose values a config reads, each with its name among the versions. A published
/// file changes with its Secret, and not with the spec of its config.
#[must_use]
pub fn versioned(config: &DistributedConfig, sources: &Sources) -> Vec<(SourceRef, String)> {
    let named = |source: SourceRef| (source.clone(), source.to_string());
    let users = merged_configs(config, sources).into_iter();
    let configs = users.flat_map(|user| {
        user.spec
            .config_refs()
            .map(move |target| match SharedRef::of(user, target) {
                Some(file) => (file.config.clone(), file.secret().to_string()),
                None => named(config_reference(user, target)),
            })
    });
    sources
        .keys
        .keys()
        .cloned()
        .map(named)
        .chain(configs)
        .collect()
}
