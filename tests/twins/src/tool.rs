//! A deploy tool that waits for a Deployment, as Helm 4 does. Pure.

use std::time::Duration;

use serde_json::Value;

use crate::{
    manifests::items,
    time::{Time, seconds},
};

/// It covers a progress deadline, and the slowest good rollout with its bake time.
pub const TIME_LIMIT: Duration = seconds(100);

/// One wait of the tool.
#[derive(Clone, Debug)]
pub struct Wait {
    pub began: Time,
    pub ended: Time,
    /// The image that the tool has applied.
    pub image: String,
    pub purpose: Purpose,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Purpose {
    Release {
        /// The number of the new settings, if the release has some.
        settings: Option<u32>,
        is_bad: bool,
        /// Whether the workload and its world were well before.
        is_undisturbed: bool,
    },
    Rollback,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Outcome {
    Succeeded,
    /// The Deployment had the reason `ProgressDeadlineExceeded`.
    Failed,
    TimedOut,
}

/// Returns the tool's answer to one look at a Deployment; `None` if it goes on waiting.
pub fn look(deployment: &Value) -> Option<Outcome> {
    let status = &deployment["status"];
    if status["observedGeneration"] != deployment["metadata"]["generation"] {
        return None;
    }
    let has_reason =
        |reason: &str| items(&status["conditions"]).any(|condition| condition["reason"] == reason);
    if has_reason("ProgressDeadlineExceeded") {
        return Some(Outcome::Failed);
    }
    let counts = ["replicas", "updatedReplicas", "availableReplicas"];
    let has_all = (counts.iter()).all(|count| status[count] == deployment["spec"]["replicas"]);
    (has_all && has_reason("NewReplicaSetAvailable")).then_some(Outcome::Succeeded)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_tool_answers_only_for_the_present_generation() {
        let answer = |observed: u8, replicas: u8, reason: &str| {
            look(
                &json!({"metadata": {"generation": 2}, "spec": {"replicas": 1}, "status": {
                "observedGeneration": observed, "replicas": replicas, "updatedReplicas": 1,
                "availableReplicas": 1, "conditions": [{"reason": reason}]}}),
            )
        };
        let (done, failed) = ("NewReplicaSetAvailable", "ProgressDeadlineExceeded");
        assert_eq!(answer(2, 1, done), Some(Outcome::Succeeded));
        assert_eq!(answer(2, 2, done), None);
        assert_eq!(answer(2, 1, failed), Some(Outcome::Failed));
        assert_eq!(answer(1, 1, failed), None);
    }
}
