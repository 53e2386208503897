//! Decides whether crashes and lost readiness are the fault of a revision.
//!
//! Blame needs pods that were healthy before they got the revision, failures within a bounded
//! window, and more of them than `maxRejected`.

mod exposure;
mod outdated;
mod starts;
mod trial;

use quorate_crds::{ActiveRollout, Rollout, Span, Strategy, head::Head};

use super::{
    protection,
    rollout::{RolloutInputs, immediate},
};
use crate::store::Pod;

pub use exposure::{Baseline, Exposure};
pub use outdated::History;
pub use starts::{Starts, start_up};
pub use trial::{Finding, Trial};

/// How long failures count against a published revision that has no bake time, in seconds.
pub const WINDOW: u64 = 120;

/// How long the content of a protected workload stays under watch after it has worked, in seconds.
pub const WATCH: i64 = 600;

/// How far a window reaches into the step before, for late reports of kubelet and for clocks that
/// differ, in seconds.
const OVERLAP: i64 = 5;

/// The pods that have the files of a candidate.
#[must_use]
pub fn canaries<'a>(active: &ActiveRollout, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let exposed = inputs
        .following()
        .filter(|(_, report)| report.has_files_of(active.proposal.revision));
    exposed
        .map(|(pod, report)| Exposure {
            pod,
            since: report.switched_at().unwrap_or(active.since.as_second()),
        })
        .collect()
}

/// The pods that have the published revision, or may have it since they have no current report.
#[must_use]
pub fn readers<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let exposure = |pod: &'a Pod| {
        let report = inputs
            .replicas
            .get(&pod.uid)
            .filter(|report| !report.is_stale());
        let since = match report {
            Some(report) if !report.has_files_of(head.revision) => return None,
            Some(report) => report.switched_at(),
            None => None,
        };
        Some(Exposure {
            pod,
            since: since.unwrap_or(head.decided_at.as_second()),
        })
    };
    inputs
        .pods
        .iter()
        .filter(|pod| !pod.terminating)
        .filter_map(exposure)
        .collect()
}

/// The pods that have started on the published content.
#[must_use]
pub fn started<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<Exposure<'a>> {
    let exposure = |pod: &'a Pod| Exposure {
        pod,
        since: pod.health.origin.as_ref().map_or(0, |of| of.created_at),
    };
    let exposed = inputs.staying_pinned().filter(|pod| pod.has(head));
    exposed.map(|of| exposure(&of.pod)).collect()
}

/// What is expected of these pods, and for how long.
#[must_use]
pub fn starts(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Starts {
    let state = &head.rollout_state;
    let (usual, until) = if let Some(workload) = &inputs.workload {
        let code = &workload.template.code;
        let alike = state.proven.iter().find(|proof| proof.code == *code);
        let own = protection::proof(head, &head.hash, code);
        // Content that comes back has an old proof.
        let watched =
            |proof: &quorate_crds::Proof| proof.at.max(head.decided_at).as_second() + WATCH;
        (
            alike.or(state.proven.first()).map(|proof| proof.start),
            own.map_or(i64::MAX, watched),
        )
    } else {
        let earlier = inputs.pinned.iter().filter(|pod| !pod.has(head));
        let age = inputs.last_restart_age.map(u64::cast_signed);
        (
            start_up(earlier.map(|of| &of.pod).chain(&inputs.pods)),
            age.map_or(i64::MIN, |age| {
                inputs.now.as_second() - age + WINDOW.cast_signed()
            }),
        )
    };
    Starts {
        usual,
        deadline: rollout.progress_deadline().seconds().cast_signed(),
        until: match state.baking_since {
            Some(_) => i64::MAX,
            // Pods may suffer from the revision that a rollback replaced.
            None if head.restored.is_some() => i64::MIN,
            None => until,
        },
        forgives: state.baking_since.is_some(),
    }
}

/// A bake time in seconds, which a `podsReady` gate extends to what the pods' probes need.
#[must_use]
pub fn bake_time(rollout: &Rollout, asked: Option<Span>, pods: &[Exposure<'_>]) -> u64 {
    let gated = pods.iter().filter(|_| rollout.health_gate().is_some());
    gated
        .map(|pod| pod.notice())
        .fold(asked.map_or(0, Span::seconds), u64::max)
}

/// Judges a candidate in a step with this bake time, in which `allowed` pods may still fail.
#[must_use]
pub fn of_candidate<'a>(
    rollout: &Rollout,
    active: &ActiveRollout,
    (bake, allowed): (u64, usize),
    inputs: &'a RolloutInputs,
) -> Finding<'a> {
    let exposed = canaries(active, inputs);
    let others = inputs
        .following()
        .filter(|(_, report)| !report.has_files_of(active.proposal.revision));
    let (began, newest) = (
        active.since.as_second(),
        exposed.iter().map(|pod| pod.since).max(),
    );
    let newest = newest.unwrap_or(began);
    // Earlier steps have judged what came before, perhaps beside pods that are canary pods now.
    let from = began.min(newest) - OVERLAP;
    let last = began.max(newest);
    let trial = Trial {
        exposed,
        others: others.map(|(pod, _)| pod).collect(),
        window: from..last.saturating_add_unsigned(bake + rollout.progress_deadline().seconds()),
        bake: i64::try_from(bake).unwrap_or(i64::MAX),
        allowed,
        starts: Starts::default(),
    };
    trial.judge()
}

/// Judges the published revision.
#[must_use]
pub fn of_head<'a>(rollout: &Rollout, head: &Head, inputs: &'a RolloutInputs) -> Finding<'a> {
    let mut exposed = readers(head, inputs);
    // A stale pod may be unready by `freshness.onStale`.
    exposed.retain(|one| {
        inputs
            .replicas
            .get(&one.pod.uid)
            .is_none_or(|report| !report.is_stale())
    });
    exposed.extend(started(head, inputs));
    let (published, state) = (head.decided_at.as_second(), &head.rollout_state);
    let bake = bake_time(rollout, rollout.bake_time, &exposed);
    let until = match rollout.bake_time {
        _ if state.baking_since.is_some() => i64::MAX,
        // Pods may suffer from a later candidate, or from the revision that a rollback replaced.
        _ if state.highest > head.revision
            || head.restored.is_some() && head.restored == head.last_good =>
        {
            i64::MIN
        }
        Some(_) => published.saturating_add_unsigned(bake),
        None => published
            .saturating_add_unsigned(WINDOW.min(rollout.progress_deadline().seconds()).max(bake)),
    };
    let from = if rollout.strategy == Strategy::Canary {
        published - OVERLAP
    } else {
        i64::MIN
    };
    let rejected = immediate::counted_rejections(rollout, head, inputs);
    let others = inputs.staying_pinned().filter(|pod| !pod.has(head));
    let trial = Trial {
        allowed: rollout
            .max_rejected()
            .at_most(exposed.len() + rejected)
            .saturating_sub(rejected),
        exposed,
        others: others
            .filter(|_| inputs.pods.is_empty())
            .map(|of| &of.pod)
            .collect(),
        starts: starts(rollout, head, inputs),
        window: from..until,
        bake: i64::try_from(bake).unwrap_or(i64::MAX),
    };
    trial.judge()
}

/// Whether a pod would be no witness for a revision that it got now.
#[must_use]
pub fn is_unhealthy(pod: &Pod) -> bool {
    let since = pod.health.listed_at + 1;
    pod.health.lasting().is_some() || Exposure { pod, since }.baseline() == Baseline::Unhealthy
}
