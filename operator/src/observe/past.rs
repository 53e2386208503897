//! Adds to a listed pod what the head, the log and the status know of its past. Pure.

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, GateStatus, RestartStatus, Rollout, Strategy};
use quorate_judge::{
    decide::{
        facts::{Runs, proofs, rollout_of},
        pods::History,
    },
    observed::{GateState, HeadSnapshot, ObservedWorkload, Pod, ReplicaReport},
};

use super::fixed_content;

/// Completes a pod that follows the head.
pub(super) fn add(
    pod: &mut Pod,
    report: Option<&ReplicaReport>,
    (config, snapshot): (&DistributedConfig, &HeadSnapshot),
    restarts: &[RestartStatus],
) {
    let Some(head) = snapshot.head() else {
        return;
    };
    let state = &head.rollout_state;
    pod.health.is_told |= report.is_some_and(|report| report.reload.has_subscriber);
    if let Some((readers, report)) = pod.health.readers.as_ref().zip(report) {
        let history = History {
            config: &config.name_any(),
            head,
            log: &snapshot.log,
            has_canaries: rollout_of(&config.spec).strategy == Strategy::Canary,
            restarts,
        };
        pod.health.outdated = history.outdated(readers, report);
    }
    add_well_at(pod, snapshot);
    // A pod that has hung since a rollback is replaced, and says nothing about later content.
    let is_victim = state.health.victims.iter().any(|all| all.has(&pod.uid));
    let is_heard = state.baking_since.is_some() && (!is_victim || pod.health.crashes() > 0);
    let unproven_since = state.health.unproven_since.filter(|_| is_heard);
    let interrupted = state
        .health
        .interrupted
        .as_ref()
        .filter(|canaries| state.rollout.is_some() && canaries.has(&pod.uid));
    let unproven_since = unproven_since.or(interrupted.map(|canaries| canaries.at));
    pod.health.unproven_since = unproven_since.map(Timestamp::as_second);
    let tried = state.rollout.iter().map(|active| &active.proposal);
    let mut tried = tried.filter(|of| report.is_some_and(|own| own.has_files_of(of.revision)));
    let hash = tried.next().map_or(&head.hash, |candidate| &candidate.hash);
    let earlier =
        proofs::starts(head, pod.health.code.as_deref()).find(|known| known.hash != *hash);
    pod.health.usual = earlier.map(|known| known.start);
}

fn add_well_at(pod: &mut Pod, snapshot: &HeadSnapshot) {
    let health = snapshot.head().map(|head| &head.rollout_state.health);
    let unhealthy = health.and_then(|health| health.unhealthy.as_ref());
    pod.health.well_at = unhealthy
        .filter(|unhealthy| !unhealthy.has(&pod.uid))
        .map(|unhealthy| unhealthy.at.as_second())
        .filter(|at| pod.health.created_at < *at);
}

/// The revision that a failed pod had, if that is known and can still matter.
pub(super) fn before_failure(
    pod: &mut Pod,
    report: Option<&ReplicaReport>,
    snapshot: &HeadSnapshot,
    workload: Option<&ObservedWorkload>,
) -> Option<Runs> {
    let head = snapshot.head()?;
    let Some(origin) = &pod.health.origin else {
        let report = report?;
        add_well_at(pod, snapshot);
        return Some(Runs::Ended {
            revision: report.reload.revision.or(report.running_revision)?,
            since: report.switched_at()?,
        });
    };
    // Content that returns must not be blamed for its last try.
    let is_new = pod.health.incidents.last()?.from >= head.decided_at.as_second();
    let content = fixed_content::of_origin(origin, snapshot, workload)?;
    let has_head = content.has_current_code && content.hash.as_ref() == Some(&head.hash);
    (is_new && has_head).then_some(Runs::Ended {
        revision: head.revision,
        since: pod.health.created_at,
    })
}

/// The failures in a row that the status shows of the gates since a step began.
pub(super) fn gate_failures(
    config: &DistributedConfig,
    since: Timestamp,
) -> BTreeMap<String, GateState> {
    let state = |shown: &GateStatus| GateState {
        failures: shown.failures.try_into().unwrap_or_default(),
        ..GateState::default()
    };
    // A check in the second in which the step began may be one of the step before.
    let shown = config.status.iter().flat_map(|status| &status.gates);
    shown
        .filter(|shown| shown.name != Rollout::LOG_GATE)
        .filter(|shown| shown.failures > 0 && shown.checked_at.0 > since)
        .map(|shown| (shown.name.clone(), state(shown)))
        .collect()
}
