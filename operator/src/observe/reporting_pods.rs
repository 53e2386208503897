//! Lists the pods of a config without a selector: those that report. The report of a finished Job
//! stays until its pod is deleted.

use std::collections::BTreeSet;

use futures::{StreamExt, TryStreamExt, stream};
use quorate_client::ApiError;
use quorate_judge::{Key, observed::Pod};

use kube::{Client, api::ListParams};
use quorate_crds::DistributedConfig;
use tokio::time::Instant;

use super::{pod_reader::PodReader, pods};
use crate::{api::call, store::Store};

const LIVING: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Pods are read by name if the namespace has more than this many for each report. A list of all
/// pods for each config would be quadratic.
const PODS_PER_REPORT: usize = 10;

/// The most pods that are read by name at the same time.
const READS: usize = 8;

pub(super) async fn list(
    client: &Client,
    store: &Store,
    config: &DistributedConfig,
) -> Result<(), ApiError> {
    let (key, began, reader) = (
        &Key::of(config),
        Instant::now(),
        PodReader::new(store, config),
    );
    let reports = &reader.reports;
    if reports.is_empty() {
        return Ok(());
    }
    let read = |fields| select(client, key, &reader, fields);
    let phases = (!reader.needs_ended_pods()).then_some(LIVING);
    let living = if store.namespace_pods(&key.namespace) > reports.len() * PODS_PER_REPORT {
        // Other characters could make the selector invalid, and no pod's name has them.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
        let selectors: BTreeSet<String> = reports
            .values()
            .filter(|report| report.pod.chars().all(is_plain))
            .map(|report| format!("metadata.name={}", report.pod))
            .map(|name| phases.map_or(name.clone(), |phases| format!("{name},{phases}")))
            .collect();
        let reads = stream::iter(selectors).map(read).buffered(READS);
        reads.map_ok(|(living, _)| living).try_concat().await?
    } else {
        let (living, all) = read(phases.unwrap_or_default().to_owned()).await?;
        store.namespace_pods_listed(&key.namespace, all);
        living
    };
    store.pods_listed(key, began, (living, Vec::new()));
    Ok(())
}

/// Returns the pods with these fields that report, and the number of all with these fields.
async fn select(
    client: &Client,
    key: &Key,
    reader: &PodReader<'_>,
    fields: String,
) -> Result<(Vec<Pod>, usize), ApiError> {
    let pods = pods::api(client, &key.namespace);
    let params = ListParams::default().fields(&fields);
    let (mut living, mut all) = (Vec::new(), 0);
    let listed = quorate_client::list(&pods, &params, |raw| {
        all += 1;
        if raw
            .identity()
            .uid
            .as_ref()
            .is_some_and(|uid| reader.reports.contains_key(uid))
        {
            living.extend(reader.read(&pods::parse(&raw)));
        }
    });
    call(|| format!("list the pods of {key}"), listed).await?;
    Ok((living, all))
}
