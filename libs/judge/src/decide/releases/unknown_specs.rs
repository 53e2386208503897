//! Gives rejected content another try when pods are replaced that tell nothing of a release.
//!
//! Pods with fixed content give no verdict after their start, and bare pods have no template. Their
//! successors could never get content that only the predecessors have refused. So the replacement
//! itself ends the rollback, and the checks of the successors judge the content before any
//! application sees it.

use quorate_crds::{ReplicaState, RollbackCause, RolledBack, Strategy, head::Head};

use crate::{
    decide::facts::{DecisionInput, RolloutInputs, Times, rollout_of},
    observed::Pod,
};

/// The most candidates after the published revision for which bare pods end a rollback. Pods that
/// keep being replaced, as those of a `CronJob`, would otherwise vote forever.
const MAX_CANDIDATES: i64 = 6;

/// The last rollback, if the pods that caused it have successors.
pub(super) fn outdated_rollback<'a>(
    context: &DecisionInput<'a>,
    head: &'a Head,
) -> Option<&'a RolledBack> {
    let (spec, inputs) = (context.spec, context.inputs);
    let rollback = head.rollout_state.rolled_back.as_ref()?;
    let is_desired =
        (context.desired.iter()).any(|of| of.is_known_as(&rollback.hash, rollback.inputs.as_ref()));
    let is_recent =
        inputs.seconds_since(rollback.at) < rollout_of(spec).progress_deadline().seconds();
    let is_free = !spec.suspend && spec.pin.is_none();
    if !is_desired || !is_recent || !is_free {
        return None;
    }
    let has_few_tries = (1..MAX_CANDIDATES).contains(&(rollback.revision - head.revision));
    let has_successors = has_new_template(inputs, rollback)
        || (has_few_tries && has_new_bare_pods(context, head, rollback));
    let is_aborted = head.rollout_state.rollback_cause(rollback) == RollbackCause::Aborted;
    (has_successors && !is_aborted).then_some(rollback)
}

/// Whether a workload whose pods have fixed content has got a new template since they refused the
/// change.
fn has_new_template(inputs: &RolloutInputs, rollback: &RolledBack) -> bool {
    let since_then = rollback.at.as_second()..=inputs.now.as_second() + Times::CLOCK_SKEW;
    (inputs.template_changed_at).is_some_and(|at| since_then.contains(&at.as_second()))
}

/// Whether checks have refused the content, and all pods are newer than that and have no template.
/// This needs `filesFrom`, since other configs promise that such pods do not end a rollback.
fn has_new_bare_pods(context: &DecisionInput<'_>, head: &Head, rollback: &RolledBack) -> bool {
    let (inputs, rollout) = (context.inputs, rollout_of(context.spec));
    let cause = head.rollout_state.rollback_cause(rollback);
    let was_refused_by_checks = match rollout.strategy {
        Strategy::Quorum => cause == RollbackCause::VotedDown,
        Strategy::Canary => {
            !inputs.defaults.is_inherited(rollback.revision)
                && cause == RollbackCause::RefusedByCanary
        }
        Strategy::Immediate => false,
    };
    let is_bare_successor = |pod: &Pod| {
        pod.health.template.is_none()
            && inputs.replicas.get(&pod.uid).is_some_and(|report| {
                report.state != ReplicaState::Rejected
                    && report.created_at.as_second() >= rollback.at.as_second() - Times::CLOCK_SKEW
            })
    };
    !context.spec.files_from.is_empty()
        && was_refused_by_checks
        && inputs.pods.has_followers()
        && inputs.pods.followers().all(is_bare_successor)
}
