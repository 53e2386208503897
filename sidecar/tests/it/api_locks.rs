//! Locks of the local API across restarts, with minimum hold times, and with any name.

use std::time::Duration;

use serde_json::json;
use tokio::time::sleep;

use crate::support::local_api::LocalApi;

#[tokio::test(start_paused = true)]
async fn a_lease_outlasts_restarts_of_the_sidecar() {
    let mut local = LocalApi::new(&[]).await;
    let held = local.post("/v1/locks/job", &json!({"ttl": 60})).await;
    let lease = held.header("location");
    for _ in 0..3 {
        local = local.restarted().await;
        let without_id = local.post("/v1/locks/job", &json!({"wait": 20})).await;
        without_id.is(409);
        local.put(&lease.replace("job", "other")).await.is(404);
        local.put(&lease[..lease.len() - 1]).await.is(404);
        let (one, two) = tokio::join!(local.put(lease), local.put(lease));
        for renewed in [one.is(200), two.is(200)] {
            assert_eq!(renewed.json["token"], held.json["token"]);
            assert!(renewed.json["validFor"].as_f64().unwrap() > 50.0);
        }
    }
    local = local.restarted().await;
    local.delete(lease).await.is(204);
    local.delete(lease).await.is(404);
    local.post("/v1/locks/job", &json!({})).await.is(201);
}

#[tokio::test(start_paused = true)]
async fn a_recovered_lease_lapses_like_any_other() {
    let local = LocalApi::new(&[]).await;
    let claim = json!({"ttl": 9, "linger": true});
    let mut stream = local.stream("/v1/locks/job/hold", &claim).await;
    let granted = stream.line().await.unwrap();
    let lease = format!("/v1/locks/job/{}", granted["lease"].as_str().unwrap());
    let local = local.restarted().await;
    local.put(&lease).await.is(200);
    sleep(Duration::from_secs(10)).await;
    assert!(local.lock_state("job").is_free());
    local.put(&lease).await.is(410);
}

#[tokio::test(start_paused = true)]
async fn an_old_lease_does_not_touch_its_successor() {
    let local = LocalApi::new(&[]).await;
    let old = local.post("/v1/locks/job", &json!({"ttl": 3})).await;
    let local = local.restarted().await;
    let new = local.post("/v1/locks/job", &json!({"wait": 9})).await;
    local.put(old.header("location")).await.is(404);
    local.delete(old.header("location")).await.is(404);
    local.put(new.header("location")).await.is(200);
}

#[tokio::test(start_paused = true)]
async fn a_min_hold_outlasts_the_release() {
    let local = LocalApi::new(&[]).await;
    let claim = json!({"minHold": 7200});
    for _ in 0..2 {
        let held = local.post("/v1/locks/job", &claim).await.is(201);
        local.delete(held.header("location")).await.is(204);
        sleep(Duration::from_secs(7199)).await;
        let busy = local.post("/v1/locks/job", &json!({})).await.is(409);
        assert!(busy.detail().contains("web-1 (minimum hold until"));
        sleep(Duration::from_secs(2)).await;
    }
    for (claim, expected) in [
        (json!({"minHold": -1}), "minHold must be 0 to"),
        (json!({"minHold": 1e9}), "minHold must be 0 to"),
        (json!({"minHold": 1, "mode": "shared"}), "exclusive only"),
    ] {
        let rejected = local.post("/v1/locks/job", &claim).await.is(400);
        assert!(rejected.detail().contains(expected), "{}", rejected.text);
    }
}

#[tokio::test(start_paused = true)]
async fn the_name_of_a_lock_may_be_any_text() {
    let local = LocalApi::new(&[]).await;
    let long = "x".repeat(254);
    for (name, escaped) in [
        ("order:123/ü", "order%3A123%2F%C3%BC"),
        ("Order:123/ü", "Order%3A123%2F%C3%BC"),
        ("a\r\n%2F/hold?", "a%0D%0A%252F%2Fhold%3F"),
        (&long, &long),
    ] {
        let path = format!("/v1/locks/{escaped}");
        let held = local.post(&path, &json!({})).await.is(201);
        assert_eq!(held.json["name"], name);
        assert!(!local.lock_state(name).is_free());
        local.post(&path, &json!({})).await.is(409);
        local.put(held.header("location")).await.is(200);
    }
}

#[tokio::test(start_paused = true)]
async fn an_unread_stream_keeps_its_lease() {
    let local = LocalApi::new(&[]).await;
    let held = local.post("/v1/locks/job", &json!({})).await.is(201);
    let path = format!("{}/hold", held.header("location"));
    let mut stream = local.stream(&path, &json!({})).await;
    local
        .post("/v1/locks/job", &json!({"wait": 100}))
        .await
        .is(409);
    let beat = stream.line().await.unwrap();
    assert!(beat["elapsed"].as_f64() >= Some(100.0), "{beat}");
    drop(stream);
    // The last promise still holds.
    local
        .post("/v1/locks/job", &json!({"wait": 14}))
        .await
        .is(409);
    local
        .post("/v1/locks/job", &json!({"wait": 2}))
        .await
        .is(201);
    local.post(&path, &json!({})).await.is(410);
}

#[tokio::test(start_paused = true)]
async fn a_lock_of_a_cluster_quorum_is_another_lock() {
    const LOCK: &str = "/v1/clusterquorums/world/locks/job";
    let local = LocalApi::new(&[]).await;
    assert_eq!(local.get(LOCK).await.is(200).json["holders"], json!([]));
    let held = local.post(LOCK, &json!({})).await.is(201);
    local.post("/v1/locks/job", &json!({})).await.is(201);
    local.post(LOCK, &json!({})).await.is(409);
    local
        .post(&LOCK.replace("world", "World"), &json!({}))
        .await
        .is(400);
    let local = local.restarted().await;
    local.put(held.header("location")).await.is(200);
    local.delete(held.header("location")).await.is(204);
    local.post(LOCK, &json!({})).await.is(201);
}
