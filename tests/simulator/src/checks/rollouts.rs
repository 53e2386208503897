//! Judges the operator's decisions by what pods really did, without the operator's code.

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use quorate_crds::{ActiveRollout, RolloutMode, names};
use quorate_testing::{
    history::{Check, annotation, meta},
    require,
};

use super::{Transition, values};
use crate::{
    node,
    trace::{Trace, Write},
};

pub const CHECKS: &[Check<Trace>] = &[
    ("candidate-first", candidate_first),
    ("quorum-votes", quorum_votes),
    ("canaries-only", canaries_only),
    ("pause-holds", pause_holds),
    ("no-second-try", no_second_try),
    ("numbers-once", numbers_once),
    ("last-good", last_good),
];

pub(super) fn was_commanded(trace: &Trace, command: &str, revision: i64) -> bool {
    let revision = revision.to_string();
    trace
        .configs()
        .any(|write| annotation(&write.after, command) == Some(&revision))
}

pub(super) fn publications(trace: &Trace) -> impl Iterator<Item = Transition<'_>> {
    let all = trace.transitions();
    all.filter(|step| step.after.revision != step.before.revision && step.after.restored.is_none())
}

/// Returns the rollouts that ended in a publication without force, and when they did.
fn accepted(trace: &Trace) -> impl Iterator<Item = (Duration, &ActiveRollout)> {
    publications(trace)
        .filter(|step| !was_commanded(trace, names::FORCE_PROMOTE, step.after.revision))
        .filter_map(|step| Some((step.at, step.before.rollout_state.rollout.as_ref()?)))
}

/// Returns the reports of real pods in favour of a candidate, up to a time.
pub(super) fn votes<'a>(
    trace: &'a Trace,
    active: &'a ActiveRollout,
    until: Duration,
) -> impl Iterator<Item = &'a Write> {
    trace.of("ConfigReplica").filter(move |write| {
        let report = &write.after["spec"];
        write.at <= until
            && report["pod"] == write.by
            && report["proposal"] == active.proposal.uid
            && (report["state"] == "Staged" || report["state"] == "Applied")
    })
}

/// With Quorum and Canary, new content is exactly that of the active rollout.
fn candidate_first(trace: &Trace) -> Result<(), String> {
    for Transition {
        at, before, after, ..
    } in publications(trace)
    {
        let was_tried = before
            .rollout_state
            .rollout
            .iter()
            .any(|one| one.proposal.hash == after.hash);
        require!(was_tried || trace.rules().is("Immediate"), "at {at:?}");
    }
    Ok(())
}

fn quorum_votes(trace: &Trace) -> Result<(), String> {
    for (at, active) in accepted(trace).filter(|(_, active)| active.mode == RolloutMode::Vote) {
        let created = trace
            .of("Secret")
            .find(|write| meta(&write.after, "uid") == active.proposal.uid);
        let (then, now) = (trace.at("Pod", created.unwrap().at), trace.at("Pod", at));
        // Others may count too, but these pods must.
        let voters = then
            .iter()
            .filter(|(name, pod)| node::is_ready(pod) && node::is_live(now[*name]))
            .count();
        let needed = trace.rules().quorum(voters);
        let votes: BTreeSet<_> = votes(trace, active, at).map(|write| &write.by).collect();
        require!(
            votes.len() >= needed,
            "at {at:?}, only {votes:?} of {voters} accepted {active:?}"
        );
    }
    Ok(())
}

/// Only the pods that a step selects see content before it is published.
fn canaries_only(trace: &Trace) -> Result<(), String> {
    for (at, files) in trace.files() {
        let Some((revision, _)) = files.set else {
            continue;
        };
        let uid = meta(&trace.named("Pod", &files.pod).next().unwrap().after, "uid");
        let selects = |active: &ActiveRollout| {
            active.proposal.revision == revision && active.selects(uid, Timestamp::MIN)
        };
        let may_see = trace
            .heads()
            .take_while(|(since, _)| *since <= at)
            .any(|(_, head)| {
                head.revision == revision
                    || head.rollout_state.rollout.as_ref().is_some_and(selects)
            });
        require!(may_see, "at {at:?}: {files:?}");
    }
    Ok(())
}

/// Nothing is published from a paused rollout, or from a spec that was suspended all its life.
fn pause_holds(trace: &Trace) -> Result<(), String> {
    for (at, active) in accepted(trace) {
        require!(!active.paused, "published at {at:?}: {active:?}");
    }
    for step in publications(trace) {
        let was_active = specs_of(trace, &step).any(|write| write.after["spec"]["suspend"] != true);
        require!(was_active, "published at {:?} while suspended", step.at);
    }
    Ok(())
}

/// Returns the versions of the config that a publication can have come from.
fn specs_of<'a>(trace: &'a Trace, step: &Transition<'_>) -> impl Iterator<Item = &'a Write> {
    let (edit, at) = (values(step.after)["spec"].take(), step.at);
    trace.configs().filter(move |write| {
        write.at <= at && write.after["spec"]["layers"][0]["inline"]["spec"] == edit
    })
}

/// Content that was rolled back returns under a new number, and only by `retry` or for a reason
/// that the status gives. Other content in between makes it a new change.
fn no_second_try(trace: &Trace) -> Result<(), String> {
    let (mut standing, mut published) = (None, 0);
    for Transition {
        at, before, after, ..
    } in trace.transitions()
    {
        // A published Secret that was lost has taken its rejections along.
        if std::mem::replace(&mut published, after.revision) != before.revision {
            standing = None;
        }
        // The write that ends a rollback comes before the one that begins the next trial.
        let rollback = before.rollout_state.rolled_back.as_ref();
        standing = rollback.map(|last| (last, at)).or(standing);
        let (revision, hash) = match &after.rollout_state.rollout {
            Some(active) => (active.proposal.revision, &active.proposal.hash),
            None if after.revision != before.revision && after.restored.is_none() => {
                (after.revision, &after.hash)
            }
            None => continue,
        };
        let Some((last, ended_at)) = standing.take() else {
            continue;
        };
        let has_reason = trace.configs().any(|write| {
            let returned = &write.after["status"]["returned"];
            write.at >= ended_at && returned["revision"] == last.revision
        });
        let was_reverted = trace.configs().any(|write| {
            let is_at_rest = write.after["status"]["phase"] == "Published";
            (ended_at..at).contains(&write.at) && is_at_rest
        });
        let may_try = *hash != last.hash
            || was_commanded(trace, names::RETRY, last.revision)
            || has_reason
            || was_reverted;
        require!(
            may_try && revision > last.revision,
            "at {at:?}, revision {revision} after {last:?}"
        );
    }
    Ok(())
}

/// Each candidate has a number above all earlier ones, as long as the head is there to remember.
fn numbers_once(trace: &Trace) -> Result<(), String> {
    let (mut highest, mut last_uid) = (0, "");
    for write in trace.named("Secret", "web.quorate") {
        let Some(head) = &write.content else {
            highest = 0;
            continue;
        };
        let proposal = head.rollout_state.rollout.as_ref().map(|one| &one.proposal);
        if let Some(new) = proposal.filter(|proposal| proposal.uid != last_uid) {
            require!(new.revision > highest, "at {:?}: {new:?}", write.at);
            (highest, last_uid) = (new.revision, &new.uid);
        }
        highest = highest.max(head.revision);
    }
    Ok(())
}

/// A revision that all pods had long reported when it was replaced is the one to return to.
fn last_good(trace: &Trace) -> Result<(), String> {
    /// The operator trusts a list without reports for 5 s.
    const LONG: Duration = Duration::from_secs(6);
    for step in publications(trace).filter(|step| step.before.rollout_state.baking_since.is_none())
    {
        let Some(edit) = specs_of(trace, &step).next() else {
            continue;
        };
        let since = edit.at.saturating_sub(LONG);
        let mut news = trace.of("Pod").chain(trace.of("ConfigReplica"));
        let reports = trace.at("ConfigReplica", since);
        let all_ran_it = trace
            .at("Pod", since)
            .values()
            .filter(|pod| node::is_live(pod))
            .all(|pod| {
                let report = reports.get(format!("web.{}", meta(pod, "uid")).as_str());
                report.is_some_and(|one| {
                    one["spec"]["state"] == "Applied"
                        && one["spec"]["revision"] == step.before.revision
                })
            });
        if all_ran_it && !news.any(|write| (since..=step.at).contains(&write.at)) {
            let (good, at) = (step.after.last_good, step.at);
            let is_kept = good.and_then(|good| trace.hash_of(good)) == Some(&step.before.hash);
            require!(
                is_kept,
                "at {at:?}, it is {good:?} and not {}",
                step.before.revision
            );
        }
    }
    Ok(())
}
