//! Gives rejected content another try when pods are replaced that tell nothing of a release.
//!
//! Pods with fixed content give no verdict after their start, and bare pods have no template. Their
//! successors could never get content that only the predecessors have refused. So the replacement
//! itself ends the rollback, and the checks of the successors judge the content before any
//! application sees it.

use quorate_crds::{ReplicaState, ReturnReason, RollbackCause, RolledBack, Strategy, head::Head};

use crate::{
    decide::{
        facts::{DecisionInput, RolloutInputs, Times, rollout_of},
        rejected_changes::{Comeback, Occasion, may_return},
    },
    observed::Pod,
};

/// The rollback that ends because the pods which caused it have successors, and its return.
pub(super) fn outdated_rollback<'a>(
    context: &DecisionInput<'a>,
    head: &'a Head,
) -> Option<(&'a RolledBack, Comeback<'a>)> {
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
    let reason = ReturnReason::PodsReplaced;
    let published = head.revision;
    let of_bare_pods =
        has_new_bare_pods(context, head, rollback).then_some(Occasion::NewBarePods { published });
    let mut occasions = new_template(inputs).into_iter().chain(of_bare_pods);
    let occasion =
        occasions.find(|occasion| may_return(&head.rollout_state, rollback, reason, *occasion))?;
    Some((rollback, Comeback::on(occasion, reason, inputs)))
}

/// The last new template of a workload whose pods have fixed content, and have refused the change.
fn new_template(inputs: &RolloutInputs) -> Option<Occasion<'static>> {
    let at = inputs.template_changed_at?;
    let is_past = at.as_second() <= inputs.now.as_second() + Times::CLOCK_SKEW;
    is_past.then_some(Occasion::NewTemplate(at))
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
