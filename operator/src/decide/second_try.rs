//! Gives content that pods have failed with a second try, if it may not have been the cause.
//!
//! Guarantees that content returns at most once for each time that somebody asks for it. Assumes
//! that a fresh pod on the old content meets the same world as one on the new content.

use quorate_crds::{RolledBack, Rollout, SecondTry, SecondTryStage as Stage, head::Head};

use super::{
    health::{self, Exposure, WATCH},
    rollout::RolloutInputs,
};

/// How long all pods must be well before withdrawn content is tried again, in seconds.
const RECOVERY: i64 = 20;

/// How long pods get to recover from withdrawn content, in seconds.
const PATIENCE: u64 = 120;

fn stage(head: &Head, hash: &str) -> Option<Stage> {
    let known = head.rollout_state.second_try.as_ref();
    known.filter(|of| of.hash == hash).map(|of| of.stage)
}

/// Whether failing pods no longer take the published content back.
#[must_use]
pub fn is_excused(head: &Head) -> bool {
    stage(head, &head.hash) == Some(Stage::Excused)
}

/// What the rollback of this head leaves for a second try.
#[must_use]
pub fn after_rollback(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> Option<SecondTry> {
    let finding = health::of_head(rollout, head, inputs);
    let stage = match stage(head, &head.hash) {
        Some(spent @ (Stage::Retried | Stage::Excused)) => spent,
        _ if inputs.control.abort == Some(head.revision) => return None,
        _ if finding.has_failed_start() => Stage::Blamed,
        _ if finding.shared_failure().is_some() => Stage::Withdrawn,
        _ => return None,
    };
    let hash = head.hash.clone();
    Some(SecondTry { hash, stage })
}

/// What new content with this hash keeps of a second try. A retry by a person begins anew.
#[must_use]
pub fn carried_over(before: &Head, hash: &str) -> Option<SecondTry> {
    let state = &before.rollout_state;
    let own = state.second_try.clone().filter(|of| of.hash == hash);
    own.filter(|_| state.rolled_back.is_none())
}

/// Whether rolled back content may still return.
#[must_use]
pub fn is_open(head: &Head, rolled_back: &RolledBack, now: jiff::Timestamp) -> bool {
    let stage = stage(head, &rolled_back.hash);
    matches!(stage, Some(Stage::Blamed | Stage::Withdrawn))
        && now.as_second() - rolled_back.at.as_second() < WATCH
}

/// The second try of rolled back content, if it is due.
#[must_use]
pub fn due(
    rollout: &Rollout,
    head: &Head,
    rolled_back: &RolledBack,
    inputs: &RolloutInputs,
) -> Option<SecondTry> {
    if !is_open(head, rolled_back, inputs.now) {
        return None;
    }
    let (starts, restored) = (
        health::starts(rollout, head, inputs),
        health::started(head, inputs),
    );
    let starts = health::Starts {
        until: i64::MAX,
        ..starts
    };
    let fails_too = restored
        .iter()
        .any(|one| one.since >= rolled_back.at.as_second() && starts.failure(one.pod).is_some());
    let is_withdrawn = stage(head, &rolled_back.hash) == Some(Stage::Withdrawn);
    let unwell = restored.iter().filter(|one| !one.pod.ready).count();
    let has_not_helped =
        inputs.seconds_since(rolled_back.at) >= PATIENCE && unwell * 2 > restored.len();
    let is_well = |pod| Exposure { pod, since: 0 }.is_steady(RECOVERY);
    let stage = if fails_too || is_withdrawn && has_not_helped {
        Stage::Excused
    } else if is_withdrawn
        && !restored.is_empty()
        && inputs.staying_pinned().all(|of| is_well(&of.pod))
    {
        Stage::Retried
    } else {
        return None;
    };
    let hash = rolled_back.hash.clone();
    Some(SecondTry { hash, stage })
}
