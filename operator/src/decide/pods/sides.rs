//! Compares the new pods of a protected workload with its old ones, at the same moment.
//!
//! | New pods | Old pods | [`Row`] |
//! |---|---|---|
//! | Well for the bake time | Well | `Passed` |
//! | Well | Failing | `Cure` |
//! | Failing | Well | `Failing` |
//! | Failing | Failing, but well when the trial began | `Outage` |
//!
//! A pod is *well* if it is ready, and passes each gate that counts. Guarantees that the time of an
//! outage is no part of a bake time.

use quorate_crds::{Gate, Rollout, head::Head};

use super::{
    Baseline, Exposure, Stage,
    stage::{down_for, is_at_work},
};
use crate::{
    decide::facts::{RolloutInputs, Times},
    store::{GateState, Pod, Wait},
};

/// What the comparison says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// It is too early to tell.
    Open,
    /// The rollout goes on, because the bake time is over.
    Passed,
    /// It goes on early, because the change may be what the old pods need.
    Cure,
    /// The new pods alone fail.
    Failing,
    /// Nothing is known of the change.
    Outage,
}

/// Both sides of a trial. Times are in seconds.
pub struct Sides {
    /// What they say together.
    pub row: Row,
    /// How long a canary must be well: the bake time, unless its Deployment cannot wait as long.
    pub needed: i64,
    /// How long the new pods have been well, if each gate that counts has passed.
    pub new_well_for: Option<i64>,
    /// How long most old pods have been failing.
    pub old_failing_for: Option<i64>,
    /// Whether the workload lacks pods because half of the old ones have failed before the trial.
    pub old_failed_before: bool,
}

impl Sides {
    /// Compares the pods that have the published revision with the others.
    #[must_use]
    pub fn of(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Self {
        let (new, finding) = (
            super::started(head, inputs),
            super::of_head(rollout, head, inputs),
        );
        let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
        let longest = wait
            .filter(|wait| wait.limit > 0)
            .map_or(i64::MAX, Wait::longest_trial);
        let needed = super::bake_time_of_head(rollout, rollout.bake_time, &new, inputs)
            .cast_signed()
            .min(longest);
        let tried = working_times(head, inputs).max().map(u64::cast_signed);
        let gates = || inputs.gates.values().filter(|gate| !gate.is_blind);
        let has_answered = |gate: &Gate| {
            let state = inputs.gates.get(&gate.name);
            gate.pods_ready.is_some() || state.is_some_and(|state| state.last.is_some())
        };
        let tried = tried.filter(|_| rollout.gates.iter().all(has_answered));
        let passing_for =
            |gate: &GateState| Some(inputs.seconds_since(gate.passing_since?).cast_signed());
        let new_well_for = gates().map(passing_for).fold(tried, Ord::min);
        let has_old_pods = !old_pods(head, inputs).is_empty();
        let old_failing_for = (gates()
            .filter(|_| has_old_pods)
            .map(GateState::old_failing_for))
        .fold(most_down_for(rollout, head, inputs), Ord::max);

        // Probes flip seconds apart, so the new pods may be about to show the same failure.
        let notices = new
            .iter()
            .map(|exposure| exposure.pod.health.probes.readiness_notice);
        let has_lasted =
            new_well_for.min(old_failing_for) >= Some(notices.fold(Times::GRACE, i64::max));
        let is_cure = (has_lasted && gates().all(|gate| gate.error().is_none()))
            || gates().any(|gate| gate.is_better);
        // A wait that is over does not begin again for a suspicion, since serving pods would count
        // as unavailable.
        let is_suspect = gates().any(GateState::is_suspect)
            && wait.is_some_and(|wait| wait.seconds > 0)
            && tried < Some(longest);
        let is_shared = finding.shared_failure().is_some() || gates().any(GateState::is_shared);
        let row = match () {
            () if old_failing_for.is_some() && (is_shared || tried.is_none()) => Row::Outage,
            () if finding.is_suspect() || gates().any(|gate| gate.failures > 0) => Row::Failing,
            () if is_shared => Row::Outage,
            () if is_suspect => Row::Open,
            () if is_cure => Row::Cure,
            () if tried >= Some(needed) => Row::Passed,
            () => Row::Open,
        };
        Self {
            row,
            needed,
            new_well_for,
            old_failing_for,
            old_failed_before: failed_before(rollout, head, inputs),
        }
    }

    /// Whether the old pods have lost their health during the trial, whatever gates say.
    #[must_use]
    pub fn have_old_pods_gone_down(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
        most_down_for(rollout, head, inputs).is_some() && !failed_before(rollout, head, inputs)
    }
}

/// The pods that have other content or another pod spec. Those without a node count only if no
/// other is left.
#[must_use]
pub fn old_pods<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    let old = inputs.staying_pinned().filter(|pinned| !pinned.has(head));
    let (stranded, placed): (Vec<_>, Vec<_>) = old
        .map(|pinned| &pinned.pod)
        .partition(|pod| Stage::of(pod) == Stage::Stranded);
    if placed.is_empty() { stranded } else { placed }
}

/// A pod that merely starts, as after a drain or a scale-up, is not down.
fn is_down(pod: &Pod, starts: super::Starts) -> bool {
    let is_starting = matches!(Stage::of(pod), Stage::Starting | Stage::Preparing);
    !is_at_work(pod) && (!is_starting || starts.at_any_time().failure(pod).is_some())
}

fn most_down_for(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<i64> {
    let (old, starts) = (old_pods(head, inputs), super::starts(rollout, head, inputs));
    let length = |pod: &&Pod| match Stage::of(pod) {
        Stage::Stranded => pod.health.listed_at - pod.health.created_at,
        _ => down_for(pod),
    };
    let mut lengths: Vec<_> = old
        .iter()
        .filter(|pod| is_down(pod, starts))
        .map(length)
        .collect();
    lengths.sort_unstable();
    lengths.into_iter().nth_back(old.len() / 2)
}

fn failed_before(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let (old, starts) = (old_pods(head, inputs), super::starts(rollout, head, inputs));
    let since = (head.rollout_state.baking_since)
        .unwrap_or(inputs.now)
        .as_second();
    let working = old.iter().filter(|pod| is_at_work(pod)).count();
    let was_down = |pod: &&&Pod| {
        // Without a probe, a pod that keeps crashing is ready after each start.
        let was_crashing = Stage::of(pod) == Stage::Crashing
            && Exposure { pod, since }.baseline() == Baseline::Unhealthy;
        let has_stayed_down = pod.health.lasting().is_some_and(|down| down.from <= since);
        (working == 0 || is_down(pod, starts)) && (was_crashing || has_stayed_down)
    };
    let down = old.iter().filter(was_down).count();
    let lacks_pods =
        (inputs.workload.as_ref()).is_some_and(|workload| working < workload.state.desired);
    lacks_pods && down > 0 && down * 2 >= old.len()
}

/// For each new pod that works, the seconds since the latest of these: the beginning of the trial,
/// the pod's first readiness, its last failure, and an outage that a gate has seen.
pub fn working_times(head: &Head, inputs: &RolloutInputs) -> impl Iterator<Item = u64> {
    let outages = inputs.gates.values().map(|gate| gate.shared_at);
    let earliest = outages
        .fold(head.rollout_state.baking_since, Ord::max)
        .unwrap_or_default();
    let started = super::started(head, inputs).into_iter();
    let working =
        started.filter(|exposure| matches!(Stage::of(exposure.pod), Stage::Ready | Stage::Resting));
    working.filter_map(move |exposure| {
        let health = &exposure.pod.health;
        let ready = health.start.ready?;
        let failures = (exposure.incidents()).filter(|incident| {
            incident.from > ready.at && (incident.is_crash() || exposure.is_overdue(incident))
        });
        let ends = failures.map(|failure| failure.seen_at + health.length(failure));
        let since = ends.fold(ready.seen_at.max(earliest.as_second()), i64::max);
        Some(u64::try_from(inputs.now.as_second() - since).unwrap_or_default())
    })
}
