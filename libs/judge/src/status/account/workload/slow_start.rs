//! Describes a pod that is slow to start, and that no other pod stands in for. The operator spares
//! such a pod until the deadline, so only a person can end an outage sooner.

use quorate_crds::WorkloadState as State;

use super::Facts;
use crate::{
    decide::{
        facts::{PodRow, rollout_of},
        pods::{Stage, stage::running_for, starts},
    },
    status::account::{Advice, Reading},
};

/// Adds such a pod to the cause and the next step, unless another trouble explains it.
pub(super) fn explain(facts: &Facts<'_>, reading: Reading) -> Reading {
    let rollout = rollout_of(&facts.config.spec);
    let starts = starts(&rollout, facts.head, facts.inputs);
    let is_slow = |PodRow { pod, .. }: &&PodRow| {
        Stage::of(pod) == Stage::Starting
            && !starts.have_nothing_to_recover
            && (starts.expected(pod)..starts.deadline).contains(&running_for(pod))
    };
    let Some(slow) = facts.inputs.pods.staying_fixed().find(is_slow) else {
        return reading;
    };
    let is_tried = slow.is_current() && reading.state == State::Trying && reading.advice.is_none();
    let (name, deadline) = (slow.pod.name.clone(), rollout.progress_deadline());
    let patience = format!("and gets {deadline} because it may be recovering its data");
    if is_tried && !starts.are_surplus {
        let cause = format!("{name} is starting much more slowly than usual, {patience}");
        reading.and(cause).advising(Advice::JudgeSlowStart(name))
    } else if blocks_its_successor(facts, slow) {
        let cause =
            format!("{name} is still starting on a version that has been replaced, {patience}");
        reading.and(cause).advising(Advice::EndSlowStart(name))
    } else {
        reading
    }
}

/// Whether a slow member keeps its own successor from starting, because a StatefulSet replaces no
/// member that is unready. While other members are unready too, the slow member may be waiting for
/// its quorum, or its successor may fail like them. So it counts only if all others are ready.
fn blocks_its_successor(facts: &Facts<'_>, slow: &PodRow) -> bool {
    let mut all = facts.inputs.pods.staying_fixed();
    slow.pod.health.is_member
        && !slow.is_current()
        && !facts.workload.state.is_paused
        && facts.workload.state.partition == 0
        && all.all(|other| other.pod.ready || other.pod.uid == slow.pod.uid)
}
