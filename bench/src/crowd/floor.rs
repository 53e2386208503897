//! The least that a release and a claim cost if the waiters watch the lock: two bare writes of an
//! empty Lease, with events only for this holder and the last. The API server checks each write
//! against all watches. Nobody waits in a queue, so only the rate compares with other rows.

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, ResourceExt,
    api::{PostParams, WatchEvent, WatchParams},
};
use quorate_harness::Cluster;
use serde_json::Value;
use tokio::time::Instant;

use super::{Cost, Crowd, create, row};
use crate::{results::Round, span::Span};

pub async fn run(cluster: &Cluster, crowd: &Crowd) -> Result<Value> {
    create(cluster, crowd).await?;
    let (name, client) = (&crowd.name, cluster.client().await?);
    let mut watches = Vec::new();
    for number in 0..crowd.size {
        let params = WatchParams::default()
            .fields(&format!("metadata.name={name}"))
            .labels(&format!("granted={number}"));
        let leases = Api::<Lease>::default_namespaced(cluster.client().await?);
        watches.push(leases.watch(&params, "0").await?.boxed());
    }
    let leases = Api::<Lease>::default_namespaced(client.clone());
    let (mut lease, mut round) = (leases.get(name).await?, Round::default());
    let before = Cost::so_far(cluster, &client).await?;
    let start = Instant::now();
    for next in (0..watches.len()).cycle() {
        let began = Instant::now();
        if began >= start + crowd.time() {
            break;
        }
        lease
            .labels_mut()
            .insert("granted".into(), next.to_string());
        for write in ["release", "claim"] {
            lease.annotations_mut().insert("write".into(), write.into());
            lease = leases.replace(name, &PostParams::default(), &lease).await?;
        }
        // The next holder releases the version that this event brings.
        let is_last = |event: &WatchEvent<Lease>| matches!(event, WatchEvent::Modified(seen) if seen.resource_version() == lease.resource_version());
        while !is_last(
            &watches[next]
                .try_next()
                .await?
                .context("a watch has ended")?,
        ) {}
        round.latencies.push(began.elapsed().as_secs_f64() * 1e3);
    }
    let cost = Cost::so_far(cluster, &client).await?.since(&before);
    let count = round.latencies.len();
    Span::between(start, start + crowd.time()).keep_operations(name, crowd.peer, count)?;
    round.clients.push(count);
    row(crowd, round, Some(&cost))
}
