//! Weighs a gate's answer about the pods with a change against its answer about the old pods. The
//! old pods of a protected workload may be gone when a trial begins, so their answers from before
//! the trial are remembered.

use jiff::Timestamp;
use quorate_crds::{Gate, head::hex};
use sha2::{Digest, Sha256};

use super::{Case, implied_gates::with_implied};
use crate::{
    decide::{
        facts::{Action, BlockReason, Decision, Kept, NoOpReason, Rule, Stay, Times, proofs},
        pods::standbys,
    },
    observed::{GateError, GateResult},
    observed::{GateState, OldAnswers},
};

/// Identifies a gate with all its settings.
#[must_use]
pub fn digest(gate: &Gate) -> String {
    hex(&Sha256::digest(serde_json::json!(gate).to_string())[..6])
}

/// One check of a gate on both sides.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Answers {
    /// What the new pods have said, if there are any.
    pub new: Option<GateResult>,
    /// Whether an old pod has passed, if any was asked.
    pub old_pass: Option<bool>,
    /// Whether the old pods have lost their health during the trial.
    pub are_old_pods_down: bool,
    /// Whether the gate has failed before the trial.
    pub has_failed_before: bool,
    /// Whether the gate counts even if the old pods have failed it from the start.
    pub is_required: bool,
    /// Whether the gate has passed earlier and still reaches a pod, so that a failure is not the
    /// fault of the gate itself.
    pub is_sound: bool,
    /// Whether the trial has only just begun, so that a failure of the old pods predates the trial.
    pub is_first_look: bool,
    /// The new pods that are so young that their proxies may still be starting.
    pub warming_up: Vec<String>,
    /// For how many seconds the silence of any other pod is only a suspicion.
    pub patience: i64,
    /// The gate's [`digest`].
    pub digest: String,
}

impl Answers {
    /// Adds these answers to what is known of the gate.
    pub fn add_to(self, state: &mut GateState, now: Timestamp) {
        state.asked_at = Some(now);
        if let Some(has_passed) = self.old_pass {
            let before = state.old.unwrap_or_default();
            let failing_since = (!has_passed).then(|| before.failing_since.unwrap_or(now));
            state.old = Some(OldAnswers {
                at: now,
                failing_since,
                is_outage: !has_passed && self.is_sound,
            });
        }
        if self.old_pass == Some(true) {
            state.old_passed_at = Some(now);
        }
        if self.are_old_pods_down || self.old_pass == Some(false) {
            state.old_failed_at = Some(now);
        }
        let has_passed = self.old_pass == Some(true) || matches!(self.new, Some(Ok(_)));
        state.has_passed |= self.is_sound || has_passed;
        if has_passed {
            state.passed_as = Some(self.digest);
        }
        state.silent = match (&self.new, state.silent.take()) {
            (None, known) => known,
            (Some(Err(error)), known) if let Some(name) = error.silent_party() => known
                .filter(|(party, _)| party == name)
                .or_else(|| Some((name.to_owned(), now))),
            (Some(_), _) => None,
        };
        let may_yet_answer = state.failures == 0
            && state.silent.as_ref().is_some_and(|(pod, since)| {
                self.warming_up.contains(pod)
                    || now.duration_since(*since).as_secs() < self.patience
            });
        let fails_from_the_start =
            self.has_failed_before || (self.is_first_look && self.old_pass == Some(false));
        state.is_blind =
            !self.is_required && !state.has_passed && (state.is_blind || fails_from_the_start);
        let is_outage = (state.old_failed_at)
            .is_some_and(|at| now.as_second() - at.as_second() < Times::OUTAGE_SPREAD);
        let weigh = |error: GateError| match error {
            error if !error.is_failure() => error,
            error if state.is_blind => {
                GateError::Inconclusive(format!("it failed before the change too; {error}"))
            }
            error if is_outage => GateError::Shared(error.to_string()),
            error if may_yet_answer => GateError::Suspect(error.to_string()),
            error => error,
        };
        if let Some(result) = self.new {
            let result = result.map_err(weigh);
            state.record(result, now);
        }
    }
}

impl Case<'_> {
    /// The gates that do not compare by themselves.
    fn plain_gates(&self) -> Vec<Gate> {
        let mut gates = with_implied(&self.rollout.gates, self.inputs).into_owned();
        gates.retain(|gate| gate.pods_ready.is_none() && !gate.compares());
        gates
    }

    /// Since when the workload has been at rest: on content that has worked, and not in a bake
    /// time.
    fn at_rest_since(&self) -> Option<Timestamp> {
        let proof = proofs::of_content(self.head, &self.head.hash, self.inputs.code()?)?;
        let restarted_at = self.inputs.workload.as_ref()?.template_seen_at;
        (self.head.rollout_state.baking_since.is_none())
            .then(|| proof.at.max(self.head.decided_at).max(restarted_at))
    }

    fn answer_at_rest(&self, gate: &Gate) -> Option<OldAnswers> {
        let (since, answers) = (
            self.at_rest_since()?,
            self.inputs.gates.get(&gate.name)?.old?,
        );
        (answers.at > since).then_some(answers)
    }

    /// Has each gate ask the pods of a workload at rest, until the gate passes. A restart may bring
    /// another image under the same tag, so the pods are asked again after a restart.
    #[must_use]
    pub fn with_gates_at_rest(&self, mut decision: Decision) -> Decision {
        if self.at_rest_since().is_some() && !self.inputs.wants_no_pods() {
            let is_due = |gate: &Gate| {
                (self.answer_at_rest(gate)).is_none_or(|answers| answers.failing_since.is_some())
            };
            for gate in self.plain_gates().into_iter().filter(is_due) {
                let is_outage = self
                    .answer_at_rest(&gate)
                    .is_some_and(|answers| answers.is_outage);
                let has_lasted = self
                    .inputs
                    .gates
                    .get(&gate.name)
                    .and_then(GateState::old_failing_for)
                    >= Some(Times::REPORT_LAG);
                let is_chosen = self.inputs.control.force_promote == Some(self.head.revision);
                if is_outage
                    && has_lasted
                    && !is_chosen
                    && matches!(decision.action, Action::NoOp(NoOpReason::Current))
                {
                    let report = Action::Block(BlockReason::Kept(Kept {
                        failure: format!(
                            "the pods fail gate {}, which has passed before",
                            gate.name
                        ),
                        cause: None,
                        stay: Stay::Proven,
                    }));
                    decision.overrule(Rule::GateFailsAtRest, report);
                }
                let pause = if is_outage {
                    gate.interval().seconds()
                } else {
                    Times::STILL_DOWN.cast_unsigned()
                };
                let progress = decision.progress.get_or_insert_default();
                progress.recheck_after.get_or_insert(pause);
                progress.gates_due.push(gate.name);
            }
        }
        decision
    }

    /// Records the standbys, the gates that have passed, and those that fail without any change.
    #[must_use]
    pub fn note_baseline(&self) -> Option<Action> {
        let before = &self.head.rollout_state;
        let fails = |gate: &Gate| {
            let state =
                (self.inputs.gates.get(&gate.name)).filter(|_| before.baking_since.is_some());
            match (self.answer_at_rest(gate), state) {
                (Some(answers), _) => answers.failing_since.is_some() && !answers.is_outage,
                (None, Some(state)) if state.has_passed || state.is_blind => state.is_blind,
                _ => before.health.failing_gates.contains(&gate.name),
            }
        };
        let mut state = before.clone();
        state.health.failing_gates = (self.plain_gates().into_iter().filter(fails))
            .map(|gate| gate.name)
            .collect();
        let has_passed = |digest: &String| {
            let mut all = self.inputs.gates.values();
            before.health.passed_gates.contains(digest)
                || all.any(|gate| gate.passed_as.as_ref() == Some(digest))
        };
        let asking_pods = self.plain_gates().into_iter().filter(Gate::needs_pods);
        state.health.passed_gates = asking_pods
            .map(|gate| digest(&gate))
            .filter(has_passed)
            .collect();
        standbys::count(&mut state.health, (&self.rollout, self.head), self.inputs);
        (state != *before).then(|| Action::UpdateRollout(Box::new(state)))
    }
}
