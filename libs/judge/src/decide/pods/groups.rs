//! Divides the pods of a config into those that have a change and those that lack it.
//!
//! Every comparison starts from these two groups, whether the change is a candidate on its canary
//! pods, a published revision, or the new content or pod spec of a protected workload.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{ActiveRollout, head::Head};

use super::{Exposure, Stage, canaries, readers, started};
use crate::{
    decide::facts::{PodRow, RolloutInputs, proofs},
    observed::{Part, Pod},
};

/// The pods on both sides of a change.
pub struct Groups<'a> {
    /// The pods that have the change.
    pub new: Vec<Exposure<'a>>,
    /// The pods that show how the new pods would fare without the change.
    pub old: Vec<&'a Pod>,
    /// When the step or the bake time began; `None` if there is neither.
    pub began: Option<Timestamp>,
}

impl<'a> Groups<'a> {
    /// The groups of the candidate, or of the published revision if there is no candidate.
    #[must_use]
    pub fn of(head: &Head, inputs: &'a RolloutInputs) -> Self {
        match &head.rollout_state.rollout {
            Some(active) => Self::of_candidate(active, inputs),
            None => Self::of_published(head, inputs),
        }
    }

    /// The canary pods beside the others.
    #[must_use]
    pub fn of_candidate(active: &ActiveRollout, inputs: &'a RolloutInputs) -> Self {
        let unchanged = inputs
            .following()
            .filter(|(_, report)| !report.has_files_of(active.proposal.revision))
            .map(|(pod, _)| pod)
            .filter(|pod| pod.part != Part::Aside && pod.health.lapse.is_none());
        let row = inputs.pods.staying_fixed().map(|row| &row.pod);
        let new = canaries(active, inputs);
        Self {
            old: comparable(&new, unchanged.chain(row).collect()),
            new,
            began: Some(active.since),
        }
    }

    /// The pods of the published revision. Every pod with a sidecar gets that revision at once, so
    /// only pods with fixed content can be old pods.
    #[must_use]
    pub fn of_published(head: &Head, inputs: &'a RolloutInputs) -> Self {
        let mut new = readers(head, inputs);
        new.extend(started(head, inputs));
        Self {
            old: comparable(&new, old_pods(head, inputs)),
            new,
            began: head.rollout_state.baking_since,
        }
    }
}

/// The old pods to compare the new pods with. Pods of another workload may have other ports and
/// other dependencies, so they count only if the workloads of the new pods have no old pods.
fn comparable<'a>(new: &[Exposure<'_>], old: Vec<&'a Pod>) -> Vec<&'a Pod> {
    let workloads: BTreeSet<_> = new.iter().map(|new| &new.pod.health.workload).collect();
    let (peers, others): (Vec<_>, Vec<_>) = old
        .into_iter()
        .partition(|pod| workloads.contains(&pod.health.workload));
    if peers.is_empty() { others } else { peers }
}

/// The pods with fixed content that have other content or another pod spec, except the last canary
/// of a stalled release. Pods without a node count only if no other pod is left.
#[must_use]
pub fn old_pods<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    let stall = proofs::owed(head, inputs.code());
    let was_canary = |row: &PodRow| {
        row.has_current_code() && stall.is_some_and(|stall| row.hash() == Some(&stall.hash))
    };
    let old = inputs
        .pods
        .staying_fixed()
        .filter(|row| !row.has(head) && !was_canary(row));
    let (stranded, placed): (Vec<_>, Vec<_>) = old
        .map(|row| &row.pod)
        .partition(|pod| Stage::of(pod).lacks_node());
    if placed.is_empty() { stranded } else { placed }
}
