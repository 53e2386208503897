//! Increments of one counter: Quorate's, and the usual loop of get, put and retry, on the same kind
//! of object.

use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use futures::future::{join_all, try_join_all};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use quorate_coordination::{Counter, CounterState, KubeNamespace, Session};
use quorate_crds::{DistributedCounter, DistributedCounterSpec};
use quorate_harness::{
    Cluster,
    cluster::{Options, client},
};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use crate::results::{Round, throughput};

/// The numbers of writers, and of callers in each.
const SIZES: [(usize, usize); 6] = [(1, 1), (4, 1), (16, 1), (32, 1), (1, 32), (32, 32)];
/// The number of measurements for each row, in turns.
const ROUNDS: usize = 2;
/// The duration of one measurement.
const TIME: Duration = Duration::from_secs(12);
/// The time before a measurement in which the writers discover each other.
const WARM_UP: Duration = Duration::from_secs(5);
/// Longer than any operation should take.
const LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq)]
enum Implementation {
    Quorate,
    Naive,
}

pub async fn measure() -> Result<Vec<Value>> {
    eprintln!("Starting etcd (with fsync) and kube-apiserver");
    let cluster = Cluster::with(Options {
        fsync: true,
        ..Options::default()
    })
    .await?;
    cluster.install_crds().await?;
    let mut rows = Vec::new();
    for (writers, callers) in SIZES {
        let mut by_implementation = [Vec::new(), Vec::new()];
        for round in 0..ROUNDS {
            for (implementation, rounds) in [Implementation::Quorate, Implementation::Naive]
                .into_iter()
                .zip(&mut by_implementation)
            {
                rounds.push(run(&cluster, implementation, (writers, callers), round).await?);
            }
        }
        let bench = format!("counter-{writers}x{callers}");
        let [quorate, naive] = by_implementation;
        rows.extend([
            row(&bench, "quorate", &quorate),
            row(&bench, "naive", &naive),
        ]);
    }
    print(&rows);
    Ok(rows)
}

/// Measures a new counter. Each writer has its own client, which several callers use at once.
async fn run(
    cluster: &Cluster,
    implementation: Implementation,
    (writers, callers): (usize, usize),
    round: usize,
) -> Result<Round> {
    let kubeconfig = cluster.kubeconfig(0);
    let clients = try_join_all((0..writers).map(|_| client(&kubeconfig))).await?;
    let name = format!(
        "c{writers}-{callers}-{round}-{}",
        if implementation == Implementation::Quorate {
            "quorate"
        } else {
            "naive"
        }
    );
    let api: Api<DistributedCounter> = Api::default_namespaced(clients[0].clone());
    let metadata = ObjectMeta {
        name: Some(name.clone()),
        ..ObjectMeta::default()
    };
    let object = DistributedCounter {
        metadata,
        spec: DistributedCounterSpec::default(),
        status: None,
    };
    api.create(&PostParams::default(), &object).await?;

    let begin = Instant::now() + WARM_UP;
    let measured = begin..begin + TIME;
    let unmeasured = Arc::new(AtomicU64::new(0));
    let per_writer = join_all(clients.into_iter().enumerate().map(|(number, client)| {
        let (name, measured) = (name.clone(), measured.clone());
        let unmeasured = Arc::clone(&unmeasured);
        async move {
            match implementation {
                Implementation::Quorate => {
                    let session = Session::new(&format!("writer-{number}"))?;
                    let namespace = KubeNamespace::new(client, "default");
                    let counter = Counter::on_object(&namespace, &name, session, LIMIT)?;
                    load(callers, measured, &unmeasured, || async {
                        counter.add(1).await.map_err(anyhow::Error::from)
                    })
                    .await
                }
                Implementation::Naive => {
                    load(callers, measured, &unmeasured, || naive(&client, &name)).await
                }
            }
        }
    }))
    .await;

    let mut all = Round::default();
    for of_writer in per_writer {
        let Round {
            latencies,
            failures,
            ..
        } = of_writer?;
        all.clients.push(latencies.len());
        all.latencies.extend(latencies);
        all.failures += failures;
    }
    let value = api
        .get(&name)
        .await?
        .status
        .context("nothing was written")?
        .value;
    let counted = all.latencies.len() as u64 + unmeasured.load(Ordering::SeqCst);
    // Increments in progress at the end may have been applied.
    let under_way = (writers * callers) as u64 + all.failures;
    ensure!(
        (counted..=counted + under_way).contains(&value.cast_unsigned()),
        "{counted} were counted, and the value is {value}"
    );
    Ok(all)
}

/// Runs callers that increment in a loop until the end of `measured`. Leaves out the increments
/// before it.
async fn load<T, F: Future<Output = Result<T>>>(
    callers: usize,
    measured: Range<Instant>,
    unmeasured: &AtomicU64,
    increment: impl Fn() -> F,
) -> Result<Round> {
    let rounds = join_all((0..callers).map(|_| async {
        let mut round = Round::default();
        loop {
            let start = Instant::now();
            match timeout_at(measured.end, increment()).await {
                Err(_) => return round,
                Ok(Err(error)) => {
                    eprintln!("  an increment failed: {error:#}");
                    round.failures += 1;
                }
                Ok(Ok(_)) if Instant::now() >= measured.start => {
                    round.latencies.push(start.elapsed().as_secs_f64() * 1e3);
                }
                Ok(Ok(_)) => {
                    unmeasured.fetch_add(1, Ordering::SeqCst);
                }
            }
        }
    }))
    .await;
    Ok(rounds.into_iter().fold(Round::default(), |mut all, round| {
        all.latencies.extend(round.latencies);
        all.failures += round.failures;
        all
    }))
}

/// Reads the value and writes it back plus one. Retries conflicts at once.
pub async fn naive(client: &Client, name: &str) -> Result<()> {
    let api: Api<DistributedCounter> = Api::default_namespaced(client.clone());
    loop {
        let mut object = api.get(name).await?;
        let status = object
            .status
            .get_or_insert_with(|| CounterState::new(object.spec.clone()).status);
        status.value += 1;
        match api
            .replace_status(name, &PostParams::default(), &object)
            .await
        {
            Err(kube::Error::Api(answer)) if answer.code == 409 => {}
            answer => return answer.map(drop).map_err(Into::into),
        }
    }
}

fn row(bench: &str, name: &str, rounds: &[Round]) -> Value {
    let mut row = throughput((bench, name, "increments/s"), "writer", TIME, rounds);
    let failures: u64 = rounds.iter().map(|round| round.failures).sum();
    row["failures"] = json!(failures);
    row
}

fn print(rows: &[Value]) {
    println!(
        "\n| increments, writers x callers | | per s | / naive | p50, ms | p99, ms | by writer, in {} s | failed |",
        TIME.as_secs()
    );
    println!("|---|---|---|---|---|---|---|---|");
    for row in rows {
        let of_naive = rows
            .iter()
            .find(|other| other["bench"] == row["bench"] && other["name"] == "naive");
        let number = |row: &Value, field: &str| row[field].as_f64().unwrap_or(f64::NAN);
        let ratio =
            number(row, "value") / of_naive.map_or(f64::NAN, |naive| number(naive, "value"));
        println!(
            "| {} | {} | {:.0} | {ratio:.2} | {:.1} | {:.1} | {} to {} | {} |",
            row["bench"].as_str().unwrap_or_default(),
            row["name"].as_str().unwrap_or_default(),
            number(row, "value"),
            number(row, "p50"),
            number(row, "p99"),
            row["writer_min"],
            row["writer_max"],
            row["failures"]
        );
    }
}
