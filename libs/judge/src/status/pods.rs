//! Counts pods by their reports, for the status.

use quorate_crds::{DistributedConfig, PodCounts, ReplicaState, head::Head};

use super::{count, health::Troubles};
use crate::decide::{
    facts::{RolloutInputs, rollout_of},
    pods::rejections,
    verdict::fallback,
};
use crate::observed::{Part, Pod, health::Lifetime};

/// After this time without the published revision, a pod counts as stale, in seconds.
const STALE_AFTER: u64 = 60;

/// Counts the pods by their report about the published revision.
pub(super) fn pod_counts(
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<PodCounts> {
    if config.spec.workload.is_some() {
        return Some(super::protection::pod_counts(head, inputs));
    }
    let (mut applied, mut rejected, mut stale, mut delivered) = (0, 0, 0, 0);
    let waiting = inputs.pods.without_access().into_iter();
    let mut pending = count(waiting.filter(|(_, wait)| !wait.is_overdue).count());
    let late = inputs.seconds_since(head.decided_at) >= STALE_AFTER + u64::from(head.report_window);
    let staying = || inputs.pods.staying_followers();
    for pod in staying() {
        let replica = inputs.replicas.get(&pod.uid);
        match replica.map(|replica| replica.state) {
            Some(ReplicaState::Rejected)
                if replica.and_then(|r| r.revision) == Some(head.revision) =>
            {
                rejected += 1;
            }
            Some(ReplicaState::Stale | ReplicaState::Orphaned) => stale += 1,
            _ if replica.and_then(|r| r.running_revision) == Some(head.revision) => applied += 1,
            // A pod without a sidecar does not report, but its files were delivered.
            None if inputs.notified_revisions.get(&pod.uid) == Some(&head.revision) => {
                delivered += 1;
            }
            // The old pods of a release keep their files until they are replaced, so they are not
            // late.
            Some(_) if head.rollout_state.holds(&pod.uid) && pod.part != Part::Unsuited => {}
            Some(_) if fallback::of_pod(head, pod, inputs).is_some() => stale += 1,
            // A pod that runs a canary's candidate is not late.
            Some(_) if replica.and_then(|r| r.running_revision) > Some(head.revision) => {}
            // A reload hook may have a delay of minutes, so a ready pod that is still reloading is
            // pending, and not stale.
            Some(_) if pod.ready && replica.is_some_and(|r| r.reload.revision.is_some()) => {
                pending += 1;
            }
            _ if late => stale += 1,
            Some(_) => pending += 1,
            None => {}
        }
    }
    let desired = count(staying().count());
    let mut summary = format!("{applied}/{desired}");
    if delivered > 0 {
        summary += &format!(" ({delivered} delivered)");
    }
    let pinned = count(inputs.pods.staying_fixed().count());
    if pinned > 0 {
        summary += &format!(" ({pinned} pinned)");
    }
    let is_unknown = |state| state == ReplicaState::Unknown;
    let unknown = inputs
        .reporting()
        .filter(|(_, replica)| is_unknown(replica.state))
        .count();
    if unknown > 0 {
        summary += &format!(" ({unknown} in an unknown state)");
    }
    let unhealthy = count(Troubles::of(head, inputs).count());
    if unhealthy > 0 {
        summary += &format!(" ({unhealthy} unhealthy)");
    }
    // Rejections that arrived during this run have yet to get their rollback. The result is not
    // final until then, so these pods also count as pending.
    if head.last_good.is_some()
        && !head.is_pinned(&config.spec)
        && !config.spec.suspend
        && rejections::verdict(&rollout_of(&config.spec), head, true, inputs).is_some()
    {
        pending += rejected;
    }
    if applied + rejected + delivered + pinned == 0 && awaits_a_pod(head, inputs) {
        pending = pending.max(1);
    }
    let counts = PodCounts {
        desired,
        applied,
        rejected,
        stale,
        delivered,
        pinned,
        pending,
        unhealthy,
        summary,
    };
    (desired > 0 || pending > 0 || config.spec.selector.is_some()).then_some(counts)
}

/// Whether a pod is on its way that will judge a change: a pod that starts, the successor of a pod
/// that ends, or a pod that cannot check the files yet.
fn awaits_a_pod(head: &Head, inputs: &RolloutInputs) -> bool {
    let is_coming = |pod: &Pod| match inputs.replicas.get(&pod.uid) {
        Some(report) => {
            pod.terminating && pod.health.lifetime == Lifetime::Service
                || report.state == ReplicaState::Stale && report.revision == Some(head.revision)
        }
        None => pod.health.has_sidecar && pod.health.is_pending,
    };
    head.previous_hash.is_some() && (inputs.has_lost_pods || inputs.pods.followers().any(is_coming))
}
