//! Says which part a release or a restart gives a pod with a sidecar.

use quorate_crds::{
    Deploy, FurtherPods, Release, ReleaseStage, RestartTrial, RollbackCause, Rollout, StartUp,
    Turnover, head::Head, pod_id,
};

use crate::{
    decide::{
        facts::{RolloutInputs, Runs, Traits},
        pods::Exposure,
    },
    observed::{Part, Pod, ReplicaReport, health::PodTemplate},
};

/// Adds what the releases say of the followers, whose parts are assigned: what is expected of the
/// start of a new pod, and which pods need a restart.
pub fn describe(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let health = &head.rollout_state.health;
    // A new version may start more slowly than its predecessor, so it gets the whole deadline.
    let usual = StartUp {
        seconds: i64::MAX,
        crashes: (health.starts.iter().map(|known| known.start.crashes).max()).unwrap_or_default(),
    };
    for row in &mut inputs.pods.rows {
        let pod = &mut row.pod;
        match pod.part {
            Part::New => pod.health.usual = Some(usual),
            Part::Waiting => row.access = None,
            _ => {
                pod.health.usual = pod
                    .health
                    .usual
                    .or_else(|| usual_before_turnover(pod, head));
            }
        }
        if matches!(row.runs, Runs::Files) {
            pod.health.has_rejected_start = has_rejected_start(pod, head);
        }
    }
    excuse_pods_that_restart(inputs, rollout, head);
}

/// The record of the turnover in which a pod has started on a change.
fn turnover_of<'a>(pod: &Pod, head: &'a Head) -> Option<&'a Turnover> {
    let turnover = head.rollout_state.health.turnover.as_deref()?;
    (turnover.replacements.contains(&pod_id(&pod.uid))).then_some(turnover)
}

/// How the pods have started that this pod replaces. They may all be gone.
fn usual_before_turnover(pod: &Pod, head: &Head) -> Option<StartUp> {
    let turnover = turnover_of(pod, head)?;
    turnover.usual.get(&*pod.health.workload).copied()
}

fn release_of<'a>(template: &PodTemplate, head: &'a Head) -> Option<&'a Release> {
    let release = head.rollout_state.health.releases.get(&template.workload)?;
    release.spec_of(&template.hash).map(|_| release)
}

/// The trial of a change with the restart that has brought this template.
fn restart_of<'a>(template: &PodTemplate, head: &'a Head) -> Option<&'a RestartTrial> {
    let deploy = release_of(template, head)?.deploy.as_ref()?;
    (deploy.restart.as_ref()).filter(|_| deploy.template == template.hash)
}

/// The part of a pod in the release of its workload, if it has one.
#[must_use]
pub fn in_release(pod: &Pod, report: Option<&ReplicaReport>, head: &Head) -> Option<Part> {
    let (template, state) = (pod.health.template.as_ref()?, &head.rollout_state);
    let (release, id) = (release_of(template, head)?, pod_id(&pod.uid));
    if release.newcomer.as_ref() == Some(&id) {
        return Some(Part::Aside);
    }
    if tries_with_restart(pod, report, head) {
        return Some(Part::New);
    }
    let (content, is_current) = (
        release.content.as_ref()?,
        release.current.has(&template.hash),
    );
    if content.follows_abort {
        let is_held = is_current && state.rollout.is_none() && !release.is_probe(&id);
        return is_held.then_some(Part::Unsuited);
    }
    match (content.stage, is_current) {
        (ReleaseStage::Trying, true) => Some(Part::New),
        (ReleaseStage::Trying, false) => Some(Part::Replaced),
        (ReleaseStage::Over, _) | (_, false) => None,
        (_, true) => Some(Part::Unsuited),
    }
}

/// Whether a pod of a restart has started on the candidate, or is about to.
fn tries_with_restart(pod: &Pod, report: Option<&ReplicaReport>, head: &Head) -> bool {
    let trial = (pod.health.template.as_ref()).and_then(|template| restart_of(template, head));
    let Some((trial, active)) = trial.zip(head.rollout_state.rollout.as_ref()) else {
        return false;
    };
    if trial.has_ended || trial.hash != active.proposal.hash || active.mode.step().is_none() {
        return false;
    }
    let has_started_on_it = report.is_some_and(|report| {
        let since = report.switched_at().unwrap_or_default();
        report.has_files_of(active.proposal.revision)
            && Exposure { pod, since }.has_started_with_files()
    });
    let id = pod_id(&pod.uid);
    trial.is_first(&id)
        || (trial.admits(&id) && (has_started_on_it || pod.health.start.ready.is_none()))
}

/// Whether a pod has started on a change that was then found to be bad, and still runs. Its program
/// may have read the change only at its start, so the old files need not heal it. A pod that has
/// worked is spared if an outage may explain the failure.
fn has_rejected_start(pod: &Pod, head: &Head) -> bool {
    let trial = (pod.health.template.as_ref()).and_then(|template| restart_of(template, head));
    let trial = trial.filter(|trial| trial.has_ended && trial.admits(&pod_id(&pod.uid)));
    let of_turnover = || turnover_of(pod, head)?.rejected.as_ref();
    let has_worked = pod.ready || Exposure { pod, since: 0 }.has_worked();
    // A change that no program has read passes its steps, and fails at the first starts after them.
    let of_publication = || {
        let last = head.rollout_state.rolled_back.as_ref()?;
        let was_there = pod.health.created_at < last.at.as_second();
        (head.restored.is_some() && was_there && !has_worked).then_some(&last.hash)
    };
    let hash = (trial.map(|trial| &trial.hash))
        .or_else(of_turnover)
        .or_else(of_publication);
    let Some(rejected) = hash.and_then(|hash| head.rollout_state.rejected(hash)) else {
        return false;
    };
    let may_be_outage =
        rejected.cause == RollbackCause::Unknown || Traits::of(rejected.cause).is_weak_evidence;
    let has_run_since = (pod.health.start.oldest_run)
        .is_some_and(|started_at| started_at < rejected.rollback.at.as_second());
    if has_worked {
        has_run_since && !may_be_outage
    } else {
        has_run_since || pod.health.is_backing_off
    }
}

/// Whether a starting pod of this template is to wait for the first step. It has no files, so it
/// says nothing about any content, and it lacks no access.
#[must_use]
pub fn must_wait(template: &PodTemplate, head: &Head) -> bool {
    restart_of(template, head).is_some_and(|trial| {
        !trial.has_ended
            && trial.further_pods == FurtherPods::Wait
            && trial.began.is_some()
            && !trial.is_first(&pod_id(&template.pod))
    })
}

/// A pod that a restart is about to replace needs no further restart for its new files.
fn excuse_pods_that_restart(inputs: &mut RolloutInputs, rollout: &Rollout, head: &Head) {
    let (now, deadline) = (
        inputs.now.as_second(),
        rollout.progress_deadline().seconds(),
    );
    let is_moving = |(workload, deploy): &(&String, &Deploy)| {
        inputs.pods.templates().any(|pod| {
            pod.workload == **workload
                && pod.hash == deploy.template
                && now - pod.created_at < deadline.cast_signed()
        })
    };
    let deploys = head.rollout_state.health.releases.iter();
    let moving: Vec<_> = deploys
        .filter_map(|(workload, release)| Some((workload, release.deploy.as_ref()?)))
        .filter(is_moving)
        .collect();
    for pod in inputs
        .pods
        .taking_part_mut()
        .filter(|pod| !pod.health.outdated.is_empty())
    {
        let is_replaced = pod.health.template.iter().any(|own| {
            (moving.iter())
                .any(|(workload, deploy)| own.workload == **workload && own.hash != deploy.template)
        });
        if is_replaced {
            pod.health.outdated.clear();
            pod.health.awaits_restart = true;
        }
    }
}
