//! What a stranger's limits, rights and API server do to the primitives, in virtual time.

use std::time::Duration;

use quorate_coordination::{Counter, KubeNamespace, Lock, Mode, Queue, Session};
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::json;
use tokio::time::Instant;

const TTL: Duration = Duration::from_secs(15);

/// Returns a server with the counter and the queue `a`.
fn server() -> (ApiServer, KubeNamespace, Session) {
    let server = ApiServer::default();
    for kind in ["distributedcounters", "distributedqueues"] {
        let object = json!({"metadata": {"name": "a", "namespace": "shop"}, "spec": {}});
        let collection = format!("/apis/quorate.io/v1alpha1/namespaces/shop/{kind}");
        server.put(&collection, object);
    }
    let namespace = KubeNamespace::new(server.client(), "shop");
    (server, namespace, Session::new("a").unwrap())
}

#[tokio::test(start_paused = true)]
async fn the_longest_duration_is_a_valid_limit() {
    let ((_server, shop, session), limit) = (server(), Duration::MAX);
    let lock = Lock::on_lease(&shop, "a", session.clone(), TTL).unwrap();
    let held = lock.acquire(Mode::Exclusive, Some(limit)).await.unwrap();
    drop(held.pass_on(Some(limit)).await.unwrap());
    let counter = Counter::on_object(&shop, "a", session.clone(), limit).unwrap();
    assert_eq!(counter.add(1).await.unwrap().after, 1);
    let queue = Queue::on_object(&shop, "a", session, limit).unwrap();
    assert_eq!(queue.send("x", None).await.unwrap().sequence, 1);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_whose_watch_fails_backs_off() {
    let (server, shop, session) = server();
    server.inject_faults(|call| call.is_watch().then_some(Fault::Status(403)));
    let queue = Queue::on_object(&shop, "a", session, TTL).unwrap();
    let error = queue.receive(None, TTL * 4).await.unwrap_err().to_string();
    assert!(error.contains("cannot be watched"), "{error}");
    let lists = server.calls("list queueitems");
    assert!((4..15).contains(&lists), "{lists}");
}

/// An API server without writes sends no bookmarks.
#[tokio::test(start_paused = true)]
async fn a_quiet_queue_is_watched_without_an_error() {
    let (server, shop, session) = server();
    let queue = Queue::on_object(&shop, "a", session, TTL).unwrap();
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(250) {
        let received = queue.receive(None, Duration::from_millis(100)).await;
        assert!(received.unwrap().is_none());
    }
    assert!(server.calls("watch queueitems") > 1);
    assert_eq!(server.calls("list queueitems"), 1);
}
