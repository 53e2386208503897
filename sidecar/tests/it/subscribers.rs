//! A program that follows its config through the local API decides what the pod reports.

use std::time::Duration;

use axum::body::Body;
use quorate_local_api::subscribers::GRACE;
use serde_json::json;
use tokio::time::sleep;

use crate::support::{
    local_api::LocalApi,
    test_env::{Pod, Server, content},
};

const SUBSCRIBER: &str = "/v1/configs/web/subscribers/a";

/// A pod with revision 1.
struct Subject {
    server: Server,
    pod: Pod,
    local: LocalApi,
}

impl Subject {
    async fn start() -> Self {
        let server = Server::default();
        server.publish(&content(1));
        let pod = Pod::web(&server, &["--api=127.0.0.1:0"]);
        pod.wait_for_report("Applied 1").await;
        let local = LocalApi::of(pod.shared.clone()).await;
        Self { server, pod, local }
    }

    async fn subscribe(&self) -> http::Response<Body> {
        let request = ("GET", "/v1/events?config=web&subscriber=a");
        let stream = self.local.open(request, &[], String::new()).await;
        assert_eq!(stream.status(), 200);
        stream
    }

    /// Answers when this revision is on disk.
    async fn answer(&self, revision: i64, refusal: Option<&str>) {
        self.pod.wait_for_revision(revision).await;
        let verdict = json!({"hash": content(revision).hash, "refusal": refusal});
        let answered = self.local.call(("PUT", SUBSCRIBER), &[], Some(&verdict));
        answered.await.is(204);
    }

    /// Publishes revision 2, and returns the pod's state after some time.
    async fn state_after_a_change(&self, time: Duration) -> String {
        self.server.publish(&content(2));
        sleep(time).await;
        let spec = self.server.replica().unwrap().spec;
        format!("{:?}, runs {}", spec.state, spec.running_revision.unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_counts_only_after_its_subscriber() {
    let (alone, subject) = (Subject::start().await, Subject::start().await);
    let state = alone.state_after_a_change(Duration::from_secs(2)).await;
    assert_eq!(state, "Applied, runs 2");
    let _stream = subject.subscribe().await;
    subject.answer(1, None).await;
    assert_eq!(
        subject.state_after_a_change(4 * GRACE).await,
        "Staged, runs 1"
    );
    subject.answer(2, None).await;
    subject.pod.wait_for_report("Applied 2").await;
}

#[tokio::test(start_paused = true)]
async fn a_subscribers_refusal_is_a_rejection() {
    let subject = Subject::start().await;
    let _stream = subject.subscribe().await;
    subject.server.publish(&content(2));
    subject.answer(2, Some("no\nport")).await;
    subject.answer(1, None).await;
    subject.answer(2, Some("no\nport")).await;
    subject.pod.wait_for_report("Rejected 2").await;
    let message = subject.server.replica().unwrap().spec.message.unwrap();
    assert!(
        message.ends_with("the program refused: no port"),
        "{message}"
    );
    assert_eq!(subject.pod.text(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_crash_rejects_and_an_orderly_end_does_not() {
    for (is_orderly, end) in [(false, "Rejected 2"), (true, "Applied 2")] {
        let subject = Subject::start().await;
        let stream = subject.subscribe().await;
        subject.state_after_a_change(Duration::from_secs(2)).await;
        if is_orderly {
            subject.local.delete(SUBSCRIBER).await.is(204);
        }
        drop(stream);
        sleep(GRACE).await;
        subject.pod.wait_for_report(end).await;
        subject.local.delete(SUBSCRIBER).await.is(404);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restarted_sidecar_waits_for_subscribers() {
    let mut subject = Subject::start().await;
    let stream = subject.subscribe().await;
    let saved = subject.pod.path().with_file_name("..subscribed");
    subject.pod.wait_until("the note", || saved.exists()).await;
    drop(stream);
    subject.pod = subject.pod.restart();
    assert_eq!(
        subject.state_after_a_change(GRACE / 2).await,
        "Staged, runs 1"
    );
    assert_eq!(subject.state_after_a_change(GRACE).await, "Applied, runs 2");
}
