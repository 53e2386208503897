//! The limits of a rollout: deadlines, bake times, and how many pods may reject a revision.

use std::time::Duration;

use quorate_crds::{ActiveRollout, names};
use quorate_testing::{
    history::{Check, meta},
    require,
};

use super::{
    Transition,
    rollouts::{publications, was_commanded},
    rules::{PodView, count, is_pause, span, virtual_time},
    steps::{SILENCE, ends},
};
use crate::{node, trace::Trace};

pub const CHECKS: &[Check<Trace>] = &[
    ("rollback-has-cause", rollback_has_cause),
    ("rejections-stop", rejections_stop),
    ("time-restarts", time_restarts),
    ("bake-holds", bake_holds),
];

/// Nothing is rolled back without an abort, too many rejections, or a deadline that has passed.
fn rollback_has_cause(trace: &Trace) -> Result<(), String> {
    for write in trace.transitions() {
        let (before, after) = (&write.before.rollout_state, &write.after.rollout_state);
        // The rollback of an edit is shown again after the trial of a password.
        let is_new = |revision| {
            let of_parts = before.health.rejections.iter();
            let mut known = (before.rolled_back.iter()).chain(of_parts.map(|of| &of.rollback));
            known.all(|old| old.revision != revision)
        };
        let Some(last) = after
            .rolled_back
            .as_ref()
            .filter(|last| is_new(last.revision))
        else {
            continue;
        };
        let has_cause = was_commanded(trace, names::ABORT, last.revision)
            || match &before.rollout {
                Some(active) => {
                    is_rejected(trace, &write, active) || is_late(trace, &write, active)
                }
                None => head_has_failed(trace, &write),
            };
        require!(has_cause, "at {:?}: {last:?}", write.at);
    }
    Ok(())
}

/// Returns whether too many pods can have rejected a candidate.
fn is_rejected(trace: &Trace, write: &Transition<'_>, active: &ActiveRollout) -> bool {
    let (rules, pods) = (trace.rules(), trace.pods_before(write));
    let rejected = count(&pods, |pod| {
        pod.may_say("Rejected", active.proposal.revision)
    });
    if rules.is("Canary") {
        let canaries = count(&pods, |pod| pod.surely_follows() && pod.is_chosen(active));
        return rejected > rules.tolerated(canaries);
    }
    // A quorum of more pods than exist waits until the deadline.
    let mut totals = count(&pods, PodView::surely_reports)..=pods.len();
    totals.any(|total| (total.saturating_sub(rejected) + 1..=total).contains(&rules.quorum(total)))
}

/// Returns whether the deadline of a vote or a step can have passed. A pause has none, nor has a
/// step as long as no pod has been chosen.
fn is_late(trace: &Trace, write: &Transition<'_>, active: &ActiveRollout) -> bool {
    let rules = trace.rules();
    let end = virtual_time(active.since) + rules.time_limit(active);
    let was_shown = trace.of("Pod").any(|pod| {
        let uid = meta(&pod.after, "uid");
        !uid.is_empty() && active.selects(uid, jiff::Timestamp::MIN)
    });
    let has_deadline = rules.is("Quorum") || was_shown && !is_pause(rules.step(active));
    has_deadline && !active.paused && (trace.has_wrong_clocks || write.at >= end)
}

/// Returns whether too many pods can have rejected the published revision in time, or a gate can
/// have failed.
fn head_has_failed(trace: &Trace, write: &Transition<'_>) -> bool {
    let (rules, revision) = (trace.rules(), write.before.revision);
    let baking_since = write.before.rollout_state.baking_since;
    let mut heads = trace.heads();
    let (published, _) = heads.find(|(_, head)| head.revision == revision).unwrap();
    let in_time = Transition {
        at: match baking_since {
            None if !trace.has_wrong_clocks => write.at.min(published + rules.deadline()),
            _ => write.at,
        },
        since: published,
        ..*write
    };
    let pods = trace.pods_before(&in_time);
    let rejected = count(&pods, |pod| pod.may_say("Rejected", revision));
    let reporting = count(&trace.pods_before(write), PodView::surely_reports);
    let do_rejections_count = rules.is("Immediate") || rules.is("Canary") && baking_since.is_some();
    // Every config has the health gate, which waits for a pod that has lost its readiness.
    let has_unready_pod = trace.of("Pod").any(|pod| {
        let is_meanwhile = (published..=write.at).contains(&pod.at);
        is_meanwhile && !pod.after.is_null() && !node::is_ready(&pod.after)
    });
    let may_gate_wait = has_unready_pod || !rules.0["gates"].is_null();
    let is_gate_late = baking_since.is_some_and(|since| {
        let end = virtual_time(since) + span(&rules.0["bakeTime"]) + rules.deadline();
        may_gate_wait && (trace.has_wrong_clocks || write.at >= end)
    });
    write.before.restored.is_none()
        && (do_rejections_count && rejected > rules.tolerated(reporting) || is_gate_late)
}

/// Only force takes a Canary further that too many of its pods reject.
fn rejections_stop(trace: &Trace) -> Result<(), String> {
    for write in trace.transitions().filter(|_| trace.rules().is("Canary")) {
        let Some(active) = &write.before.rollout_state.rollout else {
            continue;
        };
        let revision = active.proposal.revision;
        let goes_on = match &write.after.rollout_state.rollout {
            Some(next) => next.mode != active.mode,
            None => write.after.revision == revision,
        };
        if !goes_on || was_commanded(trace, names::FORCE_PROMOTE, revision) {
            continue;
        }
        // A step that ends by itself has waited for the answers of its pods.
        let has_waited = ends(trace).any(|(end, _)| end.at == write.at)
            && !is_pause(trace.rules().step(active))
            && !trace.has_wrong_clocks
            && write.at < virtual_time(active.since) + SILENCE;
        let mut pods = trace.pods_before(&write);
        pods.retain(|pod| pod.is_chosen(active));
        let rejected = count(&pods, |pod| {
            let rejects = pod.may_say("Rejected", revision) && !pod.may_say("Applied", revision);
            pod.surely_says("Rejected", revision) || has_waited && pod.surely_follows() && rejects
        });
        require!(
            rejected <= trace.rules().tolerated(pods.len()),
            "at {:?}, {rejected} pods reject {active:?}",
            write.at
        );
    }
    Ok(())
}

/// The time starts again with each step, and after each pause.
fn time_restarts(trace: &Trace) -> Result<(), String> {
    for write in trace.transitions().filter(|_| !trace.has_wrong_clocks) {
        let Some(after) = &write.after.rollout_state.rollout else {
            continue;
        };
        let before = write.before.rollout_state.rollout.as_ref();
        let starts = before.is_none_or(|before| {
            before.mode.step() != after.mode.step() || before.paused && !after.paused
        });
        require!(
            !starts || (write.since..=write.at).contains(&virtual_time(after.since)),
            "at {:?}: {after:?}",
            write.at
        );
    }
    Ok(())
}

/// New content bakes for `rollout.bakeTime`, unless it is forced on. Restored content does not.
fn bake_holds(trace: &Trace) -> Result<(), String> {
    let time = span(&trace.rules().0["bakeTime"]);
    for write in publications(trace).filter(|write| write.after.hash != write.before.hash) {
        let bakes = write.after.rollout_state.baking_since.is_some();
        require!(bakes == (time > Duration::ZERO), "at {:?}", write.at);
    }
    for Transition {
        at, before, after, ..
    } in trace.transitions()
    {
        let bakes = after.rollout_state.baking_since.is_some();
        require!(
            !bakes || after.restored.is_none(),
            "at {at:?}, restored content bakes"
        );
        let ends = before.rollout_state.baking_since.is_some() && !bakes;
        if ends && before.revision == after.revision && !trace.has_wrong_clocks {
            // The head has the time of its decision in whole seconds.
            require!(
                at >= virtual_time(after.decided_at) + time
                    || was_commanded(trace, names::FORCE_PROMOTE, after.revision),
                "at {at:?}, revision {} has not baked",
                after.revision
            );
        }
    }
    Ok(())
}
