//! Reads the pods of the Jobs that use a config. A migration seldom has the labels of the config's
//! selector, so these pods have a list of their own.

use jiff::Timestamp;
use kube::{Client, ResourceExt, api::ListParams};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, JOB_LABEL, names};
use quorate_injection::LABEL;
use quorate_judge::{
    Key,
    decide::facts::Times,
    observed::{HeadSnapshot, health::Lifetime, jobs::JobPod},
};

use super::{health, pods, whole_jobs};
use crate::{api::call, store::Store};

/// The most pods of Jobs that are kept for a config. The newest are kept.
const MAX_PODS: usize = 256;

/// The pods of Jobs as far as they are known now, each with the files that it has reported.
pub(super) fn known(store: &Store, config: &DistributedConfig) -> Vec<JobPod> {
    let key = Key::of(config);
    let (mut all, starting) = (store.job_pods(&key), store.starting_pods.jobs(config));
    all.retain(|pod| starting.iter().all(|other| other.uid != pod.uid));
    all.extend(starting);
    if !all.is_empty() {
        let reports = store.replicas(&key);
        for pod in &mut all {
            pod.files = reports.get(&pod.uid).and_then(|report| {
                let revision = report.reload.revision.or(report.running_revision)?;
                Some((revision, report.switched_at()?))
            });
        }
    }
    all
}

/// Whether a Job may have started during a change, or lately enough to have missed one. Its pod has
/// then reported without being one of the config's serving pods.
fn may_matter(store: &Store, key: &Key) -> bool {
    let snapshot = store.head(key).1;
    let Some(head) = snapshot.as_ref().and_then(HeadSnapshot::head) else {
        return false;
    };
    let (state, now) = (&head.rollout_state, Timestamp::now().as_second());
    let is_recent = |at: Timestamp| now - at.as_second() < Times::RELEASE_LEAD;
    let has_open_job = state
        .health
        .jobs
        .values()
        .any(|job| job.gets_change && !job.has_succeeded);
    let has_change = state.rollout.is_some()
        || (head.previous_hash.is_some() && is_recent(head.decided_at))
        || has_open_job;
    if !has_change {
        return false;
    }
    let mut reports = store.replicas(key);
    for pod in store.pods(key) {
        if pod.health.lifetime == Lifetime::Service {
            reports.remove(&pod.uid);
        }
    }
    !reports.is_empty()
}

/// Lists the pods of Jobs, if any can matter.
pub(super) async fn list(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let (key, mut found) = (Key::of(config), Vec::new());
    if config.spec.workload.is_none() && may_matter(store, &key) {
        let params = ListParams::default().labels(&format!("{LABEL}=true,{JOB_LABEL}"));
        let api = pods::api(client, &key.namespace);
        let listed = quorate_client::list(&api, &params, |raw| {
            let pod = pods::parse(&raw);
            let follows = health::waiting::has_sidecar(&pod.metadata, &pod.spec, &key.name)
                && !pod.annotations().contains_key(&names::pin(&key.name));
            if let Some(status) = pod.status.as_ref().filter(|_| follows) {
                let read = health::jobs::read(&pod.metadata, &pod.spec, status);
                found.extend(read.map(|read| (pod.creation_timestamp(), read)));
            }
            if found.len() > 2 * MAX_PODS {
                keep_newest(&mut found);
            }
        });
        call(|| format!("list the pods of the Jobs of {key}"), listed).await?;
    }
    keep_newest(&mut found);
    let jobs = Box::pin(whole_jobs::list(client, store, &key)).await;
    store.jobs_listed(&key, jobs, found.into_iter().map(|(_, pod)| pod).collect());
    Ok(())
}

fn keep_newest<T: Ord + Clone>(pods: &mut Vec<(T, JobPod)>) {
    pods.sort_by_key(|(created_at, _)| std::cmp::Reverse(created_at.clone()));
    pods.truncate(MAX_PODS);
}
