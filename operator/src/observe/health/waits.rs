//! Reads why a pod has yet to start. Pure.
//!
//! Kubelet's messages are left out, because those of a container runtime may quote variables.

use quorate_judge::observed::health::{Awaited, Waits};

use super::{PodSpec, PodStatus};

/// The reasons that only say that a container has yet to get its turn, or to start again.
const NO_CAUSE: [&str; 2] = ["PodInitializing", "CrashLoopBackOff"];

pub(super) fn read(spec: &PodSpec, status: &PodStatus) -> Option<Box<Waits>> {
    let placement = status.condition("PodScheduled");
    if let Some(refusal) = placement.filter(|placed| placed.status == "False") {
        let reason = refusal.reason.as_deref().unwrap_or("Unschedulable");
        // The scheduler goes on about preemption.
        let mut sentences = refusal.message.iter().flat_map(|text| text.split(". "));
        let detail = (sentences.next()).map(|why| format!(" ({:.160})", why.trim_end_matches('.')));
        return Some(Box::new(Waits {
            what: Awaited::Other,
            reason: format!("{reason:.64}{}", detail.unwrap_or_default()),
        }));
    }
    let mut containers = (status.init_container_statuses.iter()).chain(&status.container_statuses);
    let (name, reason) = containers.find_map(|container| {
        let reason = container.state.waiting.as_ref()?.reason.as_deref()?;
        let has_crashed = container.ends().next().is_some() && !reason.contains("Image");
        (!NO_CAUSE.contains(&reason) && !has_crashed).then_some((&container.name, reason))
    })?;
    let mut specs = spec.init_containers.iter().chain(&spec.containers);
    let image = specs.find(|container| container.name == *name);
    let (what, detail) = match (reason, image) {
        ("ContainerCreating", _) => (Awaited::Creation, String::new()),
        (_, Some(container)) if reason.contains("Image") => {
            (Awaited::Image, format!(" (image {:.200})", container.image))
        }
        _ => (Awaited::Other, String::new()),
    };
    Some(Box::new(Waits {
        what,
        reason: format!("{reason:.64}{detail}"),
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn reason(status: Value) -> Option<(Awaited, String)> {
        let spec = json!({"containers": [{"name": "app", "image": "web:typo"}]});
        let waits = read(&from_value(spec).unwrap(), &from_value(status).unwrap())?;
        Some((waits.what, waits.reason))
    }

    #[test]
    fn a_waiting_pod_has_kubelets_reason_and_never_its_message() {
        let waiting = |reason: &str| {
            let state = json!({"waiting": {"reason": reason, "message": "PASSWORD=hunter2"}});
            json!({"containerStatuses": [{"name": "app", "state": state}]})
        };
        let message = "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes";
        let unplaced = json!({"conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}]});
        #[rustfmt::skip]
        let cases = [
            (waiting("ImagePullBackOff"), Some((Awaited::Image, "ImagePullBackOff (image web:typo)"))),
            (waiting("ErrImageNeverPull"), Some((Awaited::Image, "ErrImageNeverPull (image web:typo)"))),
            (waiting("InvalidImageName"), Some((Awaited::Image, "InvalidImageName (image web:typo)"))),
            (waiting("CreateContainerError"), Some((Awaited::Other, "CreateContainerError"))),
            (waiting("ContainerCreating"), Some((Awaited::Creation, "ContainerCreating"))),
            (waiting("CrashLoopBackOff"), None),
            (unplaced, Some((Awaited::Other, "Unschedulable (0/3 nodes are available: 3 Insufficient cpu)"))),
            (json!({}), None),
        ];
        for (status, expected) in cases {
            let expected = expected.map(|(what, reason)| (what, reason.to_owned()));
            assert_eq!(reason(status), expected);
        }
    }
}
