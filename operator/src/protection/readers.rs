//! Finds the other workloads and CronJobs that read a source whose change was rejected. Nothing
//! keeps that change from their next pods.

use std::sync::Arc;

use kube::{
    Api,
    api::{ApiResource, DynamicObject, GroupVersionKind, ListParams},
};
use quorate_crds::{ChangedSource, WorkloadRef};
use quorate_judge::{
    Key,
    observed::{TemplateKind, peers::Outcome},
};
use quorate_resolve::workload::{origin, pod_of, uses};
use serde_json::Value;

use crate::{
    Operator,
    api::{call, resource},
    store::protections::Readers,
};

/// How long a list of readers is used, in seconds.
const LIST_AGE: i64 = 240;

/// The most readers that are kept.
const MAX_READERS: usize = 64;

/// Returns each reader after its source. A protected workload that keeps the change away is none.
pub async fn other_readers(
    operator: &Operator,
    (key, own): (&Key, &WorkloadRef),
    sources: &[ChangedSource],
) -> Vec<(String, String)> {
    if sources.is_empty() {
        return Vec::new();
    }
    let (protections, now) = (&operator.store.protections, operator.store.clock.now());
    let is_current = |known: &Arc<Readers>| {
        known.sources == sources && now.duration_since(known.listed_at).as_secs() < LIST_AGE
    };
    let readers = match protections.get(key).readers.filter(is_current) {
        Some(known) => known,
        None => Arc::new(Readers {
            sources: sources.to_vec(),
            listed_at: now,
            all: list(operator, &key.namespace, sources).await,
        }),
    };
    protections.amend(key, |known| known.readers = Some(Arc::clone(&readers)));
    let keeps_it_away = |source: &str, reader: &str| {
        let Some((source, _)) = origin(source) else {
            return false;
        };
        let source = source.within(&key.namespace);
        let others = operator.store.other_readers(key, &source).peers;
        let own = others
            .iter()
            .filter(|peer| peer.reader.to_string() == reader);
        own.filter_map(|peer| peer.stance(&source)).any(|stance| {
            matches!(stance.outcome, Outcome::Lacking | Outcome::Failed)
                || !stance.withheld_keys.is_empty()
        })
    };
    let is_exposed = |(source, reader): &&(String, String)| {
        *reader != own.to_string() && !keeps_it_away(source, reader)
    };
    readers.all.iter().filter(is_exposed).cloned().collect()
}

/// A kind that cannot be listed has no readers.
async fn list(
    operator: &Operator,
    namespace: &str,
    sources: &[ChangedSource],
) -> Vec<(String, String)> {
    let kinds = operator.store.protections.kinds.iter();
    let workloads = kinds.map(|kind| resource(TemplateKind::Workload(*kind)));
    let cron_jobs = ApiResource::from_gvk(&GroupVersionKind::gvk("batch", "v1", "CronJob"));
    let (params, mut readers) = (ListParams::default(), Vec::new());
    for kind in workloads.chain([cron_jobs]) {
        let api = Api::<DynamicObject>::namespaced_with(operator.client.clone(), namespace, &kind);
        let listed = quorate_client::list(&api, &params, |raw| {
            let object: Value = serde_json::from_str(raw.json()).unwrap_or_default();
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let read = read_by(&object, sources).into_iter();
            readers.extend(read.map(|source| (source, format!("{} {name}", kind.kind))));
            readers.truncate(MAX_READERS);
        });
        if let Err(error) = call(|| format!("list {}", api.resource_url()), listed).await {
            tracing::debug!(%error, "other readers of a rejected source are not known");
        }
    }
    readers
}

/// The sources of which the pods of a workload or CronJob get a changed key.
fn read_by(object: &Value, sources: &[ChangedSource]) -> Vec<String> {
    let read = uses(pod_of(object)).into_iter().filter(|(source, usage)| {
        let mut changed = sources
            .iter()
            .filter(|changed| changed.name == source.to_string());
        changed.any(|changed| changed.keys.iter().any(|key| usage.sees(key)))
    });
    read.map(|(source, _)| source.to_string()).collect()
}
