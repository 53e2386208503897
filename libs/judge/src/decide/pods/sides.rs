//! Compares the pods that have a change with those that lack it, at the same moment.
//!
//! | New pods | Old pods | [`Row`] |
//! |---|---|---|
//! | Healthy for the bake time | Healthy | `Passed` |
//! | Healthy | Failing | `Cure` |
//! | Failing | Healthy | `Failing` |
//! | Failing | Failing, but healthy when the trial began | `Outage` |
//!
//! A pod is *healthy* if it is ready, and passes each gate that counts. Guarantees that the time of
//! an outage is not part of a bake time. A pod spec that was halted goes on only after a whole bake
//! time, in which the gates that it had failed have seen it work.

use jiff::Timestamp;
use quorate_crds::{Gate, RollbackCause, Rollout, head::Head};
use quorate_protection::pacing::Wait;

use super::{Exposure, Finding, Groups, OldSide, Stage};
use crate::{
    decide::facts::{RolloutInputs, Times, Verdict, proofs},
    observed::{GateError, GateState},
};

/// What the comparison says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Row {
    /// It is too early to tell.
    Open,
    /// The rollout goes on, because the bake time is over.
    Passed,
    /// The rollout goes on early, because the change may be what the old pods need.
    Cure,
    /// The new pods alone fail.
    Failing,
    /// Both groups fail, so nothing is known of the change.
    Outage,
}

/// Both sides of a trial. Times are in seconds.
pub struct Sides {
    /// What they say together.
    pub row: Row,
    /// How long a canary must be healthy: the bake time, unless its Deployment cannot wait as long.
    pub needed: i64,
    /// How long the new pods have been healthy, if each gate that counts has passed.
    pub new_well_for: Option<i64>,
    /// How long most old pods have been failing.
    pub old_failing_for: Option<i64>,
    /// What the health of the old pods says, without the gates.
    pub old: OldSide,
    /// A gate that the pod spec has failed before, and that has yet to see it work.
    pub owed_gate: Option<String>,
}

impl Sides {
    /// Compares the pods that have the published revision with the others.
    #[must_use]
    pub fn of(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Self {
        let groups = Groups::of_published(head, inputs);
        let finding = super::of_head(rollout, head, inputs);
        Self::compare((&groups, &finding), (rollout, head), inputs)
    }

    /// Compares two groups, given what the health of the new pods says.
    #[must_use]
    pub fn compare(
        (groups, finding): (&Groups<'_>, &Finding<'_>),
        (rollout, head): (&Rollout, &Head),
        inputs: &RolloutInputs,
    ) -> Self {
        let new = &groups.new;
        let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
        let longest = wait
            .filter(|wait| wait.limit > 0)
            .map_or(i64::MAX, Wait::longest_trial);
        let has_deadline = (inputs.workload.as_ref()).is_some_and(|workload| workload.can_halt());
        let needed = super::bake_time_of_head(head, rollout.bake_time, new, inputs)
            .cast_signed()
            .min(if has_deadline { longest } else { i64::MAX });
        let tried = times_at_work(new.clone(), head, inputs)
            .max()
            .map(u64::cast_signed);
        let gates = || inputs.gates.values().filter(|gate| !gate.is_blind);
        let has_answered = |gate: &Gate| {
            let state = inputs.gates.get(&gate.name);
            gate.pods_ready.is_some() || state.is_some_and(|state| state.last.is_some())
        };
        let tried = tried.filter(|_| rollout.gates.iter().all(has_answered));
        let passing_for =
            |gate: &GateState| Some(inputs.seen_since(gate.passing_since?).cast_signed());
        let new_well_for = gates().map(passing_for).fold(tried, Ord::min);
        let (old, has_old_pods) = (
            OldSide::of(groups, (rollout, head), inputs),
            !groups.old.is_empty(),
        );
        let old_failing_for = (gates()
            .filter(|_| has_old_pods)
            .map(GateState::old_failing_for))
        .fold(old.down_for, Ord::max);
        let stall = proofs::owed(head, inputs.code()).filter(|_| has_old_pods);
        let is_owed = |name: &&String| {
            inputs
                .gates
                .get(*name)
                .is_some_and(|gate| !gate.has_seen_it_work())
        };
        let owed_gate = stall
            .and_then(|stall| stall.gates.iter().find(is_owed))
            .cloned();
        // A pod may have crashed since the pods were last listed, so the time since that list does
        // not count toward the bake time.
        let unseen = new
            .iter()
            .map(|new| inputs.now.as_second() - new.pod.health.listed_at)
            .fold(0, i64::max);

        // Probes flip seconds apart, so the new pods may be about to show the same failure as the
        // old pods. A cure counts only once the difference has lasted as long as the probes need.
        let notices = new
            .iter()
            .map(|exposure| exposure.pod.health.probes.readiness_notice);
        let has_lasted =
            new_well_for.min(old_failing_for) >= Some(notices.fold(Times::GRACE, i64::max));
        let is_cure = (has_lasted && gates().all(GateState::has_seen_it_work))
            || gates().any(|gate| gate.is_better);
        // If a Deployment's wait began again after its end, pods that serve would count as
        // unavailable. So a suspicion only prolongs a wait that is still running.
        let waits = wait.is_some_and(|wait| wait.seconds > 0);
        let is_suspect = gates().any(GateState::is_suspect) && waits && tried < Some(longest);
        let awaits_reports =
            waits && (groups.began).is_some_and(|began| inputs.report_delay(began) > 0);
        let fails = |gate: &GateState| {
            gate.failures > 0 || (waits && matches!(gate.error(), Some(GateError::Failing(_))))
        };
        let is_shared = finding.shared_failure().is_some() || gates().any(GateState::is_shared);
        let row = if old_failing_for.is_some() && (is_shared || tried.is_none()) {
            Row::Outage
        } else if finding.is_suspect() || gates().any(fails) || inputs.logs.harm().is_some() {
            Row::Failing
        } else if is_shared {
            Row::Outage
        } else if is_suspect || awaits_reports || (waits && owed_gate.is_some()) {
            Row::Open
        } else if is_cure && stall.is_none() {
            Row::Cure
        } else if tried >= Some(needed + unseen) {
            Row::Passed
        } else {
            Row::Open
        };
        Self {
            row,
            needed,
            new_well_for,
            old_failing_for,
            old,
            owed_gate,
        }
    }

    /// The verdict if both sides fail a gate, and the old pods have done so for this many seconds.
    #[must_use]
    pub fn shared_gate_failure(&self, seconds: i64, inputs: &RolloutInputs) -> Option<Verdict> {
        let (name, state) = inputs.gates.iter().find(|(_, state)| state.is_shared())?;
        let reason = format!("gate {name}: {}", state.error()?);
        (self.old_failing_for >= Some(seconds)).then_some(Verdict {
            cause: RollbackCause::SharedOutage,
            reason,
        })
    }
}

/// For each working pod that has started on the published content, the seen seconds since the
/// latest of these: the beginning of the trial, the pod's first readiness, its last failure, and an
/// outage that a gate has seen.
pub fn working_times(head: &Head, inputs: &RolloutInputs) -> impl Iterator<Item = u64> {
    times_at_work(super::started(head, inputs), head, inputs)
}

/// The same for any new pods. The time of a pod with a sidecar begins with its switch of files.
fn times_at_work<'a>(
    new: Vec<Exposure<'a>>,
    head: &Head,
    inputs: &'a RolloutInputs,
) -> impl Iterator<Item = u64> + use<'a> {
    let outages = inputs.gates.values().map(|gate| gate.shared_at);
    let earliest = outages
        .fold(head.rollout_state.baking_since, Ord::max)
        .unwrap_or_default();
    let has_second = has_second_witness(&new);
    let working = new
        .into_iter()
        .filter(|exposure| matches!(Stage::of(exposure.pod), Stage::Ready | Stage::Resting));
    let times = working.filter_map(move |exposure| {
        let health = &exposure.pod.health;
        let ready = health.start.ready?;
        let failures = (exposure.incidents()).filter(|incident| {
            incident.from > ready.at && (incident.is_crash() || exposure.is_overdue(incident))
        });
        let ends = failures.map(|failure| failure.seen_at + health.length(failure));
        let mut since = ends.fold(ready.seen_at.max(earliest.as_second()), i64::max);
        if health.origin.is_none() {
            since = since.max(exposure.since).max(health.changed_at);
        }
        Some(inputs.seen_since(Timestamp::from_second(since).ok()?))
    });
    let mut times: Vec<_> = times.collect();
    if needs_second_witness(head, inputs)
        && let Some(first) = times.iter_mut().max()
    {
        // Once the second pod is there, it gets a whole trial, however late it has come.
        *first = if has_second {
            0
        } else {
            first.saturating_sub(Times::SECOND_WITNESS)
        };
    }
    times.into_iter()
}

/// Whether a second one of these new pods has a node to run on.
#[must_use]
pub fn has_second_witness(new: &[Exposure<'_>]) -> bool {
    let placed = new.iter().filter(|new| !Stage::of(new.pod).lacks_node());
    placed.count() > 1
}

/// Whether the errors in the log of a set's first new pod may be the work of the change, or belong
/// to its node or its role. A release ends its predecessor before anybody has read that pod's log,
/// so only a second pod can tell. The first one then passes the trial later.
#[must_use]
pub fn needs_second_witness(head: &Head, inputs: &RolloutInputs) -> bool {
    inputs.logs.are_noisy()
        && inputs.workload.as_ref().is_some_and(|workload| {
            workload.is_set()
                && workload.can_wait()
                && !workload.template.is_stamped_for(head.revision)
        })
}
