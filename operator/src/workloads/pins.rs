//! The revisions that pod templates pin: pods may read their log entries, and none is pruned.

use std::collections::BTreeSet;

use quorate_crds::{DistributedConfig, RestartState};

use crate::{
    Key,
    store::{Log, Store, WorkloadsUnknown},
};

/// The most revisions of a config that pins keep. The newest come first.
const MAX_REVISIONS: usize = 256;

/// The revisions that are pinned, or about to be. While workloads are not known, the status has
/// them.
#[must_use]
pub fn pinned(store: &Store, config: &DistributedConfig) -> BTreeSet<i64> {
    let key = Key::of(config);
    let mut pinned: BTreeSet<i64> = match store.templates(&key, &[]) {
        Ok(templates) => templates
            .values()
            .filter_map(|t| t.pin(&key.name))
            .collect(),
        Err(_) => config
            .status
            .iter()
            .flat_map(|s| &s.pins)
            .map(|pin| pin.revision)
            .collect(),
    };
    let restarts = store.delivery(config).restarts;
    let pending = restarts.iter().filter(|r| r.state == RestartState::Pending);
    pinned.extend(pending.filter_map(|restart| restart.due));
    // Made-up numbers must not push real ones out. Without the log, none is left out.
    if pinned.len() > MAX_REVISIONS
        && let (_, Some(snapshot)) = store.head(&key)
    {
        pinned.retain(|revision| snapshot.log.contains_key(revision));
        return pinned.into_iter().rev().take(MAX_REVISIONS).collect();
    }
    pinned
}

/// The revisions that are kept beyond the history limit. While workloads are not known, any may be
/// pinned.
#[must_use]
pub fn retained(store: &Store, config: &DistributedConfig, log: &Log) -> BTreeSet<i64> {
    let mut retained = pinned(store, config);
    let unknown = store.templates(&Key::of(config), &[]).err();
    if unknown.is_some_and(|why| why != WorkloadsUnknown::Disabled) {
        retained.extend(log.keys().rev().take(MAX_REVISIONS));
    }
    retained
}
