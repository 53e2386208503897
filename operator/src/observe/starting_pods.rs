//! Watches the pods with a sidecar until they start, so that a config learns at once of one that
//! may not read it, has a new template, belongs to a Job, or starts during a trial. Other pods
//! cause no run.

use std::{
    collections::{BTreeSet, HashSet},
    time::Duration,
};

use futures::{StreamExt, future::join_all};
use jiff::Timestamp;
use kube::{Client, api::ListParams, runtime::watcher::Event};
use quorate_client::{ApiError, Raw};
use quorate_crds::{DistributedConfig, pod_id};
use quorate_injection::LABEL;
use quorate_judge::{
    Key,
    decide::facts::AccessWait,
    observed::{HeadSnapshot, health::PodTemplate},
};

use super::{
    health::waiting::{self, PATIENCE},
    pods::{self, PodObject},
    whole_jobs,
};
use crate::{
    Operator,
    api::{call, scopes},
    store::{
        Store,
        starting_pods::{Admission, StartingPod},
    },
};

/// A sidecar with a Role of its own has its files after this many seconds, and changes no status.
const GRACE: i64 = 2;

/// For how long a pod counts whose sidecar has not started, in seconds. It may never get a node.
const LONGEST_START: i64 = 120;

/// How long a sidecar may take to notice that it has got access, in seconds.
const LONGEST_RETRY: i64 = 60;

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(30);

/// A pod that waits for its first files, and that `spec.access` leaves out or has left out.
pub(super) struct WaitingPod {
    pub uid: String,
    pub name: String,
    pub wait: AccessWait,
}

/// Runs forever. No decision depends on it, so it is no condition of the operator's readiness.
pub async fn watch(operator: &Operator) {
    let scopes = scopes(&operator.namespaces);
    join_all(scopes.into_iter().map(|scope| follow(operator, scope))).await;
}

fn pending() -> ListParams {
    ListParams::default()
        .labels(&format!("{LABEL}=true"))
        .fields("status.phase=Pending")
}

/// Lists the workloads of the pods that wait for a config, by quorum. The watch may lag, and a
/// config without a selector has no other list that shows such pods.
///
/// # Errors
/// Those of the API server.
pub async fn list_workloads(
    client: &Client,
    config: &DistributedConfig,
) -> Result<BTreeSet<String>, ApiError> {
    let (key, mut workloads) = (Key::of(config), BTreeSet::new());
    let (api, params) = (pods::api(client, &key.namespace), pending());
    let listed = quorate_client::list(&api, &params, |raw| {
        let pod = waiting::starting(&pods::parse(&raw));
        workloads.extend(pod.and_then(|pod| pod.workload_for(config)));
    });
    call(|| format!("list the starting pods of {key}"), listed).await?;
    Ok(workloads)
}

async fn follow(operator: &Operator, scope: Option<&str>) {
    let (store, api) = (&operator.store, pods::api_in(&operator.client, scope));
    let mut events = quorate_client::watch(api, pending(), LONGEST_DELAY);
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
    let (before, waited_for) = before.unzip();
    if before.as_ref() == pod {
        return;
    }
    let waited_for = waited_for.unwrap_or_default();
    for pod in before.iter().chain(pod) {
        for name in &pod.configs {
            let key = Key {
                namespace: namespace.clone(),
                name: name.clone(),
            };
            let config = store.config(&key);
            let is_news = |config: &DistributedConfig| {
                waited_for.contains(name)
                    || pod.is_left_out_by(config)
                    || (pod.template_for(config)).is_some_and(|own| is_unlisted(store, &key, own))
            };
            let Some(config) = config else {
                continue;
            };
            if is_news(&config) {
                store.expire_pods(&key);
                store.queue.add(key);
            } else if pod.job_for(&config).is_some() {
                if whole_jobs::are_awaited(store, &key) {
                    store.expire_pods(&key);
                }
                store.queue.add(key);
            }
        }
    }
}

/// Whether the config's head lacks this template, or a change is on trial that its pods may start
/// on. Its sidecars may then wait for the operator.
fn is_unlisted(store: &Store, key: &Key, template: &PodTemplate) -> bool {
    let snapshot = store.head(key).1;
    let head = snapshot.as_ref().and_then(HeadSnapshot::head);
    head.is_some_and(|head| {
        let health = &head.rollout_state.health;
        let is_undecided = (health.turnover.as_ref())
            .is_some_and(|turnover| turnover.is_undecided(&pod_id(&template.pod)));
        is_undecided
            || health
                .releases
                .get(&template.workload)
                .is_none_or(|release| {
                    let restart = release.deploy.as_ref().and_then(|of| of.restart.as_ref());
                    !release.current.has(&template.hash)
                        || restart.is_some_and(|trial| !trial.has_ended)
                })
    })
}

/// What the status says of a pod, and the Unix second at which that changes by itself. Pure.
///
/// While no pod reports, nothing suggests that pods have a Role of their own. A pod then counts
/// from its creation on, so that a first deploy does not pass in the moment before its sidecar
/// runs.
fn standing(
    pod: &StartingPod,
    admission: Admission,
    (has_reports, now): (bool, i64),
) -> (Option<AccessWait>, Option<i64>) {
    let (is_shown, changes_at) = match (admission, pod.started_at) {
        (Admission::Granted(at), _) => (now < at + LONGEST_RETRY, at + LONGEST_RETRY),
        (Admission::Lacking, Some(at)) if has_reports && now < at + GRACE => (false, at + GRACE),
        (Admission::Lacking, Some(at)) => (true, at + PATIENCE),
        (Admission::Lacking, None) => {
            let end = pod.created_at + LONGEST_START;
            (!has_reports && now < end, end)
        }
    };
    let is_lacking = admission == Admission::Lacking;
    let shown = is_shown.then(|| AccessWait {
        remedy: is_lacking.then(|| pod.remedy()),
        is_overdue: is_lacking && pod.started_at.is_some_and(|at| now >= at + PATIENCE),
    });
    (shown, (now < changes_at).then_some(changes_at))
}

/// The standing of each pod that `spec.access` leaves out or has left out, and that does not
/// report.
fn standings(
    store: &Store,
    config: &DistributedConfig,
    now: i64,
) -> Vec<(Option<WaitingPod>, Option<i64>)> {
    let mut pods = store.starting_pods.left_out_by(config, now);
    if pods.is_empty() {
        return Vec::new();
    }
    let reports = store.replicas(&Key::of(config));
    pods.retain(|uid, _| !reports.contains_key(uid));
    let of_pod = |(uid, (pod, admission)): (String, (StartingPod, Admission))| {
        let (wait, changes_at) = standing(&pod, admission, (!reports.is_empty(), now));
        let name = pod.name;
        (wait.map(|wait| WaitingPod { uid, name, wait }), changes_at)
    };
    pods.into_iter().map(of_pod).collect()
}

/// The pods that wait for a config, most likely because they may not read it.
pub(super) fn without_access(store: &Store, config: &DistributedConfig) -> Vec<WaitingPod> {
    let all = standings(store, config, Timestamp::now().as_second());
    all.into_iter().filter_map(|(pod, _)| pod).collect()
}

/// The time until that list changes by itself.
#[must_use]
pub fn next_change(store: &Store, config: &DistributedConfig) -> Option<Duration> {
    let now = Timestamp::now().as_second();
    let all = standings(store, config, now).into_iter();
    let next = all.filter_map(|(_, changes_at)| changes_at).min()?;
    Some(Duration::from_secs(next.abs_diff(now)))
}

#[cfg(test)]
mod tests {
    use super::{
        Admission::{Granted, Lacking},
        *,
    };

    #[test]
    fn a_pod_counts_only_while_access_is_the_likely_cause() {
        for (admission, started_at, has_reports, now, expected) in [
            (Lacking, None, false, 0, "waits until 120"),
            (Lacking, None, false, 120, "unseen"),
            (Lacking, None, true, 0, "unseen until 120"),
            (Lacking, Some(10), true, 11, "unseen until 12"),
            (Lacking, Some(10), true, 12, "waits until 30"),
            (Lacking, Some(10), false, 10, "waits until 30"),
            (Lacking, Some(10), true, 30, "overdue"),
            (Granted(100), Some(10), true, 100, "waits until 160"),
            (Granted(100), Some(10), true, 160, "unseen"),
        ] {
            let pod = StartingPod {
                template: None,
                told_of: Vec::new(),
                job: None,
                labels: [].into(),
                pins: Vec::new(),
                name: "a".into(),
                configs: Vec::new(),
                account: "shop".into(),
                created_at: 0,
                started_at,
            };
            let (shown, changes_at) = standing(&pod, admission, (has_reports, now));
            let word = shown.map_or(
                "unseen",
                |pod| if pod.is_overdue { "overdue" } else { "waits" },
            );
            let end = changes_at.map(|at| format!(" until {at}"));
            assert_eq!(format!("{word}{}", end.unwrap_or_default()), expected);
        }
    }
}
