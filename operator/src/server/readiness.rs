//! Metrics that tell whether each config is ready, and how many are for which reason.

use std::{collections::BTreeMap, fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeLabelSet, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_crds::DistributedConfig;
use quorate_judge::{Key, Reason};

/// A config's condition Ready.
#[derive(Clone, Debug)]
pub struct Readiness {
    config: Key,
    state: State,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, EncodeLabelSet)]
struct State {
    ready: String,
    reason: String,
}

impl Readiness {
    /// The condition of a config that the operator does not hold.
    #[must_use]
    pub fn withheld((config, reason): (Key, Reason)) -> Self {
        Self {
            config,
            state: State {
                ready: "False".to_owned(),
                reason: reason.to_string(),
            },
        }
    }

    /// Reads the condition from a config's status.
    #[must_use]
    pub fn of(config: &DistributedConfig) -> Self {
        let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
        let condition = conditions.find(|condition| condition.type_ == "Ready");
        let (ready, reason) = condition.map_or(("Unknown", "NotSeenYet"), |condition| {
            (&condition.status, &condition.reason)
        });
        Self {
            config: Key::of(config),
            state: State {
                ready: ready.to_owned(),
                reason: reason.to_owned(),
            },
        }
    }
}

/// The configs that exist. All are replaced together, so that none outlives its config.
#[derive(Clone, Debug, Default)]
pub struct Configs(Arc<Mutex<Vec<Readiness>>>);

impl Configs {
    /// Replaces the configs.
    pub fn set(&self, all: impl Iterator<Item = Readiness>) {
        *self.0.lock() = all.collect();
    }
}

impl Collector for Configs {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let configs = self.0.lock();
        let mut counts: BTreeMap<&State, i64> = BTreeMap::new();
        for config in configs.iter() {
            *counts.entry(&config.state).or_default() += 1;
        }
        let help = "DistributedConfigs, by status and reason of their condition Ready";
        let mut family = encoder.encode_descriptor("configs", help, None, MetricType::Gauge)?;
        for (state, count) in counts {
            ConstGauge::new(count).encode(family.encode_family(state)?)?;
        }
        let help = "1 if the DistributedConfig's condition Ready is True, else 0";
        let mut family =
            encoder.encode_descriptor("config_ready", help, None, MetricType::Gauge)?;
        for Readiness { config, state } in configs.iter() {
            let labels = [
                ("namespace", config.namespace.as_str()),
                ("name", config.name.as_str()),
                ("reason", state.reason.as_str()),
            ];
            let ready = i64::from(state.ready == "True");
            ConstGauge::new(ready).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::server::metrics::Metrics;
    use serde_json::{Value, json};

    fn config(status: &Value) -> DistributedConfig {
        serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"},
            "spec": {"layers": [], "files": []}, "status": status,
        }))
        .unwrap()
    }

    fn ready(status: &str, reason: &str) -> DistributedConfig {
        let at = "2026-01-01T00:00:00Z";
        config(&json!({"conditions": [
            {"type": "AccessGranted", "status": "True", "reason": "Granted", "message": "", "lastTransitionTime": at},
            {"type": "Ready", "status": status, "reason": reason, "message": "", "lastTransitionTime": at},
        ]}))
    }

    fn samples(metrics: &Metrics, name: &str) -> Vec<String> {
        let text = metrics.text();
        text.lines()
            .filter(|line| line.starts_with(&format!("quorate_operator_{name}{{")))
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn configs_are_counted_by_ready_status_and_reason() {
        let metrics = Metrics::default();
        let broken = ready("False", "SourceMissing");
        let all = [
            ready("True", "Published"),
            broken,
            ready("True", "Published"),
            config(&Value::Null),
        ];
        metrics.configs.set(all.iter().map(Readiness::of));
        assert_eq!(
            samples(&metrics, "configs"),
            [
                r#"quorate_operator_configs{ready="False",reason="SourceMissing"} 1"#,
                r#"quorate_operator_configs{ready="True",reason="Published"} 2"#,
                r#"quorate_operator_configs{ready="Unknown",reason="NotSeenYet"} 1"#,
            ]
        );
        metrics
            .configs
            .set([ready("True", "Published")].iter().map(Readiness::of));
        assert_eq!(
            samples(&metrics, "configs"),
            [r#"quorate_operator_configs{ready="True",reason="Published"} 1"#]
        );
    }

    #[test]
    fn an_alert_can_name_the_config_that_is_not_ready() {
        let metrics = Metrics::default();
        let mut broken = ready("False", "SourceMissing");
        broken.metadata.namespace = Some("shop".into());
        broken.metadata.name = Some("db".into());
        let all = [ready("True", "Published"), broken];
        metrics.configs.set(all.iter().map(Readiness::of));
        assert_eq!(
            samples(&metrics, "config_ready"),
            [
                r#"quorate_operator_config_ready{namespace="",name="web",reason="Published"} 1"#,
                r#"quorate_operator_config_ready{namespace="shop",name="db",reason="SourceMissing"} 0"#,
            ]
        );
    }
}
