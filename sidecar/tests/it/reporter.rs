//! A pod's reports, with a fake API server and in virtual time.

use std::{
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use kube::ResourceExt;
use quorate_crds::{
    ConfigReplica, Freshness, OnStale, ReplicaState, RolloutMode, Span, head::Head, names,
};
use tokio::time::{Instant, sleep};

use crate::support::test_env::{Fault, Pod, Server, content, options, with_rollout};

#[tokio::test(start_paused = true)]
async fn a_report_is_written_once_per_change() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    let replica = server.replica().unwrap();
    assert_eq!(replica.name_any(), ConfigReplica::name_for("web", "p"));
    assert_eq!(
        replica.metadata.owner_references.as_ref().unwrap()[0].uid,
        "p"
    );
    let spec = &replica.spec;
    assert_eq!(
        (spec.running_revision, spec.node.as_deref(), &spec.message),
        (Some(4), Some("n"), &None)
    );
    assert_eq!(
        (spec.hash.as_ref(), spec.state),
        (Some(&content(4).hash), ReplicaState::Applied)
    );
    assert!(spec.lamport > 40, "above the head's stamp");
    pod.settle().await;
    // A head may change without its content.
    server.publish(&Head {
        lamport: 99,
        ..content(4)
    });
    pod.settle().await;
    assert_eq!((server.writes(), server.calls("post")), (1, 1));
    server.publish(&content(5));
    pod.wait_for_report("Applied 5").await;
    let later = server.replica().unwrap();
    assert!(later.spec.lamport > 99 && later.spec.since > replica.spec.since);
    assert_eq!(server.writes(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_report_keeps_changes_of_other_writers() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    server.change_replica(|replica| drop(replica.labels_mut().insert("mine".into(), "yes".into())));
    server.publish(&content(5));
    pod.wait_for_report("Applied 5").await;
    let labels = server.replica().unwrap().labels().clone();
    assert_eq!(
        (
            labels["mine"].as_str(),
            labels[names::LABEL_CONFIG].as_str()
        ),
        ("yes", "web")
    );
}

#[tokio::test(start_paused = true)]
async fn a_lost_response_is_resolved_by_reading() {
    let server = Server::default();
    server.publish(&content(4));
    let first = AtomicBool::new(true);
    server.inject_faults(move |call| {
        (call.starts_with("post") && first.swap(false, Ordering::Relaxed)).then_some(Fault::Lost)
    });
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    let name = ConfigReplica::name_for("web", "p");
    pod.wait_until("a second POST and a read", || {
        server.calls(&format!("get {name}")) >= 2
    })
    .await;
    pod.settle().await;
    assert_eq!(
        (
            server.calls("post"),
            server.calls("put"),
            server.replicas().len()
        ),
        (2, 0, 1)
    );
}

#[tokio::test(start_paused = true)]
async fn a_report_without_a_response_is_taken_back() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    server.inject_faults(|call| call.starts_with("put").then_some(Fault::Lost));
    server.delete_secret(&names::head_name("web"));
    pod.wait_for_report("Orphaned 4").await;
    // The pod returns to the last state that it knows to be stored.
    server.clear_faults();
    server.publish(&content(4));
    pod.wait_for_report("Applied 4").await;
}

#[tokio::test(start_paused = true)]
async fn an_expired_token_delays_a_report_briefly() {
    let server = Server::default();
    server.publish(&content(4));
    server.inject_faults(|call| call.starts_with("post").then_some(Fault::Status(401)));
    let pod = Pod::web(&server, &[]);
    pod.wait_until("an attempt", || server.calls("post") > 0)
        .await;
    server.clear_faults();
    sleep(Duration::from_secs(5)).await;
    assert_eq!(pod.report(), "Applied 4");
}

#[tokio::test(start_paused = true)]
async fn a_restarted_container_keeps_its_report() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    let lamport = server.replica().unwrap().spec.lamport;
    let pod = pod.restart();
    pod.wait_for_revision(4).await;
    pod.settle().await;
    assert_eq!(server.writes(), 1, "nothing changed");
    server.publish(&content(5));
    pod.wait_for_report("Applied 5").await;
    assert!(server.replica().unwrap().spec.lamport > lamport);
}

#[tokio::test(start_paused = true)]
async fn a_report_that_went_back_is_corrected() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    pod.settle().await;
    server.change_replica(|replica| replica.spec.running_revision = Some(3));
    sleep(Duration::from_secs(331)).await;
    assert_eq!(server.replica().unwrap().spec.running_revision, Some(4));
}

#[tokio::test(start_paused = true)]
async fn a_recreated_pod_has_a_report_of_its_own() {
    let server = Server::default();
    server.publish(&content(4));
    let old = Pod::web(&server, &[]);
    old.wait_for_report("Applied 4").await;
    let before = server.replica().unwrap();
    drop(old);
    let new = Pod::start(&server, &["--pod-name", "web-1", "--pod-uid", "q"]);
    new.wait_until("two reports", || server.replicas().len() == 2)
        .await;
    server.publish(&content(5));
    let report_of = |uid: &str| {
        server
            .replicas()
            .into_iter()
            .find(|replica| replica.spec.pod_uid == uid)
            .unwrap()
    };
    new.wait_until("the new report", || report_of("q").spec.revision == Some(5))
        .await;
    assert_eq!(
        report_of("p").resource_version(),
        before.resource_version(),
        "the old report stays"
    );
}

#[tokio::test(start_paused = true)]
async fn a_deleted_head_is_reported_after_a_quorum_read() {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    // A watch alone does not prove that the head is gone.
    server.inject_faults(|call| (call == "list secrets").then_some(Fault::Status(500)));
    server.delete_secret(&names::head_name("web"));
    sleep(Duration::from_secs(30)).await;
    assert_eq!(pod.report(), "Applied 4");
    server.clear_faults();
    pod.wait_for_report("Orphaned 4").await;
    assert_eq!(
        (
            pod.text().as_str(),
            server.replica().unwrap().spec.running_revision
        ),
        ("4", Some(4))
    );
    server.publish(&content(4));
    pod.wait_for_report("Applied 4").await;
    assert_eq!(server.writes(), 3);
}

#[tokio::test(start_paused = true)]
async fn publishing_continues_without_reports() {
    for (call, code) in [
        ("post", 403),
        ("get web.p", 403),
        ("post", 404),
        ("post", 500),
        ("get web.p", 429),
    ] {
        let server = Server::default();
        server.publish(&content(1));
        server.inject_faults(move |what| what.starts_with(call).then_some(Fault::Status(code)));
        let pod = Pod::web(&server, &[]);
        pod.wait_for_revision(1).await;
        pod.wait_until("some attempts", || server.calls(call) >= 3)
            .await;
        server.publish(&content(2));
        pod.wait_for_revision(2).await;
        assert!(pod.shared.health.unready().is_empty() && server.replicas().is_empty());
        assert!(
            !pod.shared
                .metrics()
                .contains("errors_total{category=\"report\"} 0\n")
        );
        server.clear_faults();
        pod.wait_for_report("Applied 2").await;
    }
}

#[tokio::test(start_paused = true)]
async fn rejected_reports_back_off_despite_new_ones() {
    let server = Server::default();
    server.publish(&content(1));
    server.inject_faults(|call| call.starts_with("post").then_some(Fault::Status(403)));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_revision(1).await;
    // An API server that has just started may reject a report, too.
    sleep(Duration::from_secs(2)).await;
    assert!(server.calls("post") >= 3);
    sleep(Duration::from_secs(60)).await;
    let before = server.calls("post");
    for revision in 2..=101 {
        server.publish(&content(revision));
        sleep(Duration::from_secs(6)).await;
    }
    let per_minute = (server.calls("post") - before) / 10;
    assert!((2..=5).contains(&per_minute), "{per_minute}");
}

#[tokio::test(start_paused = true)]
async fn a_sidecar_outside_of_a_pod_does_not_report() {
    let server = Server::default();
    let proposal = server.propose(&content(5));
    server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
    let pod = Pod::start(&server, &[]);
    pod.wait_for_revision(4).await;
    pod.settle().await;
    assert_eq!((server.writes(), server.calls("get")), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn once_exits_after_publishing_without_a_report() {
    let server = Server::default();
    let directory = tempfile::tempdir().unwrap();
    let arguments = [
        "--once",
        "--pod-name=web-1",
        "--pod-uid=p",
        "--notify-exec=true",
    ];
    let options = options(directory.path(), &arguments);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let program = tokio::spawn(quorate_sidecar::run(
        server.client(),
        options,
        listener,
        std::future::pending(),
    ));
    sleep(Duration::from_secs(60)).await;
    assert!(!program.is_finished(), "there is no head yet");
    server.publish(&content(1));
    program.await.unwrap().unwrap();
    assert_eq!(
        std::fs::read_to_string(directory.path().join("web/f")).unwrap(),
        "1"
    );
    assert_eq!(server.writes(), 0);
}

/// A head that must be confirmed within 30 seconds.
fn demanding(revision: i64, on_stale: OnStale) -> Head {
    Head {
        freshness: Freshness {
            max_age: Span::of_seconds(30),
            on_stale,
        },
        ..content(revision)
    }
}

#[tokio::test(start_paused = true)]
async fn regular_reads_keep_a_silent_watch_fresh() {
    let server = Server::default();
    server.publish(&demanding(4, OnStale::Unready));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    for _ in 0..600 {
        sleep(Duration::from_millis(500)).await;
        assert!(
            pod.shared.health.unready().is_empty()
                && pod.metric(r#"quorate_sidecar_stale{config="web"} 0"#)
        );
    }
    let lists = server.calls("list");
    assert!(
        (26..=36).contains(&lists),
        "about one read per third of maxAge: {lists}"
    );
    assert!(server.calls("watch") <= 5, "reads do not end the watch");
    assert_eq!(server.writes(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_pod_is_stale_until_a_read_succeeds() {
    for on_stale in [OnStale::Keep, OnStale::Unready] {
        let server = Server::default();
        server.publish(&demanding(4, on_stale));
        let pod = Pod::web(&server, &[]);
        pod.wait_for_report("Applied 4").await;
        // The watch stays open and silent, and reads hang.
        server.inject_faults(|call| (call == "list secrets").then_some(Fault::Ignored));
        sleep(Duration::from_secs(18)).await;
        assert!(pod.shared.health.unready().is_empty() && pod.report() == "Applied 4");
        pod.wait_for_report("Stale 4").await;
        let message = server.replica().unwrap().spec.message.unwrap();
        assert!(message.contains("spec.freshness.maxAge"), "{message}");
        assert!(pod.metric(r#"quorate_sidecar_stale{config="web"} 1"#));
        sleep(Duration::from_secs(200)).await;
        let age = pod.shared.metrics();
        let age = age
            .lines()
            .find_map(|line| line.strip_prefix(r#"quorate_sidecar_age_seconds{config="web"} "#));
        assert!(age.unwrap().parse::<f64>().unwrap() > 200.0);
        let missing = pod.shared.health.unready().join("");
        assert_eq!(
            missing.contains("spec.freshness.maxAge is 30s"),
            on_stale == OnStale::Unready,
            "{missing}"
        );
        assert!(pod.shared.health.stuck().is_empty() && pod.text() == "4");
        assert_eq!(server.writes(), 2, "reported once");
        server.clear_faults();
        pod.wait_for_report("Applied 4").await;
        assert!(
            pod.shared.health.unready().is_empty()
                && pod.metric(r#"quorate_sidecar_stale{config="web"} 0"#)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_make_a_stale_pod_ready() {
    let server = Server::default();
    server.publish(&demanding(4, OnStale::Unready));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    server.inject_faults(|_| Some(Fault::Status(503)));
    let pod = pod.restart();
    sleep(Duration::from_secs(31)).await;
    assert!(pod.shared.health.unready().join("").contains("maxAge"));
    server.clear_faults();
    pod.wait_until("ready", || pod.shared.health.unready().is_empty())
        .await;
}

fn with_many_pods(revision: i64) -> Head {
    Head {
        report_window: 100,
        ..content(revision)
    }
}

#[tokio::test(start_paused = true)]
async fn routine_reports_wait_but_files_do_not() {
    let server = Server::default();
    server.publish(&with_many_pods(1));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 1").await;
    let start = Instant::now();
    for revision in 2.. {
        server.publish(&with_many_pods(revision));
        pod.wait_for_revision(revision).await;
        sleep(Duration::from_secs(2)).await;
        assert!(start.elapsed().as_secs() < 105, "revisions put it off");
        if server.writes() > 1 {
            break;
        }
    }
    assert!(start.elapsed().as_secs() >= 10);
}

#[tokio::test(start_paused = true)]
async fn a_revision_without_a_window_is_reported_at_once() {
    let (server, start) = (Server::default(), Instant::now());
    server.publish(&with_many_pods(1));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 1").await;
    server.publish(&with_many_pods(2));
    pod.wait_for_revision(2).await;
    server.publish(&content(3));
    pod.wait_for_report("Applied 3").await;
    assert!(start.elapsed().as_secs() < 10);
}

#[tokio::test(start_paused = true)]
async fn votes_and_problems_do_not_wait_for_the_window() {
    let (server, start) = (Server::default(), Instant::now());
    server.publish(&with_many_pods(1));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 1").await;
    server.publish(&with_many_pods(2));
    pod.wait_for_revision(2).await;
    server.delete_secret(&names::head_name("web"));
    pod.wait_for_report("Orphaned 2").await;
    server.publish(&with_many_pods(2));
    pod.wait_for_report("Applied 2").await;
    let proposal = server.propose(&content(3));
    server.publish(&with_rollout(
        with_many_pods(2),
        &proposal,
        RolloutMode::Vote,
    ));
    pod.wait_for_report("Staged 3").await;
    assert!(start.elapsed().as_secs() < 10);
}
