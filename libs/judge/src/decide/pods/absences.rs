//! Decides once which pods take part: a pod on a node that does not answer takes none.
//!
//! Such a pod can neither try a change nor tell how it fares, and may stay for as long as its node
//! is away. So it leaves the lists before any rule chooses, counts or compares pods. Guarantees
//! that at least one pod stays in the lists, so that no step passes and no config is ready without
//! a witness.

use std::collections::BTreeSet;

use quorate_crds::{head::Head, pod_id};

use crate::{
    decide::facts::{RolloutInputs, Times},
    observed::{Pod, health::PodHealth},
};

/// Moves the pods that take no part to `inputs.away`, and forgives what a lost node did to a pod.
pub fn set_aside(inputs: &mut RolloutInputs, head: Option<&Head>) {
    let lost = inputs
        .pods
        .iter()
        .filter(|pod| pod.health.lost_at.is_some());
    // Kubernetes marks only the pods that were ready, so the others are known by their node.
    let lost_nodes: BTreeSet<_> = lost.filter_map(|pod| pod.health.node.clone()).collect();
    let is_lost = |pod: &Pod| {
        let node = pod.health.node.as_ref();
        pod.health.lost_at.is_some() || node.is_some_and(|node| lost_nodes.contains(node))
    };
    let is_away = |pod: &Pod| is_lost(pod) || is_returning(pod) || is_silent(pod, head, inputs);
    let away: BTreeSet<_> = (inputs.pods.iter())
        .filter(|pod| is_away(pod))
        .map(|pod| pod.uid.clone())
        .collect();
    let mut reporting = inputs.reporting();
    let has_witness = reporting.any(|(pod, _)| !away.contains(&pod.uid));
    drop(reporting);
    if has_witness && !away.is_empty() {
        let all = std::mem::take(&mut inputs.pods).into_iter();
        (inputs.away, inputs.pods) = all.partition(|pod| away.contains(&pod.uid));
        (inputs.starting).retain(|pod| pod.node.iter().all(|node| !lost_nodes.contains(node)));
    }
    let pinned = inputs.pinned.iter_mut().map(|pinned| &mut pinned.pod);
    for pod in inputs.pods.iter_mut().chain(pinned) {
        forgive_absence(&mut pod.health);
    }
}

/// The Unix second until which a pod may take to be ready again after its node has come back.
fn end_of_return(health: &PodHealth) -> Option<i64> {
    let (_, back_at) = health.absence?;
    Some(back_at + Times::STRAY + health.probes.startup + health.probes.recovery)
}

/// Whether the node of a pod has just come back, and the pod has yet to become ready.
fn is_returning(pod: &Pod) -> bool {
    !pod.ready && end_of_return(&pod.health) > Some(pod.health.listed_at)
}

/// Whether a canary pod has got a successor because it did not report, and still has not. That is
/// the earliest sign of a lost node. A pod in trouble takes part, since the change may be the
/// cause.
fn is_silent(pod: &Pod, head: Option<&Head>, inputs: &RolloutInputs) -> bool {
    let Some(state) = head.map(|head| &head.rollout_state) else {
        return false;
    };
    let Some((active, lost)) = state
        .rollout
        .as_ref()
        .zip(state.health.lost_canaries.as_ref())
    else {
        return false;
    };
    let report = inputs.replicas.get(&pod.uid);
    lost.pods.contains(&pod_id(&pod.uid))
        && !report.is_some_and(|report| report.refers_to(&active.proposal))
        && pod.health.changed_at < active.since.as_second()
}

/// Drops the crashes and the losses of readiness that began while a pod's node was away, or in the
/// first moments after its return. A pod that stays down for longer than a start counts again.
fn forgive_absence(health: &mut PodHealth) {
    let Some((from, back_at)) = health.absence else {
        return;
    };
    let is_overdue = end_of_return(health) <= Some(health.listed_at);
    health.incidents.retain(|incident| {
        let is_of_absence = (from..=back_at + Times::SHORTEST_START).contains(&incident.from);
        !is_of_absence || (is_overdue && incident.until.is_none())
    });
}
