//! Hundreds of clients on one lock, one semaphore or one counter, beside the naive ways and
//! other systems. `CONTENDERS=32,512` selects the sizes, and `ONLY=lock-quorate` or a part of it
//! the rows.

mod cost;
mod failover;
mod floor;
mod rival;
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
use quorate_coordination::{
    Counter, KubeNamespace, KubeRegister, Lock, LockState, Mode, Session, lock::MAX_WAITERS,
};
use quorate_crds::{DistributedCounter, DistributedCounterSpec};
use quorate_harness::{Cluster, cluster::Options};
use serde_json::{Value, json};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until, timeout_at},
};

use crate::{
    counter,
    naive_lock::NaiveLock,
    objects::named,
    results::{Round, rounded, throughput},
    span::Span,
};
use cost::Cost;

const TTL: Duration = Duration::from_secs(15);
/// The time between the starts of two clients. A burst of all at once is not measured.
const ARRIVAL: Duration = Duration::from_millis(8);
/// About the time of one operation.
const TURN: Duration = Duration::from_millis(10);
/// The warm-up lasts until each client has had this many turns. The wait for the second one begins
/// while others still arrive.
const WARM_UP_TURNS: u32 = 2;
/// The longest wait for those turns.
const LONGEST_WARM_UP: Duration = Duration::from_secs(120);

/// One measurement.
#[derive(Clone)]
struct Crowd {
    primitive: Primitive,
    /// `quorate`, `floor`, `naive`, or another system.
    peer: &'static str,
    size: u32,
    /// The name of its object.
    name: String,
}

impl Crowd {
    fn new(kind: &str, primitive: Primitive, peer: &'static str, size: u32) -> Self {
        Self {
            primitive,
            peer,
            size,
            name: format!("crowd-{kind}-{size}"),
        }
    }

    /// Returns the time in which each client has its first turn.
    fn warm_up(&self) -> Duration {
        Duration::from_secs(1) + TURN * self.size
    }

    /// Returns the duration of the measurement: about two turns of the largest crowd.
    fn time(&self) -> Duration {
        Duration::from_secs(4) + TURN * self.size * 3 / 2
    }
}

#[derive(Clone, Copy)]
enum Primitive {
    Lock { permits: u32 },
    Counter,
}

const PRIMITIVES: [(&str, Primitive, &[&str]); 3] = [
    (
        "lock",
        Primitive::Lock { permits: 1 },
        &["quorate", "floor", "etcd", "zookeeper", "naive"],
    ),
    (
        "semaphore",
        Primitive::Lock { permits: 64 },
        &["quorate", "naive"],
    ),
    ("counter", Primitive::Counter, &["quorate", "naive"]),
];

/// Returns the value of an environment variable, or `default`.
fn setting(name: &str, default: &str) -> String {
    std::env::var(name).unwrap_or_else(|_| default.to_owned())
}

async fn control_plane() -> Result<Cluster> {
    Cluster::with(Options {
        fsync: true,
        ..Options::default()
    })
    .await
}

pub async fn measure() -> Result<Vec<Value>> {
    let (sizes, only) = (setting("CONTENDERS", "32,128,512"), setting("ONLY", ""));
    let sizes: Vec<u32> = sizes.split(',').map(str::parse).collect::<Result<_, _>>()?;
    let mut rows = Vec::new();
    if "failover".contains(&only) {
        rows.push(failover::measure(&control_plane().await?).await?);
    }
    println!(
        "\n| crowd | | per s | mean, ms | p99, ms | longest open wait, ms | fewest of a client | most | failed | bytes each | conflicts each | API server CPU each, ms | warm-up, s |"
    );
    println!("|---|---|---|---|---|---|---|---|---|---|---|---|---|");
    for (kind, primitive, peers) in PRIMITIVES {
        for &peer in peers {
            if !format!("{kind}-{peer}").contains(&only) {
                continue;
            }
            let cluster = Arc::new(control_plane().await?);
            if let Primitive::Counter = primitive {
                cluster.install_crds().await?;
            }
            if !matches!(peer, "quorate" | "floor" | "naive") {
                let measured = rival::measure(&cluster, peer, &sizes).await?;
                rows.extend(measured.into_iter().inspect(print));
                continue;
            }
            for &size in &sizes {
                let (cluster, crowd) = (
                    Arc::clone(&cluster),
                    Crowd::new(kind, primitive, peer, size),
                );
                // Ending a runtime ends what the clients have left running.
                let run = move || tokio::runtime::Runtime::new()?.block_on(run(&cluster, &crowd));
                let row = tokio::task::spawn_blocking(run).await??;
                print(&row);
                rows.push(row);
            }
        }
    }
    Ok(rows)
}

fn print(row: &Value) {
    let fields = [
        "bench",
        "name",
        "value",
        "mean",
        "p99",
        "longest_open",
        "client_min",
        "client_max",
        "failures",
        "bytes",
        "conflicts",
        "api_cpu_ms",
        "warm_up_s",
    ];
    let cells = fields.map(|field| match &row[field] {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        number => number.to_string(),
    });
    println!("| {} |", cells.join(" | "));
}

fn row(crowd: &Crowd, round: Round, cost: Option<&Cost>) -> Result<Value> {
    let count = f64::from(u32::try_from(round.latencies.len())?);
    let (waited, failures) = (round.latencies.iter().sum(), round.failures);
    let mut row = throughput(
        (&crowd.name, crowd.peer, "operations/s"),
        "client",
        crowd.time(),
        &[round],
    );
    row["failures"] = json!(failures);
    let costs = cost.into_iter().flat_map(|cost| {
        [
            ("bytes", cost.bytes),
            ("conflicts", cost.conflicts),
            ("api_cpu_ms", cost.cpu_seconds * 1e3),
        ]
    });
    for (field, total) in costs.chain([("mean", waited)]) {
        row[field] = json!(rounded(total / count));
    }
    Ok(row)
}

/// Measures one crowd. Each client has its own connections.
async fn run(cluster: &Cluster, crowd: &Crowd) -> Result<Value> {
    if crowd.peer == "floor" {
        return floor::run(cluster, crowd).await;
    }
    create(cluster, crowd).await?;
    let mut contenders = Vec::new();
    for number in 0..usize::try_from(crowd.size)? {
        contenders.push(Contender::new(cluster, crowd, number).await?);
    }
    // A new connection would have to wait for its handshake behind the crowd.
    let observer = cluster.client().await?;
    observer.apiserver_version().await?;
    let (holders, window) = (Arc::new(Holders::default()), watch::Sender::new(None));
    // Our lock is held while its queue forms, one client after the other.
    let gate = match contenders.first() {
        Some(Contender::Lock(lock, _)) => {
            Some((lock.clone(), lock.acquire(Mode::Exclusive, None).await?))
        }
        _ => None,
    };
    let mut tasks = Vec::new();
    for contender in contenders {
        tasks.push(tokio::spawn(
            contender.compete(window.subscribe(), Arc::clone(&holders)),
        ));
        sleep(ARRIVAL).await;
        while let Some((lock, _)) = &gate
            && lock.state().await?.state.waiters.len() < tasks.len().min(MAX_WAITERS)
        {
            sleep(ARRIVAL).await;
        }
    }
    drop(gate);
    let arrived = Instant::now();
    sleep(crowd.warm_up()).await;
    // The naive ways never serve all.
    if crowd.peer == "quorate" {
        let mut served = holders.served.subscribe();
        let all_served = served.wait_for(|served| *served == crowd.size);
        drop(timeout_at(arrived + LONGEST_WARM_UP, all_served).await);
    }
    let warm_up = arrived.elapsed();
    let before = Cost::so_far(cluster, &observer).await?;
    let start = Instant::now();
    let until = start + crowd.time();
    window.send_replace(Some(until));
    sleep_until(until).await;
    let cost = Cost::so_far(cluster, &observer).await?.since(&before);
    let mut all = Round::default();
    let mut longest_open = Duration::ZERO;
    for (own, open) in try_join_all(tasks).await? {
        longest_open = longest_open.max(open);
        all.clients.push(own.latencies.len());
        all.latencies.extend(own.latencies);
        all.failures += own.failures;
    }
    if let Primitive::Lock { permits } = crowd.primitive {
        let most = holders.most.load(Ordering::SeqCst);
        ensure!(most <= permits, "{most} held {permits} permits at once");
    }
    Span::between(start, until).keep_operations(&crowd.name, crowd.peer, all.latencies.len())?;
    let mut row = row(crowd, all, Some(&cost))?;
    row["longest_open"] = json!(rounded(longest_open.as_secs_f64() * 1e3));
    row["warm_up_s"] = json!(rounded(warm_up.as_secs_f64()));
    Ok(row)
}

async fn create(cluster: &Cluster, crowd: &Crowd) -> Result<()> {
    let (client, params) = (cluster.client().await?, PostParams::default());
    if let Primitive::Counter = crowd.primitive {
        let counter = DistributedCounter::new(&crowd.name, DistributedCounterSpec::default());
        Api::default_namespaced(client)
            .create(&params, &counter)
            .await?;
    } else {
        let lease = Lease {
            metadata: named(&crowd.name),
            spec: None,
        };
        Api::default_namespaced(client)
            .create(&params, &lease)
            .await?;
    }
    Ok(())
}

/// Counts the clients that hold the lock, and those that have completed their warm-up.
#[derive(Default)]
struct Holders {
    served: watch::Sender<u32>,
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
    NaiveCounter(Client, String),
}

impl Contender {
    async fn new(cluster: &Cluster, crowd: &Crowd, number: usize) -> Result<Self> {
        let name = &crowd.name;
        let client = cluster.client().await?;
        // Connects before the crowd starts.
        client.apiserver_version().await?;
        let session = Session::new(&format!("client-{number}"))?;
        let namespace = KubeNamespace::new(client.clone(), "default");
        Ok(match (crowd.primitive, crowd.peer == "naive") {
            (Primitive::Lock { permits }, true) => Self::NaiveLock(Box::new(
                NaiveLock::new(client, name, number, permits.try_into()?).await?,
            )),
            (Primitive::Lock { permits }, false) => {
                let mode = match permits {
                    1 => Mode::Exclusive,
                    of => Mode::Permits { take: 1, of },
                };
                Self::Lock(Lock::on_lease(&namespace, name, session, TTL)?, mode)
            }
            (Primitive::Counter, true) => Self::NaiveCounter(client, name.clone()),
            (Primitive::Counter, false) => {
                Self::Counter(Counter::on_object(&namespace, name, session, 4 * TTL)?)
            }
        })
    }

    /// Repeats the operation, and records those that end within the measurement. Also returns how
    /// long the last one has waited in vain. `window` has the measurement's end, once it has begun.
    async fn compete(
        mut self,
        window: watch::Receiver<Option<Instant>>,
        holders: Arc<Holders>,
    ) -> (Round, Duration) {
        let (mut round, mut began, mut end) = (Round::default(), Instant::now(), window.clone());
        let over = async {
            let until = end
                .wait_for(Option::is_some)
                .await
                .ok()
                .and_then(|until| *until);
            sleep_until(until.unwrap_or_else(Instant::now)).await;
        };
        let repeat = async {
            let mut turns = 0;
            loop {
                began = Instant::now();
                if self.operate(&holders).await.is_err() {
                    round.failures += 1;
                    sleep(Duration::from_secs(1)).await;
                } else if window.borrow().is_some() {
                    round.latencies.push(began.elapsed().as_secs_f64() * 1e3);
                } else {
                    turns += 1;
                    if turns == WARM_UP_TURNS {
                        holders.served.send_modify(|served| *served += 1);
                    }
                }
            }
        };
        tokio::select! {
            biased;
            () = over => {}
            () = repeat => {}
        }
        (round, began.elapsed())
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
            Self::NaiveCounter(client, name) => counter::naive(client, name).await,
        }
    }
}
