//! Tells the exits of a worker that recycles itself from crashes, whatever code it ends with.
//!
//! Guarantees that an exit is ignored only if pods had the same exit before the change, and only
//! after a run of a comparable length.

use quorate_crds::{Rollout, UsualExit, head::Head};

use crate::{
    decide::facts::{Arrival, RolloutInputs, Times, Window},
    observed::health::{ExitCause, Incident, PodHealth},
};

/// The most exits that the published Secret keeps.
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

/// The exits to expect during the change that follows this published revision. The present pods may
/// be too young to have shown any exit, so a known exit stays until a pod has clearly outlived it.
#[must_use]
pub fn before_change(head: &Head, inputs: &RolloutInputs) -> Vec<UsualExit> {
    let proven = inputs
        .pods
        .fixed()
        .filter(|row| inputs.is_proven(row, head));
    let readers = inputs
        .following()
        .filter(|(_, report)| report.has_files_of(head.revision));
    let pods: Vec<_> = (proven.map(|row| &row.pod))
        .chain(readers.map(|(pod, _)| pod))
        .map(|pod| &pod.health)
        .collect();
    // A run that has seen other files may have ended because of them, so only runs that began on
    // the present files count.
    let with_these_files = |health: &PodHealth| {
        let is_unchanged =
            |end: &&Incident| end.exit.as_ref().map(|exit| exit.started_at) >= health.switched_at;
        health
            .ends()
            .filter(is_unchanged)
            .filter_map(after_work)
            .collect::<Vec<_>>()
    };
    let runs = pods
        .iter()
        .filter_map(|health| Some(health.listed_at - health.start.running_since?));
    let longest_run = runs.max().unwrap_or_default();
    let mut all = head.rollout_state.health.usual_exits.clone();
    all.extend(pods.iter().copied().flat_map(with_these_files));
    all.retain(|exit| exit.seconds.saturating_mul(SPREAD) >= longest_run);
    all.sort();
    all.dedup_by(|longer, shorter| is_alike(longer, shorter));
    all.truncate(MAX_EXITS);
    all
}

fn is_alike(one: &UsualExit, other: &UsualExit) -> bool {
    one.container == other.container && one.code == other.code
}

/// Marks the usual exits as ends after work, for as long as a change is judged.
pub fn excuse(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let usual = &head.rollout_state.health.usual_exits;
    if usual.is_empty() {
        return;
    }
    let window = if inputs.workload.is_some() {
        super::starts(rollout, head, inputs).window
    } else if head.rollout_state.rollout.is_some() {
        Window::Open
    } else {
        let bake = rollout.bake_time.map_or(0, quorate_crds::Span::seconds);
        inputs
            .timeline(rollout, head)
            .window(Arrival::Files { bake })
    };
    let is_usual = |exit: UsualExit| {
        usual.iter().any(|usual| {
            is_alike(usual, &exit) && exit.seconds.saturating_mul(SPREAD) >= usual.seconds
        })
    };
    let pods = inputs.pods.taking_part_mut().map(|pod| &mut pod.health);
    for health in pods.filter(|health| health.start.ready.is_some()) {
        let switched_at = health.switched_at;
        for end in &mut health.incidents {
            let follows_switch =
                switched_at.is_some_and(|at| (at..at + Times::GRACE).contains(&end.from));
            if window.covers(end.from)
                && !follows_switch
                && after_work(end).is_some_and(is_usual)
                && let Some(exit) = &mut end.exit
            {
                exit.cause = ExitCause::Finished;
            }
        }
    }
}
