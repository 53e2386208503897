//! Judges a published change by its `metrics` gates when the old pods are gone.
//!
//! Guarantees that requests which fail without a known cause are reported, and roll nothing back.

use quorate_crds::{Gate, RollbackCause, Span, Strategy};

use super::{Case, implied_gates::with_implied};
use crate::{
    decide::facts::{
        Action, Arrival, BlockReason, Decision, Kept, NoOpReason, Phase, Progress, Rule, Stay,
        Times, Verdict,
    },
    observed::GateError,
    observed::GateState,
};

/// The seconds between two checks in the observation period while a gate is suspect.
const SUSPECT_INTERVAL: u64 = 5;

/// The reason to report, if requests fail and the revision may not be the cause.
#[must_use]
pub fn unexplained_failure(case: &Case<'_>) -> Option<Kept> {
    let inputs = case.inputs;

    let describe = |gate: &Gate| match inputs.gates.get(&gate.name)?.error()? {
        error @ GateError::Failing(_) => Some(Kept {
            failure: format!("gate {}: {error}", gate.name),
            cause: None,
            stay: Stay::Unexplained,
        }),
        _ => None,
    };
    with_implied(&case.rollout.gates, inputs)
        .iter()
        .find_map(describe)
}

/// Lets the comparisons go on in the observation period, unless the decision changes something.
/// Behind long-lived connections, a canary gets its first requests only when the old pods are gone,
/// so the bake time alone could miss its errors.
#[must_use]
pub fn observe(case: &Case<'_>, mut decision: Decision) -> Decision {
    if !decision.action.writes_nothing() || !is_judged_by_requests(case) {
        return decision;
    }
    let is_observed = is_observed(case);
    let gates = with_implied(&case.rollout.gates, case.inputs);
    let followed = gates.iter().filter_map(|gate| Followed::of(case, gate));
    // Requests that keep failing are reported even after the observation period.
    let followed: Vec<_> = followed
        .filter(|gate| is_observed || gate.is_failing())
        .collect();
    if followed.is_empty() {
        return decision;
    }

    let remedy = match followed.iter().find_map(Followed::verdict) {
        Some(verdict) => Some(case.act_on(verdict)),
        None => unexplained_failure(case).map(|kept| Action::Block(BlockReason::Kept(kept))),
    };
    // A mere report must not hide why the sources do not reach the pods.
    let is_up_to_date = matches!(decision.action, Action::NoOp(NoOpReason::Current));
    if let Some(remedy) = remedy
        && (is_up_to_date || !matches!(remedy, Action::Block(_)))
    {
        decision.overrule(Rule::RequestsFail, remedy);
    }
    let due = followed.iter().filter(|gate| gate.next_check() == 0);
    let next_check = followed.iter().map(Followed::next_check).min();
    decision.progress = Some(Progress {
        gates_due: due.map(|due| due.gate.name.clone()).collect(),
        recheck_after: next_check.map(|seconds| seconds.max(1)),
        ..Progress::default()
    });
    decision
}

/// Whether the published revision is a change that the results of the gates are about.
fn is_judged_by_requests(case: &Case<'_>) -> bool {
    let Case { head, inputs, .. } = case;
    let is_change = head.previous_hash.is_some() && head.restored.is_none();
    let is_chosen = inputs.control.force_promote == Some(head.revision);
    // Once a later candidate has been tried, the results are about that candidate.
    let is_newest = head.rollout_state.highest <= head.revision;
    is_change && is_newest && !is_chosen && !inputs.is_held && !inputs.is_aside()
}

fn is_observed(case: &Case<'_>) -> bool {
    let bake = case.rollout.bake_time.map_or(0, Span::seconds);
    let arrival = match case.inputs.code() {
        Some(code) => Arrival::Stamp { code },
        None => Arrival::Files { bake },
    };
    let timeline = case.inputs.timeline(&case.rollout, case.head);
    timeline.phase(arrival) == Phase::Observed
}

/// A comparison that has gone on since the bake time.
struct Followed<'a> {
    gate: &'a Gate,
    state: &'a GateState,
    /// The seconds since its last check.
    age: u64,
}

impl<'a> Followed<'a> {
    /// Returns `None` for a comparison that has stopped. Its baseline is outdated or lost, so the
    /// comparison does not begin again.
    fn of(case: &Case<'a>, gate: &'a Gate) -> Option<Self> {
        gate.metrics.as_ref()?;
        let state = case.inputs.gates.get(&gate.name)?;
        let (checked_at, _) = *state.last.as_ref()?;
        let age = case.inputs.seconds_since(checked_at);
        let oldest = gate.interval().seconds() + Times::GATE_ANSWER_AGE.cast_unsigned();
        // A check from before the publication is usually about other content. Under Canary it
        // counts, because the last step has compared this same revision.
        let is_about_it =
            checked_at >= case.head.decided_at || case.rollout.strategy == Strategy::Canary;
        (is_about_it && age < oldest).then_some(Self { gate, state, age })
    }

    fn is_failing(&self) -> bool {
        matches!(
            self.state.error(),
            Some(GateError::Failing(_) | GateError::Worse(_))
        )
    }

    fn next_check(&self) -> u64 {
        let interval = match self.gate.interval {
            None if self.state.is_suspect() => SUSPECT_INTERVAL,
            _ => self.gate.interval().seconds(),
        };
        interval.saturating_sub(self.age)
    }

    /// Only a result that is worse than the baseline gives a verdict. A check that could not be
    /// made, for example because a Secret is missing, says nothing about the change.
    fn verdict(&self) -> Option<Verdict> {
        let Some(error @ GateError::Worse(_)) = self.state.error() else {
            return None;
        };
        let limit = self.gate.failure_limit.map_or(0, i64::from);
        (i64::from(self.state.failures) > limit).then(|| Verdict {
            cause: RollbackCause::Gate,
            reason: format!("gate {}: {error}", self.gate.name),
        })
    }
}
