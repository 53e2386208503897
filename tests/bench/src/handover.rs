//! Lock hand-overs: Quorate's locks, a naive mutex on a Lease (a watch, and all clients try at
//! once), client-go's leader election, and the minimum, which is one PUT and one watch event.

use std::{
    process::Stdio,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use futures::{
    StreamExt,
    future::{join_all, try_join_all},
};
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use kube::{
    Api, Client,
    api::{PostParams, WatchEvent, WatchParams},
};
use quorate_coordination::{Held, KubeNamespace, KubeRegister, Lock, LockState, Mode, Session};
use quorate_harness::{
    Cluster,
    cluster::{Options, client, root},
};
use serde_json::{Value, json};
use tokio::{
    process::Command,
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::{
    naive_lock::NaiveLock,
    objects::named,
    results::{percentile, rounded},
};

const TTL: Duration = Duration::from_secs(15);
const CLIENTS: [usize; 2] = [2, 32];
/// How long each client holds the lock in a hand-over.
const HOLD: Duration = Duration::from_millis(10);
/// The number of measurements for each row, in turns.
const ROUNDS: usize = 3;
/// The duration of one measurement.
const TIME: Duration = Duration::from_secs(6);
/// The time before a measurement in which all clients start to wait.
const WARM_UP: Duration = Duration::from_secs(3);
/// PUTs and events for the minimum, in each round.
const FLOOR: usize = 150;
/// Hand-overs of client-go, which take some seconds each.
const ELECTIONS: usize = 12;
/// The time limit for any operation.
const LIMIT: Duration = Duration::from_secs(30);

pub async fn measure() -> Result<Vec<Value>> {
    eprintln!("Starting etcd (with fsync) and kube-apiserver");
    let cluster = Cluster::with(Options {
        fsync: true,
        ..Options::default()
    })
    .await?;
    let mut rows = uncontended(&cluster).await?;
    for lock_clients in CLIENTS {
        rows.extend(handovers(&cluster, lock_clients).await?);
        rows.extend(cycles(&cluster, lock_clients).await?);
    }
    print(&rows);
    Ok(rows)
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Implementation {
    Quorate,
    /// Quorate's lock, with clients that request it again in the same write that releases it.
    PassOn,
    Naive,
}

impl Implementation {
    const ALL: [Self; 2] = [Self::Quorate, Self::Naive];
    const OF_CYCLES: [Self; 3] = [Self::Quorate, Self::PassOn, Self::Naive];

    const fn name(self) -> &'static str {
        match self {
            Self::Quorate => "quorate",
            Self::PassOn => "quorate-pass-on",
            Self::Naive => "naive",
        }
    }
}

/// Measures acquiring and releasing a lock without competition.
async fn uncontended(cluster: &Cluster) -> Result<Vec<Value>> {
    let mut by_implementation = Implementation::ALL.map(|_| Vec::new());
    for round in 0..ROUNDS {
        for (implementation, both) in Implementation::ALL.into_iter().zip(&mut by_implementation) {
            let turn = run_clients(
                cluster,
                implementation,
                Contention {
                    clients: 1,
                    hold: Duration::ZERO,
                },
                &format!("alone-{round}"),
            )
            .await?;
            both.extend(turn.both);
        }
    }
    Ok(Implementation::ALL
        .into_iter()
        .zip(by_implementation)
        .map(|(implementation, both)| row("lock-uncontended", implementation.name(), both))
        .collect())
}

/// Measures the time from the start of a release until the next client holds the lock.
async fn handovers(cluster: &Cluster, lock_clients: usize) -> Result<Vec<Value>> {
    let bench = format!("handover-{lock_clients}");
    let (mut by_implementation, mut floors) = (Implementation::ALL.map(|_| Vec::new()), Vec::new());
    for round in 0..ROUNDS {
        eprintln!("  {bench}: {} of {ROUNDS}", round + 1);
        floors.extend(floor(cluster, &format!("floor-{lock_clients}-{round}")).await?);
        for (implementation, milliseconds) in
            Implementation::ALL.into_iter().zip(&mut by_implementation)
        {
            let turn = run_clients(
                cluster,
                implementation,
                Contention {
                    clients: lock_clients,
                    hold: HOLD,
                },
                &format!("handover-{lock_clients}-{round}"),
            )
            .await?;
            milliseconds.extend(turn.handovers);
        }
    }
    let mut rows: Vec<Value> = Implementation::ALL
        .into_iter()
        .zip(by_implementation)
        .map(|(implementation, ms)| row(&bench, implementation.name(), ms))
        .collect();
    rows.push(row(&bench, "floor", floors));
    eprintln!("  {bench}: client-go");
    rows.push(row(
        &bench,
        "client-go",
        elections(cluster, lock_clients, ELECTIONS).await?,
    ));
    Ok(rows)
}

/// Measures how often a second the lock is acquired and released, without holding it.
async fn cycles(cluster: &Cluster, lock_clients: usize) -> Result<Vec<Value>> {
    let bench = format!("lock-cycles-{lock_clients}");
    let mut by_implementation = Implementation::OF_CYCLES.map(|_| vec![0_usize; lock_clients]);
    for round in 0..ROUNDS {
        for (implementation, cycles) in Implementation::OF_CYCLES
            .into_iter()
            .zip(&mut by_implementation)
        {
            let turn = run_clients(
                cluster,
                implementation,
                Contention {
                    clients: lock_clients,
                    hold: Duration::ZERO,
                },
                &format!("cycles-{lock_clients}-{round}"),
            )
            .await?;
            cycles
                .iter_mut()
                .zip(turn.cycles)
                .for_each(|(sum, more)| *sum += more);
        }
    }
    let seconds = TIME.as_secs_f64() * f64::from(u32::try_from(ROUNDS)?);
    Implementation::OF_CYCLES
        .into_iter()
        .zip(by_implementation)
        .map(|(implementation, cycles)| {
            let all = f64::from(u32::try_from(cycles.iter().sum::<usize>())?);
            let (least, most) = (cycles.iter().min(), cycles.iter().max());
            Ok(json!({"bench": bench, "name": implementation.name(), "unit": "cycles/s", "value": rounded(all / seconds),
                "least": least, "most": most}))
        })
        .collect()
}

/// The results of one measurement.
#[derive(Default)]
struct Turn {
    /// The time from the start of a release until the next client holds the lock, in milliseconds.
    handovers: Vec<f64>,
    /// The time to acquire and release the lock, in milliseconds.
    both: Vec<f64>,
    /// How often each client held the lock.
    cycles: Vec<usize>,
    /// The last holder, and when it started to release the lock.
    last: Option<(usize, Instant)>,
    inside: bool,
}

/// The clients that compete for the lock.
#[derive(Clone, Copy)]
struct Contention {
    clients: usize,
    /// How long each client holds the lock.
    hold: Duration,
}

/// Runs clients that acquire and release the lock in a loop. Each has its own connection.
async fn run_clients(
    cluster: &Cluster,
    implementation: Implementation,
    contention: Contention,
    name: &str,
) -> Result<Turn> {
    let kubeconfig = cluster.kubeconfig(0);
    let clients = try_join_all((0..contention.clients).map(|_| client(&kubeconfig))).await?;
    let name = format!("{name}-{}", implementation.name());
    if implementation == Implementation::Naive {
        leases(&clients[0])
            .create(&PostParams::default(), &lease(&name))
            .await?;
    }
    let locks = clients
        .into_iter()
        .enumerate()
        .map(|(n, client)| lock_client(implementation, client, &name, n));
    let locks = try_join_all(locks).await?;
    let turn = Arc::new(Mutex::new(Turn {
        cycles: vec![0; contention.clients],
        ..Turn::default()
    }));
    let (from, until) = (Instant::now() + WARM_UP, Instant::now() + WARM_UP + TIME);
    let tasks = locks.into_iter().enumerate().map(|(n, mut lock)| {
        let turn = Arc::clone(&turn);
        tokio::spawn(async move {
            let mut kept = None;
            while Instant::now() < until {
                let began = Instant::now();
                let token = async {
                    match kept.take() {
                        Some(held) => lock.pass_on(held).await,
                        None => lock.acquire().await,
                    }
                };
                let token = timeout(LIMIT, token)
                    .await
                    .context("the lock was not released")??;
                let got = Instant::now();
                enter(&turn, n, got, from)?;
                if !contention.hold.is_zero() {
                    sleep(contention.hold).await;
                }
                let releasing = Instant::now();
                leave(&turn, n, releasing);
                match implementation {
                    Implementation::PassOn => kept = Some(token),
                    Implementation::Quorate | Implementation::Naive => lock.release(token).await?,
                }
                if began >= from {
                    let both = (got - began) + releasing.elapsed();
                    turn.lock()
                        .unwrap_or_else(PoisonError::into_inner)
                        .both
                        .push(milliseconds(both));
                }
            }
            match kept {
                Some(token) => lock.release(token).await,
                None => Ok(()),
            }
        })
    });
    for ended in join_all(tasks).await {
        ended??;
    }
    let turn = Arc::into_inner(turn).context("a client is still running")?;
    Ok(turn.into_inner().unwrap_or_else(PoisonError::into_inner))
}

fn enter(turn: &Mutex<Turn>, who: usize, now: Instant, from: Instant) -> Result<()> {
    let mut turn = turn.lock().unwrap_or_else(PoisonError::into_inner);
    ensure!(
        !std::mem::replace(&mut turn.inside, true),
        "two hold it at once"
    );
    if now < from {
        return Ok(());
    }
    turn.cycles[who] += 1;
    match turn.last {
        // Reacquiring the lock is not a hand-over.
        Some((other, released)) if other != who => {
            turn.handovers.push(milliseconds(now - released));
        }
        _ => {}
    }
    Ok(())
}

fn leave(turn: &Mutex<Turn>, who: usize, now: Instant) {
    let mut turn = turn.lock().unwrap_or_else(PoisonError::into_inner);
    (turn.inside, turn.last) = (false, Some((who, now)));
}

/// A client that acquires the lock.
enum LockClient {
    Quorate(Lock<KubeRegister<LockState>>),
    Naive(Box<NaiveLock>),
}

enum Token {
    Quorate(Held<KubeRegister<LockState>>),
    Naive(Box<Lease>),
}

async fn lock_client(
    implementation: Implementation,
    client: Client,
    name: &str,
    number: usize,
) -> Result<LockClient> {
    Ok(match implementation {
        Implementation::Quorate | Implementation::PassOn => {
            let session = Session::new(&format!("client-{number}"))?;
            let namespace = KubeNamespace::new(client, "default");
            LockClient::Quorate(Lock::on_lease(&namespace, name, session, TTL)?)
        }
        Implementation::Naive => {
            LockClient::Naive(Box::new(NaiveLock::new(client, name, number, 1).await?))
        }
    })
}

impl LockClient {
    async fn acquire(&mut self) -> Result<Token> {
        Ok(match self {
            Self::Quorate(lock) => Token::Quorate(lock.acquire(Mode::Exclusive, None).await?),
            Self::Naive(naive) => Token::Naive(Box::new(naive.acquire().await?)),
        })
    }

    async fn pass_on(&mut self, token: Token) -> Result<Token> {
        match token {
            Token::Quorate(held) => Ok(Token::Quorate(held.pass_on(None).await?)),
            Token::Naive(_) => {
                self.release(token).await?;
                self.acquire().await
            }
        }
    }

    async fn release(&self, token: Token) -> Result<()> {
        match (self, token) {
            (_, Token::Quorate(held)) => Ok(held.release().await?),
            (Self::Naive(naive), Token::Naive(lease)) => naive.release(*lease).await,
            _ => Ok(()),
        }
    }
}

/// Returns the latest version of a Lease, updated by a watch.
async fn follow(leases: &Api<Lease>, from: Lease) -> Result<watch::Receiver<Lease>> {
    let name = from.metadata.name.clone().unwrap_or_default();
    let version = from.metadata.resource_version.clone().unwrap_or_default();
    let params = WatchParams::default().fields(&format!("metadata.name={name}"));
    let mut events = leases.watch(&params, &version).await?.boxed();
    let (newest, seen) = watch::channel(from);
    tokio::spawn(async move {
        while let Some(Ok(WatchEvent::Modified(lease))) = events.next().await {
            if newest.send(lease).is_err() {
                return;
            }
        }
    });
    Ok(seen)
}

/// Measures the time from the start of a PUT until a watch delivers the event, in milliseconds.
async fn floor(cluster: &Cluster, name: &str) -> Result<Vec<f64>> {
    let kubeconfig = cluster.kubeconfig(0);
    let (writer, reader) = (
        leases(&client(&kubeconfig).await?),
        leases(&client(&kubeconfig).await?),
    );
    let mut lease = writer.create(&PostParams::default(), &lease(name)).await?;
    let mut seen = follow(&reader, lease.clone()).await?;
    let mut floor = Vec::new();
    for sample in 0..FLOOR {
        sleep(HOLD).await;
        lease.spec.get_or_insert_default().holder_identity = Some(format!("sample-{sample}"));
        let began = Instant::now();
        let event = async {
            seen.changed().await?;
            anyhow::Ok(Instant::now())
        };
        let put = async { Ok(writer.replace(name, &PostParams::default(), &lease).await?) };
        let (put, seen) = timeout(LIMIT, async { tokio::try_join!(put, event) })
            .await
            .context("no event")??;
        floor.push(milliseconds(seen - began));
        lease = put;
    }
    Ok(floor)
}

/// Measures client-go's election: the time from a leader's resignation until another one leads, in
/// milliseconds.
pub async fn elections(cluster: &Cluster, candidates: usize, number: usize) -> Result<Vec<f64>> {
    let script = root().join("tests/interop/elect/build.sh");
    let built = Command::new(script)
        .stderr(Stdio::inherit())
        .output()
        .await?;
    ensure!(
        built.status.success(),
        "client-go's election was not built; the reason is above"
    );
    let output = Command::new(String::from_utf8(built.stdout)?.trim())
        .args(["handovers", "-lease", &format!("elected-{candidates}")])
        .args([
            format!("-candidates={candidates}"),
            format!("-number={number}"),
        ])
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .kill_on_drop(true)
        .output()
        .await?;
    let text = String::from_utf8(output.stdout)?;
    ensure!(
        output.status.success(),
        "elect: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    text.lines()
        .map(|line| line.parse().with_context(|| line.to_owned()))
        .collect()
}

fn leases(client: &Client) -> Api<Lease> {
    Api::namespaced(client.clone(), "default")
}

fn lease(name: &str) -> Lease {
    Lease {
        metadata: named(name),
        spec: Some(LeaseSpec::default()),
    }
}

fn milliseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

fn row(bench: &str, name: &str, milliseconds: Vec<f64>) -> Value {
    let (n, at) = (milliseconds.len(), percentile(milliseconds));
    json!({"bench": bench, "name": name, "unit": "ms", "n": n, "p50": at(50), "p99": at(99)})
}

fn print(rows: &[Value]) {
    let text = |row: &Value, field: &str| row[field].as_str().unwrap_or_default().to_owned();
    println!("\n| locks, ms | | p50 | p99 | n |\n|---|---|---|---|---|");
    for row in rows.iter().filter(|row| row["unit"] == "ms") {
        println!(
            "| {} | {} | {} | {} | {} |",
            text(row, "bench"),
            text(row, "name"),
            row["p50"],
            row["p99"],
            row["n"]
        );
    }
    println!("\n| lock cycles | | per second | fewest and most of a client |\n|---|---|---|---|");
    for row in rows.iter().filter(|row| row["unit"] != "ms") {
        let (bench, name, value) = (text(row, "bench"), text(row, "name"), &row["value"]);
        println!(
            "| {bench} | {name} | {value} | {} {} |",
            row["least"], row["most"]
        );
    }
}
