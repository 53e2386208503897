//! Completes the health of pods for the time in which nobody has seen them.

use quorate_crds::{CONFIRMATION_SECONDS, ReplicaState, head::Head};

use super::Stage;
use crate::{
    decide::facts::RolloutInputs,
    observed::{
        ReplicaReport, Sight,
        health::{FirstReady, Lapse, PodHealth},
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

/// Notes the readiness of a pod that has gained and lost it while nobody looked. Such a pod has not
/// failed to start, which could happen by chance and would earn the change further tries.
pub fn note_missed_readiness(inputs: &mut RolloutInputs) {
    for pod in inputs.pods.taking_part_mut() {
        let has_been_ready = Stage::of(pod) == Stage::Unready;
        let health = &mut pod.health;
        let Some((began, down)) = health.start.running_since.zip(health.lasting()) else {
            continue;
        };
        let was_unseen = inputs.sight.shift_second(began, down.from) > began;
        let missed = FirstReady {
            at: began,
            seen_at: down.seen_at,
            took: 0,
        };
        if has_been_ready && was_unseen {
            health.start.ready.get_or_insert(missed);
        }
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
