//! The rules for a config that a person, another object or its own spec keeps from going on.

use quorate_crds::{ActiveRollout, DistributedConfigSpec, RolloutState};
use quorate_resolve::{ProblemKind, Problems};

use super::{decide_content, without_head::last_running};
use crate::{
    decide::{
        facts::{
            Action, BlockReason, Decision, DecisionInput, Extent, NoOpReason, RestoreReason, Rule,
            rollout_of,
        },
        verdict::Case,
    },
    observed::ObservedHead,
};

pub(super) fn name_taken(context: &DecisionInput<'_>) -> Option<Action> {
    let reason = match context.observed {
        ObservedHead::Foreign { description } => BlockReason::NameTaken {
            object: "head",
            description: description.clone(),
        },
        ObservedHead::Predecessor => BlockReason::AwaitingPredecessor,
        ObservedHead::Absent | ObservedHead::Owned(_) | ObservedHead::Damaged { .. } => {
            return None;
        }
    };
    Some(Action::Block(reason))
}

/// Publishes nothing and begins no step. An active rollout is paused, so that its time stands
/// still.
pub(super) fn suspended(context: &DecisionInput<'_>) -> Option<Action> {
    if !context.spec.suspend {
        return None;
    }
    let Some((head, active)) = context.active().filter(|(_, active)| !active.paused) else {
        return Some(Action::NoOp(NoOpReason::Suspended));
    };
    let rollout = Some(ActiveRollout {
        paused: true,
        ..active.clone()
    });
    Some(Action::UpdateRollout(Box::new(RolloutState {
        rollout,
        ..head.rollout_state.clone()
    })))
}

/// Lets independent values reach a pinned config. The decision is made as if there were no pin, and
/// as if the history began with the revision that the pin has restored.
pub(super) fn behind_pin(context: &DecisionInput<'_>) -> Option<Decision> {
    let pin = context.head()?.applied_pin(context.spec)?;
    let desired = context.desired.as_ref().ok();
    let partial = desired.filter(|desired| desired.extent != Extent::Whole);
    let mut decision = decide_content(&DecisionInput {
        spec: &DistributedConfigSpec {
            pin: None,
            ..context.spec.clone()
        },
        log: &context.log.clone().split_off(&pin.restored_as),
        desired: &partial.cloned().ok_or(Problems(Vec::new())),
        ..context.clone()
    });
    decision.problems = None;
    let has_nothing_to_bring = matches!(
        decision.action,
        Action::NoOp(NoOpReason::Current)
            | Action::Block(BlockReason::Invalid(_) | BlockReason::RolloutInvalid(_))
    );
    if has_nothing_to_bring {
        decision.overrule(Rule::Pinned, Action::NoOp(NoOpReason::Pinned(pin.revision)));
    }
    Some(decision)
}

/// Blocks a config whose workload the operator does not look at, for example because protection is
/// off. The operator then sees no pod, and a bake time that ran out would pass or fail a change
/// without evidence.
pub(super) fn protection_refused(context: &DecisionInput<'_>) -> Option<Action> {
    let problems = context.desired.as_ref().err()?;
    let is_unseen = context.spec.workload.is_some() && context.inputs.workload.is_none();
    let is_refusal = (problems.0.iter()).any(|problem| problem.kind == ProblemKind::SourceInvalid);
    (is_unseen && is_refusal && context.head().is_some())
        .then(|| Action::Block(BlockReason::Invalid(problems.clone())))
}

pub(super) fn pinned(context: &DecisionInput<'_>) -> Option<Action> {
    let revision = context.spec.pin.as_ref()?.revision;
    let is_published = context
        .head()
        .is_some_and(|head| head.revision == revision || head.restored == Some(revision));
    Some(if is_published {
        Action::NoOp(NoOpReason::Pinned(revision))
    } else if context.log.contains_key(&revision) {
        let reason = RestoreReason::Pinned;
        Action::Restore { revision, reason }
    } else {
        Action::Block(BlockReason::PinnedRevisionMissing {
            revision,
            available: context.log.keys().copied().collect(),
        })
    })
}

pub(super) fn undone(context: &DecisionInput<'_>) -> Option<Action> {
    Case::new(context, context.head()?).undo()
}

pub(super) fn rollout_invalid(context: &DecisionInput<'_>) -> Option<Action> {
    let problems = problems_of_rollout(context.spec);
    if problems.is_empty() {
        return None;
    }
    // If the published Secret is lost, new pods would find no files. So the content that earlier
    // pods have read is restored, even though the rules are invalid.
    if context.head().is_none()
        && let Some((revision, _)) = last_running(context)
    {
        let reason = RestoreReason::HeadLost;
        return Some(Action::Restore { revision, reason });
    }
    Some(Action::Block(BlockReason::RolloutInvalid(problems)))
}

/// What is contradictory in `spec.rollout`.
pub(super) fn problems_of_rollout(spec: &DistributedConfigSpec) -> Vec<String> {
    let problems = rollout_of(spec).problems(spec.selects_pods());
    problems.iter().map(ToString::to_string).collect()
}
