//! Decides when the logs of pods are read, and keeps what they have taught.
//!
//! They are read during a trial, and after a rollback that they have caused. Guarantees that a
//! config at rest reads nothing, unless that rollback keeps a Secret from its pods.

mod assignment;

use quorate_crds::{LogVerdict, Rollout, RolloutState, head::Head};
use quorate_logs::{INTERVAL, Ignored, WINDOW};

use super::{
    facts::{Action, BlockReason, Decision, DecisionInput, RolloutInputs, Times},
    verdict::Case,
};
use crate::observed::logs::Topic;

pub use assignment::{Assignment, Role, Watched};

/// The most lines that are remembered as usual.
const MAX_USUAL_LINES: usize = 16;

/// Whether the logs judge a config's changes. They do wherever error rates may be compared.
#[must_use]
pub fn is_implied(rollout: &Rollout, inputs: &RolloutInputs) -> bool {
    (inputs.workload.is_some() || inputs.defaults.compares_error_rates)
        && !Ignored::is_everything(&rollout.ignore_logs)
}

/// The trial that is going on. Restored content is never rolled back in turn, so it has none.
fn trial(head: &Head, inputs: &RolloutInputs) -> Option<Topic> {
    let state = &head.rollout_state;
    if let Some(active) = &state.rollout {
        return active.mode.step().map(|_| Topic::Trial {
            revision: active.proposal.revision,
            id: active.proposal.uid.clone(),
        });
    }
    let since = state.baking_since.filter(|_| head.restored.is_none())?;
    Some(Topic::Trial {
        revision: head.revision,
        id: format!("{since} {}", inputs.code().map_or("", String::as_str)),
    })
}

/// The verdict of the logs that keeps a change from the pods. A later rollback may hide it, and a
/// password must not be lost for that.
fn standing_verdict(head: &Head) -> Option<&LogVerdict> {
    let all = head.rollout_state.health.rejections.iter();
    all.filter(|rejected| rejected.stands())
        .find_map(|rejected| rejected.logs.as_ref())
}

/// Keeps decisions from reading what is about another trial or rollback, or is too old.
pub(super) fn forget_outdated(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let (present, is_implied) = (trial(head, inputs), is_implied(rollout, inputs));
    let rollback_at = (head.rollout_state.rolled_back.as_ref()).map(|last| last.at);
    let logs = &mut inputs.logs;
    let is_another = |topic: &Topic| present.as_ref().is_some_and(|present| present != topic);
    (logs.trial).take_if(|known| !is_implied || is_another(&known.topic));
    (logs.old).take_if(|known| !is_implied || Some(known.rollback_at) != rollback_at);
    if let Some(known) = &mut logs.trial {
        known.is_over = present.is_none();
    }
    if let Some(known) = &mut logs.old
        && inputs.now.duration_since(known.read_at).as_secs() >= Times::GATE_ANSWER_AGE
    {
        known.pods.clear();
    }
}

/// Asks for the reads that are due beside a decision that waits.
pub(super) fn follow(context: &DecisionInput<'_>, mut decision: Decision) -> Decision {
    let inputs = context.inputs;
    let Some(head) = context.head().filter(|_| inputs.logs.are_readable) else {
        return decision;
    };
    let case = Case::new(context, head);
    let is_tried = decision.progress.is_some() && decision.action.writes_nothing();
    let is_rejected = matches!(decision.action, Action::Block(BlockReason::RolledBack(_)));
    let (read_at, pause) = match trial(head, inputs) {
        Some(_) => (
            inputs.logs.trial.as_ref().map(|known| known.read_at),
            is_tried.then_some(INTERVAL),
        ),
        None => (
            inputs.logs.old.as_ref().map(|known| known.read_at),
            pause_after_rollback(&case).filter(|_| is_rejected),
        ),
    };
    let Some(pause) = pause.map(i64::cast_unsigned) else {
        return decision;
    };
    if Assignment::of(&case.rollout, head, inputs).is_none() {
        return decision;
    }
    let wait = read_at.map_or(0, |at| pause.saturating_sub(inputs.seconds_since(at)));
    let next = if wait == 0 { pause } else { wait };
    let progress = decision.progress.get_or_insert_default();
    progress.are_logs_due = wait == 0;
    progress.recheck_after = Some(progress.recheck_after.map_or(next, |other| other.min(next)));
    decision
}

/// The seconds between two reads of the old pods; `None` if they can no longer bring anything back.
fn pause_after_rollback(case: &Case<'_>) -> Option<i64> {
    let (inputs, state) = (case.inputs, &case.head.rollout_state);
    let rollback = state.rolled_back.as_ref()?;
    let known = inputs.logs.old.as_ref();
    let is_own = state.rejected(&rollback.hash)?.logs.is_some();
    let is_recent =
        is_own && inputs.seconds_since(rollback.at).cast_signed() < inputs.times.memory();
    let is_fresh = known.is_none_or(|known| is_soon_after(rollback.at, known.read_at));
    let is_restless = known.is_some_and(|known| known.restless().next().is_some());
    let holds_a_secret = case.holds_a_secret_back();
    if is_recent && is_fresh {
        Some(INTERVAL)
    } else if is_restless && (is_recent || holds_a_secret) {
        Some(2 * INTERVAL)
    } else {
        holds_a_secret.then_some(WINDOW)
    }
}

/// Whether pods may yet show by this time what they do with the files of a rollback.
fn is_soon_after(rollback: jiff::Timestamp, time: jiff::Timestamp) -> bool {
    time.duration_since(rollback).as_secs() < WINDOW
}

/// The state that knows the lines which were taken for a refusal, and which the old files give too.
pub(super) fn with_usual_lines(head: &Head, inputs: &RolloutInputs) -> Option<RolloutState> {
    let state = &head.rollout_state;
    let rejected = state.rejected(&state.rolled_back.as_ref()?.hash)?;
    let given = &inputs.logs.old.as_ref()?.lines;
    let mut learned = rejected.logs.as_ref()?.lines.intersection(given);
    let line = learned.find(|line| !state.health.usual_lines.contains(line))?;
    let mut next = state.clone();
    next.health.usual_lines.insert(0, line.clone());
    next.health.usual_lines.truncate(MAX_USUAL_LINES);
    Some(next)
}
