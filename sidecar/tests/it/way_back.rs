//! A canary pod leaves a candidate that no operator confirms, even if its sidecar restarts while
//! the API server is down. These tests run in virtual time, in which the wall clock stands still.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf, time::Duration};

use jiff::Timestamp;
use quorate_crds::{CONFIRMATION_SECONDS, ContentRef, RolloutMode, head::Head, pod_id};
use tokio::time::{Instant, sleep};

use crate::support::test_env::{Fault, Pod, Server, content, with_rollout};

const LIMIT: Duration = Duration::from_secs(CONFIRMATION_SECONDS.unsigned_abs());

/// The head of revision 4 with a canary step for the pod, which was confirmed this long ago.
fn step(proposal: &ContentRef, age: Duration) -> Head {
    let mode = RolloutMode::CanaryPods {
        step: 0,
        pods: [pod_id("p")].into(),
    };
    let mut head = with_rollout(content(4), proposal, mode);
    head.rollout_state.health.confirmed_at = Some(Timestamp::now() - age);
    head
}

/// A pod that has gone from revision 4 to the candidate 5.
async fn canary(age_of_confirmation: Duration) -> (Server, Pod, ContentRef) {
    let server = Server::default();
    server.publish(&content(4));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 4").await;
    let proposal = server.propose(&content(5));
    server.publish(&step(&proposal, age_of_confirmation));
    pod.wait_for_report("Applied 5").await;
    (server, pod, proposal)
}

fn restart_in_an_outage(pod: Pod) -> Pod {
    pod.server.inject_faults(|_| Some(Fault::Status(503)));
    pod.restart()
}

/// Returns how long the pod takes to return to revision 4.
async fn time_of_return(pod: &Pod) -> Duration {
    let began = Instant::now();
    pod.wait_for_revision(4).await;
    began.elapsed()
}

fn saved(pod: &Pod) -> PathBuf {
    pod.directory.path().join("..store.web/..way-back")
}

#[tokio::test(start_paused = true)]
async fn a_restart_in_an_outage_keeps_the_way_back() {
    // The node's clock is an hour ahead of the operator's, which must not shorten the step.
    let (_, pod, _) = canary(Duration::from_secs(3600)).await;
    let pod = restart_in_an_outage(pod);
    let took = time_of_return(&pod).await;
    assert!(took > LIMIT / 2 && took <= LIMIT + LIMIT / 100, "{took:?}");
    pod.wait_until("the saved files are gone", || !saved(&pod).exists())
        .await;
}

#[tokio::test(start_paused = true)]
async fn a_restart_does_not_prolong_a_confirmation() {
    let server = Server::default();
    let proposal = server.propose(&content(5));
    // A new sidecar subtracts the age of its first confirmation, so a third of the time is left.
    server.publish(&step(&proposal, LIMIT * 2 / 3));
    let pod = Pod::web(&server, &[]);
    pod.wait_for_report("Applied 5").await;
    let pod = restart_in_an_outage(pod);
    let took = time_of_return(&pod).await;
    assert!(took < LIMIT / 2, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_pause_or_a_promotion_ends_the_way_back() {
    for is_paused in [true, false] {
        let (server, pod, proposal) = canary(Duration::ZERO).await;
        let mut paused = step(&proposal, Duration::ZERO);
        paused.rollout_state.rollout.as_mut().unwrap().paused = true;
        server.publish(&if is_paused { paused } else { content(5) });
        pod.read_again().await;
        assert!(!saved(&pod).exists());
        let pod = restart_in_an_outage(pod);
        sleep(LIMIT * 2).await;
        assert_eq!(pod.text(), "5");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_sidecar_may_read_the_way_back() {
    let (_, pod, _) = canary(Duration::ZERO).await;
    let mode = fs::metadata(saved(&pod)).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o400);
}

/// An earlier release leaves no such file. It also ignores one, which may then be out of date.
#[tokio::test(start_paused = true)]
async fn a_missing_or_old_way_back_changes_no_files() {
    for has_old_file in [false, true] {
        let (server, pod, _) = canary(Duration::ZERO).await;
        let old = fs::read(saved(&pod)).unwrap();
        server.publish(&content(6));
        pod.wait_for_report("Applied 6").await;
        if has_old_file {
            fs::write(saved(&pod), old).unwrap();
        }
        let pod = restart_in_an_outage(pod);
        sleep(LIMIT * 2).await;
        assert_eq!(pod.text(), "6");
        assert!(!saved(&pod).exists());
    }
}
