//! The locks of other systems, by their own clients: etcd's `concurrency.Mutex`, and Curator's
//! `InterProcessMutex`. No API server takes part.

use anyhow::{Result, ensure};
use quorate_harness::Cluster;
use serde_json::Value;

use super::{Crowd, Primitive, row};
use crate::rivals::{
    self,
    coordination::{Rival, round_within},
};

/// Returns a row for each size; none if the machine cannot have this system.
pub async fn measure(cluster: &Cluster, peer: &'static str, sizes: &[u32]) -> Result<Vec<Value>> {
    let folder = match rivals::install(peer) {
        Ok(folder) => folder,
        Err(error) => {
            eprintln!("skipped: {peer}: {error}");
            return Ok(Vec::new());
        }
    };
    let (rival, mut rows) = (Rival::start(cluster, peer, &folder).await?, Vec::new());
    for &size in sizes {
        let crowd = Crowd::new("lock", Primitive::Lock { permits: 1 }, peer, size);
        let (from, until) = (crowd.warm_up(), crowd.warm_up() + crowd.time());
        let window = from.as_secs_f64() * 1e3..until.as_secs_f64() * 1e3;
        let records = rival.run("lock", size.try_into()?, until).await?;
        let round = round_within(&records, size.try_into()?, &window);
        ensure!(!round.latencies.is_empty(), "{peer} has completed nothing");
        rows.push(row(&crowd, round, None)?);
    }
    Ok(rows)
}
