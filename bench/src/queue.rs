//! Queues: the rate of messages that are sent, received and acknowledged, beside the minimal writes
//! for this, and the time until a message of a lost consumer is redelivered. `SIZES=16,64` selects
//! the numbers of consumers.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use futures::{
    future::{join_all, try_join_all},
    io,
};
use kube::{
    Api, Client,
    api::{ListParams, PostParams, WatchParams},
    core::Request,
};
use quorate_coordination::{
    KubeNamespace, KubeState, Queue, Session, Step,
    queue::{
        Item, KubeStore,
        item::{Claim, Claimed},
    },
};
use quorate_crds::{
    DistributedQueue, DistributedQueueSpec, QueueItem, QueueItemSpec, QueueItemState,
};
use quorate_harness::{
    Cluster,
    cluster::{Options, client},
};
use serde_json::{Value, json};
use tokio::{
    sync::{Mutex, Semaphore},
    task::JoinSet,
    time::{Instant, timeout},
};

use crate::{
    objects::named,
    results::{Round, percentile, rounded, throughput},
    settings,
    span::Span,
};

/// The numbers of clients for the minimum, and of producers and consumers for the queue.
const SIZES: [usize; 4] = [1, 4, 16, 64];
/// The most producers with handles of their own, which take their numbers one after the other.
const MOST_APART: usize = 16;
/// The number of measurements for each row, in turns.
const ROUNDS: usize = 2;
/// The duration of one measurement.
const TIME: Duration = Duration::from_secs(8);
/// The time before a measurement in which the clients discover each other.
const WARM_UP: Duration = Duration::from_secs(2);
/// The maximum number of unacknowledged messages of a producer.
const AHEAD: usize = 4;
/// Longer than any operation should take.
const LIMIT: Duration = Duration::from_secs(30);
/// The visibility timeout of messages whose consumer is lost.
const VISIBILITY: Duration = Duration::from_secs(2);
/// The number of messages whose consumer is lost.
const ABANDONED: usize = 40;
const PAYLOAD: &str = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

pub async fn measure() -> Result<Vec<Value>> {
    eprintln!("Starting etcd (with fsync) and kube-apiserver");
    let cluster = Cluster::with(Options {
        fsync: true,
        ..Options::default()
    })
    .await?;
    cluster.install_crds().await?;
    let mut rows = Vec::new();
    for size in settings::numbers("SIZES", &SIZES)? {
        let (mut floor, mut serial, mut ours) = (Vec::new(), Vec::new(), Vec::new());
        let (mut watched, mut consumers) = (Vec::new(), Vec::new());
        for round in 0..ROUNDS {
            floor.push(bare(&cluster, size, Floor::Writes, round).await?);
            if size > 1 {
                watched.push(bare(&cluster, size, Floor::Watched, round).await?);
            }
            if size == 1 {
                serial.push(one_after_the_other(&cluster, round).await?);
            }
            if size <= MOST_APART {
                ours.push(flow(&cluster, size, Producers::Apart, round).await?);
            }
            consumers.push(flow(&cluster, size, Producers::Together, round).await?);
        }
        rows.push(row(&format!("floor-{size}"), &floor));
        if size == 1 {
            rows.push(row("quorate-serial", &serial));
        } else {
            rows.push(row(&format!("watched-{size}"), &watched));
        }
        if size <= MOST_APART {
            rows.push(row(&format!("quorate-{size}"), &ours));
        }
        rows.push(row(&format!("consumers-{size}"), &consumers));
    }
    rows.push(redelivery(&cluster).await?);
    print(&rows);
    Ok(rows)
}

/// Creates a queue and returns its uid.
async fn made(client: &Client, name: &str) -> Result<String> {
    let api: Api<DistributedQueue> = Api::default_namespaced(client.clone());
    let spec = DistributedQueueSpec {
        max_length: 10_000,
        ..DistributedQueueSpec::default()
    };
    let object = DistributedQueue {
        metadata: named(name),
        spec,
        status: None,
    };
    api.create(&PostParams::default(), &object)
        .await?
        .metadata
        .uid
        .context("it has a uid")
}

fn handle(client: Client, name: &str, who: &str) -> Result<Queue<KubeStore>> {
    let namespace = KubeNamespace::new(client, "default");
    Ok(Queue::on_object(
        &namespace,
        name,
        Session::new(who)?,
        LIMIT,
    )?)
}

/// What the clients of a minimum do.
#[derive(Clone, Copy, PartialEq)]
enum Floor {
    Writes,
    /// Each also receives all events, and discards them unparsed.
    Watched,
}

/// Measures the minimum for a message: creating, claiming and acknowledging an object, by clients
/// that know its content and do not compete.
async fn bare(cluster: &Cluster, size: usize, floor: Floor, round: usize) -> Result<Round> {
    let kubeconfig = cluster.kubeconfig(0);
    let clients = try_join_all((0..size).map(|_| client(&kubeconfig))).await?;
    let row = match floor {
        Floor::Writes => "floor",
        Floor::Watched => "watched",
    };
    let name = format!("{row}-{size}-{round}");
    let uid = made(&clients[0], &name).await?;
    // The watches end when this is dropped.
    let mut watches = JoinSet::new();
    for client in clients.iter().filter(|_| floor == Floor::Watched) {
        watches.spawn(discard_events(client.clone(), name.clone()));
    }
    let begin = Instant::now() + WARM_UP;
    let per_client = try_join_all(clients.into_iter().enumerate().map(|(number, client)| {
        let (name, uid) = (name.clone(), uid.clone());
        async move {
            let api: Api<QueueItem> = Api::default_namespaced(client);
            let (mut latencies, mut sequence) = (Vec::new(), 0);
            while begin.elapsed() < TIME {
                sequence += 1;
                let start = Instant::now();
                written(
                    &api,
                    (&name, &uid),
                    &format!("{number}-{sequence}"),
                    sequence,
                )
                .await?;
                if start >= begin {
                    latencies.push(start.elapsed().as_secs_f64() * 1e3);
                }
            }
            Ok::<_, anyhow::Error>(latencies)
        }
    }))
    .await?;
    if let Some(ended) = watches.try_join_next() {
        ended?.context("a watch has failed")?;
    }
    round_of(&per_client, begin, size, row)
}

/// Receives the events of a queue's messages. A busy API server ends watches that fall behind.
async fn discard_events(client: Client, queue: String) -> Result<()> {
    let items: Api<QueueItem> = Api::default_namespaced(client.clone());
    let params = WatchParams::default().fields(&format!("spec.queue={queue}"));
    loop {
        let now = items.list(&ListParams::default().limit(1)).await?.metadata;
        let from = now.resource_version.context("a list has a version")?;
        let request = Request::new(items.resource_url()).watch(&params, &from)?;
        io::copy_buf(client.request_stream(request).await?, &mut io::sink()).await?;
    }
}

/// Returns the round in which each client had these latencies, and adds it to the profile.
fn round_of(per_client: &[Vec<f64>], begin: Instant, size: usize, name: &str) -> Result<Round> {
    let latencies = per_client.concat();
    let bench = format!("queue-{size}");
    Span::between(begin, begin + TIME).keep_operations(&bench, name, latencies.len())?;
    Ok(Round {
        latencies,
        clients: per_client.iter().map(Vec::len).collect(),
        ..Round::default()
    })
}

/// Sends a POST and two PUTs.
async fn written(
    api: &Api<QueueItem>,
    (queue, uid): (&str, &str),
    id: &str,
    sequence: i64,
) -> Result<()> {
    let spec = QueueItemSpec {
        queue: queue.to_owned(),
        sequence,
        payload: Some(PAYLOAD.to_owned()),
        operation: id.to_owned(),
        ..QueueItemSpec::default()
    };
    let (params, name) = (PostParams::default(), format!("{queue}.{id}"));
    let new = Item {
        queue_uid: uid.to_owned(),
        spec,
        ..Item::default()
    };
    let made = api.create(&params, &new.to_object(named(&name))).await?;
    let claim = Claim {
        id: "bare".into(),
        by: "floor".into(),
        visibility_seconds: 30,
        max_attempts: 5,
        consumer: "c".into(),
        out_of_turn: false,
        expired: None,
    };
    let Step::Write(claimed, Claimed::Acquired) = new.claim(&claim) else {
        anyhow::bail!("it is free")
    };
    let at = api
        .replace_status(&name, &params, &claimed.to_object(made.metadata))
        .await?;
    let receipt = claimed.status.receipt.clone().unwrap_or_default();
    let Step::Write(done, Ok(())) = claimed.acknowledge(&receipt) else {
        anyhow::bail!("it is held")
    };
    api.replace_status(&name, &params, &done.to_object(at.metadata))
        .await?;
    Ok(())
}

/// Runs a client that sends, receives and acknowledges messages one by one.
async fn one_after_the_other(cluster: &Cluster, round: usize) -> Result<Round> {
    let client = client(&cluster.kubeconfig(0)).await?;
    let name = format!("serial-{round}");
    made(&client, &name).await?;
    let queue = handle(client, &name, "both")?;
    let begin = Instant::now() + WARM_UP;
    let mut latencies = Vec::new();
    while begin.elapsed() < TIME {
        let start = Instant::now();
        queue.send(PAYLOAD, None).await?;
        queue
            .receive(None, LIMIT)
            .await?
            .context("it was sent")?
            .acknowledge()
            .await?;
        if start >= begin {
            latencies.push(start.elapsed().as_secs_f64() * 1e3);
        }
    }
    let clients = vec![latencies.len()];
    Ok(Round {
        latencies,
        clients,
        ..Round::default()
    })
}

/// Who sends the messages.
#[derive(Clone, Copy)]
enum Producers {
    /// As many handles as there are consumers.
    Apart,
    /// Concurrent callers of one handle, so that the consumers limit the rate.
    Together,
}

/// Runs producers, and consumers with their own clients. A message's latency is from the start of
/// sending to its acknowledgement.
async fn flow(cluster: &Cluster, size: usize, producers: Producers, round: usize) -> Result<Round> {
    let (handles, callers, row) = match producers {
        Producers::Apart => (size, size, "quorate"),
        Producers::Together => (1, AHEAD * size, "consumers"),
    };
    let kubeconfig = cluster.kubeconfig(0);
    let clients = try_join_all((0..handles + size).map(|_| client(&kubeconfig))).await?;
    let name = format!("flow-{size}-{callers}-{round}");
    made(&clients[0], &name).await?;
    // Each consumer needs a few messages to find its place.
    let begin = Instant::now() + WARM_UP * u32::try_from(size.div_ceil(8))?;
    let (room, sent, done) = (
        Semaphore::new(AHEAD * size),
        AtomicUsize::new(0),
        AtomicUsize::new(0),
    );
    let (producers, consumers) = clients.split_at(handles);
    let producers = producers
        .iter()
        .enumerate()
        .map(|(number, client)| handle(client.clone(), &name, &format!("producer-{number}")))
        .collect::<Result<Vec<_>>>()?;
    let produce = try_join_all(producers.iter().cycle().take(callers).map(|queue| {
        let (room, sent) = (&room, &sent);
        async move {
            while begin.elapsed() < TIME {
                let Ok(Ok(permit)) = timeout(Duration::from_millis(100), room.acquire()).await
                else {
                    continue;
                };
                // The permit is returned when the message is acknowledged.
                permit.forget();
                let start = begin.elapsed().as_secs_f64() - before(begin);
                queue.send(format!("{start} {PAYLOAD}"), None).await?;
                sent.fetch_add(1, Ordering::SeqCst);
            }
            Ok::<_, anyhow::Error>(())
        }
    }));
    let consume = try_join_all(consumers.iter().enumerate().map(|(number, client)| {
        let queue = handle(client.clone(), &name, &format!("consumer-{number}"));
        let (room, done) = (&room, &done);
        async move {
            let (queue, mut latencies) = (queue?, Vec::new());
            while begin.elapsed() < TIME {
                let Some(got) = queue.receive(None, Duration::from_millis(100)).await? else {
                    continue;
                };
                got.acknowledge().await?;
                room.add_permits(1);
                done.fetch_add(1, Ordering::SeqCst);
                ensure!(got.attempts() == 1, "{got:?} was delivered twice");
                let payload = got.payload();
                let start: f64 = payload
                    .as_text()
                    .and_then(|text| text.split(' ').next()?.parse().ok())
                    .unwrap_or(-1.0);
                let now = begin.elapsed().as_secs_f64() - before(begin);
                if now >= 0.0 && now <= TIME.as_secs_f64() {
                    latencies.push((now - start) * 1e3);
                }
            }
            Ok(latencies)
        }
    }));
    let ((), per_client) =
        futures::future::try_join(async { produce.await.map(drop) }, consume).await?;
    let (sent, done) = (sent.load(Ordering::SeqCst), done.load(Ordering::SeqCst));
    let api: Api<QueueItem> = Api::default_namespaced(clients[0].clone());
    let of_queue =
        ListParams::default().fields(&format!("spec.queue={name},status.state=Acknowledged"));
    let acknowledged = api.list(&of_queue).await?.items.len();
    ensure!(
        acknowledged == done && sent >= done,
        "{sent} were sent, {done} were done, and the store has {acknowledged}"
    );
    round_of(&per_client, begin, size, row)
}

/// Returns the seconds since the measurement began. `elapsed` is zero for a time in the future.
fn before(begin: Instant) -> f64 {
    begin
        .saturating_duration_since(Instant::now())
        .as_secs_f64()
}

/// A consumer claims messages and is lost, and another one waits. Measures how long after the
/// visibility timeout each message is redelivered.
async fn redelivery(cluster: &Cluster) -> Result<Value> {
    let kubeconfig = cluster.kubeconfig(0);
    let (one, two) = (client(&kubeconfig).await?, client(&kubeconfig).await?);
    made(&one, "redelivery").await?;
    let (leaves, waits) = (
        handle(one.clone(), "redelivery", "leaves")?,
        handle(two, "redelivery", "waits")?,
    );
    // Starts the consumer's watch.
    ensure!(
        waits.receive(None, Duration::ZERO).await?.is_none(),
        "there is nothing yet"
    );
    let claimed = Arc::new(Mutex::new(std::collections::HashMap::new()));
    let sends = join_all((0..ABANDONED).map(|_| leaves.send(PAYLOAD, None))).await;
    ensure!(sends.iter().all(Result::is_ok), "all are sent");
    for _ in 0..ABANDONED {
        let got = leaves
            .receive(Some(VISIBILITY), LIMIT)
            .await?
            .context("there are more")?;
        claimed
            .lock()
            .await
            .insert(got.id().to_owned(), Instant::now());
    }
    drop(leaves);
    let mut late = Vec::new();
    for _ in 0..ABANDONED {
        let got = waits
            .receive(None, LIMIT)
            .await?
            .context("it comes again")?;
        let since = claimed
            .lock()
            .await
            .get(got.id())
            .context("it was claimed")?
            .elapsed();
        ensure!(
            since >= VISIBILITY && got.attempts() == 2,
            "{got:?} came again after {since:?}"
        );
        late.push((since.saturating_sub(VISIBILITY)).as_secs_f64() * 1e3);
        got.acknowledge().await?;
    }
    let api: Api<QueueItem> = Api::default_namespaced(one);
    let items = api
        .list(&ListParams::default().fields("spec.queue=redelivery"))
        .await?
        .items;
    let done = items
        .iter()
        .filter_map(|item| item.status.as_ref())
        .filter(|s| s.state == QueueItemState::Acknowledged);
    ensure!(done.count() == ABANDONED, "all are acknowledged");
    let at = percentile(late);
    let margin =
        VISIBILITY.as_secs_f64() * 1e3 * f64::from(quorate_coordination::lock::DRIFT_PERCENT)
            / 100.0;
    Ok(json!({
        "bench": "queue-redelivery", "name": "quorate", "unit": "ms after the visibility time", "value": at(50), "p50": at(50),
        "p99": at(99), "n": ABANDONED, "visibility_ms": rounded(VISIBILITY.as_secs_f64() * 1e3), "margin_ms": rounded(margin)
    }))
}

fn row(name: &str, rounds: &[Round]) -> Value {
    let mut row = throughput(("queue", name, "items/s"), "client", TIME, rounds);
    let share = |field: &str| row[field].as_f64().unwrap_or(f64::NAN);
    // It is null if a consumer got nothing.
    row["fairness"] = json!(rounded(share("client_max") / share("client_min")));
    row
}

fn print(rows: &[Value]) {
    let number = |row: &Value, field: &str| row[field].as_f64().unwrap_or(f64::NAN);
    let name = |row: &Value| row["name"].as_str().unwrap_or_default().to_owned();
    println!(
        "\n| queue | items/s | / floor | p50, ms | p99, ms | by consumer, in {} s | most / least |\n|---|---|---|---|---|---|---|",
        TIME.as_secs()
    );
    for row in rows.iter().filter(|row| row["bench"] == "queue") {
        let size = name(row)
            .rsplit('-')
            .next()
            .unwrap_or_default()
            .replace("serial", "1");
        let floor = rows
            .iter()
            .find(|other| name(other) == format!("floor-{size}"));
        let (value, floor) = (
            number(row, "value"),
            floor.map_or(f64::NAN, |floor| number(floor, "value")),
        );
        let (p50, p99) = (number(row, "p50"), number(row, "p99"));
        let ratio = value / floor;
        println!(
            "| {} | {value:.0} | {ratio:.2} | {p50:.1} | {p99:.1} | {} to {} | {:.2} |",
            name(row),
            row["client_min"],
            row["client_max"],
            number(row, "fairness")
        );
    }
    for row in rows.iter().filter(|row| row["bench"] == "queue-redelivery") {
        println!(
            "\nA message of a lost consumer is redelivered {:.0} ms (p99 {:.0}) after its {:.0} ms: {:.0} ms of that are a margin for different clocks.",
            number(row, "p50"),
            number(row, "p99"),
            number(row, "visibility_ms"),
            number(row, "margin_ms")
        );
    }
}
