//! The revisions that pod templates pin: pods may read their log entries, and none is pruned.

use std::collections::BTreeSet;

use kube::api::ListParams;
use quorate_client::{ApiError, found};
use quorate_crds::{DistributedConfig, RestartState};
use quorate_judge::{
    Key,
    decide::{delivery::pin::named, prunable_revisions, verdict::fallback},
    observed::{HeadSnapshot, Log, TemplateKind, WorkloadsUnknown},
};

use super::{api, template};
use crate::{Operator, api::call, store::Store};

/// The most revisions of a config that pins keep. The newest come first.
const MAX_REVISIONS: usize = 256;

/// The revisions that are pinned, or about to be, and those to which pods have fallen back. While
/// workloads are not known, the status has the pins.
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
    if let (_, Some(snapshot)) = store.head(&key) {
        pinned.extend(snapshot.head().into_iter().flat_map(fallback::in_use));
    }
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

/// Like [`retained`], but confirmed by quorum if a config with workloads is about to lose an entry.
/// Each kind has a watch of its own, so the cache may show that a workload has left a pin, and not
/// yet the version of its template that keeps it.
///
/// # Errors
/// Those of the API server.
pub async fn confirm_retained(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Result<BTreeSet<i64>, ApiError> {
    let (store, key, log) = (&operator.store, Key::of(config), &snapshot.log);
    let mut retained = retained(store, config, log);
    let prunable = prunable_revisions(&config.spec, &snapshot.observed, log);
    if prunable.iter().all(|revision| retained.contains(revision)) {
        return Ok(retained);
    }
    let known = store
        .templates(&key, named(&config.spec))
        .unwrap_or_default();
    if known.is_empty() {
        return Ok(retained);
    }
    let kinds = known.into_keys().map(|(kind, _)| kind);
    let workloads: BTreeSet<_> = kinds
        .filter(|kind| matches!(kind, TemplateKind::Workload(_)))
        .collect();
    // A pin moves from a workload to a version, so the lists follow in this order.
    let versions = [TemplateKind::ReplicaSet, TemplateKind::ControllerRevision];
    let (all, mut pinned) = (ListParams::default(), BTreeSet::new());
    for kind in workloads.into_iter().chain(versions) {
        let objects = api(operator, Some(&key.namespace), kind);
        let listed = quorate_client::list(&objects, &all, |raw| {
            let pin = template::parse(kind, raw.json()).and_then(|one| one.pin(&key.name));
            pinned.extend(pin.filter(|revision| log.contains_key(revision)));
        });
        found(call(|| format!("list the pod templates that pin {key}"), listed).await)?;
    }
    retained.extend(pinned.into_iter().rev().take(MAX_REVISIONS));
    Ok(retained)
}
