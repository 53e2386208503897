//! The strategy Immediate: every pod reads a revision at once, and too many rejections roll it
//! back.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{ReplicaState, Rollout, Strategy, head::Head};

use super::{RolloutInputs, inputs::rejection_reasons};
use crate::{
    decide::{health, restart::RestartOutcome},
    store::ReplicaReport,
};

/// Why the published revision must be rolled back, or `None`.
///
/// Without a good revision to roll back to, the reason stays for as long as pods reject.
#[must_use]
pub fn rejection(
    rollout: &Rollout,
    head: &Head,
    has_good_revision: bool,
    inputs: &RolloutInputs,
) -> Option<String> {
    // Pinned and restored content is not rolled back.
    let is_in_time = within_deadline(rollout, head, inputs) || was_missed(rollout, head, inputs);
    let may_roll_back = head.restored.is_none() && (is_in_time || !has_good_revision);
    excess_rejections(rollout, head, inputs).filter(|_| may_roll_back)
}

/// Whether all rejections have come in time, and the operator has not. That counts for an hour, and
/// only with the health gate.
fn was_missed(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let deadline = rollout.progress_deadline().seconds();
    let end = head
        .decided_at
        .as_second()
        .saturating_add_unsigned(deadline);
    let is_in_time = |of: &&ReplicaReport| of.reload.since.is_some_and(|at| at.as_second() < end);
    rollout.health_gate().is_some()
        && inputs.now.as_second() - end < 3600
        && rejections(head, inputs).1.iter().all(is_in_time)
}

/// Whether more pods of one workload reject a revision than may. It needs the health gate.
fn has_lost_a_workload(
    rollout: &Rollout,
    rejections: &[&ReplicaReport],
    inputs: &RolloutInputs,
) -> bool {
    if rejections.is_empty() || rollout.health_gate().is_none() {
        return false;
    }
    let rejecting: BTreeSet<_> = rejections.iter().map(|report| &report.pod_uid).collect();
    let mut workloads = BTreeMap::<&str, (usize, usize)>::new();
    for (pod, _) in inputs.reporting() {
        let (rejected, total) = workloads.entry(&pod.health.workload).or_default();
        *rejected += usize::from(rejecting.contains(&pod.uid));
        *total += 1;
    }
    workloads.remove("");
    let mut all = workloads.into_values();
    all.any(|(rejected, total)| rejected > rollout.max_rejected().at_most(total))
}

/// The reasons, if more pods reject the published revision than may.
#[must_use]
pub fn excess_rejections(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<String> {
    let (total, mut rejections) = rejections(head, inputs);
    rejections.retain(|report| counts(rollout, head, report));
    let allowed = rollout.max_rejected().at_most(total);
    let reasons = || rejection_reasons(rejections.iter().copied());
    let of_workload = || {
        let text = || {
            format!(
                "more pods of one workload rejected it than may: {}",
                reasons()
            )
        };
        has_lost_a_workload(rollout, &rejections, inputs).then(text)
    };
    (rejections.len() > allowed)
        .then(|| {
            let rejected = rejections.len();
            format!(
                "{rejected} of {total} pods rejected it (allowed: {allowed}): {}",
                reasons()
            )
        })
        .or_else(of_workload)
}

/// How many rejections of the published revision count towards `maxRejected`.
#[must_use]
pub fn counted_rejections(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> usize {
    let (_, all) = rejections(head, inputs);
    all.into_iter()
        .filter(|report| counts(rollout, head, report))
        .count()
}

/// A vote or a Canary has already decided on pre-publish checks. Applications refuse a reload only
/// when they get the files.
fn counts(rollout: &Rollout, head: &Head, rejection: &ReplicaReport) -> bool {
    match rollout.strategy {
        Strategy::Immediate => true,
        Strategy::Canary if head.rollout_state.baking_since.is_some() => true,
        Strategy::Canary | Strategy::Quorum => rejection.is_refused_reload(),
    }
}

/// Whether the published revision is good to roll back to.
///
/// All pods must run it, or have left it for the candidate, except for the tolerated number of
/// rejections. Not having rejected it yet is not enough, since pods may not have read it yet. Pods
/// that cannot follow the head do not count. Without any pods, a revision is good when its deadline
/// has passed. Restarts must have succeeded, and the pods must not have failed with it.
#[must_use]
pub fn is_good(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    // Its gates may still fail.
    if head.rollout_state.baking_since.is_some() {
        return false;
    }
    if inputs.workload.is_some() {
        return head
            .rollout_state
            .proven
            .iter()
            .any(|of| of.hash == head.hash);
    }
    if head.rollout_state.blamed.is_some() || health::is_in_doubt(rollout, head, inputs) {
        return false;
    }
    let (total, rejections) = rejections(head, inputs);
    // A pin may name any revision, so only a rollback is good before pods have run it.
    if head.restored.is_some() && head.restored == head.last_good {
        return rejections.len() <= rollout.max_rejected().at_most(total);
    }
    if matches!(
        inputs.restarts,
        RestartOutcome::Unfinished | RestartOutcome::Failed(_) | RestartOutcome::Rejected(_)
    ) {
        return false;
    }
    let following: Vec<_> = inputs.following().collect();
    if following.is_empty() {
        return match inputs.restarts {
            RestartOutcome::NoWorkloads => has_lasted(rollout, head, inputs),
            _ => inputs.restarts == RestartOutcome::Succeeded,
        };
    }
    let proposed = head
        .rollout_state
        .rollout
        .as_ref()
        .map(|active| active.proposal.revision);
    let runs_it = |replica: &ReplicaReport| {
        replica
            .running_revision
            .is_some_and(|running| running == head.revision || Some(running) == proposed)
    };
    let running = following
        .iter()
        .filter(|(_, replica)| runs_it(replica) && !rejections.contains(replica))
        .count();
    running > 0 && running + rollout.max_rejected().at_most(following.len()) >= following.len()
}

/// Whether pods run a revision of the log, after the head was lost. As many as may reject it may
/// run an older one. Pods that cannot follow the head anyway do not count, nor do those without
/// files.
#[must_use]
pub fn is_running(rollout: &Rollout, revision: i64, inputs: &RolloutInputs) -> bool {
    let running: Vec<i64> = inputs
        .reporting()
        .filter(|(_, replica)| replica.state != ReplicaState::Stale)
        .filter_map(|(_, replica)| replica.running_revision)
        .collect();
    let older = running.iter().filter(|other| **other < revision).count();
    older <= rollout.max_rejected().at_most(running.len())
}

/// Whether a revision has outlasted its deadline or its bake time.
fn has_lasted(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let age = inputs.seconds_since(head.decided_at);
    !within_deadline(rollout, head, inputs)
        || rollout.bake_time.is_some_and(|time| age >= time.seconds())
}

/// Whether rejections still count.
fn within_deadline(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    inputs.seconds_since(head.decided_at) < rollout.progress_deadline().seconds()
}

/// The number of pods that report, and the reports that reject the published revision.
fn rejections<'a>(head: &Head, inputs: &'a RolloutInputs) -> (usize, Vec<&'a ReplicaReport>) {
    let is_rejection = |replica: &ReplicaReport| {
        replica.state == ReplicaState::Rejected
            && replica.revision == Some(head.revision)
            && replica.hash.as_ref() == Some(&head.hash)
    };
    let reporting = inputs.reporting().count();
    (
        reporting,
        inputs
            .reporting()
            .map(|(_, replica)| replica)
            .filter(|replica| is_rejection(replica))
            .collect(),
    )
}
