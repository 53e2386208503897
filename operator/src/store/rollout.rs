//! Holds the state of rollout steps.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::GateTrial;

use super::{Inner, Store};
use crate::{
    Key,
    gates::{GateError, GateResult, Readings},
};

/// The state of a rollout step. Another step, another candidate and a resumed step begin with a new
/// one.
#[derive(Clone, Debug, Default)]
pub struct StepState {
    /// The candidate's uid, the step's index and its start. A published revision has a start, and
    /// the digest of a protected workload's pod spec.
    pub of: (String, usize, Timestamp),
    /// When the bake time began.
    pub baking_since: Option<Timestamp>,
    /// The gate results.
    pub gates: BTreeMap<String, GateState>,
    /// The gates with a check in progress.
    pub checking: BTreeSet<String>,
    /// What gates have read of the pods' metrics. All clones share it.
    pub readings: Readings,
}

/// The results of a gate in the current step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct GateState {
    /// The number of consecutive failures.
    pub failures: u32,
    /// The time and the result of the last check.
    pub last: Option<(Timestamp, GateResult)>,
    /// Whether it has found that the pods without the revision clearly fail more.
    pub is_better: bool,
    /// Whether it has counted successful requests of the pods with the revision.
    pub has_served: bool,
    /// Whether these pods refuse requests that the others serve, as with 403.
    pub has_refusals: bool,
    /// The digest of the gate, as it was when it last passed on any pod.
    pub passed_as: Option<String>,
    /// The new pod or the address that leaves it unanswered, and since when.
    pub silent: Option<(String, Timestamp)>,
    /// What the old pods have said.
    pub old: Option<OldAnswers>,
    /// When they have last failed it, or were down.
    pub old_failed_at: Option<Timestamp>,
    /// When they have last passed it.
    pub old_passed_at: Option<Timestamp>,
    /// When its last check ended, whichever pods it asked.
    pub asked_at: Option<Timestamp>,
    /// When both sides have last failed it.
    pub shared_at: Option<Timestamp>,
    /// Since when it has had nothing against the revision. After a failure, that takes a real pass.
    pub passing_since: Option<Timestamp>,
    /// Whether it has passed on any pod.
    pub has_passed: bool,
    /// Whether it has failed on a pod with the revision.
    pub has_failed: bool,
    /// Whether it does not count, because it has failed on all pods since before the trial.
    pub is_blind: bool,
}

/// The latest answers of a gate about the old pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OldAnswers {
    /// When it last asked them.
    pub at: Timestamp,
    /// Since when they have failed each time.
    pub failing_since: Option<Timestamp>,
    /// Whether that shows an outage, because the gate has passed before and still reaches pods.
    pub is_outage: bool,
}

impl GateState {
    /// Adds the result of a check.
    pub fn record(&mut self, result: GateResult, now: Timestamp) {
        let is_failure = result.as_ref().is_err_and(GateError::is_failure);
        self.has_failed |= is_failure || self.failures > 0;
        self.failures = if is_failure {
            self.failures.saturating_add(1)
        } else {
            0
        };
        let is_harmless = matches!(result, Err(GateError::Inconclusive(_)))
            && (!self.has_failed || self.is_better);
        self.passing_since =
            (result.is_ok() || is_harmless).then(|| self.passing_since.unwrap_or(now));
        self.last = Some((now, result));
        self.shared_at = self.is_shared().then_some(now).or(self.shared_at);
    }

    /// Whether the last check speaks for the revision, and does not merely lack a verdict.
    #[must_use]
    pub fn has_seen_it_work(&self) -> bool {
        match self.error() {
            None => self.last.is_some(),
            Some(error) => self.has_served && matches!(error, GateError::Inconclusive(_)),
        }
    }

    /// Whether the last check has failed on both sides.
    #[must_use]
    pub fn is_shared(&self) -> bool {
        matches!(self.error(), Some(GateError::Shared(_)))
    }

    /// The seconds between the first and the last of the checks that the old pods keep failing.
    #[must_use]
    pub fn old_failing_for(&self) -> Option<i64> {
        let old = self.old?;
        Some(old.at.as_second() - old.failing_since?.as_second())
    }

    /// Why the last check has not passed.
    #[must_use]
    pub fn error(&self) -> Option<&GateError> {
        self.last.as_ref()?.1.as_ref().err()
    }

    /// Whether the last check has found that the revision's requests fail.
    #[must_use]
    pub fn is_suspect(&self) -> bool {
        matches!(
            self.error(),
            Some(GateError::Suspect(_) | GateError::Failing(_) | GateError::Worse(_))
        )
    }
}

impl Store {
    /// The state of the config's current rollout step.
    #[must_use]
    pub fn step_state(&self, key: &Key) -> Option<StepState> {
        self.lock().entries.get(key)?.step_state.clone()
    }

    /// Records the state of the current step.
    pub fn keep_step_state(&self, key: &Key, step_state: StepState) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.step_state = Some(step_state);
        }
    }

    /// Marks these gates as being checked, and returns those that were not.
    #[must_use]
    pub fn start_gates(&self, key: &Key, step_state: &StepState, due: &[String]) -> Vec<String> {
        let mut inner = self.lock();
        let Some(known) = inner.same_step(key, step_state) else {
            return Vec::new();
        };
        due.iter()
            .filter(|gate| known.checking.insert((*gate).clone()))
            .cloned()
            .collect()
    }

    /// Ends a gate check without a result, so that the next run repeats it.
    pub fn gate_abandoned(&self, key: &Key, step_state: &StepState, gate: &str) {
        if let Some(known) = self.lock().same_step(key, step_state) {
            known.checking.remove(gate);
        }
    }

    /// Ends a gate check by changing what is known of the gate, unless another step has begun.
    pub fn amend_gate(
        &self,
        (key, step_state): (&Key, &StepState),
        gate: &str,
        amend: impl FnOnce(&mut GateState),
    ) {
        let mut inner = self.lock();
        let Some(known) = inner.same_step(key, step_state) else {
            return;
        };
        known.checking.remove(gate);
        let state = known.gates.entry(gate.to_owned()).or_default();
        state.is_better = known.readings.is_better(gate);
        state.has_served = known.readings.has_served(gate);
        state.has_refusals = known.readings.has_refusals(gate);
        amend(state);
        self.queue.add(key.clone());
    }

    /// The last trial of the config's gates.
    #[must_use]
    pub fn gate_trial(&self, key: &Key) -> Option<GateTrial> {
        self.lock()
            .entries
            .get(key)?
            .gate_trial
            .0
            .as_deref()
            .cloned()
    }

    /// Returns whether a trial may begin, because none is running.
    #[must_use]
    pub fn begin_gate_trial(&self, key: &Key) -> bool {
        let mut inner = self.lock();
        let entry = inner.live_entry(key);
        entry.is_some_and(|entry| !std::mem::replace(&mut entry.gate_trial.1, true))
    }

    /// Records the answers of a trial, and triggers a run.
    pub fn end_gate_trial(&self, key: &Key, trial: GateTrial) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.gate_trial = (Some(Box::new(trial)), false);
            self.queue.add(key.clone());
        }
    }
}

impl Inner {
    /// The state of the current step, if it is this one.
    fn same_step(&mut self, key: &Key, step_state: &StepState) -> Option<&mut StepState> {
        let known = self.entries.get_mut(key)?.step_state.as_mut();
        known.filter(|known| known.of == step_state.of)
    }
}
