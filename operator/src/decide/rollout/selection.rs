//! Chooses the canary pods of a step among those that follow the head now, in the order of their
//! ranks. A canary pod stays one.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{Rollout, RolloutMode, Step, pod_id, rank};

use super::RolloutInputs;

/// The longest list of canary pods: 150 kB of the 256 KiB that the head's annotations may have.
const MAX_LISTED: usize = 10_000;

/// The first step, before it has chosen pods.
pub(super) fn nobody(rollout: &Rollout) -> RolloutMode {
    if rollout.steps.iter().any(Step::is_targeted) {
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
        .map(|(pod, _)| (rank(candidate_uid, &pod.uid), &pod.uid))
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
            if let Some((last, _)) = ranked.iter().take(needed).next_back() {
                let created = inputs.reporting().map(|(_, replica)| replica.created_at);
                *threshold = (*threshold).max(*last);
                *created_before = created.fold(*created_before, Timestamp::max);
            }
        }
        RolloutMode::CanaryPods { step, pods } => {
            *step = index;
            let ids = ranked.iter().map(|(_, uid)| pod_id(uid));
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
