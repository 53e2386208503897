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
mod verdict;
mod withdrawal;
mod workload;

use std::time::Duration;

use quorate_crds::DistributedConfig;
use quorate_judge::{Key, Reason, observed::ShownVerdict};
use serde_json::{Value, json};

pub use self::{
    events::tell_sources,
    follow::{interval, observe, watch_pods},
    holds::Holder,
    namespaces::watch_namespaces,
    readers::other_readers,
    restart::Restarter,
    room::make_room,
    verdict::admit_status,
    withdrawal::withdraw_from_all,
};
use crate::{Operator, api::retry_delay, store::Store};

/// The delay after a verdict could not be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The delay after a write of a workload has met that of its controller.
const CONFLICT_DELAY: Duration = Duration::from_millis(100);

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

/// Brings the verdict in the workload's status up to date. Returns when to try again.
pub async fn show_verdict(
    operator: &Operator,
    config: &DistributedConfig,
    wanted: Option<ShownVerdict>,
) -> Option<Duration> {
    let (protections, key) = (&operator.store.protections, Key::of(config));
    let workload = protections
        .get(&key)
        .workload
        .filter(|workload| workload.shown != wanted)?;
    let api = workload::Workload {
        client: &operator.client,
        namespace: &key.namespace,
        reference: &workload.reference,
    };
    protections.amend(&key, |known| known.is_fresh = false);
    let shown = verdict::show(&api, Some(&workload.template.digest()), wanted.as_ref()).await;
    let error = shown.err()?;
    if error.code() == Some(409) {
        return Some(CONFLICT_DELAY);
    }
    operator.metrics.error(&error);
    tracing::warn!(config = %key, %error, "a workload does not show its verdict yet");
    Some(retry_delay(&error, RETRY_INTERVAL))
}
