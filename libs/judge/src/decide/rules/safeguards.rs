//! The rules that may put another action before the one that the content asks for.

use quorate_crds::{HeadMetadata, head::Head};

use crate::{
    decide::{
        facts::{Action, Decision, DecisionInput, Rule},
        rollout::passed,
        verdict::{Case, archive, fallback},
    },
    observed::ObservedCandidate,
};

/// Returns the decision that is safe now. The upkeep at the end comes only before a decision that
/// writes nothing.
pub(super) fn apply(context: &DecisionInput<'_>, mut decision: Decision) -> Decision {
    if needs_consistent_read(context, &decision.action) {
        decision.action = Action::Relist;
        return decision;
    }
    let Some(head) = context.head() else {
        return decision;
    };
    if let Some(wait) = archive::wait(context, head, &decision.action) {
        decision.overrule(Rule::HistoryIncomplete, wait);
    }
    if let Some(action) = Case::new(context, head).record_blame(&decision.action) {
        return action.by(Rule::BlameRecorded);
    }
    if !decision.action.writes_nothing() {
        return decision;
    }
    if let Some(action) = fallback::advance(context, head) {
        decision.overrule(Rule::FallbackAdvances, action);
    } else if has_outdated_metadata(context, head) {
        decision.overrule(Rule::MetadataChanged, rewrite(head));
    } else if let Some(action) = delete_unused_candidate(context, head) {
        return action.by(Rule::CandidateUnused);
    }
    decision
}

/// Any write of the published Secret ends a trial that has passed, but only a config that waits for
/// that trial is worth a write.
pub(super) fn end_awaited_trial(context: &DecisionInput<'_>, mut decision: Decision) -> Decision {
    let inputs = context.inputs;
    if let Some(head) = context.head()
        && decision.action.writes_nothing()
        && inputs.has_awaited_trial
        && passed::passes(context.spec, head, inputs)
    {
        decision.overrule(Rule::AwaitedTrialPassed, rewrite(head).if_relisted(inputs));
    }
    decision
}

fn rewrite(head: &Head) -> Action {
    Action::UpdateRollout(Box::new(head.rollout_state.clone()))
}

/// Whether this action needs a consistent read of pods, ConfigReplicas and the history.
///
/// Watches may lag, and right after a start they may have shown no pod at all. An action that
/// restores older content could then choose the wrong revision. An action that replaces a revision
/// could miss that all pods run the revision, and so fail to record it as good.
pub(super) fn needs_consistent_read(context: &DecisionInput<'_>, action: &Action) -> bool {
    let inputs = context.inputs;
    let replaces_a_revision = context.head().is_some() || !context.log.is_empty();
    match action {
        _ if inputs.relisted => false,
        Action::Restore { .. } => true,
        Action::Publish(_) => replaces_a_revision && !inputs.published_is_assessed,
        // These actions are already based on a consistent read, or replace no content.
        Action::PublishCandidate
        | Action::UpdateProvenance(_)
        | Action::CreateCandidate(_)
        | Action::UpdateRollout(_)
        | Action::DeleteCandidate(_)
        | Action::NoOp(_)
        | Action::Block(_)
        | Action::Relist => false,
    }
}

fn has_outdated_metadata(context: &DecisionInput<'_>, head: &Head) -> bool {
    head.freshness != context.spec.freshness.clone().unwrap_or_default()
        || *head.template != HeadMetadata::of(context.spec)
}

/// A rejected candidate stays, so that people can read what has failed. A candidate that the pods
/// of a release may need stays too.
fn delete_unused_candidate(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    let state = &head.rollout_state;
    let is_kept = |revision: i64| {
        let mut releases = state.health.releases.values();
        state
            .rolled_back
            .iter()
            .any(|last| last.revision == revision)
            || releases.any(|release| release.current.keeps.contains(&revision))
    };
    match context.candidate {
        ObservedCandidate::Owned { head, .. } if is_kept(head.revision) => None,
        ObservedCandidate::Owned { version, .. } | ObservedCandidate::Damaged(version)
            if state.rollout.is_none() =>
        {
            Some(Action::DeleteCandidate(version.clone()))
        }
        _ => None,
    }
}
