//! Decides whether pods take a revision back, and which one they get instead.
//!
//! Guarantees that a later change does not hide an earlier one: a revision stays under watch beside
//! a candidate, and a late failure goes back to content that has passed its own watch.

use quorate_crds::{ActiveRollout, RolledBack, Rollout, RolloutState, head::Head};

use super::{
    Action, BlockReason, DecisionInput, RestoreReason, fallback, good_revisions,
    health::{self, Finding, WATCH},
    protection,
    restart::RestartOutcome,
    rollout::{self, RolloutInputs},
    rollout_of,
    second_try::{self, Rollback},
};
use crate::store::Log;

/// Restores good content if too many pods reject the published revision, or fail with it. Returns
/// `None` if they do not.
pub(super) fn roll_back(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
    let DecisionInput { spec, inputs, .. } = context;
    let reason = match &inputs.restarts {
        RestartOutcome::Failed(workload) if head.restored.is_none() => {
            let deadline = rollout_of(spec).progress_deadline();
            format!("{workload} was not available within {deadline} of its restart's last progress")
        }
        RestartOutcome::Rejected(reason) => reason.clone(),
        _ => failure(context, head)?,
    };
    Some(reject(context, head, reason))
}

/// Why the pods that follow the head cannot stay on its revision.
pub(super) fn failure(context: &DecisionInput<'_>, head: &Head) -> Option<String> {
    let (rollout, last_good) = (rollout_of(context.spec), restorable(head, context.log));
    rollout::immediate::rejection(&rollout, head, last_good.is_some(), context.inputs)
        .or_else(|| collapse(context, head))
}

/// Why the health of pods takes a revision back that does not bake, if there is a way back: the
/// gate has seen grave failures under its watch, or a restart cannot succeed.
pub(super) fn collapse(context: &DecisionInput<'_>, head: &Head) -> Option<String> {
    let (rollout, inputs) = (rollout_of(context.spec), context.inputs);
    let is_chosen = head.restored.is_some() || inputs.control.force_promote == Some(head.revision);
    let is_restarting = inputs.restarts == RestartOutcome::Unfinished;
    if is_chosen
        || rollout.health_gate().is_none() && !is_restarting
        || restorable(head, context.log).is_none()
        || obstacle(context, head).is_some()
    {
        return None;
    }
    let finding = health::of_head(&rollout, head, inputs);
    if second_try::excuses(head, &finding) {
        return None;
    }
    let of_gate = rollout.health_gate().and_then(|gate| {
        let is_watched = inputs.now.as_second() < finding.window_end();
        let suspicion = || fallback::suspicion(head, inputs).filter(|_| is_watched);
        let blame = grave(&finding, inputs).or_else(suspicion)?;
        Some(format!("gate {}: {blame}", gate.name))
    });
    of_gate.or_else(|| (finding.blame()).filter(|_| is_restarting && finding.cannot_start()))
}

/// Describes grave failures, unless an operator that was away finds them long after the watch.
fn grave(finding: &Finding<'_>, inputs: &RolloutInputs) -> Option<String> {
    let is_recent = !inputs.pinned.is_empty()
        || inputs.now.as_second() < finding.window_end().saturating_add(WATCH);
    finding.blame().filter(|_| is_recent && finding.is_grave())
}

/// Why the last good content of a protected workload must not be restored.
fn obstacle(context: &DecisionInput<'_>, head: &Head) -> Option<&'static str> {
    let good = restorable(head, context.log)?;
    (!suits(good, head, context.log, context.inputs)).then_some(
        "the containers or volumes changed too, and the last good content may not suit them: \
         correct the release, or take all of it back by `helm rollback` or `kubectl rollout undo`",
    )
}

/// Whether the present code of a protected workload has worked with a revision.
fn suits(revision: i64, head: &Head, log: &Log, inputs: &RolloutInputs) -> bool {
    let known = inputs.workload.as_ref().zip(log.get(&revision));
    known
        .is_none_or(|(of, entry)| protection::proof(head, &entry.hash, &of.template.code).is_some())
}

/// Records in the head that pods have failed with its revision, since they and their history may be
/// gone when the next revision needs to know. An action that replaces the revision comes first.
pub(super) fn record_blame(
    context: &DecisionInput<'_>,
    head: &Head,
    action: &Action,
) -> Option<Action> {
    let (state, inputs, rollout) = (
        &head.rollout_state,
        context.inputs,
        rollout_of(context.spec),
    );
    let stays = matches!(
        action,
        Action::NoOp(_) | Action::Block(_) | Action::CreateCandidate(_)
    );
    // Content of a protected workload is good only by its proof.
    if !stays || state.blamed.is_some() || context.spec.workload.is_some() {
        return None;
    }
    let finding = health::of_head(&rollout, head, inputs);
    let blame = match rollout.health_gate() {
        // The candidate may be the cause, which the next seconds show.
        Some(_) if state.rollout.is_some() => return None,
        Some(_) if second_try::excuses(head, &finding) => None,
        Some(_) if state.baking_since.is_none() => grave(&finding, inputs),
        _ => finding.blame(),
    };
    // New pods may also have a new image, which older content need not suit, so their crashes mark
    // a change and never roll it back. A bake time has a verdict of its own.
    let is_change =
        head.previous_hash.is_some() && head.restored.is_none() && state.baking_since.is_none();
    let blame = blame
        .or_else(|| fallback::suspicion(head, inputs))
        .or_else(|| finding.failed_starts().filter(|_| is_change))?;
    Some(Action::UpdateRollout(Box::new(RolloutState {
        blamed: Some(blame),
        ..state.clone()
    })))
}

/// The newest archived good revision, if its content differs from the published one.
fn restorable(head: &Head, log: &Log) -> Option<i64> {
    let good = good_revisions(head.last_good?, log).next();
    good.filter(|good| log.get(good).is_some_and(|entry| entry.hash != head.hash))
}

/// Whether a revision has been published for as long as the watch. The first one is no change, and
/// restored content is as old as its source.
fn has_passed(revision: i64, log: &Log, inputs: &RolloutInputs) -> bool {
    log.get(&revision).is_none_or(|entry| {
        let source = entry.restored.filter(|source| *source < revision);
        revision == 1
            || inputs.seconds_since(entry.time) >= WATCH.cast_unsigned()
            || source.is_some_and(|source| has_passed(source, log, inputs))
    })
}

/// The revisions that a rollback may restore: the newest good one and, if that is still under the
/// gate's watch, the newest that has passed it.
pub(super) fn choices(
    rollout: &Rollout,
    head: &Head,
    log: &Log,
    inputs: &RolloutInputs,
) -> Vec<i64> {
    let Some(newest) = restorable(head, log) else {
        return Vec::new();
    };
    let hash = |revision: i64| log.get(&revision).map(|entry| &entry.hash);
    let passed = good_revisions(newest, log).find(|good| has_passed(*good, log, inputs));
    let passed = passed.filter(|passed| {
        rollout.health_gate().is_some()
            && ![hash(newest), Some(&head.hash)].contains(&hash(*passed))
            && suits(*passed, head, log, inputs)
    });
    [newest].into_iter().chain(passed).collect()
}

/// Replaces the published revision by good content.
pub(super) fn reject(context: &DecisionInput<'_>, head: &Head, reason: String) -> Action {
    if let Some(obstacle) = obstacle(context, head) {
        return Action::Block(BlockReason::Kept(format!("{reason}; {obstacle}")));
    }
    let (rollout, inputs) = (rollout_of(context.spec), context.inputs);
    let choices = choices(&rollout, head, context.log, inputs);
    // A rejection, or a failure in the bake time, points at the last change. A later failure may
    // be the work of any change that is still under watch.
    let is_late = head.rollout_state.baking_since.is_none()
        && collapse(context, head).is_some_and(|own| own == reason);
    match if is_late {
        choices.last()
    } else {
        choices.first()
    } {
        _ if !inputs.relisted => Action::Relist,
        Some(&revision) => Action::Restore {
            revision,
            reason: RestoreReason::Rejected(reason),
        },
        None => Action::Block(BlockReason::NoGoodRevision(reason)),
    }
}

/// Ends the rollout of a candidate that has failed.
pub(super) fn reject_candidate(
    context: &DecisionInput<'_>,
    head: &Head,
    active: &ActiveRollout,
    reason: String,
) -> Action {
    let (rollout, inputs) = (&rollout_of(context.spec), context.inputs);
    if !inputs.relisted {
        return Action::Relist;
    }
    let mut state = RolloutState {
        rollout: None,
        ..head.rollout_state.clone()
    };
    let rollback = Rollback {
        rollout,
        finding: &rollout::findings_of_step(rollout, active, inputs),
        inputs,
        alternative: None,
    };
    let rolled_back = RolledBack {
        revision: active.proposal.revision,
        hash: active.proposal.hash.clone(),
        inputs: active.inputs.clone(),
        reason,
        at: inputs.now,
    };
    rollback.record(&mut state, rolled_back);
    Action::UpdateRollout(Box::new(state))
}
