//! Counters on a real API server: the rules of the CRD, histories with injected faults, and client
//! processes that are killed and stopped together with their API server.

mod stored;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicI64, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use kube::{
    Api, Client,
    api::{DeleteParams, ObjectMeta, Patch, PatchParams, PostParams},
};
use quorate_coordination::{
    Counter, CounterError, CounterState, KubeNamespace, KubeRegister, Random, Register, Session,
    counter::{FEW_WRITERS, IdempotencyKey, Operation},
};
use quorate_crds::{
    CounterKey, CounterWriter, DistributedCounter, DistributedCounterSpec, MAX_COUNTER_KEYS,
    MAX_COUNTER_WRITERS,
};
use quorate_harness::{
    Cluster,
    assertions::assert_invalid,
    client_processes::{ClientProcesses, Fault, Job, faketime},
    faults::{self, FaultProfile},
    shared,
    soak::Soak,
    wait::wait_for,
};
use quorate_testing::counter::{
    broken,
    history::{History, Violation},
};
use serde::Deserialize;
use serde_json::{Value, json};

/// Longer than any operation takes on a busy machine.
const LIMIT: Duration = Duration::from_secs(300);

async fn api(cluster: &Cluster) -> Api<DistributedCounter> {
    Api::default_namespaced(cluster.client().await.unwrap())
}

fn bounded(initial: i64, min: Option<i64>, max: Option<i64>) -> DistributedCounterSpec {
    DistributedCounterSpec {
        initial,
        min,
        max,
        cluster_quorum_ref: None,
    }
}

async fn create(
    api: &Api<DistributedCounter>,
    name: &str,
    spec: DistributedCounterSpec,
) -> kube::Result<DistributedCounter> {
    let metadata = ObjectMeta {
        name: Some(name.to_owned()),
        ..ObjectMeta::default()
    };
    api.create(
        &PostParams::default(),
        &DistributedCounter {
            metadata,
            spec,
            status: None,
        },
    )
    .await
}

fn handle(client: Client, name: &str, who: &str) -> Counter {
    let namespace = KubeNamespace::new(client, "default");
    Counter::on_object(&namespace, name, Session::new(who).unwrap(), LIMIT).unwrap()
}

/// Sends a merge patch of the status, as a faulty program could.
async fn status(
    api: &Api<DistributedCounter>,
    name: &str,
    patch: Value,
) -> kube::Result<DistributedCounter> {
    api.patch_status(
        name,
        &PatchParams::default(),
        &Patch::Merge(json!({"status": patch})),
    )
    .await
}

async fn spec(
    api: &Api<DistributedCounter>,
    name: &str,
    patch: Value,
) -> kube::Result<DistributedCounter> {
    api.patch(
        name,
        &PatchParams::default(),
        &Patch::Merge(json!({"spec": patch})),
    )
    .await
}

#[tokio::test]
async fn a_counter_stays_within_its_changeable_bounds() {
    let api = api(&*shared::cluster().await).await;
    assert_invalid(
        create(&api, "bounds", bounded(0, Some(1), None)).await,
        "must not be below spec.min",
    );
    assert_invalid(
        create(&api, "bounds", bounded(0, None, Some(-1))).await,
        "must not be above spec.max",
    );
    create(&api, "bounds", bounded(0, Some(0), Some(10)))
        .await
        .unwrap();
    let counter = handle(api.clone().into_client(), "bounds", "pod-a");
    assert_eq!(counter.add(7).await.unwrap().after, 7);
    let above = counter.add(4).await.unwrap_err().to_string();
    assert_eq!(
        above,
        "DistributedCounter default/bounds: the value is 7 and would be 11, above spec.max 10: nothing was changed"
    );
    assert_invalid(
        status(&api, "bounds", json!({"value": 11})).await,
        "must not be above spec.max",
    );
    assert_invalid(
        status(&api, "bounds", json!({"value": -1})).await,
        "must not be below spec.min",
    );
    assert_invalid(
        spec(&api, "bounds", json!({"max": 6})).await,
        "lower the value first, or choose a higher spec.max",
    );
    assert_invalid(
        spec(&api, "bounds", json!({"min": 8})).await,
        "raise the value first, or choose a lower spec.min",
    );
    assert_invalid(
        spec(&api, "bounds", json!({"initial": 1})).await,
        "spec.initial cannot be changed",
    );
    // The initial value is irrelevant for the new bounds.
    spec(&api, "bounds", json!({"min": 5, "max": 8}))
        .await
        .unwrap();
    assert_eq!(
        counter.add(1).await.unwrap().after,
        8,
        "a conflict made it read the new bounds"
    );
    assert!(counter.add(1).await.is_err());
    spec(&api, "bounds", json!({"min": null, "max": null}))
        .await
        .unwrap();
    assert_eq!(
        counter.compare_and_set(8, i64::MAX).await.unwrap().after,
        i64::MAX
    );
    let over = counter.add(1).await.unwrap_err().to_string();
    assert!(over.contains("exceeds the range of 64 bits"), "{over}");
    let low = counter.compare_and_set(i64::MAX, i64::MIN).await.unwrap();
    assert_eq!(
        (low.before, low.after),
        (i64::MAX, i64::MIN),
        "64 bits come through as they are"
    );
}

#[tokio::test]
async fn invalid_counter_status_changes_are_rejected() {
    let api = api(&*shared::cluster().await).await;
    create(&api, "rules", bounded(0, None, None)).await.unwrap();
    let counter = handle(api.clone().into_client(), "rules", "pod-a");
    counter.add(1).await.unwrap();
    counter
        .perform(Operation::Add(1), Some(IdempotencyKey::new("k").unwrap()))
        .await
        .unwrap();
    let before = api.get("rules").await.unwrap().status.unwrap();
    let (id, writer) = before.writers.first_key_value().unwrap();
    let (key, done) = before.keys.first_key_value().unwrap();
    let registered = |sequence| CounterWriter {
        sequence,
        by: "x".to_owned(),
        ..writer.clone()
    };

    assert_invalid(
        status(&api, "rules", json!({"writers": {id: registered(1)}})).await,
        "a writer's sequence is 0 at its registration, before its first operation, and never falls",
    );
    let stranger = json!({"writers": {"x": registered(1)}});
    assert_invalid(
        status(&api, "rules", stranger).await,
        "a writer's sequence is 0 at its registration",
    );
    assert_invalid(
        status(&api, "rules", json!({"writers": {id: "9"}})).await,
        "should match",
    );
    assert_invalid(
        status(&api, "rules", json!({"lamport": before.lamport - 1})).await,
        "status.lamport and status.hlc never fall",
    );
    assert_invalid(
        status(&api, "rules", json!({"hlc": "0000000000000000"})).await,
        "status.lamport and status.hlc never fall",
    );
    assert_invalid(
        status(&api, "rules", json!({"hlc": "later"})).await,
        "status.hlc",
    );
    assert_invalid(
        status(
            &api,
            "rules",
            json!({"keys": {key: CounterKey { before: 5, ..done.clone() }}}),
        )
        .await,
        "the record of an idempotency key never changes",
    );
    let other = CounterKey {
        operation: "add 9".to_owned(),
        ..done.clone()
    };
    assert_invalid(
        status(&api, "rules", json!({"keys": {key: other}})).await,
        "never changes",
    );
    assert_invalid(
        status(&api, "rules", json!({"value": null})).await,
        "status.value",
    );
    assert_invalid(
        status(&api, "rules", json!({"writers": null})).await,
        "status.writers",
    );
    let many = |count: usize, entry: String| {
        (0..count)
            .map(|number| (format!("n{number}"), entry.clone()))
            .collect::<BTreeMap<_, _>>()
    };
    let writers = many(MAX_COUNTER_WRITERS, registered(0).into());
    assert_invalid(
        status(&api, "rules", json!({"writers": writers})).await,
        "must have at most 512 items",
    );
    let keys = many(MAX_COUNTER_KEYS, done.clone().into());
    assert_invalid(
        status(&api, "rules", json!({"keys": keys})).await,
        "must have at most 1024 items",
    );
    // A PUT that removes the whole status.
    let mut without = api.get("rules").await.unwrap();
    without.status = None;
    assert_invalid(
        api.replace_status("rules", &PostParams::default(), &without)
            .await,
        "status cannot be removed",
    );
    // Negative control: a PUT of the object keeps the status, and new writers can register.
    api.replace("rules", &PostParams::default(), &without)
        .await
        .unwrap();
    let new = json!({"writers": {"x": registered(0)}});
    status(&api, "rules", new).await.unwrap();
    let mut expected = before.clone();
    let after = api.get("rules").await.unwrap().status.unwrap();
    expected
        .writers
        .insert("x".to_owned(), after.writers["x"].clone());
    assert_eq!(after, expected);
}

#[tokio::test]
async fn the_api_server_keeps_anonymous_writers() {
    let api = api(&*shared::cluster().await).await;
    create(&api, "crowd", bounded(0, Some(0), None))
        .await
        .unwrap();
    let writer = |number| handle(api.clone().into_client(), "crowd", &format!("pod-{number}"));
    let writers: Vec<_> = (0..FEW_WRITERS + 2).map(writer).collect();
    for (before, writer) in (0..).zip(writers.iter().chain(&writers)) {
        assert_eq!(writer.add(1).await.unwrap().before, before);
    }
    let status = api.get("crowd").await.unwrap().status.unwrap();
    let anonymous = status.anonymous_writers.split(' ').count();
    assert_eq!((status.writers.len(), anonymous), (FEW_WRITERS, 2));
}

#[tokio::test]
async fn a_full_counter_stays_within_the_cel_cost_limit() {
    let api = api(&*shared::cluster().await).await;
    create(&api, "full", bounded(0, None, None)).await.unwrap();
    // Without buckets, the keys stay in the counter.
    let namespace = KubeNamespace::new(api.clone().into_client(), "default");
    let register = KubeRegister::new(&namespace, "full", LIMIT);
    let counter = Counter::new(register, Session::new("pod-a").unwrap(), LIMIT);
    let keys =
        (0..MAX_COUNTER_KEYS).map(|number| Some(IdempotencyKey::new(&number.to_string()).unwrap()));
    let done = join_all(keys.map(|key| counter.perform(Operation::Add(1), key))).await;
    assert!(done.iter().all(Result::is_ok));
    let mut object = api.get("full").await.unwrap();
    let writers = &mut object.status.as_mut().unwrap().writers;
    let entry = CounterWriter {
        sequence: 0,
        ..writers.values().next().unwrap().clone()
    };
    while writers.len() < MAX_COUNTER_WRITERS {
        writers.insert(format!("n{}", writers.len()), entry.clone());
    }
    api.replace_status("full", &PostParams::default(), &object)
        .await
        .unwrap();
    assert_eq!(
        counter.add(1).await.unwrap().after,
        i64::try_from(MAX_COUNTER_KEYS).unwrap() + 1
    );
    let full = handle(api.clone().into_client(), "full", "pod-b")
        .add(1)
        .await
        .unwrap_err();
    assert!(
        matches!(full, CounterError::Full { .. }) && full.to_string().contains("512 writers"),
        "{full}"
    );
    let keys = counter
        .perform(
            Operation::Add(1),
            Some(IdempotencyKey::new("one more").unwrap()),
        )
        .await
        .unwrap_err();
    assert!(keys.to_string().contains("only 1024"), "{keys}");
}

#[tokio::test]
async fn kubectl_shows_counters_and_missing_ones_fail() {
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    let missing = handle(api.clone().into_client(), "missing", "pod-a")
        .add(1)
        .await
        .unwrap_err();
    assert!(
        missing
            .to_string()
            .contains("default/missing: it does not exist: create it first"),
        "{missing}"
    );
    let (namespace, session) = (
        KubeNamespace::new(api.clone().into_client(), "default"),
        Session::new("a").unwrap(),
    );
    assert!(Counter::on_object(&namespace, "No Name", session, LIMIT).is_err());
    let yaml = cluster.folder().join("shown.yaml");
    let text = "apiVersion: quorate.io/v1alpha1\nkind: DistributedCounter\nmetadata: {name: shown}\nspec: {max: 50}\n";
    std::fs::write(&yaml, text).unwrap();
    cluster
        .kubectl(&["apply", "-f", &yaml.display().to_string()])
        .unwrap();
    handle(api.clone().into_client(), "shown", "pod-a")
        .add(42)
        .await
        .unwrap();
    let table = cluster.kubectl(&["get", "dctr", "shown"]).unwrap();
    let rows: Vec<Vec<&str>> = table
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(rows[0], ["NAME", "VALUE", "MIN", "MAX", "AGE"]);
    assert_eq!(rows[1][..3], ["shown", "42", "50"]);
    // Applying the manifest again does not change the value.
    cluster
        .kubectl(&["apply", "-f", &yaml.display().to_string()])
        .unwrap();
    assert_eq!(api.get("shown").await.unwrap().status.unwrap().value, 42);
    let last = api
        .get("shown")
        .await
        .unwrap()
        .status
        .unwrap()
        .last_write
        .unwrap();
    assert_eq!(last.by, "pod-a");
}

/// Returns a client with all kinds of faults.
async fn faulty(cluster: &Cluster, seed: &str) -> Client {
    let faults = FaultProfile {
        percent: 30,
        stall: Duration::from_millis(200),
        random: Random::from_seed(seed),
    };
    faults::client(&cluster.kubeconfig(0), faults)
        .await
        .unwrap()
}

const CLIENTS: usize = 10;
const CALLERS: usize = 3;

/// Returns a counter handle for each client. `broken` wraps the register.
async fn handles<R: Register<State = CounterState>>(
    cluster: &Cluster,
    name: &str,
    broken: impl Fn(KubeRegister<CounterState>) -> R,
) -> Vec<Counter> {
    let clients = (0..CLIENTS)
        .map(|number| async move { faulty(cluster, &format!("{name} {number}")).await });
    let handle = |(number, client): (usize, Client)| {
        let namespace = KubeNamespace::new(client, "default");
        let register = KubeRegister::new(&namespace, name, Duration::from_secs(5));
        Counter::new(
            broken(register),
            Session::new(&format!("pod-{number}")).unwrap(),
            LIMIT,
        )
    };
    join_all(clients)
        .await
        .into_iter()
        .enumerate()
        .map(handle)
        .collect()
}

/// Increments concurrently with faults, and returns the result of the check.
async fn increments<R: Register<State = CounterState>>(
    name: &str,
    each: usize,
    broken: impl Fn(KubeRegister<CounterState>) -> R,
) -> Result<(), Violation> {
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    create(&api, name, bounded(0, None, None)).await.unwrap();
    let (history, handles) = (History::default(), handles(cluster, name, broken).await);
    join_all((0..CLIENTS * CALLERS).map(|caller| {
        let (history, counter) = (&history, &handles[caller % CLIENTS]);
        async move {
            for _ in 0..each {
                history.record(Operation::Add(1), counter.add(1)).await;
            }
        }
    }))
    .await;
    history.check_increments(0, api.get(name).await.unwrap().status.unwrap().value)
}

#[tokio::test]
async fn ten_clients_count_exactly_despite_request_faults() {
    assert_eq!(increments("exact", 10, |register| register).await, Ok(()));
}

/// Increments with a defect until a history has this violation. Each has it by chance only.
async fn until_violated<R: Register<State = CounterState>>(
    name: &str,
    broken: impl Fn(KubeRegister<CounterState>) -> R + Copy,
    is_expected: impl Fn(&Violation) -> bool,
) {
    let mut others = Vec::new();
    while others.len() < 10 {
        let name = format!("{name}-{}", others.len());
        match increments(&name, 4, broken).await {
            Err(violation) if is_expected(&violation) => return,
            other => others.push(other),
        }
    }
    panic!("the defect was not detected: {others:?}");
}

#[tokio::test]
async fn lost_replies_count_twice_without_writer_sequences() {
    let counts_twice = |violation: &Violation| matches!(violation, Violation::Sum { acknowledged, value } if value > acknowledged);
    until_violated("amnesia", broken::amnesia, counts_twice).await;
}

#[tokio::test]
async fn writes_without_compare_and_swap_are_detected() {
    let is_overwritten = |violation: &Violation| match violation {
        Violation::Sum {
            acknowledged,
            value,
        } => value < acknowledged,
        Violation::Twice(_) => true,
        Violation::Unsettled(why) => why.contains("never fall"),
        _ => false,
    };
    until_violated("unconditional", broken::unconditional, is_overwritten).await;
}

#[tokio::test]
async fn naive_retries_miscount_under_the_same_faults() {
    let cluster = &*shared::cluster().await;
    create(&api(cluster).await, "naive", bounded(0, None, None))
        .await
        .unwrap();
    join_all((0..CLIENTS).map(|number| async move {
        let api: Api<DistributedCounter> =
            Api::default_namespaced(faulty(cluster, &format!("naive {number}")).await);
        for _ in 0..15 {
            while increment_once(&api, "naive").await.is_err() {}
        }
    }))
    .await;
    let value = api(cluster)
        .await
        .get("naive")
        .await
        .unwrap()
        .status
        .unwrap()
        .value;
    assert!(
        value > i64::try_from(CLIENTS * 15).unwrap(),
        "{value}: the faults had no effect"
    );
}

/// Reads the value and writes it back plus one.
async fn increment_once(api: &Api<DistributedCounter>, name: &str) -> kube::Result<()> {
    let mut object = api.get(name).await?;
    let fresh = CounterState::new(object.spec.clone()).status;
    object.status.get_or_insert(fresh).value += 1;
    api.replace_status(name, &PostParams::default(), &object)
        .await
        .map(drop)
}

/// Runs four random operations of each client, concurrently, on a counter that starts at 2 with the
/// bounds 0 and 6. Repeats this with new counters and checks that the history is linearizable.
async fn linearizable(
    name: &str,
    rounds: usize,
    below: u64,
    operation: impl Fn(u64, i64) -> Operation,
) {
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    for round in 0..rounds {
        let name = format!("{name}-{round}");
        create(&api, &name, bounded(2, Some(0), Some(6)))
            .await
            .unwrap();
        let (history, random) = (History::default(), Random::from_seed(&name));
        let handles = handles(cluster, &name, |register| register).await;
        join_all(handles.iter().map(|counter| async {
            for _ in 0..4 {
                let operation =
                    operation(random.bits(), i64::try_from(random.bits() % below).unwrap());
                history
                    .record(operation, counter.perform(operation, None))
                    .await;
            }
        }))
        .await;
        let at = api.get(&name).await.unwrap();
        let value = at.status.map_or(at.spec.initial, |status| status.value);
        assert_eq!(
            history.check(2, (Some(0), Some(6)), value),
            Ok(()),
            "{name}"
        );
    }
}

#[tokio::test]
async fn mixed_operations_are_linearizable_within_bounds() {
    linearizable("mixed", 4, 7, |dice, number| match dice % 4 {
        0 => Operation::Get,
        1 => Operation::CompareAndSet {
            expected: number,
            new: 6 - number,
        },
        _ => Operation::Add(number - 3),
    })
    .await;
}

#[tokio::test]
async fn gets_and_compare_and_sets_are_linearizable() {
    linearizable("register", 4, 3, |dice, number| match dice % 3 {
        0 => Operation::Get,
        _ => Operation::CompareAndSet {
            expected: number,
            new: i64::try_from(dice / 3 % 3).unwrap(),
        },
    })
    .await;
}

#[tokio::test]
async fn the_same_key_counts_once_from_any_process() {
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    create(&api, "keyed", bounded(0, None, None)).await.unwrap();
    let handles = handles(cluster, "keyed", |register| register).await;
    // Each client uses each of these keys, concurrently.
    let calls = (0..CLIENTS * 5).map(|call| {
        let key = IdempotencyKey::new(&format!("order-{}", call % 5)).unwrap();
        handles[call / 5].perform(Operation::Add(1), Some(key))
    });
    let after: BTreeSet<i64> = join_all(calls)
        .await
        .into_iter()
        .map(|answer| answer.unwrap().after)
        .collect();
    assert_eq!(after, (1..=5).collect());
    assert_eq!(api.get("keyed").await.unwrap().status.unwrap().value, 5);
}

#[tokio::test]
async fn recreated_counters_are_distinguished_under_load() {
    const APART: i64 = 1_000_000;
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    let name = "remade";
    create(&api, name, bounded(0, None, None)).await.unwrap();
    let handles = handles(cluster, name, |register| register).await;
    let (over, given, unknown) = (
        AtomicBool::new(false),
        Mutex::new(Vec::new()),
        AtomicI64::new(0),
    );
    let load = join_all(handles.iter().map(|counter| async {
        while !over.load(Ordering::SeqCst) {
            match counter.add(1).await {
                Ok(answer) => given.lock().unwrap().push(answer.after),
                Err(error) if error.is_unknown() => {
                    unknown.fetch_add(1, Ordering::SeqCst);
                }
                Err(error) => assert!(
                    error
                        .to_string()
                        .contains("does not exist: create it first"),
                    "{error}"
                ),
            }
        }
    }));
    let remaking = async {
        for incarnation in 1..=3 {
            until_rising(&api, name).await;
            api.delete(name, &DeleteParams::default()).await.unwrap();
            create(&api, name, bounded(incarnation * APART, None, None))
                .await
                .unwrap();
        }
        until_rising(&api, name).await;
        over.store(true, Ordering::SeqCst);
    };
    tokio::join!(load, remaking);
    let (given, unknown) = (given.into_inner().unwrap(), unknown.into_inner());
    let distinct: BTreeSet<i64> = given.iter().copied().collect();
    assert_eq!(distinct.len(), given.len(), "none was given twice");
    let value = api.get(name).await.unwrap().status.unwrap().value - 3 * APART;
    let of_last = i64::try_from(distinct.range(3 * APART..).count()).unwrap();
    assert!(
        (of_last..=of_last + unknown).contains(&value),
        "{of_last} and {unknown} unknown: {value}"
    );
}

#[tokio::test]
async fn a_recreated_counter_gives_no_number() {
    let cluster = &*shared::cluster().await;
    let api = api(cluster).await;
    create(&api, "again", bounded(0, None, None)).await.unwrap();
    let counter = handle(api.clone().into_client(), "again", "pod-a");
    counter.add(5).await.unwrap();
    api.delete("again", &DeleteParams::default()).await.unwrap();
    let gone = counter.get().await.unwrap_err();
    assert!(gone.to_string().contains("does not exist"), "{gone}");
    create(&api, "again", bounded(100, None, None))
        .await
        .unwrap();
    // The client's cached state belongs to the old counter. Its write, with the old uid and
    // version, must not recreate it.
    counter.add(1).await.unwrap_err();
    let refusal = counter.add(1).await.unwrap_err().to_string();
    assert!(refusal.contains("counter resume again"), "{refusal}");
    assert!(api.get("again").await.unwrap().status.is_none());
}

#[tokio::test]
#[ignore = "`make soak` runs it; the simulator and the fault rounds check counter-linearizable"]
async fn killed_and_stalled_api_servers_lose_nothing() {
    // The test kills the API server, so it has its own cluster.
    let mut cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let name = "outage";
    create(&api(&cluster).await, name, bounded(0, None, None))
        .await
        .unwrap();
    let history = History::default();
    let clients = join_all((0..CLIENTS).map(|_| cluster.client())).await;
    let handles = clients.into_iter().enumerate();
    let handles: Vec<Counter> = handles
        .map(|(number, client)| handle(client.unwrap(), name, &format!("pod-{number}")))
        .collect();
    let over = AtomicBool::new(false);
    let load = join_all(handles.iter().map(|counter| async {
        while !over.load(Ordering::SeqCst) {
            history.record(Operation::Add(1), counter.add(1)).await;
        }
    }));
    let outages = async {
        let reader = api(&cluster).await;
        until_rising(&reader, name).await;
        cluster.kill_api_server(0);
        cluster.restart_api_server(0).await.unwrap();
        until_rising(&reader, name).await;
        cluster.pause_api_server(0, true);
        // Longer than the time limit of a call, so that calls in progress end without a reply.
        tokio::time::sleep(Duration::from_secs(7)).await;
        cluster.pause_api_server(0, false);
        until_rising(&reader, name).await;
        over.store(true, Ordering::SeqCst);
    };
    tokio::join!(load, outages);
    let value = api(&cluster)
        .await
        .get(name)
        .await
        .unwrap()
        .status
        .unwrap()
        .value;
    assert_eq!(history.check_increments(0, value), Ok::<(), Violation>(()));
}

/// Waits until the counter has increased.
async fn until_rising(api: &Api<DistributedCounter>, name: &str) {
    let value = || async {
        let object = api.get(name).await.map_err(|error| error.to_string())?;
        Ok::<_, String>(object.status.map_or(0, |status| status.value))
    };
    let before = wait_for("the counter", value).await.unwrap();
    wait_for("the counter to rise", || async {
        let now = value().await?;
        if now >= before + 30 {
            Ok(())
        } else {
            Err(format!("{now} after {before}"))
        }
    })
    .await
    .unwrap();
}

/// An increment by a client process. Its times are from the system's boot clock, which all
/// processes share.
#[derive(Clone, Copy, Debug, Deserialize)]
struct Increment {
    invoked: Duration,
    answered: Duration,
    before: i64,
}

/// Checks that a correct counter could have returned these results and have this value now, if the
/// outcome of `unknown` increments is unknown.
fn each_once(increments: &[Increment], value: i64, unknown: usize) -> Result<(), String> {
    let distinct: BTreeSet<i64> = increments
        .iter()
        .map(|increment| increment.before)
        .collect();
    if distinct.len() != increments.len() {
        return Err("two increments gave the same".to_owned());
    }
    let (done, unknown) = (
        i64::try_from(increments.len()).unwrap(),
        i64::try_from(unknown).unwrap(),
    );
    if !(done..=done + unknown).contains(&value)
        || distinct.last().is_some_and(|last| *last >= value)
    {
        return Err(format!(
            "{done} increments were acknowledged, {unknown} are unknown, and the value is {value}"
        ));
    }
    let (mut by_begin, mut by_end) = (increments.to_vec(), increments.to_vec());
    by_begin.sort_by_key(|increment| increment.invoked);
    by_end.sort_by_key(|increment| increment.answered);
    let (mut ended, mut highest) = (by_end.iter().peekable(), -1);
    for increment in by_begin {
        while let Some(earlier) = ended.next_if(|earlier| earlier.answered < increment.invoked) {
            highest = highest.max(earlier.before);
        }
        if increment.before < highest {
            return Err(format!(
                "{increment:?} returned less than an earlier one ({highest})"
            ));
        }
    }
    Ok(())
}

#[test]
fn the_increment_check_detects_violations() {
    let at = |invoked: u64, answered: u64, before: i64| {
        let (invoked, answered) = (Duration::from_secs(invoked), Duration::from_secs(answered));
        Increment {
            invoked,
            answered,
            before,
        }
    };
    let good = [at(0, 2, 1), at(1, 3, 0), at(4, 5, 2)];
    assert_eq!(each_once(&good, 3, 0), Ok(()));
    assert_eq!(each_once(&[good[0], good[1], at(4, 5, 3)], 4, 1), Ok(()));
    assert!(
        each_once(&[good[0], good[1], at(4, 5, 1)], 3, 0)
            .unwrap_err()
            .contains("the same")
    );
    assert!(
        each_once(&good, 2, 9)
            .unwrap_err()
            .contains("the value is 2"),
        "one was lost"
    );
    assert!(
        each_once(&good, 5, 1)
            .unwrap_err()
            .contains("the value is 5"),
        "one was done twice"
    );
    assert!(
        each_once(&[at(0, 1, 1), at(2, 3, 0)], 2, 0)
            .unwrap_err()
            .contains("returned less than an earlier one")
    );
}

const PROCESSES: usize = 10;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and the fault rounds check counter-linearizable"]
async fn ten_processes_count_exactly_despite_all_faults() {
    let mut cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let counters = api(&cluster).await;
    create(&counters, "crowded", bounded(0, None, None))
        .await
        .unwrap();
    let arguments = vec![
        "--object=crowded".to_owned(),
        "--faults=15".to_owned(),
        "--pause-millis=300".to_owned(),
    ];
    let (job, library) = (
        Job {
            what: "count",
            arguments,
        },
        faketime().unwrap(),
    );
    let mut clients =
        ClientProcesses::start(&cluster, library.as_deref(), &vec![job; PROCESSES]).unwrap();
    let increments_of = |clients: &ClientProcesses| -> Vec<Increment> {
        clients
            .output_lines()
            .iter()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect()
    };
    let (random, soak, stall) = (
        quorate_harness::seed::random("coordination_counter"),
        Soak::start(),
        Duration::from_secs(3),
    );
    let mut kills = PROCESSES;
    for round in 0.. {
        // Every fourth fault kills a client.
        kills += usize::from(round % 4 == 0);
        let fault = Fault {
            round,
            client: round * 3 % PROCESSES,
            ttl: stall,
            random: &random,
        };
        clients.inject_fault(&mut cluster, &fault).await.unwrap();
        let before = increments_of(&clients).len();
        wait_for("others to count", || async {
            if increments_of(&clients).len() >= before + 10 {
                Ok(())
            } else {
                Err(clients.errors())
            }
        })
        .await
        .unwrap();
        if !soak.goes_on(round + 1 >= Fault::KINDS && increments_of(&clients).len() > 50) {
            break;
        }
    }
    let unanswered = clients
        .output_lines()
        .iter()
        .filter(|line| !line.starts_with('{'))
        .count();
    assert_eq!(
        clients.ended(),
        [""; 0].map(std::path::PathBuf::from),
        "{}",
        clients.errors()
    );
    clients.kill_all();
    let (increments, value) = (
        increments_of(&clients),
        counters.get("crowded").await.unwrap().status.unwrap().value,
    );
    println!(
        "{} acknowledged, {value} done, {kills} killed, {unanswered} without an answer",
        increments.len()
    );
    assert!(increments.len() > 50);
    each_once(&increments, value, kills + unanswered).unwrap();
}
