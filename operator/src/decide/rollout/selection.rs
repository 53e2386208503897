//! Chooses the canary pods of a step among those that follow the head now, in the order of their
//! ranks, and healthy ones first. A canary pod stays one. While pods have not recovered from the
//! last rollback, only they are chosen.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{ActiveRollout, Rollout, RolloutMode, Step, pod_id, rank};

use crate::decide::{
    facts::RolloutInputs,
    pods::{Victims, is_unhealthy},
};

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
    mode: RolloutMode,
    (index, rules): (usize, &Step),
    candidate_uid: &str,
    inputs: &RolloutInputs,
) -> RolloutMode {
    let matches = rules.matcher();
    let matching = inputs
        .following()
        .filter(|(pod, _)| matches(&pod.placement));
    let mut ranked: Vec<_> = matching
        .map(|(pod, _)| (is_unhealthy(pod), rank(candidate_uid, &pod.uid), &pod.uid))
        .collect();
    ranked.sort_unstable();
    let needed = rules.size(ranked.len());
    let Some(victims) = Victims::of(inputs).filter(|all| all.obstacle().is_some()) else {
        return add(mode, index, (&ranked, needed), inputs);
    };
    let down: BTreeSet<_> = victims.down().map(|pod| &pod.uid).collect();
    // A threshold would take in healthy pods too.
    let is_list = matches!(mode, RolloutMode::CanaryPods { .. });
    ranked.retain(|(.., uid)| is_list && needed > 0 && down.contains(uid));
    add(mode, index, (&ranked, ranked.len()), inputs)
}

/// Moves `mode` to a step that adds a healthy pod of each workload without a canary pod. Returns
/// `None` if there is no such workload.
pub(super) fn for_other_workloads(
    active: &ActiveRollout,
    index: usize,
    inputs: &RolloutInputs,
) -> Option<RolloutMode> {
    let (mut tried, mut first) = (BTreeSet::new(), BTreeMap::<&str, Ranked<'_>>::new());
    for (pod, report) in inputs.following() {
        let workload = &*pod.health.workload;
        if active.selects(&pod.uid, report.created_at) {
            tried.insert(workload);
        } else if !workload.is_empty() && pod.ready && !is_unhealthy(pod) {
            let own = (false, rank(&active.proposal.uid, &pod.uid), &pod.uid);
            let best = first.entry(workload).or_insert(own);
            *best = own.min(*best);
        }
    }
    first.retain(|workload, _| !tried.contains(workload));
    let ranked: Vec<_> = first.into_values().collect();
    (!ranked.is_empty()).then(|| add(active.mode.clone(), index, (&ranked, ranked.len()), inputs))
}

/// Whether a pod is unhealthy, its rank, and its uid.
type Ranked<'a> = (bool, u64, &'a String);

/// Moves `mode` to a step, in which `needed` of these pods are chosen.
fn add(
    mut mode: RolloutMode,
    index: usize,
    (ranked, needed): (&[Ranked<'_>], usize),
    inputs: &RolloutInputs,
) -> RolloutMode {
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
