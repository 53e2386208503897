//! The rules for what the search for the desired content has found.

use super::candidate::supersede;
use crate::decide::{
    facts::{Action, Decision, DecisionInput, Extent, Preliminary, RestoreReason, Rule, proofs},
    rejections::Rejections,
};

/// Settles what must be settled before any judging.
pub(super) fn preliminary(context: &DecisionInput<'_>) -> Option<Decision> {
    let head = context.head()?;
    Some(match context.inputs.preliminary.as_ref()? {
        Preliminary::OutdatedRecords(state) => {
            Action::UpdateRollout(state.clone()).by(Rule::RecordsOutdated)
        }
        Preliminary::UnwantedCandidate => {
            supersede(head, head.rollout_state.rollout.as_ref()?).by(Rule::CandidateUnwanted)
        }
        Preliminary::InputsStored => Action::Relist.by(Rule::InputsStored),
        Preliminary::PinLacksRevision => {
            let revision = context.spec.pin.as_ref()?.revision;
            let reason = RestoreReason::Pinned;
            Action::Restore { revision, reason }.by(Rule::PinLacksRevision)
        }
    })
}

/// Derives `rolled_back` from the rejection that blocks the desired content.
pub(super) fn follow_rejections(context: &DecisionInput<'_>) -> Option<Action> {
    let (head, desired) = (context.head()?, context.desired.as_ref().ok()?);
    let (spec, inputs, before) = (context.spec, context.inputs, &head.rollout_state);
    let is_pinned = spec.pin.is_some() && desired.extent == Extent::Whole;
    if before.health.rejections.is_empty() || spec.suspend || is_pinned {
        return None;
    }
    let mut state = before.clone();
    let mut rejections = Rejections::of(&mut state);
    let blocking = desired.blocking(before, inputs);
    // Whoever forces an urgent fix through does not expect a failed edit to follow it.
    if inputs.control.force_promote == Some(head.revision) {
        rejections.end_pauses_before(head.revision);
    }
    if desired.is_known_as(&head.hash, head.inputs.as_ref()) {
        rejections.forget_undone_in(desired);
    } else {
        rejections.name_tries(desired);
        // A pod spec that has yet to work may be made for the sources as they are.
        let is_new_spec = (inputs.code()).is_some_and(|code| proofs::of_code(head, code).is_none());
        let of_content = blocking.of_content(desired).filter(|_| !is_new_spec);
        let rejection = of_content
            .max_by_key(|rejection| rejection.rollback.revision)
            .or_else(|| blocking.of_hash(desired, inputs.times, inputs.now));
        let left_out = blocking.withheld().map(|(_, rejection)| rejection);
        match rejection {
            _ if before.rollout.is_some() => {}
            Some(rejection) => rejections.stand(rejection, desired),
            None if desired.keeps_rollback => {
                if let Some(rejection) = left_out.max_by_key(|of| of.rollback.revision) {
                    rejections.stand_beside(rejection);
                }
            }
            None => {}
        }
    }
    (state != *before).then(|| Action::UpdateRollout(Box::new(state)))
}
