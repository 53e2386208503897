//! Protects workloads: gives each version of a pod template copies of its sources, and has the
//! workload follow its config. docs/design/protection.md has the design.
//!
//! Calls the API server.

pub mod admission;
pub mod configs;
mod copies;
mod events;
mod holds;
mod namespaces;
mod parse;
mod readers;
pub(crate) mod record;
mod restart;
pub(crate) mod restored;
mod room;
mod verdict;
mod withdrawal;
mod workload;

use std::{sync::Arc, time::Duration};

use quorate_crds::{DistributedConfig, ProtectedWorkload, RestartState, head::Head};
pub(crate) use quorate_injection::protection::pacing;

pub use self::{
    holds::Holder, namespaces::watch_namespaces, readers::other_readers, restart::Restarter,
    room::make_room, verdict::admit_status, withdrawal::withdraw_from_all,
};
use crate::{
    Key, Operator, Reason,
    api::{ApiError, retry_delay},
    decide::{
        facts::{Arrival, Phase, Timeline, Times, proofs, rollout_of},
        verdict::returns,
    },
    observe::pods,
    store::{Availability, ShownVerdict, Store, health::Origin, protections::Protection},
};

/// How often pods are listed while they are tried, while they are under watch, and while the
/// workload stays unwell.
const INTERVALS: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

/// What each pod adds to these.
const PER_POD: Duration = Duration::from_millis(10);

/// The delay after a write of a workload has met that of its controller.
const CONFLICT_DELAY: Duration = Duration::from_millis(100);

/// For how long an incident keeps the shortest interval, in seconds.
const AFTER_INCIDENT: i64 = 65;

/// Why a config with `spec.workload` protects nothing.
#[must_use]
pub fn refusal(store: &Store, config: &DistributedConfig) -> Option<String> {
    let (key, workload) = (Key::of(config), config.spec.workload.as_ref()?.reference());
    if !store.protections.is_enabled {
        let remedy = "set the chart's value protection.enabled";
        return Some(format!("the operator does not protect workloads: {remedy}"));
    }
    let rivals = store.protections.configs_of(&key.namespace, &workload);
    let first = rivals.first().filter(|first| **first != key)?;
    Some(format!(
        "the config {} protects {workload} already: delete one of the two",
        first.name
    ))
}

/// Whether the status of a config says that its pods fail, as it does during a halt.
pub(crate) fn is_reported_as_failing(config: &DistributedConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.reason == Reason::PodsFailing.as_str())
}

/// Reads what has changed of a config's workload and its pods. An idle one costs no call.
///
/// # Errors
/// Those of the API server.
pub async fn observe(operator: &Operator, config: &DistributedConfig) -> Result<(), ApiError> {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    if refusal(store, config).is_some() {
        store
            .protections
            .amend(&key, |known| *known = Protection::default());
        return Ok(());
    }
    let is_available = || {
        let workload = store.protections.get(&key).workload;
        workload.is_some_and(|workload| workload.state.availability == Availability::Available)
    };
    let was_available = is_available();
    if !store.protections.get(&key).is_fresh {
        Box::pin(read_workload(operator, config)).await?;
        // It may be idle from now on, so its pods would never be listed again.
        store.expire_pods(&key);
    }
    let head = store.head(&key).1;
    let age = interval(store, config, head.as_ref().and_then(|of| of.head()));
    // Only copies that pods use are made again.
    let has_lost_copies = store.protections.get(&key).losses > 0;
    // The status is about to call the workload ready, and the next change may follow at once.
    let has_become_available = !was_available && is_available();
    let age = if has_lost_copies || has_become_available {
        Duration::ZERO
    } else {
        age.map_or(Duration::MAX, |age| age / 2)
    };
    pods::refresh_pods(client, store, config, age).await?;
    // The first pod of a version fixes its content, which no watch shows.
    let known = store.protections.get(&key).workload;
    let mut origins = store
        .pods(&key)
        .into_iter()
        .filter_map(|pod| pod.health.origin);
    let is_news = |origin: Box<Origin>| {
        let version = known.as_ref().and_then(|known| known.version_of(&origin));
        version.is_some_and(|of| of.content.is_none() && origin.copies == Some(of.suffix()))
    };
    if origins.any(is_news) {
        Box::pin(read_workload(operator, config)).await?;
    }
    Ok(())
}

async fn read_workload(operator: &Operator, config: &DistributedConfig) -> Result<(), ApiError> {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let Some(reference) = config
        .spec
        .workload
        .as_ref()
        .map(ProtectedWorkload::reference)
    else {
        return Ok(());
    };
    // An event during the read makes it stale again.
    protections.amend(&key, |known| known.is_fresh = true);
    let before = protections.get(&key).workload;
    let api = workload::Workload {
        client: &operator.client,
        namespace: &key.namespace,
        reference: &reference,
    };
    let mut stale = Stale(Some((operator, &key)));
    let read = api
        .read(before.as_deref(), operator.store.clock.now())
        .await?;
    stale.0 = None;
    let has_pods_in_trouble = read
        .as_ref()
        .is_some_and(|workload| workload.state.availability == Availability::Progressing);
    protections.amend(&key, |known| {
        // A copy may have been deleted while no operator ran.
        let may_lack = has_pods_in_trouble && before.is_none();
        known.losses = known.losses.saturating_add(may_lack.into());
        known.workload = read.map(Arc::new);
    });
    Ok(())
}

/// Brings the verdict in the workload's status up to date. Returns when to try again.
pub async fn show_verdict(
    operator: &Operator,
    config: &DistributedConfig,
    wanted: Option<ShownVerdict>,
) -> Option<Duration> {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let workload = protections
        .get(&key)
        .workload
        .filter(|workload| workload.shown != wanted)?;
    let api = workload::Workload {
        client: &operator.client,
        namespace: &key.namespace,
        reference: &workload.reference,
    };
    protections.amend(&key, |known| known.is_fresh = false);
    let shown = verdict::show(&api, Some(&workload.template.digest()), wanted.as_ref()).await;
    let error = shown.err()?;
    if error.code() == Some(409) {
        return Some(CONFLICT_DELAY);
    }
    operator.metrics.error(&error);
    tracing::warn!(config = %key, %error, "a workload does not show its verdict yet");
    Some(retry_delay(&error, INTERVALS[1]))
}

/// Has the workload read again, if a read fails or is given up.
struct Stale<'a>(Option<(&'a Operator, &'a Key)>);

impl Drop for Stale<'_> {
    fn drop(&mut self) {
        if let Some((operator, key)) = self.0 {
            let protections = &operator.store.protections;
            protections.amend(key, |known| known.is_fresh = false);
        }
    }
}

/// The time until the next list of a protected workload's pods; `None` while it is idle, since its
/// status shows when a pod is lost.
#[must_use]
pub fn interval(
    store: &Store,
    config: &DistributedConfig,
    head: Option<&Head>,
) -> Option<Duration> {
    let key = Key::of(config);
    let (workload, head) = (store.protections.get(&key).workload?, head?);
    let (state, now) = (&head.rollout_state, store.clock.now());
    let age = |at: jiff::Timestamp| now.as_second() - at.as_second();
    let (pods, last_incident) = store.pod_changes(&key);
    let restarts = store.delivery(config).restarts;
    // A version that has only just got its content is not replaced at once.
    let has_just_gone_back = head.restored.is_some() && age(head.decided_at) <= Times::WATCH_LAG;
    let is_busy = state.baking_since.is_some()
        || has_just_gone_back
        || workload.state.availability == Availability::Progressing
        || restarts.iter().any(|of| of.state == RestartState::Pending);
    let (rollout, times) = (rollout_of(&config.spec), Times::scaled(store.time_scale));
    let deadline = rollout.progress_deadline().seconds().cast_signed();
    let is_young = age(head.decided_at.max(workload.template_seen_at)) < deadline;
    let (rollout, code) = (&*rollout, &*workload.template.code);
    let timeline = Timeline {
        rollout,
        head,
        times,
        now,
    };
    // Until a pod has worked with the content, the workload's status shows each start.
    let is_observed = head.previous_hash.is_some()
        && proofs::of_content(head, &head.hash, code).is_some()
        && timeline.phase(Arrival::Stamp { code }) == Phase::Observed;
    // A tool waits for the next step of a failed release, whose pods may also recover.
    let is_halted = state.health.failed_release.is_some() && state.baking_since.is_some();
    let is_rotating =
        (state.health.rotation.as_ref()).is_some_and(|rotation| age(rotation.at) < deadline);
    let is_watched = is_observed || is_halted || is_rotating || returns::is_open(head, times, now);
    let has_incident = now.as_second() - last_incident < AFTER_INCIDENT;
    let may_change = is_watched || state.rolled_back.is_some();
    let [shortest, watching, longest] = INTERVALS;
    let interval = match () {
        () if (is_busy && is_young) || (has_incident && may_change) => shortest,
        () if is_watched || has_incident => watching,
        () if is_busy => longest,
        () => return None,
    };
    Some(interval + PER_POD * u32::try_from(pods).unwrap_or(u32::MAX))
}
