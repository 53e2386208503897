//! Computes what status and events show of a protected workload.

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::ObjectReference, events::v1::Event};
use quorate_crds::{
    DistributedConfig, FailedRelease, PodCounts, RestartState, RestartStatus, RolledBack,
    WorkloadKind, WorkloadRef, WorkloadState, head::Head,
};
use quorate_resolve::workload::{Content, Source};

use super::{
    ConditionSet, Findings, LackingSource,
    account::{self, Told},
    conditions::{reconciling, stalled},
    count,
    events::{Draft, MAX_NOTE_BYTES},
    health::Troubles,
    rollbacks, truncated,
};
use crate::{
    Reason,
    decide::{
        delivery::{halt, strays::Strays},
        facts::{RolloutInputs, Times, Traits, words::name_list},
        sources::Hold,
    },
    observed::{Acceptance, LastWrite, ObservedWorkload, ShownVerdict, TemplateId},
};

/// The reason of a Deployment's verdict by which the chart's webhook selects its status.
const RELEASE_FAILED: &str = "ReleaseFailed";

/// Sets `Ready` to False for a protected workload that does not run the published content yet.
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
    if restart.message.is_some() && inputs.is_aside() {
        return stalled(Reason::RestartBlocked, conditions.message);
    }
    if conditions.ready != Some(true) || conditions.reason == Reason::Suspended {
        return conditions;
    }
    let has_outdated_pods = inputs
        .pods
        .staying_fixed()
        .any(|row| row.hash() != Some(&head.hash));
    match (restart.state, &restart.message) {
        (RestartState::Pending, Some(_)) => stalled(Reason::RestartBlocked, conditions.message),
        (RestartState::Paused, _) if !has_outdated_pods => conditions,
        (RestartState::Paused | RestartState::Pending | RestartState::Restarting, _) => {
            reconciling(Reason::RolloutProgressing, conditions.message)
        }
        (RestartState::Failed, _) => stalled(Reason::RestartFailed, conditions.message),
        _ if Strays::of(head, inputs).run_other_content() => {
            reconciling(Reason::RolloutProgressing, conditions.message)
        }
        _ => conditions,
    }
}

/// Replaces the reason `RolledBack` if a config's workloads have stopped short of replacing the
/// pods with the rejected content.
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
    if Strays::of(head, inputs).run_other_content() {
        return stalled(Reason::RestartFailed, conditions.message);
    }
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
        .pods
        .staying_fixed()
        .filter(|row| row.hash() == Some(&rollback.hash));
    let names = name_list(left.map(|row| row.pod.name.as_str()));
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
pub(super) fn leak(head: &Head, inputs: &RolloutInputs) -> Option<String> {
    let failure =
        halt::standing(head, inputs).filter(|failure| Traits::of(failure.cause).outlasts_readiness);
    let ready = (inputs.pods.staying_fixed()).filter(|row| row.pod.ready && row.has(head));
    let names = name_list(ready.map(|row| row.pod.name.as_str()));
    // An eviction takes a moment, so the pods are named only once the failure has lasted.
    let has_lasted = |failure: &&FailedRelease| {
        (failure.failed_at)
            .is_none_or(|at| inputs.seconds_since(at).cast_signed() >= Times::REPORT_LAG)
    };
    let failure = failure.filter(has_lasted).filter(|_| !names.is_empty())?;
    let why = if failure.is_closed {
        "until their disruption budget allows an eviction"
    } else {
        "because too few old pods serve"
    };
    Some(format!("new pods still get traffic {why}: {names}"))
}

/// Whether the write of a source and the workload's present template belong to one deploy.
#[must_use]
pub fn came_with_template(workload: &ObservedWorkload, write: &LastWrite) -> bool {
    // The tool's time also moves when it changes another field of the workload.
    let template_age = write.at.duration_since(workload.template_seen_at).as_secs();
    let mut deploy = workload.template_write.iter();
    deploy.any(|deploy| write.tool == deploy.tool && write.at <= deploy.at)
        && template_age < Times::WATCH_LAG
}

/// A source whose refused change has come with a Deployment's present template, in one deploy.
#[must_use]
pub fn refused_with_template<'a>(
    workload: &ObservedWorkload,
    present: &Content,
    findings: &'a Findings,
) -> Option<&'a Source> {
    let is_refused = |lacking: &&LackingSource| {
        // What is missing may still arrive.
        lacking.hold == Some(Hold::Unfit) && !present.incomplete.contains(&lacking.source)
    };
    let came_with_it = |lacking: &&LackingSource| {
        let write = findings.writes.get(&lacking.source);
        write.is_some_and(|write| came_with_template(workload, write))
    };
    let brought = findings
        .lacking
        .iter()
        .filter(is_refused)
        .find(came_with_it)?;
    (workload.reference.kind == WorkloadKind::Deployment).then_some(&brought.source)
}

/// What the workload itself is to show, while its pods do not run what was applied.
#[must_use]
pub fn workload_verdict(
    (config, told): (&DistributedConfig, &Told),
    findings: &Findings,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<ShownVerdict> {
    let (account, conditions) = (&told.account, &told.conditions);
    let (state, failure) = (&head.rollout_state, halt::failure(head, inputs));
    let on_second_try = (state.rejected(&head.hash)).filter(|_| state.baking_since.is_some());
    let rollback =
        (state.rolled_back.as_ref()).or(on_second_try.map(|rejected| &rejected.rollback));
    let told_failure = failure.filter(|failure| failure.told_at.is_some());
    let refused_template = findings
        .template
        .as_ref()
        .filter(|_| findings.is_template_refused);
    let failed_template = (told_failure.map(|failure| failure.template.clone()))
        .or_else(|| refused_template.map(TemplateId::digest));
    // A rollback no longer counts when all its sources have been written again.
    let keeps_change_out = on_second_try.is_some()
        || (findings.lacking.iter()).any(|lacking| lacking.hold == Some(Hold::Rejected));
    let is_corrected = !keeps_change_out && !findings.lacking.is_empty();
    let has_failure =
        failure.is_some() || failed_template.is_some() || (rollback.is_some() && !is_corrected);
    if !has_failure && !conditions.stalled {
        return waiting_verdict(told, findings, inputs);
    }
    let reason = match () {
        () if failed_template.is_some() => RELEASE_FAILED,
        () if failure.is_some() => Reason::PodsFailing.as_str(),
        () if conditions.reason == Reason::Pinned && !findings.lacking.is_empty() => {
            Reason::Pinned.as_str()
        }
        () if rollback.is_some() => Reason::RolledBack.as_str(),
        () if conditions.reason == Reason::RestartBlocked => obstacle(findings, inputs),
        () => conditions.reason.as_str(),
    };
    // The verdict stays on the workload while a later change or a second try is under way. The
    // conditions are then about that trial, so the message comes from the rollback or the failure.
    let message = match (rollback, failure) {
        _ if account.state.needs_person() => conditions.message.clone(),
        (Some(rollback), _) => account::taken_back(config, Some(account), (head, rollback)).0,
        (None, Some(failure)) => format!("the release has failed: {}", failure.reason),
        (None, None) => conditions.message.clone(),
    };
    Some(ShownVerdict {
        reason: reason.to_owned(),
        message: truncated(&format!("Quorate: {message}"), MAX_NOTE_BYTES),
        failed_template,
        acceptance: Acceptance::Refused,
    })
}

/// What a workload shows of a change that has yet to reach its pods, while nothing has failed.
fn waiting_verdict(
    told: &Told,
    findings: &Findings,
    inputs: &RolloutInputs,
) -> Option<ShownVerdict> {
    let account = &told.account;
    let change = account.change.as_ref()?;
    let is_waiting = account.state == WorkloadState::Waiting && !change.sources.is_empty();
    let has_hold = |hold| {
        findings
            .lacking
            .iter()
            .any(|of| of.hold.as_ref() == Some(hold))
    };
    let state = &inputs.workload.as_ref()?.state;
    let keeps_old_pods = (state.is_paused || state.partition > 0) && told.conditions.reconciling;
    let (reason, acceptance) = if told.is_pending {
        (Reason::RolloutProgressing.as_str(), Acceptance::Open)
    } else if is_waiting && has_hold(&Hold::PendingRelease) {
        ("AwaitingDeploy", Acceptance::Deferred)
    } else if is_waiting && keeps_old_pods {
        (Reason::RolloutPaused.as_str(), Acceptance::Deferred)
    } else {
        return None;
    };
    let message = if is_waiting {
        told.conditions.message.clone()
    } else {
        format!("{} has yet to pass its trial", change.subject())
    };
    Some(ShownVerdict {
        reason: reason.to_owned(),
        message: truncated(&format!("Quorate: {message}"), MAX_NOTE_BYTES),
        failed_template: None,
        acceptance,
    })
}

/// Names what keeps a change from the pods, since `kubectl describe` shows only the reason.
fn obstacle(findings: &Findings, inputs: &RolloutInputs) -> &'static str {
    let of_hold = |lacking: &LackingSource| match lacking.hold.as_ref()? {
        Hold::FailedRelease => Some("DeployFailed"),
        Hold::RejectedBy(_) => Some("FailedElsewhere"),
        Hold::NoWayBack => Some("NoWayBack"),
        _ => None,
    };
    if inputs.is_aside() {
        return "CopiesRefused";
    }
    (findings.lacking.iter().find_map(of_hold)).unwrap_or(Reason::RestartBlocked.as_str())
}

/// Counts the pods by the content that they have started on.
pub(super) fn pod_counts(head: &Head, inputs: &RolloutInputs) -> PodCounts {
    let all = || inputs.pods.counted_fixed();
    let has_it = all().filter(|pod| pod.hash() == Some(&head.hash));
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

/// Refers to a workload by its namespace, its kind and name, and its uid.
#[must_use]
pub fn reference((namespace, workload, uid): (&str, &WorkloadRef, &str)) -> ObjectReference {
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

/// The warning on a source whose change was rolled back.
#[must_use]
pub fn refusal_event(
    config: &DistributedConfig,
    (head, entry): (&Head, &RolledBack),
    source: ObjectReference,
    now: Timestamp,
) -> Event {
    let workload = config
        .spec
        .workload
        .as_ref()
        .map(|of| of.reference().to_string());
    let note = format!(
        "the change was rolled back from {}, and is still in this object: {}",
        workload.unwrap_or_default(),
        rollbacks::explain(head, entry)
    );
    let step = config.metadata.uid.clone().unwrap_or_default();
    Draft::warning(entry.revision, "RolledBack", &note)
        .of_step(&step)
        .about(source, now)
}
