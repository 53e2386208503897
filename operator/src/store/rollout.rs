//! Holds the state of rollout steps.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::GateTrial;
use quorate_judge::{Key, observed::GateState};

use super::{Inner, Store};
use crate::gates::Readings;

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
