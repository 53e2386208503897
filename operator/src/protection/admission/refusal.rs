//! Reads what shows of a refusal, when a controller asks for a pod. Pure.

use quorate_injection::request::list;
use quorate_judge::observed::{COPY_INFIX, ObservedWorkload};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::store::refusals::Attempt;

/// What the copies have to do with a missing pod.
pub(super) enum Refusal {
    /// No pod was refused, or the cause is another one.
    Unrelated,
    /// The API server has named a copy.
    OfCopies,
    /// Only an experiment can tell.
    Unknown(Attempt),
}

impl Refusal {
    /// A ReplicaSet has the answer of the API server, though only as text.
    pub fn of_replica_set(set: &Value) -> Self {
        let is_failure = |condition: &&Value| {
            condition["reason"] == "FailedCreate" && condition["status"] == "True"
        };
        let failure = list(&set["status"]["conditions"]).iter().find(is_failure);
        match failure.and_then(|failure| failure["message"].as_str()) {
            Some(answer) if answer.contains("failed calling webhook") => Self::Unrelated,
            Some(answer) if answer.contains(COPY_INFIX) => Self::OfCopies,
            Some(answer) if answer.contains(" denied ") => Self::unknown(
                &json!([set["metadata"]["uid"], set["metadata"]["resourceVersion"]]),
                true,
            ),
            _ => Self::Unrelated,
        }
    }

    /// A StatefulSet's pod is known by its name, and a DaemonSet's by the affinity to its node.
    pub fn of_other(workload: &ObservedWorkload, pod: &Value) -> Self {
        let state = &workload.state;
        if !state.lacks_pods {
            return Self::Unrelated;
        }
        Self::unknown(
            &json!([
                state.uid,
                state.version,
                pod["metadata"]["name"],
                pod["spec"]["affinity"]
            ]),
            false,
        )
    }

    fn unknown(place: &Value, is_denied: bool) -> Self {
        let id = Sha256::digest(place.to_string()).into();
        Self::Unknown(Attempt { id, is_denied })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_policy_can_be_about_copies() {
        let of = |message: &str| {
            let failure = json!({"reason": "FailedCreate", "status": "True", "message": message});
            Refusal::of_replica_set(&json!({"status": {"conditions": [failure]}}))
        };
        assert!(matches!(
            of(r#"volume with secret.secretName="db.q-1f" is not allowed"#),
            Refusal::OfCopies
        ));
        assert!(matches!(
            of(r#"admission webhook "names" denied the request"#),
            Refusal::Unknown(_)
        ));
        for message in [
            r#"failed calling webhook "mesh": access denied by the proxy"#,
            r#"violates PodSecurity "restricted:latest""#,
            "exceeded quota: pods",
        ] {
            assert!(matches!(of(message), Refusal::Unrelated), "{message}");
        }
    }
}
