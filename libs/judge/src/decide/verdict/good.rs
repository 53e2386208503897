//! Says which revisions are good, and so what a rollback restores.
//!
//! Guarantees that a release which changes a protected workload's pod spec and its content together
//! never gets the old content.

use std::collections::BTreeSet;

use quorate_crds::{ReplicaState, Rollout, RolloutState, Span, head::Head, undo};

use crate::{
    decide::{
        delivery::{halt, stamp},
        facts::{Action, RestartOutcome, RolloutInputs, proofs},
        pods::{
            self, Row, Sides,
            rejections::{rejections, within_deadline},
        },
    },
    observed::{Log, Part, Pod, ReplicaReport},
};

/// Whether the published revision is good to roll back to.
///
/// All pods must run the revision, or have left it for the candidate, except for the tolerated
/// number of rejections. A lack of rejections is not enough, because the pods may not have read the
/// revision yet. Pods that cannot follow the published Secret do not count. Without any pods, a
/// revision is good when its deadline has passed. Restarts must have succeeded, and the pods must
/// not have failed with the revision.
#[must_use]
pub fn is_good(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    // A revision in its bake time is not good yet, because its gates may still fail. That of a
    // protected workload also lasts while pods are being replaced, after the trial has passed.
    if head.rollout_state.baking_since.is_some() {
        let fails_a_gate = inputs.gates.values().any(|gate| gate.failures > 0);
        return proofs::of_running_bake(head).is_some()
            && !fails_a_gate
            && pods::of_head(rollout, head, inputs).blame().is_none();
    }
    if inputs.workload.is_some() {
        return proofs::with_any_code(head, &head.hash).is_some();
    }
    if head.rollout_state.blamed.is_some() || pods::is_in_doubt(rollout, head, inputs) {
        return false;
    }
    let (total, rejections) = rejections(head, inputs);
    // A rollback restores good content, so that content is good before pods have run it again. A
    // pin may name any revision, so pinned content must pass the checks below.
    if head.restored.is_some() && head.restored == head.last_good {
        return rejections.len() <= rollout.max_rejected().at_most(total);
    }
    if matches!(
        inputs.restarts,
        RestartOutcome::Unfinished | RestartOutcome::Failed(_) | RestartOutcome::Rejected(_)
    ) {
        return false;
    }
    // While a release tries later content, its old pods are those that have run this revision. Its
    // new pods may have no files yet, because they vote on that content before they start.
    let precedes_release = !head.rollout_state.comes_with_release(&head.hash);
    let is_asked = |pod: &Pod, report: &ReplicaReport| match pod.part {
        _ if head.rollout_state.holds(&pod.uid) => false,
        Part::Replaced => precedes_release,
        Part::New if precedes_release => report.running_revision.is_some(),
        _ => pod.rights().judges,
    };
    let following: Vec<_> = inputs
        .following()
        .filter(|(pod, report)| is_asked(pod, report))
        .collect();
    if following.is_empty() {
        return match inputs.restarts {
            RestartOutcome::NoWorkloads => has_lasted(rollout, head, inputs),
            _ => inputs.restarts == RestartOutcome::Succeeded,
        };
    }
    let proposed = head
        .rollout_state
        .rollout
        .as_ref()
        .map(|active| active.proposal.revision);
    let runs_it = |replica: &ReplicaReport| {
        replica
            .running_revision
            .is_some_and(|running| running == head.revision || Some(running) == proposed)
    };
    let running = following
        .iter()
        .filter(|(_, replica)| runs_it(replica) && !rejections.contains(replica))
        .count();
    running > 0 && running + rollout.max_rejected().at_most(following.len()) >= following.len()
}

/// Whether pods run a revision of the history, after the published Secret was lost. Up to
/// `maxRejected` pods may run an older revision. Pods that are stale or have no files do not count.
#[must_use]
pub fn is_running(rollout: &Rollout, revision: i64, inputs: &RolloutInputs) -> bool {
    let running: Vec<i64> = inputs
        .reporting()
        .filter(|(_, replica)| replica.state != ReplicaState::Stale)
        .filter_map(|(_, replica)| replica.running_revision)
        .collect();
    let older = running.iter().filter(|other| **other < revision).count();
    older <= rollout.max_rejected().at_most(running.len())
}

/// Whether a revision has outlasted its deadline or its bake time.
fn has_lasted(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let age = inputs.seconds_since(head.decided_at);
    !within_deadline(rollout, head, inputs)
        || rollout.bake_time.is_some_and(|time| age >= time.seconds())
}

/// The good revisions in the history, from the good revision `newest` down. Each entry of the
/// history names the revision that was good before it.
pub fn good_revisions(newest: i64, log: &Log) -> impl Iterator<Item = i64> {
    let named = log.values().filter_map(|entry| entry.last_good);
    let good: BTreeSet<i64> = named.chain([newest]).collect();
    good.into_iter()
        .rev()
        .filter(move |revision| *revision <= newest && log.contains_key(revision))
}

/// The newest archived good revision, if its content differs from the published one.
pub(super) fn restorable(head: &Head, log: &Log) -> Option<i64> {
    let good = good_revisions(head.last_good?, log).next();
    good.filter(|good| log.get(good).is_some_and(|entry| entry.hash != head.hash))
}

/// Whether a verdict on the published revision could roll its content back.
#[must_use]
pub fn has_way_back(head: &Head, log: &Log, inputs: &RolloutInputs) -> bool {
    restorable(head, log).is_some_and(|good| suits(good, head, log, inputs))
}

/// The revision before the last change. Content with which no pod has worked counts as a part of
/// that change, and is skipped.
#[must_use]
pub fn before_last_change(head: &Head, log: &Log) -> Option<i64> {
    let kept = log.iter().map(|(number, entry)| undo::Revision {
        number: *number,
        hash: &entry.hash,
        restored: entry.restored,
    });
    let published = undo::Revision {
        number: head.revision,
        hash: &head.hash,
        restored: head.restored,
    };
    let way = undo::way_back(published, &kept.collect::<Vec<_>>());
    let has_worked =
        |earlier: &&undo::Revision<'_>| proofs::with_any_code(head, earlier.hash).is_some();
    Some(way.iter().find(has_worked).or(way.first())?.number)
}

/// Whether the present pod spec of a protected workload has worked with a revision.
pub(super) fn suits(revision: i64, head: &Head, log: &Log, inputs: &RolloutInputs) -> bool {
    let known = inputs.code().zip(log.get(&revision));
    known.is_none_or(|(code, entry)| proofs::of_content(head, &entry.hash, code).is_some())
}

/// Whether the observation period of a revision is over. The first revision is not a change, so it
/// needs no observation. Restored content has passed if the revision that it was restored from has
/// passed. For a protected workload, only the time until the next change counts, because that
/// change replaces the pods.
fn has_passed(revision: i64, bake: u64, log: &Log, inputs: &RolloutInputs) -> bool {
    log.get(&revision).is_none_or(|entry| {
        let source = entry.restored.filter(|source| *source < revision);
        let observation = inputs.times.observation_after(entry.time, bake);
        let mut later = log.range(revision..).map(|(_, later)| later);
        let successor = later.find(|later| inputs.workload.is_some() && later.hash != entry.hash);
        let observed_until = successor.map_or(inputs.now, |successor| successor.time);
        revision == 1
            || !observation.covers(observed_until.as_second())
            || source.is_some_and(|source| has_passed(source, bake, log, inputs))
    })
}

/// The revisions that a rollback may restore. The first is the newest good revision. If that
/// revision is still under observation, the second is the newest whose observation is over.
#[must_use]
pub fn choices(rollout: &Rollout, head: &Head, log: &Log, inputs: &RolloutInputs) -> Vec<i64> {
    let Some(newest) = restorable(head, log) else {
        return Vec::new();
    };
    let hash = |revision: i64| log.get(&revision).map(|entry| &entry.hash);
    let bake = rollout.bake_time.map_or(0, Span::seconds);
    let passed = good_revisions(newest, log).find(|good| has_passed(*good, bake, log, inputs));
    let passed = passed.filter(|passed| {
        ![hash(newest), Some(&head.hash)].contains(&hash(*passed))
            && suits(*passed, head, log, inputs)
    });
    [newest].into_iter().chain(passed).collect()
}

/// Whether the published content has passed its trial.
#[must_use]
pub fn has_passed_trial(head: &Head, inputs: &RolloutInputs) -> bool {
    match inputs.workload {
        Some(_) => proofs::with_any_code(head, &head.hash).is_some(),
        None => inputs.pods.has_followers() && head.rollout_state.baking_since.is_none(),
    }
}

/// Removes the proof of content that has failed before all pods had it.
pub fn take_back_early_proof(failed: &Head, state: &mut RolloutState) {
    let early = proofs::of_running_bake(failed);
    state.proven.retain(|proof| Some(proof) != early);
}

/// Records a successful start of a protected workload's pods on the published content, once its
/// trial has passed.
#[must_use]
pub fn record_proof(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<Action> {
    let (state, code) = (&head.rollout_state, inputs.code()?);
    if proofs::of_content(head, &head.hash, code).is_some() {
        return None;
    }
    let is_baking = state.baking_since.is_some();
    let has_passed = || {
        state.health.baked_code.as_ref() == Some(code)
            && state.health.stall.is_none()
            && halt::standing(head, inputs).is_none()
            && !stamp::has_settled(rollout, head, inputs)
            && Sides::of(rollout, head, inputs).row == Row::Passed
    };
    if is_baking && !has_passed() {
        return None;
    }
    let new = pods::new_proof(head, inputs)?;
    if pods::of_head(rollout, head, inputs).is_suspect() {
        return None;
    }
    let state = proofs::with(state, Some(new));
    Some(Action::UpdateRollout(Box::new(state)))
}
