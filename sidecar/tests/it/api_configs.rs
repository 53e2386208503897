//! Configuration and events of the local API, with a head watcher and a fake API server.

use std::time::Duration;

use quorate_crds::{RolloutMode, rank};
use quorate_local_api::events::CAPACITY;
use serde_json::json;
use tokio::time::sleep;

use crate::support::{
    local_api::{ApiResponse, LocalApi},
    program,
    test_env::{self, Fault, Pod, Server, content, with_rollout, with_text},
};

const FILE: &str = "/v1/configs/web/files/f";

async fn read(local: &LocalApi, query: &str) -> ApiResponse {
    local.get(&format!("{FILE}?{query}")).await
}

/// A pod with revision 4, and its local API.
async fn pod() -> (Server, Pod, LocalApi) {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_revision(4).await;
    pod.wait_for_report("Applied 4").await;
    let local = LocalApi::of(pod.shared.clone()).await;
    (server, pod, local)
}

#[tokio::test(start_paused = true)]
async fn files_have_metadata_headers() {
    let (_server, pod, local) = pod().await;
    let response = local.get(FILE).await.is(200);
    assert_eq!(
        (response.text.as_str(), response.header("quorate-revision")),
        ("4", "4")
    );
    assert_eq!(response.header("quorate-hash"), content(4).hash);
    assert_eq!(response.header("content-type"), "text/plain; charset=utf-8");
    let tag = response.header("etag").to_owned();
    for known in [
        tag.clone(),
        format!("W/{tag}"),
        format!("\"x\", {tag}"),
        "*".to_owned(),
    ] {
        let same = local
            .call(("GET", FILE), &[("if-none-match", &known)], None)
            .await
            .is(304);
        assert_eq!(
            (same.text.as_str(), same.header("etag")),
            ("", tag.as_str())
        );
    }
    local
        .call(("GET", FILE), &[("if-none-match", "\"x\"")], None)
        .await
        .is(200);

    let shown = local.get("/v1/configs/web").await.is(200).json;
    assert_eq!(
        (
            &shown["revision"],
            &shown["files"][0]["path"],
            &shown["stale"]
        ),
        (&json!(4), &json!("f"), &json!(false))
    );
    assert_eq!(
        local.get("/v1/configs").await.is(200).json["configs"][0],
        shown
    );
    for path in [
        "/v1/configs/web/files/g",
        "/v1/configs/web/files/..%2Ff",
        "/v1/configs/web/files/../../etc/passwd",
    ] {
        local.get(path).await.is(404);
    }
    let other = local.get("/v1/configs/db/files/f").await.is(404);
    assert!(other.detail().contains("mirrors web"), "{}", other.json);
    local.get("/v1/configs/db").await.is(404);
    for bad in [
        "consistency=some",
        "maxage=1",
        "consistency=bounded&maxAge=-1",
        "consistency=bounded&maxAge=x",
        "consistency=bounded&maxAge=NaN",
    ] {
        read(&local, bad).await.is(400);
    }
    drop(pod);
}

#[tokio::test(start_paused = true)]
async fn a_strong_read_returns_the_heads_content() {
    let (server, pod, local) = pod().await;
    let before = server.calls("list secrets");
    assert_eq!(read(&local, "consistency=strong").await.is(200).text, "4");
    assert_eq!(
        server.calls("list secrets"),
        before + 1,
        "it is a consistent read"
    );
    // A strong read never returns old content after the head has changed, whatever the watch does.
    for revision in 5..30 {
        server.publish(&content(revision));
        let response = read(&local, "consistency=strong").await.is(200);
        assert_eq!(
            (response.text.as_str(), response.header("age")),
            (revision.to_string().as_str(), "0")
        );
    }
    pod.wait_for_revision(29).await;
}

#[tokio::test(start_paused = true)]
async fn reads_without_an_api_server_by_consistency() {
    let (server, pod, local) = pod().await;
    for fault in [Fault::Status(500), Fault::Ignored] {
        server.clear_faults();
        assert_eq!(read(&local, "consistency=strong").await.is(200).text, "4");
        server.inject_faults(move |call| (call.ends_with("secrets")).then_some(fault));
        let strong = read(&local, "consistency=strong").await.is(503);
        assert!(
            strong.detail().contains("cannot be read now"),
            "{}",
            strong.json
        );
        assert_eq!(
            read(&local, "consistency=bounded&maxAge=60")
                .await
                .is(200)
                .text,
            "4"
        );
        sleep(Duration::from_secs(61)).await;
        let bounded = read(&local, "consistency=bounded&maxAge=60").await.is(503);
        assert!(!bounded.text.contains("\"4\""));
        let weak = read(&local, "consistency=weak").await.is(200);
        assert!(
            weak.text == "4" && weak.header("age").parse::<u64>().unwrap() >= 60,
            "{:?}",
            weak.headers
        );
    }
    server.clear_faults();
    // The request that was ignored last has to reach its time limit.
    sleep(Duration::from_secs(12)).await;
    // A strong read does not wait for the next regular read.
    assert_eq!(read(&local, "consistency=strong").await.is(200).text, "4");
    assert_eq!(
        read(&local, "consistency=bounded&maxAge=0.5")
            .await
            .is(200)
            .text,
        "4"
    );
    drop(pod);
}

#[tokio::test(start_paused = true)]
async fn a_bounded_read_refreshes_old_files() {
    let (server, _pod, local) = pod().await;
    sleep(Duration::from_secs(20)).await;
    let before = server.calls("list secrets");
    read(&local, "consistency=bounded&maxAge=60").await.is(200);
    assert_eq!(
        server.calls("list secrets"),
        before,
        "no consistent read is needed"
    );
    let response = read(&local, "consistency=bounded&maxAge=5").await.is(200);
    assert_eq!(
        (response.header("age"), server.calls("list secrets")),
        ("0", before + 1)
    );
}

// In real time, since the check is a program.
#[tokio::test]
async fn rejected_content_fails_strong_reads() {
    let server = Server::default();
    server.publish(&content(4));
    let folder = tempfile::tempdir().unwrap();
    let script = folder.path().join("check");
    program::write(&script, "#!/bin/sh\n! grep -q bad \"$QUORATE_STAGED/f\"\n");
    let pod = Pod::web(&server, &["--check-exec", &script.display().to_string()]);
    pod.wait_for_revision(4).await;
    let local = LocalApi::of(pod.shared.clone()).await;
    server.publish(&with_text(5, "bad"));
    let strong = read(&local, "consistency=strong").await.is(503);
    assert!(
        strong
            .detail()
            .contains("this pod has revision 4 instead of 5: revision 5 is rejected"),
        "{}",
        strong.json
    );
    for query in [
        "consistency=bounded&maxAge=60",
        "consistency=bounded",
        "maxAge=60",
    ] {
        read(&local, query).await.is(503);
    }
    assert_eq!(read(&local, "").await.is(200).text, "4");
    let problem = async || local.get("/v1/configs/web").await.is(200).json["problem"].clone();
    assert!(problem().await.to_string().contains("pre-publish check"));
    server.publish(&content(6));
    read(&local, "consistency=strong").await.is(200);
    assert!(problem().await.is_null());
}

#[tokio::test(start_paused = true)]
async fn a_canary_pod_reads_the_candidate() {
    let (server, pod, local) = pod().await;
    let proposal = server.propose(&content(5));
    let ask = |threshold| RolloutMode::CanaryStep {
        step: 0,
        threshold,
        created_before: jiff::Timestamp::from_second(1_000).unwrap(),
    };
    let chosen = rank(&proposal.uid, "p");
    server.publish(&with_rollout(content(4), &proposal, ask(chosen - 1)));
    assert_eq!(
        read(&local, "consistency=strong").await.is(200).text,
        "4",
        "not chosen"
    );
    server.publish(&with_rollout(content(4), &proposal, ask(chosen)));
    let response = read(&local, "consistency=strong").await.is(200);
    assert_eq!(
        (response.text.as_str(), response.header("quorate-revision")),
        ("5", "5")
    );
    assert_eq!(
        local.get("/v1/configs/web").await.is(200).json["candidate"],
        true
    );
    // The rollout is aborted.
    server.publish(&content(4));
    assert_eq!(read(&local, "consistency=strong").await.is(200).text, "4");
    drop(pod);
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_forged_head_fails_strong_reads() {
    let (server, pod, local) = pod().await;
    server.delete_secret("web.quorate");
    let gone = read(&local, "consistency=strong").await.is(503);
    assert!(gone.detail().contains("does not exist"), "{}", gone.json);
    let mut forged = content(5).to_head_secret(&test_env::config());
    forged.data.as_mut().unwrap().get_mut("f").unwrap().0 = b"x".to_vec();
    server.put_secret(forged);
    let forged = read(&local, "consistency=strong").await.is(503);
    assert!(
        forged.detail().contains("not a valid published Secret"),
        "{}",
        forged.json
    );
    assert_eq!(read(&local, "").await.is(200).text, "4");
    drop(pod);
}

#[tokio::test(start_paused = true)]
async fn reads_fail_before_the_first_revision() {
    let server = Server::default();
    let pod = Pod::web(&server, &[]);
    let local = LocalApi::of(pod.shared.clone()).await;
    pod.settle().await;
    for query in ["", "consistency=strong", "consistency=bounded&maxAge=60"] {
        let response = read(&local, query).await.is(503);
        assert!(
            response.detail().contains("does not exist"),
            "{}",
            response.json
        );
    }
    assert_eq!(
        local.get("/v1/configs/web").await.is(200).json["files"],
        json!([])
    );
}

#[tokio::test(start_paused = true)]
async fn events_resume_after_the_last_event_id() {
    let (server, pod, local) = pod().await;
    let mut events = local.events(None).await;
    assert_eq!(events.first.len(), 1);
    assert_eq!(
        (events.first[0].0.as_str(), &events.first[0].1["revision"]),
        ("config", &json!(4))
    );
    server.publish(&content(5));
    assert_eq!(events.next("config").await["revision"], 5);
    let last = events.id.clone();
    drop(events);
    for revision in 6..9 {
        server.publish(&content(revision));
        pod.wait_for_revision(revision).await;
    }
    let mut again = local.events(Some(&last)).await;
    let missed: Vec<_> = again
        .first
        .iter()
        .map(|(_, event)| event["revision"].as_i64().unwrap())
        .collect();
    assert_eq!(missed, [6, 7, 8]);
    server.publish(&content(9));
    assert_eq!(again.next("config").await["revision"], 9);

    // A subscriber that read nothing for too long learns of it, and continues from the present.
    let revisions = i64::try_from(CAPACITY).unwrap() + 20;
    for revision in 10..10 + revisions {
        server.publish(&content(revision));
        pod.wait_for_revision(revision).await;
    }
    again.next("lagged").await;
    assert_eq!(again.next("config").await["revision"], 9 + revisions);
    for id in [last.as_str(), "another-7", "x"] {
        let events = local.events(Some(id)).await;
        let kinds: Vec<&str> = events.first.iter().map(|(kind, _)| kind.as_str()).collect();
        assert_eq!(kinds, ["lagged", "config"], "{id}");
    }
}
