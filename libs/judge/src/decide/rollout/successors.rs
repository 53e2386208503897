//! Gives a successor to a canary pod whose node is lost, and notices a change that takes nodes
//! down.
//!
//! Kubernetes marks a lost node only after about 50 s, so a canary pod that does not report gets
//! its successor before that. The change itself may be what silences the pods, as that of a network
//! plugin can. So a silent successor is replaced only once its node is marked, and the change is
//! rolled back if it alone explains the loss of two nodes.

use std::collections::BTreeSet;

use quorate_crds::{ActiveRollout, LostCanaries, RollbackCause, Step, pod_id};

use super::selection::Choice;
use crate::{
    decide::facts::{PodRow, RolloutInputs, Times, Verdict},
    observed::Pod,
};

/// The most canary pods that are recorded as lost, and as successors.
const MAX_PODS: usize = 1000;

/// The canary pods of one step, as far as their nodes are concerned.
#[derive(Clone, Copy)]
pub(super) struct Successors<'a> {
    pub choice: Choice<'a>,
    pub active: &'a ActiveRollout,
}

impl<'a> Successors<'a> {
    fn record(self) -> LostCanaries {
        let known = self.choice.head.rollout_state.health.lost_canaries.clone();
        known.unwrap_or_default()
    }

    fn is_chosen(self, active: &ActiveRollout, pod: &Pod) -> bool {
        let report = self.choice.inputs.replicas.get(&pod.uid);
        report.is_some_and(|report| active.selects(&pod.uid, report.created_at))
    }

    /// The canary pods that have not reported in time, and show no trouble either.
    fn silent(self, record: &LostCanaries) -> Vec<&'a Pod> {
        let (inputs, active) = (self.choice.inputs, self.active);
        let chosen_at = self.choice.head.rollout_state.health.chosen_at;
        let chosen_at = chosen_at.map_or(active.since, |at| at.max(active.since));
        if inputs.seen_since(chosen_at) < Times::SUCCESSION {
            return Vec::new();
        }
        let silent = inputs.following().filter(|(pod, report)| {
            self.is_chosen(active, pod)
                && pod.rights().tries
                && !report.refers_to(&active.proposal)
                && pod.health.changed_at < active.since.as_second()
                && !record.successors.contains(&pod_id(&pod.uid))
        });
        let silent: Vec<_> = silent.map(|(pod, _)| pod).collect();
        // A few pods must not speak for many, whose sidecars the change may have stopped.
        let known = inputs
            .pods
            .away()
            .filter(|pod| pod.health.lost_at.is_none());
        let are_few = silent.len() * 2 + known.count() < inputs.following().count();
        if are_few { silent } else { Vec::new() }
    }

    /// The step with successors for the canary pods that have fallen silent or were lost since the
    /// last run, and the new record of them.
    pub fn replace(self, step: (usize, &Step)) -> Option<(ActiveRollout, LostCanaries)> {
        let (inputs, active) = (self.choice.inputs, self.active);
        let mut record = self.record();
        let lost = inputs.pods.away().filter(|pod| self.is_chosen(active, pod));
        let ids = lost.chain(self.silent(&record)).map(|pod| pod_id(&pod.uid));
        let gone: BTreeSet<_> = ids.filter(|id| !record.pods.contains(id)).collect();
        if gone.is_empty() || record.pods.len() >= MAX_PODS {
            return None;
        }
        let mut reachable: RolloutInputs = inputs.clone();
        let stays =
            |row: &PodRow| !row.pod.rights().takes_part || !gone.contains(&pod_id(&row.pod.uid));
        reachable.pods.rows.retain(stays);
        let choice = Choice {
            inputs: &reachable,
            ..self.choice
        };
        let mut next = ActiveRollout {
            mode: choice.first_pods(active.mode.clone(), step),
            ..active.clone()
        };
        let added = reachable
            .pods
            .followers()
            .filter(|pod| self.is_chosen(&next, pod) && !self.is_chosen(active, pod));
        let added: Vec<_> = added.map(|pod| pod_id(&pod.uid)).collect();
        if !added.is_empty() {
            next.since = inputs.now;
        }
        record.successors.extend(added.into_iter().take(MAX_PODS));
        record.pods.extend(gone.into_iter().take(MAX_PODS));
        Some((next, record))
    }

    /// The verdict if the node of a canary pod was lost, then that of its successor, and no other.
    /// The nodes of a failing zone are marked together, and most have other pods too.
    pub fn verdict(self) -> Option<Verdict> {
        let (inputs, record) = (self.choice.inputs, self.record());
        let all = inputs.pods.enrolled();
        let lost: Vec<_> = all
            .filter_map(|pod| Some((pod, pod.health.lost_at?)))
            .collect();
        let is_in = |ids: &BTreeSet<String>, pod: &Pod| ids.contains(&pod_id(&pod.uid));
        let canaries = lost.iter().filter(|(pod, _)| is_in(&record.pods, pod));
        let (first, first_at) = canaries.min_by_key(|(_, lost_at)| *lost_at)?;
        let (second, _) = lost.iter().find(|(pod, lost_at)| {
            is_in(&record.successors, pod) && *lost_at > first_at + Times::OUTAGE_SPREAD
        })?;
        let had_change = |pod: &Pod| is_in(&record.pods, pod) || self.is_chosen(self.active, pod);
        let own_nodes = lost.iter().filter(|(pod, _)| had_change(pod));
        let own_nodes: BTreeSet<_> = own_nodes.map(|(pod, _)| &pod.health.node).collect();
        let has_other_loss = lost.iter().any(|(pod, lost_at)| {
            !own_nodes.contains(&pod.health.node) && *lost_at > first_at - Times::STRAY
        });
        let (first_node, second_node) = (first.health.node.as_ref()?, second.health.node.as_ref()?);
        (!has_other_loss && first_node != second_node).then(|| Verdict {
            cause: RollbackCause::Crashed,
            reason: format!(
                "node {first_node} stopped answering after {} got it, and so did node \
                 {second_node} after {} got it",
                first.name, second.name
            ),
        })
    }
}
