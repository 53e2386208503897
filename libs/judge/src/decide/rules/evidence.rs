//! The rules that record what the pods have shown of the published revision.

use super::{first, safeguards::needs_consistent_read};
use crate::decide::{
    facts::{Action, Decision, DecisionInput, Rule, rollout_of},
    verdict::{Case, archive, fallback, good, rejected},
};

/// Follows the commands for a protected workload, its release, and its state at rest.
pub(super) fn of_protected_workload(context: &DecisionInput<'_>) -> Option<Decision> {
    if context.spec.workload.is_none() || context.spec.pin.is_some() {
        return None;
    }
    let case = Case::new(context, context.head()?);
    let mut decision = first(
        &case,
        &[
            (Rule::Undone, Case::undo),
            (Rule::ReleaseAdvances, Case::advance_release),
            (Rule::BaselineChanged, Case::note_baseline),
        ],
    )?;
    if archive::wait(context, case.head, &decision.action).is_some() {
        return None;
    }
    if needs_consistent_read(context, &decision.action) {
        decision.action = Action::Relist;
    }
    Some(decision)
}

pub(super) fn content_proven(context: &DecisionInput<'_>) -> Option<Action> {
    good::record_proof(&rollout_of(context.spec), context.head()?, context.inputs)
}

pub(super) fn start_succeeded(context: &DecisionInput<'_>) -> Option<Action> {
    fallback::record_start(context, context.head()?)
}

pub(super) fn new_pod_spec(context: &DecisionInput<'_>) -> Option<Action> {
    if context.spec.pin.is_some() {
        return None;
    }
    let state = rejected::try_with_new_code(context, context.head()?)?;
    Some(Action::UpdateRollout(Box::new(state)))
}
