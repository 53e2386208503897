//! Reads how the Jobs of a config end. Their pods do not show whether a failure is the last one.

use k8s_openapi::api::batch::v1 as batch;
use kube::{Api, Client, api::ListParams};
use quorate_crds::names;
use quorate_judge::{
    Key,
    decide::releases::job_results,
    observed::{HeadSnapshot, jobs::Job},
};
use serde_json::Value;

use crate::{api::call, store::Store};

/// The most Jobs that are kept for a config. The newest are kept.
const MAX_JOBS: usize = 64;

/// Whether the end of a Job of this config may be news.
pub(super) fn are_awaited(store: &Store, key: &Key) -> bool {
    let snapshot = store.head(key).1;
    (snapshot.as_ref().and_then(HeadSnapshot::head)).is_some_and(job_results::are_awaited)
}

/// Lists the Jobs of a config, if their ends are awaited. No rollout waits for this list.
pub(super) async fn list(client: &Client, store: &Store, key: &Key) -> Vec<Job> {
    let mut found = Vec::new();
    if !are_awaited(store, key) {
        return found;
    }
    let api = Api::<batch::Job>::namespaced(client.clone(), &key.namespace);
    let params = ListParams::default();
    let listed = quorate_client::list(&api, &params, |raw| {
        let job = serde_json::from_str(raw.json()).unwrap_or_default();
        found.extend(read(&job, &key.name));
        found.sort_by_key(|job| std::cmp::Reverse(job.started_at));
        found.truncate(MAX_JOBS);
    });
    if let Err(error) = call(|| format!("list the Jobs of {key}"), listed).await {
        tracing::warn!(%error, "a Job that fails with a change may go unnoticed");
    }
    found
}

/// Returns `None` for a Job that has not started, or whose pods do not follow this config.
fn read(job: &Value, config: &str) -> Option<Job> {
    let annotations = &job["spec"]["template"]["metadata"]["annotations"];
    let mut configs = annotations[names::LABEL_CONFIG].as_str()?.split(',');
    if !configs.any(|name| name.trim() == config) || annotations[names::pin(config)].is_string() {
        return None;
    }
    let has = |name: &str| {
        let mut conditions = job["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|of| of["type"] == name && of["status"] == "True")
    };
    let started_at: jiff::Timestamp = job["status"]["startTime"].as_str()?.parse().ok()?;
    Some(Job {
        uid: job["metadata"]["uid"].as_str()?.to_owned(),
        name: job["metadata"]["name"].as_str()?.to_owned(),
        started_at: started_at.as_second(),
        has_succeeded: (has("Complete") || has("Failed")).then(|| has("Complete")),
    })
}
