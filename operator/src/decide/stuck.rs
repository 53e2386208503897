//! Finds the pod that keeps a StatefulSet from going on: its controller replaces no pod while one
//! is not ready, not even that one.
//!
//! Guarantees that the pod serves nobody, that its successor differs from it, and that a successor
//! is not deleted for the same restart.

use quorate_crds::{RestartStatus, head::Head};

use super::{health::Starts, rollout::PinnedPod};
use crate::store::{Availability, Pod, Template};

/// The pods of one workload during its restart.
pub struct Replacement<'a> {
    /// The workload.
    pub workload: &'a Template,
    /// Its restart.
    pub restart: &'a RestartStatus,
    /// The published revision.
    pub head: &'a Head,
    /// What is expected of its pods.
    pub starts: Starts,
}

impl Replacement<'_> {
    /// The pod to delete among those of a StatefulSet that have an earlier template.
    pub fn stuck<'p>(&self, outdated: impl Iterator<Item = &'p PinnedPod>) -> Option<&'p Pod> {
        let ordinal = |pod: &Pod| pod.name.rsplit('-').next()?.parse::<i64>().ok();
        let updated = outdated.filter(|of| ordinal(&of.pod) >= Some(self.workload.partition));
        self.broken(updated)
    }

    /// The first of these pods that will not recover by itself.
    pub fn broken<'p>(&self, mut pods: impl Iterator<Item = &'p PinnedPod>) -> Option<&'p Pod> {
        // Until the controller has seen the template, it would make the same pod again.
        if self.workload.progress.is_none()
            || self.workload.availability != Availability::Progressing
        {
            return None;
        }
        let rejected = self.head.rollout_state.rolled_back.as_ref();
        let starts = Starts {
            until: i64::MAX,
            ..self.starts
        };
        let is_broken = |PinnedPod { pod, hash, .. }: &&PinnedPod| {
            let (health, start) = (&pod.health, &pod.health.start);
            let is_earlier = (health.origin.as_ref())
                .is_some_and(|origin| origin.created_at <= self.restart.since.0.as_second());
            let is_lost = rejected.is_some_and(|of| Some(&of.hash) == hash.as_ref())
                || health.is_backing_off
                || health.is_pending && start.running_since.is_none()
                || start.ready.is_none() && starts.failure(pod).is_some();
            is_earlier && is_lost && !pod.ready && !pod.terminating
        };
        pods.find(is_broken).map(|of| &of.pod)
    }
}
