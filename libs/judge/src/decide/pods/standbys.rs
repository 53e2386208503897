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
    decide::facts::{PodRow, RolloutInputs, Times, proofs},
    observed::{Availability, Part},
};

/// Whether a pod runs without a crash, and without being ready.
#[must_use]
pub fn stands_by(row: &PodRow) -> bool {
    let (pod, crashes) = (&row.pod, row.pod.health.crashes());
    // A leader exits when it loses its lease.
    let is_calm = crashes == 0 || running_for(pod) >= Times::LOOKBACK;
    !pod.terminating && is_calm && matches!(Stage::of(pod), Stage::Starting | Stage::Unready)
}

/// Whether such pods are standbys: a pod serves, and they are no more than `expected`.
#[must_use]
pub fn are_expected(inputs: &RolloutInputs, expected: Option<usize>) -> bool {
    let count = inputs.pods.fixed().filter(|row| stands_by(row)).count();
    Some(count) <= expected && inputs.pods.staying_fixed().any(|row| row.pod.ready)
}

/// Takes the standbys out of the replicas that the workload wants.
pub fn shrink_workload(inputs: &mut RolloutInputs) {
    let count = inputs.pods.playing(Part::Standby).count();
    if count == 0 {
        return;
    }
    let ready = inputs
        .pods
        .staying_fixed()
        .filter(|row| row.pod.ready)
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
    let all = || inputs.pods.counted_fixed();
    let is_steady = |row: &&PodRow| {
        Exposure {
            pod: &row.pod,
            since: 0,
        }
        .is_steady(0)
    };
    let steady = all().filter(is_steady).count();
    if head.rollout_state.baking_since.is_some()
        || !is_proven
        || steady == 0
        || !all().all(|row| row.has(head))
    {
        return;
    }
    let starts = starts(rollout, head, inputs);
    let has_lasted =
        |row: &&PodRow| stands_by(row) && down_for(&row.pod) >= starts.expected(&row.pod);
    let desired = (inputs.workload.as_ref()).map_or(0, |workload| workload.state.desired);
    let unready = (desired + inputs.pods.playing(Part::Standby).count()).saturating_sub(steady);
    let positive = |count: usize| (count > 0).then_some(count);
    health.standbys = health.standbys.min(positive(unready));
    health.next_standbys = health
        .standbys
        .max(positive(all().filter(has_lasted).count()));
}
