//! Asks the gates about the old content after a gate has rolled back the change of a config.
//!
//! A gate also fails in an outage that leaves all pods ready, and a good change would then stay
//! rolled back. Only the gate's answers about the old content tell such an outage from a bad
//! change, and show when the outage is over.

use quorate_crds::{Gate, Rejection, RollbackCause, head::Head};

use super::{Case, implied_gates::with_implied};
use crate::{
    decide::facts::{Action, BlockReason, Decision, RolloutInputs, Times},
    observed::GateState,
};

/// The last rollback of a config that has no trial running, if gates may still bring the rejected
/// content back.
#[must_use]
pub fn open_rollback<'a>(head: &'a Head, inputs: &RolloutInputs) -> Option<&'a Rejection> {
    let state = &head.rollout_state;
    let is_idle = state.rollout.is_none() && state.baking_since.is_none();
    let last = (state.standing_rejection()).filter(|_| inputs.workload.is_none() && is_idle)?;
    // A later rollback must not hide that a gate waits for the end of the old password.
    let all = state.health.rejections.iter();
    let values = all.filter(|other| other.stands() && other.kind.has_only_values());
    [last].into_iter().chain(values).find(|rejection| {
        let age = inputs.seconds_since(rejection.rollback.at).cast_signed();
        let concerns_gates = rejection.is_withdrawn() || rejection.cause == RollbackCause::Gate;
        concerns_gates && age < inputs.times.memory()
    })
}

/// What the gates have said since a rollback.
pub struct OldContent<'a> {
    /// Each gate, with what is known of it.
    gates: Vec<(Gate, Option<&'a GateState>)>,
    /// The time of the rollback, in Unix seconds.
    since: i64,
    revision: i64,
}

impl<'a> OldContent<'a> {
    /// Returns `None` without an [`open_rollback`].
    #[must_use]
    pub fn of(case: &Case<'a>) -> Option<Self> {
        let (inputs, rejected) = (case.inputs, open_rollback(case.head, case.inputs)?);
        let all = with_implied(&case.rollout.gates, inputs).into_owned();
        let asking = all.into_iter().filter(|gate| {
            gate.pods_ready.is_none() && (gate.metrics.is_some() || !gate.compares())
        });
        let with_state = |gate: Gate| {
            let state = inputs.gates.get(&gate.name);
            (gate, state)
        };
        Some(Self {
            gates: asking.map(with_state).collect(),
            since: rejected.rollback.at.as_second(),
            revision: rejected.rollback.revision,
        })
    }

    /// Whether the gates are asked because of this rejection.
    #[must_use]
    pub const fn are_about(&self, rejection: &Rejection) -> bool {
        self.revision == rejection.rollback.revision
    }

    fn states(&self) -> impl Iterator<Item = &'a GateState> {
        self.gates.iter().filter_map(|(_, state)| *state)
    }

    fn has_passed(&self, state: &GateState) -> bool {
        state
            .old_passed_at
            .is_some_and(|at| at.as_second() > self.since)
    }

    /// Whether a gate fails on the old content now.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        self.states().any(|state| state.old_failing_for().is_some())
    }

    /// Whether each gate has passed on the old content, and none fails now.
    #[must_use]
    pub fn is_passing(&self) -> bool {
        let mut states = self.gates.iter().map(|(_, state)| state);
        !self.is_failing() && states.all(|state| state.is_some_and(|state| self.has_passed(state)))
    }

    /// Whether a gate has gone on failing for a while after the rollback.
    #[must_use]
    pub fn has_failed_too(&self) -> bool {
        let mut failures = self.states().filter_map(|state| state.old_failed_at);
        failures.any(|at| at.as_second() >= self.since + Times::GRACE)
    }

    /// Whether a gate keeps failing on the old content, even if it has never passed since.
    #[must_use]
    pub fn keeps_failing(&self) -> bool {
        self.states()
            .any(|state| state.old_failing_for() >= Some(Times::GRACE))
    }

    /// Whether a gate had passed after the rollback and keeps failing now, as it does when an old
    /// password is revoked.
    #[must_use]
    pub fn has_stopped_working(&self) -> bool {
        self.states()
            .any(|state| self.has_passed(state) && state.old_failing_for() >= Some(Times::GRACE))
    }
}

/// Keeps asking the gates for as long as their answers can bring back the content of the last
/// rollback.
#[must_use]
pub fn ask(case: &Case<'_>, mut decision: Decision) -> Decision {
    let is_held = matches!(decision.action, Action::Block(BlockReason::RolledBack(_)));
    let Some(old) = OldContent::of(case).filter(|old| is_held && !old.gates.is_empty()) else {
        return decision;
    };
    // An outage may reach the old pods some seconds after the new pods. So a gate that passes right
    // after the rollback settles nothing, and is asked again.
    let is_fresh = case.inputs.now.as_second() - old.since < Times::OUTAGE_SPREAD;
    let is_undecided = is_fresh || !old.is_passing();
    if !is_undecided && !case.withholds_secrets() {
        return decision;
    }
    let progress = decision.progress.get_or_insert_default();
    for (gate, state) in &old.gates {
        let interval = gate.interval().seconds();
        let interval = if is_undecided {
            interval
        } else {
            interval.max(Times::STILL_DOWN.cast_unsigned())
        };
        let checked_at = state.and_then(|state| state.asked_at);
        let wait = checked_at.map_or(0, |at| {
            interval.saturating_sub(case.inputs.seconds_since(at))
        });
        if wait == 0 {
            progress.gates_due.push(gate.name.clone());
        }
        let next = if wait == 0 { interval } else { wait };
        progress.recheck_after = Some(progress.recheck_after.map_or(next, |other| other.min(next)));
    }
    decision
}
