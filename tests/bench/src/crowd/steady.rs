//! What a full semaphore costs while nothing happens: 512 holders, and 512 waiters behind them.
//!
//! The API server compacts etcd every five minutes, so the database's size settles after ten.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, bail};
use quorate_coordination::{KubeNamespace, Lock, Mode, Session};
use quorate_harness::Cluster;
use tokio::{task::JoinSet, time::sleep};

use super::{NAME, TTL, cost::Cost};

const PERMITS: u32 = 512;
const MINUTES: u32 = 25;
/// The time between the starts of two clients.
const ARRIVAL: Duration = Duration::from_millis(100);

pub async fn measure() -> Result<()> {
    let cluster = Cluster::start().await?;
    let granted = Arc::new(AtomicU32::new(0));
    let mut clients: JoinSet<Result<()>> = JoinSet::new();
    for number in 0..2 * PERMITS {
        let namespace = KubeNamespace::new(cluster.client().await?, "default");
        let lock = Lock::on_lease(
            &namespace,
            NAME,
            Session::new(&format!("client-{number}"))?,
            TTL,
        )?;
        let granted = Arc::clone(&granted);
        clients.spawn(async move {
            let held = lock
                .acquire(
                    Mode::Permits {
                        take: 1,
                        of: PERMITS,
                    },
                    None,
                )
                .await?;
            granted.fetch_add(1, Ordering::SeqCst);
            bail!("client {number} has lost its permit: {}", held.lost().await)
        });
        sleep(ARRIVAL).await;
    }
    println!(
        "| minute | holders | writes/s | bytes each, mean | conflicts | API server CPU, s | etcd in use, MiB |"
    );
    println!("|---|---|---|---|---|---|---|");
    let mut before = Cost::so_far(&cluster).await?;
    for minute in 1..=MINUTES {
        tokio::select! {
            Some(ended) = clients.join_next() => return ended?,
            () = sleep(Duration::from_secs(60)) => {}
        }
        let now = Cost::so_far(&cluster).await?;
        let cost = now.since(&before);
        println!(
            "| {minute} | {} | {:.0} | {:.0} | {} | {:.1} | {:.1} |",
            granted.load(Ordering::SeqCst),
            cost.writes / 60.0,
            cost.bytes / cost.writes,
            cost.conflicts,
            cost.cpu_seconds,
            cost.database / 1_048_576.0
        );
        before = now;
    }
    Ok(())
}
