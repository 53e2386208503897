//! Chooses the canary pods of a step among those that follow the head now, in the order of their
//! ranks, and healthy ones first. A canary pod stays one.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{Rollout, RolloutMode, Step, pod_id, rank};

use super::RolloutInputs;
use crate::decide::health;

/// The longest list of canary pods: 150 kB of the 256 KiB that the head's annotations may have.
const MAX_LISTED: usize = 10_000;

/// The most pods for which a rollout lists its canary pods although no step requires that. Every
/// pod receives the list with each step.
const LISTED_BY_DEFAULT: usize = 1000;

/// The first step, before it has chosen pods.
pub(super) fn nobody(rollout: &Rollout, inputs: &RolloutInputs) -> RolloutMode {
    // A threshold also takes in pods outside the selector, which a pause must not allow.
    let needs_list = rollout
        .steps
        .iter()
        .any(|step| step.is_targeted() || step.pause.is_some());
    // Every sidecar that reports this time understands lists.
    let mut with_files = inputs
        .following()
        .filter(|(_, report)| report.running_revision.is_some());
    let allows_list = (1..=LISTED_BY_DEFAULT).contains(&inputs.following().count())
        && with_files.all(|(_, report)| report.reload.applied_at.is_some());
    if needs_list || allows_list {
        RolloutMode::CanaryPods {
            step: 0,
            pods: BTreeSet::new(),
        }
    } else {
        RolloutMode::CanaryStep {
            step: 0,
            threshold: 0,
            created_before: Timestamp::UNIX_EPOCH,
        }
    }
}

/// Whether any pod was chosen.
pub(super) fn has_pods(mode: &RolloutMode) -> bool {
    match mode {
        RolloutMode::Vote => false,
        RolloutMode::CanaryStep { threshold, .. } => *threshold > 0,
        RolloutMode::CanaryPods { pods, .. } => !pods.is_empty(),
    }
}

/// Moves `mode` to a step, and adds the pods that the step needs.
pub(super) fn extend(
    mut mode: RolloutMode,
    (index, rules): (usize, &Step),
    candidate_uid: &str,
    inputs: &RolloutInputs,
) -> RolloutMode {
    let matches = rules.matcher();
    let matching = inputs
        .following()
        .filter(|(pod, _)| matches(&pod.placement));
    let mut ranked: Vec<_> = matching
        .map(|(pod, _)| {
            (
                health::is_unhealthy(pod),
                rank(candidate_uid, &pod.uid),
                &pod.uid,
            )
        })
        .collect();
    ranked.sort_unstable();
    let needed = rules.size(ranked.len());
    match &mut mode {
        RolloutMode::Vote => {}
        RolloutMode::CanaryStep {
            step,
            threshold,
            created_before,
        } => {
            *step = index;
            if let Some(last) = ranked.iter().take(needed).map(|(_, rank, _)| rank).max() {
                let created = inputs.reporting().map(|(_, replica)| replica.created_at);
                *threshold = (*threshold).max(*last);
                *created_before = created.fold(*created_before, Timestamp::max);
            }
        }
        RolloutMode::CanaryPods { step, pods } => {
            *step = index;
            let ids = ranked.iter().map(|(.., uid)| pod_id(uid));
            let (chosen, others): (Vec<_>, Vec<_>) = ids.partition(|id| pods.contains(id));
            let room = MAX_LISTED.saturating_sub(pods.len());
            pods.extend(
                others
                    .into_iter()
                    .take(needed.saturating_sub(chosen.len()).min(room)),
            );
        }
    }
    mode
}
