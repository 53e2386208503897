//! Has the gates ask each application that starts on a change during its observation period.
//!
//! A running application may have ignored its reload, so that the gates of the rollout have only
//! seen its old content. Guarantees that a pod which passes is asked once for each start.

use quorate_crds::{Rollout, head::Head};

use super::{Exposure, readers};
use crate::{
    decide::facts::{RolloutInputs, Times},
    observed::Pod,
};

fn has_restarted(one: Exposure<'_>) -> bool {
    let health = &one.pod.health;
    health.origin.is_none() && health.start.oldest_run >= Some(one.since)
}

/// The ready pods that the gates must be asked about. One that has failed is asked until it passes.
#[must_use]
pub fn unasked<'a>(rollout: &Rollout, head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    let is_change = head.previous_hash.is_some() && head.restored.is_none();
    let heeds_health = inputs.defaults.heeds_health(head.revision);
    if !is_change || !heeds_health || head.rollout_state.baking_since.is_some() {
        return Vec::new();
    }
    let is_observed = inputs.timeline(rollout, head).is_observed();
    let is_due = |pod: &&Pod| match pod.health.recheck {
        Some(last) if last.failing_since.is_some() => true,
        Some(last) if last.at >= pod.health.start.running_seen_at => false,
        _ => is_observed,
    };
    let all = readers(head, inputs).into_iter();
    let all = all.filter(|one| one.pod.ready && has_restarted(*one));
    all.map(|one| one.pod).filter(is_due).collect()
}

/// Since when a pod that has started on its files fails the gates, if that has lasted too long, and
/// the description of this failure.
#[must_use]
pub fn failure(one: Exposure<'_>) -> Option<(i64, String)> {
    let Pod { name, health, .. } = one.pod;
    let last = health.recheck.filter(|_| has_restarted(one))?;
    let from = last.failing_since?.max(health.start.running_seen_at);
    let patience = match health.probes.recovery {
        0 => Times::GATE_FAILURE_UNPROBED,
        _ => Times::GATE_FAILURE,
    };
    (last.at - from >= patience && health.listed_at - last.at < Times::GATE_ANSWER_AGE)
        .then(|| (from, format!("{name} has failed a gate since it started")))
}
