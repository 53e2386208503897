//! Ends that kubelet causes, and what a new operator makes of pods that it has not watched.

use quorate_judge::{decide::pods::Exposure, observed::Pod};
use serde_json::{Value, json};

use super::{SWITCH, healthy_then, is_blamed, listed, restarted, status, time, trial};
use crate::observe::pods::read_pod;

/// A pod that is listed once, at second 1100.
fn read(metadata: &Value, container: &Value, status: &Value) -> Option<Pod> {
    let spec = json!({"containers": [container]});
    let object = json!({"metadata": metadata, "spec": spec, "status": status});
    let mut pod = read_pod(&serde_json::from_value(object).unwrap(), &[], time(1100))?;
    pod.health.continue_from(None);
    Some(pod)
}

#[test]
fn only_an_eviction_for_the_pods_own_limits_counts() {
    for (message, counts) in [
        (
            "Usage of EmptyDir volume \"a\" exceeds the limit \"1Mi\". ",
            true,
        ),
        (
            "Pod ephemeral local storage usage exceeds the total limit of containers 1Mi. ",
            true,
        ),
        (
            "Container app exceeded its local ephemeral storage limit \"1Mi\". ",
            true,
        ),
        (
            "The node was low on resource: memory. Container app exceeds its limit. ",
            false,
        ),
        (
            "Pod was rejected: The node had condition: [DiskPressure]. ",
            false,
        ),
    ] {
        let mut ended = status(false, 1050);
        (ended["phase"], ended["reason"]) = ("Failed".into(), "Evicted".into());
        ended["message"] = message.into();
        let pod = read(&json!({"name": "a"}), &json!({"name": "app"}), &ended);
        let blame = pod.and_then(|pod| trial(&pod, &[]).judge().blame());
        assert_eq!(
            blame.is_some_and(|text| text.reason.contains("was evicted")),
            counts,
            "{message}"
        );
    }
}

#[test]
fn a_restart_for_a_resize_is_no_crash() {
    let (restarts, stays) = ("RestartContainer", "NotRequired");
    for (case, policy, resized_at, reason, blamed) in [
        ("a resize", restarts, 1048, "Error", false),
        ("a resize in place", stays, 1048, "Error", true),
        ("long after a resize", restarts, 900, "Error", true),
        ("a run after a resize", restarts, 5, "Error", true),
        ("a limit that is too low", restarts, 1048, "OOMKilled", true),
    ] {
        let writer = json!({"subresource": "resize", "time": time(resized_at)});
        let metadata = json!({"name": "a", "managedFields": [writer]});
        let container = json!({"name": "app", "resizePolicy": [{"restartPolicy": policy}]});
        let mut status = restarted(10, 1050, 137);
        status["containerStatuses"][0]["lastState"]["terminated"]["reason"] = reason.into();
        let pod = read(&metadata, &container, &status).unwrap();
        assert_eq!(is_blamed(&pod), blamed, "{case}");
    }
}

#[test]
fn an_orderly_exit_at_the_memory_limit_is_a_crash() {
    let mut killed = restarted(10, 1002, 0);
    killed["containerStatuses"][0]["lastState"]["terminated"]["reason"] = "OOMKilled".into();
    let pod = healthy_then([(1004, killed)]);
    let blame = trial(&pod, &[]).judge().blame().unwrap().reason;
    assert!(blame.contains("out of memory"), "{blame}");
}

#[test]
fn the_head_vouches_for_the_past_that_a_new_operator_has_missed() {
    let mut looping = restarted(1040, 1050, 1);
    looping["containerStatuses"][0]["restartCount"] = json!(4);
    for (well_at, blamed) in [(Some(SWITCH - 1), true), (Some(500), false), (None, false)] {
        let mut pod = listed([(1060, looping.clone())]);
        pod.health.well_at = well_at;
        assert_eq!(is_blamed(&pod), blamed, "{well_at:?}");
    }
}

#[test]
fn each_workload_counts_by_itself() {
    let of = |workload: &str, crashes: &[i64]| {
        let lists = crashes.iter().map(|end| (end + 2, restarted(10, *end, 1)));
        let mut pod = healthy_then(lists);
        pod.health.workload = workload.into();
        pod
    };
    let well = of("large", &[]);
    for (case, failing, is_grave) in [
        ("one stray crash", vec![of("small", &[1100])], false),
        (
            "a small one crashes twice",
            vec![of("small", &[1100, 1200])],
            true,
        ),
        ("one of nine does", vec![of("large", &[1100, 1200])], false),
        (
            "three of eleven crash once",
            vec![of("large", &[1100]); 3],
            true,
        ),
    ] {
        let mut trial = trial(&well, &[]);
        let pods = [&well; 8].into_iter().chain(&failing);
        trial.exposed = pods.map(|pod| Exposure { pod, since: SWITCH }).collect();
        assert_eq!(trial.judge().is_grave(), is_grave, "{case}");
    }
}

#[test]
fn a_pod_that_a_container_has_failed_has_crashed() {
    let disrupted = json!([{"type": "DisruptionTarget", "status": "True"}]);
    #[rustfmt::skip]
    let cases = [
        ("a failed container", "/status/phase", json!("Failed"), true),
        ("a deleted pod", "/metadata/deletionTimestamp", json!(time(1049)), false),
        ("a drained pod", "/status/conditions", disrupted, false),
        ("the pod of a Job", "/spec/restartPolicy", json!("Never"), false),
        ("a lost container", "/status/initContainerStatuses/0/state/terminated/reason", json!("ContainerStatusUnknown"), false),
        ("a pod that its node has refused", "/status/initContainerStatuses", json!([]), false),
    ];
    for (case, field, value, has_crashed) in cases {
        let end = |code, at| json!({"terminated": {"exitCode": code, "reason": "Error", "startedAt": time(1040), "finishedAt": time(at)}});
        let mut object = json!({
            "metadata": {"name": "a", "deletionTimestamp": null},
            "spec": {"restartPolicy": "Always", "containers": [{"name": "app"}],
                "initContainers": [{"name": "check", "restartPolicy": "Never"}, {"name": "proxy", "restartPolicy": "Always"}]},
            "status": {"phase": "Failed", "conditions": [], "initContainerStatuses": [
                {"name": "check", "state": end(3, 1050)}]},
        });
        if has_crashed {
            let statuses = object["status"]["initContainerStatuses"].as_array_mut();
            (statuses.unwrap()).push(json!({"name": "proxy", "state": end(143, 1052)}));
        }
        *object.pointer_mut(field).unwrap() = value;
        let pod = read_pod(&serde_json::from_value(object).unwrap(), &[], time(1100));
        let exits = pod.iter().flat_map(|pod| pod.health.ends());
        let exits: Vec<_> = exits.filter_map(|end| end.exit.as_ref()).collect();
        let exits: Vec<_> = exits
            .iter()
            .map(|exit| (&*exit.container, exit.code))
            .collect();
        assert_eq!(
            exits,
            Vec::from_iter(has_crashed.then_some(("check", 3))),
            "{case}"
        );
    }
}
