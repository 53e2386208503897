//! Computes what status and events show of a protected workload.

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::ObjectReference, events::v1::Event};
use quorate_crds::{
    DistributedConfig, FailedRelease, PodCounts, RestartState, RestartStatus, RolledBack,
    WorkloadRef, head::Head,
};

use super::{
    ConditionSet, Findings,
    conditions::{reconciling, stalled},
    count,
    events::{Draft, MAX_NOTE_BYTES},
    health::Troubles,
    sources::differing_secrets,
    truncated,
};
use crate::{
    Reason,
    decide::{
        delivery::halt,
        facts::{RolloutInputs, Times, Traits, words::name_list},
    },
    store::ShownVerdict,
};

/// The reason of a Deployment's verdict by which the chart's webhook selects its status.
const RELEASE_FAILED: &str = "ReleaseFailed";

/// Takes `Ready` from a protected workload that does not run the published content yet.
#[must_use]
pub fn with_restart(
    conditions: ConditionSet,
    restart: Option<&RestartStatus>,
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    let Some(restart) = restart else {
        return conditions;
    };
    if let Some(why) = restart.message.as_ref().filter(|_| inputs.is_aside()) {
        return stalled(
            Reason::RestartBlocked,
            format!("{}: {why}", restart.workload),
        );
    }
    if conditions.ready != Some(true) {
        return conditions;
    }
    let with = |text: &str| format!("{}, but {} {text}", conditions.message, restart.workload);
    let has_outdated_pods = inputs
        .staying_pinned()
        .any(|pinned| pinned.hash.as_ref() != Some(&head.hash));
    match (restart.state, &restart.message) {
        _ if conditions.reason == Reason::Suspended => conditions,
        (RestartState::Paused, _) if has_outdated_pods => reconciling(
            Reason::RolloutProgressing,
            with("replaces no pod until a person does"),
        ),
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

/// Takes `RolledBack` from a config whose workloads have stopped short of replacing the pods with
/// the rejected content.
#[must_use]
pub fn with_leftovers(
    conditions: ConditionSet,
    restarts: &[RestartStatus],
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    let rolled_back = head.rollout_state.rolled_back.as_ref();
    let Some(rollback) = rolled_back.filter(|_| conditions.reason == Reason::RolledBack) else {
        return conditions;
    };
    let has_partition =
        (inputs.workload.as_ref()).is_some_and(|workload| workload.state.partition > 0);
    let has_stopped = |restart: &RestartStatus| match restart.state {
        RestartState::Pending => restart.message.is_some(),
        _ if restart.hash != head.hash => false,
        RestartState::Paused | RestartState::Failed | RestartState::Held => true,
        RestartState::Restarted | RestartState::Unchanged => has_partition,
        RestartState::Restarting | RestartState::Missing => false,
    };
    let left = inputs
        .staying_pinned()
        .filter(|pinned| pinned.hash.as_ref() == Some(&rollback.hash));
    let names = name_list(left.map(|pinned| pinned.pod.name.as_str()));
    if names.is_empty() || !restarts.iter().any(has_stopped) {
        return conditions;
    }
    let message = format!(
        "the rollback has not reached these pods, which their workload does not replace by itself: \
         {names}; {}",
        conditions.message
    );
    stalled(Reason::RestartFailed, message)
}

/// Names the pods that get traffic although their release has failed a gate.
#[must_use]
pub fn with_leaks(
    mut conditions: ConditionSet,
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    let failure =
        halt::standing(head, inputs).filter(|failure| Traits::of(failure.cause).outlasts_readiness);
    let ready = (inputs.staying_pinned()).filter(|pinned| pinned.pod.ready && pinned.has(head));
    let names = name_list(ready.map(|pinned| pinned.pod.name.as_str()));
    // An eviction takes a moment.
    let has_lasted = |failure: &&FailedRelease| {
        (failure.failed_at)
            .is_none_or(|at| inputs.seconds_since(at).cast_signed() >= Times::REPORT_LAG)
    };
    if let Some(failure) = failure.filter(has_lasted).filter(|_| !names.is_empty()) {
        let why = if failure.is_closed {
            "until their disruption budget allows an eviction"
        } else {
            "because too few old pods serve"
        };
        conditions.message += &format!("; new pods still get traffic {why}: {names}");
    }
    conditions
}

/// What the workload itself is to show, while its pods do not run what was applied.
#[must_use]
pub fn workload_verdict(
    conditions: &ConditionSet,
    findings: &Findings,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<ShownVerdict> {
    let state = &head.rollout_state;
    let shown = |reason: &str, message: String, failed_template| ShownVerdict {
        reason: reason.to_owned(),
        message: truncated(&format!("Quorate: {message}"), MAX_NOTE_BYTES),
        failed_template,
    };
    let difference =
        differing_secrets(findings).map_or_else(String::new, |text| format!(", and {text}"));
    if let Some(failure) = halt::failure(head, inputs) {
        let result = match halt::standing(head, inputs) {
            Some(_) => "the release has failed",
            None => "the release has failed, and its ConfigMaps and Secrets were taken back",
        };
        let message = format!("{result}{difference}: {}", failure.reason);
        return Some(match failure.told_at {
            Some(_) => shown(RELEASE_FAILED, message, Some(failure.template.clone())),
            None => shown(Reason::PodsFailing.as_str(), message, None),
        });
    }
    if conditions.reason == Reason::Pinned && !findings.lacking.is_empty() {
        let sources: Vec<_> = (findings.lacking.iter())
            .map(|lacking| lacking.source.to_string())
            .collect();
        let sources = name_list(sources.iter().map(String::as_str));
        let message = format!(
            "a pin keeps the changes of {sources} from the pods{difference}: `kubectl quorate unpin` ends it"
        );
        return Some(shown(Reason::Pinned.as_str(), message, None));
    }
    let on_second_try = (state.rejected(&head.hash)).filter(|_| state.baking_since.is_some());
    let rollback =
        (state.rolled_back.as_ref()).or(on_second_try.map(|rejected| &rejected.rollback));
    match rollback {
        Some(rollback) => {
            let message = format!(
                "a change of its ConfigMaps or Secrets was taken back{difference}: {}",
                rollback.reason
            );
            Some(shown(Reason::RolledBack.as_str(), message, None))
        }
        None => (conditions.stalled)
            .then(|| shown(conditions.reason.as_str(), conditions.message.clone(), None)),
    }
}

/// Counts the pods by the content that they have started on.
pub(super) fn pod_counts(head: &Head, inputs: &RolloutInputs) -> PodCounts {
    let all = || inputs.staying_pinned().chain(&inputs.protected.standbys);
    let has_it = all().filter(|pod| pod.hash.as_ref() == Some(&head.hash));
    let (applied, desired) = (count(has_it.count()), count(all().count()));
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
        "{} does not use this content, because the change was taken back: {}",
        workload.unwrap_or_default(),
        entry.reason
    );
    let step = config.metadata.uid.clone().unwrap_or_default();
    Draft::warning(entry.revision, "RolledBack", &note)
        .of_step(&step)
        .about(source, now)
}
