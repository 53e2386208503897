//! Reads a config's head, candidate and log.

use kube::{Client, ResourceExt};
use quorate_crds::{Cause, DistributedConfig, RolloutControl};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, Log, ObservedCandidate, ObservedHead},
};

use super::{ReadError, logs, pods};
use crate::{revisions, store::Store};

/// How far above all other known revisions a revision reported by a pod may be. A higher one is
/// ignored.
const MAX_REPORTED_LEAD: i64 = 1_000_000;

/// A config's head, candidate and log, from the cache if possible.
///
/// # Errors
/// [`ReadError`].
pub async fn read_head(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<HeadSnapshot, ReadError> {
    let key = Key::of(config);
    let config_uid = config.uid().unwrap_or_default();
    let (epoch, snapshot) = store.head(&key);
    if let Some(snapshot) = snapshot.filter(|m| m.config_uid == config_uid) {
        return Ok(snapshot);
    }
    let (head, candidate, listed) = futures::join!(
        revisions::head::observe(client, config),
        revisions::candidate::observe(client, config),
        logs::read(client, store, config)
    );
    let candidate = candidate?;
    let listed = listed?;
    let mut snapshot = snapshot_of(store, config, (head?.0, candidate), listed);
    if snapshot.head().is_none() {
        pods::list_replicas(client, store, config).await?;
        snapshot.highest = highest_reported(store, &key, snapshot.highest);
    }
    if snapshot.head().is_none() || highest_in_status(config) == 0 {
        snapshot.highest = highest_commanded(config, snapshot.highest);
    }
    store.cache_head(&key, epoch, snapshot.clone());
    Ok(snapshot)
}

/// Puts head, candidate and log together.
pub(super) fn snapshot_of(
    store: &Store,
    config: &DistributedConfig,
    (observed, candidate): (ObservedHead, ObservedCandidate),
    (log, mut highest): (Log, i64),
) -> HeadSnapshot {
    let (key, config_uid) = (Key::of(config), config.uid().unwrap_or_default());
    if let ObservedHead::Owned(published) = &observed {
        highest = highest
            .max(published.head.revision)
            .max(published.head.rollout_state.highest);
    }
    highest = highest
        .max(highest_in_status(config))
        .max(store.unarchived_revision(&key, &config_uid).unwrap_or(0));
    let view = match &observed {
        // A proposal to other clusters may be newer than the head.
        ObservedHead::Owned(published) if config.spec.agreement.is_none() => {
            published.head.cause.clone()
        }
        _ => Cause::default(),
    };
    HeadSnapshot {
        config_uid,
        observed,
        view,
        candidate,
        log,
        highest,
        archive_failure: None,
        assessment: None,
    }
}

/// The highest revision that the config's status shows.
fn highest_in_status(config: &DistributedConfig) -> i64 {
    let Some(status) = &config.status else {
        return 0;
    };
    let candidate = status.candidate.as_ref();
    let shown = [
        status.revision,
        status.rolled_back,
        status.superseded,
        candidate.map(|candidate| candidate.revision),
    ];
    let history = status.history.iter().map(|entry| entry.revision);
    history.chain(shown.into_iter().flatten()).fold(0, i64::max)
}

/// The highest revision that is known or that a command names. A config from a backup still has
/// its commands, which must not apply to other content under the same number.
fn highest_commanded(config: &DistributedConfig, known: i64) -> i64 {
    let limit = known.saturating_add(MAX_REPORTED_LEAD);
    let named = RolloutControl::from_annotations(config.annotations()).revisions();
    named
        .filter(|revision| *revision <= limit)
        .fold(known, i64::max)
}

/// The highest revision that is known or that pods report, since they may still report those of a
/// lost head. An absurdly high number is ignored.
fn highest_reported(store: &Store, key: &Key, known: i64) -> i64 {
    let limit = known.saturating_add(MAX_REPORTED_LEAD);
    store
        .replicas(key)
        .into_values()
        .flat_map(|replica| [replica.revision, replica.running_revision])
        .flatten()
        .filter(|revision| *revision <= limit)
        .fold(known, i64::max)
}
