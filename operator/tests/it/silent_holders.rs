//! Locks whose clients never wait, with whole operators in virtual time.

use quorate_coordination::{
    KubeNamespace, Lock, Session,
    lock::{DEFAULT_TTL, Mode},
};
use quorate_testing::api_server::Fault;

use crate::support::shop::{Shop, pass};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/shop/leases/backup";

/// Tries the lock as a new process does, which has observed nothing.
async fn try_lock(shop: &Shop) -> Option<impl Sized + use<>> {
    let leases = KubeNamespace::new(shop.api.client(), "shop");
    let lock = Lock::on_lease(
        &leases,
        "backup",
        Session::new("cron").unwrap(),
        DEFAULT_TTL,
    );
    lock.unwrap().try_acquire(Mode::Exclusive).await.ok()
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
    let _operator = shop.operator().await;
    pass(DEFAULT_TTL.as_secs()).await;
    assert!(try_lock(&shop).await.is_none(), "too early");
    pass(DEFAULT_TTL.as_secs() + 5).await;
    assert!(try_lock(&shop).await.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_live_holder_outlasts_a_stalled_watch() {
    let shop = Shop::new();
    let _held = try_lock(&shop).await.unwrap();
    shop.api
        .inject_faults(|call| (call.name == "watch leases").then_some(Fault::Stalled));
    let _operator = shop.operator().await;
    let reads = shop.api.calls("get backup");
    pass(120).await;
    assert!(
        shop.api.calls("get backup") > reads,
        "the holder never looked silent"
    );
    assert!(try_lock(&shop).await.is_none());
}
