//! Evaluates the gates during a bake time: that of a canary step, or that after a publication.

use jiff::Timestamp;
use quorate_crds::{Gate, RollbackCause, Rollout};

use super::implied_gates::with_implied;
use crate::{
    decide::{
        facts::{RolloutInputs, Times, Verdict, words::name_list},
        pods::Finding,
    },
    observed::{GateError, Part, Pod},
};

const WITHOUT_PODS: &str =
    "no result yet; it asks the pods that have the change, as soon as one is running and ready";

/// A bake time.
pub struct Bake<'a> {
    /// The start.
    pub since: Timestamp,
    /// The length in seconds.
    pub seconds: u64,
    /// The pods that run the revision.
    pub pods: &'a [&'a Pod],
}

/// What the gates say.
#[derive(Default)]
pub struct GateResults {
    /// The verdict of the first gate that has failed too often.
    pub failure: Option<Verdict>,
    /// Whether no gate but that of the logs has failed.
    pub have_only_logs_failed: bool,
    /// The gates that have not passed yet, with their reasons.
    pub unmet: Vec<String>,
    /// Whether a gate waits for pods to become ready.
    pub has_unready_pods: bool,
    /// Whether a gate other than `podsReady` has not passed yet.
    pub has_unmet_check: bool,
    /// The names of the gates to check now.
    pub due: Vec<String>,
    /// The rest of the bake time, in seconds.
    pub remaining: u64,
    /// The Unix second at which it ends.
    pub ends_at: i64,
    /// The seconds until the next check or the end of the bake time.
    pub recheck_after: u64,
}

impl GateResults {
    /// Whether a gate that asks somebody keeps the change waiting after its bake time.
    #[must_use]
    pub const fn awaits_gate(&self) -> bool {
        self.remaining == 0 && self.has_unmet_check && !self.has_unready_pods
    }

    /// Adds what the health of the pods says, as the result of this `podsReady` gate.
    pub fn add_health(&mut self, gate: &str, finding: &Finding<'_>) {
        let name = format!("gate {gate}");
        let named =
            |verdict: Option<Verdict>| verdict.map(|verdict| finding.by_gate(gate, verdict));
        self.failure = named(finding.blame())
            .or(self.failure.take())
            .or_else(|| named(finding.shared_failure()));
        if let Some(obstacle) = finding.obstacle() {
            self.unmet.push(format!("{name}: {obstacle}"));
            self.has_unready_pods = !finding.is_held();
        }
    }
}

fn log_verdict(inputs: &RolloutInputs) -> Option<Verdict> {
    Some(Verdict {
        cause: RollbackCause::Gate,
        reason: format!("gate {}: {}", Rollout::LOG_GATE, inputs.logs.failure()?),
    })
}

/// The gates of the rules that this revision must pass.
#[must_use]
pub fn binding(rollout: &Rollout, revision: i64, inputs: &RolloutInputs) -> Vec<Gate> {
    let heeds_health = inputs.defaults.heeds_health(revision);
    let all = rollout.gates.iter();
    all.filter(|gate| heeds_health || gate.pods_ready.is_none())
        .cloned()
        .collect()
}

impl Bake<'_> {
    /// Evaluates the last result of each gate. A suspect gate holds the revision until `is_late`.
    #[must_use]
    pub fn evaluate(&self, gates: &[Gate], is_late: bool, inputs: &RolloutInputs) -> GateResults {
        let rest = self.seconds.saturating_sub(inputs.seen_since(self.since));
        let remaining = rest.max(inputs.report_delay(self.since));
        let (counted_from, seconds) = if remaining > rest {
            (inputs.now, remaining)
        } else {
            (inputs.shift(self.since), self.seconds)
        };
        let mut results = GateResults {
            remaining,
            ends_at: counted_from.as_second().saturating_add_unsigned(seconds),
            recheck_after: remaining.max(1),
            ..GateResults::default()
        };
        for gate in with_implied(gates, inputs).iter() {
            let unmet = if gate.pods_ready.is_some() {
                let unready = self.pods.iter().filter(|pod| !pod.ready);
                let unready = name_list(unready.map(|pod| pod.name.as_str()));
                results.has_unready_pods = !unready.is_empty();
                results
                    .has_unready_pods
                    .then(|| format!("not ready: {unready}"))
            } else {
                results.recheck_after = results.recheck_after.min(self.interval(gate, inputs));
                // A comparison could stay suspect forever, so the deadline ends the wait for it.
                // Other gates need no deadline, because a pod's silence turns into a failure by
                // itself.
                let may_wait = !is_late || gate.metrics.is_none();
                let suspicion = may_wait.then(|| self.suspicion(gate, inputs, &mut results));
                suspicion
                    .flatten()
                    .or_else(|| self.evaluate_external(gate, inputs, &mut results))
            };
            results.has_unmet_check |= unmet.is_some() && gate.pods_ready.is_none();
            results
                .unmet
                .extend(unmet.map(|reason| format!("gate {}: {reason}", gate.name)));
        }
        // The logs can stop a change, and never make it wait.
        if results.failure.is_none() {
            results.failure = log_verdict(inputs);
            results.have_only_logs_failed = results.failure.is_some();
        }
        results
    }

    /// The seconds between two checks. A verdict on metrics needs several checks, even in a short
    /// bake time. The old pods of a protected workload may be gone after the settle time, so they
    /// are checked each second until then.
    fn interval(&self, gate: &Gate, inputs: &RolloutInputs) -> u64 {
        let is_settling = inputs.workload.is_some()
            && inputs.seconds_since(self.since) < Times::DEFAULT_SETTLE_TIME.seconds();
        match (&gate.metrics, gate.interval) {
            (Some(_), None) if is_settling => 1,
            (Some(_), None) => (self.seconds / 10).clamp(1, 5),
            _ => gate.interval().seconds(),
        }
    }

    /// Returns why a gate is suspect, and records whether it is due.
    fn suspicion(
        &self,
        gate: &Gate,
        inputs: &RolloutInputs,
        results: &mut GateResults,
    ) -> Option<String> {
        let (at, result) = inputs.gates.get(&gate.name)?.last.as_ref()?;
        let Err(error @ (GateError::Suspect(_) | GateError::Failing(_))) = result else {
            return None;
        };
        let is_due = inputs.seconds_since(*at) >= self.interval(gate, inputs);
        results.due.extend(is_due.then(|| gate.name.clone()));
        Some(error.to_string())
    }

    /// Whether a result of this time can only be about pods that a release is replacing. Their
    /// check may have begun before the first new pod existed.
    fn precedes_new_pods(&self, at: Timestamp, inputs: &RolloutInputs) -> bool {
        let was_not_asked = |pod: &&Pod| {
            let first_ready = pod.health.start.ready;
            pod.part == Part::New && first_ready.is_none_or(|first| first.at > at.as_second())
        };
        inputs
            .pods
            .followers()
            .any(|pod| pod.part == Part::Replaced)
            && self.pods.iter().all(was_not_asked)
    }

    /// Returns why a gate has not passed, and records whether it has failed or is due.
    fn evaluate_external(
        &self,
        gate: &Gate,
        inputs: &RolloutInputs,
        results: &mut GateResults,
    ) -> Option<String> {
        let state = inputs.gates.get(&gate.name).cloned().unwrap_or_default();
        let is_old = |at| inputs.seconds_since(at) >= self.interval(gate, inputs);
        let is_over = results.remaining == 0;
        let counts =
            |at| at >= self.since && !(gate.needs_pods() && self.precedes_new_pods(at, inputs));
        let (reason, is_due) = match state.last.filter(|(at, _)| counts(*at)) {
            None if gate.needs_pods() => (WITHOUT_PODS.into(), true),
            None => ("no result yet".into(), true),
            Some((at, Err(error))) if error.is_failure() => {
                if i64::from(state.failures) > gate.failure_limit.map_or(0, i64::from) {
                    results.failure.get_or_insert_with(|| Verdict {
                        cause: RollbackCause::Gate,
                        reason: format!("gate {}: {error}", gate.name),
                    });
                }
                (error.to_string(), is_old(at))
            }
            Some((at, Err(error @ (GateError::Shared(_) | GateError::Failing(_))))) => {
                (error.to_string(), is_old(at))
            }
            // A metrics port that does not answer must not delay the change. So an inconclusive
            // comparison does not extend the bake time, and goes on afterwards.
            Some((at, Err(GateError::Inconclusive(_)))) if is_over && gate.metrics.is_some() => {
                results.due.extend(is_old(at).then(|| gate.name.clone()));
                return None;
            }
            Some((at, _)) => {
                if is_over && at.as_second() >= results.ends_at {
                    return None;
                }
                // The pods may still fail in the rest of the bake time, so the gate must pass once
                // more after its end.
                let reason = "will be checked again after the bake time";
                (reason.into(), is_over || is_old(at))
            }
        };
        results.due.extend(is_due.then(|| gate.name.clone()));
        Some(reason)
    }
}
