//! Decides which new pods of an unchanged template start on a pending change.
//!
//! A person who deletes a pod after an edit wants its program to read that edit. So a pod that
//! replaces one which has ended since the edit starts on the change, one for one. The pods of a
//! scale-up start on the published files, because a bad change must not keep capacity from a
//! service, and the older pods beside them need a restart anyway.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{Release, Releases, Strategy, Turnover, TurnoverStage, head::Head, pod_id};

use super::change::Change;
use crate::{
    decide::{
        facts::{DecisionInput, RolloutInputs, rollout_of},
        pods::start_up,
        verdict::offers,
    },
    observed::health::PodTemplate,
};

/// Returns the record as it is now.
pub(super) fn follow(
    context: &DecisionInput<'_>,
    (head, change): (&Head, &Change<'_>),
    releases: &Releases,
) -> Option<Box<Turnover>> {
    let (inputs, recorded) = (context.inputs, head.rollout_state.health.turnover.clone());
    let is_over = |turnover: &Turnover| turnover.stage == TurnoverStage::Ended;
    let Some(stage) = stage(context, head, change) else {
        return recorded.filter(|turnover| is_over(turnover));
    };
    let going_on = recorded.filter(|turnover| !is_over(turnover));
    let mut turnover = going_on.unwrap_or_else(|| begin(inputs, change, releases));
    turnover.stage = stage;
    if let Some(active) = &head.rollout_state.rollout {
        // A pod whose wait for the operator was in vain has started on other files.
        for report in inputs.replicas.values() {
            if (report.running_revision).is_some_and(|own| own != active.proposal.revision) {
                turnover.replacements.remove(&pod_id(&report.pod_uid));
            }
        }
    }
    if turnover.is_open() {
        admit(&mut turnover, inputs, change, releases);
    }
    Some(turnover)
}

/// What new pods may do with the change; `None` if there is none, or it reaches all pods at once.
fn stage(context: &DecisionInput<'_>, head: &Head, change: &Change<'_>) -> Option<TurnoverStage> {
    let inputs = context.inputs;
    if !change.is_pending() || change.hash.is_empty() || inputs.has_no_pod_for_steps() {
        return None;
    }
    // Only one pod tries an offer.
    let is_withheld = change.is_withheld() || offers::running(head, change.hash).is_some();
    if inputs.defaults.has_default_steps && !is_withheld {
        return Some(TurnoverStage::Open);
    }
    let takes_time = rollout_of(context.spec).strategy == Strategy::Canary;
    (takes_time || change.is_withheld()).then_some(TurnoverStage::Withheld)
}

fn has_files(pod: &PodTemplate, inputs: &RolloutInputs) -> bool {
    let report = inputs.replicas.get(&pod.pod);
    report.is_some_and(|report| report.running_revision.is_some())
}

/// The templates of all pods, also of those that are being deleted, each once.
fn all_pods(inputs: &RolloutInputs) -> Vec<&PodTemplate> {
    let listed = inputs.pods.enrolled().filter_map(|pod| pod.template());
    let all = inputs.pods.starting().chain(listed);
    let by_pod: BTreeMap<_, _> = all.map(|template| (&template.pod, template)).collect();
    by_pod.into_values().collect()
}

/// Counts the pods that each workload had when the change was written.
fn begin(inputs: &RolloutInputs, change: &Change<'_>, releases: &Releases) -> Box<Turnover> {
    let written_at = change.written_at(false);
    let mut sizes = BTreeMap::<String, usize>::new();
    for pod in all_pods(inputs) {
        let was_there = match pod.deleted_at {
            Some(deleted_at) => deleted_at >= written_at,
            None => has_files(pod, inputs),
        };
        if was_there && releases.contains_key(&pod.workload) {
            *sizes.entry(pod.workload.clone()).or_default() += 1;
        }
    }
    let usual = sizes.keys().filter_map(|workload| {
        let pods = inputs.pods.followers();
        let own = pods.filter(|pod| *pod.health.workload == **workload);
        Some((workload.clone(), start_up(own)?))
    });
    Box::new(Turnover {
        stage: TurnoverStage::Withheld,
        since: inputs.now,
        usual: usual.collect(),
        sizes,
        replacements: BTreeSet::new(),
        additions: BTreeSet::new(),
        rejected: None,
    })
}

/// Whether no release and no restart decides on the first files of a pod.
fn is_ordinary(pod: &PodTemplate, release: &Release, change: &Change<'_>) -> bool {
    let spec = &release.current;
    spec.has(&pod.hash)
        && spec.hold.is_none()
        && spec.needs.is_none()
        && !release.tries(change.hash)
}

/// Chooses the first files of the pods that have none yet, oldest pod first.
fn admit(turnover: &mut Turnover, inputs: &RolloutInputs, change: &Change<'_>, all: &Releases) {
    let mut staying = all_pods(inputs);
    staying.retain(|pod| pod.deleted_at.is_none());
    let (mut new, settled): (Vec<_>, Vec<_>) = staying
        .into_iter()
        .partition(|pod| !has_files(pod, inputs) && turnover.is_undecided(&pod_id(&pod.pod)));
    new.sort_by_key(|pod| pod.created_at);
    let mut counts = BTreeMap::<&str, usize>::new();
    for pod in settled {
        *counts.entry(&pod.workload).or_default() += 1;
    }
    // If no pod has files, the change can be tried only by a start.
    let has_no_older_pod =
        !(inputs.reporting()).any(|(_, report)| report.running_revision.is_some());
    for pod in new {
        let id = pod_id(&pod.pod);
        let Some(release) = all
            .get(&pod.workload)
            .filter(|_| turnover.is_undecided(&id))
        else {
            continue;
        };
        let count = counts.entry(&pod.workload).or_default();
        let size = turnover.sizes.entry(pod.workload.clone()).or_default();
        let fills_a_gap = *count < *size;
        *count += 1;
        *size = (*count).max(*size);
        if is_ordinary(pod, release, change) && (fills_a_gap || has_no_older_pod) {
            turnover.replacements.insert(id);
        } else {
            turnover.additions.insert(id);
        }
    }
}
