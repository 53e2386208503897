//! Writes the status of a pod as kubelet, the scheduler and the node controller do. Pure.

use serde_json::{Value, json};

use crate::{
    configs::manifests::SIDECAR,
    container::{Container, Exit, State},
    manifests::APP,
    time::{Time, text},
};

/// The status of a pod that kubelet has had since `placed_at`. `has_stopped` says that it was
/// deleted, and that its container will not start again.
pub fn of_container(
    container: &Container,
    image: &str,
    placed_at: Time,
    has_stopped: bool,
) -> Value {
    let waiting = |reason: &str| json!({"waiting": {"reason": reason}});
    let state = match container.state {
        State::Creating => waiting("ContainerCreating"),
        State::ConfigError => waiting("CreateContainerConfigError"),
        State::BackOff => waiting("CrashLoopBackOff"),
        State::Running(run) => json!({"running": {"startedAt": text(run.since)}}),
        State::Exited(exit) => terminated(exit),
    };
    let phase = match container.state {
        State::Exited(Exit { code: 0, .. }) if has_stopped => "Succeeded",
        _ if has_stopped => "Failed",
        _ if container.first_start.is_some() => "Running",
        _ => "Pending",
    };
    let unready = match phase {
        "Succeeded" => "PodCompleted",
        "Failed" => "PodFailed",
        _ => "ContainersNotReady",
    };
    let unready = (!container.is_ready).then_some(unready);
    json!({
        "phase": phase,
        "startTime": text(placed_at),
        "conditions": [
            condition("Initialized", None, placed_at),
            condition("Ready", unready, container.transition),
            condition("ContainersReady", unready, container.transition),
        ],
        "containerStatuses": [{
            "name": APP, "image": image, "imageID": "", "ready": container.is_ready,
            "started": container.run().is_some(), "restartCount": container.restarts,
            "state": state, "lastState": container.last_exit.map_or_else(|| json!({}), terminated),
        }],
    })
}

/// With a readiness gate that is not met, ready containers do not make the pod ready.
pub fn hold_at_gate(status: &mut Value, since: Time) {
    let conditions = status["conditions"].as_array_mut().into_iter().flatten();
    for ready in conditions.filter(|condition| condition["type"] == "Ready") {
        let reason = ready["reason"].as_str().unwrap_or("ReadinessGatesNotReady");
        *ready = condition("Ready", Some(reason), since);
    }
}

/// Adds a sidecar that has run since `since`. It is ready once it has written its first files.
pub fn add_sidecar(status: &mut Value, since: Time, has_files: bool) {
    status["initContainerStatuses"] = json!([{
        "name": SIDECAR, "image": SIDECAR, "imageID": "", "ready": has_files, "started": has_files,
        "restartCount": 0, "state": {"running": {"startedAt": text(since)}},
    }]);
}

pub fn unschedulable(since: Time) -> Value {
    json!({"conditions": [condition("PodScheduled", Some("Unschedulable"), since)]})
}

/// The node controller changes only `Ready`, and gives no reason.
pub fn on_lost_node(since: Time) -> Value {
    json!({"conditions": [{"type": "Ready", "status": "False", "lastTransitionTime": text(since)}]})
}

/// A condition is false if it has a reason.
fn condition(name: &str, reason: Option<&str>, since: Time) -> Value {
    let status = if reason.is_some() { "False" } else { "True" };
    json!({"type": name, "status": status, "reason": reason, "lastTransitionTime": text(since)})
}

fn terminated(exit: Exit) -> Value {
    let reason = if exit.code == 0 { "Completed" } else { "Error" };
    json!({"terminated": {"exitCode": exit.code, "reason": reason,
        "startedAt": text(exit.started_at), "finishedAt": text(exit.at)}})
}
