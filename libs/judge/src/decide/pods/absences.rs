//! Finds the pods with a sidecar whose nodes do not answer.
//!
//! Such a pod can neither try a change nor tell how it fares, and may stay for as long as its node
//! is away. So it takes no part. Guarantees that at least one pod does, so that no step passes and
//! no config is ready without a witness.

use std::collections::BTreeSet;

use quorate_crds::{head::Head, pod_id};

use crate::{
    decide::facts::{RolloutInputs, Times},
    observed::{
        Pod,
        health::{PodHealth, PodTemplate},
    },
};

/// The followers that are to take no part, and the lost nodes among theirs.
#[derive(Default)]
pub struct Absences {
    /// The uids of the pods.
    pub pods: BTreeSet<String>,
    nodes: BTreeSet<Box<str>>,
}

impl Absences {
    /// Whether the pod of this template is on a lost node.
    #[must_use]
    pub fn has_node_of(&self, template: &PodTemplate) -> bool {
        template.node.iter().any(|node| self.nodes.contains(node))
    }
}

/// The followers that are away; none if no pod that reports would be left.
#[must_use]
pub fn followers_away(inputs: &RolloutInputs, head: Option<&Head>) -> Absences {
    let is_marked = |pod: &Pod| pod.health.lost_at.is_some();
    // Kubernetes marks only the pods that were ready, so the others are known by their node.
    let marked = inputs.pods.followers().filter(|pod| is_marked(pod));
    let nodes: BTreeSet<_> = marked.filter_map(|pod| pod.health.node.clone()).collect();
    let is_away = |pod: &&Pod| {
        let has_lost_node = pod.health.node.iter().any(|node| nodes.contains(node));
        is_marked(pod) || has_lost_node || is_returning(pod) || is_silent(pod, head, inputs)
    };
    let away = inputs.pods.followers().filter(is_away);
    let pods: BTreeSet<_> = away.map(|pod| pod.uid.clone()).collect();
    let has_witness = inputs.reporting().any(|(pod, _)| !pods.contains(&pod.uid));
    if has_witness {
        Absences { pods, nodes }
    } else {
        Absences::default()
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
pub fn forgive(health: &mut PodHealth) {
    let Some((from, back_at)) = health.absence else {
        return;
    };
    let is_overdue = end_of_return(health) <= Some(health.listed_at);
    health.incidents.retain(|incident| {
        let is_of_absence = (from..=back_at + Times::SHORTEST_START).contains(&incident.from);
        !is_of_absence || (is_overdue && incident.until.is_none())
    });
}
