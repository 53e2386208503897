//! Remembers content that was rolled back, and gives it a second try if it was not the cause.
//!
//! Guarantees that content returns at most once for each time that somebody asks for it. Assumes
//! that a fresh pod on the old content meets the same world as one on the new content.

use jiff::Timestamp;
use quorate_crds::{
    ContentStanding as Standing, PodSet, RejectedContent, RolledBack, Rollout, RolloutState,
    head::Head, pod_id,
};

use super::{
    Desired,
    health::{self, Exposure, Finding, Starts, Victims, WATCH},
    rollout::RolloutInputs,
};
use crate::store::Pod;

/// How long all pods must be well before content is tried again, in seconds.
const RECOVERY: i64 = 20;

/// How long pods get to recover from content that was taken back, in seconds.
pub(super) const PATIENCE: i64 = 120;

/// A pod that stays down for this long on its old files has failed with them too, in seconds.
const STILL_DOWN: i64 = 30;

/// How long content is remembered after another change has followed it, in seconds.
const MEMORY: i64 = 3600;

/// The most contents that a head remembers, and the most characters of each reason.
const LIMITS: (usize, usize) = (8, 300);

/// The most pods that a head names as victims.
const MAX_VICTIMS: usize = 1000;

fn entry<'a>(state: &'a RolloutState, hash: &str) -> Option<&'a RejectedContent> {
    let mut all = state.health.rejected.iter();
    all.find(|of| of.rollback.hash == hash)
}

fn standing(state: &RolloutState, hash: &str) -> Option<Standing> {
    entry(state, hash).map(|of| of.standing)
}

/// Whether these failures no longer take the published content back.
#[must_use]
pub fn excuses(head: &Head, finding: &Finding<'_>) -> bool {
    standing(&head.rollout_state, &head.hash) == Some(Standing::Excused)
        && !finding.has_broken_a_pod()
}

/// A rollback, with what the pods have said of its content.
pub(super) struct Rollback<'a> {
    pub rollout: &'a Rollout,
    pub finding: &'a Finding<'a>,
    pub inputs: &'a RolloutInputs,
    /// Another good revision that could have been restored.
    pub alternative: Option<i64>,
}

impl Rollback<'_> {
    /// Records the rollback in the state that follows it.
    pub fn record(&self, state: &mut RolloutState, mut rollback: RolledBack) {
        let (finding, is_gated) = (self.finding, self.rollout.health_gate().is_some());
        let is_shared = is_gated && finding.blame().is_none() && finding.shared_failure().is_some();
        let standing = match standing(state, &rollback.hash) {
            Some(before) if before.has_returned() => Standing::Final,
            _ if self.inputs.control.abort == Some(rollback.revision) => Standing::Final,
            _ if is_shared => Standing::Withdrawn,
            _ if finding.has_failures() && is_gated || finding.cannot_start() => Standing::Blamed,
            _ => Standing::Final,
        };
        if standing == Standing::Withdrawn {
            rollback.reason += "; it is tried once more when they are well";
        }
        let health = &mut state.health;
        health.starts.retain(|known| known.hash != rollback.hash);
        (health.rejected).retain(|of| of.rollback.hash != rollback.hash);
        if is_gated || standing != Standing::Final {
            let new = RejectedContent {
                rollback: RolledBack {
                    reason: rollback.reason.chars().take(LIMITS.1).collect(),
                    ..rollback.clone()
                },
                standing,
                alternative: self.alternative.filter(|_| standing != Standing::Final),
            };
            health.rejected.insert(0, new);
            health.rejected.truncate(LIMITS.0);
        }
        health.withdrawn_at = is_shared.then_some(rollback.at).or(health.withdrawn_at);
        health.victims = self.victims().filter(|_| is_gated);
        state.rolled_back = Some(rollback);
    }

    /// Includes those of the last rollback that are still down.
    fn victims(&self) -> Option<PodSet> {
        let reloads = |pod: &Pod| {
            let report = self.inputs.replicas.get(&pod.uid);
            report.is_some_and(|report| report.reload.error.is_none())
        };
        let exposed = self.finding.exposed().into_iter();
        let exposed = exposed.filter(|(pod, is_troubled)| *is_troubled || reloads(pod));
        let earlier = Victims::of(self.inputs).into_iter().flat_map(Victims::down);
        let all = earlier.chain(exposed.map(|(pod, _)| pod));
        let all = all.filter(|pod| pod.health.origin.is_none());
        let set = PodSet {
            at: self.inputs.now,
            pods: all.take(MAX_VICTIMS).map(|pod| pod_id(&pod.uid)).collect(),
        };
        (!set.pods.is_empty()).then_some(set)
    }
}

/// The good revision to restore next, if pods fail on the restored one too.
#[must_use]
pub(super) fn alternative(head: &Head) -> Option<i64> {
    let state = &head.rollout_state;
    head.restored?;
    entry(state, &state.rolled_back.as_ref()?.hash)?.alternative
}

/// Records that the alternative is restored, so that pods get their time anew.
pub(super) fn record_alternative(state: &mut RolloutState, now: Timestamp) {
    for rejected in &mut state.health.rejected {
        rejected.alternative = None;
    }
    if let Some(victims) = &mut state.health.victims {
        victims.at = now;
    }
}

/// Records that content begins a rollout. Unless this is its second try, it begins anew.
pub(super) fn begin(state: &mut RolloutState, hash: &str) {
    state.rolled_back = None;
    let rejected = &mut state.health.rejected;
    rejected.retain(|of| of.rollback.hash != hash || of.standing.has_returned());
}

/// The earlier rollbacks whose content is not proposed again by itself.
pub(super) fn remembered(head: &Head, now: Timestamp) -> impl Iterator<Item = &RolledBack> {
    let all = head.rollout_state.health.rejected.iter();
    all.filter(|of| !of.standing.has_returned())
        .map(|of| &of.rollback)
        .filter(move |of| now.as_second() - of.at.as_second() < MEMORY)
}

/// The state in which an earlier rollback counts again, since its content is desired again.
#[must_use]
pub(super) fn recall(head: &Head, desired: &Desired, now: Timestamp) -> Option<RolloutState> {
    let is_desired = |of: &&RolledBack| desired.is_known_as(&of.hash, of.inputs.as_ref());
    let state = &head.rollout_state;
    if state.rolled_back.iter().any(|last| is_desired(&last)) {
        return None;
    }
    Some(RolloutState {
        rolled_back: Some(remembered(head, now).find(is_desired)?.clone()),
        ..state.clone()
    })
}

/// When the pods last got older content.
fn taken_back_at(head: &Head, rolled_back: &RolledBack) -> i64 {
    rolled_back.at.max(head.decided_at).as_second()
}

/// Whether rolled back content may still return.
#[must_use]
pub fn is_open(head: &Head, rolled_back: &RolledBack, now: Timestamp) -> bool {
    let age = now.as_second() - rolled_back.at.as_second();
    match standing(&head.rollout_state, &rolled_back.hash) {
        Some(Standing::Blamed) => age < WATCH,
        Some(Standing::Withdrawn) => age < MEMORY,
        _ => false,
    }
}

/// How rolled back content returns, if it is due.
#[must_use]
pub(super) fn due(
    rollout: &Rollout,
    head: &Head,
    rolled_back: &RolledBack,
    inputs: &RolloutInputs,
) -> Option<Standing> {
    if !is_open(head, rolled_back, inputs.now) {
        return None;
    }
    let since = taken_back_at(head, rolled_back);
    let mut pods = health::readers(head, inputs);
    pods.extend(health::started(head, inputs));
    let (new, old): (Vec<_>, Vec<_>) =
        (pods.iter().copied()).partition(|one| one.pod.health.created_at >= since);
    let starts = Starts {
        until: i64::MAX,
        ..health::starts(rollout, head, inputs)
    };
    let fails_too = new.iter().any(|one| starts.failure(one.pod).is_some());
    let has_waited = inputs.now.as_second() - since >= PATIENCE;
    let is_well = !pods.is_empty() && is_well(head, inputs);
    if standing(&head.rollout_state, &rolled_back.hash) == Some(Standing::Withdrawn) {
        // A canary pod would only bring the outage back, whereas a restart may be what ends it.
        let unready = pods.iter().filter(|one| !one.pod.ready).count();
        let has_not_helped = fails_too || has_waited && unready * 2 > pods.len();
        return if has_not_helped && inputs.pods.is_empty() {
            Some(Standing::Excused)
        } else {
            is_well.then_some(Standing::Retried)
        };
    }
    let victims = Victims::of(inputs);
    let had_failed = |one: &&Exposure<'_>| {
        let mut incidents = one.pod.health.incidents.iter();
        victims.is_some_and(|all| all.has(one.pod))
            && incidents
                .any(|of| of.from <= one.since && of.from >= rolled_back.at.as_second() - WATCH)
    };
    let failed: Vec<_> = old.iter().filter(had_failed).collect();
    let most = |has: fn(Exposure<'_>) -> bool| {
        failed.iter().filter(|one| has(***one)).count() * 2 > failed.len()
    };
    // The content may have spoilt what a pod keeps, so a healthy successor outweighs these.
    let has_successor = new.iter().any(|one| one.pod.ready);
    let has_helped = has_successor || most(|one| one.is_steady(0));
    let keeps_crashing = most(|one| one.has_crashed_anew() && !one.is_steady(PATIENCE / 2));
    if fails_too && (inputs.pods.is_empty() || !has_helped)
        || keeps_crashing && has_waited && !has_successor
    {
        Some(Standing::Excused)
    } else {
        (is_well && most(|one| one.has_crashed_anew() || has_stayed_down(one)))
            .then_some(Standing::Retried)
    }
}

/// Whether a pod was down for long on its old files, and has recovered without a restart. Its files
/// then were not the cure.
fn has_stayed_down(one: Exposure<'_>) -> bool {
    let health = &one.pod.health;
    let limit = one.since + STILL_DOWN + health.probes.recovery;
    let mut incidents = health.incidents.iter();
    health.start.running_since < Some(one.since)
        && incidents.any(|of| of.from <= one.since && of.until >= Some(limit))
}

/// Whether all pods that were healthy before the content could judge it again.
fn is_well(head: &Head, inputs: &RolloutInputs) -> bool {
    let unhealthy = head.rollout_state.health.unhealthy.as_ref();
    let is_steady = |pod| Exposure { pod, since: 0 }.is_steady(RECOVERY);
    let counts = |pod: &&Pod| !pod.terminating && unhealthy.is_none_or(|all| !all.has(&pod.uid));
    let mut following = inputs.pods.iter().filter(counts);
    following.all(|pod| is_steady(pod) && !health::is_unhealthy(pod))
        && inputs.staying_pinned().all(|of| is_steady(&of.pod))
}

/// The state in which rolled back content returns.
#[must_use]
pub(super) fn returned(head: &Head, hash: &str, standing: Standing) -> RolloutState {
    let mut state = head.rollout_state.clone();
    state.rolled_back = None;
    let all = state.health.rejected.iter_mut();
    for rejected in all.filter(|of| of.rollback.hash == hash) {
        rejected.standing = standing;
    }
    state
}
