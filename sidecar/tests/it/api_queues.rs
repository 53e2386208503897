//! Large and delayed messages in the local API.

use std::time::Duration;

use serde_json::json;
use tokio::time::{Instant, timeout};

use crate::support::local_api::LocalApi;

#[tokio::test(start_paused = true)]
async fn a_peek_is_limited_by_the_size_of_its_response() {
    let local = LocalApi::new(&[]).await;
    // JSON has six bytes for this character. A queue of these tests takes 20 messages, and one more
    // for each dead letter.
    let sent = json!({"payload": "\u{1}".repeat(65_000)});
    for _ in 0..22 {
        local.post("/v1/queues/q/messages", &sent).await.is(201);
        for _ in 0..2 {
            let received = local.post("/v1/queues/q/receive", &json!({})).await.json;
            let receipt = received["messages"][0]["receipt"].as_str().unwrap();
            local
                .post(&format!("/v1/queues/q/{receipt}/release"), &json!({}))
                .await
                .is(204);
        }
    }
    let peeked = local
        .get("/v1/queues/q/messages?dead=true&limit=100")
        .await
        .is(200);
    assert_eq!(peeked.json["messages"].as_array().unwrap().len(), 21);
    assert!(peeked.text.len() <= 8 << 20);
}

#[tokio::test(start_paused = true)]
async fn sends_and_releases_can_be_delayed() {
    let local = LocalApi::new(&[]).await;
    let (mut path, mut body) = ("/v1/queues/q/messages".to_owned(), json!({"payload": "x"}));
    for (status, delay, seconds) in [(201, 4.5, 5), (204, 9.0, 9)] {
        for wrong in [-1, 604_801] {
            body["delay"] = json!(wrong);
            let rejected = local.post(&path, &body).await.is(400);
            assert_eq!(rejected.detail(), "delay must be 0 to 604800 seconds");
        }
        body["delay"] = json!(delay);
        let began = Instant::now();
        local.post(&path, &body).await.is(status);
        let peeked = local.get("/v1/queues/q/messages").await.json;
        assert!(
            peeked["messages"][0]["delayedUntil"].is_string(),
            "{peeked}"
        );
        let received = local
            .post("/v1/queues/q/receive", &json!({"wait": 60}))
            .await
            .json;
        assert_eq!(began.elapsed().as_secs(), seconds);
        let receipt = received["messages"][0]["receipt"].as_str().unwrap();
        (path, body) = (format!("/v1/queues/q/{receipt}/release"), json!({}));
    }
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_hangs_up_spends_no_attempt() {
    let local = LocalApi::new(&[]).await;
    let (receive, wait) = ("/v1/queues/far/receive", json!({"wait": 300}));
    local
        .post("/v1/queues/far/messages", &json!({"payload": "x"}))
        .await
        .is(201);
    // Each call to this queue's store takes up to a second, so some of these end within a claim.
    for tenths in 1..30 {
        let patience = Duration::from_millis(100 * tenths);
        if let Ok(received) = timeout(patience, local.post(receive, &wait)).await {
            let message = &received.json["messages"][0];
            assert_eq!(message["attempts"], 1, "{}", received.text);
            let receipt = message["receipt"].as_str().unwrap();
            let path = format!("/v1/queues/far/{receipt}/ack");
            local.post(&path, &json!({})).await.is(204);
            let next = json!({"payload": "x"});
            local.post("/v1/queues/far/messages", &next).await.is(201);
        }
    }
    assert_eq!(
        local.post(receive, &wait).await.json["messages"][0]["attempts"],
        1
    );
}

#[tokio::test(start_paused = true)]
async fn only_three_shutdowns_keep_the_attempt() {
    let local = LocalApi::new(&[]).await;
    let message = json!({"payload": "x"});
    local
        .post("/v1/queues/far/messages", &message)
        .await
        .is(201);
    for attempt in [1, 1, 1, 1, 2] {
        let received = local
            .post("/v1/queues/far/receive", &json!({"wait": 300}))
            .await;
        let message = &received.json["messages"][0];
        assert_eq!(message["attempts"], attempt, "{}", received.text);
        let path = format!(
            "/v1/queues/far/{}/release",
            message["receipt"].as_str().unwrap()
        );
        local
            .post(&path, &json!({"keepAttempt": true}))
            .await
            .is(204);
    }
}
