//! The Leases of idle locks and the memory for locks, with operators in virtual time.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_coordination::{
    KubeNamespace, KubeRegister, Lock, LockState, Mode, Session,
    lock::{DEFAULT_TTL, DELETE_WHEN_IDLE, MinHold},
};
use quorate_crds::names;
use quorate_operator::controller::{Settings, leader::Election};
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::{Value, json};

use crate::support::{
    Server,
    shop::{Shop, pass},
};

const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases";
/// An idle Lease is gone after this many seconds.
const LONGEST_STAY: u64 = 11 * 60 + 10;

fn shop() -> Shop {
    Shop {
        api: ApiServer::default(),
    }
}

fn lock(shop: &Shop, name: &str) -> Lock<KubeRegister<LockState>> {
    let leases = KubeNamespace::new(shop.api.client(), "shop");
    Lock::on_lease(&leases, name, Session::new("a").unwrap(), DEFAULT_TTL).unwrap()
}

async fn use_once(lock: &Lock<KubeRegister<LockState>>) -> u64 {
    let held = lock.try_acquire(Mode::Exclusive).await.unwrap();
    let token = held.token();
    held.release().await.unwrap();
    token
}

fn lease(shop: &Shop, name: &str) -> Option<Value> {
    shop.api.get(&format!("{LEASES}/{name}"))
}

/// Stores 50 copies of a Lease, which are together larger than the budget.
fn fill(shop: &Shop, mut lease: Value) {
    let claims = &mut lease["metadata"]["annotations"][names::LOCK];
    *claims = format!("{}{}", claims.as_str().unwrap(), " ".repeat(200_000)).into();
    for number in 0..50 {
        lease["metadata"]["name"] = format!("copy-{number}").into();
        shop.api.put(LEASES, lease.clone());
    }
}

/// Leaves a dead holder, and returns its Lease.
async fn crash(shop: &Shop, name: &str) -> Value {
    let held = lock(shop, name).try_acquire(Mode::Exclusive).await;
    held.unwrap().abandon();
    lease(shop, name).unwrap()
}

#[tokio::test(start_paused = true)]
async fn only_idle_leases_of_clients_are_deleted() {
    let shop = shop();
    let _operator = shop.whole_operator().await;
    shop.api.put(LEASES, json!({"metadata": {"name": "made"}}));
    let kept = ["made", "older", "red", "fenced", "owned", "busy", "held"];
    for name in kept {
        use_once(&lock(&shop, name)).await;
    }
    let edit = |name, edit: fn(&mut Value)| {
        let path = format!("{LEASES}/{name}");
        shop.api.edit(&path, |lease| edit(&mut lease["metadata"]));
    };
    edit("older", |meta| {
        let annotations = meta["annotations"].as_object_mut().unwrap();
        annotations.remove(DELETE_WHEN_IDLE).unwrap();
    });
    edit("red", |meta| {
        meta["annotations"][names::REDLOCK] = "{}".into();
    });
    edit("fenced", |meta| {
        meta["annotations"][names::FENCING_TOKEN] = "7".into();
    });
    edit("owned", |meta| meta["finalizers"] = json!(["a.example/b"]));
    let _held = lock(&shop, "held").try_acquire(Mode::Shared).await.unwrap();
    let idle = lock(&shop, "idle");
    let token = use_once(&idle).await;
    let (last, sent) = (lease(&shop, "idle").unwrap(), Arc::new(Mutex::new(vec![])));
    let deletions = Arc::clone(&sent);
    shop.api.inject_faults(move |call| {
        if call.name.starts_with("delete") {
            (deletions.lock().unwrap()).push(call.body["preconditions"].clone());
        }
        None
    });
    for minutes in [4, 8, 12] {
        pass(4 * 60).await;
        use_once(&lock(&shop, "busy")).await;
        assert!(minutes > 4 || lease(&shop, "idle").is_some());
    }
    assert!(lease(&shop, "idle").is_none());
    let (uid, version) = (
        &last["metadata"]["uid"],
        &last["metadata"]["resourceVersion"],
    );
    let expected = json!({"uid": uid, "resourceVersion": version});
    assert_eq!(*sent.lock().unwrap(), [expected]);
    assert!(kept.iter().all(|name| lease(&shop, name).is_some()));
    assert!(use_once(&idle).await > token);
}

#[tokio::test(start_paused = true)]
async fn a_lease_stays_for_its_minimum_hold_time() {
    let shop = shop();
    let _operator = shop.whole_operator().await;
    shop.api.set_time(1000);
    let (job, hour) = (lock(&shop, "job"), MinHold::new(Duration::from_secs(3600)));
    let held = job.acquire_with_min_hold(hour.unwrap(), None).await;
    held.unwrap().abandon();
    shop.api.set_time(4600);
    pass(LONGEST_STAY * 3).await;
    let holder = &lease(&shop, "job").unwrap()["spec"]["holderIdentity"];
    assert_eq!(holder, "a (minimum hold until 1970-01-01T01:16:41Z)");
    shop.api.set_time(4601);
    pass(LONGEST_STAY * 2).await;
    assert!(lease(&shop, "job").is_none());
    let lists = shop.api.calls("list leases");
    pass(LONGEST_STAY * 2).await;
    assert_eq!(
        shop.api.calls("list leases"),
        lists,
        "nothing is left to do"
    );
}

#[tokio::test(start_paused = true)]
async fn a_failed_deletion_is_repeated() {
    let shop = shop();
    use_once(&lock(&shop, "idle")).await;
    let _operator = shop.whole_operator().await;
    shop.api
        .inject_faults(|call| (call.name == "delete idle").then_some(Fault::Status(403)));
    pass(LONGEST_STAY).await;
    assert!((1..=2).contains(&shop.api.calls("delete idle")));
    shop.api.inject_faults(|_| None);
    pass(LONGEST_STAY).await;
    assert!(lease(&shop, "idle").is_none());
}

#[tokio::test(start_paused = true)]
async fn only_locks_in_use_exhaust_the_budget() {
    for is_in_use in [false, true] {
        let server = Server::default();
        server.inject_faults(|_| None);
        let (api, operator) = (ApiServer::clone(&server), server.operator(&["shop"]));
        let shop = Shop { api };
        let reclaim = quorate_operator::lock_reclaim::run(&operator.client, &operator);
        let untracked = || operator.metrics.locks_untracked.get();
        let scenario = async {
            if is_in_use {
                fill(&shop, crash(&shop, "model").await);
            } else {
                use_once(&lock(&shop, "model")).await;
                fill(&shop, lease(&shop, "model").unwrap());
            }
            pass(6).await;
            assert_eq!(untracked() > 0, is_in_use);
            let claims = crash(&shop, "job").await["metadata"]["annotations"][names::LOCK].take();
            shop.api.edit(&format!("{LEASES}/job"), |lease| {
                let padded = format!("{}{}", claims.as_str().unwrap(), " ".repeat(200_000));
                lease["metadata"]["annotations"][names::LOCK] = padded.into();
            });
            let is_free = || {
                let lease = lease(&shop, "job");
                lease.is_none_or(|lease| lease["spec"]["holderIdentity"] == "")
            };
            pass(DEFAULT_TTL.as_secs() * 2 + 6).await;
            assert_eq!(is_free(), !is_in_use);
            pass(LONGEST_STAY).await;
            assert!(is_free() && untracked() == 0);
        };
        tokio::select! {
            () = reclaim => unreachable!("it runs forever"),
            () = scenario => {}
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_standby_deletes_idle_leases_too() {
    let shop = shop();
    let leader = lock(&shop, "leader").try_acquire(Mode::Exclusive).await;
    use_once(&lock(&shop, "idle")).await;
    let election = Election {
        namespace: "shop".into(),
        lease: "leader".into(),
        ttl: DEFAULT_TTL,
        identity: "standby".into(),
        process: None,
        signs: false,
    };
    let settings = Settings {
        election: Some(election),
        ..vec!["shop".to_owned()].into()
    };
    let _operator = shop.operator_with(settings).await;
    pass(LONGEST_STAY).await;
    assert!(lease(&shop, "idle").is_none());
    assert!(!leader.unwrap().valid_for().is_zero());
}
