//! Pods that were created with their content, at second 1000, after others that started in 2 s.

use quorate_crds::StartUp;
use quorate_judge::{
    decide::{
        facts::Window,
        pods::{Finding, Starts, Trial},
    },
    observed::{Pod, health::Recheck},
};
use serde_json::{Value, json};

use super::{SWITCH, listed_with, restarted, status, time, trial};

fn pinned(container: &Value, lists: impl IntoIterator<Item = (i64, Value)>) -> Pod {
    let mut pod = listed_with(&json!({"containers": [container]}), lists);
    pod.health.origin = Some(Box::default());
    pod
}

fn app() -> Value {
    json!({"name": "app", "readinessProbe": {}})
}

fn judge(pod: &Pod, crashes: i32) -> Finding<'_> {
    let starts = Starts {
        usual: Some(StartUp {
            seconds: 2,
            crashes,
        }),
        deadline: 600,
        window: Window::Open,
        are_surplus: true,
        have_nothing_to_recover: false,
        forgives: false,
    };
    let trial = trial(pod, &[]);
    Trial { starts, ..trial }.judge()
}

/// Not ready since its creation, with a container in this state.
fn starting(state: Value) -> Value {
    let mut status = status(false, SWITCH);
    status["containerStatuses"][0]["state"] = state;
    status
}

fn running(since: i64) -> Value {
    starting(json!({"running": {"startedAt": time(since)}}))
}

/// Down after this many failed starts.
fn crashed(times: i32) -> Value {
    let at = time(SWITCH + i64::from(times));
    let mut status = starting(json!({"terminated": {
        "startedAt": at, "finishedAt": at, "exitCode": 1,
    }}));
    status["containerStatuses"][0]["restartCount"] = json!(times - 1);
    status
}

#[test]
fn time_counts_only_while_a_container_runs() {
    let pulling = starting(json!({"waiting": {"reason": "ImagePullBackOff"}}));
    let unscheduled = json!({"phase": "Pending", "conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"},
    ]});
    for waiting in [pulling, unscheduled] {
        let blame_at = |at: i64| {
            let lists = [1001, 1500].map(|at| (at, waiting.clone()));
            let runs = [1501, at].map(|at| (at, running(1501)));
            let runs = runs.into_iter().filter(|_| at > 1500);
            judge(&pinned(&app(), lists.into_iter().chain(runs)), 0).blame()
        };
        assert_eq!((blame_at(1500), blame_at(1540)), (None, None));
        assert!(
            blame_at(1541)
                .unwrap()
                .reason
                .contains("did not become ready within 40 s")
        );
    }
}

#[test]
fn a_startup_probe_gets_all_its_time() {
    let slow = json!({"name": "app", "startupProbe": {"failureThreshold": 30}});
    for (at, blamed) in [(1300, false), (1303, true)] {
        let pod = pinned(&slow, [1001, at].map(|at| (at, running(1001))));
        assert_eq!(judge(&pod, 0).blame().is_some(), blamed, "at {at}");
    }
}

#[test]
fn a_start_fails_with_two_more_crashes_than_usual() {
    for (times, usual, blamed) in [(1, 0, false), (2, 0, true), (2, 1, false), (3, 1, true)] {
        let pod = pinned(&app(), [(1010, crashed(times))]);
        let finding = judge(&pod, usual);
        assert_eq!(
            (finding.blame().is_some(), finding.cannot_start()),
            (blamed, blamed),
            "{times} crashes after {usual}"
        );
    }
}

#[test]
fn one_stray_crash_fails_a_bake_but_is_not_grave() {
    let crash = |count: i32, end: i64| {
        let mut status = restarted(end - 20, end, 1);
        status["containerStatuses"][0]["restartCount"] = json!(count);
        (end + 2, status)
    };
    let lists = [(1005, status(true, 1003)), crash(1, 1100), crash(2, 1120)];
    for (count, is_grave) in [(2, false), (3, true)] {
        let pod = pinned(&app(), lists[..count].to_vec());
        let finding = judge(&pod, 0);
        assert!(finding.blame().is_some());
        assert_eq!(finding.is_grave(), is_grave);
    }
}

#[test]
fn a_started_pod_fails_by_a_gate_that_keeps_failing() {
    let ready = || {
        let mut ready = status(true, SWITCH + 1);
        let state = json!({"running": {"startedAt": time(SWITCH + 1)}});
        ready["containerStatuses"][0]["state"] = state;
        ready
    };
    let lists = [(SWITCH + 2, ready()), (SWITCH + 20, ready())];
    let mut pod = listed_with(&json!({"containers": [app()]}), lists);
    let usual = Some(StartUp {
        seconds: 2,
        crashes: 0,
    });
    for (failing_since, usual, is_blamed) in [
        (Some(SWITCH + 5), usual, true),
        (Some(SWITCH + 15), usual, false),
        (None, usual, false),
        // No pod has started with these images before.
        (Some(SWITCH + 5), None, false),
    ] {
        let at = SWITCH + 20;
        (pod.health.recheck, pod.health.usual) = (Some(Recheck { at, failing_since }), usual);
        let blame = judge(&pod, 0).blame();
        assert_eq!(blame.is_some(), is_blamed, "{failing_since:?}: {blame:?}");
    }
}
