//! Offers the refused value of an independent Secret again.
//!
//! A password is often written before its database accepts it. On plain Kubernetes the pods then
//! recover by themselves, so a rollback must not keep that password away for good. An *offer* is a
//! candidate that goes to one pod first, under any strategy. An offer adds nothing to the history
//! unless that pod accepts it.

use quorate_crds::{ContentStanding, RejectedContent, RollbackCause, head::Head};

use crate::decide::{
    facts::{RolloutInputs, Times},
    pods::Victims,
};

/// The record of this content, if it has returned as an offer.
#[must_use]
pub fn running<'a>(head: &'a Head, hash: &str) -> Option<&'a RejectedContent> {
    let rejected = head.rollout_state.rejected(hash)?;
    let is_offer =
        rejected.offered_since.is_some() && rejected.standing == ContentStanding::Retried;
    is_offer.then_some(rejected)
}

/// Whether the last content that was rolled back is being offered again and again. Replacing the
/// pod that fails with each offer would cost a new pod each time.
#[must_use]
pub fn are_going_on(head: &Head) -> bool {
    let state = &head.rollout_state;
    let Some(rejected) = state.health.rejected.first() else {
        return false;
    };
    let hash = &rejected.rollback.hash;
    let is_tried = state
        .rollout
        .iter()
        .any(|active| active.proposal.hash == *hash);
    let is_planned =
        rejected.retry_at.is_some() && state.rolled_back.iter().any(|last| last.hash == *hash);
    rejected.offered_since.is_some() && rejected.retries > 0 && (is_tried || is_planned)
}

/// Whether the next offer is due. If the old content fails, the offer comes ahead of its time.
#[must_use]
pub fn is_due(rejected: &RejectedContent, old_content_fails: bool, inputs: &RolloutInputs) -> bool {
    if rejected.offered_since.is_none() || inputs.following().next().is_none() {
        return false;
    }
    // Newer content has interrupted the last offer before it had a result, so it is repeated now.
    if rejected.standing == ContentStanding::Retried {
        return true;
    }
    let Some(planned) = rejected.retry_at else {
        return false;
    };
    let ready = inputs.following().filter(|(pod, _)| pod.ready).count();
    if old_content_fails || ready * 2 < inputs.following().count() {
        let has_rested =
            inputs.seconds_since(rejected.rollback.at).cast_signed() >= Times::STILL_DOWN;
        return has_rested || planned <= inputs.now;
    }
    // An offer must do little harm. The first offer waits until the pod that has failed has
    // recovered or was replaced. An offer that may break a pod also spares the only ready pod.
    let has_victims = Victims::of(inputs).and_then(Victims::obstacle).is_some();
    let is_harmless = if has_victims {
        rejected.retries > 0
    } else {
        ready > 1 || leaves_the_pod_serving(rejected)
    };
    planned <= inputs.now && is_harmless
}

/// Whether the pod has refused the value and gone on with its old files.
fn leaves_the_pod_serving(rejected: &RejectedContent) -> bool {
    use RollbackCause::{RefusedByCanary, Rejected, VotedDown};
    matches!(rejected.cause, Some(RefusedByCanary | Rejected | VotedDown))
        && rejected.doubt.is_none()
}
