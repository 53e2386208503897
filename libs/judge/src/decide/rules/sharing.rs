//! The rules for a config that shares a source with other readers.

use quorate_crds::RollbackCause;

use crate::decide::{
    facts::{Action, DecisionInput, RestoreReason, Turn},
    rejections::Rejections,
};

/// Records sources whose changes show in no file, and that a person has let a change go on alone.
pub(super) fn note_sources(context: &DecisionInput<'_>) -> Option<Action> {
    let (head, inputs) = (context.head()?, context.inputs);
    let (state, sharing) = (&head.rollout_state, &inputs.sharing);
    let digests = sharing.digests.as_ref().filter(|_| sharing.is_shared)?;
    if context.spec.suspend || context.spec.pin.is_some() {
        return None;
    }
    let mut record = state.health.sources.as_deref().cloned();
    let (desired, mut next) = (context.desired.as_ref().ok()?, state.clone());
    let is_retried = |revision| inputs.control.retry == Some(revision);
    let is_last_retried = (state.rolled_back.as_ref()).is_some_and(|last| {
        is_retried(last.revision) && desired.is_known_as(&last.hash, last.inputs.as_ref())
    });
    if desired.is_known_as(&head.hash, head.inputs.as_ref()) {
        let record = record.get_or_insert_default();
        record.edited = &record.edited - &record.changed(digests);
        record.digests.clone_from(digests);
    } else if is_last_retried {
        record.as_mut()?.alone_with = Some(digests.clone());
    } else if let Some(waiting) = next.rollout.take_if(|of| is_retried(of.proposal.revision)) {
        // The next candidate has another revision, or the same command would retry its failure.
        next.superseded = Some(waiting.proposal.revision);
        record.as_mut()?.alone_with = Some(digests.clone());
    }
    next.health.sources = record.map(Box::new);
    (next != *state).then(|| Action::UpdateRollout(Box::new(next)))
}

/// Rolls back what a config without pods has published, once it has failed elsewhere.
pub(super) fn take_back(context: &DecisionInput<'_>) -> Option<Action> {
    let (head, inputs) = (context.head()?, context.inputs);
    let (verdict, state) = (inputs.sharing.verdict()?, &head.rollout_state);
    let revision = state.health.sources.as_ref()?.before;
    let is_published =
        (context.desired.as_ref().ok()?).is_known_as(&head.hash, head.inputs.as_ref());
    let is_due = is_published && state.rollout.is_none() && context.log.contains_key(&revision);
    let reason = RestoreReason::Rejected(verdict);
    is_due.then(|| Action::Restore { revision, reason }.if_relisted(inputs))
}

/// Ends the rejection of a change whose failure elsewhere no longer counts.
pub(super) fn forget_failure(context: &DecisionInput<'_>) -> Option<Action> {
    let (state, desired) = (
        &context.head()?.rollout_state,
        context.desired.as_ref().ok()?,
    );
    let (last, sharing) = (state.rolled_back.as_ref()?, &context.inputs.sharing);
    let is_over = state.rollback_cause(last) == RollbackCause::Elsewhere
        && desired.is_known_as(&last.hash, last.inputs.as_ref())
        && match sharing.turn {
            Turn::Free => true,
            // A config without pods would publish it before the next verdict.
            Turn::After(_) => sharing.can_wait,
            Turn::Unknown | Turn::Failed(_) => false,
        };
    is_over.then(|| {
        let mut state = state.clone();
        let mut rejections = Rejections::of(&mut state);
        rejections.forget_last();
        rejections.forget(|rejection| rejection.cause == RollbackCause::Elsewhere);
        Action::UpdateRollout(Box::new(state))
    })
}
