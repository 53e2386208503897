//! Locks whose clients never wait, with whole operators in virtual time.

use quorate_coordination::{
    KubeNamespace, KubeRegister, Lock, LockState, Process, Session,
    lock::{DEFAULT_TTL, Mode},
};
use quorate_testing::api_server::{ApiServer, Fault};
use tokio::task::JoinSet;

use crate::support::shop::{Shop, pass};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases/backup";

/// Returns the lock as a new process has it, which has observed nothing.
fn new_client(shop: &Shop) -> Lock<KubeRegister<LockState>> {
    let leases = KubeNamespace::new(shop.api.client(), "shop");
    let session = Session::new("cron").unwrap();
    Lock::on_lease(&leases, "backup", session, DEFAULT_TTL).unwrap()
}

async fn try_lock(shop: &Shop) -> Option<impl Sized + use<>> {
    new_client(shop).try_acquire(Mode::Exclusive).await.ok()
}

#[tokio::test(start_paused = true)]
async fn a_dead_holder_is_removed_without_a_waiter() {
    let shop = Shop::new();
    let held = try_lock(&shop).await.unwrap();
    let left = shop.api.get(LEASE).unwrap();
    drop(held);
    pass(1).await;
    shop.api.edit(LEASE, |lease| *lease = left);
    pass(600).await;
    assert!(try_lock(&shop).await.is_none(), "control: no operator");
    let _operator = shop.whole_operator().await;
    pass(DEFAULT_TTL.as_secs()).await;
    assert!(try_lock(&shop).await.is_none(), "too early");
    pass(DEFAULT_TTL.as_secs() + 5).await;
    assert!(try_lock(&shop).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn dead_waiters_do_not_follow_a_removed_holder() {
    let shop = Shop::new();
    let held = try_lock(&shop).await.unwrap();
    let mut waiters = JoinSet::new();
    for _ in 0..8 {
        let lock = new_client(&shop);
        waiters.spawn(async move { lock.acquire(Mode::Exclusive, None).await.is_ok() });
    }
    pass(2).await;
    let state = new_client(&shop).state().await.unwrap().state;
    assert_eq!(state.waiters.len(), 8);
    let left = shop.api.get(LEASE).unwrap();
    drop((waiters, held));
    pass(60).await;
    shop.api.edit(LEASE, |lease| *lease = left);
    let _operator = shop.whole_operator().await;
    pass(DEFAULT_TTL.as_secs() * 2 + 5).await;
    assert!(try_lock(&shop).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn claims_that_come_and_go_list_pods_once() {
    let shop = Shop {
        api: ApiServer::default(),
    };
    let _operator = shop.whole_operator().await;
    let process = Process::of_pod("job".into(), "u".into(), None);
    let session = Session::new("job").unwrap().with_process(process);
    let leases = KubeNamespace::new(shop.api.client(), "shop");
    let lock = Lock::on_lease(&leases, "backup", session, DEFAULT_TTL).unwrap();
    // The watch on pending pods has begun with a list of its own.
    let before = shop.api.calls("list pods");
    // After the long pause, the watch has ended.
    for (pause, expected) in [(3, 1), (3, 1), (400, 1), (3, 2)] {
        let held = lock.try_acquire(Mode::Exclusive).await.unwrap();
        pass(2).await;
        held.release().await.unwrap();
        assert_eq!(shop.api.calls("list pods") - before, expected);
        pass(pause).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_live_holder_outlasts_a_stalled_watch() {
    let shop = Shop::new();
    let _held = try_lock(&shop).await.unwrap();
    shop.api
        .inject_faults(|call| (call.name == "watch leases").then_some(Fault::Stalled));
    let _operator = shop.whole_operator().await;
    let reads = shop.api.calls("get backup");
    pass(120).await;
    assert!(
        shop.api.calls("get backup") > reads,
        "the holder never looked silent"
    );
    assert!(try_lock(&shop).await.is_none());
}
