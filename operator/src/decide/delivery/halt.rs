//! Decides how long a Deployment waits with its first new pods.
//!
//! A *halt* is an ordinary stalled rollout: the wait is not lifted, so the old pods stay.
//! Guarantees that nothing waits beside old pods that fail, since the change may be their cure.

use quorate_crds::{FailedRelease, Rollout, head::Head};

use super::{canary_time::canary_seconds, stamp::seconds_tried};
use crate::{
    decide::{
        facts::{PinnedPod, RolloutInputs, Times, proofs},
        pods::{
            self, Stage,
            stage::{down_for, is_at_work},
        },
    },
    store::Pod,
};

/// The failure of the workload's present template, even if its content was taken back since.
#[must_use]
pub fn failure<'a>(head: &'a Head, inputs: &RolloutInputs) -> Option<&'a FailedRelease> {
    let template = inputs.workload.as_ref()?.template.digest();
    let failure = head.rollout_state.health.failed_release.as_ref();
    failure.filter(|failure| failure.template == template)
}

/// The failure of the template with this digest, while it keeps a revision baking.
#[must_use]
pub fn of_template<'a>(head: &'a Head, template: &str) -> Option<&'a FailedRelease> {
    let state = &head.rollout_state;
    state.health.failed_release.as_ref().filter(|failure| {
        let is_baking = failure.revision == head.revision && state.baking_since.is_some();
        is_baking && failure.template == template
    })
}

/// The same for the workload's present template.
#[must_use]
pub fn standing<'a>(head: &'a Head, inputs: &RolloutInputs) -> Option<&'a FailedRelease> {
    of_template(head, &inputs.workload.as_ref()?.template.digest())
}

/// The pods that have other content or another pod spec, and a node.
pub fn old_pods<'a>(head: &Head, inputs: &'a RolloutInputs) -> impl Iterator<Item = &'a Pod> {
    let old = inputs.staying_pinned().filter(|pinned| !pinned.has(head));
    old.map(|pinned| &pinned.pod)
        .filter(|pod| Stage::of(pod) != Stage::Stranded)
}

fn ready_pods<'a>(head: &Head, inputs: &'a RolloutInputs) -> impl Iterator<Item = &'a PinnedPod> {
    (inputs.staying_pinned()).filter(|pinned| pinned.has(head) && pinned.pod.ready)
}

/// Whether the old pods are gone, or most of them have failed. One that is being replaced has not.
#[must_use]
pub fn old_pods_fail(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let starts = pods::starts(rollout, head, inputs).at_any_time();
    let has_failed =
        |pod: &&Pod| down_for(pod) >= Times::GRACE && starts.failure(pod).is_some() && !pod.ready;
    let total = old_pods(head, inputs).count();
    if total > 0 {
        return old_pods(head, inputs).filter(has_failed).count() * 2 > total;
    }
    // A ReplicaSet that has just lost its pods makes others.
    let mut versions = inputs.workload.iter().flat_map(|workload| {
        let all = workload.versions.iter();
        all.filter(|version| version.template != workload.template)
    });
    versions.all(|version| version.is_scaled_down)
}

/// Whether waiting keeps old pods that serve.
#[must_use]
pub fn is_possible(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
    wait.is_some_and(|wait| wait.limit > 0) && !old_pods_fail(rollout, head, inputs)
}

/// Whether the old pods can take the traffic of the new ones, since they are at least as many.
#[must_use]
pub fn can_do_without_new_pods(head: &Head, inputs: &RolloutInputs) -> bool {
    let serving = old_pods(head, inputs).filter(|pod| pod.ready).count();
    serving > 0 && serving >= ready_pods(head, inputs).count()
}

/// The next pod to evict, because it gets traffic although its release has failed a gate.
#[must_use]
pub fn pod_to_evict<'a>(head: &Head, inputs: &'a RolloutInputs) -> Option<&'a Pod> {
    standing(head, inputs).filter(|failure| failure.is_closed)?;
    let first = ready_pods(head, inputs).find(|pinned| pinned.is_current)?;
    can_do_without_new_pods(head, inputs).then_some(&first.pod)
}

/// Whether the last check of a gate in the present bake time has failed.
#[must_use]
pub fn has_gate_failed(head: &Head, inputs: &RolloutInputs) -> bool {
    let since = head.rollout_state.baking_since;
    inputs.gates.values().any(|gate| {
        let checked_at = gate.last.as_ref().map(|(at, _)| *at);
        gate.failures > 0 && since.is_some() && checked_at >= since
    })
}

/// The `minReadySeconds` that covers a bake time.
#[must_use]
pub fn wait_for_bake(seconds: u64) -> i64 {
    Times::WAIT_MARGIN.saturating_add_unsigned(seconds)
}

/// The `minReadySeconds` that a Deployment is to have: that of the bake time while its first new
/// pods are tried, the longest possible time while they are in doubt or have failed, and otherwise
/// none. Nothing waits on the way back to content with which this code has worked.
#[must_use]
pub fn canary_wait(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<i64> {
    let workload = inputs.workload.as_ref()?;
    let wait = workload.wait?;
    if standing(head, inputs).is_some() {
        return Some(wait.limit);
    }
    let is_unproven = head.rollout_state.baking_since.is_some()
        && proofs::of_content(head, &head.hash, &workload.template.code).is_none();
    let working = old_pods(head, inputs).filter(|pod| is_at_work(pod)).count();
    let starts = pods::starts(rollout, head, inputs).at_any_time();
    // A pod that merely starts, as after a drain or a scale-up, needs no cure.
    let needs_cure = |pod: &Pod| match Stage::of(pod) {
        _ if is_at_work(pod) => false,
        Stage::Starting | Stage::Preparing => working == 0 || starts.failure(pod).is_some(),
        _ => true,
    };
    let may_be_cure = working < workload.state.desired && old_pods(head, inputs).any(needs_cure);
    if !is_unproven || may_be_cure {
        return Some(0);
    }
    let tried = seconds_tried(head, inputs);
    let is_in_doubt =
        has_gate_failed(head, inputs) || pods::of_head(rollout, head, inputs).is_suspect();
    if is_in_doubt && working > 0 {
        return Some(wait.limit);
    }
    let seconds = pods::bake_time(rollout, rollout.bake_time, &pods::started(head, inputs));
    let seconds = canary_seconds(seconds, inputs);
    let rest = wait_for_bake(seconds).min(wait.limit);
    Some(if tried < Some(seconds) { rest } else { 0 })
}
