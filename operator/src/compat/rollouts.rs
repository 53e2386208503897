//! Continues the rollouts of the oldest release, and remembers what it rolled back.
//!
//! That release recorded no hash of a content's inputs, and wrote the same values in another form.
//! So its candidate and its rejected content would pass for other content than that of the layers.
//! The first run after the upgrade recognizes them, and records the hash.

use kube::Client;
use quorate_client::{ApiError, found};
use quorate_crds::{Cause, DistributedConfig, Phase, RolledBack, RolloutState, head::Head};
use quorate_judge::{
    decide::{Desired, rejections::Rejections},
    observed::HeadSnapshot,
};
use quorate_resolve::{Problems, has_same_values};

use crate::revisions;

/// Returns the rollout state with the missing hash, if the layers still have that content.
///
/// # Errors
/// Those of the API server.
pub async fn with_inputs(
    client: &Client,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    desired: &Result<Desired, Problems>,
) -> Result<Option<RolloutState>, ApiError> {
    let (Some(head), Ok(desired)) = (snapshot.head(), desired) else {
        return Ok(None);
    };
    // Later releases write one of these with every head.
    let is_oldest = head.inputs.is_none() && head.cause == Cause::default();
    if !is_oldest || desired.inputs.is_none() || desired.hash == head.hash {
        return Ok(None);
    }
    let mut state = head.rollout_state.clone();
    match (&mut state.rollout, &head.rollout_state.rolled_back) {
        (Some(active), _) if active.inputs.is_none() => {
            // Boxed because the future is large, and each run holds it.
            let secret = found(Box::pin(revisions::candidate::read(client, config)).await)?;
            let candidate = secret.and_then(|secret| Head::from_secret(&secret).ok());
            let is_same = candidate.is_some_and(|candidate| {
                candidate.hash == active.proposal.hash
                    && has_same_values(&config.spec.files, &candidate.bundle, &desired.bundle)
            });
            if is_same {
                active.inputs.clone_from(&desired.inputs);
            }
        }
        (None, Some(rolled_back))
            if rolled_back.inputs.is_none() && is_stalled_by(config, rolled_back) =>
        {
            Rejections::of(&mut state).note_inputs(desired.inputs.as_ref());
        }
        _ => {}
    }
    Ok((state != head.rollout_state).then_some(state))
}

/// Whether the last status says that this spec has the rejected content. The files of a rejected
/// candidate are gone, so nothing else can tell. A source that has changed since is held back by
/// mistake, which the status shows and `retry` ends; the opposite mistake would publish a bad one.
fn is_stalled_by(config: &DistributedConfig, rolled_back: &RolledBack) -> bool {
    config.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::RolledBack)
            && status.rolled_back == Some(rolled_back.revision)
            && status.observed_generation == config.metadata.generation
    })
}
