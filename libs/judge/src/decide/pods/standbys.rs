//! Readiness is a count: if one pod of two was ready before a change, one of two is no failure.
//!
//! A *standby* runs without a crash and without being ready, beside a pod that serves. As many as
//! there were before a change are no part of the workload that is judged.

use std::sync::Arc;

use quorate_crds::{HealthState, Rollout, head::Head};

use super::{
    Exposure, Stage,
    stage::{down_for, running_for},
    starts,
};
use crate::{
    decide::facts::{PinnedPod, RolloutInputs, Times, proofs},
    observed::Availability,
};

fn stands_by(pinned: &PinnedPod) -> bool {
    let (pod, crashes) = (&pinned.pod, pinned.pod.health.crashes());
    // A leader exits when it loses its lease.
    let is_calm = crashes == 0 || running_for(pod) >= Times::LOOKBACK;
    !pod.terminating && is_calm && matches!(Stage::of(pod), Stage::Starting | Stage::Unready)
}

/// Takes the standbys out of the workload, unless there are more than `expected`.
pub fn set_aside(inputs: &mut RolloutInputs, expected: Option<usize>) {
    let count = inputs
        .pinned
        .iter()
        .filter(|pinned| stands_by(pinned))
        .count();
    if count == 0
        || Some(count) > expected
        || !inputs.staying_pinned().any(|pinned| pinned.pod.ready)
    {
        return;
    }
    inputs.protected.standbys = inputs
        .pinned
        .extract_if(.., |pinned| stands_by(pinned))
        .collect();
    let ready = inputs
        .staying_pinned()
        .filter(|pinned| pinned.pod.ready)
        .count();
    if let Some(workload) = &mut inputs.workload {
        let state = &mut Arc::make_mut(workload).state;
        state.desired = state.desired.saturating_sub(count).max(1);
        if state.is_uniform && ready >= state.desired {
            state.availability = Availability::Available;
        }
    }
}

/// Counts the standbys for the next change, while the workload rests on content that has worked.
/// The count never excuses the present content, whose pods may have only just failed.
pub fn count(health: &mut HealthState, (rollout, head): (&Rollout, &Head), inputs: &RolloutInputs) {
    let is_proven =
        (inputs.code()).is_some_and(|code| proofs::of_content(head, &head.hash, code).is_some());
    let all = || inputs.staying_pinned().chain(&inputs.protected.standbys);
    let is_steady = |pinned: &&PinnedPod| {
        Exposure {
            pod: &pinned.pod,
            since: 0,
        }
        .is_steady(0)
    };
    let steady = all().filter(is_steady).count();
    if head.rollout_state.baking_since.is_some()
        || !is_proven
        || steady == 0
        || !all().all(|pinned| pinned.has(head))
    {
        return;
    }
    let starts = starts(rollout, head, inputs);
    let has_lasted = |pinned: &&PinnedPod| {
        stands_by(pinned) && down_for(&pinned.pod) >= starts.expected(&pinned.pod)
    };
    let desired = (inputs.workload.as_ref()).map_or(0, |workload| workload.state.desired);
    let unready = (desired + inputs.protected.standbys.len()).saturating_sub(steady);
    let positive = |count: usize| (count > 0).then_some(count);
    health.standbys = health.standbys.min(positive(unready));
    health.next_standbys = health
        .standbys
        .max(positive(all().filter(has_lasted).count()));
}
