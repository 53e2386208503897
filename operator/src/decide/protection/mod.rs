//! Decides for a protected workload. Its revisions are published, baked and rolled back as those of
//! any config; this module adds what depends on the workload.
//!
//! *Code* is the spec of a pod template. A [`Proof`] says that some code has worked with some
//! content. Guarantees that a release which changes code and content never gets the old content.

mod restart;

use quorate_crds::{DistributedConfigSpec, Proof, Rollout, RolloutState, Validation, head::Head};
use quorate_resolve::workload::Content;

use super::{Action, health, rollout::RolloutInputs, second_try};
use crate::store::ObservedWorkload;

pub use restart::{Restart, next_stamp};

/// The most proofs that a head keeps.
const MAX_PROOFS: usize = 8;

/// The proof that this code has worked with this content.
#[must_use]
pub fn proof<'a>(head: &'a Head, hash: &str, code: &str) -> Option<&'a Proof> {
    let mut all = head.rollout_state.proven.iter();
    all.find(|proof| proof.hash == hash && proof.code == code)
}

fn knows_code(head: &Head, code: &str) -> bool {
    head.rollout_state.proven.iter().any(|of| of.code == code)
}

/// Whether a new version of the template gets the published content in place of its sources.
///
/// New code gets the sources as they are, as it would without Quorate, unless a person holds the
/// config. Known code is spared what was rejected, lacks a key, is held as an accident, or
/// has yet to pass the rules.
#[must_use]
pub fn gets_published(
    spec: &DistributedConfigSpec,
    head: &Head,
    code: &str,
    (sources, now): (&Content, jiff::Timestamp),
) -> bool {
    let earlier = second_try::remembered(head, now);
    let mut rejected = head.rollout_state.rolled_back.iter().chain(earlier);
    let hash = sources.bundle.hash();
    let is_doubtful = spec.validation.as_ref().is_some_and(Validation::has_rules)
        || sources.is_held
        || !sources.problems.is_empty()
        || rejected.any(|rejected| rejected.hash == hash);
    spec.pin.is_some() || spec.suspend || is_doubtful && knows_code(head, code)
}

/// The state in which new code tries the rejected content of its sources, which it may be made for.
/// That is due before its first pod exists, so the new template never has the old verdict.
///
/// The release has left the content as it was, so its code inherits the proof of what is running,
/// and may go back to that.
#[must_use]
pub fn tries_again(head: &Head, workload: &ObservedWorkload) -> Option<RolloutState> {
    let (state, code) = (&head.rollout_state, &workload.template.code);
    let rejected = &state.rolled_back.as_ref()?.hash;
    let current = workload.current().and_then(|version| version.hash());
    if knows_code(head, code) || current.is_some_and(|current| current != rejected) {
        return None;
    }
    let running = state.proven.iter().find(|proof| proof.hash == head.hash);
    let inherited = running.map(|proof| Proof {
        code: code.clone(),
        ..proof.clone()
    });
    let mut next = with_proof(state, inherited);
    second_try::begin(&mut next, rejected);
    Some(next)
}

fn with_proof(state: &RolloutState, new: Option<Proof>) -> RolloutState {
    let all = new.into_iter().chain(state.proven.iter().cloned());
    RolloutState {
        proven: all.take(MAX_PROOFS).collect(),
        ..state.clone()
    }
}

/// Records that pods work with the published content, once it does not bake.
#[must_use]
pub fn record_proof(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<Action> {
    let (state, code) = (
        &head.rollout_state,
        &inputs.workload.as_ref()?.template.code,
    );
    if state.baking_since.is_some() || proof(head, &head.hash, code).is_some() {
        return None;
    }
    let pods = health::started(head, inputs);
    let start = health::start_up(pods.iter().map(|one| one.pod).filter(|pod| pod.ready))?;
    if health::of_head(rollout, head, inputs).is_suspect() {
        return None;
    }
    let new = Proof {
        hash: head.hash.clone(),
        code: code.clone(),
        start,
        at: inputs.now,
    };
    let state = with_proof(state, Some(new));
    Some(Action::UpdateRollout(Box::new(state)))
}

/// The seconds since the first pod with the published content became ready.
#[must_use]
pub fn seconds_tried(head: &Head, inputs: &RolloutInputs) -> Option<u64> {
    let pods = health::started(head, inputs);
    let ready = pods.iter().filter(|one| one.pod.ready);
    let first = ready
        .filter_map(|one| Some(one.pod.health.start.ready?.seen_at))
        .min()?;
    Some(u64::try_from(inputs.now.as_second() - first).unwrap_or_default())
}

/// The `minReadySeconds` that a Deployment is to have: the bake time while its first new pods are
/// tried, and otherwise none. The change may be the end of an outage, so nothing waits beside old
/// pods that are not ready, or on the way back to content with which this code has worked.
#[must_use]
pub fn canary_wait(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<i64> {
    let workload = inputs.workload.as_ref()?;
    let wait = workload.wait?;
    let seconds = health::bake_time(rollout, rollout.bake_time, &health::started(head, inputs));
    let mut old = inputs.staying_pinned().filter(|pod| !pod.has(head));
    let is_trial = head.rollout_state.baking_since.is_some()
        && proof(head, &head.hash, &workload.template.code).is_none()
        && seconds_tried(head, inputs) < Some(seconds)
        && old.all(|old| old.pod.ready);
    let seconds = i64::try_from(seconds).unwrap_or(i64::MAX).min(wait.limit);
    Some(if is_trial { seconds } else { 0 })
}
