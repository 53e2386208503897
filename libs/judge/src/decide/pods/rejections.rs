//! What the reports of pods say about the published revision: too many rejections roll it back.

use std::{
    borrow::Cow,
    collections::{BTreeMap, BTreeSet},
};

use quorate_crds::{Refuser, ReplicaState, RollbackCause, Rollout, Strategy, head::Head};

use crate::{
    decide::facts::{RolloutInputs, Verdict, words::rejection_reasons},
    observed::ReplicaReport,
};

/// Why the published revision must be rolled back, or `None`.
///
/// Without a good revision to roll back to, the verdict stays for as long as pods reject the
/// revision.
#[must_use]
pub fn verdict(
    rollout: &Rollout,
    head: &Head,
    has_good_revision: bool,
    inputs: &RolloutInputs,
) -> Option<Verdict> {
    // Pinned and restored content is not rolled back.
    let is_in_time = within_deadline(rollout, head, inputs) || was_missed(rollout, head, inputs);
    let may_roll_back = head.restored.is_none() && (is_in_time || !has_good_revision);
    excess(rollout, head, inputs).filter(|_| may_roll_back)
}

/// Whether all rejections came before the deadline, although the operator sees them only after it.
/// An absent operator must not leave the pods on rejected content, so these rejections count for
/// another hour.
fn was_missed(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let deadline = rollout.progress_deadline().seconds();
    let end = head
        .decided_at
        .as_second()
        .saturating_add_unsigned(deadline);
    let is_in_time = |of: &&ReplicaReport| of.reload.since.is_some_and(|at| at.as_second() < end);
    !inputs.defaults.is_inherited(head.revision)
        && inputs.now.as_second() - end < inputs.times.memory()
        && rejections(head, inputs).1.iter().all(is_in_time)
}

/// Whether more pods of one workload reject a revision than `maxRejected` allows.
fn has_lost_a_workload(
    rollout: &Rollout,
    rejections: &[&ReplicaReport],
    inputs: &RolloutInputs,
) -> bool {
    if rejections.is_empty() {
        return false;
    }
    let rejecting: BTreeSet<_> = rejections.iter().map(|report| &report.pod_uid).collect();
    let mut workloads = BTreeMap::<&str, (usize, usize)>::new();
    for (pod, _) in inputs.judging() {
        let (rejected, total) = workloads.entry(&pod.health.workload).or_default();
        *rejected += usize::from(rejecting.contains(&pod.uid));
        *total += 1;
    }
    workloads.remove("");
    let mut all = workloads.into_values();
    all.any(|(rejected, total)| rejected > rollout.max_rejected().at_most(total))
}

/// The verdict if more pods reject the published revision than `maxRejected` allows.
#[must_use]
pub fn excess(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<Verdict> {
    let rollout = &*rules_of(rollout, head, inputs);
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
        let is_inherited = inputs.defaults.is_inherited(head.revision);
        (!is_inherited && has_lost_a_workload(rollout, &rejections, inputs)).then(text)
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
        .map(|reason| Verdict {
            cause: RollbackCause::Rejected,
            reason,
        })
}

/// The rules under which the revision was published.
fn rules_of<'a>(rollout: &'a Rollout, head: &Head, inputs: &RolloutInputs) -> Cow<'a, Rollout> {
    let mut rules = Cow::Borrowed(rollout);
    if inputs.defaults.was_immediate(head.revision) {
        rules.to_mut().strategy = Strategy::Immediate;
    }
    rules
}

/// How many rejections of the published revision count towards `maxRejected`.
#[must_use]
pub fn counted(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> usize {
    let (_, all) = rejections(head, inputs);
    all.into_iter()
        .filter(|report| counts(rollout, head, report))
        .count()
}

/// Whether a rejection counts against the published revision. A vote or a Canary has already
/// decided on the pre-publish checks, so under those strategies a failed check counts only in a
/// Canary's bake time, or if the Canary had no pod. A refused reload always counts, because an
/// application can refuse only when it gets the files.
fn counts(rollout: &Rollout, head: &Head, rejection: &ReplicaReport) -> bool {
    let state = &head.rollout_state;
    let had_no_steps = state.health.untried == Some(head.revision) || head.previous_hash.is_none();
    match rollout.strategy {
        Strategy::Immediate => true,
        Strategy::Canary if state.baking_since.is_some() || had_no_steps => true,
        Strategy::Canary | Strategy::Quorum => {
            rejection.reload.refused_by == Some(Refuser::ReloadHook)
        }
    }
}

/// Whether rejections still count.
#[must_use]
pub fn within_deadline(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    inputs.seconds_since(head.decided_at) < rollout.progress_deadline().seconds()
}

/// The number of pods that judge, and those of their reports that reject the published revision.
#[must_use]
pub fn rejections<'a>(head: &Head, inputs: &'a RolloutInputs) -> (usize, Vec<&'a ReplicaReport>) {
    let is_rejection = |replica: &ReplicaReport| {
        replica.state == ReplicaState::Rejected
            && replica.revision == Some(head.revision)
            && replica.hash.as_ref() == Some(&head.hash)
    };
    let reporting = inputs.judging().count();
    (
        reporting,
        inputs
            .judging()
            .map(|(_, replica)| replica)
            .filter(|replica| is_rejection(replica))
            .collect(),
    )
}
