//! Reads the inputs of a run, and ensures that they are not older than those of the head's last
//! writer. docs/adr/040-heads-know-their-cause.md has the reasons.

use std::{collections::BTreeSet, sync::Arc};

use quorate_client::ApiError;
use quorate_crds::{Cause, DistributedConfig, HeadMetadata};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, ObservedHead, SourceSnapshot},
};
use quorate_resolve::SourceRef;

use super::{
    ReadError, configs,
    head::read_head,
    sources::{Consistency, read_sources},
};
use crate::{Operator, store::has_same_intent};

/// What a run acts on, besides its config.
pub struct View {
    /// The objects that the config refers to.
    pub sources: SourceSnapshot,
    /// The configs among them that this operator cannot read.
    pub unknown: BTreeSet<SourceRef>,
    /// Head, candidate and log.
    pub snapshot: HeadSnapshot,
}

/// Reads sources and head, from the cache unless it may be older than the head. Returns `None` if
/// `config` itself is outdated. The store then has a newer one.
///
/// # Errors
/// [`ReadError`].
pub async fn read_view(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<Option<View>, ReadError> {
    let (store, key) = (&operator.store, Key::of(config));
    let (sources, snapshot) = futures::join!(
        read_sources(operator, config, Consistency::Cached),
        read_head(&operator.client, store, config)
    );
    let ((mut sources, mut unknown), mut snapshot) = (sources?, snapshot?);
    let mut view = sources.view(config);
    // A checksum of a ConfigMap in `spec.headTemplate` makes a deploy tool wait for this
    // generation, whose status must then be about that ConfigMap and not about its cached
    // predecessor.
    let has_new_checksum =
        (snapshot.head()).is_some_and(|head| *head.template != HeadMetadata::of(&config.spec));
    if has_new_checksum || !sources.is_at_least(config, &snapshot.view) {
        let current = Box::pin(read_config(operator, &key)).await?;
        let Some(current) = current.filter(|current| has_same_intent(current, config)) else {
            return Ok(None);
        };
        (sources, unknown) = Box::pin(read_sources(operator, config, Consistency::Quorum)).await?;
        view = sources.view(&current);
    }
    store.amend_head(&key, |known| {
        known.view = view.clone();
        // The view replaces the head's cause, which takes a kilobyte.
        if let ObservedHead::Owned(published) = &mut known.observed {
            published.head.cause = Cause::default();
        }
    });
    snapshot.view = view;
    Ok(Some(View {
        sources,
        unknown,
        snapshot,
    }))
}

/// Reads a config by quorum, and records it ahead of the watch. Returns `None` if it is gone or
/// withheld.
///
/// # Errors
/// Those of the API server.
pub async fn read_config(
    operator: &Operator,
    key: &Key,
) -> Result<Option<Arc<DistributedConfig>>, ApiError> {
    let store = &operator.store;
    let Some(before) = store.config(key) else {
        return Ok(None);
    };
    let read = configs::read(operator, key).await?;
    // A version that the watch has brought meanwhile may be the newer one. The watch runs on this
    // thread, so none comes between this check and the record.
    if !store
        .config(key)
        .is_some_and(|known| Arc::ptr_eq(&known, &before))
    {
        return Ok(read.and_then(|raw| configs::parse(&raw).ok()).map(Arc::new));
    }
    match read {
        Some(raw) => configs::record(operator, &raw),
        None => store.config_deleted(key),
    }
    Ok(store.config(key))
}
