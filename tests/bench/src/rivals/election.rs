//! The time from a leader's resignation until the other candidate leads.

use std::time::Duration;

use anyhow::Result;
use quorate_coordination::{Election, KubeNamespace, Session};
use quorate_harness::Cluster;
use serde_json::Value;
use tokio::time::{Instant, sleep};

use super::{latency_row, samples};
use crate::handover::elections;

/// client-go's usual lease duration.
const TTL: Duration = Duration::from_secs(15);
/// The time in which the other candidate begins to wait.
const TERM: Duration = Duration::from_millis(300);

pub(super) async fn measure(cluster: &Cluster) -> Result<[Value; 2]> {
    // Both mostly wait.
    let (own, other) = tokio::try_join!(handovers(cluster), elections(cluster, 2, samples(5)))?;
    Ok([
        latency_row(
            "election",
            "quorate",
            "Candidates watch the Lease; the term is a fencing token",
            own,
        ),
        latency_row(
            "election",
            "client-go",
            "Candidates poll the Lease; no fencing token",
            other,
        ),
    ])
}

async fn handovers(cluster: &Cluster) -> Result<Vec<f64>> {
    let mut candidates = Vec::new();
    for name in ["a", "b"] {
        let namespace = KubeNamespace::new(cluster.client().await?, "default");
        candidates.push(Election::on_lease(
            &namespace,
            "leader",
            Session::new(name)?,
            TTL,
        )?);
    }
    let (mut leader, mut times) = (candidates[1].campaign().await?, Vec::new());
    for next in candidates.iter().cycle().take(samples(50)) {
        let resign = async move {
            sleep(TERM).await;
            let start = Instant::now();
            leader.resign().await.map(|()| start)
        };
        let campaign = async { next.campaign().await.map(|won| (won, Instant::now())) };
        let (start, (won, end)) = tokio::try_join!(resign, campaign)?;
        times.push((end - start).as_secs_f64() * 1e3);
        leader = won;
    }
    Ok(times)
}
