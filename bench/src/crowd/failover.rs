//! The time from a holder's crash until a waiter holds the lock. The holder crashes at the worst
//! moment, right after a renewal, and no kubelet reports it.

use std::time::Duration;

use anyhow::{Result, ensure};
use futures::future::join_all;
use jiff::Timestamp;
use quorate_coordination::{
    KubeNamespace, KubeRegister, Lock, LockState, Mode, Session,
    lock::{Claim, observer_ttl},
};
use quorate_harness::Cluster;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::results::percentile;

const TTL: Duration = Duration::from_secs(3);
const CRASHES: u32 = 128;
/// The time between the starts of two locks.
const APART: Duration = Duration::from_millis(125);

pub async fn measure(cluster: &Cluster) -> Result<Value> {
    let namespace = KubeNamespace::new(cluster.client().await?, "default");
    let crashes = (0..CRASHES).map(|number| Box::pin(crash(&namespace, number)));
    let mut times = Vec::new();
    for crash in join_all(crashes).await {
        times.push(crash.unwrap_or_else(|error| {
            eprintln!("A fail-over counts as endless: {error:#}");
            f64::INFINITY
        }));
    }
    let at = percentile(times);
    let (p50, p99, expiry) = (at(50), at(99), observer_ttl(TTL).as_millis());
    println!("\nFail-over after a crash: p50 {p50} ms, p99 {p99} ms; 1.05 ttl is {expiry} ms");
    Ok(json!({
        "bench": "crash-failover", "name": "quorate", "unit": "ms", "n": CRASHES,
        "p50": p50, "p99": p99, "ttl": TTL.as_secs() * 1000
    }))
}

/// Returns the milliseconds of one fail-over.
async fn crash(namespace: &KubeNamespace, number: u32) -> Result<f64> {
    sleep(APART * number).await;
    let (name, session) = (format!("crash-{number}"), Session::new("holder")?);
    let register = KubeRegister::<LockState>::new(namespace, &name, TTL);
    let claim = Claim {
        id: session.random.id().into(),
        client: session.id.clone().into(),
        identity: session.identity.clone().into(),
        mode: Mode::Exclusive,
        ttl_millis: TTL.as_secs() * 1000,
        process: None,
    };
    let (driver, now) = (session.driver(TTL * 10), Timestamp::now());
    driver
        .run(&register, None, |at| at.state.acquire(&claim, false, now))
        .await?;
    let holder = async {
        // The renewals fall anywhere between two reads of the waiter.
        sleep(TTL / 12 + session.random.up_to(TTL / 4)).await;
        let renewed = driver.run(&register, None, |at| at.state.renew(&claim.id, 1, now));
        ensure!(
            renewed.await?.outcome,
            "{name} expired before its renewal: the machine is too busy"
        );
        Ok(Instant::now())
    };
    let waiter = Lock::on_lease(namespace, &name, Session::new("waiter")?, TTL)?;
    let (crashed, held) = tokio::join!(holder, waiter.acquire(Mode::Exclusive, Some(TTL * 10)));
    let took = crashed?.elapsed();
    held?.release().await?;
    Ok(took.as_secs_f64() * 1e3)
}
