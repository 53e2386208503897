//! Watches the pods with a sidecar until they start, so that a config learns at once of one that
//! may not read it. Other pods cause no run of a healthy config.

use std::{collections::HashSet, time::Duration};

use futures::{StreamExt, future::join_all};
use jiff::Timestamp;
use kube::{api::ListParams, runtime::watcher::Event};
use quorate_client::Raw;
use quorate_crds::{DistributedConfig, WorkloadState};
use quorate_injection::LABEL;

use super::{
    health::waiting::{self, PATIENCE},
    pods::{self, PodObject},
};
use crate::{
    Key, Operator,
    api::scopes,
    decide::facts::WaitingPod,
    store::{Store, starting_pods::StartingPod},
};

/// A sidecar with a Role of its own has its files after this many seconds, and changes no status.
const GRACE: i64 = 2;

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// Runs forever. No decision depends on it, so it is no condition of the operator's readiness.
pub async fn watch(operator: &Operator) {
    let scopes = scopes(&operator.namespaces);
    join_all(scopes.into_iter().map(|scope| follow(operator, scope))).await;
}

async fn follow(operator: &Operator, scope: Option<&str>) {
    let (store, api) = (&operator.store, pods::api_in(&operator.client, scope));
    let params = ListParams::default()
        .labels(&format!("{LABEL}=true"))
        .fields("status.phase=Pending");
    let mut events = quorate_client::watch(api, params, LONGEST_DELAY);
    let mut unlisted = HashSet::new();
    while let Some(event) = events.next().await {
        match event {
            Ok(Event::Init) => unlisted = store.starting_pods.within(scope).into_iter().collect(),
            Ok(Event::InitApply(raw) | Event::Apply(raw)) => {
                let identity = identity(&raw);
                record(
                    store,
                    &identity,
                    waiting::starting(&pods::parse(&raw)).as_ref(),
                );
                unlisted.remove(&identity);
            }
            Ok(Event::Delete(raw)) => record(store, &identity(&raw), None),
            Ok(Event::InitDone) => {
                for gone in unlisted.drain() {
                    record(store, &gone, None);
                }
            }
            Err(error) => tracing::debug!(%error, "pods without access show late"),
        }
    }
}

/// The namespace and the uid of a pod.
fn identity(raw: &Raw<PodObject>) -> (String, String) {
    let metadata = raw.identity().clone();
    (
        metadata.namespace.unwrap_or_default(),
        metadata.uid.unwrap_or_default(),
    )
}

fn record(store: &Store, (namespace, uid): &(String, String), pod: Option<&StartingPod>) {
    let before = store.starting_pods.set(namespace, uid, pod.cloned());
    if before.as_ref() == pod {
        return;
    }
    for pod in before.iter().chain(pod) {
        for name in &pod.configs {
            let key = Key {
                namespace: namespace.clone(),
                name: name.clone(),
            };
            if (store.config(&key))
                .is_some_and(|config| pod.is_left_out_by(&config) || is_failing(&config))
            {
                store.expire_pods(&key);
                let delay = Duration::from_secs(GRACE.unsigned_abs());
                store.queue.add_after(key, delay);
            }
        }
    }
}

/// A pod that has got its access may be the reason, and its start the end of that.
fn is_failing(config: &DistributedConfig) -> bool {
    let account = (config.status.as_ref()).and_then(|status| status.account.as_ref());
    account.is_some_and(|account| account.state == WorkloadState::Failing)
}

/// The seconds that each pod has waited which `spec.access` leaves out and which does not report.
fn waits(store: &Store, config: &DistributedConfig) -> Vec<(i64, StartingPod)> {
    let mut pods = store.starting_pods.left_out_by(config);
    if !pods.is_empty() {
        let reports = store.replicas(&Key::of(config));
        pods.retain(|uid, _| !reports.contains_key(uid));
    }
    let now = Timestamp::now().as_second();
    (pods.into_values().map(|pod| (now - pod.since, pod))).collect()
}

/// The pods that wait for a config, most likely because they may not read it.
#[must_use]
pub fn without_access(store: &Store, config: &DistributedConfig) -> Vec<WaitingPod> {
    let lasting = waits(store, config)
        .into_iter()
        .filter(|(seconds, _)| *seconds >= GRACE);
    let mut pods: Vec<_> = lasting
        .map(|(seconds, pod)| WaitingPod {
            remedy: pod.remedy(),
            name: pod.name,
            is_overdue: seconds >= PATIENCE,
        })
        .collect();
    pods.sort_by(|one, other| one.name.cmp(&other.name));
    pods
}

/// The time until that list changes by itself.
#[must_use]
pub fn next_change(store: &Store, config: &DistributedConfig) -> Option<Duration> {
    let waited = waits(store, config).into_iter().map(|(seconds, _)| seconds);
    let left = waited.flat_map(|seconds| [GRACE - seconds, PATIENCE - seconds]);
    let next = left.filter(|seconds| *seconds > 0).min()?;
    Some(Duration::from_secs(next.unsigned_abs()))
}
