//! Tells the exits of a worker that recycles itself from crashes, whatever code it ends with.
//!
//! Guarantees that an exit with an error is ignored only if pods had the same exit before the
//! change, and only after a run of a comparable length. Exits with code 0 are crashes if they
//! repeat after short runs, in an application that ran without them before the change.

use std::collections::BTreeSet;

use quorate_crds::{Rollout, UsualExit, head::Head};

use crate::{
    decide::facts::{Arrival, RolloutInputs, Times, Window},
    observed::{
        Pod,
        health::{ExitCause, Incident, PodHealth},
    },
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
///
/// Also returns the longest known run, unless a pod has ended after its work.
#[must_use]
pub fn before_change(head: &Head, inputs: &RolloutInputs) -> (Vec<UsualExit>, Option<i64>) {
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
    let ends = pods.iter().flat_map(|health| {
        let is_unchanged =
            |end: &&Incident| end.exit.as_ref().map(|exit| exit.started_at) >= health.switched_at;
        health.ends().filter(is_unchanged)
    });
    let ends: Vec<_> = ends.collect();
    let run = |health: &&PodHealth| Some(health.listed_at - health.start.running_since?);
    let longest_run = pods.iter().filter_map(run).max().unwrap_or_default();
    let running = pods.iter().filter(|health| !health.is_backing_off);
    let steady_seconds = (running.filter_map(run).max())
        .max(head.rollout_state.health.steady_seconds)
        .filter(|_| !ends.iter().any(|end| end.is_finish()));
    let mut all = head.rollout_state.health.usual_exits.clone();
    all.extend(ends.into_iter().filter_map(after_work));
    all.retain(|exit| exit.seconds.saturating_mul(SPREAD) >= longest_run);
    all.sort();
    all.dedup_by(|longer, shorter| is_alike(longer, shorter));
    all.truncate(MAX_EXITS);
    (all, steady_seconds)
}

fn is_alike(one: &UsualExit, other: &UsualExit) -> bool {
    one.container == other.container && one.code == other.code
}

/// Marks the usual exits as ends after work, and a new loop of exits as crashes, for as long as a
/// change is judged.
pub fn classify(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let usual = &head.rollout_state.health.usual_exits;
    let steady_seconds = head.rollout_state.health.steady_seconds;
    let has_finished = |pod: &Pod| pod.health.ends().any(Incident::is_finish);
    if usual.is_empty() && !inputs.pods.taking_part().any(has_finished) {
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
        if let Some(steady_seconds) = steady_seconds {
            mark_loop(health, steady_seconds, window);
        }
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

/// Marks a container's further exits with code 0 as crashes if its runs are short, because kubelet
/// then waits longer and longer before it starts the container again. One such exit proves nothing,
/// since it may be a reload, or follow a lost election.
fn mark_loop(health: &mut PodHealth, steady_seconds: i64, window: Window) {
    let mut have_finished = BTreeSet::new();
    for end in &mut health.incidents {
        let is_judged = Some(end.from) >= health.switched_at && window.covers(end.from);
        let is_short = |seconds: i64| seconds.saturating_mul(SPREAD) < steady_seconds;
        let was_short = end.run_time().is_some_and(is_short);
        if is_judged
            && end.is_finish()
            && let Some(exit) = &mut end.exit
        {
            let is_first = have_finished.insert(exit.container.clone());
            if was_short && !is_first {
                exit.cause = ExitCause::Own;
            }
        }
    }
}
