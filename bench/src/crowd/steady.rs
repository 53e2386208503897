//! What a full semaphore costs while nothing happens: 512 holders, and 512 waiters behind them.
//!
//! The API server compacts etcd every five minutes, so the database's size settles after ten. In
//! one more minute, the holder that writes the renewals of all has released its permit. In the last
//! one, the API server stops for `STALL` seconds.
//!
//! `PERMITS`, `MINUTES` and `PODS` change the sizes. The claims of a pod share a watch, and write
//! as if each had its own pod. With `PODS=1024`, this process has to parse over 100 MB a second.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, bail};
use futures::StreamExt;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, Client,
    runtime::{WatchStreamExt, watcher},
};
use quorate_coordination::{KubeNamespace, Lock, Mode, Process, Session};
use quorate_harness::Cluster;
use rustix::process::Signal;
use tokio::{sync::watch, task::JoinSet, time::sleep};

use super::{TTL, cost::Cost, setting};

/// The time between the starts of two clients.
const ARRIVAL: Duration = Duration::from_millis(100);

pub async fn measure() -> Result<()> {
    let permits: u32 = setting("PERMITS", "512").parse()?;
    let minutes: u32 = setting("MINUTES", "25").parse()?;
    let pods: u32 = setting("PODS", "64").parse()?;
    let stall = Duration::from_secs(setting("STALL", "3").parse()?);
    println!("{permits} holders and as many waiters, in {pods} pods. All writes are renewals.\n");
    let cluster = Cluster::start().await?;
    let observer = cluster.client().await?;
    let mut locks = Vec::new();
    for number in 0..pods {
        let namespace = KubeNamespace::new(cluster.client().await?, "default");
        locks.push(Lock::on_lease(&namespace, "steady", pod(number)?, TTL)?);
    }
    let granted = Arc::new(AtomicU32::new(0));
    let mut clients: JoinSet<Result<()>> = JoinSet::new();
    let ends = watch::Sender::new(None);
    for (number, lock) in (0..2 * permits).zip(locks.iter().cloned().cycle()) {
        let (granted, mut ends) = (Arc::clone(&granted), ends.subscribe());
        clients.spawn(async move {
            let held = lock
                .acquire(
                    Mode::Permits {
                        take: 1,
                        of: permits,
                    },
                    None,
                )
                .await?;
            granted.fetch_add(1, Ordering::SeqCst);
            tokio::select! {
                why = held.lost() => bail!("client {number} has lost its permit: {why}"),
                _ = ends.wait_for(|claim: &Option<String>| claim.as_deref() == Some(held.claim())) => {}
            }
            granted.fetch_sub(1, Ordering::SeqCst);
            held.release().await?;
            std::future::pending().await
        });
        sleep(ARRIVAL).await;
    }
    println!(
        "| minute | holders | writes/s | bytes each, mean | p50, as JSON | conflicts | API server CPU, s | etcd in use, MiB |"
    );
    println!("|---|---|---|---|---|---|---|---|");
    let mut before = Cost::so_far(&cluster, &observer).await?;
    for minute in 1..=minutes + 2 {
        if let Some(lock) = locks.first().filter(|_| minute == minutes + 1) {
            ends.send_replace(lock.state().await?.state.relay);
        }
        if minute == minutes + 2 {
            cluster.api_servers[0].signal(Signal::STOP);
            sleep(stall).await;
            cluster.api_servers[0].signal(Signal::CONT);
        }
        let median = tokio::select! {
            Some(ended) = clients.join_next() => return ended?,
            median = median_write(observer.clone()) => median,
        };
        let now = Cost::so_far(&cluster, &observer).await?;
        let cost = now.since(&before);
        println!(
            "| {minute} | {} | {:.0} | {:.0} | {median} | {} | {:.1} | {:.1} |",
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

/// Returns a session whose claims are as large as those of a Deployment's pod.
fn pod(number: u32) -> Result<Session> {
    let pod = format!("checkout-7d9c5b6f48-{number:05}");
    Ok(Session::new(&pod)?.with_process(Process {
        pod,
        uid: format!("{number:036}"),
        container: Some("quorate".to_owned()),
        instance: Some(format!("{number:020}")),
    }))
}

/// Returns the median size of the Leases that are written in the next minute.
async fn median_write(client: Client) -> usize {
    let leases = Api::<Lease>::default_namespaced(client);
    let events = watcher(leases, watcher::Config::default()).default_backoff();
    let sizes = events.filter_map(|event| {
        std::future::ready(match event {
            Ok(watcher::Event::Apply(lease)) => {
                serde_json::to_vec(&lease).ok().map(|json| json.len())
            }
            _ => None,
        })
    });
    let mut sizes: Vec<_> = sizes
        .take_until(sleep(Duration::from_secs(60)))
        .collect()
        .await;
    sizes.sort_unstable();
    sizes.get(sizes.len() / 2).copied().unwrap_or_default()
}
