//! A program that follows its config through the local API decides what the pod reports.

use std::{fs, time::Duration};

use axum::body::Body;
use quorate_crds::{ConfigReplicaSpec, Refuser, head::Head};
use quorate_local_api::subscribers::GRACE;
use quorate_sidecar::hooks::output_file;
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

    fn spec(&self) -> ConfigReplicaSpec {
        self.server.replica().unwrap().spec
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
    let spec = subject.spec();
    assert_eq!(
        spec.message.unwrap(),
        "rejected through the local API: the program refused: no port"
    );
    assert_eq!(spec.refused_by, Some(Refuser::ReloadHook));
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
    let saved = subject
        .pod
        .directory
        .path()
        .join("..store.web/..subscribed");
    subject.pod.wait_until("the note", || saved.exists()).await;
    drop(stream);
    subject.pod = subject.pod.restart();
    assert_eq!(
        subject.state_after_a_change(GRACE / 2).await,
        "Staged, runs 1"
    );
    assert_eq!(subject.state_after_a_change(GRACE).await, "Applied, runs 2");
}

#[tokio::test(start_paused = true)]
async fn a_report_says_that_a_subscriber_has_the_files() {
    let subject = Subject::start().await;
    subject.state_after_a_change(GRACE).await;
    let stream = subject.subscribe().await;
    sleep(GRACE).await;
    assert!(!subject.spec().has_subscriber(), "it has not answered");
    subject.answer(2, None).await;
    drop(stream);
    sleep(2 * GRACE).await;
    assert!(subject.spec().has_subscriber());
    subject.server.publish(&content(3));
    subject.pod.wait_for_report("Applied 3").await;
    assert!(!subject.spec().has_subscriber(), "it has left");
}

#[tokio::test(start_paused = true)]
async fn a_slow_subscriber_is_named_and_awaited() {
    let subject = Subject::start().await;
    let _stream = subject.subscribe().await;
    assert_eq!(
        subject.state_after_a_change(5 * GRACE).await,
        "Staged, runs 1"
    );
    assert!(subject.spec().has_subscriber());
    assert!(
        subject
            .spec()
            .reload_error
            .unwrap()
            .contains("hook-timeout")
    );
    subject.answer(2, None).await;
    subject.pod.wait_for_report("Applied 2").await;
    assert_eq!(subject.spec().reload_error, None);
}

#[tokio::test(start_paused = true)]
async fn a_reload_error_has_no_text_of_the_program() {
    let subject = Subject::start().await;
    let _stream = subject.subscribe().await;
    subject.server.publish(&content(2));
    // The first error comes from the trial, and the second from a call after it.
    for revisions in [&[2, 1][..], &[2]] {
        for revision in revisions {
            subject.answer(*revision, Some("hunter2")).await;
        }
        sleep(GRACE).await;
        let error = subject.spec().reload_error.unwrap();
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_stays_in_a_pod_that_has_had_a_secret() {
    for is_secret in [true, false] {
        let mut subject = Subject::start().await;
        let mut earlier = content(2);
        earlier.bundle.files.get_mut("f").unwrap().secret = is_secret;
        let earlier = Head::next(None, 2, earlier.bundle, earlier.decided_at);
        for head in [earlier, content(3)] {
            subject.server.publish(&head);
            let report = format!("Applied {}", head.revision);
            subject.pod.wait_for_report(&report).await;
        }
        subject.pod = subject.pod.restart();
        subject.local = LocalApi::of(subject.pod.shared.clone()).await;
        let _stream = subject.subscribe().await;
        subject.server.publish(&content(4));
        for (revision, refusal) in [(4, Some("hunter2")), (3, None), (4, Some("hunter2"))] {
            subject.answer(revision, refusal).await;
        }
        subject.pod.wait_for_report("Rejected 4").await;
        let message = subject.spec().message.unwrap();
        assert_eq!(message.contains("hunter2"), !is_secret, "{message}");
        let kept = fs::read_to_string(output_file(subject.pod.directory.path(), "web"));
        assert_eq!(kept.ok().as_deref(), is_secret.then_some("hunter2\n"));
    }
}
