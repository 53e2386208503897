//! How often a config's pods are listed for their health. A cluster may have too many to watch
//! them all, so only those of a protected workload are watched, while they are judged.

use std::time::Duration;

use quorate_crds::{DistributedConfig, RestartState, head::Head};
use quorate_judge::{
    Key,
    decide::{
        facts::{Timeline, Times, rollout_of},
        releases,
        rollout::passed,
        verdict::{fallback, returns},
    },
    observed::HeadSnapshot,
};

use super::{deliver::yielding, evaluate::PODS_AGE};
use crate::{Operator, observe::pods, protection, store::Store};

/// What each pod adds to the interval.
const PER_POD: Duration = Duration::from_millis(10);

/// The shortest and the longest interval after a publication or an incident, in seconds.
const AFTER_NEWS: (u64, u64) = (2, 30);

/// The longest interval while the health gate may take a change back or give it a second try, in
/// seconds.
const UNDER_WATCH: u64 = 10;

/// The interval during a rollout or a bake time.
pub(super) fn while_active(store: &Store, config: &DistributedConfig) -> Duration {
    let wanted = wanted_while_active(store, config);
    store
        .list_pace
        .stretched(&Key::of(config), Some(wanted))
        .unwrap_or(wanted)
}

fn wanted_while_active(store: &Store, config: &DistributedConfig) -> Duration {
    PODS_AGE.min(Duration::from_secs(1) + for_pods(store.pod_changes(&Key::of(config)).0))
}

/// Whether another config waits for the published revision to pass.
pub(super) fn has_awaited_trial(store: &Store, config: &DistributedConfig, head: &Head) -> bool {
    let is_awaited =
        || store.is_awaited(config) || (passed::is_owed(head) && store.are_layers_awaited(config));
    passed::is_open(head) && !config.spec.suspend && is_awaited()
}

fn for_pods(count: usize) -> Duration {
    PER_POD * u32::try_from(count).unwrap_or(u32::MAX)
}

/// Lists the pods after a publication or an incident, ever more rarely. A change does not wait for
/// this list.
pub(super) async fn poll(operator: &Operator, config: &DistributedConfig, snapshot: &HeadSnapshot) {
    let (store, key) = (&operator.store, Key::of(config));
    let is_fresh = snapshot
        .head()
        .is_none_or(|head| age(store, head.decided_at.as_second()) < AFTER_NEWS.0);
    if let Some(interval) =
        interval(store, config, snapshot).filter(|_| !is_fresh && !snapshot.is_active())
    {
        let list = async {
            if let Err(error) =
                pods::refresh_pods(&operator.client, store, config, interval / 2).await
            {
                tracing::debug!(config = %key, %error, "the health of the pods stays as last listed");
            }
            None
        };
        yielding(operator, &key, Box::pin(list)).await;
    }
}

/// The time until the next list; `None` if the periodic reconcile is soon enough.
pub(super) fn interval(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<Duration> {
    if config.spec.workload.is_some() {
        return protection::interval(store, config, snapshot.head());
    }
    let wanted = wanted_interval(store, config, snapshot);
    store.list_pace.stretched(&Key::of(config), wanted)
}

/// The same for a config with a sidecar, if it were the only one.
fn wanted_interval(
    store: &Store,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
) -> Option<Duration> {
    if snapshot.is_active() {
        return Some(wanted_while_active(store, config));
    }
    let (pods, last_incident) = store.pod_changes(&Key::of(config));
    let mut restarts = store.delivery(config).restarts.into_iter();
    if pods > 0 && restarts.any(|restart| restart.state == RestartState::Restarting) {
        return Some(Duration::from_secs(AFTER_NEWS.0) + for_pods(pods));
    }
    if store.has_lost_pods(&Key::of(config)) && pods == 0 {
        return Some(Duration::from_secs(AFTER_NEWS.0));
    }
    let head = snapshot.head()?;
    let state = &head.rollout_state;
    let running = store.whole_jobs(&Key::of(config)).into_iter();
    let running = running.filter(|job| job.has_succeeded.is_none());
    let of_jobs = running.map(|job| age(store, job.started_at) / 8).min();
    if let Some(seconds) = of_jobs.filter(|seconds| *seconds < UNDER_WATCH) {
        return Some(Duration::from_secs(seconds.max(AFTER_NEWS.0)) + for_pods(pods));
    }
    let of_release = releases::last_news(head).map(|at| age(store, at.as_second()) / 30);
    if let Some(seconds) = of_release.filter(|seconds| *seconds < UNDER_WATCH) {
        return Some(Duration::from_secs(seconds.max(AFTER_NEWS.0)) + for_pods(pods));
    }
    let rolled_back = state.rolled_back.iter().map(|last| last.at);
    let changed_at = rolled_back.fold(head.decided_at, Ord::max).as_second();
    let rollout = rollout_of(&config.spec);
    let (times, now) = (Times::scaled(store.time_scale), store.clock.now());
    // One more list follows the end of the observation period.
    let lately = now - Duration::from_secs(UNDER_WATCH);
    let timeline = Timeline {
        rollout: &rollout,
        head,
        times,
        now: lately,
    };
    let follows_rollback = state.rolled_back.as_ref().is_some_and(|last| {
        times
            .observation_after(last.at, 0)
            .covers(lately.as_second())
    });
    let is_watched =
        timeline.is_observed() || follows_rollback || returns::is_open(head, times, now);
    let age = age(store, last_incident.max(changed_at));
    if has_awaited_trial(store, config, head) {
        return Some(
            Duration::from_secs((age / 8).clamp(AFTER_NEWS.0, UNDER_WATCH)) + for_pods(pods),
        );
    }
    // The pods that are created with a config may come after its first list. If they may not read
    // it, no report tells of them.
    let is_new = head.previous_hash.is_none() && age < 2 * AFTER_NEWS.1;
    if pods == 0 && is_new && (config.spec.selector.is_some() || config.spec.access.is_none()) {
        return Some(Duration::from_secs(AFTER_NEWS.1));
    }
    let longest = if is_watched {
        UNDER_WATCH
    } else {
        AFTER_NEWS.1
    };
    let seconds = (age / 2).clamp(AFTER_NEWS.0, longest);
    // A container that restarts in place is the first to start on the published revision.
    let may_fall_back = !fallback::needed(head).is_empty() || of_release.is_some();
    (pods > 0 && (age < Times::FIRST_OBSERVATION + AFTER_NEWS.1 || is_watched || may_fall_back))
        .then(|| Duration::from_secs(seconds) + for_pods(pods))
}

fn age(store: &Store, second: i64) -> u64 {
    store.clock.now().as_second().abs_diff(second)
}
