//! Hundreds of clients on one lock, one semaphore or one counter, beside the naive ways.
//! `CONTENDERS=32,512` selects the sizes.

mod cost;
pub mod steady;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use anyhow::{Result, ensure};
use futures::future::try_join_all;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, Client, api::PostParams};
use quorate_coordination::{Counter, KubeNamespace, KubeRegister, Lock, LockState, Mode, Session};
use quorate_crds::{DistributedCounter, DistributedCounterSpec};
use quorate_harness::{Cluster, cluster::Options};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use crate::{
    counter,
    naive_lock::NaiveLock,
    objects::named,
    results::{Round, rounded, throughput},
};
use cost::Cost;

const NAME: &str = "crowd";
const TTL: Duration = Duration::from_secs(15);
/// The time between the starts of two clients.
const ARRIVAL: Duration = Duration::from_millis(20);
/// The time from the start of the last client to the measurement.
const WARM_UP: Duration = Duration::from_secs(3);
/// The duration of one measurement: several turns of the largest crowd.
const TIME: Duration = Duration::from_secs(15);

#[derive(Clone, Copy)]
enum Primitive {
    Lock { permits: u32 },
    Counter,
}

const PRIMITIVES: [(&str, Primitive); 3] = [
    ("lock", Primitive::Lock { permits: 1 }),
    ("semaphore", Primitive::Lock { permits: 64 }),
    ("counter", Primitive::Counter),
];

pub async fn measure() -> Result<Vec<Value>> {
    let sizes = std::env::var("CONTENDERS").unwrap_or_else(|_| "32,128,512".to_owned());
    println!(
        "\n| crowd | | per s | mean, ms | p99, ms | fewest of a client | most | failed | bytes each | conflicts each | API server CPU each, ms |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|---|");
    let mut rows = Vec::new();
    for (kind, primitive) in PRIMITIVES {
        for size in sizes.split(',') {
            for name in ["quorate", "naive"] {
                let (bench, size) = (format!("crowd-{kind}-{size}"), size.parse()?);
                // Ending a runtime ends what the clients have left running.
                let run = move || {
                    tokio::runtime::Runtime::new()?.block_on(run(primitive, name == "naive", size))
                };
                let (round, cost) = tokio::task::spawn_blocking(run).await??;
                let row = row(&bench, name, round, &cost)?;
                let fields = [
                    "value",
                    "mean",
                    "p99",
                    "client_min",
                    "client_max",
                    "failures",
                    "bytes",
                    "conflicts",
                    "api_cpu_ms",
                ];
                println!(
                    "| {bench} | {name} | {} |",
                    fields.map(|field| row[field].to_string()).join(" | ")
                );
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

fn row(bench: &str, name: &str, round: Round, cost: &Cost) -> Result<Value> {
    let count = f64::from(u32::try_from(round.latencies.len())?);
    let (waited, failures) = (round.latencies.iter().sum(), round.failures);
    let mut row = throughput((bench, name, "operations/s"), "client", TIME, &[round]);
    row["failures"] = json!(failures);
    for (field, total) in [
        ("mean", waited),
        ("bytes", cost.bytes),
        ("conflicts", cost.conflicts),
        ("api_cpu_ms", cost.cpu_seconds * 1e3),
    ] {
        row[field] = json!(rounded(total / count));
    }
    Ok(row)
}

/// Measures one crowd on a control plane of its own. Each client has its own connections.
async fn run(primitive: Primitive, is_naive: bool, size: u32) -> Result<(Round, Cost)> {
    let cluster = Cluster::with(Options {
        fsync: true,
        ..Options::default()
    })
    .await?;
    create(&cluster, primitive).await?;
    let mut contenders = Vec::new();
    for number in 0..usize::try_from(size)? {
        contenders
            .push(Contender::new(cluster.client().await?, number, primitive, is_naive).await?);
    }
    let from = Instant::now() + ARRIVAL * size + WARM_UP;
    let holders = Arc::new(Holders::default());
    let tasks: Vec<_> = (0..)
        .zip(contenders)
        .map(|(number, contender)| {
            let holders = Arc::clone(&holders);
            tokio::spawn(async move {
                sleep(ARRIVAL * number).await;
                contender.compete(from, &holders).await
            })
        })
        .collect();
    sleep_until(from).await;
    let before = Cost::so_far(&cluster).await?;
    sleep_until(from + TIME).await;
    let cost = Cost::so_far(&cluster).await?.since(&before);
    let mut all = Round::default();
    for own in try_join_all(tasks).await? {
        all.clients.push(own.latencies.len());
        all.latencies.extend(own.latencies);
        all.failures += own.failures;
    }
    if let Primitive::Lock { permits } = primitive {
        let most = holders.most.load(Ordering::SeqCst);
        ensure!(most <= permits, "{most} held {permits} permits at once");
    }
    Ok((all, cost))
}

async fn create(cluster: &Cluster, primitive: Primitive) -> Result<()> {
    let (client, params) = (cluster.client().await?, PostParams::default());
    if let Primitive::Counter = primitive {
        cluster.install_crds().await?;
        let counter = DistributedCounter::new(NAME, DistributedCounterSpec::default());
        Api::default_namespaced(client)
            .create(&params, &counter)
            .await?;
    } else {
        let lease = Lease {
            metadata: named(NAME),
            spec: None,
        };
        Api::default_namespaced(client)
            .create(&params, &lease)
            .await?;
    }
    Ok(())
}

/// Counts the clients that hold the lock.
#[derive(Default)]
struct Holders {
    now: AtomicU32,
    most: AtomicU32,
}

impl Holders {
    async fn hold(&self) {
        let now = self.now.fetch_add(1, Ordering::SeqCst) + 1;
        self.most.fetch_max(now, Ordering::SeqCst);
        tokio::task::yield_now().await;
        self.now.fetch_sub(1, Ordering::SeqCst);
    }
}

enum Contender {
    Lock(Lock<KubeRegister<LockState>>, Mode),
    NaiveLock(Box<NaiveLock>),
    Counter(Counter),
    NaiveCounter(Client),
}

impl Contender {
    async fn new(
        client: Client,
        number: usize,
        primitive: Primitive,
        is_naive: bool,
    ) -> Result<Self> {
        let session = Session::new(&format!("client-{number}"))?;
        let namespace = KubeNamespace::new(client.clone(), "default");
        Ok(match (primitive, is_naive) {
            (Primitive::Lock { permits }, true) => Self::NaiveLock(Box::new(
                NaiveLock::new(client, NAME, number, permits.try_into()?).await?,
            )),
            (Primitive::Lock { permits }, false) => {
                let mode = match permits {
                    1 => Mode::Exclusive,
                    of => Mode::Permits { take: 1, of },
                };
                Self::Lock(Lock::on_lease(&namespace, NAME, session, TTL)?, mode)
            }
            (Primitive::Counter, true) => Self::NaiveCounter(client),
            (Primitive::Counter, false) => {
                Self::Counter(Counter::on_object(&namespace, NAME, session, 4 * TTL)?)
            }
        })
    }

    /// Repeats the operation, and records those that end within the measurement.
    async fn compete(mut self, from: Instant, holders: &Holders) -> Round {
        let mut round = Round::default();
        loop {
            let began = Instant::now();
            match timeout_at(from + TIME, self.operate(holders)).await {
                Err(_) => return round,
                Ok(Err(_)) => {
                    round.failures += 1;
                    sleep(Duration::from_secs(1)).await;
                }
                Ok(Ok(())) if Instant::now() < from => {}
                Ok(Ok(())) => round.latencies.push(began.elapsed().as_secs_f64() * 1e3),
            }
        }
    }

    async fn operate(&mut self, holders: &Holders) -> Result<()> {
        match self {
            Self::Lock(lock, mode) => {
                let held = lock.acquire(*mode, None).await?;
                holders.hold().await;
                Ok(held.release().await?)
            }
            Self::NaiveLock(lock) => {
                let held = lock.acquire().await?;
                holders.hold().await;
                lock.release(held).await
            }
            Self::Counter(counter) => Ok(counter.add(1).await.map(drop)?),
            Self::NaiveCounter(client) => counter::naive(client, NAME).await,
        }
    }
}
