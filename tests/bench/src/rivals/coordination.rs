//! Locks, counters and queues. Clients in Rust, Go and Java only record their operations, and one
//! function evaluates all records.

use std::{
    fs,
    ops::Range,
    path::Path,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use kube::{Api, api::PostParams};
use quorate_coordination::{Counter, KubeNamespace, Lock, Mode, Queue, Session};
use quorate_crds::{
    DistributedCounter, DistributedCounterSpec, DistributedQueue, DistributedQueueSpec,
};
use quorate_harness::{Cluster, ports, process::Process, wait::wait_for};
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{net::TcpStream, process::Command, time::Instant};

use super::{Rivals, start, text};
use crate::results::{Round, percentile, throughput};

pub const CLIENTS: [usize; 2] = [1, 8];
/// Java compiles in this time, and Quorate's writers discover each other.
const WARM_UP: Duration = Duration::from_secs(2);
/// The rates of the single windows show the spread.
const WINDOW: Duration = Duration::from_millis(500);
const WINDOWS: u32 = 5;
const TTL: Duration = Duration::from_secs(15);

/// Primitive, system and guarantees.
#[rustfmt::skip]
const ROWS: [(&str, &str, &str); 11] = [
    ("lock", "quorate", "First come, first served; fencing token; no further server"),
    ("lock", "etcd", "`concurrency.Mutex`: first come, first served; the revision fences"),
    ("lock", "zookeeper", "`InterProcessMutex`: first come, first served; returns no fencing token"),
    ("lock", "redis", "Waiters poll, and can starve; no fencing token"),
    ("counter", "quorate", "Counts once, even if a reply is lost"),
    ("counter", "client-go", "`RetryOnConflict` on a ConfigMap: a lost reply leaves the outcome unknown"),
    ("counter", "etcd", "`concurrency.STM`: a lost reply leaves the outcome unknown"),
    ("counter", "zookeeper", "`DistributedAtomicLong`: the retry after a lost reply can count twice"),
    ("counter", "redis", "`INCR`: a retry can count twice, and a failover can lose increments"),
    ("queue", "quorate", "At least once: acknowledgement, redelivery, dead letters"),
    ("queue", "zookeeper", "`SimpleDistributedQueue`: a consumer that crashes loses its message"),
];

/// An operation, with its times in milliseconds.
#[derive(Deserialize)]
pub struct Record {
    client: usize,
    start: f64,
    end: f64,
    /// The new value of a counter.
    value: i64,
}

pub fn duration() -> Duration {
    WARM_UP + WINDOW * WINDOWS
}

pub(super) async fn measure(cluster: &Cluster, rivals: &Rivals) -> Result<Vec<Value>> {
    let mut rows = Vec::new();
    for system in ["quorate", "client-go", "etcd", "zookeeper", "redis"] {
        let rival = match rivals.0.get(system) {
            Some(folder) => Some(Rival::start(cluster, system, folder).await?),
            None if system == "quorate" => None,
            None => continue,
        };
        let has_rival = |primitive| {
            ROWS.iter()
                .any(|of| of.0 == primitive && rivals.0.contains_key(of.1))
        };
        for (primitive, _, guarantees) in ROWS
            .into_iter()
            .filter(|of| of.1 == system && has_rival(of.0))
        {
            for clients in CLIENTS {
                eprintln!("  {primitive}: {system}, {clients} at once");
                let records = if let Some(rival) = &rival {
                    rival.run(primitive, clients, duration()).await?
                } else {
                    let name = format!("{primitive}-{clients}");
                    let load = Load {
                        primitive,
                        name: &name,
                        clients,
                        payload: "message",
                    };
                    load.create(cluster).await?;
                    library(cluster, load).await?
                };
                let mut row = evaluate(primitive, system, clients, records)?;
                row["guarantees"] = json!(guarantees);
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

/// Returns the operations that end in this time, which is in milliseconds.
pub fn round_within(records: &[Record], clients: usize, time: &Range<f64>) -> Round {
    let mut round = Round {
        clients: vec![0; clients],
        ..Round::default()
    };
    for record in records.iter().filter(|record| time.contains(&record.end)) {
        round.clients[record.client] += 1;
        round.latencies.push(record.end - record.start);
    }
    round
}

pub fn evaluate(
    primitive: &str,
    system: &str,
    clients: usize,
    mut records: Vec<Record>,
) -> Result<Value> {
    records.sort_by_key(|record| record.value);
    ensure!(
        primitive != "counter" || records.iter().zip(1..).all(|(record, n)| record.value == n),
        "the counter of {system} has skipped or repeated a value"
    );
    let windows = |from: u32, to: u32| {
        let [from, to] = [from, to].map(|n| (WARM_UP + WINDOW * n).as_secs_f64() * 1e3);
        round_within(&records, clients, &(from..to))
    };
    let (round, mut rates) = (windows(0, WINDOWS), Vec::new());
    for window in 0..WINDOWS {
        let count = u32::try_from(windows(window, window + 1).latencies.len())?;
        rates.push(f64::from(count) / WINDOW.as_secs_f64());
    }
    let (bench, rate) = (format!("rivals-{primitive}-{clients}"), percentile(rates));
    let mut row = throughput(
        (&bench, system, "operations/s"),
        "client",
        WINDOW * WINDOWS,
        &[round],
    );
    (row["min"], row["max"]) = (json!(rate(0)), json!(rate(100)));
    Ok(row)
}

/// What the clients of one row repeat.
#[derive(Clone, Copy)]
pub struct Load<'a> {
    pub primitive: &'a str,
    /// The name of the lock, counter or queue.
    pub name: &'a str,
    pub clients: usize,
    /// The text of each message.
    pub payload: &'a str,
}

impl Load<'_> {
    /// Creates the counter or queue.
    pub async fn create(self, cluster: &Cluster) -> Result<()> {
        let (admin, params) = (cluster.client().await?, PostParams::default());
        if self.primitive == "counter" {
            let counter = DistributedCounter::new(self.name, DistributedCounterSpec::default());
            Api::default_namespaced(admin)
                .create(&params, &counter)
                .await?;
        } else if self.primitive == "queue" {
            let queue = DistributedQueue::new(self.name, DistributedQueueSpec::default());
            Api::default_namespaced(admin)
                .create(&params, &queue)
                .await?;
        }
        Ok(())
    }
}

/// Runs the load through the Rust library.
pub async fn library(cluster: &Cluster, load: Load<'_>) -> Result<Vec<Record>> {
    let Load {
        primitive,
        name,
        clients,
        payload,
    } = load;
    let connections = try_join_all((0..clients).map(|_| cluster.client())).await?;
    let (begin, is_held) = (Instant::now(), &AtomicBool::new(false));
    let all = connections
        .into_iter()
        .enumerate()
        .map(|(client, connection)| async move {
            let namespace = KubeNamespace::new(connection, "default");
            let session = Session::new(&format!("client-{client}"))?;
            match primitive {
                "lock" => {
                    let lock = Lock::on_lease(&namespace, name, session, TTL)?;
                    repeat(client, begin, async || {
                        let held = lock.acquire(Mode::Exclusive, None).await?;
                        ensure!(
                            !is_held.swap(true, Ordering::SeqCst),
                            "two clients hold the lock"
                        );
                        tokio::task::yield_now().await;
                        is_held.store(false, Ordering::SeqCst);
                        held.release().await?;
                        Ok(0)
                    })
                    .await
                }
                "counter" => {
                    let counter = Counter::on_object(&namespace, name, session, TTL)?;
                    repeat(client, begin, async || Ok(counter.add(1).await?.after)).await
                }
                _ => {
                    let queue = Queue::on_object(&namespace, name, session, TTL)?;
                    repeat(client, begin, async || {
                        queue.send(payload, None).await?;
                        let message = queue.receive(None, TTL).await?;
                        message
                            .context("a message is missing")?
                            .acknowledge()
                            .await?;
                        Ok(0)
                    })
                    .await
                }
            }
        });
    Ok(try_join_all(all).await?.into_iter().flatten().collect())
}

pub async fn repeat(
    client: usize,
    begin: Instant,
    operate: impl AsyncFn() -> Result<i64>,
) -> Result<Vec<Record>> {
    let (now, mut records) = (|| begin.elapsed().as_secs_f64() * 1e3, Vec::new());
    while begin.elapsed() < duration() {
        let (start, value) = (now(), Box::pin(operate()).await?);
        records.push(Record {
            client,
            start,
            end: now(),
            value,
        });
    }
    Ok(records)
}

/// A running server of another system, and the program with its clients.
pub struct Rival<'a> {
    system: &'a str,
    folder: &'a Path,
    address: String,
    _server: Option<Process>,
}

impl<'a> Rival<'a> {
    /// Starts one server that syncs each write to the disk, as the cluster's etcd does.
    pub async fn start(cluster: &Cluster, system: &'a str, folder: &'a Path) -> Result<Self> {
        let (port, data) = (ports::reserve(1)?[0].to_string(), text(cluster.folder()));
        let own = format!("127.0.0.1:{port}");
        let (address, server) = match system {
            "client-go" => (text(&cluster.kubeconfig(0)), None),
            "etcd" => (format!("http://{}", cluster.etcd_address()), None),
            "redis" => {
                let file = format!("{data}/redis.conf");
                let durable = "save ''\nappendonly yes\nappendfsync always";
                fs::write(
                    &file,
                    format!("bind 127.0.0.1\nport {port}\ndir '{data}'\n{durable}\n"),
                )?;
                (
                    own,
                    Some(start(
                        cluster,
                        &folder.join("conda/bin/redis-server"),
                        &[&file],
                        &[],
                    )?),
                )
            }
            _ => {
                let file = format!("{data}/zoo.cfg");
                let local =
                    "clientPortAddress=127.0.0.1\nadmin.enableServer=false\nmaxClientCnxns=0";
                fs::write(
                    &file,
                    format!("dataDir={data}/zookeeper\nclientPort={port}\n{local}\n"),
                )?;
                let main = "org.apache.zookeeper.server.ZooKeeperServerMain";
                (
                    own,
                    Some(start(
                        cluster,
                        "java".as_ref(),
                        &["-cp", &class_path(folder), main, &file],
                        &[],
                    )?),
                )
            }
        };
        if let Some(server) = &server {
            wait_for(system, || async {
                TcpStream::connect(&address)
                    .await
                    .map_err(|_| server.output())
            })
            .await?;
        }
        Ok(Self {
            system,
            folder,
            address,
            _server: server,
        })
    }

    pub async fn run(
        &self,
        primitive: &str,
        clients: usize,
        time: Duration,
    ) -> Result<Vec<Record>> {
        let mut command = Command::new(self.folder.join("clients"));
        if self.system == "zookeeper" {
            command = Command::new("java");
            command.args(["-cp", &class_path(self.folder), "Clients"]);
        }
        let kind = format!("{}-{primitive}", self.system);
        command.args([
            &kind,
            &self.address,
            &clients.to_string(),
            &time.as_millis().to_string(),
        ]);
        records_of(command).await.context(kind)
    }
}

/// Runs a program that prints a record of each operation.
pub async fn records_of(mut command: Command) -> Result<Vec<Record>> {
    let output = command.kill_on_drop(true).output().await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let records = serde_json::Deserializer::from_slice(&output.stdout).into_iter();
    Ok(records.collect::<Result<_, _>>()?)
}

fn class_path(folder: &Path) -> String {
    format!("{0}:{0}/*", folder.display())
}
