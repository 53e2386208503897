//! Protects workloads: gives each version of a pod template copies of its sources, and has the
//! workload follow its config. docs/design/protection.md has the design.
//!
//! Calls the API server.

pub mod admission;
pub mod configs;
mod copies;
mod copy_check;
mod events;
mod follow;
mod holds;
mod namespaces;
mod parse;
mod plain_pods;
mod quotas;
mod readers;
pub(crate) mod record;
mod restart;
pub(crate) mod restored;
mod room;
mod signal;
mod verdict;
mod withdrawal;
pub(crate) mod workload;

use std::time::Duration;

use quorate_client::ApiError;
use quorate_crds::{Cause, DistributedConfig};
use quorate_judge::{
    Key, Reason,
    observed::{Answer, ObservedWorkload, Signal},
};
use serde_json::{Value, json};

pub use self::{
    events::tell_sources,
    follow::{interval, observe, watch_pods},
    holds::Holder,
    namespaces::watch_namespaces,
    readers::other_readers,
    restart::Restarter,
    room::make_room,
    signal::{awaiting_release, begin_release},
    verdict::{Wanted, admit_status, shown},
    withdrawal::withdraw_from_all,
};
use crate::{Operator, api::retry_delay, observe::staleness, store::Store};

/// The delay after a verdict could not be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The delay after a write of a workload has met that of its controller.
const CONFLICT_DELAY: Duration = Duration::from_millis(100);

/// How often the end of a Helm release is looked for, while the workload answers it.
const SIGNAL_INTERVAL: Duration = Duration::from_secs(2);

/// Why a config with `spec.workload` protects nothing.
#[must_use]
pub fn refusal(store: &Store, config: &DistributedConfig) -> Option<String> {
    let (key, workload) = (Key::of(config), config.spec.workload.as_ref()?.reference());
    if !store.protections.is_enabled {
        let remedy = "set the chart's value protection.enabled";
        return Some(format!("the operator does not protect workloads: {remedy}"));
    }
    let rivals = store.protections.configs_of(&key.namespace, &workload);
    let first = rivals.first().filter(|first| **first != key)?;
    Some(format!(
        "the config {} protects {workload} already: delete one of the two",
        first.name
    ))
}

/// The JSON patch that has the effect of a merge patch.
fn operations(workload: &Value, patch: &Value) -> Vec<Value> {
    let mut merged = workload.clone();
    json_patch::merge(&mut merged, patch);
    let difference = json_patch::diff(workload, &merged);
    difference
        .iter()
        .map(|operation| json!(operation))
        .collect()
}

/// Whether the status of a config says that its pods fail, as it does during a halt.
pub(crate) fn is_reported_as_failing(config: &DistributedConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|condition| condition.reason == Reason::PodsFailing.as_str())
}

/// Brings the workload's status up to date, after a run that has had this `view` of its sources.
/// Returns when to look again.
pub async fn show_verdict(
    operator: &Operator,
    config: &DistributedConfig,
    view: &Cause,
    wanted: Wanted,
) -> Option<Duration> {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let known = protections.get(&key);
    let workload = known.workload?;
    let shown = write_verdict(operator, &key, (&workload, view), &wanted).await;
    let error = match shown {
        Ok(false) => return Some(CONFLICT_DELAY),
        Ok(true) => {
            let signal = wanted.answer.map(|answer| {
                let same = known.signal.filter(|signal| signal.answer == answer);
                let since = same.map_or(operator.store.clock.now(), |signal| signal.since);
                Signal { answer, since }
            });
            protections.amend(&key, |known| known.signal = signal);
            return signal.map(|_| SIGNAL_INTERVAL);
        }
        Err(error) => error,
    };
    if error.code() == Some(409) {
        return Some(CONFLICT_DELAY);
    }
    operator.metrics.error(&error);
    tracing::warn!(config = %key, %error, "a workload does not show its verdict yet");
    Some(retry_delay(&error, RETRY_INTERVAL))
}

/// Returns false if a source has changed since the run, so that Helm must go on waiting. The watch
/// of a source may lag behind the signal by which admission announces its change.
async fn write_verdict(
    operator: &Operator,
    key: &Key,
    (workload, view): (&ObservedWorkload, &Cause),
    wanted: &Wanted,
) -> Result<bool, ApiError> {
    let marks = workload.state.marks;
    if wanted.is_shown(workload.shown.as_ref(), marks) {
        return Ok(true);
    }
    let shown = marks.signal.map(|signal| signal.answer);
    let ends_wait = shown != wanted.answer && wanted.answer != Some(Answer::Wait);
    let client = &operator.client;
    if ends_wait && staleness::has_changed(client, &key.namespace, view.versions()).await? {
        return Ok(false);
    }
    let api = workload::Workload {
        client,
        namespace: &key.namespace,
        reference: &workload.reference,
    };
    (operator.store.protections).amend(key, |known| known.is_fresh = false);
    verdict::show(&api, Some(workload), wanted).await?;
    Ok(true)
}
