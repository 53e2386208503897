//! Offers a rejected change to one pod with a sidecar again.
//!
//! A password is often written before its database accepts it. On plain Kubernetes the pods then
//! recover by themselves, so a rollback must not keep that password away for good. An *offer* is a
//! candidate that goes to one pod first, under any strategy. An offer adds nothing to the history
//! unless that pod accepts it.

use quorate_crds::{RejectedKind, Rejection, RollbackCause, head::Head};

use crate::decide::{
    facts::{RolloutInputs, Times},
    pods::Victims,
};

/// The rejection of this content, if it has returned as an offer.
#[must_use]
pub fn running<'a>(head: &'a Head, hash: &str) -> Option<&'a Rejection> {
    let rejection = head.rollout_state.rejected(hash)?;
    rejection.trial()?.is_offer.then_some(rejection)
}

/// Whether the last value that was rolled back is being offered again and again. Replacing the pod
/// that fails with each offer would cost a new pod each time.
#[must_use]
pub fn are_going_on(head: &Head) -> bool {
    let state = &head.rollout_state;
    let Some(last) = state.last_rejection() else {
        return false;
    };
    let mut active = state.rollout.iter();
    let is_tried = active.any(|active| active.proposal.hash == last.rollback.hash);
    let is_planned = last.retry_at.is_some() && state.standing_rejection() == Some(last);
    last.kind == RejectedKind::Independent && last.tries > 0 && (is_tried || is_planned)
}

/// Whether the next offer of an independent value is due. If the old content fails, the offer comes
/// ahead of its time.
#[must_use]
pub fn is_due(rejected: &Rejection, old_content_fails: bool, inputs: &RolloutInputs) -> bool {
    if inputs.following().next().is_none() {
        return false;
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
    // The first offer waits until the pod that has failed has recovered or was replaced.
    let has_victims = Victims::of(inputs).and_then(Victims::obstacle).is_some();
    let does_little_harm = if has_victims {
        rejected.tries > 0
    } else {
        is_harmless(rejected, inputs)
    };
    planned <= inputs.now && does_little_harm
}

/// Whether a pod goes on serving during an offer.
pub(super) fn is_harmless(rejected: &Rejection, inputs: &RolloutInputs) -> bool {
    let ready = inputs.following().filter(|(pod, _)| pod.ready).count();
    ready > 1 || (ready == 1 && leaves_the_pod_serving(rejected))
}

/// Whether the pod has refused the change and gone on with its old files.
pub(super) fn leaves_the_pod_serving(rejected: &Rejection) -> bool {
    use RollbackCause::{RefusedByCanary, Rejected, VotedDown};
    matches!(rejected.cause, RefusedByCanary | Rejected | VotedDown) && rejected.outage.is_none()
}
