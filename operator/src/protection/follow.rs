//! Keeps what is known of a protected workload and its pods current, with few calls.
//!
//! The pods are watched while they are judged. Those of an idle workload are listed only when its
//! status changes.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, ProtectedWorkload, RestartState, WorkloadKind, head::Head};
use quorate_judge::{
    Key,
    decide::{
        facts::{Arrival, Phase, Timeline, Times, proofs, rollout_of},
        verdict::returns,
    },
    observed::{Availability, ObservedWorkload, Pod, Template, TemplateKind, health::Origin},
};
use tokio::time::Instant;

use super::{refusal, workload};
use crate::{
    Operator,
    observe::pods,
    store::{Store, protections::Protection},
};

/// How often pods are judged without an event: while they are tried, while they are observed, and
/// while the workload stays unwell.
const INTERVALS: [Duration; 3] = [
    Duration::from_secs(1),
    Duration::from_secs(10),
    Duration::from_secs(30),
];

/// What each pod adds to these.
const PER_POD: Duration = Duration::from_millis(10);

/// For how long an incident keeps the shortest interval, in seconds.
const AFTER_INCIDENT: i64 = 65;

/// One run covers the events of a workload's pods within this time.
const BATCH_DELAY: Duration = Duration::from_millis(500);

/// A watch that has been silent for this long is not believed against the workload's own status.
const SILENCE: Duration = Duration::from_secs(3);

/// The most workloads whose pods are watched, since each takes a connection. Further ones are
/// listed.
const MAX_WATCHES: usize = 512;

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
    let mut has_changed = false;
    store.protections.amend(&key, |known| {
        has_changed = std::mem::take(&mut known.has_changed);
    });
    let is_fresh = store.protections.get(&key).is_fresh;
    if has_changed || !is_fresh {
        if !(is_fresh && take_status_from_watch(store, &key)) {
            Box::pin(read_workload(operator, config)).await?;
        }
        // It may be idle from now on, so its pods would never be listed again.
        store.expire_pods(&key);
    }
    let head = store.head(&key).1;
    let age = interval(store, config, head.as_ref().and_then(|of| of.head()));
    // Only copies that pods use are made again.
    let has_lost_copies = store.protections.get(&key).losses > 0;
    // The status is about to call the workload ready, and the next change may follow at once.
    let has_become_available = !was_available && is_available();
    // A trial ends with a consistent list of its own.
    let is_tried = head
        .as_ref()
        .is_some_and(|snapshot| snapshot.baking_since().is_some());
    let needs_list = has_lost_copies || (has_become_available && !is_tried);
    if let Some(watched) = watched_pods(store, &key, has_changed).filter(|_| !needs_list) {
        store.pods_listed(&key, Instant::now(), (watched, Vec::new()));
    } else {
        let age = if needs_list {
            Duration::ZERO
        } else {
            age.map_or(Duration::MAX, |age| age / 2)
        };
        pods::refresh_pods(client, store, config, age).await?;
    }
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

/// The pods as the watch has them. A connection can die without an error, which shows when the
/// workload `has_changed` and counts other ready pods. Such a watch is ended.
fn watched_pods(store: &Store, key: &Key, has_changed: bool) -> Option<Vec<Pod>> {
    let known = store.protections.get(key);
    let (watch, workload) = (known.pod_watch?, known.workload?);
    let pods = watch.pods(Timestamp::now().as_second())?;
    let ready = pods
        .iter()
        .filter(|pod| pod.ready && !pod.terminating)
        .count();
    let agrees = workload
        .state
        .marks
        .activity
        .is_some_and(|(_, counted)| usize::try_from(counted) == Ok(ready));
    let has_missed_news = has_changed && !agrees && watch.heard_at().elapsed() >= SILENCE;
    if has_missed_news || watch.selector != workload.state.selector {
        store.protections.amend(key, |known| known.pod_watch = None);
        return None;
    }
    Some(pods)
}

/// Watches the pods from their last list on, or stops that for a workload that is idle.
pub fn watch_pods(operator: &Arc<Operator>, config: &DistributedConfig, head: Option<&Head>) {
    let (store, key) = (&operator.store, Key::of(config));
    let Some(watch) = store.protections.get(&key).pod_watch else {
        return;
    };
    if interval(store, config, head).is_none() || store.protections.pod_watches() > MAX_WATCHES {
        return store
            .protections
            .amend(&key, |known| known.pod_watch = None);
    }
    let operator = Arc::downgrade(operator);
    watch.start(move |failed| {
        let Some(operator) = operator.upgrade() else {
            return;
        };
        if let Some(pod) = failed {
            operator.store.pod_failed(&key, pod);
        }
        operator.store.queue.add_after(key.clone(), BATCH_DELAY);
    });
}

/// Returns whether the watch has all that is new of the workload, which then needs no read.
fn take_status_from_watch(store: &Store, key: &Key) -> bool {
    let Some(known) = store.protections.get(key).workload else {
        return false;
    };
    let own = (
        TemplateKind::Workload(known.reference.kind),
        known.reference.name.as_str(),
    );
    let watched = store.select_templates(&key.namespace, |kind, name, _| (kind, name) == own);
    let Some(state) = watched.unwrap_or_default().into_values().next() else {
        return false;
    };
    if state == known.state {
        return true;
    }
    let mut origins = store
        .pods(key)
        .into_iter()
        .filter_map(|pod| pod.health.origin);
    let is_enough = has_only_other_counts(&known, &state)
        && origins.all(|origin| known.version_of(&origin).is_some());
    if is_enough {
        let workload = Arc::new(ObservedWorkload {
            state,
            ..Arc::unwrap_or_clone(known)
        });
        store
            .protections
            .amend(key, |known| known.workload = Some(workload));
    }
    is_enough
}

/// Whether a Deployment has only counted its pods anew, in the midst of a rollout.
fn has_only_other_counts(known: &ObservedWorkload, new: &Template) -> bool {
    let is_under_way =
        |state: &Template| !state.is_uniform && !state.lacks_pods && !state.marks.has_failed;
    known.reference.kind == WorkloadKind::Deployment
        && new.uid == known.state.uid
        && new.version > known.state.version
        && new
            .marks
            .activity
            .is_some_and(|(generation, _)| generation == known.generation)
        && new.marks.signal == known.state.marks.signal
        && known.managed_entry.is_none()
        && known
            .current()
            .is_some_and(|version| version.content.is_some() && !version.is_scaled_down)
        && is_under_way(&known.state)
        && is_under_way(new)
}

pub(super) async fn read_workload(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let Some(reference) = config
        .spec
        .workload
        .as_ref()
        .map(ProtectedWorkload::reference)
    else {
        return Ok(());
    };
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

/// The time until the pods are judged again; `None` while the workload is idle, since its status
/// shows when a pod is lost.
#[must_use]
pub fn interval(
    store: &Store,
    config: &DistributedConfig,
    head: Option<&Head>,
) -> Option<Duration> {
    let key = Key::of(config);
    let (workload, head) = (store.protections.get(&key).workload?, head?);
    let (state, now) = (&head.rollout_state, store.clock.now());
    let age = |at: Timestamp| now.as_second() - at.as_second();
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
    let has_strays = store.protections.get(&key).attempts.is_some();
    let is_watched =
        has_strays || is_observed || is_halted || is_rotating || returns::is_open(head, times, now);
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
