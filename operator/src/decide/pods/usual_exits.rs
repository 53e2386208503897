//! Tells the exits of a worker that recycles itself from crashes, whatever code it ends with.
//!
//! Guarantees that only what pods did before a change excuses the pods that have it, and only after
//! a run of a comparable length.

use quorate_crds::{Rollout, UsualExit, head::Head};

use crate::{
    decide::facts::{RolloutInputs, Times},
    store::health::{ExitCause, Incident},
};

/// The most exits that a head keeps.
const MAX_EXITS: usize = 4;

/// By which factor the lengths of two runs may differ.
const SPREAD: i64 = 4;

/// Higher codes stand for signals, as after a failed liveness probe.
const OWN_CODES: std::ops::Range<i32> = 1..128;

fn after_work(end: &Incident) -> Option<UsualExit> {
    let (exit, seconds) = (end.exit.as_ref()?, end.run_time()?);
    let is_own = matches!(exit.cause, ExitCause::Own | ExitCause::Finished)
        && OWN_CODES.contains(&exit.code);
    (is_own && seconds >= Times::SHORTEST_START).then(|| UsualExit {
        container: exit.container.clone(),
        code: exit.code,
        seconds,
    })
}

/// The exits to expect of the change that follows this head. Known ones stay until a pod has
/// clearly outlived them, since the present pods may be too young to show any.
#[must_use]
pub fn before_change(head: &Head, inputs: &RolloutInputs) -> Vec<UsualExit> {
    let proven = inputs
        .pinned
        .iter()
        .filter(|pinned| inputs.is_proven(pinned, head));
    let pods: Vec<_> = proven.map(|pinned| &pinned.pod.health).collect();
    let runs = pods
        .iter()
        .filter_map(|health| Some(health.listed_at - health.start.running_since?));
    let longest_run = runs.max().unwrap_or_default();
    let mut all = head.rollout_state.health.usual_exits.clone();
    all.extend(
        pods.iter()
            .flat_map(|health| health.ends().filter_map(after_work)),
    );
    all.retain(|exit| exit.seconds.saturating_mul(SPREAD) >= longest_run);
    all.sort();
    all.dedup_by(|longer, shorter| is_alike(longer, shorter));
    all.truncate(MAX_EXITS);
    all
}

fn is_alike(one: &UsualExit, other: &UsualExit) -> bool {
    one.container == other.container && one.code == other.code
}

/// Marks such exits as ends after work, for as long as a change is judged.
pub fn excuse(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let usual = &head.rollout_state.health.usual_exits;
    if usual.is_empty() {
        return;
    }
    let window = super::starts(rollout, head, inputs).window;
    let is_usual = |exit: UsualExit| {
        usual.iter().any(|usual| {
            is_alike(usual, &exit) && exit.seconds.saturating_mul(SPREAD) >= usual.seconds
        })
    };
    let pods = inputs
        .pinned
        .iter_mut()
        .map(|pinned| &mut pinned.pod.health);
    for end in pods
        .filter(|health| health.start.ready.is_some())
        .flat_map(|health| &mut health.incidents)
    {
        if window.covers(end.from)
            && after_work(end).is_some_and(is_usual)
            && let Some(exit) = &mut end.exit
        {
            exit.cause = ExitCause::Finished;
        }
    }
}
