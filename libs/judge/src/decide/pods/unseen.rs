//! Completes the health of pods for the time in which nobody has seen them.

use quorate_crds::{CONFIRMATION_SECONDS, ReplicaState, head::Head};

use crate::{
    decide::facts::RolloutInputs,
    observed::{
        ReplicaReport, Sight,
        health::{Lapse, PodHealth},
    },
};

/// Stops the clocks of the pods' deadlines for each outage of the API server. A pod may have
/// become ready in the outage, and kubelet could not say so. An absence of the operator hides
/// nothing of that kind, so it excuses no pod.
pub fn stop_deadlines(inputs: &mut RolloutInputs) {
    for pod in inputs.pods.taking_part_mut() {
        stop_clocks(&mut pod.health, &inputs.sight);
    }
}

fn stop_clocks(health: &mut PodHealth, sight: &Sight) {
    let lasting = (health.incidents.iter_mut()).filter(|incident| incident.until.is_none());
    let clocks = lasting
        .map(|incident| &mut incident.seen_at)
        .chain(&mut health.start.uncreatable_since)
        .chain([&mut health.start.running_seen_at]);
    for since in clocks {
        *since = (sight.outages_after(*since)).shift_second(*since, health.listed_at);
    }
}

/// Marks the canary pods that have gone back to the published files, because nobody has confirmed
/// their step. They still speak for the candidate, since it may be what has broken them.
pub fn mark_lapses(inputs: &mut RolloutInputs, head: &Head) {
    let state = &head.rollout_state;
    let (Some(active), Some(confirmed_at)) = (&state.rollout, state.confirmed_at()) else {
        return;
    };
    if inputs.seconds_since(confirmed_at).cast_signed() < CONFIRMATION_SECONDS {
        return;
    }
    let got_at = state.health.chosen_at.unwrap_or(active.since).as_second();
    for pod in inputs.pods.taking_part_mut() {
        let report = inputs.replicas.get(&pod.uid).filter(|report| {
            active.selects(&pod.uid, report.created_at)
                && report.state != ReplicaState::Rejected
                && !report.has_files_of(active.proposal.revision)
        });
        let left_at = report.and_then(ReplicaReport::switched_at);
        let left_at = left_at.filter(|left_at| *left_at > got_at);
        pod.health.lapse = left_at.map(|left_at| Lapse { got_at, left_at });
    }
}
