//! Lists the pods of a config without a selector: those that report and have not ended. The report
//! of a finished Job stays until its pod is deleted.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use kube::{Client, api::ListParams};
use tokio::time::Instant;

use super::pods;
use crate::{
    Key,
    api::{ApiError, call},
    store::{Pod, ReplicaReport, Store},
};

const LIVING: &str = "status.phase!=Succeeded,status.phase!=Failed";

/// Pods are read by name if the namespace has more than this many for each report. A list of all
/// pods for each config would be quadratic.
const PODS_PER_REPORT: usize = 10;

/// The most pods that are read by name at the same time.
const READS: usize = 8;

pub(super) async fn list(client: &Client, store: &Store, key: &Key) -> Result<(), ApiError> {
    let (began, reports) = (Instant::now(), store.replicas(key));
    if reports.is_empty() {
        return Ok(());
    }
    let read = |fields| select(client, key, &reports, fields);
    let living = if store.namespace_pods(&key.namespace) > reports.len() * PODS_PER_REPORT {
        // Other characters could make the selector invalid, and no pod's name has them.
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-.".contains(c);
        let selectors: BTreeSet<String> = reports
            .values()
            .filter(|report| report.pod.chars().all(is_plain))
            .map(|report| format!("metadata.name={},{LIVING}", report.pod))
            .collect();
        let reads = stream::iter(selectors).map(read).buffered(READS);
        reads.map_ok(|(living, _)| living).try_concat().await?
    } else {
        let (living, all) = read(LIVING.to_owned()).await?;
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
    reports: &BTreeMap<String, ReplicaReport>,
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
            .is_some_and(|uid| reports.contains_key(uid))
        {
            living.extend(pods::living_pod(&pods::parse(&raw), &[], Timestamp::now()));
        }
    });
    call(|| format!("list the pods of {key}"), listed).await?;
    Ok((living, all))
}
