//! Queues on a real API server: the rules of the CRDs, histories with injected faults, and garbage
//! collection.

use std::{
    collections::HashMap,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use futures::{StreamExt, future::join_all};
use http::{Request, header::DATE};
use kube::{
    Api, Client,
    api::{ListParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams},
    client::Body,
};
use quorate_coordination::{
    Boottime, KubeNamespace, KubeState, Payload, Queue, QueueError, Random, Session,
    queue::{Item, KubeStore, MessageFilter, gc},
};
use quorate_crds::{
    DistributedQueue, DistributedQueueSpec, MAX_QUEUE_PAYLOAD, QueueItem, QueueItemState,
};
use quorate_harness::{
    Cluster,
    assertions::assert_invalid,
    client_processes::{ClientProcesses, Fault, Job, faketime},
    cluster::{self, Options},
    faults::{self, FaultProfile},
    shared,
    soak::Soak,
    wait::wait_for,
};
use quorate_testing::queue::{
    history::{Event, History, ItemChange},
    worker::{Consumer, Habits, Shared, Skewed, consume, produce},
};
use serde_json::{Value, json};
use tower::BoxError;

/// Longer than any operation takes on a busy machine.
const LIMIT: Duration = Duration::from_secs(300);
const NOW: Duration = Duration::ZERO;

fn seconds(seconds: u64) -> Duration {
    Duration::from_secs(seconds)
}

async fn items(cluster: &Cluster) -> Api<QueueItem> {
    Api::default_namespaced(cluster.client().await.unwrap())
}

async fn create(cluster: &Cluster, name: &str, spec: Value) -> kube::Result<DistributedQueue> {
    let api: Api<DistributedQueue> = Api::default_namespaced(cluster.client().await.unwrap());
    let metadata = json!({"name": name});
    let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedQueue", "metadata": metadata, "spec": spec});
    api.create(
        &PostParams::default(),
        &serde_json::from_value(object).unwrap(),
    )
    .await
}

/// Creates a queue and returns a handle.
async fn create_queue(cluster: &Cluster, name: &str, spec: Value) -> Queue<KubeStore> {
    create(cluster, name, spec).await.unwrap();
    handle(cluster.client().await.unwrap(), name, "pod-a")
}

fn handle(client: Client, name: &str, who: &str) -> Queue<KubeStore> {
    let namespace = KubeNamespace::new(client, "default");
    Queue::on_object(&namespace, name, Session::new(who).unwrap(), LIMIT).unwrap()
}

/// Sends a merge patch of an item's status, as a faulty program could.
async fn status(api: &Api<QueueItem>, name: &str, patch: Value) -> kube::Result<QueueItem> {
    api.patch_status(
        name,
        &PatchParams::default(),
        &Patch::Merge(json!({"status": patch})),
    )
    .await
}

#[tokio::test]
async fn a_message_completes_its_whole_life_cycle() {
    let cluster = &*shared::cluster().await;
    let created = create(cluster, "life", json!({})).await.unwrap();
    assert_eq!(created.spec, DistributedQueueSpec::default());
    let api = items(cluster).await;
    let queue = handle(api.clone().into_client(), "life", "pod-a");
    let sent = queue.send("hello", Some("order-7")).await.unwrap();
    assert_eq!(
        (sent.id.as_str(), sent.sequence, sent.duplicate),
        ("life.order-7", 1, false)
    );
    let mut got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    assert_eq!(
        (got.payload(), got.attempts(), got.name()),
        (Payload::from("hello"), 1, Some("order-7"))
    );
    assert!(got.token() > sent.token && !got.valid_for().is_zero());
    assert_eq!((got.lamport(), got.hlc()), (sent.lamport, sent.hlc));
    let claimed = api.get("life.order-7").await.unwrap().status.unwrap();
    assert!(
        claimed.lamport > sent.lamport && claimed.hlc > sent.hlc.to_string(),
        "a claim is after what it claims"
    );
    got.extend(Some(seconds(3600))).await.unwrap();
    assert!(got.valid_for() > seconds(30), "the queue's own time-out");
    let first = got.receipt().to_owned();
    got.release(Some("later")).await.unwrap();
    let got = handle(api.clone().into_client(), "life", "pod-b")
        .receive(None, LIMIT)
        .await
        .unwrap()
        .unwrap();
    assert_eq!((got.attempts(), got.payload()), (2, Payload::from("hello")));
    let stale = queue
        .acknowledge("life.order-7", &first)
        .await
        .unwrap_err()
        .to_string();
    assert!(
        stale.contains("QueueItem default/life.order-7: receipt 1-")
            && stale.contains("pod-b has it now"),
        "{stale}"
    );
    got.acknowledge().await.unwrap();
    got.acknowledge().await.unwrap();
    let again = queue.send("again", Some("order-7")).await.unwrap();
    assert_eq!(
        (again.duplicate, again.state),
        (true, QueueItemState::Acknowledged)
    );
    let object = api.get("life.order-7").await.unwrap();
    assert_eq!(object.spec.payload.as_deref(), Some("hello"));
    assert_eq!(object.metadata.labels.unwrap()["quorate.io/queue"], "life");
    let owner = &object.metadata.owner_references.unwrap()[0];
    assert_eq!(
        (owner.kind.as_str(), owner.name.as_str()),
        ("DistributedQueue", "life")
    );
    // Binary payloads are base64 in the API.
    let bytes = queue.send(vec![0_u8, 159, 255], None).await.unwrap();
    let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    assert_eq!(
        (got.id(), got.payload()),
        (bytes.id.as_str(), Payload::Binary(vec![0, 159, 255]))
    );
    let shown = cluster
        .kubectl(&[
            "get",
            "queueitems",
            &bytes.id,
            "-o",
            "jsonpath={.spec.binaryPayload}",
        ])
        .unwrap();
    assert_eq!(shown, "AJ//");
}

#[tokio::test]
async fn invalid_queue_item_changes_are_rejected() {
    let cluster = &*shared::cluster().await;
    let (queue, api) = (
        create_queue(cluster, "rules", json!({})).await,
        items(cluster).await,
    );
    let name = queue.send("x", Some("a")).await.unwrap().id;
    let name = name.as_str();
    let claim = |attempts: i64, receipt: &str| json!({"state": "Claimed", "attempts": attempts, "receipt": receipt, "claimedBy": "x", "visibilitySeconds": 9});

    // The spec cannot be changed.
    for patch in [
        json!({"payload": "y"}),
        json!({"sequence": 9}),
        json!({"name": "b"}),
        json!({"queue": "other"}),
    ] {
        let spec = api
            .patch(
                name,
                &PatchParams::default(),
                &Patch::Merge(json!({"spec": patch})),
            )
            .await;
        assert_invalid(spec, "spec cannot be changed: send another message");
    }

    // Ready: only a claim with attempt 1 is allowed.
    assert_invalid(
        status(&api, name, json!({"state": "Acknowledged"})).await,
        "a message has a receipt exactly when it is Claimed or Acknowledged",
    );
    assert_invalid(
        status(
            &api,
            name,
            json!({"state": "Acknowledged", "receipt": "0-x"}),
        )
        .await,
        "only the latest receipt can acknowledge a message",
    );
    assert_invalid(
        status(&api, name, json!({"attempts": 3})).await,
        "each claim adds one attempt",
    );
    assert_invalid(
        status(&api, name, claim(2, "2-x")).await,
        "each claim adds one attempt, and nothing else does",
    );
    assert_invalid(status(&api, name, claim(1, "x")).await, "status.receipt");
    assert_invalid(
        status(&api, name, claim(1, "2-x")).await,
        "a receipt begins with the number of its attempt",
    );
    assert_invalid(
        status(&api, name, claim(0, "0-x")).await,
        "needs a receipt with a new attempt number",
    );
    assert_invalid(
        status(
            &api,
            name,
            json!({"state": "Claimed", "attempts": 1, "receipt": "1-x"}),
        )
        .await,
        "a claim needs status.claimedBy and status.visibilitySeconds",
    );
    assert_invalid(
        status(&api, name, json!({"receipt": "0-x"})).await,
        "a message has a receipt exactly when",
    );
    assert_invalid(
        status(&api, name, json!({"attemptsBeforeRedrive": 1})).await,
        "status.attemptsBeforeRedrive",
    );
    assert_invalid(
        status(&api, name, json!({"state": "Gone"})).await,
        "Unsupported value",
    );
    let forever = json!({"state": "Claimed", "attempts": 1, "receipt": "1-x", "claimedBy": "x", "visibilitySeconds": 31_536_000});
    assert_invalid(status(&api, name, forever).await, "visibilitySeconds");

    // Claimed: only the holder of the receipt can continue, and attempts never fall.
    let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    let mine = got.receipt().to_owned();
    assert_invalid(
        status(&api, name, json!({"attemptsBeforeRedrive": 1})).await,
        "when a consumer gives its message back",
    );
    assert_invalid(
        status(&api, name, json!({"attempts": 0})).await,
        "status.attempts, status.lamport and status.hlc never fall",
    );
    for early in ["0000000000000001", "", "later"] {
        assert_invalid(status(&api, name, json!({"hlc": early})).await, "hlc");
    }
    assert_invalid(
        status(&api, name, json!({"lamport": 0})).await,
        "status.attempts, status.lamport and status.hlc never fall",
    );
    assert_invalid(
        status(&api, name, json!({"receipt": "1-forged"})).await,
        "needs a receipt with a new attempt number",
    );
    assert_invalid(
        status(&api, name, json!({"visibilitySeconds": 43_200})).await,
        "an extension must raise status.extensions",
    );
    assert_invalid(
        status(
            &api,
            name,
            json!({"state": "Acknowledged", "receipt": "1-forged"}),
        )
        .await,
        "this one is outdated",
    );
    assert_invalid(
        status(&api, name, claim(2, &mine)).await,
        "a receipt begins with the number of its attempt",
    );
    // Negative control: the holder can extend the claim, and a new attempt can replace it.
    status(
        &api,
        name,
        json!({"extensions": 1, "visibilitySeconds": 60}),
    )
    .await
    .unwrap();
    status(&api, name, claim(2, "2-next")).await.unwrap();
    let stale = got.acknowledge().await.unwrap_err();
    assert!(matches!(stale, QueueError::Stale { .. }), "{stale}");
    assert_invalid(
        status(
            &api,
            name,
            json!({"state": "Acknowledged", "attempts": 2, "receipt": mine}),
        )
        .await,
        "a receipt begins with",
    );

    // Acknowledged: final.
    queue.acknowledge(name, "2-next").await.unwrap();
    for patch in [
        json!({"state": "Ready", "receipt": null}),
        json!({"state": "Dead", "receipt": null}),
        json!({"state": "Claimed", "attempts": 3, "receipt": "3-x", "visibilitySeconds": 9}),
        json!({"claimedBy": "somebody else"}),
    ] {
        assert_invalid(
            status(&api, name, patch).await,
            "an acknowledged message cannot be changed",
        );
    }

    // Dead: only a redrive is allowed, without other changes.
    let dead = queue.send("x", Some("dead")).await.unwrap().id;
    status(&api, &dead, claim(1, "1-x")).await.unwrap();
    status(&api, &dead, json!({"state": "Dead", "receipt": null}))
        .await
        .unwrap();
    assert_invalid(
        status(&api, &dead, json!({"state": "Ready"})).await,
        "a dead letter can only be redriven",
    );
    assert_invalid(
        status(&api, &dead, claim(2, "2-x")).await,
        "a dead letter can only be redriven",
    );
    assert_invalid(
        status(
            &api,
            &dead,
            json!({"state": "Ready", "attemptsBeforeRedrive": 1, "attempts": 0}),
        )
        .await,
        "never fall",
    );
    status(
        &api,
        &dead,
        json!({"state": "Ready", "attemptsBeforeRedrive": 1}),
    )
    .await
    .unwrap();
    assert_invalid(
        status(&api, &dead, json!({"attemptsBeforeRedrive": 0})).await,
        "status.attemptsBeforeRedrive changes only when a dead letter is redriven",
    );
}

#[tokio::test]
async fn invalid_queues_are_rejected() {
    let cluster = &*shared::cluster().await;
    for (spec, why) in [
        (
            json!({"visibilityTimeout": "0s"}),
            "spec.visibilityTimeout must be from 1s to 12h",
        ),
        (
            json!({"visibilityTimeout": "8760h"}),
            "spec.visibilityTimeout must be from 1s to 12h",
        ),
        (json!({"maxAttempts": 0}), "spec.maxAttempts"),
        (
            json!({"backoff": {"initial": "0s"}}),
            "spec.backoff.initial must be from 1s to 168h",
        ),
        (
            json!({"backoff": {"initial": "1m", "max": "59s"}}),
            "spec.backoff.max must be from",
        ),
        (json!({"maxLength": 10_001}), "spec.maxLength"),
        (
            json!({"keepAcknowledged": "60s"}),
            "spec.keepAcknowledged must be from 2m",
        ),
        (json!({"keepDead": "60s"}), "spec.keepDead must be from 2m"),
    ] {
        assert_invalid(create(cluster, "wrong", spec).await, why);
    }
    for name in ["a.b", &"x".repeat(64)] {
        assert_invalid(
            create(cluster, name, json!({})).await,
            "the name of a queue has at most 63 characters and no '.'",
        );
    }
    let queue = create_queue(cluster, "bounds", json!({})).await;
    for _ in 0..3 {
        queue.send("x", None).await.unwrap();
    }
    let api: Api<DistributedQueue> = Api::default_namespaced(cluster.client().await.unwrap());
    let write = |status: Value| {
        let api = api.clone();
        async move {
            api.patch_status(
                "bounds",
                &PatchParams::default(),
                &Patch::Merge(json!({"status": status})),
            )
            .await
        }
    };
    assert_invalid(
        write(json!({"sequence": 2})).await,
        "status.sequence, status.lamport and status.hlc never fall",
    );
    assert_invalid(write(json!({"lamport": 0})).await, "never fall");
    assert_invalid(
        write(json!({"counts": {"ready": -1, "claimed": 0, "dead": 0, "acknowledged": 0, "sequence": 0}})).await,
        "ready",
    );
    let mut without = api.get("bounds").await.unwrap();
    without.status = None;
    assert_invalid(
        api.replace_status("bounds", &PostParams::default(), &without)
            .await,
        "status cannot be removed",
    );
    // An item belongs to the queue in its name, and has exactly one payload of limited size.
    let make = |name: &str, spec: Value| {
        let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "QueueItem", "metadata": {"name": name}, "spec": spec});
        let api: Api<QueueItem> = Api::default_namespaced(api.clone().into_client());
        async move {
            api.create(
                &PostParams::default(),
                &serde_json::from_value(object).unwrap(),
            )
            .await
        }
    };
    let spec = json!({"queue": "bounds", "sequence": 1, "operation": "o", "payload": "x"});
    let with = |field: &str, value: Value| {
        let mut spec = spec.clone();
        spec[field] = value;
        spec
    };
    assert_invalid(
        make("other.a", spec.clone()).await,
        "the name of a QueueItem must be its queue's name, a '.'",
    );
    assert_invalid(
        make("bounds.a", with("payload", Value::Null)).await,
        "either spec.payload or spec.binaryPayload",
    );
    assert_invalid(
        make("bounds.a", with("binaryPayload", json!("AA=="))).await,
        "either spec.payload or spec.binaryPayload",
    );
    assert_invalid(
        make(
            "bounds.a",
            with("payload", json!("x".repeat(MAX_QUEUE_PAYLOAD + 1))),
        )
        .await,
        "spec.payload",
    );
    assert_invalid(
        make("bounds.a", with("sequence", json!(0))).await,
        "spec.sequence",
    );
    assert_invalid(
        make("bounds.a", with("queue", json!("Bounds"))).await,
        "spec.queue",
    );
}

#[tokio::test]
async fn kubectl_shows_queues_and_bad_input_fails() {
    let cluster = &*shared::cluster().await;
    let client = cluster.client().await.unwrap();
    let missing = handle(client.clone(), "missing", "pod-a");
    for error in [
        missing.send("x", None).await.unwrap_err(),
        missing.receive(None, LIMIT).await.unwrap_err(),
        missing.length().await.unwrap_err(),
    ] {
        assert!(
            error
                .to_string()
                .contains("default/missing: it does not exist: create it first"),
            "{error}"
        );
    }
    let (namespace, session) = (
        KubeNamespace::new(client, "default"),
        Session::new("a").unwrap(),
    );
    assert!(Queue::on_object(&namespace, "No Name", session, LIMIT).is_err());
    let queue = create_queue(cluster, "shown", json!({"maxAttempts": 1, "maxLength": 3})).await;
    let large = queue
        .send("x".repeat(MAX_QUEUE_PAYLOAD), Some("large"))
        .await
        .unwrap();
    let bytes = vec![255_u8; MAX_QUEUE_PAYLOAD];
    queue.send(bytes.clone(), Some("Straße 7")).await.unwrap();
    assert!(
        queue
            .send("x".repeat(MAX_QUEUE_PAYLOAD + 1), None)
            .await
            .unwrap_err()
            .to_string()
            .contains("too large")
    );
    queue.send("x", None).await.unwrap();
    let full = queue.send("x", None).await.unwrap_err();
    assert!(
        matches!(
            full,
            QueueError::Full {
                length: 3,
                max: 3,
                ..
            }
        ),
        "{full}"
    );
    let got = queue
        .receive(Some(seconds(1)), LIMIT)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (got.id(), got.payload().as_bytes().len()),
        (large.id.as_str(), MAX_QUEUE_PAYLOAD)
    );
    got.release(Some("no such order")).await.unwrap();
    let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    assert_eq!(
        (got.name(), got.payload()),
        (Some("Straße 7"), Payload::Binary(bytes))
    );
    let length = queue.length().await.unwrap();
    assert_eq!((length.ready, length.claimed, length.dead), (1, 1, 1));
    let live = queue.peek(MessageFilter::Live, 10).await.unwrap();
    assert_eq!(
        live.iter()
            .map(|(item, _)| item.sequence)
            .collect::<Vec<_>>(),
        [2, 3]
    );
    let table = cluster
        .kubectl(&["get", "qi", "-l", "quorate.io/queue=shown"])
        .unwrap();
    let rows: Vec<Vec<&str>> = table
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(
        rows[0],
        [
            "NAME",
            "QUEUE",
            "SEQUENCE",
            "STATE",
            "ATTEMPTS",
            "CLAIMED-BY",
            "AGE"
        ]
    );
    let row = |name: &str| rows.iter().find(|row| row[0] == name).unwrap()[1..5].join(" ");
    assert_eq!(row("shown.large"), "shown 1 Dead 1");
    assert!(
        rows.iter()
            .any(|row| row[1..5] == ["shown", "3", "Ready", "0"]),
        "{table}"
    );
    let dead = cluster.kubectl(&[
        "get",
        "qi",
        "--field-selector",
        "status.state=Dead,spec.queue=shown",
        "-o",
        "name",
    ]);
    assert_eq!(dead.unwrap().trim(), "queueitem.quorate.io/shown.large");
    assert_eq!(queue.redrive(Some(&large.id)).await.unwrap(), 1);
    let again = queue
        .receive(Some(seconds(1)), LIMIT)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(
        (
            again.id(),
            again.attempts(),
            again.payload().as_bytes().len()
        ),
        (large.id.as_str(), 1, MAX_QUEUE_PAYLOAD)
    );
    again.release(None).await.unwrap();
    assert_eq!(queue.purge_dead(None).await.unwrap(), 1);
    assert_eq!(queue.length().await.unwrap().dead, 0);
}

#[tokio::test]
async fn messages_are_redelivered_after_their_timeout_only() {
    let cluster = &*shared::cluster().await;
    let queue = create_queue(cluster, "midway", json!({"visibilityTimeout": "3s"})).await;
    queue.send("x", None).await.unwrap();
    let other = handle(cluster.client().await.unwrap(), "midway", "pod-b");
    // The other consumer starts its watch first, so that it sees the claim at once.
    assert!(
        other
            .receive(None, NOW)
            .await
            .is_ok_and(|got| got.is_some_and(|got| got.attempts() == 1))
    );
    let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    assert_eq!(got.attempts(), 2);
    let (claimed, valid) = (Instant::now(), got.valid_for());
    let again = other.receive(None, LIMIT).await.unwrap().unwrap();
    let after = claimed.elapsed();
    assert!(after > valid, "{after:?}, and it believed for {valid:?}");
    assert!(matches!(
        got.acknowledge().await,
        Err(QueueError::Stale { .. })
    ));
    again.acknowledge().await.unwrap();
}

#[tokio::test]
async fn a_recreated_queue_has_no_old_messages() {
    let cluster = Cluster::start_with_controllers().await.unwrap();
    let (queue, api) = (
        create_queue(&cluster, "gone", json!({})).await,
        items(&cluster).await,
    );
    queue.send("x", Some("a")).await.unwrap();
    let got = queue.receive(None, LIMIT).await.unwrap().unwrap();
    cluster.kubectl(&["delete", "dq", "gone"]).unwrap();
    let error = queue.send("y", None).await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("does not exist: create it first"),
        "{error}"
    );
    create(&cluster, "gone", json!({})).await.unwrap();
    // The name stays in use until the old item is deleted. The new queue never delivers the old
    // item.
    let sent = wait_for("the name to be free", || async {
        match queue.send("new", Some("a")).await {
            Ok(sent) => Ok(sent),
            Err(error @ QueueError::Leftover { .. }) => Err(error.to_string()),
            Err(error) => panic!("{error}"),
        }
    })
    .await
    .unwrap();
    assert!(!sent.duplicate);
    let error = got.acknowledge().await.unwrap_err();
    assert!(matches!(error, QueueError::Stale { .. }), "{error}");
    let fresh = queue.receive(None, LIMIT).await.unwrap().unwrap();
    assert_eq!(
        (fresh.payload(), fresh.attempts()),
        (Payload::from("new"), 1)
    );
    let left = api.list(&ListParams::default()).await.unwrap().items;
    assert_eq!(left.len(), 1, "{left:?}");
}

const CLIENTS: u64 = 10;
const MAX_ATTEMPTS: i64 = 5;

/// Records all changes to the items of a queue from now on, by a watch without faults.
async fn recorded(api: Api<QueueItem>, queue: &str, into: Arc<Mutex<Vec<ItemChange>>>) {
    let fields = format!("spec.queue={queue}");
    let mut from = api
        .list(&ListParams::default().fields(&fields))
        .await
        .unwrap()
        .metadata
        .resource_version
        .unwrap();
    let mut present: HashMap<String, Item> = HashMap::new();
    tokio::spawn(async move {
        let params = WatchParams::default().fields(&fields).timeout(290);
        loop {
            // The API server ends watches after a while, and a busy one rejects some.
            let Ok(events) = api.watch(&params, &from).await else {
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            };
            let mut events = events.boxed();
            while let Some(Ok(event)) = events.next().await {
                let (object, deleted) = match event {
                    WatchEvent::Added(object) | WatchEvent::Modified(object) => (object, false),
                    WatchEvent::Deleted(object) => (object, true),
                    _ => continue,
                };
                from = object.metadata.resource_version.clone().unwrap();
                let (name, after) = (
                    object.metadata.name.clone().unwrap(),
                    Item::from_object(&object).unwrap(),
                );
                let after = (!deleted).then_some(after);
                let before = match &after {
                    Some(after) => present.insert(name.clone(), after.clone()),
                    None => present.remove(&name),
                };
                into.lock().unwrap().push(ItemChange {
                    name,
                    before,
                    after,
                    at: None,
                });
            }
        }
    });
}

/// Returns the number of items that are acknowledged or dead by their last recorded change.
fn ended(changes: &Mutex<Vec<ItemChange>>) -> usize {
    let changes = changes.lock().unwrap();
    let last: HashMap<&str, bool> = changes
        .iter()
        .map(|change| {
            let is_live = change.after.as_ref().is_some_and(Item::is_live);
            (change.name.as_str(), is_live)
        })
        .collect();
    last.values().filter(|is_live| !**is_live).count()
}

/// Returns how many deliveries were not the first of their message.
fn redelivered(history: &History) -> usize {
    let deliveries = history.deliveries();
    deliveries.iter().filter(|one| one.attempt > 1).count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ten_clients_lose_no_message_despite_lost_replies() {
    let cluster = &*shared::cluster().await;
    let spec = json!({"visibilityTimeout": "3s", "maxAttempts": MAX_ATTEMPTS});
    create_queue(cluster, "faults", spec).await;
    let (history, began, changes) = (
        Arc::new(History::default()),
        Instant::now(),
        Arc::new(Mutex::new(Vec::new())),
    );
    let notes = history.notes();
    recorded(items(cluster).await, "faults", Arc::clone(&changes)).await;
    let now: Shared = Arc::new(move || began.elapsed());
    let (producing, each) = (AtomicUsize::new(usize::try_from(CLIENTS).unwrap()), 8);
    let kubeconfig = cluster.kubeconfig(0);
    let bad = |seed: String| {
        let random = Random::from_seed(&seed);
        let path = kubeconfig.clone();
        async move {
            faults::client(
                &path,
                FaultProfile {
                    percent: 20,
                    stall: Duration::from_millis(300),
                    random,
                },
            )
            .await
            .unwrap()
        }
    };
    let all = usize::try_from(CLIENTS).unwrap() * each;
    let done = || producing.load(Ordering::SeqCst) == 0 && ended(&changes) == all;
    let producers = join_all((0..CLIENTS).map(|number| {
        let (notes, producing) = (&notes, &producing);
        let client = bad(format!("producer {number}"));
        async move {
            let queue = handle(client.await, "faults", &format!("p{number}"));
            produce(&queue, &format!("p{number}"), (each, NOW), notes).await;
            producing.fetch_sub(1, Ordering::SeqCst);
        }
    }));
    let habits = Habits {
        visibility: seconds(3),
        work: seconds(2),
        abandons: 8,
        releases: 8,
        extends: 15,
    };
    let consumers = join_all((0..CLIENTS).map(|number| {
        let (notes, now) = (&notes, now.clone());
        let client = bad(format!("consumer {number}"));
        // The clocks' rates differ by the allowed maximum.
        let rate = if number % 2 == 0 { 0.96 } else { 1.04 };
        async move {
            let who = format!("c{number}");
            let random = Arc::new(quorate_harness::seed::random(&who));
            let session = Session::with(&who, Arc::new(Skewed(Boottime, rate)), random);
            let namespace = KubeNamespace::new(client.await, "default");
            let queue = Queue::on_object(&namespace, "faults", session, LIMIT).unwrap();
            let consumer = Consumer {
                queue: &queue,
                habits,
                random: &Random::from_seed(&who),
                rate,
                now: &now,
                note: notes,
            };
            consume(consumer, done).await;
        }
    }));
    tokio::join!(producers, consumers);
    let changes = changes.lock().unwrap().clone();
    assert!(redelivered(&history) > 0, "the faults had no effect");
    assert_eq!(history.check(&changes, MAX_ATTEMPTS), Ok(()));
    // All items are acknowledged or dead.
    let ends = items(cluster)
        .await
        .list(&ListParams::default().fields("spec.queue=faults"))
        .await
        .unwrap()
        .items;
    assert_eq!(ends.len(), all);
    assert!(ends.iter().all(|item| {
        let state = item.status.as_ref().map(|status| status.state);
        matches!(
            state,
            Some(QueueItemState::Acknowledged | QueueItemState::Dead)
        )
    }));
}

/// The client processes: task, number and longest pause.
const PROCESSES: [(&str, usize, Duration); 2] = [
    ("produce", 4, Duration::from_millis(1500)),
    ("consume", 8, Duration::from_millis(400)),
];
const VISIBILITY: Duration = Duration::from_secs(4);

fn events(clients: &ClientProcesses) -> Vec<Event> {
    clients
        .output_lines()
        .iter()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and the fault rounds check queue-delivery"]
async fn processes_lose_no_message_despite_all_faults() {
    // Faults hit the first API server. The second one records all changes.
    let mut cluster = Cluster::with(Options {
        api_servers: 2,
        ..Options::default()
    })
    .await
    .unwrap();
    cluster.install_crds().await.unwrap();
    let attempts = 100;
    create(
        &cluster,
        "crowded",
        json!({"maxAttempts": attempts, "maxLength": 10_000}),
    )
    .await
    .unwrap();
    let steady = cluster::client(&cluster.kubeconfig(1)).await.unwrap();
    let (api, changes) = (
        Api::<QueueItem>::default_namespaced(steady),
        Arc::new(Mutex::new(Vec::new())),
    );
    wait_for("the other API server to serve items", || async {
        api.list(&ListParams::default())
            .await
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    recorded(api.clone(), "crowded", Arc::clone(&changes)).await;
    let jobs = PROCESSES.iter().flat_map(|(what, count, pause)| {
        let arguments = vec![
            "--object=crowded".to_owned(),
            "--faults=15".to_owned(),
            format!("--ttl-millis={}", VISIBILITY.as_millis()),
            format!("--pause-millis={}", pause.as_millis()),
        ];
        vec![Job { what, arguments }; *count]
    });
    let (jobs, library) = (jobs.collect::<Vec<_>>(), faketime().unwrap());
    let mut clients = ClientProcesses::start(&cluster, library.as_deref(), &jobs).unwrap();
    let acknowledged = |clients: &ClientProcesses| {
        events(clients)
            .iter()
            .filter(|event| matches!(event, Event::Acknowledged { .. }))
            .count()
    };
    let is_enough = |clients: &ClientProcesses| {
        redelivered(&History::of(events(clients))) > 0 && acknowledged(clients) > 30
    };
    let (random, soak) = (
        quorate_harness::seed::random("coordination_queue"),
        Soak::start(),
    );
    let mut round = 0_usize;
    while soak.goes_on(round >= Fault::KINDS && is_enough(&clients)) {
        tokio::time::sleep(VISIBILITY / 4 + random.up_to(VISIBILITY)).await;
        // Alternates between producers and consumers.
        let fault = Fault {
            round,
            client: round * 5 % jobs.len(),
            ttl: VISIBILITY,
            random: &random,
        };
        clients.inject_fault(&mut cluster, &fault).await.unwrap();
        round += 1;
        let before = acknowledged(&clients);
        wait_for("more items to be acknowledged", || async {
            if acknowledged(&clients) >= before + 3 {
                Ok(())
            } else {
                Err(clients.errors())
            }
        })
        .await
        .unwrap();
    }
    assert_eq!(
        clients.ended(),
        [""; 0].map(std::path::PathBuf::from),
        "{}",
        clients.errors()
    );
    clients.kill(0..PROCESSES[0].1);
    wait_for("all items to be recorded as ended", || async {
        let fields = ListParams::default().fields("spec.queue=crowded");
        let items = api
            .list(&fields)
            .await
            .map_err(|error| error.to_string())?
            .items;
        let ended = ended(&changes);
        if ended == items.len() {
            Ok(())
        } else {
            Err(format!(
                "{ended} of {} are; {}",
                items.len(),
                clients.errors()
            ))
        }
    })
    .await
    .unwrap();
    clients.kill_all();
    let history = History::of(events(&clients));
    let changes = changes.lock().unwrap().clone();
    println!(
        "{} acknowledged, {} redelivered, {} changes",
        acknowledged(&clients),
        redelivered(&history),
        changes.len()
    );
    assert!(is_enough(&clients));
    assert_eq!(history.check(&changes, attempts), Ok(()));
}

#[tokio::test]
async fn one_consumer_receives_messages_in_sending_order() {
    let cluster = &*shared::cluster().await;
    let queue = create_queue(cluster, "order", json!({})).await;
    let consumer = handle(cluster.client().await.unwrap(), "order", "pod-b");
    let (sent, received) = tokio::join!(
        async {
            let mut sent = Vec::new();
            for number in 0..40 {
                sent.push(
                    queue
                        .send(format!("{number}"), None)
                        .await
                        .unwrap()
                        .sequence,
                );
            }
            sent
        },
        async {
            let mut received = Vec::new();
            while received.len() < 40 {
                let got = consumer.receive(None, LIMIT).await.unwrap().unwrap();
                received.push(got.sequence());
                got.acknowledge().await.unwrap();
            }
            received
        }
    );
    assert_eq!(sent, received);
}

#[tokio::test]
async fn gc_counts_releases_and_deletes_messages() {
    let cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let client = cluster.client().await.unwrap();
    let (queue, api) = (
        create_queue(
            &cluster,
            "tidy",
            json!({"maxAttempts": 1, "keepAcknowledged": "2m"}),
        )
        .await,
        items(&cluster).await,
    );
    for number in 0..4 {
        queue.send("x", Some(&format!("n{number}"))).await.unwrap();
    }
    queue
        .receive(None, LIMIT)
        .await
        .unwrap()
        .unwrap()
        .acknowledge()
        .await
        .unwrap();
    queue
        .receive(Some(seconds(1)), LIMIT)
        .await
        .unwrap()
        .unwrap();
    queue
        .receive(Some(seconds(3600)), LIMIT)
        .await
        .unwrap()
        .unwrap();
    // No consumer is running, only garbage collection.
    drop(queue);
    let session = Session::new("gc").unwrap();
    let work = tokio::spawn({
        let client = client.clone();
        async move { gc::run(client, &[], &session).await }
    });
    let queues: Api<DistributedQueue> = Api::default_namespaced(client);
    let counts = wait_for("the claim to expire, and be counted", || async {
        let counts = queues
            .get("tidy")
            .await
            .unwrap()
            .status
            .unwrap()
            .counts
            .ok_or("no counts")?;
        if counts.dead == 1 {
            Ok(counts)
        } else {
            Err(format!("{counts:?}"))
        }
    })
    .await
    .unwrap();
    assert_eq!(
        (
            counts.ready,
            counts.claimed,
            counts.acknowledged,
            counts.sequence
        ),
        (1, 1, 1, 4)
    );
    let dead = api.get("tidy.n1").await.unwrap().status.unwrap();
    assert!(
        dead.message
            .unwrap()
            .contains("pod-a did not acknowledge it within the visibility timeout")
    );
    let table = cluster.kubectl(&["get", "dq", "tidy"]).unwrap();
    let row: Vec<&str> = table.lines().nth(1).unwrap().split_whitespace().collect();
    assert_eq!(row[..5], ["tidy", "1", "1", "1", "4"], "{table}");
    assert!(!work.is_finished());
    work.abort();

    // The API server's clock is two hours ahead.
    let session = Session::new("gc").unwrap();
    let work = tokio::spawn({
        let client = ahead(
            cluster.client().await.unwrap(),
            jiff::SignedDuration::from_hours(2),
        );
        async move { gc::run(client, &["default".to_owned()], &session).await }
    });
    wait_for(
        "what was acknowledged to be deleted, and not counted any more",
        || async {
            let counts = queues
                .get("tidy")
                .await
                .unwrap()
                .status
                .unwrap()
                .counts
                .unwrap();
            if counts.acknowledged == 0 {
                let each = Payload::from("x").stored_bytes();
                assert_eq!((counts.bytes, counts.sent_bytes), (3 * each, 4 * each));
                Ok(())
            } else {
                Err(format!("{counts:?}"))
            }
        },
    )
    .await
    .unwrap();
    let left = api.list(&ListParams::default()).await.unwrap().items;
    let left: Vec<String> = left
        .into_iter()
        .map(|item| item.metadata.name.unwrap())
        .collect();
    assert_eq!(
        left,
        ["tidy.n1", "tidy.n2", "tidy.n3"],
        "dead letters are kept for ever, and claims of an hour last an hour"
    );
    work.abort();
}

/// Returns a client that sees a later time of the API server.
fn ahead(client: Client, by: jiff::SignedDuration) -> Client {
    let service = tower::service_fn(move |request: Request<Body>| {
        let client = client.clone();
        let asks_time = request.uri().path() == "/version";
        async move {
            let mut answer = client.send(request).await?;
            if asks_time {
                let date = answer.headers()[DATE].to_str()?;
                let later = jiff::fmt::rfc2822::parse(date)?.timestamp() + by;
                let later = jiff::fmt::rfc2822::DateTimePrinter::new()
                    .timestamp_to_rfc9110_string(&later)?;
                answer.headers_mut().insert(DATE, later.parse()?);
            }
            Ok::<_, BoxError>(answer)
        }
    });
    Client::new(service, "default")
}
