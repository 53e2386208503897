//! Computes what users see of a run: the status of the config, and events.

pub mod account;
mod compat;
mod conditions;
mod delivery;
mod endings;
mod events;
mod findings;
mod gates;
mod grounds;
mod health;
mod independence;
mod logs;
mod nodes;
mod notices;
mod outputs;
mod pod_specs;
mod pods;
mod protection;
mod refusals;
mod refused_pods;
mod requests;
mod restart_limits;
mod returns;
mod rollbacks;
mod run;
mod sources;
mod starts;
mod unstarted;
mod waiting;
mod waves;
mod withheld;
mod without_effect;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, Time};
use kube_core::ResourceExt;
use quorate_crds::{
    Account, ActiveRollout, AgreementStatus, CandidateStatus, DistributedConfig,
    DistributedConfigStatus, HistoryEntry, RolloutState,
};

use self::{conditions::phase, events::MAX_NOTE_BYTES, pods::pod_counts};
use crate::{
    Key, Reason,
    decide::{
        facts::{Progress, RolloutInputs},
        prunable_revisions, rollout_of,
    },
    observed::{AccessStatus, HeadSnapshot, LogEntry, ObservedHead, PublishedHead, config_ref},
};

pub use conditions::{ConditionSet, conditions, run_failed};
pub use delivery::DeliveryInputs;
pub use endings::{Means, PodEnding};
pub use events::{
    access_warning, archive_warning, condition_warning, health_warning, layer_warnings,
    publication_events, restart_events, reword, rollout_events, volume_refresh_warning,
};
pub use findings::Findings;
pub use gates::gate_status;
pub use health::with_health;
pub use independence::{Independence, ValueState};
pub use logs::noise_event;
pub use nodes::node_warning;
pub use notices::Notice;
pub use outputs::{add_output_writers, with_rejected_outputs};
pub use pod_specs::with_releases;
pub use protection::{
    came_with_template, on_workload, reference, refusal_event, refused_with_template,
    with_leftovers, with_restart, workload_event, workload_verdict,
};
pub use refusals::Refusals;
pub use restart_limits::restart_limits;
pub use returns::RETURNED;
pub use run::RunState;
pub use sources::{
    LackingSource, lacking_sources, outdating_sources, short_deadline, trial_warnings,
    with_differing_secrets, with_holds, workload_warnings,
};
pub use starts::start_warnings;
pub use unstarted::{with_start_command, with_waiting_pods};
pub use waves::{LaterWave, wave_of};
pub use withheld::withheld;

/// The limit for a condition's message, in bytes.
const MAX_MESSAGE_BYTES: usize = 8 * 1024;

/// The type of the condition about `spec.access`.
const ACCESS_CONDITION: &str = "AccessGranted";

/// The type of the condition that exists while the published revision is not in the history.
const ARCHIVE_CONDITION: &str = "Archived";

/// The limit for sources in a status.
const MAX_SOURCES: usize = 256;

/// The limit for history entries in a status.
const MAX_HISTORY: usize = 100;

/// Everything that a config's status is computed from, besides the config itself.
#[derive(Clone, Debug)]
pub struct StatusInputs<'a> {
    /// The conditions Ready, Reconciling and Stalled.
    pub conditions: &'a ConditionSet,
    /// The condition about `spec.access`.
    pub access: Option<&'a AccessStatus>,
    /// The published Secret and the history; `None` if they could not be read.
    pub snapshot: Option<&'a HeadSnapshot>,
    /// The pods and their reports.
    pub rollout: Option<&'a RolloutInputs>,
    /// The progress of the active rollout.
    pub progress: Option<&'a Progress>,
    /// Outputs and workloads; `None` after a failed run.
    pub delivery: Option<DeliveryInputs>,
    /// What is happening to the config or its workload.
    pub account: Option<&'a Account>,
    /// What the ClusterQuorum decided.
    pub agreement: Option<AgreementStatus>,
    /// The current time.
    pub now: Timestamp,
}

fn candidate_status(
    config: &DistributedConfig,
    active: &ActiveRollout,
    inputs: &StatusInputs<'_>,
) -> CandidateStatus {
    let progress = inputs.progress.cloned().unwrap_or_default();
    let step = active.mode.step();
    CandidateStatus {
        revision: active.proposal.revision,
        hash: active.proposal.hash.clone(),
        uid: active.proposal.uid.clone(),
        strategy: rollout_of(&config.spec).strategy,
        step: step.map(|step| count(step + 1)),
        steps: step.map(|step| count(rollout_of(&config.spec).steps.len().max(step + 1))),
        since: Time(whole_seconds(active.since)),
        baking_since: progress.baking_since.map(|at| MicroTime(microseconds(at))),
        total: count(progress.total),
        accepted: count(progress.accepted),
        rejected: count(progress.rejected),
        held: progress.is_held,
        message: truncated(
            if progress.message.is_empty() {
                &inputs.conditions.message
            } else {
                &progress.message
            },
            MAX_NOTE_BYTES,
        ),
    }
}

/// The `status.account` that a config shows now.
fn shown_account(config: &DistributedConfig) -> Option<&Account> {
    config.status.as_ref()?.account.as_deref()
}

/// The condition of this type that a config's status shows.
fn shown_condition<'a>(config: &'a DistributedConfig, type_: &str) -> Option<&'a Condition> {
    let all = &config.status.as_ref()?.conditions;
    all.iter().find(|one| one.type_ == type_)
}

/// A condition as the API stores it. It keeps its transition time until its status changes.
fn stored_condition(
    (config, now): (&DistributedConfig, Timestamp),
    (type_, holds): (&str, Option<bool>),
    reason: Reason,
    message: &str,
) -> Condition {
    let status = holds.map_or("Unknown", |holds| if holds { "True" } else { "False" });
    let before = shown_condition(config, type_).filter(|before| before.status == status);
    let since = before.map_or(whole_seconds(now), |before| before.last_transition_time.0);
    Condition {
        type_: type_.to_owned(),
        status: status.to_owned(),
        reason: reason.as_str().to_owned(),
        message: truncated(message, MAX_MESSAGE_BYTES),
        observed_generation: config.metadata.generation,
        last_transition_time: Time(since),
    }
}

fn count(number: usize) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

fn whole_seconds(time: Timestamp) -> Timestamp {
    Timestamp::from_second(time.as_second()).unwrap_or(time)
}

fn microseconds(time: Timestamp) -> Timestamp {
    Timestamp::from_microsecond(time.as_microsecond()).unwrap_or(time)
}

/// The status to write, or `None` if it is unchanged.
#[must_use]
pub fn new_status(
    config: &DistributedConfig,
    inputs: &StatusInputs<'_>,
) -> Option<DistributedConfigStatus> {
    let old = config.status.clone().unwrap_or_default();
    let mut status = DistributedConfigStatus {
        // After a failed run, the revision and the pods still describe an earlier generation, so
        // the new generation must not count as observed.
        observed_generation: match inputs.conditions.ready {
            Some(_) => config.metadata.generation,
            None => old.observed_generation,
        },
        phase: phase(inputs.conditions),
        // After a restart, the operator may not know the agreement yet. The previous agreement is
        // more useful than none, so it is kept.
        agreement: inputs.agreement.clone().or(old
            .agreement
            .clone()
            .filter(|_| config.spec.agreement.is_some())),
        conditions: condition_list(config, inputs),
        account: inputs.account.cloned().map(Box::new),
        ..old.clone()
    };
    if let Some(snapshot) = inputs.snapshot {
        if let ObservedHead::Owned(PublishedHead { head, .. }) = &snapshot.observed {
            let RolloutState {
                rollout,
                rolled_back,
                superseded,
                ..
            } = &head.rollout_state;
            status.revision = Some(head.revision);
            status.hash = Some(head.hash.clone());
            let is_final = !pod_specs::is_verdict_open(inputs.conditions, head);
            status.rolled_back =
                (rolled_back.as_ref().filter(|_| is_final)).map(|entry| entry.revision);
            status.superseded = *superseded;
            status.returned = returns::status(head).map(Box::new);
            let baking_since = snapshot
                .baking_since()
                .filter(|_| !head.is_pinned(&config.spec));
            status.baking_since = baking_since.map(|since| Time(whole_seconds(since)));
            status.gates = gates::statuses(config, &old.gates, inputs.rollout);
            (status.gates).retain(|check| gates::is_current(check, head));
            status.candidate = rollout
                .as_ref()
                .map(|active| candidate_status(config, active, inputs));
            status.pods = inputs
                .rollout
                .and_then(|inputs| pod_counts(config, head, inputs));
        }
        let own = config_ref(&Key::of(config)).to_string();
        status.observed_sources = snapshot
            .view
            .versions()
            .filter(|(name, _)| *name != own)
            .take(MAX_SOURCES)
            .collect();
        status.history = history(config, snapshot, inputs.delivery.as_ref());
        if let Some(known) = &inputs.delivery {
            status.observed_sources.extend(known.workload.clone());
            status.outputs.clone_from(&known.delivery.outputs);
            status.restarts.clone_from(&known.delivery.restarts);
            status.pins = known
                .pins(&config.name_any(), &snapshot.log)
                .unwrap_or(status.pins);
        }
    }
    (status != old).then_some(status)
}

/// The newest revisions, without those that are about to be deleted.
fn history(
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    delivery: Option<&DeliveryInputs>,
) -> Vec<HistoryEntry> {
    let mut prunable_revisions =
        prunable_revisions(&config.spec, &snapshot.observed, &snapshot.log);
    prunable_revisions.retain(|old| delivery.is_none_or(|known| !known.retained.contains(old)));
    let kept = snapshot
        .log
        .iter()
        .rev()
        .filter(|(revision, _)| !prunable_revisions.contains(revision));
    let entry = |(revision, entry): (&i64, &LogEntry)| HistoryEntry {
        revision: *revision,
        hash: entry.hash.clone(),
        // metav1.Time has whole seconds.
        time: Time(whole_seconds(entry.time)),
        restored: entry.restored,
        changed_by: entry.changed_by.clone(),
    };
    kept.take(MAX_HISTORY).map(entry).collect()
}

/// The conditions of a status, except those that [`Findings`] add.
fn condition_list(config: &DistributedConfig, inputs: &StatusInputs<'_>) -> Vec<Condition> {
    let condition = |type_: &str, holds: Option<bool>, reason: Reason, message: &str| {
        stored_condition((config, inputs.now), (type_, holds), reason, message)
    };
    let ConditionSet {
        ready,
        reconciling,
        stalled,
        reason,
        message,
        ..
    } = inputs.conditions;
    let of_run = [
        ("Ready", *ready),
        ("Reconciling", Some(*reconciling)),
        ("Stalled", Some(*stalled)),
    ];
    let of_run = of_run.map(|(type_, holds)| condition(type_, holds, *reason, message));
    let of_access = (inputs.access)
        .map(|of| condition(ACCESS_CONDITION, Some(of.granted), of.reason, &of.message));
    // What a failed run could not find out stays as it was.
    let kept = |type_: &str| {
        let has_failed = inputs.snapshot.is_none();
        has_failed.then(|| shown_condition(config, type_).cloned())?
    };
    let of_access = of_access.or_else(|| config.spec.access.as_ref().and(kept(ACCESS_CONDITION)));
    let of_archive = inputs
        .snapshot
        .and_then(|snapshot| snapshot.archive_failure.as_ref())
        .map(|of| condition(ARCHIVE_CONDITION, Some(false), of.reason, &of.message))
        .or_else(|| kept(ARCHIVE_CONDITION));
    let published = inputs.snapshot.and_then(HeadSnapshot::published);
    let delivered = inputs
        .delivery
        .as_ref()
        .zip(published)
        .map(|(known, revision)| known.conditions(config, revision));
    let of_delivery = delivery::CONDITIONS
        .into_iter()
        .zip(delivered.unwrap_or_default())
        .filter_map(|(type_, new)| match new {
            Some((reason, message)) => Some(condition(
                type_,
                Some(reason == Reason::Delivered),
                reason,
                &message,
            )),
            None => kept(type_),
        });
    let pods = inputs
        .snapshot
        .and_then(HeadSnapshot::head)
        .zip(inputs.rollout);
    let of_health = pods
        .and_then(|(head, pods)| health::Troubles::of(head, pods).condition())
        .map(|(reason, message)| condition(health::CONDITION, Some(false), reason, &message))
        .or_else(|| kept(health::CONDITION));
    let shown = config.status.iter().flat_map(|status| &status.conditions);
    let of_findings = shown.filter(|one| waiting::is_own(one)).cloned();
    of_run
        .into_iter()
        .chain(of_access)
        .chain(of_archive)
        .chain(of_delivery)
        .chain(of_health)
        .chain(of_findings)
        .collect()
}

fn truncated(text: &str, bytes: usize) -> String {
    if text.len() <= bytes {
        return text.to_owned();
    }
    let end = (0..=bytes - 4)
        .rev()
        .find(|end| text.is_char_boundary(*end))
        .unwrap_or_default();
    format!("{} …", &text[..end])
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::events::v1::Event;
    use quorate_crds::head::{Bundle, Head};
    use quorate_resolve::{Problem, ProblemKind, Problems, SourceKind, SourceRef};

    use super::{conditions::stalled, *};
    use crate::{
        decide::{ApplyOutcome, NoOpReason},
        observed::{ObservedCandidate, Version},
    };

    fn config() -> DistributedConfig {
        serde_json::from_value(serde_json::json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u1", "generation": 3},
            "spec": {"layers": [{"name": "a", "inline": {}}], "files": [{"path": "a.yaml"}]}
        }))
        .unwrap()
    }

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_second(seconds).unwrap()
    }

    fn status_at(
        config: &DistributedConfig,
        conditions: &ConditionSet,
        snapshot: Option<&HeadSnapshot>,
        now: Timestamp,
    ) -> Option<DistributedConfigStatus> {
        let inputs = StatusInputs {
            delivery: None,
            account: None,
            conditions,
            access: None,
            snapshot,
            rollout: None,
            progress: None,
            agreement: None,
            now,
        };
        new_status(config, &inputs)
    }

    #[test]
    fn an_unchanged_condition_keeps_its_transition_time() {
        let mut config = config();
        let bad = stalled(Reason::HeadNameTaken, "x".into());
        config.status = status_at(&config, &bad, None, at(1));
        assert_eq!(status_at(&config, &bad, None, at(2)), None);
        let other = stalled(Reason::PinnedRevisionGone, "y".into());
        let next = status_at(&config, &other, None, at(3)).unwrap();
        assert!(
            next.conditions
                .iter()
                .all(|c| c.last_transition_time.0 == at(1) && c.observed_generation == Some(3))
        );
    }

    #[test]
    fn a_warning_is_emitted_once_for_each_message() {
        let mut config = config();
        let bad = stalled(Reason::HeadNameTaken, "x".into());
        let first = condition_warning(&config, &bad, None, at(1)).unwrap();
        // The name is the same if the operator exited between event and status.
        assert_eq!(
            condition_warning(&config, &bad, None, at(9))
                .unwrap()
                .metadata
                .name,
            first.metadata.name
        );
        config.status = status_at(&config, &bad, None, at(1));
        assert_eq!(condition_warning(&config, &bad, None, at(2)), None);
        let other = condition_warning(
            &config,
            &stalled(Reason::HeadNameTaken, "y".into()),
            None,
            at(3),
        )
        .unwrap();
        assert_ne!(other.metadata.name, first.metadata.name);
    }

    fn snapshot(revisions: std::ops::RangeInclusive<i64>) -> HeadSnapshot {
        let version = Version {
            uid: "h".into(),
            resource_version: "1".into(),
        };
        let mut head = Head::next(None, *revisions.end(), Bundle::default(), at(0));
        head.hash = format!("sha256:{}", head.revision);
        let entry = |revision: i64| {
            let entry = LogEntry {
                hash: format!("sha256:{revision}"),
                inputs: None,
                time: at(0),
                restored: (revision == 2).then_some(1),
                last_good: None,
                changed_by: None,
                uid: revision.to_string(),
            };
            (revision, entry)
        };
        HeadSnapshot {
            candidate: ObservedCandidate::Absent,
            config_uid: "u1".into(),
            highest: *revisions.end(),
            observed: ObservedHead::Owned(PublishedHead {
                rules: quorate_resolve::compat::MergeRules::default(),
                version,
                head,
                provenance: [0; 32],
            }),
            log: revisions.map(entry).collect(),
            view: quorate_crds::Cause::default(),
            archive_failure: None,
            assessment: None,
        }
    }

    #[test]
    fn a_published_candidate_hides_no_invalid_layers() {
        let outcome = ApplyOutcome::Published {
            restored: None,
            repaired: None,
        };
        let problems = Problems(vec![Problem::new(ProblemKind::SourceInvalid, "no YAML")]);
        let ready = |problems| conditions(&outcome, &snapshot(1..=2), None, problems).ready;
        assert_eq!(
            (ready(Some(&problems)), ready(None)),
            (Some(false), Some(true))
        );
    }

    #[test]
    fn every_unreported_revision_gets_its_own_event() {
        let mut config = config();
        let emitted = publication_events(&config, None, Some(&snapshot(1..=3)), at(1));
        let reasons: Vec<_> = emitted
            .iter()
            .filter_map(|event| event.reason.as_deref())
            .collect();
        assert_eq!(reasons, ["Published", "Restored", "Published"]);
        let held = ApplyOutcome::NoOp(NoOpReason::Current);
        config.status = status_at(
            &config,
            &conditions(&held, &snapshot(1..=1), None, None),
            Some(&snapshot(1..=1)),
            at(1),
        );
        let rest = publication_events(&config, Some(&held), Some(&snapshot(1..=3)), at(9));
        let names = |events: &[Event]| {
            events
                .iter()
                .map(|e| e.metadata.name.clone())
                .collect::<Vec<_>>()
        };
        assert_eq!(names(&rest), names(&emitted[1..]));
    }

    #[test]
    fn the_history_omits_prunable_revisions() {
        let mut config = config();
        config.spec.revision_history_limit = 2;
        let held = conditions(
            &ApplyOutcome::NoOp(NoOpReason::Current),
            &snapshot(1..=5),
            None,
            None,
        );
        let history = status_at(&config, &held, Some(&snapshot(1..=5)), at(1))
            .unwrap()
            .history;
        assert_eq!(
            history
                .iter()
                .map(|entry| entry.revision)
                .collect::<Vec<_>>(),
            [5, 4]
        );
    }

    #[test]
    fn each_pause_has_one_event() {
        let names = |config: &DistributedConfig, since: i64, now: i64| {
            let mut snapshot = snapshot(1..=1);
            let ObservedHead::Owned(PublishedHead { head, .. }) = &mut snapshot.observed else {
                panic!("the snapshot has no head");
            };
            head.rollout_state.rollout = Some(ActiveRollout {
                proposal: quorate_crds::ContentRef {
                    uid: "c".into(),
                    revision: 2,
                    hash: "h".into(),
                },
                mode: quorate_crds::RolloutMode::Vote,
                plan: String::new(),
                since: at(since),
                inputs: None,
                paused: true,
            });
            rollout_events(config, &snapshot, None, at(now))
                .into_iter()
                .filter(|event| event.reason.as_deref() == Some("Paused"))
                .filter_map(|event| event.metadata.name)
                .collect::<Vec<_>>()
        };
        let mut config = config();
        let first = names(&config, 1, 2);
        assert_eq!(first.len(), 1);
        // The name is the same if the operator exited between event and status.
        assert_eq!(names(&config, 1, 9), first);
        // A resume restarts the step's time, so the next pause has another event.
        let second = names(&config, 5, 9);
        assert!(second.len() == 1 && second != first);
        for shown in [quorate_crds::Phase::Paused, quorate_crds::Phase::Suspended] {
            config.status = Some(DistributedConfigStatus {
                phase: Some(shown),
                ..DistributedConfigStatus::default()
            });
            assert_eq!(names(&config, 1, 9), Vec::<String>::new());
        }
    }

    #[test]
    fn a_failure_names_the_layer() {
        let mut config = config();
        config.spec.layers[0].secret_ref =
            serde_json::from_value(serde_json::json!({"name": "db"})).unwrap();
        let source = SourceRef {
            kind: SourceKind::Secret,
            namespace: "shop".into(),
            name: "db".into(),
        };
        let conditions = run_failed(
            &config,
            Reason::ReadDenied,
            Some(&source),
            &"get Secret shop/db: forbidden (403)",
        );
        let expected = "layer a: get Secret shop/db: forbidden (403); retrying";
        assert_eq!(conditions.message, expected);
    }

    #[test]
    fn long_messages_are_truncated() {
        let text = truncated(&"é".repeat(5000), MAX_NOTE_BYTES);
        assert!(text.len() <= MAX_NOTE_BYTES && text.ends_with('…'));
    }
}
