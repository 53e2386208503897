//! A pod's part in rollouts, with a fake API server. Tests without a check run in virtual time; a
//! check is a real program and takes real time.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf, time::Duration};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{
    ConfigReplica, ContentRef, Freshness, OnStale, RolloutMode, Span,
    head::{Bundle, Head},
    names, rank,
};
use tokio::time::sleep;

use crate::support::{
    program,
    test_env::{self, Fault, Pod, Server, content, with_rollout, with_text},
};

/// Chooses pods up to the rank of this pod, if they were created by then.
fn canary_of(proposal: &ContentRef, pod_uid: &str, created_before: i64) -> RolloutMode {
    let created_before = Timestamp::from_second(created_before).unwrap();
    RolloutMode::CanaryStep {
        step: 0,
        threshold: rank(&proposal.uid, pod_uid),
        created_before,
    }
}

/// Chooses no pods.
fn canary_of_nobody() -> RolloutMode {
    RolloutMode::CanaryStep {
        step: 0,
        threshold: 0,
        created_before: Timestamp::from_second(1_000).unwrap(),
    }
}

/// A head at revision 4, and a pod that runs it and was created at second 10.
async fn pod_at_revision_4(arguments: &[&str]) -> (Server, Pod) {
    let server = Server::default();
    server.set_time(10);
    server.publish(&content(4));
    let pod = Pod::web(&server, arguments);
    pod.wait_for_report("Applied 4").await;
    (server, pod)
}

/// A check that logs its revisions and rejects files that contain `bad`.
struct Check {
    directory: tempfile::TempDir,
}

impl Check {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let (path, log) = (directory.path().join("check"), directory.path().join("log"));
        let script = format!(
            "#!/bin/sh\necho $QUORATE_REVISION >>{}\n! grep -q bad $QUORATE_STAGED/f\n",
            log.display()
        );
        program::write(&path, &script);
        Self { directory }
    }

    /// A check that gives no answer above revision 4: it hangs or crashes.
    fn silent(ending: &str) -> Self {
        let check = Self::new();
        let log = check.directory.path().join("log");
        let script = format!(
            "#!/bin/sh\necho $QUORATE_REVISION >>{}\n[ $QUORATE_REVISION = 4 ] || {ending}\n",
            log.display()
        );
        program::write(check.path().as_ref(), &script);
        check
    }

    fn path(&self) -> String {
        self.directory.path().join("check").display().to_string()
    }

    /// Sets whether the check can be run.
    fn set_available(&self, available: bool) {
        let mode = if available { 0o755 } else { 0o644 };
        fs::set_permissions(self.path(), fs::Permissions::from_mode(mode)).unwrap();
    }

    fn checked(&self) -> String {
        let log = fs::read_to_string(self.directory.path().join("log")).unwrap_or_default();
        log.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

/// The number of sets in the store.
fn sets(pod: &Pod) -> usize {
    let names = fs::read_dir(pod.directory.path().join("..store.web")).unwrap();
    names
        .filter(|name| {
            name.as_ref()
                .unwrap()
                .file_name()
                .to_string_lossy()
                .starts_with("..r")
        })
        .count()
}

fn spec(server: &Server) -> quorate_crds::ConfigReplicaSpec {
    server.replica().unwrap().spec
}

#[tokio::test]
async fn a_vote_follows_a_check_and_keeps_the_files() {
    let check = Check::new();
    let (server, pod) = pod_at_revision_4(&["--check-exec", &check.path()]).await;
    let five = Head {
        lamport: 777,
        ..content(5)
    };
    let proposal = server.propose(&five);
    server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
    pod.wait_for_report("Staged 5").await;
    let vote = spec(&server);
    assert_eq!(
        (vote.proposal, vote.hash),
        (Some(proposal.uid.clone()), Some(proposal.hash.clone()))
    );
    assert_eq!((vote.running_revision, vote.message), (Some(4), None));
    assert!(vote.lamport > 777, "above the candidate's stamp");
    assert_eq!(pod.text(), "4");
    pod.read_again().await;
    assert_eq!(
        (server.writes(), check.checked().as_str()),
        (2, "4 5"),
        "neither reported nor checked again"
    );

    // The candidate becomes the head: the pod only switches to it.
    server.publish(&five);
    pod.wait_for_report("Applied 5").await;
    pod.read_again().await;
    assert_eq!(
        (
            pod.text().as_str(),
            check.checked().as_str(),
            server.writes()
        ),
        ("5", "4 5", 3)
    );
}

#[tokio::test]
async fn a_rejection_outlives_its_rollout() {
    let check = Check::new();
    let (server, pod) = pod_at_revision_4(&["--check-exec", &check.path()]).await;
    let proposal = server.propose(&with_text(5, "bad"));
    server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
    pod.wait_for_report("Rejected 5").await;
    let vote = spec(&server);
    assert_eq!(
        (vote.proposal, vote.running_revision),
        (Some(proposal.uid), Some(4))
    );
    assert!(vote.message.unwrap().contains("exit status: 1"));
    // The rollout is aborted.
    server.publish(&content(4));
    pod.read_again().await;
    assert_eq!(
        (
            pod.report().as_str(),
            server.writes(),
            check.checked().as_str()
        ),
        ("Rejected 5", 2, "4 5")
    );
    // The rejection also outlives a restart of the container.
    let pod = pod.restart();
    pod.read_again().await;
    assert_eq!((pod.report().as_str(), server.writes()), ("Rejected 5", 2));
    // Another proposal of the same content needs another vote.
    let again = server.propose(&with_text(6, "bad"));
    server.publish(&with_rollout(content(4), &again, RolloutMode::Vote));
    pod.wait_for_report("Rejected 6").await;
    assert_eq!(spec(&server).proposal, Some(again.uid));
    // A newer head replaces the rejection.
    server.publish(&content(7));
    pod.wait_for_report("Applied 7").await;
    assert_eq!(spec(&server).message, None);
}

#[tokio::test]
async fn a_rejected_head_is_checked_and_reported_once() {
    let check = Check::new();
    let (server, pod) = pod_at_revision_4(&["--check-exec", &check.path()]).await;
    let uid = server.publish(&with_text(5, "bad")).uid();
    pod.wait_for_report("Rejected 5").await;
    let report = spec(&server);
    assert_eq!((report.running_revision, report.proposal), (Some(4), uid));
    pod.read_again().await;
    assert_eq!(
        (pod.text().as_str(), check.checked().as_str(), sets(&pod)),
        ("4", "4 5", 1)
    );
    server.publish(&content(6));
    pod.wait_for_report("Applied 6").await;
    assert_eq!(server.writes(), 3);
}

#[tokio::test(start_paused = true)]
async fn a_candidate_other_than_the_named_one_is_ignored() {
    let wrong_uid = |proposal: &ContentRef| ContentRef {
        uid: "another".into(),
        ..proposal.clone()
    };
    let wrong_hash = |proposal: &ContentRef| ContentRef {
        hash: "another".into(),
        ..proposal.clone()
    };
    let wrong_revision = |proposal: &ContentRef| ContentRef {
        revision: 6,
        ..proposal.clone()
    };
    let wrong: [&dyn Fn(&ContentRef) -> ContentRef; 3] = [&wrong_uid, &wrong_hash, &wrong_revision];
    for wrong in wrong {
        let (server, pod) = pod_at_revision_4(&[]).await;
        let proposal = server.propose(&content(5));
        server.publish(&with_rollout(
            content(4),
            &wrong(&proposal),
            RolloutMode::Vote,
        ));
        pod.settle().await;
        assert_eq!(
            (pod.report().as_str(), server.writes(), pod.text().as_str()),
            ("Applied 4", 1, "4")
        );
        assert!(
            !pod.shared
                .metrics()
                .contains("errors_total{category=\"content\"} 0\n")
        );
        // The pod still watches the head, and votes when the head names the candidate.
        server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
        pod.wait_for_report("Staged 5").await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_candidate_does_not_block_the_head() {
    for fault in [
        Fault::Status(403),
        Fault::Status(404),
        Fault::Status(500),
        Fault::Ignored,
    ] {
        let (server, pod) = pod_at_revision_4(&[]).await;
        let proposal = server.propose(&content(5));
        server.inject_faults(move |call| (call == "get web.quorate-next").then_some(fault));
        server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
        pod.wait_until("some attempts", || {
            server.calls("get web.quorate-next") >= 4
        })
        .await;
        assert_eq!((pod.report().as_str(), server.writes()), ("Applied 4", 1));
        server.publish(&with_rollout(content(6), &proposal, RolloutMode::Vote));
        pod.wait_for_report("Applied 6").await;
        server.publish(&with_rollout(
            content(7),
            &server.propose(&content(8)),
            RolloutMode::Vote,
        ));
        server.clear_faults();
        pod.wait_for_report("Staged 8").await;
        assert_eq!(pod.text(), "7");
    }
}

#[tokio::test(start_paused = true)]
async fn a_write_error_is_not_a_vote() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    // A file has the name of a link.
    let mut five = content(5);
    let file = five.bundle.files["f"].clone();
    five.bundle.files.insert("g".into(), file);
    fs::write(pod.directory.path().join("web/g"), "mine").unwrap();
    let five = Head::next(None, 5, Bundle { ..five.bundle }, Timestamp::UNIX_EPOCH);
    let proposal = server.propose(&five);
    server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
    pod.wait_for_report("Stale 5").await;
    assert!(
        spec(&server)
            .message
            .unwrap()
            .contains("Quorate did not create it")
    );
    fs::remove_file(pod.directory.path().join("web/g")).unwrap();
    pod.wait_for_report("Staged 5").await;
    assert_eq!(pod.text(), "4");
}

#[tokio::test]
async fn an_unavailable_check_is_retried_without_a_vote() {
    let check = Check::new();
    let (server, pod) = pod_at_revision_4(&["--check-exec", &check.path()]).await;
    check.set_available(false);
    // An unavailable check delays a vote, a canary and the head's own content.
    let five = server.propose(&content(5));
    server.publish(&with_rollout(content(4), &five, RolloutMode::Vote));
    pod.wait_for_report("Stale 5").await;
    let report = spec(&server);
    let message = report.message.unwrap();
    assert_eq!(
        (report.running_revision, report.proposal.as_ref()),
        (Some(4), Some(&five.uid))
    );
    assert!(
        message.contains("not checked yet") && message.contains("Permission denied"),
        "{message}"
    );
    let (writes, sets_before) = (server.writes(), sets(&pod));
    pod.read_again().await;
    assert_eq!(
        (server.writes(), sets(&pod)),
        (writes, sets_before),
        "reported once, staged once"
    );
    check.set_available(true);
    pod.wait_for_report("Staged 5").await;
    assert_eq!(pod.text(), "4");

    check.set_available(false);
    let six = server.propose(&content(6));
    server.publish(&with_rollout(content(4), &six, canary_of(&six, "p", 10)));
    pod.wait_for_report("Stale 6").await;
    assert_eq!(
        (spec(&server).running_revision, pod.text().as_str()),
        (Some(4), "4")
    );
    check.set_available(true);
    pod.wait_for_report("Applied 6").await;
    pod.wait_for_revision(6).await;

    check.set_available(false);
    server.publish(&content(7));
    pod.wait_for_report("Stale 7").await;
    assert_eq!(
        (spec(&server).running_revision, pod.text().as_str()),
        (Some(6), "6")
    );
    check.set_available(true);
    pod.wait_for_report("Applied 7").await;
    assert_eq!(
        (pod.text().as_str(), check.checked().as_str()),
        ("7", "4 5 6 7")
    );
}

#[tokio::test]
async fn three_unanswered_checks_count_as_a_rejection() {
    for (ending, limit, reason) in [
        ("exec sleep 60", "3s", "did not end within 3 s"),
        ("kill -9 $$", "45s", "signal: 9"),
    ] {
        let check = Check::silent(ending);
        let (server, pod) =
            pod_at_revision_4(&["--check-exec", &check.path(), "--hook-timeout", limit]).await;
        let before = server.writes();
        let proposal = server.propose(&content(5));
        server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
        pod.wait_for_report("Rejected 5").await;
        let (message, writes) = (spec(&server).message.unwrap(), server.writes());
        assert!(
            message.contains(reason) && message.contains("3 times"),
            "{message}"
        );
        assert_eq!(pod.text(), "4");
        // On a busy machine, the short limit may end a check before it logs.
        let checked = check.checked();
        assert!(checked == "4 5 5 5" || limit == "3s", "{checked}");
        // The rejection is final.
        pod.read_again().await;
        assert_eq!(
            (check.checked(), server.writes(), sets(&pod)),
            (checked, writes, 1)
        );
        assert!(
            writes <= before + 3,
            "at most one report per attempt: {writes} after {before}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn staged_files_are_removed_after_the_rollout() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    let proposal = server.propose(&content(5));
    server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
    pod.wait_for_report("Staged 5").await;
    assert_eq!(sets(&pod), 2);
    // Another candidate replaces the first one, and is then aborted.
    let other = server.propose(&content(6));
    server.publish(&with_rollout(content(4), &other, RolloutMode::Vote));
    pod.wait_for_report("Staged 6").await;
    assert_eq!(sets(&pod), 2);
    server.publish(&content(4));
    pod.wait_for_report("Applied 4").await;
    assert_eq!(
        (sets(&pod), pod.text().as_str(), server.writes()),
        (1, "4", 4)
    );
}

#[tokio::test]
async fn a_canary_pod_keeps_the_promoted_candidate() {
    let (check, hook) = (Check::new(), Check::new());
    let (server, pod) =
        pod_at_revision_4(&["--check-exec", &check.path(), "--notify-exec", &hook.path()]).await;
    pod.wait_until("the first set is saved", || {
        pod.directory.path().join("..store.web/..notified").exists()
    })
    .await;
    let proposal = server.propose(&content(5));
    server.publish(&with_rollout(
        content(4),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    pod.wait_for_report("Applied 5").await;
    let report = spec(&server);
    assert_eq!(
        (report.running_revision, report.proposal),
        (Some(5), Some(proposal.uid.clone()))
    );
    // A restart before this is saved would run the hook again.
    pod.wait_until("the candidate's set is saved", || {
        fs::read_to_string(pod.directory.path().join("..store.web/..notified"))
            .is_ok_and(|saved| saved.contains(r#""revision":5"#))
    })
    .await;
    // After a restart, the pod keeps the candidate while it cannot know whether it is chosen.
    let name = ConfigReplica::name_for("web", "p");
    let read = format!("get {name}");
    let fails = read.clone();
    server.inject_faults(move |call| (call == fails).then_some(Fault::Status(500)));
    let pod = pod.restart();
    pod.read_again().await;
    assert_eq!(pod.text(), "5");
    server.clear_faults();
    let reads = server.calls(&read);
    pod.wait_until("the pod's ConfigReplica is read", || {
        server.calls(&read) > reads
    })
    .await;
    pod.read_again().await;
    // The promotion causes no switch, check, hook or report.
    let folder = || fs::read_link(pod.directory.path().join("web/..data")).unwrap();
    let (before, writes) = (folder(), server.writes());
    server.publish(&content(5));
    pod.read_again().await;
    assert_eq!(
        (pod.text().as_str(), folder(), server.writes()),
        ("5", before, writes)
    );
    assert_eq!(
        (check.checked().as_str(), hook.checked().as_str()),
        ("4 5", "4 5"),
        "the first call has tested the hook"
    );
}

#[tokio::test(start_paused = true)]
async fn an_aborted_canary_returns_to_the_head() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    let proposal = server.propose(&content(5));
    server.publish(&with_rollout(
        content(4),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    pod.wait_for_revision(5).await;
    pod.wait_for_report("Applied 5").await;
    server.publish(&content(4));
    server.delete_secret(&names::candidate_name("web"));
    pod.wait_for_revision(4).await;
    pod.wait_for_report("Applied 4").await;
    assert_eq!(
        (spec(&server).running_revision, server.writes()),
        (Some(4), 3)
    );
    // The next candidate cannot be read: the pod returns to the head's content.
    let next = server.propose(&content(6));
    server.publish(&with_rollout(content(4), &next, canary_of(&next, "p", 10)));
    pod.wait_for_revision(6).await;
    let gone = ContentRef {
        uid: "gone".into(),
        revision: 7,
        hash: "gone".into(),
    };
    server.publish(&with_rollout(content(4), &gone, canary_of(&gone, "p", 10)));
    pod.wait_for_revision(4).await;
    pod.wait_for_report("Applied 4").await;
}

#[tokio::test(start_paused = true)]
async fn a_vote_reads_from_the_cache_unless_that_lags() {
    for (lags, reads) in [(false, 1), (true, 2)] {
        let (server, pod) = pod_at_revision_4(&[]).await;
        let proposal = server.propose(&content(5));
        (*server).inject_faults(move |call| {
            let is_read = call.name == "get web.quorate-next";
            let fails = call.query.contains("resourceVersion=0") == lags;
            (is_read && fails).then_some(Fault::Status(404))
        });
        server.publish(&with_rollout(content(4), &proposal, RolloutMode::Vote));
        pod.wait_for_report("Staged 5").await;
        assert_eq!(server.calls("get web.quorate-next"), reads);
    }
}

#[tokio::test(start_paused = true)]
async fn pods_that_are_not_chosen_stay_on_the_head() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    let proposal = server.propose(&content(5));
    for ask in [canary_of_nobody(), canary_of(&proposal, "p", 9)] {
        server.publish(&with_rollout(content(4), &proposal, ask));
        pod.settle().await;
        assert_eq!(
            (pod.text().as_str(), pod.report().as_str(), server.writes()),
            ("4", "Applied 4", 1)
        );
    }
    assert_eq!(
        server.calls("get web.quorate-next"),
        0,
        "pods that are not chosen do not read it"
    );
    // The next step chooses the pod.
    server.publish(&with_rollout(
        content(4),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    pod.wait_for_revision(5).await;
}

#[tokio::test(start_paused = true)]
async fn a_pod_is_chosen_once_its_creation_is_known() {
    let server = Server::default();
    let proposal = server.propose(&content(5));
    // The head is read far less often than the creation time takes to arrive.
    server.publish(&with_rollout(
        content(4),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    server.inject_faults(|call| call.starts_with("post").then_some(Fault::Status(500)));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_revision(4).await;
    let lists = server.calls("list");
    server.clear_faults();
    pod.wait_for_revision(5).await;
    assert_eq!(server.calls("list"), lists + 1);
}

#[tokio::test]
async fn a_canary_pod_that_rejects_stays_on_the_head() {
    let check = Check::new();
    let (server, pod) = pod_at_revision_4(&["--check-exec", &check.path()]).await;
    let proposal = server.propose(&with_text(5, "bad"));
    server.publish(&with_rollout(
        content(4),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    pod.wait_for_report("Rejected 5").await;
    assert_eq!(
        (spec(&server).running_revision, pod.text().as_str()),
        (Some(4), "4")
    );
    pod.read_again().await;
    assert_eq!((check.checked().as_str(), server.writes()), ("4 5", 2));
    // The candidate is promoted all the same. The pod still rejects it, now as the head's content.
    let uid = server.publish(&with_text(5, "bad")).uid();
    pod.wait_until("a report about the head", || spec(&server).proposal == uid)
        .await;
    assert_eq!(
        (
            pod.report().as_str(),
            pod.text().as_str(),
            check.checked().as_str()
        ),
        ("Rejected 5", "4", "4 5")
    );
}

#[tokio::test(start_paused = true)]
async fn a_replayed_head_does_not_end_a_canary() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    let old = content(4).to_head_secret(&test_env::config());
    server.publish(&content(5));
    pod.wait_for_revision(5).await;
    let proposal = server.propose(&content(6));
    server.publish(&with_rollout(
        content(5),
        &proposal,
        canary_of(&proposal, "p", 10),
    ));
    pod.wait_for_revision(6).await;
    // A stale API server replays revision 4, which the quorum read corrects.
    let lists = server.calls("list");
    server.replay(&old);
    pod.wait_until("a consistent read", || server.calls("list") > lists)
        .await;
    for _ in 0..100 {
        sleep(Duration::from_millis(50)).await;
        assert_eq!(pod.text(), "6");
    }
    // Revisions are compared with the head's, not the candidate's: 5 after candidate 6 is no step
    // back.
    server.publish(&Head {
        lamport: 1,
        ..content(5)
    });
    pod.wait_for_revision(5).await;
}

#[tokio::test(start_paused = true)]
async fn the_directory_has_no_leftovers() {
    let (server, pod) = pod_at_revision_4(&[]).await;
    // This freshness is saved beside the files, since it is not the default.
    let freshness = Freshness {
        max_age: Span::of_seconds(60),
        on_stale: OnStale::Keep,
    };
    server.publish(&Head {
        freshness,
        ..content(5)
    });
    pod.wait_for_revision(5).await;
    pod.settle().await;
    let names = |folder: &str| {
        let mut names: Vec<PathBuf> = fs::read_dir(pod.directory.path().join(folder))
            .unwrap()
            .map(|entry| PathBuf::from(entry.unwrap().file_name()))
            .filter(|name| !name.to_string_lossy().starts_with("..r5."))
            .collect();
        names.sort();
        names
    };
    assert_eq!(names("web"), ["..data", "f"].map(PathBuf::from));
    assert_eq!(
        names("..store.web"),
        ["..data", "..freshness", "f"].map(PathBuf::from)
    );
}
