//! Proves that a process has ended. Only its kubelet's report is a proof.
//!
//! A deleted pod object proves nothing: neither a forced deletion nor the pod garbage collector
//! knows whether the process still runs on an unreachable node.

use k8s_openapi::api::core::v1::{ContainerStatus, Node, Pod};
use quorate_coordination::Process;

/// Whether the pod's status, as its kubelet wrote it, proves that the process has ended.
#[must_use]
pub fn has_ended(process: &Process, pod: &Pod) -> bool {
    let Some(status) = pod
        .status
        .as_ref()
        .filter(|_| pod.metadata.uid.as_deref() == Some(&process.uid))
    else {
        return false;
    };
    let statuses = || {
        [&status.init_container_statuses, &status.container_statuses]
            .into_iter()
            .flatten()
            .flatten()
    };
    if statuses().any(|container| instance_terminated(process, container)) {
        return true;
    }
    // Kubelet starts no container in a pod of these phases. Others may set the phase too (garbage
    // collector, eviction), but not the state of containers.
    let terminal = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    // The collector's phase may stand beside the state of an instance that kubelet has replaced.
    let is_collected = (status.conditions.iter().flatten())
        .any(|condition| condition.reason.as_deref() == Some("DeletionByPodGC"));
    let containers = pod.spec.as_ref().map_or(0, |spec| spec.containers.len());
    let reported = status.container_statuses.as_ref().map_or(0, Vec::len);
    terminal && !is_collected && reported == containers && statuses().all(is_terminated)
}

fn is_terminated(container: &ContainerStatus) -> bool {
    let state = container.state.as_ref();
    // Without a container ID, no container was ever started, or its kubelet lost track of it.
    state
        .and_then(|state| state.terminated.as_ref())
        .is_some_and(|terminated| terminated.container_id.is_some())
}

/// Whether a terminated instance of the container is the one that ran the process. Its times prove
/// nothing, since the node's clock may have been set back.
fn instance_terminated(process: &Process, container: &ContainerStatus) -> bool {
    // Another container may have copied the id.
    let is_own = (process.container.as_ref()).is_none_or(|name| *name == container.name);
    is_own
        && [&container.state, &container.last_state]
            .into_iter()
            .filter_map(|state| state.as_ref()?.terminated.as_ref()?.message.as_ref())
            .any(|message| process.is_marked_in(message))
}

/// Whether the node's kubelet reports, so that the pod statuses it wrote are current.
#[must_use]
pub fn is_ready(node: &Node) -> bool {
    let conditions = node
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_ref());
    conditions
        .into_iter()
        .flatten()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    const OWN: &str = "0123456789abcdef0123";
    const OTHER: &str = "ffffffffffffffffffff";

    fn process(instance: Option<&str>) -> Process {
        Process {
            instance: instance.map(str::to_owned),
            ..Process::of_pod("p".into(), "u".into(), Some("app".into()))
        }
    }

    /// By its times, the instance ran whenever the process did, as after the clock was set back.
    fn terminated(instance: &str) -> Value {
        json!({"terminated": {
            "exitCode": 1, "containerID": "containerd://x",
            "startedAt": "1970-01-01T00:00:00Z", "finishedAt": "2999-01-01T00:00:00Z",
            "message": format!("OOMKilled: quorate-instance {instance}\nlast words"),
        }})
    }

    fn running() -> Value {
        json!({"running": {}})
    }

    fn pod(uid: &str, phase: &str, containers: &[(&str, Value, Value)]) -> Pod {
        let status = |(name, state, last): &(&str, Value, Value)| json!({"name": name, "image": "i", "imageID": "", "ready": false, "restartCount": 0, "state": state, "lastState": last});
        let spec: Vec<Value> = containers
            .iter()
            .map(|(name, ..)| json!({"name": name}))
            .collect();
        let statuses: Vec<Value> = containers.iter().map(status).collect();
        serde_json::from_value(json!({
            "metadata": {"name": "p", "uid": uid}, "spec": {"containers": spec},
            "status": {"phase": phase, "containerStatuses": statuses}
        }))
        .unwrap()
    }

    #[test]
    fn only_the_holders_own_container_instance_counts() {
        let none = || json!({});
        let one = |state, last| pod("u", "Running", &[("app", state, last)]);
        let waiting = || json!({"waiting": {"reason": "CrashLoopBackOff"}});
        for (what, state, last, ended) in [
            ("it runs", running(), none(), false),
            ("it ended", terminated(OWN), none(), true),
            ("it waits for a restart", waiting(), terminated(OWN), true),
            ("the next one runs", running(), terminated(OWN), true),
            ("an earlier one ended", running(), terminated(OTHER), false),
            (
                "it is not reported yet",
                waiting(),
                terminated(OTHER),
                false,
            ),
            ("one without an id ended", terminated(""), none(), false),
        ] {
            let pod = one(state, last);
            assert_eq!(has_ended(&process(Some(OWN)), &pod), ended, "{what}");
            for unknown in [None, Some(""), Some(&OWN[..16])] {
                assert!(!has_ended(&process(unknown), &pod), "{what}: {unknown:?}");
            }
        }
    }

    #[test]
    fn a_sibling_with_the_same_id_is_no_proof() {
        let containers = [
            ("app", running(), json!({})),
            ("job", terminated(OWN), json!({})),
        ];
        for (name, ended) in [(Some("app"), false), (Some("job"), true), (None, true)] {
            let mut process = process(Some(OWN));
            process.container = name.map(str::to_owned);
            assert_eq!(
                has_ended(&process, &pod("u", "Running", &containers)),
                ended,
                "{name:?}"
            );
        }
    }

    #[test]
    fn a_pod_has_ended_when_all_containers_have() {
        let terminal = |name| (name, terminated(OTHER), json!({}));
        let lives = |name| (name, running(), json!({}));
        let process = process(Some(OWN));
        assert!(has_ended(
            &process,
            &pod("u", "Failed", &[terminal("a"), terminal("b")])
        ));
        assert!(has_ended(
            &process,
            &pod("u", "Succeeded", &[terminal("a")])
        ));
        assert!(
            !has_ended(
                &process,
                &pod("u", "Running", &[terminal("a"), terminal("b")])
            ),
            "kubelet may start them again"
        );
        // The garbage collector sets only the phase.
        assert!(!has_ended(
            &process,
            &pod("u", "Failed", &[lives("a"), terminal("b")])
        ));
        assert!(
            !has_ended(&process, &pod("another", "Failed", &[terminal("a")])),
            "another pod of this name"
        );
    }

    #[test]
    fn a_phase_of_the_garbage_collector_is_no_proof() {
        let collected = |instance| {
            let mut pod = pod("u", "Failed", &[("app", terminated(instance), json!({}))]);
            let conditions = json!([{"type": "DisruptionTarget", "status": "True", "reason": "DeletionByPodGC"}]);
            pod.status.as_mut().unwrap().conditions = serde_json::from_value(conditions).unwrap();
            has_ended(&process(Some(OWN)), &pod)
        };
        assert!(!collected(OTHER) && collected(OWN));
    }

    #[test]
    fn a_node_is_ready_only_by_its_condition() {
        let node = |status: &str| {
            serde_json::from_value(json!({"metadata": {}, "status": {"conditions": [
                {"type": "Ready", "status": status, "lastHeartbeatTime": null, "lastTransitionTime": null}
            ]}}))
            .unwrap()
        };
        assert!(
            is_ready(&node("True")) && !is_ready(&node("Unknown")) && !is_ready(&node("False"))
        );
        assert!(!is_ready(&Node::default()));
    }
}
