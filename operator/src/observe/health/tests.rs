//! From the statuses that kubelet writes to blame. The pod gets the revision at second 1000.

mod ends;
mod starts;

use jiff::Timestamp;
use quorate_crds::IntOrPercent;
use quorate_judge::{
    decide::{
        facts::Window,
        pods::{Exposure, OldSide, Starts, Trial, old_side::troubled_until},
    },
    observed::Pod,
};
use serde_json::{Value, json};

use crate::observe::pods::living_pod;

const SWITCH: i64 = 1000;

fn time(second: i64) -> Timestamp {
    Timestamp::from_second(second).unwrap()
}

fn status(is_ready: bool, since: i64) -> Value {
    let ready = if is_ready { "True" } else { "False" };
    let conditions = ["Ready", "ContainersReady"]
        .map(|type_| json!({"type": type_, "status": ready, "lastTransitionTime": time(since)}));
    let container = json!({"name": "app", "state": {"running": {"startedAt": time(10)}}});
    json!({"conditions": conditions, "containerStatuses": [container]})
}

/// Ready again after a run from `start` to `end`. The count of restarts has fallen to 0.
fn restarted(start: i64, end: i64, code: i32) -> Value {
    let mut status = status(true, end + 1);
    let run = json!({"startedAt": time(start), "finishedAt": time(end), "exitCode": code});
    status["containerStatuses"][0]["lastState"]["terminated"] = run;
    status["containerStatuses"][0]["state"]["running"]["startedAt"] = json!(time(end));
    status
}

/// The pod after lists at these times.
fn listed(lists: impl IntoIterator<Item = (i64, Value)>) -> Pod {
    let spec = json!({"containers": [{"name": "app", "readinessProbe": {}}], "initContainers": [
        {"name": "quorate-sidecar", "livenessProbe": {"periodSeconds": 99}},
    ]});
    listed_with(&spec, lists)
}

fn listed_with(spec: &Value, lists: impl IntoIterator<Item = (i64, Value)>) -> Pod {
    let last = lists
        .into_iter()
        .fold(None, |before: Option<Pod>, (at, status)| {
            let object = json!({"metadata": {"name": "a"}, "spec": spec, "status": status});
            let mut pod = living_pod(&serde_json::from_value(object).unwrap(), &[], time(at))?;
            pod.health.switched_at = Some(if at < SWITCH { 5 } else { SWITCH });
            pod.health
                .continue_from(before.as_ref().map(|pod| &pod.health));
            Some(pod)
        });
    last.unwrap()
}

fn healthy_then(lists: impl IntoIterator<Item = (i64, Value)>) -> Pod {
    listed([(990, status(true, 20))].into_iter().chain(lists))
}

fn trial<'a>(pod: &'a Pod, others: &[&'a Pod]) -> Trial<'a> {
    Trial {
        exposed: vec![Exposure { pod, since: SWITCH }],
        has_old_pods: !others.is_empty(),
        judged_until: None,
        window: Window::Until(2000),
        forgiven_until: None,
        bake: 30,
        allowed: 0,
        allowed_each: IntOrPercent::Percent(100),
        starts: Starts::default(),
        old_side: OldSide {
            troubled_until: troubled_until(others, SWITCH, false),
            ..OldSide::default()
        },
        is_protected: false,
    }
}

fn is_blamed(pod: &Pod) -> bool {
    trial(pod, &[]).judge().blame().is_some()
}

#[test]
fn only_crashes_within_the_window_are_blamed() {
    for (end, code, blamed) in [
        (999, 1, false),
        (1000, 1, true),
        (1002, 0, false),
        (1030, 0, false),
        (1030, 143, true),
        (1999, 137, true),
        (2000, 137, false),
    ] {
        let pod = healthy_then([(end + 2, restarted(10, end, code))]);
        assert_eq!(is_blamed(&pod), blamed, "code {code} at {end}");
    }
}

#[test]
fn the_back_off_of_one_change_does_not_fail_the_next() {
    let mut backing_off = restarted(998, 999, 2);
    backing_off["conditions"] = status(false, SWITCH)["conditions"].take();
    for (first_change, blamed) in [(Some(997), false), (None, true)] {
        let mut pod = healthy_then([(1001, backing_off.clone()), (1025, backing_off.clone())]);
        (pod.health.unproven_since, pod.health.forgotten_until) = (first_change, 1002);
        assert_eq!(is_blamed(&pod), blamed, "{first_change:?}");
    }
}

#[test]
fn a_second_change_does_not_excuse_the_first() {
    let hung = |until| {
        listed([
            (990, status(true, 20)),
            (999, status(false, 997)),
            (until, status(false, 997)),
        ])
    };
    let crashed = |start, end| {
        let mut down = restarted(start, end, 2);
        down["conditions"] = status(false, 997)["conditions"].take();
        down
    };
    let after_crash = |next| healthy_then([(999, crashed(10, 997)), (1060, next)]);
    for (case, mut pod, first_change, blamed) in [
        ("stays down", hung(1060), Some(995), true),
        ("may still recover", hung(1010), Some(995), false),
        ("was down before both", hung(1060), Some(999), false),
        ("had no change before", hung(1060), None, false),
        (
            "crashes again",
            after_crash(crashed(1010, 1011)),
            Some(995),
            true,
        ),
        (
            "has yet to restart",
            after_crash(crashed(10, 997)),
            Some(995),
            false,
        ),
    ] {
        pod.health.unproven_since = first_change;
        assert_eq!(is_blamed(&pod), blamed, "{case}");
    }
}

#[test]
fn an_end_with_code_0_is_a_crash_only_without_work() {
    let liveness = json!({"containers": [{"name": "app", "livenessProbe": {}}]});
    let plain = json!({"containers": [{"name": "app"}]});
    for (case, spec, start, end, blamed) in [
        ("after work", &plain, 10, 1030, false),
        ("at once", &plain, 1025, 1030, true),
        (
            "when its probe fails on the files",
            &liveness,
            10,
            1030,
            true,
        ),
        (
            "when its probe fails after a start",
            &liveness,
            1100,
            1130,
            true,
        ),
        ("sooner than its probe would", &liveness, 1100, 1115, false),
        ("later than its probe would", &liveness, 1100, 1145, false),
    ] {
        let lists = [(990, status(true, 20)), (end + 2, restarted(start, end, 0))];
        assert_eq!(is_blamed(&listed_with(spec, lists)), blamed, "{case}");
    }
}

#[test]
fn readiness_may_be_lost_once_and_briefly() {
    let down_until = |at| healthy_then([1005, at].map(|at| (at, status(false, 1005))));
    assert!(!is_blamed(&down_until(1019)) && is_blamed(&down_until(1020)));
    let blips = [1005, 1015].map(|at| (at, status(true, at)));
    assert!(!is_blamed(&healthy_then(blips[..1].to_vec())) && is_blamed(&healthy_then(blips)));
}

#[test]
fn lost_nodes_and_new_pods_blame_nothing() {
    let mut lost = status(true, 20);
    lost["conditions"][0] = status(false, 1005)["conditions"][0].take();
    let mut rebooted = restarted(10, 1005, 255);
    rebooted["containerStatuses"][0]["lastState"]["terminated"]["reason"] = "Unknown".into();
    for status in [lost, rebooted] {
        assert!(!is_blamed(&healthy_then(
            [1010, 1500].map(|at| (at, status.clone()))
        )));
    }
    let pending = json!({"phase": "Pending", "conditions": status(false, 1005)["conditions"]});
    assert!(!is_blamed(&listed([(1500, pending)])));
    let new = listed([(1010, restarted(1002, 1005, 1))]);
    assert!(!is_blamed(&new) && trial(&new, &[]).judge().obstacle().is_some());
}

#[test]
fn a_failing_readiness_gate_counts() {
    let mut gated = status(true, 20);
    gated["conditions"][0] = status(false, 1005)["conditions"][0].take();
    gated["conditions"][0]["reason"] = "ReadinessGatesNotReady".into();
    let spec = json!({"containers": [{"name": "app"}], "readinessGates": [{"conditionType": "x"}]});
    let lists = [
        (990, status(true, 20)),
        (1006, gated.clone()),
        (1030, gated),
    ];
    assert!(is_blamed(&listed_with(&spec, lists)));
}

#[test]
fn only_an_init_container_that_always_restarts_must_keep_running() {
    for (policy, crashed) in [("Never", false), ("OnFailure", false), ("Always", true)] {
        let init = json!({"name": "prepare", "restartPolicy": policy});
        let spec = json!({"containers": [{"name": "app"}], "initContainers": [init]});
        let mut status = status(true, 1004);
        status["initContainerStatuses"] = json!([{"name": "prepare", "state": {"terminated": {
            "startedAt": time(1001), "finishedAt": time(1002), "exitCode": 0,
        }}}]);
        let pod = listed_with(&spec, [(1005, status)]);
        assert_eq!(pod.health.incidents.len(), usize::from(crashed), "{policy}");
    }
}

#[test]
fn a_long_crash_loop_keeps_its_baseline() {
    for (first, blamed) in [(995, false), (1005, true)] {
        let crashes = (first..1900)
            .step_by(20)
            .map(|end| (end + 2, restarted(end - 20, end, 1)));
        let pod = healthy_then(crashes);
        assert_eq!((is_blamed(&pod), pod.health.incidents.len()), (blamed, 8));
    }
}

#[test]
fn failures_may_be_shared_or_tolerated() {
    let crashed = |end| healthy_then([end + 2, end + 5].map(|at| (at, restarted(10, end, 1))));
    let (canary, earlier, well) = (crashed(1100), crashed(1010), healthy_then([]));
    for (others, is_shared) in [
        (vec![&canary, &well], true),
        (vec![&canary, &well, &well], false),
        (vec![&earlier], false),
    ] {
        let finding = trial(&canary, &others).judge();
        assert_eq!(
            (
                finding.shared_failure().is_some(),
                finding.blame().is_none()
            ),
            (is_shared, is_shared)
        );
    }
    let mut tolerant = Trial {
        allowed: 1,
        ..trial(&canary, &[])
    };
    assert!(tolerant.judge().blame().is_none() && tolerant.judge().obstacle().is_some());
    tolerant.exposed.push(Exposure {
        pod: &well,
        since: SWITCH,
    });
    assert_eq!(tolerant.judge().obstacle(), None);
}

#[test]
fn a_default_probe_needs_33_seconds() {
    assert_eq!(trial(&healthy_then([]), &[]).exposed[0].notice(), 33);
}
