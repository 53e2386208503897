//! Finds the pods that mount a config's head as a plain volume.

use serde::Deserialize;

use super::health::Container;

/// The part of a pod's spec that is read.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodSpec {
    /// The node of the pod.
    pub node_name: Option<String>,
    pub(super) service_account_name: Option<String>,
    pub(super) restart_policy: Option<String>,
    pub(super) termination_grace_period_seconds: Option<i64>,
    #[serde(default)]
    pub(super) containers: Vec<Container>,
    #[serde(default)]
    pub(super) init_containers: Vec<Container>,
    #[serde(default)]
    pub(super) readiness_gates: Vec<serde::de::IgnoredAny>,
    #[serde(default)]
    volumes: Vec<Volume>,
}

#[derive(Clone, Debug, Deserialize)]
struct Volume {
    secret: Option<SecretVolume>,
    projected: Option<Projected>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct SecretVolume {
    secret_name: Option<String>,
}

#[derive(Clone, Debug, Deserialize)]
struct Projected {
    #[serde(default)]
    sources: Vec<Source>,
}

#[derive(Clone, Debug, Deserialize)]
struct Source {
    secret: Option<SecretSource>,
}

#[derive(Clone, Debug, Deserialize)]
struct SecretSource {
    name: Option<String>,
}

impl PodSpec {
    /// Whether a volume mounts the Secret.
    #[must_use]
    pub fn mount(&self, secret: &str) -> bool {
        self.volumes.iter().any(|volume| {
            let plain = volume
                .secret
                .iter()
                .filter_map(|volume| volume.secret_name.as_deref());
            let projected = volume.projected.iter().flat_map(|volume| &volume.sources);
            plain
                .chain(projected.filter_map(|source| source.secret.as_ref()?.name.as_deref()))
                .any(|name| name == secret)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn heads_are_found_in_plain_and_projected_volumes() {
        let volumes = |value| serde_json::from_value::<PodSpec>(json!({"volumes": value})).unwrap();
        let plain = volumes(
            json!([{"name": "a", "emptyDir": {}}, {"name": "b", "secret": {"secretName": "web.quorate"}}]),
        );
        assert!(plain.mount("web.quorate") && !plain.mount("db.quorate"));
        let sources =
            json!([{"configMap": {"name": "web.quorate"}}, {"secret": {"name": "db.quorate"}}]);
        let projected = volumes(json!([{"name": "a", "projected": {"sources": sources}}]));
        assert!(projected.mount("db.quorate") && !projected.mount("web.quorate"));
        assert!(
            !serde_json::from_value::<PodSpec>(json!({}))
                .unwrap()
                .mount("web.quorate")
        );
    }
}
