//! Says what the status shows of pods whose node does not answer.

use std::collections::BTreeSet;

use quorate_crds::head::Head;

use super::{ConditionSet, conditions::reconciling};
use crate::{
    Reason,
    decide::facts::{RolloutInputs, words::name_list},
    observed::Pod,
};

/// The pods that Kubernetes has marked, and that it does not replace yet.
fn lost_pods(inputs: &RolloutInputs) -> impl Iterator<Item = &Pod> {
    let all = inputs.pods.away().chain(inputs.pods.taking_part());
    all.filter(|pod| pod.health.lost_at.is_some() && (!pod.terminating || pod.health.is_member))
}

/// A clause such as `node node-b does not answer`, if any pod's node does not.
pub(super) fn silence(inputs: &RolloutInputs) -> Option<String> {
    lost_pods(inputs).next()?;
    let nodes = lost_pods(inputs).filter_map(|pod| pod.health.node.as_deref());
    let nodes: BTreeSet<_> = nodes.collect();
    let names = name_list(nodes.iter().copied());
    Some(match nodes.len() {
        0 => "a node does not answer".to_owned(),
        1 => format!("node {names} does not answer"),
        _ => format!("the nodes {names} do not answer"),
    })
}

/// The warning that names the lost nodes and their pods.
#[must_use]
pub fn node_warning(inputs: &RolloutInputs) -> Option<String> {
    let silence = silence(inputs)?;
    let pods: BTreeSet<_> = lost_pods(inputs).map(|pod| pod.name.as_str()).collect();
    let pods = name_list(pods.into_iter());
    Some(format!(
        "{silence}, so these pods get no change until that ends, and may go on serving with their \
         earlier settings: {pods}"
    ))
}

/// Keeps a config from being ready while its files have reached no pod, because all are lost.
#[must_use]
pub(super) fn with_nodes(
    conditions: ConditionSet,
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    let mut reporting = inputs.reporting().peekable();
    let reaches_none = reporting.peek().is_some()
        && reporting.all(|(pod, report)| {
            pod.health.lost_at.is_some() && !report.has_files_of(head.revision)
        });
    match silence(inputs) {
        Some(silence) if reaches_none && conditions.ready == Some(true) => reconciling(
            Reason::RolloutProgressing,
            format!("no pod has the files, because {silence}"),
        ),
        _ => conditions,
    }
}
