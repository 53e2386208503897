//! Reads logs with few lists. For each list, the API server goes through all Secrets of the
//! namespace, so a list for each config would be quadratic.

use std::collections::BTreeSet;

use futures::future::try_join_all;
use kube::Client;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, Log, ObservedHead},
};

use crate::{revisions::log, store::Store};

/// From this many configs that wait for their logs, one list serves them all.
const SHARED_FROM: usize = 8;

/// Lists the log of a config whose head is not cached, and the highest revision in it.
pub(super) async fn read(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(Log, i64), ApiError> {
    let key = Key::of(config);
    // The list for thousands of configs takes seconds, and somebody waits for this one.
    let listed = if store.queue.is_single_change(&key) {
        store.take_log(&key)
    } else {
        read_shared(client, store, &key).await?
    };
    match listed {
        Some(listed) => Ok(listed),
        None => log::list(client, config).await,
    }
}

/// Takes the log from a list for all configs that wait, unless they are few.
async fn read_shared(
    client: &Client,
    store: &Store,
    key: &Key,
) -> Result<Option<(Log, i64)>, ApiError> {
    let _turn = store.log_lists.take(&key.namespace).await;
    if let Some(listed) = store.take_log(key) {
        return Ok(Some(listed));
    }
    let waiting = store.awaiting_logs(&key.namespace);
    if waiting.len() >= SHARED_FROM {
        let configs: Vec<_> = waiting.iter().map(|(config, _)| &**config).collect();
        let logs = log::list_many(client, &key.namespace, &configs).await?;
        for ((config, epoch), listed) in waiting.iter().zip(logs) {
            store.cache_log(&Key::of(&**config), *epoch, listed);
        }
    }
    Ok(store.take_log(key))
}

/// Confirms by quorum the entries that decisions rely on: the published, the last good and the
/// pinned revision. Lists and returns the log only if one of them is not as the snapshot has it.
///
/// # Errors
/// Those of the API server.
pub async fn confirm(
    client: &Client,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Result<Option<(Log, i64)>, ApiError> {
    if let ObservedHead::Owned(published) = &snapshot.observed {
        let relied_on = relied_on(config, &published.head);
        let checks = relied_on.into_iter().map(|revision| async move {
            let uid = log::uid(client, config, revision).await?;
            Ok::<_, ApiError>(uid.as_ref() == snapshot.log.get(&revision).map(|entry| &entry.uid))
        });
        if !try_join_all(checks).await?.contains(&false) {
            return Ok(None);
        }
    }
    log::list(client, config).await.map(Some)
}

/// The published, the last good and the pinned revision.
pub(crate) fn relied_on(config: &DistributedConfig, head: &Head) -> BTreeSet<i64> {
    let pinned = config.spec.pin.as_ref().map(|pin| pin.revision);
    let all = [Some(head.revision), head.last_good, pinned];
    all.into_iter().flatten().collect()
}
