//! Explains a rolling update that a lost node keeps from going on.
//!
//! The controllers of a StatefulSet and a DaemonSet count a pod on a lost node as unavailable, and
//! replace no further pod meanwhile. They do so without Quorate too, so the change is not to blame.

use quorate_crds::{WorkloadKind, WorkloadState as State};

use super::Facts;
use crate::{
    decide::facts::Times,
    status::account::{About, Advice, Reading},
};

/// Replaces the reading if the workload's rolling update stands still behind a lost node.
pub(super) fn explain(facts: &Facts<'_>, reading: Reading) -> Reading {
    let (inputs, kind) = (facts.inputs, facts.workload.reference.kind);
    let all = || inputs.pods.fixed();
    let lost = all().filter(|row| row.pod.health.lost_at.is_some());
    let lost = lost.min_by_key(|row| &row.pod.name);
    let Some((pod, node)) = lost.and_then(|of| Some((&of.pod, of.pod.health.node.as_ref()?)))
    else {
        return reading;
    };
    let reachable = || all().filter(|row| row.pod.health.lost_at.is_none());
    let is_at_rest = reachable().all(|row| {
        let health = &row.pod.health;
        row.pod.ready
            && !row.pod.terminating
            && health.listed_at - health.changed_at.max(health.created_at) >= Times::GRACE
    });
    let lacks_template = all().any(|row| !row.is_current());
    let waits_for_pods = matches!(kind, WorkloadKind::StatefulSet | WorkloadKind::DaemonSet)
        && !facts.workload.state.is_paused;
    let is_about_rollout = matches!(reading.about, About::Current | About::Pods)
        && matches!(
            reading.state,
            State::Trying | State::RollingOut | State::Waiting | State::Failing
        );
    if !(waits_for_pods && lacks_template && is_at_rest && is_about_rollout) {
        return reading;
    }
    let cause = format!(
        "Kubernetes replaces no further pod of this {kind:?} while node {node} of {} does not \
         answer, whatever the change is",
        pod.name
    );
    let advice = Advice::FreeNode(node.to_string());
    Reading {
        is_stuck: true,
        ..match reading.state {
            State::Failing => Reading::new(State::Failing, About::Pods, &cause, advice),
            _ => Reading::new(State::Waiting, About::Current, &cause, advice),
        }
    }
}
