//! The actions that come before any judging.

use quorate_crds::head::Head;

use super::{
    facts::{Action, DecisionInput, Preliminary, RestoreReason},
    supersede,
};

/// The action for what the search for the desired content has found, if there is any.
pub(super) fn action(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    Some(match context.inputs.preliminary.as_ref()? {
        Preliminary::OutdatedRecords(state) => Action::UpdateRollout(state.clone()),
        Preliminary::UnwantedCandidate => supersede(head, head.rollout_state.rollout.as_ref()?),
        Preliminary::InputsStored => Action::Relist,
        Preliminary::PinLacksRevision => Action::Restore {
            revision: context.spec.pin.as_ref()?.revision,
            reason: RestoreReason::Pinned,
        },
    })
}
