//! Decides whether crashes and lost readiness are the fault of a revision.
//!
//! Blame needs pods that can be compared with something, failures within a bounded window, and more
//! of them than `maxRejected`.

mod exposure;
mod outdated;
pub mod restarted;
mod starts;
mod trial;
mod victims;

use quorate_crds::{ActiveRollout, IntOrPercent, Rollout, Span, Strategy, head::Head};

use super::{
    protection,
    rollout::{RolloutInputs, immediate},
    second_try,
};
use crate::store::Pod;

pub use exposure::{Baseline, Exposure};
pub use outdated::History;
pub use starts::{Starts, start_up};
pub use trial::{Finding, Trial};
pub use victims::{Damage, Victims};

/// How long failures count against a published revision without the health gate, in seconds.
pub const WINDOW: u64 = 120;

/// How long a published revision stays under the watch of the health gate, in seconds.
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

/// The pods that were evicted with a revision, for their own limits.
fn evicted(revision: i64, inputs: &RolloutInputs) -> impl Iterator<Item = Exposure<'_>> {
    let own = inputs
        .evicted
        .iter()
        .filter(move |of| of.revision == revision);
    own.map(|of| Exposure {
        pod: &of.pod,
        since: of.since,
    })
}

/// What is expected of pods that start on the published content, and for how long.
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
        let watch = (rollout.health_gate()).map_or(WINDOW.cast_signed(), |_| WATCH);
        (
            start_up(earlier.map(|of| &of.pod).chain(&inputs.pods)),
            age.map_or(i64::MIN, |age| inputs.now.as_second() - age + watch),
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
    let mut exposed = canaries(active, inputs);
    exposed.extend(evicted(active.proposal.revision, inputs));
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
        excused_until: i64::MIN,
        allowed,
        allowed_each: allowed_each(rollout),
        starts: Starts {
            deadline: rollout.progress_deadline().seconds().cast_signed(),
            forgives: true,
            ..Starts::default()
        },
    };
    trial.judge()
}

fn allowed_each(rollout: &Rollout) -> IntOrPercent {
    let gate = rollout.health_gate();
    gate.map_or(IntOrPercent::Percent(100), |_| rollout.max_rejected())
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
    exposed.extend(evicted(head.revision, inputs));
    let (published, state) = (head.decided_at.as_second(), &head.rollout_state);
    let bake = bake_time(rollout, rollout.bake_time, &exposed);
    let withdrawn_at = state.health.withdrawn_at;
    let excused_until = withdrawn_at.map_or(i64::MIN, |at| at.as_second() + second_try::PATIENCE);
    let until = match rollout.bake_time {
        _ if state.baking_since.is_some() => i64::MAX,
        // Pods may suffer from the revision that a rollback replaced, or from a later candidate.
        _ if head.restored.is_some() && head.restored == head.last_good
            || inputs.now.as_second() < excused_until =>
        {
            i64::MIN
        }
        time if rollout.health_gate().is_some() && head.previous_hash.is_some() => {
            (published + WATCH).saturating_add_unsigned(time.map_or(0, |_| bake))
        }
        _ if state.highest > head.revision => i64::MIN,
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
        excused_until,
        allowed_each: allowed_each(rollout),
        bake: i64::try_from(bake).unwrap_or(i64::MAX),
    };
    trial.judge()
}

/// Whether pods may yet take the published revision back, or have failed with it.
#[must_use]
pub fn is_in_doubt(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let finding = of_head(rollout, head, inputs);
    // What has not taken it back under the gate's watch was a stray failure.
    let has_passed = rollout.health_gate().is_some()
        && inputs.pinned.is_empty()
        && inputs.now.as_second() >= finding.window_end();
    finding.is_suspect() && (!has_passed || finding.is_grave())
}

/// Whether a pod would be no witness for a revision that it got now.
#[must_use]
pub fn is_unhealthy(pod: &Pod) -> bool {
    let since = pod.health.listed_at + 1;
    pod.health.lasting().is_some() || Exposure { pod, since }.baseline() == Baseline::Unhealthy
}
