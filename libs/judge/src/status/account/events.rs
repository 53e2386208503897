//! Builds the events of rollbacks and pins, and those of a protected workload's states.

use jiff::Timestamp;
use k8s_openapi::api::{core::v1::ObjectReference, events::v1::Event};
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, RolledBack, WorkloadState, head::Head,
};

use super::{Told, advice::after_rollback, was_taken_back, with_next_step};
use crate::status::{events::Draft, rollbacks, shown_account};

/// The event for a state that the status does not show yet. A warning is about the config, and is
/// copied to the workload. A rollback gets no event here, because it has an event of its own.
#[must_use]
pub fn state_event(
    (config, workload): (&DistributedConfig, Option<ObjectReference>),
    told: &Told,
    now: Timestamp,
) -> Option<Event> {
    let (account, conditions) = (&told.account, &told.conditions);
    let message = &conditions.message;
    let shown = shown_account(config);
    if shown.is_some_and(|shown| occasion(shown) == occasion(account)) {
        return None;
    }
    let step = format!("{} {}", occasion(account), conditions.reason);
    let outcome = account.change.as_ref().map(|change| change.outcome);
    let normal = |reason, note: &str| {
        let draft = Draft::normal(0, reason, note).of_step(&step);
        Some(draft.about(workload?, now))
    };
    let reason = match account.state {
        WorkloadState::Trying => return normal("Restarting", message),
        WorkloadState::RollingOut if outcome != Some(ChangeOutcome::Trying) => {
            return normal("Restarting", message);
        }
        WorkloadState::Stable => {
            let was_tried = shown?.change.as_ref()?.outcome == ChangeOutcome::Trying;
            let (subject, judged) = (account.change.as_ref()?.subject(), account.judged.as_ref()?);
            let note = format!("{subject} has reached all pods; {judged}");
            return normal("Judged", &note).filter(|_| was_tried);
        }
        WorkloadState::Waiting if conditions.stalled => conditions.reason,
        WorkloadState::Waiting | WorkloadState::RollingOut | WorkloadState::TakenBack => {
            return None;
        }
        _ if conditions.ready != Some(true) => conditions.reason,
        // The config is ready, so either `PodsHealthy` has the event, or a person has asked for
        // this state.
        _ => return None,
    };
    let draft = Draft::warning(0, reason.as_str(), message).of_step(&step);
    Some(draft.build(config, now))
}

/// Identifies a state of one try of one change.
#[must_use]
pub fn occasion(account: &Account) -> String {
    let change = account.change.as_ref();
    let made_at = change.map(|change| change.time.0);
    let to = change.and_then(|change| change.to.as_ref());
    let version = to.map(|to| (&to.template, to.revision));
    format!("{} {made_at:?} {version:?}", account.state)
}

/// Says that a change was rolled back, even if the status does not show that change yet or is about
/// a later change. If the first text may quote a check or a hook, a chat gets the second text
/// instead.
#[must_use]
pub fn taken_back(
    config: &DistributedConfig,
    account: Option<&Account>,
    (head, rollback): (&Head, &RolledBack),
) -> (String, Option<String>) {
    let is_config = config.spec.workload.is_none();
    // A restart of a workload has no sources, and must not be named in place of a change.
    let change = account.and_then(|account| account.change_of(rollback.revision));
    let change = change.filter(|change| is_config || !change.sources.is_empty());
    let subject = match change {
        Some(change) => change.subject(),
        None if is_config => "a change".to_owned(),
        None => "a change of the ConfigMaps or Secrets".to_owned(),
    };
    let outcome = |cause| format!("{subject} {}: {cause}", was_taken_back(config, rollback));
    let plain = rollbacks::without_output(config, head.rollout_state.rollback_cause(rollback));
    // The next step for a workload depends on its release, which only its status knows. So only a
    // config gets a next step here.
    let next = is_config.then(|| after_rollback(config, change, (head, rollback)));
    let message = with_next_step(outcome(rollbacks::explain(head, rollback)), next.as_deref());
    (message, plain.map(outcome))
}

/// The note of the event that a protected workload's config has for each revision.
#[must_use]
pub fn routine_note(revision: i64, restored: Option<i64>) -> String {
    match restored {
        Some(restored) => format!(
            "the ConfigMaps and Secrets of entry {restored} in the history are back, as entry \
             {revision}"
        ),
        None => format!(
            "the present ConfigMaps and Secrets are kept as entry {revision} of the history"
        ),
    }
}
