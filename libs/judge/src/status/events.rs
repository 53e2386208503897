//! Builds the events of a config.

use jiff::Timestamp;
use k8s_openapi::{
    api::{core::v1::ObjectReference, events::v1::Event},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube_core::{ObjectMeta, Resource};
use quorate_crds::{
    Account, ContentRef, DistributedConfig, Phase, RestartState, RestartStatus, RolloutState,
    head::{Head, hex},
};
use sha2::{Digest, Sha256};

use super::{
    ACCESS_CONDITION, ConditionSet, MAX_MESSAGE_BYTES, account, health, microseconds,
    shown_condition, truncated,
};
use crate::{
    Reason,
    decide::{ApplyOutcome, facts::RolloutInputs, rollout_of},
    observed::{AccessStatus, HeadSnapshot, ObservedHead, PublishedHead},
};

/// The limit for an event's note, in bytes (events.k8s.io/v1 allows 1 kB).
pub(super) const MAX_NOTE_BYTES: usize = 1000;

/// The events of all revisions that the status does not show yet. There may be several, since an
/// earlier operator may have exited before it emitted theirs.
#[must_use]
pub fn publication_events(
    config: &DistributedConfig,
    outcome: Option<&ApplyOutcome>,
    snapshot: Option<&HeadSnapshot>,
    now: Timestamp,
) -> Vec<Event> {
    let Some(snapshot) = snapshot else {
        return Vec::new();
    };
    let reported = config
        .status
        .as_ref()
        .and_then(|status| status.revision)
        .unwrap_or_default();
    let published_revision = snapshot.published();
    let published = |(revision, hash, restored): (i64, &String, Option<i64>)| {
        let mut note = format!("revision {revision} is published ({hash})");
        if let Some(restored) = restored {
            note += &format!(", with the content of revision {restored}");
        }
        if config.spec.workload.is_some() {
            note = account::routine_note(revision, restored);
        }
        if let Some(ApplyOutcome::Published {
            repaired: Some(reason),
            ..
        }) = outcome
            && published_revision == Some(revision)
        {
            note += &format!("; it replaces a published Secret that somebody modified: {reason}");
        }
        let reason = if restored.is_some() {
            "Restored"
        } else {
            "Published"
        };
        Draft::normal(revision, reason, &note).build(config, now)
    };
    let unarchived = snapshot.unarchived();
    snapshot
        .log
        .iter()
        .map(|(revision, entry)| (*revision, &entry.hash, entry.restored))
        .chain(unarchived.map(|head| (head.revision, &head.hash, head.restored)))
        .filter(|(revision, ..)| *revision > reported)
        .map(published)
        .collect()
}

/// The event for those warnings about layers that the status does not show yet.
#[must_use]
pub fn layer_warnings(
    config: &DistributedConfig,
    warnings: &[String],
    now: Timestamp,
) -> Option<Event> {
    let is_new = |warning: &&String| {
        config
            .status
            .as_ref()
            .is_none_or(|status| !status.warnings.contains(warning))
    };
    let note = warnings
        .iter()
        .filter(is_new)
        .cloned()
        .collect::<Vec<_>>()
        .join("; ");
    (!note.is_empty()).then(|| {
        Draft::warning(0, "SuspiciousValue", &note)
            .of_step(&note)
            .build(config, now)
    })
}

/// The events of all rollout steps that the status does not show yet. There may be several, since
/// an earlier operator may have exited before it emitted theirs.
#[must_use]
pub fn rollout_events(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    account: Option<&Account>,
    now: Timestamp,
) -> Vec<Event> {
    let ObservedHead::Owned(PublishedHead { head, .. }) = &snapshot.observed else {
        return Vec::new();
    };
    let RolloutState {
        rollout,
        rolled_back,
        superseded,
        ..
    } = &head.rollout_state;
    let status = config.status.clone().unwrap_or_default();
    let mut events = Vec::new();
    if let Some(revision) = superseded.filter(|revision| status.superseded != Some(*revision)) {
        let note = format!(
            "revision {revision} was superseded before it was published: by new content, other rollout rules or a pin"
        );
        events.push(Draft::normal(revision, "Superseded", &note).build(config, now));
    }
    if let Some(entry) = rolled_back
        .as_ref()
        .filter(|entry| status.rolled_back != Some(entry.revision))
    {
        let (note, _) = account::taken_back(config, account, (head, entry));
        events.push(Draft::warning(entry.revision, "RolledBack", &note).build(config, now));
    }
    events.extend(super::returns::event(config, head, now));
    let Some(active) = rollout else {
        return events;
    };
    let ContentRef { revision, hash, .. } = &active.proposal;
    let reported = status
        .candidate
        .filter(|reported| reported.uid == active.proposal.uid);
    let strategy = rollout_of(&config.spec).strategy;
    if reported.is_none() {
        let note = format!("revision {revision} is proposed ({hash}), strategy {strategy}");
        events.push(Draft::normal(*revision, "Proposed", &note).build(config, now));
    }
    if let Some(step) = active.mode.step() {
        let reported = reported
            .and_then(|reported| reported.step)
            .and_then(|step| usize::try_from(step).ok())
            .unwrap_or_default();
        for number in reported + 1..=step + 1 {
            let count = rollout_of(&config.spec).steps.len().max(number);
            let note = format!("revision {revision}: step {number} of {count} begins");
            events.push(
                Draft::normal(*revision, "StepStarted", &note)
                    .of_step(&format!("step {number}"))
                    .build(config, now),
            );
        }
    }
    // The event of a long pause may have expired, and would be created again. So there is no event
    // if the previous status shows the pause already.
    if active.paused && !matches!(status.phase, Some(Phase::Paused | Phase::Suspended)) {
        let by = if config.spec.suspend {
            "spec.suspend"
        } else {
            "a user"
        };
        let note = format!("the rollout of revision {revision} is paused by {by}");
        let step = format!("paused {}", active.since);
        events.push(
            Draft::normal(*revision, "Paused", &note)
                .of_step(&step)
                .build(config, now),
        );
    }
    events
}

/// The events of all steps of restarts that the status does not show yet.
#[must_use]
pub fn restart_events(
    config: &DistributedConfig,
    restarts: &[RestartStatus],
    now: Timestamp,
) -> Vec<Event> {
    let is_new =
        |restart: &&RestartStatus| config.status.iter().all(|s| !s.restarts.contains(restart));
    let is_protected = config.spec.workload.is_some();
    let event = |restart: &RestartStatus| {
        let (type_, reason, text) = match restart.state {
            // For a protected workload, the events of its states cover these steps.
            RestartState::Restarting | RestartState::Failed if is_protected => return None,
            RestartState::Restarting => ("Normal", "Restarting", "restarts"),
            RestartState::Restarted => ("Normal", "Restarted", "is available"),
            RestartState::Held if is_protected => {
                ("Normal", "RestartHeld", "is back on an earlier template")
            }
            RestartState::Held => (
                "Normal",
                "RestartHeld",
                "keeps the revision that somebody chose",
            ),
            RestartState::Failed => ("Warning", "RestartFailed", "was not available in time"),
            _ => return None,
        };
        let RestartStatus {
            workload,
            uid,
            revision,
            remapped,
            ..
        } = restart;
        let cause = if restart.outputs_only {
            " with other outputs"
        } else {
            ""
        };
        let note = &if is_protected {
            format!("{workload} {text}")
        } else {
            format!("revision {revision}{cause}: {workload} {text}")
        };
        let step = &format!("{reason} {uid} {}", remapped.unwrap_or_default());
        let draft = Draft {
            type_,
            ..Draft::normal(*revision, reason, note)
        };
        Some(draft.of_step(step).build(config, now))
    };
    restarts.iter().filter(is_new).filter_map(event).collect()
}

/// The warning about conditions that require attention, unless the status shows them already.
#[must_use]
pub fn condition_warning(
    config: &DistributedConfig,
    conditions: &ConditionSet,
    snapshot: Option<&HeadSnapshot>,
    now: Timestamp,
) -> Option<Event> {
    let before = shown_condition(config, "Ready");
    let (reason, message) = (
        conditions.reason.as_str(),
        truncated(&conditions.message, MAX_MESSAGE_BYTES),
    );
    let revision = snapshot
        .and_then(HeadSnapshot::published)
        .unwrap_or_default();
    // Each further rejection or candidate changes the message, and would cause a new event. So for
    // these reasons the event is identified by the revision, and not by the message.
    let (identity, same) = if matches!(conditions.reason, Reason::Rejected | Reason::RolloutStarved)
    {
        (
            revision.to_string(),
            config.status.as_ref().and_then(|status| status.revision) == Some(revision),
        )
    } else {
        (
            message.clone(),
            before.is_some_and(|c| c.message == message),
        )
    };
    let emitted = same && before.is_some_and(|c| c.status != "True" && c.reason == reason);
    // A rollback has an event of its own, and an active rollout requires no attention.
    if conditions.ready == Some(true)
        || emitted
        || matches!(
            conditions.reason,
            Reason::RolledBack | Reason::RolloutProgressing | Reason::RolloutPaused
        )
    {
        return None;
    }
    let generation = config.metadata.generation.unwrap_or_default();
    let step = format!("{reason}\n{generation}\n{identity}");
    let draft = Draft::warning(revision, reason, &message).of_step(&step);
    Some(draft.build(config, now))
}

/// The warning about unhealthy pods, once for each revision and reason.
#[must_use]
pub fn health_warning(
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
    now: Timestamp,
) -> Option<Event> {
    let (reason, message) = health::Troubles::of(head, inputs).condition()?;
    let is_shown =
        shown_condition(config, health::CONDITION).is_some_and(|c| c.reason == reason.as_str());
    (!is_shown).then(|| Draft::warning(head.revision, reason.as_str(), &message).build(config, now))
}

/// The warning about `spec.access`, unless the status shows it already.
#[must_use]
pub fn access_warning(
    config: &DistributedConfig,
    access: &AccessStatus,
    now: Timestamp,
) -> Option<Event> {
    let before = shown_condition(config, ACCESS_CONDITION);
    let (reason, message) = (
        access.reason.as_str(),
        truncated(&access.message, MAX_MESSAGE_BYTES),
    );
    let emitted = before.is_some_and(|c| c.reason == reason && c.message == message);
    if access.granted || emitted {
        return None;
    }
    let generation = config.metadata.generation.unwrap_or_default();
    let step = format!("{reason}\n{generation}\n{message}");
    let draft = Draft::warning(0, reason, &message).of_step(&step);
    Some(draft.build(config, now))
}

/// The warning that the published revision is not in the history, once for each revision and
/// reason.
#[must_use]
pub fn archive_warning(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    now: Timestamp,
) -> Option<Event> {
    let (revision, failure) = (snapshot.published()?, snapshot.archive_failure.as_ref()?);
    Some(Draft::warning(revision, failure.reason.as_str(), &failure.message).build(config, now))
}

/// The warning that pods without a sidecar could not be annotated.
#[must_use]
pub fn volume_refresh_warning(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    error: &dyn std::fmt::Display,
    now: Timestamp,
) -> Event {
    let revision = snapshot.published().unwrap_or_default();
    let note = format!(
        "pods without a sidecar get the files of revision {revision} only at kubelet's next sync, within two minutes: {error}; \
         --refresh-volumes requires the right to patch pods (chart: volumeRefresh.enabled)"
    );
    Draft::warning(revision, "VolumeRefreshDenied", &note).build(config, now)
}

/// Gives an event another note.
pub fn reword(event: &mut Event, note: &str) {
    event.note = Some(truncated(note, MAX_NOTE_BYTES));
}

/// An event before it is built. Its name is derived from the config's uid, the revision and the
/// step, so that emitting it twice creates one event.
pub(super) struct Draft<'a> {
    revision: i64,
    type_: &'static str,
    reason: &'a str,
    note: &'a str,
    step: &'a str,
}

impl<'a> Draft<'a> {
    pub const fn normal(revision: i64, reason: &'a str, note: &'a str) -> Self {
        Self {
            revision,
            type_: "Normal",
            reason,
            note,
            step: reason,
        }
    }

    pub const fn warning(revision: i64, reason: &'a str, note: &'a str) -> Self {
        Self {
            type_: "Warning",
            ..Self::normal(revision, reason, note)
        }
    }

    /// Distinguishes events with the same revision and reason.
    pub const fn of_step(self, step: &'a str) -> Self {
        Self { step, ..self }
    }

    pub fn build(self, config: &DistributedConfig, now: Timestamp) -> Event {
        self.about(config.object_ref(&()), now)
    }

    pub fn about(self, object: ObjectReference, now: Timestamp) -> Event {
        let Self {
            revision,
            type_,
            reason,
            note,
            step,
        } = self;
        let uid = object.uid.as_deref().unwrap_or_default();
        let name = format!("{:.200}", object.name.as_deref().unwrap_or_default());
        let id = hex(&Sha256::digest(format!("{uid}\n{revision}\n{step}")));
        Event {
            metadata: ObjectMeta {
                name: Some(format!(
                    "{}.{}",
                    name.trim_end_matches(['.', '-']),
                    &id[..16]
                )),
                namespace: object.namespace.clone(),
                ..ObjectMeta::default()
            },
            event_time: Some(MicroTime(microseconds(now))),
            action: Some("Reconcile".into()),
            reason: Some(reason.to_owned()),
            note: Some(truncated(note, MAX_NOTE_BYTES)),
            type_: Some(type_.to_owned()),
            regarding: Some(object),
            reporting_controller: Some("quorate.io/operator".into()),
            reporting_instance: Some("quorate-operator".into()),
            ..Event::default()
        }
    }
}
