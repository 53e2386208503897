//! Decides whether the successors of the pods that voted content down get a vote of their own.
//!
//! One upgrade of a chart changes its ConfigMap and its pods. The old pods vote first, and reject
//! what only suits the new ones: a file that names a new volume, or the removal of a mounted key.

use quorate_crds::{
    DistributedConfigSpec, ReplicaState, RollbackCause, RolledBack, Strategy, head::Head,
};

use crate::{
    decide::facts::{RolloutInputs, Times, rollout_of},
    store::Pod,
};

/// The most candidates after the published revision. Pods that keep being replaced, as those of a
/// `CronJob`, would otherwise vote forever.
const MAX_CANDIDATES: i64 = 6;

/// Whether rolled back content is proposed again. No application has seen it, and none does unless
/// the new pods accept it. Their rejection stays in their reports, so no pod votes twice.
#[must_use]
pub fn is_due(
    spec: &DistributedConfigSpec,
    head: &Head,
    rolled_back: &RolledBack,
    inputs: &RolloutInputs,
) -> bool {
    let (rollout, published) = (rollout_of(spec), head.revision);
    let cause = head.rollout_state.rollback_cause(rolled_back);
    let is_successor = |pod: &Pod| {
        inputs.replicas.get(&pod.uid).is_some_and(|report| {
            report.state != ReplicaState::Rejected
                && report.created_at.as_second() >= rolled_back.at.as_second() - Times::CLOCK_SKEW
        })
    };
    let was_voted_down = match rollout.strategy {
        Strategy::Quorum => cause == RollbackCause::VotedDown,
        Strategy::Canary => {
            let is_candidate = rolled_back.revision > published;
            is_candidate
                && rollout.health_gate().is_some()
                && cause == RollbackCause::RefusedByCanary
        }
        Strategy::Immediate => false,
    };
    let has_new_voters = was_voted_down
        && rolled_back.revision.saturating_sub(published) < MAX_CANDIDATES
        && !inputs.pods.is_empty()
        && inputs.pods.iter().all(is_successor);
    // The successors of pinned pods start on the old content, which may not suit them.
    let since_rollback = rolled_back.at.as_second()..=inputs.now.as_second() + Times::CLOCK_SKEW;
    let has_new_template =
        (inputs.template_changed_at).is_some_and(|at| since_rollback.contains(&at.as_second()));
    // Other configs promise that only a person or other content ends a rollback.
    !spec.files_from.is_empty()
        && inputs.seconds_since(rolled_back.at) < rollout.progress_deadline().seconds()
        && (has_new_voters || has_new_template)
}
