//! Gauges that describe single objects. All are replaced together, so none outlives its object.

use std::{collections::BTreeMap, fmt, sync::Arc};

use parking_lot::Mutex;
use prometheus_client::{
    collector::Collector,
    encoding::{DescriptorEncoder, EncodeMetric},
    metrics::{MetricType, gauge::ConstGauge},
};
use quorate_crds::DistributedConfig;
use quorate_judge::Key;

/// The name and the help text of a gauge.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Metric(pub &'static str, pub &'static str);

/// A metric, its label `state` unless that is empty, and its value.
pub type Sample = (&'static Metric, &'static str, i64);

const CONFIG_PODS: &Metric = &Metric("config_pods", "Pods of the config, as in status.pods");
const ROLLOUT_PODS: &Metric = &Metric("rollout_pods", "Pods that try or vote on the candidate");

/// Returns the gauges of a config. One without pods has none.
#[must_use]
pub fn of_config(config: &DistributedConfig) -> Vec<Sample> {
    let mut samples = Vec::new();
    let Some(status) = &config.status else {
        return samples;
    };
    if let Some(pods) = status.pods.as_ref().filter(|pods| pods.desired > 0) {
        samples.extend([
            (CONFIG_PODS, "desired", pods.desired.into()),
            (CONFIG_PODS, "applied", pods.applied.into()),
            (CONFIG_PODS, "delivered", pods.delivered.into()),
            (CONFIG_PODS, "rejected", pods.rejected.into()),
            (CONFIG_PODS, "stale", pods.stale.into()),
            (CONFIG_PODS, "unhealthy", pods.unhealthy.into()),
        ]);
    }
    if let Some(candidate) = &status.candidate {
        samples.extend([
            (ROLLOUT_PODS, "asked", candidate.total.into()),
            (ROLLOUT_PODS, "accepted", candidate.accepted.into()),
            (ROLLOUT_PODS, "rejected", candidate.rejected.into()),
        ]);
    }
    samples
}

/// Objects with their samples. A key without a name stands for its namespace.
pub type Objects = Vec<(Key, Vec<Sample>)>;

/// The gauges of a set of objects.
#[derive(Clone, Debug, Default)]
pub struct Gauges(Arc<Mutex<Objects>>);

impl Gauges {
    /// Replaces the objects.
    pub fn set(&self, objects: Objects) {
        *self.0.lock() = objects;
    }
}

impl Collector for Gauges {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let objects = self.0.lock();
        let mut families: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key, samples) in objects.iter() {
            for &(metric, state, value) in samples {
                families
                    .entry(metric)
                    .or_default()
                    .push((key, state, value));
            }
        }
        for (Metric(name, help), series) in families {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for (key, state, value) in series {
                let mut labels = vec![
                    ("namespace", key.namespace.as_str()),
                    ("name", key.name.as_str()),
                    ("state", state),
                ];
                labels.retain(|(_, value)| !value.is_empty());
                ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}
