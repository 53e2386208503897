//! The rules for a config with an active rollout.

use quorate_crds::{ActiveRollout, RollbackCause, RolledBack, RolloutState, head::Head};

use super::{first, holds::problems_of_rollout};
use crate::{
    decide::{
        facts::{Action, Decision, DecisionInput, NoOpReason, Rule, Times, Verdict},
        pods::Finding,
        rejections::Rejections,
        releases,
        rollout::{self, RolloutOutcome, records::Confirmation},
        verdict::{Case, rejected::Rollback},
    },
    observed::ObservedCandidate,
};

/// A pin or contradictory rules end the active rollout before anything else.
pub(super) fn overruled(context: &DecisionInput<'_>) -> Option<Action> {
    let (head, active) = context.active()?;
    let is_overruled = context.spec.pin.is_some() || !problems_of_rollout(context.spec).is_empty();
    is_overruled.then(|| supersede(head, active))
}

/// Decides on the active rollout, if there is one.
pub(super) fn decide(context: &DecisionInput<'_>) -> Option<Decision> {
    let (head, active) = context.active()?;
    let case = Case::new(context, head);
    let has_successor = has_waiting_successor(&case, active);
    let is_wanted = is_desired(context, active) || has_successor;
    if !exists(context, active) || !is_wanted || !rollout::is_plan_of(&active.plan, &case.rollout) {
        return Some(supersede(head, active).by(Rule::CandidateSuperseded));
    }
    let (outcome, mut progress) = rollout::evaluate((&case.rollout, head), active, case.inputs);
    if has_successor {
        progress.message += "; newer content waits for the end of this rollout, or for `abort`";
    }
    let candidate = Candidate {
        confirmation: Confirmation::of(&head.rollout_state, case.inputs),
        case,
        active,
        outcome,
    };
    let rules = first(
        &candidate,
        &[
            (Rule::InputsChanged, Candidate::record_inputs),
            (Rule::CandidateFails, Candidate::reject_for_verdict),
            (Rule::ReleaseHalted, Candidate::reject_for_halt),
            (Rule::PublishedRevisionFails, Candidate::yield_to_rollback),
            (Rule::StepLapsed, Candidate::begin_step_anew),
            (Rule::StepConfirmed, Candidate::confirm_step),
        ],
    );
    Some(Decision {
        progress: Some(progress),
        problems: context.desired.as_ref().err().cloned(),
        ..rules.unwrap_or_else(|| candidate.follow_outcome())
    })
}

/// Ends the rollout of a candidate that is gone, or that newer content, other rules or a pin have
/// replaced.
pub(super) fn supersede(head: &Head, active: &ActiveRollout) -> Action {
    Action::UpdateRollout(Box::new(RolloutState {
        rollout: None,
        superseded: Some(active.proposal.revision),
        ..head.rollout_state.clone()
    }))
}

fn exists(context: &DecisionInput<'_>, active: &ActiveRollout) -> bool {
    matches!(
        context.candidate,
        ObservedCandidate::Owned { version, head: candidate, .. }
            if version.uid == active.proposal.uid && candidate.hash == active.proposal.hash
    )
}

/// Whether the sources have the candidate's content. Its trial goes on while they are invalid.
fn is_desired(context: &DecisionInput<'_>, active: &ActiveRollout) -> bool {
    let desired = context.desired.as_ref().ok();
    desired.is_none_or(|new| new.is_known_as(&active.proposal.hash, active.inputs.as_ref()))
}

/// Whether newer content waits for the end of this rollout. A return to the published content is a
/// rollback, so it never waits. Nor does an undo, or a release's content.
fn has_waiting_successor(case: &Case<'_>, active: &ActiveRollout) -> bool {
    let head = case.head;
    !is_desired(case.context, active)
        && rollout::finishes_first((&case.rollout, head), active, case.inputs)
        && case.context.desired.as_ref().is_ok_and(|new| {
            !new.is_known_as(&head.hash, head.inputs.as_ref())
                && !case.skips_trial(new)
                && !head.rollout_state.comes_with_deploy(&new.hash)
        })
}

/// A candidate, with what its strategy makes of it.
struct Candidate<'a> {
    case: Case<'a>,
    active: &'a ActiveRollout,
    outcome: RolloutOutcome,
    confirmation: Confirmation,
}

impl<'a> Candidate<'a> {
    /// The next version of the operator may render the same inputs to other files, and would take
    /// them for a new change. So the rollout records the current inputs.
    fn record_inputs(&self) -> Option<Action> {
        let context = self.case.context;
        let inputs = &context.desired.as_ref().ok()?.inputs;
        let are_new = inputs.is_some() && *inputs != self.active.inputs;
        (are_new && is_desired(context, self.active)).then(|| {
            self.update(ActiveRollout {
                inputs: inputs.clone(),
                ..self.active.clone()
            })
        })
    }

    fn reject_for_verdict(&self) -> Option<Action> {
        let RolloutOutcome::RollBack(verdict) = &self.outcome else {
            return None;
        };
        Some(self.reject(verdict.clone()))
    }

    fn reject_for_halt(&self) -> Option<Action> {
        let verdict = releases::verdict_of_halt(self.case.context, self.case.head, self.active)?;
        Some(self.reject(verdict))
    }

    /// The published revision is still observed, and may fail while the candidate does not. The
    /// rollout then ends to allow a rollback, after which the candidate begins again.
    fn yield_to_rollback(&self) -> Option<Action> {
        (self.case.is_collapsing() && !self.finding().is_suspect())
            .then(|| supersede(self.case.head, self.active))
    }

    /// A canary pod that gets the candidate again would be compared with the damage of its first
    /// try. So the step waits on the published files until that try has its verdict.
    fn begin_step_anew(&self) -> Option<Action> {
        let inputs = self.case.inputs;
        let Confirmation::Lapsed(at) = self.confirmation else {
            return None;
        };
        let is_open = self.finding().is_suspect() && inputs.seen_since(at) < Times::LATE_VERDICT;
        if is_open || inputs.report_delay(self.active.since) > 0 {
            return Some(Action::NoOp(NoOpReason::Progressing));
        }
        let anew = self.update(ActiveRollout {
            since: inputs.now,
            ..self.active.clone()
        });
        Some(anew.if_relisted(inputs))
    }

    /// Every other outcome writes the published Secret anyway, which confirms the step.
    fn confirm_step(&self) -> Option<Action> {
        let is_due = self.confirmation == Confirmation::Due && self.outcome == RolloutOutcome::Wait;
        is_due.then(|| self.update(self.active.clone()))
    }

    /// Carries out what the strategy says. Anything but a wait needs a consistent read.
    fn follow_outcome(&self) -> Decision {
        let mut state = self.case.head.rollout_state.clone();
        let (rule, action) = match self.outcome.clone() {
            RolloutOutcome::Wait => {
                return Action::NoOp(NoOpReason::Progressing).by(Rule::CandidateWaits);
            }
            RolloutOutcome::Update(next) => (Rule::RolloutAdvances, self.update(next)),
            RolloutOutcome::Replace(next, lost) => {
                state.rollout = Some(next);
                state.health.lost_canaries = Some(lost);
                (Rule::CanaryReplaced, Action::UpdateRollout(Box::new(state)))
            }
            RolloutOutcome::Cure(cure) => {
                state.health.cure = Some(cure);
                (Rule::CandidateCures, Action::UpdateRollout(Box::new(state)))
            }
            RolloutOutcome::Accept => (Rule::CandidateAccepted, Action::PublishCandidate),
            RolloutOutcome::RollBack(verdict) => (Rule::CandidateFails, self.reject(verdict)),
            RolloutOutcome::TimeOut(reason) => {
                let cause = RollbackCause::Deadline;
                (
                    Rule::CandidateTimesOut,
                    self.reject(Verdict { cause, reason }),
                )
            }
        };
        action.if_relisted(self.case.inputs).by(rule)
    }

    fn finding(&self) -> Finding<'a> {
        let case = &self.case;
        rollout::findings_of_step((&case.rollout, case.head), self.active, case.inputs)
    }

    fn update(&self, next: ActiveRollout) -> Action {
        let mut state = self.case.head.rollout_state.clone();
        state.rollout = Some(next);
        Rejections::of(&mut state).forget_last();
        Action::UpdateRollout(Box::new(state))
    }

    /// Ends the rollout of a candidate that has failed. The published revision simply stays.
    fn reject(&self, verdict: Verdict) -> Action {
        let case = &self.case;
        if !case.inputs.relisted {
            return Action::Relist;
        }
        let mut state = RolloutState {
            rollout: None,
            ..case.head.rollout_state.clone()
        };
        let rollback = Rollback {
            rollout: &case.rollout,
            finding: &self.finding(),
            inputs: case.inputs,
            cause: verdict.cause,
            alternative: None,
            has_passed: false,
            is_published: false,
        };
        let rolled_back = RolledBack {
            revision: self.active.proposal.revision,
            hash: self.active.proposal.hash.clone(),
            inputs: self.active.inputs.clone(),
            reason: verdict.reason,
            at: case.inputs.now,
        };
        rollback.record(&mut state, &rolled_back);
        Action::UpdateRollout(Box::new(state))
    }
}
