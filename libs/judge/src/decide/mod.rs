//! Decides what to do with a config: a pure function of what was observed.
//!
//! [`decide`] chooses what is published, in these steps. The first step that has an action ends the
//! decision.
//!
//! 1. Records that lag behind the sources are brought up to date. So are those of the workloads'
//!    pod specs, and of the content that came with a new pod spec ([`releases`]). A foreign Secret
//!    in place of the published Secret, or `spec.suspend`, blocks everything else.
//! 2. A protected workload's release begins or ends its trial, and what pods have shown of the
//!    published content is recorded for later rollbacks.
//! 3. A pin or invalid rules end an active rollout.
//! 4. A candidate goes on by its strategy, or a published revision by its bake time.
//! 5. A verdict against the published revision gets its remedy.
//! 6. The desired content is published, proposed, or held because it was rolled back.
//!
//! For a protected workload, [`sources`] first says which content is desired, and admission asks
//! the same question for each new version of the pod template. [`plan`] then brings that content to
//! the workload.
//!
//! For a config with an independent source, [`independent`] says which of its changes are desired.
//!
//! The decision runs after every change and every restart, and depends on its arguments alone.
//! docs/design/architecture.md lists the modules below, whose imports run one way.

pub mod delivery;
pub mod facts;
pub mod independent;
mod next_head;
pub mod plan;
pub mod pods;
mod preliminary;
pub mod rejected_changes;
pub mod releases;
pub mod rollout;

pub mod sources;
mod urgency;
pub mod verdict;

use quorate_crds::{
    ActiveRollout, AppliedPin, ContentRef, DistributedConfigSpec, Doubt, HeadMetadata, OnChange,
    ReturnReason, RollbackCause, RolledBack, RolloutState, Strategy, head::Head,
};
use quorate_resolve::{ProblemKind, Problems};

use self::{
    facts::{Extent, RolloutInputs, Verdict},
    rejected_changes::{Comeback, RejectedChanges},
    rollout::{RolloutOutcome, bake, passed, records::Confirmation},
    verdict::{
        Case, archive, comparisons, fallback, gates_after_rollback, good, offers,
        rejected::{self, Rollback},
        returns,
    },
};
use crate::observed::{Log, LogEntry, ObservedCandidate, ObservedHead, PublishedHead};

pub use facts::{
    Action, ApplyOutcome, BlockReason, Decision, DecisionInput, Desired, NoOpReason, RestoreReason,
    inputs_hash, provenance_hash, rollout_of, secrets_hash,
};
pub use next_head::{NextHead, prunable_revisions};
pub use urgency::is_urgent;
pub use verdict::good::good_revisions;

/// Applies what the published Secret records to the pods as they were listed: their usual exits,
/// their roles in a release, their lost nodes and their standbys.
/// Decisions and the status both need the result.
pub fn interpret(inputs: &mut RolloutInputs, spec: &DistributedConfigSpec, head: Option<&Head>) {
    if let Some(head) = head {
        pods::usual_exits::excuse(inputs, &rollout_of(spec), head);
        releases::roles::assign(inputs, &rollout_of(spec), head);
    }
    pods::absences::set_aside(inputs, head);
    let standbys = head.and_then(|head| head.rollout_state.health.standbys);
    pods::standbys::set_aside(inputs, standbys);
}

/// Decides on the next action. Every action on the published Secret comes from here.
#[must_use]
pub fn decide(context: &DecisionInput<'_>) -> Decision {
    let ObservedHead::Owned(PublishedHead { head, .. }) = context.observed else {
        return decide_content(context);
    };
    if let Some(action) = preliminary::action(context, head) {
        return action.into();
    }
    if let Some(action) = releases::advance(context, head) {
        return action.into();
    }
    let mut decision = decide_content(context);
    // Any write of the published Secret ends a trial that has passed, but only a config that waits
    // for that trial is worth a write.
    let writes_nothing = matches!(decision.action, Action::NoOp(_) | Action::Block(_));
    let inputs = context.inputs;
    if writes_nothing && inputs.has_awaited_trial && passed::passes(context.spec, head, inputs) {
        decision.action = if inputs.relisted {
            Action::UpdateRollout(Box::new(head.rollout_state.clone()))
        } else {
            Action::Relist
        };
    }
    decision
}

fn decide_content(context: &DecisionInput<'_>) -> Decision {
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
    if let Some(pin) = published.and_then(|published| published.head.applied_pin(spec)) {
        return decide_behind_pin(context, pin);
    }
    if let Some(problems) = refusal_to_protect(context).filter(|_| published.is_some()) {
        return Action::Block(BlockReason::Invalid(problems.clone())).into();
    }
    if let Some(published) = published.filter(|_| spec.workload.is_some() && spec.pin.is_none())
        && let case = Case::new(context, &published.head)
        && let Some(action) = (case.undo())
            .or_else(|| case.advance_release())
            .or_else(|| case.note_baseline())
        && let action = archive::guard(context, &published.head, action)
        && !matches!(action, Action::Block(_))
    {
        return if needs_strong_reads(context, &action) {
            Action::Relist
        } else {
            action
        }
        .into();
    }
    // The next revision needs to know whether the published revision is good to roll back to. So a
    // successful start is recorded before anything can replace the published revision.
    if let Some(published) = published
        && let Some(action) = good::record_proof(&rollout_of(spec), &published.head, context.inputs)
            .or_else(|| fallback::record_start(context, &published.head))
    {
        return action.into();
    }
    if let Some(published) = published.filter(|_| spec.pin.is_none())
        && let Some(state) = rejected::try_with_new_code(context, &published.head)
    {
        return Action::UpdateRollout(Box::new(state)).into();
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
            // The published Secret is lost, and new pods would find no files. So the content that
            // earlier pods have read is restored, even though the rules are invalid.
            Some((revision, _)) if published.is_none() => Action::Restore {
                revision,
                reason: RestoreReason::HeadLost,
            }
            .into(),
            _ => Action::Block(BlockReason::RolloutInvalid(problems)).into(),
        },
        (None, _, None) => decide_without_head(context).into(),
        (_, Some((published, active)), None) => decide_active_rollout(context, published, active),
        (Some(published), None, None) => bake::decide(context, published).unwrap_or_else(|| {
            let case = Case::new(context, &published.head);
            let decision = comparisons::observe(&case, decide_with_head(context, published));
            case.with_gates_at_rest(gates_after_rollback::ask(&case, decision))
        }),
    };
    if needs_strong_reads(context, &decision.action) {
        return Decision {
            action: Action::Relist,
            ..decision
        };
    }
    if let Some(published) = published {
        decision.action = archive::guard(context, &published.head, decision.action);
        if let Some(action) = Case::new(context, &published.head).record_blame(&decision.action) {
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

/// Why the operator does not look at a config's workload, for example because protection is off.
/// The operator then sees no pod, and a bake time that ran out would pass or fail a change without
/// evidence. So the caller blocks the config.
fn refusal_to_protect<'a>(context: &DecisionInput<'a>) -> Option<&'a Problems> {
    let is_unseen = context.spec.workload.is_some() && context.inputs.workload.is_none();
    let problems = context.desired.as_ref().err().filter(|_| is_unseen)?;
    let is_refusal = (problems.0.iter()).any(|problem| problem.kind == ProblemKind::SourceInvalid);
    is_refusal.then_some(problems)
}

/// Whether this action needs a consistent read of pods, ConfigReplicas and the history.
///
/// Watches may lag, and right after a start they may have shown no pod at all. An action that
/// restores older content could then choose the wrong revision. An action that replaces a revision
/// could miss that all pods run the revision, and so fail to record it as good.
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

/// Does the upkeep that comes before a decision which keeps the content: it moves pods to or from
/// older files, updates the freshness and template of the published Secret, and deletes an unused
/// candidate. A rejected candidate stays, so that people can read what has failed. A candidate that
/// the pods of a release may need stays too.
fn after_upkeep(
    context: &DecisionInput<'_>,
    published: &PublishedHead,
    decision: Decision,
) -> Decision {
    let rollout_state = &published.head.rollout_state;
    if let Some(action) = fallback::advance(context, &published.head) {
        return Decision { action, ..decision };
    }
    if published.head.freshness != context.spec.freshness.clone().unwrap_or_default()
        || *published.head.template != HeadMetadata::of(context.spec)
    {
        return Decision {
            action: Action::UpdateRollout(Box::new(rollout_state.clone())),
            ..decision
        };
    }
    let rejected = rollout_state.rolled_back.as_ref();
    let mut releases = rollout_state.health.releases.values();
    match context.candidate {
        ObservedCandidate::Owned { head, .. }
            if rejected.is_some_and(|rejected| rejected.revision == head.revision)
                || releases.any(|release| release.current.keeps.contains(&head.revision)) =>
        {
            decision
        }
        ObservedCandidate::Owned { version, .. } | ObservedCandidate::Damaged(version)
            if rollout_state.rollout.is_none() =>
        {
            Action::DeleteCandidate(version.clone()).into()
        }
        _ => decision,
    }
}

/// Lets independent values reach a pinned config. The decision is made as if there were no pin, and
/// as if the history began with the revision that the pin has restored.
fn decide_behind_pin(context: &DecisionInput<'_>, pin: &AppliedPin) -> Decision {
    let partial = context
        .desired
        .as_ref()
        .ok()
        .filter(|desired| desired.extent != Extent::Whole);
    let decision = decide_content(&DecisionInput {
        spec: &DistributedConfigSpec {
            pin: None,
            ..context.spec.clone()
        },
        log: &context.log.clone().split_off(&pin.restored_as),
        desired: &partial.cloned().ok_or(Problems(Vec::new())),
        ..context.clone()
    });
    let action = match decision.action {
        Action::NoOp(NoOpReason::Current)
        | Action::Block(BlockReason::Invalid(_) | BlockReason::RolloutInvalid(_)) => {
            Action::NoOp(NoOpReason::Pinned(pin.revision))
        }
        action => action,
    };
    Decision {
        action,
        problems: None,
        progress: decision.progress,
    }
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

/// Pods that start without a published Secret find no files, so content is published at once. If
/// the desired content needs a vote or a canary, the last revision is restored first. The last
/// revision is also restored if it has the desired inputs, because the pods then have the same
/// content as an earlier version of the operator has rendered it.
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
        // The first revision skips its trial too, because no pod can be ready before it exists.
        (Ok(desired), _) => Action::Publish(desired.clone()),
        (Err(problems), Some((revision, _))) => Action::Restore {
            revision,
            reason: RestoreReason::InvalidLayers(problems.clone()),
        },
        (Err(problems), None) => Action::Block(BlockReason::Invalid(problems.clone())),
    }
}

/// The revision to restore after the published Secret was lost. This is the newest revision of the
/// history, or the last good revision if pods have rejected the newest.
fn last_running<'a>(context: &DecisionInput<'a>) -> Option<(i64, &'a LogEntry)> {
    let (&newest, entry) = context.log.last_key_value()?;
    let rollout = rollout_of(context.spec);
    // Only Immediate needs this check. Under the other strategies, pods have accepted each revision
    // before its publication.
    if rollout.strategy == Strategy::Immediate
        && !good::is_running(&rollout, newest, context.inputs)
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
    let case = Case::new(context, head);
    let take_back = || {
        let action = case.verdict().map(|verdict| case.act_on(verdict));
        action.filter(|action| !matches!(action, Action::Block(_)))
    };
    let desired = match context.desired {
        Ok(desired) => desired,
        // Invalid layers must not keep the pods on a published revision that fails, so a rollback
        // comes before the report of the invalid layers.
        Err(problems) => {
            return take_back()
                .unwrap_or_else(|| Action::Block(BlockReason::Invalid(problems.clone())));
        }
    };
    if desired.is_known_as(&head.hash, head.inputs.as_ref()) {
        return decide_same_content(&case, published, desired);
    }
    if case.rollout.health_gate().is_some()
        && !desired.keeps_rollback
        && let Some(state) = rejected::recall(head, desired, context.inputs)
    {
        return Action::UpdateRollout(Box::new(state));
    }
    if let Some(rolled_back) = &rollout_state.rolled_back
        && desired.is_known_as(&rolled_back.hash, rolled_back.inputs.as_ref())
        && (context.inputs.control.retry != Some(rolled_back.revision)
            || returns::awaits_take_back(rolled_back, context.inputs))
    {
        return decide_rejected_content(&case, desired, rolled_back);
    }
    let needs_candidate = case.rollout.strategy != Strategy::Immediate
        || offers::running(head, &desired.hash).is_some();
    if needs_candidate && desired.extent != Extent::Regained && !case.skips_trial(desired) {
        // A candidate's trial takes time, and the pods would spend that time on a published
        // revision that has failed. So a rollback that is due comes first.
        take_back().unwrap_or_else(|| propose(context, head, desired))
    } else {
        Action::Publish(desired.clone())
    }
}

/// Holds content that was rolled back, unless it turns out not to have caused the failure.
fn decide_rejected_content(case: &Case<'_>, desired: &Desired, rolled_back: &RolledBack) -> Action {
    let head = case.head;
    // The published revision is still in its observation period after a candidate has failed, so
    // the health of its pods is judged. If independent values were published since the rollback,
    // they are judged like any other change.
    let has_newer_values = desired.extent != Extent::Whole && head.revision > rolled_back.revision;
    let verdict = if has_newer_values {
        case.verdict()
    } else {
        case.verdict_of_health()
    };
    if let Some(verdict) = verdict {
        return case.act_on(verdict);
    }
    let due = returns::due(case, rolled_back);
    if due == Some(ReturnReason::OldContentFails)
        && let Some(revision) = returns::older_alternative(case, rolled_back)
    {
        let reason = RestoreReason::Rejected(Verdict {
            cause: head.rollout_state.rollback_cause(rolled_back),
            reason: rolled_back.reason.clone(),
        });
        return Action::Restore { revision, reason };
    }
    let mut state = head.rollout_state.clone();
    let mut changes = RejectedChanges::of(&mut state);
    if let Some(reason) = due {
        let comeback = Comeback {
            reason,
            code: case.inputs.code(),
            at: case.inputs.now,
        };
        changes.bring_back(rolled_back, comeback);
    } else if returns::only_pod_fails_on_old_files(case, rolled_back) {
        changes.doubt(
            rolled_back.revision,
            Doubt::FailedOnOldFiles,
            ReturnReason::OldFilesDidNotHelp,
        );
    } else if desired.inputs.is_some() {
        changes.carry_over_inputs(desired.inputs.as_ref());
    }
    if state != head.rollout_state {
        return Action::UpdateRollout(Box::new(state));
    }
    Action::Block(BlockReason::RolledBack(rolled_back.clone()))
}

/// Keeps the published content, which the layers still produce, unless pods reject it.
fn decide_same_content(case: &Case<'_>, published: &PublishedHead, desired: &Desired) -> Action {
    let rollout_state = &published.head.rollout_state;
    if let Some(verdict) = case.verdict() {
        return case.act_on(verdict);
    }
    if rollout_state
        .rolled_back
        .as_ref()
        .is_some_and(|entry| !desired.is_known_as(&entry.hash, entry.inputs.as_ref()))
    {
        let mut state = rollout_state.clone();
        RejectedChanges::of(&mut state).forget_reverted();
        return Action::UpdateRollout(Box::new(state));
    }
    // A rollout was interrupted, and no new candidate is coming to inherit its canary pods. Any
    // write of the published Secret clears the record of those pods.
    if rollout_state.health.interrupted.is_some() {
        return Action::UpdateRollout(Box::new(rollout_state.clone()));
    }
    if desired.is_explained_by(published) {
        Action::NoOp(NoOpReason::Current)
    } else {
        Action::UpdateProvenance(desired.clone())
    }
}

/// Creates a candidate with the desired content, or begins the rollout of the one that exists.
fn propose(context: &DecisionInput<'_>, head: &Head, desired: &Desired) -> Action {
    // A rollout must involve the pods that exist now, so it needs a consistent read. Under Quorum,
    // an existing candidate already names its voters, and the call to vote needs no list of pods.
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
    match rollout::begin((&rollout_of(context.spec), head), proposal, context.inputs) {
        Some(active)
            if follows && desired.is_known_as(&candidate.hash, candidate.inputs.as_ref()) =>
        {
            let mut state = RolloutState {
                rollout: Some(ActiveRollout {
                    inputs: desired.inputs.clone(),
                    ..active
                }),
                highest: candidate.revision,
                proven: Vec::new(),
                ..head.rollout_state.clone()
            };
            RejectedChanges::of(&mut state).forget_for_trial(&candidate.hash);
            Action::UpdateRollout(Box::new(state))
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
    // With `onChange: Finish`, newer content waits for the end of this rollout. A return to the
    // published content is a rollback, so it never waits. Nor does an undo, or a release's content.
    let has_successor = !is_desired
        && rollout.on_change == Some(OnChange::Finish)
        && desired.as_ref().is_ok_and(|new| {
            !new.is_known_as(&head.hash, head.inputs.as_ref())
                && !Case::new(context, head).skips_trial(new)
                && !head.rollout_state.comes_with_deploy(&new.hash)
        });
    if !exists || !(is_desired || has_successor) || !rollout::is_plan_of(&active.plan, &rollout) {
        return supersede(head, active).into();
    }
    let update = |next| {
        let mut state = head.rollout_state.clone();
        state.rollout = Some(next);
        RejectedChanges::of(&mut state).forget_last();
        Action::UpdateRollout(Box::new(state))
    };
    let case = Case::new(context, head);
    let confirmation = Confirmation::of(&head.rollout_state, inputs);
    let (outcome, mut progress) = rollout::evaluate((&rollout, head), active, inputs);
    if has_successor {
        progress.message += "; newer content waits for the end of this rollout, or for `abort`";
    }
    let action = match outcome {
        // The next version of the operator may render the same inputs to other files, and would
        // take them for a new change. So the rollout records the current inputs.
        _ if is_desired && new_inputs.is_some() => {
            let recorded = ActiveRollout {
                inputs: new_inputs,
                ..active.clone()
            };
            update(recorded)
        }
        RolloutOutcome::RollBack(verdict) => reject_candidate(&case, active, verdict),
        _ if let Some(verdict) = releases::verdict_of_halt(context, head, active) => {
            reject_candidate(&case, active, verdict)
        }
        // The published revision is still observed, and may fail while the candidate does not. The
        // rollout then ends to allow a rollback, after which the candidate begins again.
        _ if case.is_collapsing()
            && !rollout::findings_of_step((&rollout, head), active, inputs).is_suspect() =>
        {
            supersede(head, active)
        }
        _ if confirmation == Confirmation::Lapsed => update(ActiveRollout {
            since: inputs.now,
            ..active.clone()
        }),
        RolloutOutcome::Wait if confirmation == Confirmation::Due => update(active.clone()),
        RolloutOutcome::Wait => Action::NoOp(NoOpReason::Progressing),
        _ if !inputs.relisted => Action::Relist,
        RolloutOutcome::Update(next) => update(next),
        RolloutOutcome::Replace(next, lost) => {
            let mut state = head.rollout_state.clone();
            (state.rollout, state.health.lost_canaries) = (Some(next), Some(lost));
            Action::UpdateRollout(Box::new(state))
        }
        RolloutOutcome::Cure(cure) => {
            let mut state = head.rollout_state.clone();
            state.health.cure = Some(cure);
            Action::UpdateRollout(Box::new(state))
        }
        RolloutOutcome::Accept => Action::PublishCandidate,
        RolloutOutcome::TimeOut(reason) => {
            let cause = RollbackCause::Deadline;
            reject_candidate(&case, active, Verdict { cause, reason })
        }
    };
    Decision {
        action,
        progress: Some(progress),
        problems: context.desired.as_ref().err().cloned(),
    }
}

/// Ends the rollout of a candidate that has failed. The published revision simply stays.
fn reject_candidate(case: &Case<'_>, active: &ActiveRollout, verdict: Verdict) -> Action {
    let (rollout, inputs) = (&*case.rollout, case.inputs);
    if !inputs.relisted {
        return Action::Relist;
    }
    let mut state = RolloutState {
        rollout: None,
        ..case.head.rollout_state.clone()
    };
    let rollback = Rollback {
        rollout,
        finding: &rollout::findings_of_step((rollout, case.head), active, inputs),
        inputs,
        cause: verdict.cause,
        alternative: None,
        makes_offers: case.context.spec.has_independent_source(),
    };
    let rolled_back = RolledBack {
        revision: active.proposal.revision,
        hash: active.proposal.hash.clone(),
        inputs: active.inputs.clone(),
        reason: verdict.reason,
        at: inputs.now,
    };
    rollback.record(&mut state, rolled_back);
    Action::UpdateRollout(Box::new(state))
}

/// Ends the rollout of a candidate that is gone, or that newer content, other rules or a pin have
/// replaced.
#[must_use]
pub fn supersede(head: &Head, active: &ActiveRollout) -> Action {
    let superseded = Some(active.proposal.revision);
    Action::UpdateRollout(Box::new(RolloutState {
        rollout: None,
        superseded,
        ..head.rollout_state.clone()
    }))
}

#[cfg(test)]
pub(crate) mod tests;
