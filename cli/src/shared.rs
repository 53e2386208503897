//! The files that a config reads from others: as they are published, or as manifests would give
//! them.

use std::{collections::BTreeMap, sync::Arc};

use quorate_crds::{DistributedConfig, head::Head};
use quorate_resolve::{
    Problem, SourceRef, Sources,
    limits::MAX_HOPS,
    shared::{Publication, SharedFile, SharedRef, wanted},
};

use crate::{cluster::Cluster, exit::Result, resolver::resolve_change, revision_store};

/// Takes a file from the published revision, or from the last one that has passed its trial.
///
/// # Errors
/// Fails when that earlier revision cannot be read.
pub async fn file(
    cluster: &Cluster,
    owner: &DistributedConfig,
    head: Head,
    reference: &SharedRef,
) -> Result<std::result::Result<Arc<SharedFile>, Problem>> {
    let earlier = match Publication::earlier_revision(&head).filter(|_| reference.waits) {
        Some(passed) => revision_store::revision(cluster, owner, passed).await?,
        None => None,
    };
    let published = Publication {
        head,
        earlier: earlier.map(|entry| entry.bundle),
    };
    Ok(published.file(owner, reference))
}

/// Adds the files that the configs among the sources read from each other, as if all had passed.
#[must_use]
pub fn rendered(mut sources: Sources) -> Sources {
    let mut bundles = BTreeMap::new();
    for (reference, owner) in in_order(&sources) {
        let files = bundles.entry(reference.config.clone());
        let files = files.or_insert_with(|| resolve_change(&owner, &sources, None));
        let file = match files.as_ref().map_err(|problems| problems.0.first()) {
            Ok(files) => reference.pick_resolved(&owner, files),
            Err(Some(first)) => Err(Problem::new(
                first.kind,
                format!("{} cannot be rendered: {first}", reference.config),
            )),
            Err(None) => Err(reference.unpublished()),
        };
        sources.shared.insert(reference, file);
    }
    sources
}

/// The files that configs read, each with its owner, and after those that this owner reads.
#[must_use]
pub fn in_order(sources: &Sources) -> Vec<(SharedRef, Arc<DistributedConfig>)> {
    let configs = sources.configs.iter();
    let needs: BTreeMap<_, _> = configs
        .filter_map(|(name, config)| Some((name, wanted(config.as_ref()?, sources))))
        .collect();
    let mut depths = BTreeMap::<&SourceRef, usize>::new();
    for _ in 0..=MAX_HOPS {
        for (name, files) in &needs {
            let below = files
                .iter()
                .filter_map(|file| depths.get(&file.config))
                .max();
            depths.insert(name, below.map_or(0, |depth| depth + 1));
        }
    }
    let mut all: Vec<_> = needs.values().flatten().collect();
    all.sort_by_key(|file| (depths.get(&file.config), *file));
    all.dedup();
    let with_owner =
        |file: &SharedRef| Some((file.clone(), sources.configs.get(&file.config)?.clone()?));
    all.into_iter().filter_map(with_owner).collect()
}
