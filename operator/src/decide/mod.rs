//! Decides what to do with a config: a pure function of what was observed.
//!
//! [`decide`] is the only place that chooses the content that pods read. It runs after every change
//! and every restart, and its result depends on its arguments alone.
//!
//! Does not call the API server.

mod archive;
mod bake;
pub mod checks;
pub mod health;
mod inputs_hash;
mod next_head;
pub mod protection;
pub mod restart;
pub mod rollout;
pub mod second_try;
mod second_vote;
pub mod stuck;
mod types;
mod urgency;

use std::borrow::Cow;

use quorate_crds::{
    ActiveRollout, ContentRef, DistributedConfigSpec, HeadMetadata, OnChange, RolledBack, Rollout,
    RolloutState, Strategy, head::Head,
};

use self::{
    restart::RestartOutcome,
    rollout::{RolloutInputs, RolloutOutcome},
};
use crate::store::{Log, LogEntry, ObservedCandidate, ObservedHead, PublishedHead};

pub use archive::good_revisions;
pub use inputs_hash::inputs_hash;
pub use next_head::{NextHead, prunable_revisions};
pub use types::*;
pub(crate) use urgency::is_urgent;

/// Decides on the next action.
#[must_use]
pub fn decide(context: &DecisionInput<'_>) -> Decision {
    let DecisionInput {
        spec,
        observed,
        log,
        ..
    } = context;
    match observed {
        ObservedHead::Foreign { description } => {
            return Action::Block(BlockReason::NameTaken {
                object: "head",
                description: description.clone(),
            })
            .into();
        }
        ObservedHead::Predecessor => return Action::Block(BlockReason::AwaitingPredecessor).into(),
        ObservedHead::Absent | ObservedHead::Owned(_) | ObservedHead::Damaged { .. } => {}
    }
    let published = match observed {
        ObservedHead::Owned(published) => Some(published),
        _ => None,
    };
    let active = published.and_then(|head| Some((head, head.head.rollout_state.rollout.as_ref()?)));
    if spec.suspend {
        return decide_suspended(active).into();
    }
    // The next revision must find that this one is good.
    if let Some(published) = published
        && let Some(action) =
            protection::record_proof(&rollout_of(spec), &published.head, context.inputs)
    {
        return action.into();
    }
    let problems = rollout_of(spec).problems(spec.selects_pods());
    let problems: Vec<String> = problems.iter().map(ToString::to_string).collect();
    let mut decision = match (published, active, &spec.pin) {
        // A pin or contradictory rules end the active rollout before anything else.
        (_, Some((published, active)), pin) if pin.is_some() || !problems.is_empty() => {
            supersede(&published.head, active).into()
        }
        (published, _, Some(pin)) => decide_pinned(pin.revision, published, log).into(),
        _ if !problems.is_empty() => match last_running(context) {
            // Pods that start now must find the content that earlier pods read.
            Some((revision, _)) if published.is_none() => Action::Restore {
                revision,
                reason: RestoreReason::HeadLost,
            }
            .into(),
            _ => Action::Block(BlockReason::RolloutInvalid(problems)).into(),
        },
        (None, _, None) => decide_without_head(context).into(),
        (_, Some((published, active)), None) => decide_active_rollout(context, published, active),
        (Some(published), None, None) => bake::decide(context, published)
            .unwrap_or_else(|| decide_with_head(context, published).into()),
    };
    if needs_strong_reads(context, &decision.action) {
        return Decision {
            action: Action::Relist,
            ..decision
        };
    }
    if let Some(published) = published {
        decision.action = archive::guard(context, &published.head, decision.action);
        if let Some(action) = record_blame(context, &published.head, &decision.action) {
            return action.into();
        }
    }
    match published {
        Some(published) if matches!(decision.action, Action::NoOp(_) | Action::Block(_)) => {
            after_upkeep(context, published, decision)
        }
        _ => decision,
    }
}

/// Whether pods, ConfigReplicas and the log must be listed by quorum before this action.
///
/// Watches may lag, and right after a start they may have shown no pod at all. An action that
/// restores older content could choose the wrong revision. An action that replaces a revision could
/// miss that all pods run it, and not record it as good.
fn needs_strong_reads(context: &DecisionInput<'_>, action: &Action) -> bool {
    let DecisionInput {
        observed,
        log,
        inputs,
        ..
    } = context;
    let replaces_a_revision = matches!(observed, ObservedHead::Owned(_)) || !log.is_empty();
    match action {
        _ if inputs.relisted => false,
        Action::Restore { .. } => true,
        Action::Publish(_) => replaces_a_revision && !inputs.published_is_assessed,
        // These are already based on a listing by quorum, or replace no content.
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

/// Publishes nothing and begins no step. An active rollout is paused, so that its time stands
/// still.
fn decide_suspended(active: Option<(&PublishedHead, &ActiveRollout)>) -> Action {
    match active {
        Some((published, active)) if !active.paused => {
            let rollout = Some(ActiveRollout {
                paused: true,
                ..active.clone()
            });
            Action::UpdateRollout(Box::new(RolloutState {
                rollout,
                ..published.head.rollout_state.clone()
            }))
        }
        _ => Action::NoOp(NoOpReason::Suspended),
    }
}

/// Updates the head's freshness and template, and deletes an unused candidate, before a decision
/// that keeps the content.
fn after_upkeep(
    context: &DecisionInput<'_>,
    published: &PublishedHead,
    decision: Decision,
) -> Decision {
    let rollout_state = &published.head.rollout_state;
    if published.head.freshness != context.spec.freshness.clone().unwrap_or_default()
        || *published.head.template != HeadMetadata::of(context.spec)
    {
        return Decision {
            action: Action::UpdateRollout(Box::new(rollout_state.clone())),
            ..decision
        };
    }
    match context.candidate {
        ObservedCandidate::Owned { version, .. } | ObservedCandidate::Damaged(version)
            if rollout_state.rollout.is_none() =>
        {
            Action::DeleteCandidate(version.clone()).into()
        }
        _ => decision,
    }
}

/// `spec.rollout`, or its default.
#[must_use]
pub fn rollout_of(spec: &DistributedConfigSpec) -> Cow<'_, Rollout> {
    if spec.workload.is_some() {
        return Cow::Owned(spec.rollout.clone().unwrap_or_default().for_workload());
    }
    spec.rollout
        .as_ref()
        .map_or_else(|| Cow::Owned(Rollout::default()), Rollout::with_defaults)
}

fn decide_pinned(revision: i64, published: Option<&PublishedHead>, log: &Log) -> Action {
    if published.is_some_and(|published| {
        published.head.revision == revision || published.head.restored == Some(revision)
    }) {
        Action::NoOp(NoOpReason::Pinned(revision))
    } else if log.contains_key(&revision) {
        Action::Restore {
            revision,
            reason: RestoreReason::Pinned,
        }
    } else {
        Action::Block(BlockReason::PinnedRevisionMissing {
            revision,
            available: log.keys().copied().collect(),
        })
    }
}

/// Pods that start without a head find no files, so content is published at once. If the desired
/// content requires a vote or a canary, the last revision is restored first. It is also restored if
/// its inputs are the desired ones, since pods have it in the form of an earlier version.
fn decide_without_head(context: &DecisionInput<'_>) -> Action {
    let DecisionInput { spec, desired, .. } = context;
    // Transition rules and accidents need published files to compare with.
    let needs_candidate = rollout_of(spec).strategy != Strategy::Immediate
        || spec.holds_accidents()
        || !quorate_resolve::change::transitions(spec).is_empty();
    match (desired, last_running(context)) {
        (Ok(desired), Some((revision, entry)))
            if entry.hash != desired.hash
                && (needs_candidate || desired.is_known_as(&entry.hash, entry.inputs.as_ref())) =>
        {
            Action::Restore {
                revision,
                reason: RestoreReason::HeadLost,
            }
        }
        // This includes the first revision: no pod can be ready before it exists.
        (Ok(desired), _) => Action::Publish(desired.clone()),
        (Err(problems), Some((revision, _))) => Action::Restore {
            revision,
            reason: RestoreReason::InvalidLayers(problems.clone()),
        },
        (Err(problems), None) => Action::Block(BlockReason::Invalid(problems.clone())),
    }
}

/// The log entry to restore after the head was lost: the newest, or the last good one if pods
/// rejected the newest.
fn last_running<'a>(context: &DecisionInput<'a>) -> Option<(i64, &'a LogEntry)> {
    let (&newest, entry) = context.log.last_key_value()?;
    let rollout = rollout_of(context.spec);
    // The pods accepted every revision of the other strategies.
    if rollout.strategy == Strategy::Immediate
        && !rollout::immediate::is_running(&rollout, newest, context.inputs)
        && let Some((&good, entry)) = entry
            .last_good
            .and_then(|good| context.log.get_key_value(&good))
    {
        return Some((good, entry));
    }
    Some((newest, entry))
}

fn decide_with_head(context: &DecisionInput<'_>, published: &PublishedHead) -> Action {
    let (head, rollout_state) = (&published.head, &published.head.rollout_state);
    let desired = match context.desired {
        Ok(desired) => desired,
        // Pods may still reject the content that the layers produced before they became invalid.
        Err(problems) => {
            return match roll_back(context, head) {
                None | Some(Action::Block(_)) => {
                    Action::Block(BlockReason::Invalid(problems.clone()))
                }
                Some(action) => action,
            };
        }
    };
    if desired.is_known_as(&head.hash, head.inputs.as_ref()) {
        return decide_same_content(context, published, desired);
    }
    if let Some(rolled_back) = &rollout_state.rolled_back
        && desired.is_known_as(&rolled_back.hash, rolled_back.inputs.as_ref())
        && context.inputs.control.retry != Some(rolled_back.revision)
        && !second_vote::is_due(context.spec, head.revision, rolled_back, context.inputs)
    {
        let rollout = rollout_of(context.spec);
        let second_try = second_try::due(&rollout, head, rolled_back, context.inputs);
        let workload = context.inputs.workload.as_ref();
        if let Some(state) = workload.and_then(|of| protection::tries_again(head, of)) {
            return Action::UpdateRollout(Box::new(state));
        }
        if second_try.is_some() {
            return Action::UpdateRollout(Box::new(RolloutState {
                rolled_back: None,
                second_try,
                ..rollout_state.clone()
            }));
        }
        // The next version of the operator must recognize the current inputs.
        if desired.inputs.is_some() && desired.inputs != rolled_back.inputs {
            return Action::UpdateRollout(Box::new(RolloutState {
                rolled_back: Some(RolledBack {
                    inputs: desired.inputs.clone(),
                    ..rolled_back.clone()
                }),
                ..rollout_state.clone()
            }));
        }
        return Action::Block(BlockReason::RolledBack(rolled_back.clone()));
    }
    match rollout_of(context.spec).strategy {
        Strategy::Immediate => Action::Publish(desired.clone()),
        // A candidate takes time, in which the pods must not stay on content that has failed.
        Strategy::Quorum | Strategy::Canary => {
            match failure(context, head).map(|why| reject(context, head, why)) {
                None | Some(Action::Block(_)) => propose(context, head, desired),
                Some(action) => action,
            }
        }
    }
}

/// Keeps the published content, which the layers still produce, unless pods reject it.
fn decide_same_content(
    context: &DecisionInput<'_>,
    published: &PublishedHead,
    desired: &Desired,
) -> Action {
    let (head, rollout_state) = (&published.head, &published.head.rollout_state);
    if let Some(action) = roll_back(context, head) {
        return action;
    }
    // The layers no longer produce the content that was rolled back. If it comes back, it may be
    // proposed again.
    if rollout_state
        .rolled_back
        .as_ref()
        .is_some_and(|entry| !desired.is_known_as(&entry.hash, entry.inputs.as_ref()))
    {
        return Action::UpdateRollout(Box::new(RolloutState {
            rolled_back: None,
            ..rollout_state.clone()
        }));
    }
    if desired.is_explained_by(published) {
        Action::NoOp(NoOpReason::Current)
    } else {
        Action::UpdateProvenance(desired.clone())
    }
}

/// Creates a candidate with the desired content, or begins the rollout of the one that exists.
fn propose(context: &DecisionInput<'_>, head: &Head, desired: &Desired) -> Action {
    // The pods that take part are those that exist now. A candidate names its voters already, and
    // the call to vote depends on no pod.
    let has_voters = rollout_of(context.spec).strategy == Strategy::Quorum
        && matches!(context.candidate, ObservedCandidate::Owned { .. });
    if !context.inputs.relisted && !has_voters {
        return Action::Relist;
    }
    let (version, candidate) = match context.candidate {
        ObservedCandidate::Foreign { description } => {
            return Action::Block(BlockReason::NameTaken {
                object: "candidate",
                description: description.clone(),
            });
        }
        ObservedCandidate::Absent => return Action::CreateCandidate(desired.clone()),
        ObservedCandidate::Damaged(version) => return Action::DeleteCandidate(version.clone()),
        ObservedCandidate::Owned { version, head, .. } => (version, head),
    };
    let follows = candidate.previous_hash.as_ref() == Some(&head.hash)
        && candidate.revision > head.rollout_state.highest;
    let proposal = ContentRef {
        uid: version.uid.clone(),
        revision: candidate.revision,
        hash: candidate.hash.clone(),
    };
    match rollout::begin(&rollout_of(context.spec), proposal, context.inputs) {
        Some(active)
            if follows && desired.is_known_as(&candidate.hash, candidate.inputs.as_ref()) =>
        {
            Action::UpdateRollout(Box::new(RolloutState {
                rollout: Some(ActiveRollout {
                    inputs: desired.inputs.clone(),
                    ..active
                }),
                rolled_back: None,
                superseded: head.rollout_state.superseded,
                highest: candidate.revision,
                baking_since: head.rollout_state.baking_since,
                blamed: head.rollout_state.blamed.clone(),
                proven: Vec::new(),
                second_try: second_try::carried_over(head, &candidate.hash),
            }))
        }
        _ => Action::DeleteCandidate(version.clone()),
    }
}

fn decide_active_rollout(
    context: &DecisionInput<'_>,
    published: &PublishedHead,
    active: &ActiveRollout,
) -> Decision {
    let DecisionInput {
        spec,
        desired,
        inputs,
        ..
    } = context;
    let (head, rollout, proposal) = (&published.head, rollout_of(spec), &active.proposal);
    let exists = matches!(
        context.candidate,
        ObservedCandidate::Owned { version, head: candidate, .. }
            if version.uid == proposal.uid && candidate.hash == proposal.hash
    );
    let (is_desired, new_inputs) = match desired {
        Ok(desired) => (
            desired.is_known_as(&proposal.hash, active.inputs.as_ref()),
            desired
                .inputs
                .clone()
                .filter(|_| desired.inputs != active.inputs),
        ),
        Err(_) => (true, None),
    };
    // A return to the published content takes the change back, so it never waits.
    let has_successor = !is_desired
        && rollout.on_change == Some(OnChange::Finish)
        && desired
            .as_ref()
            .is_ok_and(|new| !new.is_known_as(&head.hash, head.inputs.as_ref()));
    if !exists || !(is_desired || has_successor) || !rollout::is_plan_of(&active.plan, &rollout) {
        return supersede(head, active).into();
    }
    let update = |rollout, rolled_back| {
        Action::UpdateRollout(Box::new(RolloutState {
            rollout,
            rolled_back,
            ..head.rollout_state.clone()
        }))
    };
    let (outcome, mut progress) = rollout::evaluate(&rollout, active, inputs);
    if has_successor {
        progress.message += "; newer content waits for the end of this rollout, or for `abort`";
    }
    let action = match outcome {
        // The next version of the operator must recognize the current inputs.
        _ if is_desired && new_inputs.is_some() => {
            let recorded = ActiveRollout {
                inputs: new_inputs,
                ..active.clone()
            };
            update(Some(recorded), None)
        }
        RolloutOutcome::Wait => Action::NoOp(NoOpReason::Progressing),
        _ if !inputs.relisted => Action::Relist,
        RolloutOutcome::Update(next) => update(Some(next), None),
        RolloutOutcome::Accept => Action::PublishCandidate,
        RolloutOutcome::RollBack(reason) | RolloutOutcome::TimeOut(reason) => {
            let (revision, hash) = (proposal.revision, proposal.hash.clone());
            update(
                None,
                Some(RolledBack {
                    revision,
                    hash,
                    inputs: active.inputs.clone(),
                    reason,
                    at: inputs.now,
                }),
            )
        }
    };
    Decision {
        action,
        progress: Some(progress),
        problems: context.desired.as_ref().err().cloned(),
    }
}

/// Ends the rollout of a candidate that newer content, other rules or a pin replaced, or that is
/// gone.
fn supersede(head: &Head, active: &ActiveRollout) -> Action {
    let superseded = Some(active.proposal.revision);
    Action::UpdateRollout(Box::new(RolloutState {
        rollout: None,
        superseded,
        ..head.rollout_state.clone()
    }))
}

/// Restores the last good content if too many pods reject the published revision. Returns `None` if
/// they do not.
fn roll_back(context: &DecisionInput<'_>, head: &Head) -> Option<Action> {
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
fn failure(context: &DecisionInput<'_>, head: &Head) -> Option<String> {
    let (rollout, last_good) = (rollout_of(context.spec), restorable(head, context.log));
    let may_go_back = last_good.is_some() && obstacle(context, head).is_none();
    rollout::immediate::rejection(&rollout, head, last_good.is_some(), context.inputs)
        .or_else(|| collapse(&rollout, head, context.inputs).filter(|_| may_go_back))
}

/// Why pods take a revision back that does not bake: its restart cannot succeed, or a `podsReady`
/// gate has seen grave failures.
fn collapse(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<String> {
    let is_chosen = head.restored.is_some() || inputs.control.force_promote == Some(head.revision);
    if is_chosen || second_try::is_excused(head) {
        return None;
    }
    let finding = health::of_head(rollout, head, inputs);
    let blame = finding.blame()?;
    match rollout.health_gate() {
        Some(gate) if finding.is_grave() => Some(format!("gate {}: {blame}", gate.name)),
        _ => (inputs.restarts == RestartOutcome::Unfinished && finding.cannot_start())
            .then_some(blame),
    }
}

/// Why the last good content of a protected workload must not be restored.
fn obstacle(context: &DecisionInput<'_>, head: &Head) -> Option<&'static str> {
    let code = &context.inputs.workload.as_ref()?.template.code;
    let good = context.log.get(&restorable(head, context.log)?)?;
    protection::proof(head, &good.hash, code)
        .is_none()
        .then_some(
            "the containers or volumes changed too, and the last good content may not suit them: \
         correct the release, or take all of it back by `helm rollback` or `kubectl rollout undo`",
        )
}

/// Records in the head that pods have failed with its revision, since they and their history may be
/// gone when the next revision needs to know. An action that replaces the revision comes first.
fn record_blame(context: &DecisionInput<'_>, head: &Head, action: &Action) -> Option<Action> {
    let stays = matches!(
        action,
        Action::NoOp(_) | Action::Block(_) | Action::CreateCandidate(_)
    );
    // Content of a protected workload is good only by its proof.
    if !stays || head.rollout_state.blamed.is_some() || context.spec.workload.is_some() {
        return None;
    }
    let finding = health::of_head(&rollout_of(context.spec), head, context.inputs);
    // New pods may also have a new image, which older content need not suit, so their crashes mark
    // a change and never roll it back. A bake time has a verdict of its own.
    let is_change = head.previous_hash.is_some()
        && head.restored.is_none()
        && head.rollout_state.baking_since.is_none();
    let blame = finding
        .blame()
        .or_else(|| finding.failed_starts().filter(|_| is_change))?;
    Some(Action::UpdateRollout(Box::new(RolloutState {
        blamed: Some(blame),
        ..head.rollout_state.clone()
    })))
}

/// The newest archived good revision, if its content differs from the published one.
fn restorable(head: &Head, log: &Log) -> Option<i64> {
    let good = good_revisions(head.last_good?, log).next();
    good.filter(|good| log.get(good).is_some_and(|entry| entry.hash != head.hash))
}

/// Replaces the published revision by the last good content.
fn reject(context: &DecisionInput<'_>, head: &Head, reason: String) -> Action {
    if let Some(obstacle) = obstacle(context, head) {
        return Action::Block(BlockReason::Kept(format!("{reason}; {obstacle}")));
    }
    match restorable(head, context.log) {
        _ if !context.inputs.relisted => Action::Relist,
        Some(revision) => Action::Restore {
            revision,
            reason: RestoreReason::Rejected(reason),
        },
        None => Action::Block(BlockReason::NoGoodRevision(reason)),
    }
}

#[cfg(test)]
mod tests;
