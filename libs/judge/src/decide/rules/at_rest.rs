//! The rules for a published revision beside which no candidate is on trial. They depend on what
//! the sources have: no valid content, the published one, a rejected one, or a change.

use quorate_crds::{ActiveRollout, ContentRef, RolledBack, RolloutState, Strategy, head::Head};

use super::first;
use crate::{
    decide::{
        facts::{
            Action, BlockReason, Decision, DecisionInput, Desired, Extent, NoOpReason,
            RestoreReason, Rule, Verdict, rollout_of,
        },
        logs,
        rejections::Rejections,
        rollout,
        verdict::{
            Case, aftermath, comparisons, gates_after_rollback, offers,
            returns::{self, Return},
        },
    },
    observed::{ObservedCandidate, PublishedHead},
};

/// Chooses the content, and has the gates go on that observe the published revision.
pub(super) fn decide(context: &DecisionInput<'_>, published: &PublishedHead) -> Decision {
    let case = Case::new(context, &published.head);
    let decision = comparisons::observe(&case, choose_content(&case, published));
    case.with_gates_at_rest(gates_after_rollback::ask(&case, decision))
}

fn choose_content(case: &Case<'_>, published: &PublishedHead) -> Decision {
    let head = case.head;
    let desired = match case.context.desired {
        Ok(desired) => desired,
        // Invalid layers must not keep the pods on a published revision that fails, so a rollback
        // comes before the report of the invalid layers.
        Err(problems) => {
            let block = Action::Block(BlockReason::Invalid(problems.clone()));
            return due_rollback(case).unwrap_or(block.by(Rule::LayersInvalid));
        }
    };
    if desired.is_known_as(&head.hash, head.inputs.as_ref()) {
        return keep_published(case, published, desired);
    }
    if let Some(rolled_back) = standing_rollback(case, desired) {
        return hold_rejected(case, desired, rolled_back);
    }
    let needs_candidate = case.rollout.strategy != Strategy::Immediate
        || offers::running(head, &desired.hash).is_some();
    if !needs_candidate || desired.extent == Extent::Regained || case.skips_trial(desired) {
        return Action::Publish(desired.clone()).by(Rule::ChangePublished);
    }
    let is_held = case.inputs.control.paused || case.inputs.sharing.holds();
    if case.inputs.has_no_pod_for_steps() && !is_held {
        let publication = Action::Publish(desired.clone()).if_relisted(case.inputs);
        return publication.by(Rule::ChangePublished);
    }
    // A candidate's trial takes time, and the pods would spend that time on a published revision
    // that has failed. So a rollback that is due comes first.
    due_rollback(case)
        .unwrap_or_else(|| propose(case.context, head, desired).by(Rule::ChangeProposed))
}

/// The remedy for a verdict on the published revision, if it is more than a report.
fn due_rollback(case: &Case<'_>) -> Option<Decision> {
    let action = case.act_on(case.verdict()?);
    let is_report = matches!(action, Action::Block(_));
    (!is_report).then(|| action.by(Rule::VerdictStands))
}

/// The rollback that keeps the desired content from the pods, unless a person has asked for a
/// retry.
fn standing_rollback<'a>(case: &Case<'a>, desired: &Desired) -> Option<&'a RolledBack> {
    let rolled_back = case.head.rollout_state.rolled_back.as_ref()?;
    let is_retried = case.inputs.control.retry == Some(rolled_back.revision)
        && !returns::awaits_take_back(rolled_back, case.inputs);
    let is_desired = desired.is_known_as(&rolled_back.hash, rolled_back.inputs.as_ref());
    (is_desired && !is_retried).then_some(rolled_back)
}

/// Keeps the published content, which the layers still produce, unless pods reject it.
fn keep_published(case: &Case<'_>, published: &PublishedHead, desired: &Desired) -> Decision {
    let mut state = case.head.rollout_state.clone();
    if let Some(verdict) = case.verdict() {
        return case.act_on(verdict).by(Rule::VerdictStands);
    }
    let mut last = state.rolled_back.iter();
    if last.any(|last| !desired.is_known_as(&last.hash, last.inputs.as_ref())) {
        Rejections::of(&mut state).forget_reverted();
        return Action::UpdateRollout(Box::new(state)).by(Rule::ChangeReverted);
    }
    // Any write of the published Secret clears the record of an interrupted rollout's pods.
    if state.health.interrupted.is_some() {
        return Action::UpdateRollout(Box::new(state)).by(Rule::InterruptionOver);
    }
    if !desired.is_explained_by(published) {
        return Action::UpdateProvenance(desired.clone()).by(Rule::ProvenanceChanged);
    }
    Action::NoOp(NoOpReason::Current).by(Rule::UpToDate)
}

/// Holds content that was rolled back, unless it turns out not to have caused the failure.
fn hold_rejected(case: &Case<'_>, desired: &Desired, rolled_back: &RolledBack) -> Decision {
    let blocked = Blocked {
        case,
        desired,
        rolled_back,
        due: returns::due(case, desired),
    };
    let rules = first(
        &blocked,
        &[
            (Rule::VerdictStands, Blocked::judge_published),
            (Rule::UsualLinesLearned, Blocked::learn_lines),
            (Rule::OlderRevisionTried, Blocked::try_older_revision),
            (Rule::ChangeReturns, Blocked::bring_back),
            (Rule::RejectionAmended, Blocked::amend),
        ],
    );
    let block = Action::Block(BlockReason::RolledBack(rolled_back.clone()));
    rules.unwrap_or(block.by(Rule::ChangeStaysRejected))
}

/// A rollback whose content the sources still have.
struct Blocked<'a> {
    case: &'a Case<'a>,
    desired: &'a Desired,
    rolled_back: &'a RolledBack,
    /// The try that is due.
    due: Option<Return>,
}

impl Blocked<'_> {
    /// The published revision is still in its observation period after a candidate has failed, so
    /// the health of its pods is judged. If independent values were published since the rollback,
    /// they are judged like any other change.
    fn judge_published(&self) -> Option<Action> {
        let case = self.case;
        let has_newer_values =
            self.desired.extent != Extent::Whole && case.head.revision > self.rolled_back.revision;
        let verdict = if has_newer_values {
            case.verdict()
        } else {
            case.verdict_of_health()
        };
        Some(case.act_on(verdict?))
    }

    fn learn_lines(&self) -> Option<Action> {
        let state = logs::with_usual_lines(self.case.head, self.case.inputs)?;
        Some(Action::UpdateRollout(Box::new(state)))
    }

    fn try_older_revision(&self) -> Option<Action> {
        let state = &self.case.head.rollout_state;
        Some(Action::Restore {
            revision: returns::older_alternative(self.case, self.due.as_ref()?)?,
            reason: RestoreReason::Rejected(Verdict {
                cause: state.rollback_cause(self.rolled_back),
                reason: self.rolled_back.reason.clone(),
            }),
        })
    }

    fn bring_back(&self) -> Option<Action> {
        let Return { change, reason } = self.due.as_ref()?;
        self.update(|rejections| rejections.try_again(change.clone(), *reason, self.case.inputs))
    }

    fn amend(&self) -> Option<Action> {
        let rejection = self.case.head.rollout_state.standing_rejection();
        let sign = rejection.and_then(|of| aftermath::new_sign_of_outage(self.case, of));
        self.update(|rejections| {
            if let Some(sign) = sign {
                rejections.note_outage(self.rolled_back.revision, sign);
            } else if self.desired.inputs.is_some() {
                rejections.note_inputs(self.desired.inputs.as_ref());
            }
        })
    }

    /// The write of a change of the records; `None` if they stay as they are.
    fn update(&self, change: impl FnOnce(&mut Rejections<'_>)) -> Option<Action> {
        let before = &self.case.head.rollout_state;
        let mut state = before.clone();
        change(&mut Rejections::of(&mut state));
        (state != *before).then(|| Action::UpdateRollout(Box::new(state)))
    }
}

/// Creates a candidate with the desired content, or begins the rollout of the one that exists.
fn propose(context: &DecisionInput<'_>, head: &Head, desired: &Desired) -> Action {
    // A rollout must involve the pods that exist now, so it needs a consistent read. Under Quorum,
    // an existing candidate already names its voters, and the call to vote needs no list of pods.
    let has_voters = rollout_of(context.spec).strategy == Strategy::Quorum
        && matches!(context.candidate, ObservedCandidate::Owned { .. });
    if !context.inputs.relisted && !has_voters {
        return Action::Relist;
    }
    let (version, candidate) = match context.candidate {
        ObservedCandidate::Foreign { description } => {
            return Action::Block(BlockReason::NameTaken {
                object: "candidate",
                description: description.clone(),
            });
        }
        ObservedCandidate::Absent => return Action::CreateCandidate(desired.clone()),
        ObservedCandidate::Damaged(version) => return Action::DeleteCandidate(version.clone()),
        ObservedCandidate::Owned { version, head, .. } => (version, head),
    };
    let follows = candidate.previous_hash.as_ref() == Some(&head.hash)
        && candidate.revision > head.rollout_state.highest;
    let proposal = ContentRef {
        uid: version.uid.clone(),
        revision: candidate.revision,
        hash: candidate.hash.clone(),
    };
    match rollout::begin((&rollout_of(context.spec), head), proposal, context.inputs) {
        Some(active)
            if follows && desired.is_known_as(&candidate.hash, candidate.inputs.as_ref()) =>
        {
            let mut state = RolloutState {
                rollout: Some(ActiveRollout {
                    inputs: desired.inputs.clone(),
                    ..active
                }),
                highest: candidate.revision,
                proven: Vec::new(),
                ..head.rollout_state.clone()
            };
            Rejections::of(&mut state).begin_trial(desired);
            Action::UpdateRollout(Box::new(state))
        }
        _ => Action::DeleteCandidate(version.clone()),
    }
}
