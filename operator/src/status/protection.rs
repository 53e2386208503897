//! Computes what status and events show of a protected workload.

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::ObjectReference, events::v1::Event};
use quorate_crds::{
    DistributedConfig, PodCounts, RestartState, RestartStatus, RolledBack, WorkloadRef, head::Head,
};

use super::{
    ConditionSet,
    conditions::{reconciling, stalled},
    count,
    events::Draft,
    health::Troubles,
};
use crate::{Reason, decide::rollout::RolloutInputs};

/// Takes `Ready` from a protected workload that does not run the published content yet.
#[must_use]
pub fn with_restart(conditions: ConditionSet, restart: Option<&RestartStatus>) -> ConditionSet {
    let Some(restart) = restart.filter(|_| conditions.ready == Some(true)) else {
        return conditions;
    };
    let with = |text: &str| format!("{}, but {} {text}", conditions.message, restart.workload);
    match (restart.state, &restart.message) {
        _ if conditions.reason == Reason::Suspended => conditions,
        (RestartState::Pending, Some(why)) => stalled(
            Reason::RestartBlocked,
            with(&format!("is not restarted: {why}")),
        ),
        (RestartState::Pending | RestartState::Restarting, _) => reconciling(
            Reason::RolloutProgressing,
            with("has yet to start all its pods"),
        ),
        (RestartState::Failed, _) => stalled(
            Reason::RestartFailed,
            with("has not become available: its events and those of its pods say why"),
        ),
        _ => conditions,
    }
}

/// Counts the pods by the content that they have started on.
pub(super) fn pod_counts(head: &Head, inputs: &RolloutInputs) -> PodCounts {
    let has_it = inputs
        .staying_pinned()
        .filter(|pod| pod.hash.as_ref() == Some(&head.hash));
    let (applied, desired) = (
        count(has_it.count()),
        count(inputs.staying_pinned().count()),
    );
    let unhealthy = count(Troubles::of(head, inputs).count());
    let mut summary = format!("{applied}/{desired}");
    if unhealthy > 0 {
        summary += &format!(" ({unhealthy} unhealthy)");
    }
    PodCounts {
        desired,
        applied,
        unhealthy,
        summary,
        ..PodCounts::default()
    }
}

fn reference((namespace, workload, uid): (&str, &WorkloadRef, &str)) -> ObjectReference {
    ObjectReference {
        api_version: Some("apps/v1".to_owned()),
        kind: Some(format!("{:?}", workload.kind)),
        namespace: Some(namespace.to_owned()),
        name: Some(workload.name.clone()),
        uid: Some(uid.to_owned()),
        ..ObjectReference::default()
    }
}

/// An event of a config, about its workload: namespace, kind and name, and uid.
#[must_use]
pub fn on_workload(event: &Event, workload: (&str, &WorkloadRef, &str)) -> Event {
    let mut copy = event.clone();
    copy.metadata.name = event
        .metadata
        .name
        .as_ref()
        .map(|name| format!("{name}-workload"));
    copy.related = copy.regarding.replace(reference(workload));
    copy
}

/// A warning about a workload that has no config.
#[must_use]
pub fn workload_event(
    workload: (&str, &WorkloadRef, &str),
    reason: &str,
    note: &str,
    now: Timestamp,
) -> Event {
    Draft::warning(0, reason, note).about(reference(workload), now)
}

/// The warning on a source whose change was taken back.
#[must_use]
pub fn refusal_event(
    config: &DistributedConfig,
    entry: &RolledBack,
    source: ObjectReference,
    now: Timestamp,
) -> Event {
    let workload = config
        .spec
        .workload
        .as_ref()
        .map(|of| of.reference().to_string());
    let note = format!(
        "{} does not use this content, and runs the last good one: revision {} was rolled back: {}",
        workload.unwrap_or_default(),
        entry.revision,
        entry.reason
    );
    let step = config.metadata.uid.clone().unwrap_or_default();
    Draft::warning(entry.revision, "RolledBack", &note)
        .of_step(&step)
        .about(source, now)
}
