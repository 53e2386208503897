//! The rules for what the search for the desired content has found.

use super::candidate::supersede;
use crate::decide::facts::{Action, Decision, DecisionInput, Preliminary, RestoreReason, Rule};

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
