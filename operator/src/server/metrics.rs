//! The operator's Prometheus metrics.

use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge, histogram::Histogram},
    registry::{Registry, Unit},
};

use quorate_telemetry::{Category, Errors};
use tokio::sync::Notify;

use super::{gauges::Gauges, readiness, sources::Sources, workloads::Workloads};

/// The buckets for durations, in seconds: from a millisecond to a minute.
const DURATION_BUCKETS: [f64; 14] = [
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1.0, 5.0, 10.0, 30.0, 60.0,
];

/// The outcomes of rollouts.
const OUTCOMES: [&str; 3] = ["accepted", "rolled_back", "superseded"];

/// The label of a rollout or a restart.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OutcomeLabel {
    outcome: &'static str,
}

/// The operator's metrics.
pub struct Metrics {
    registry: Registry,
    /// The time from the watch event of a change until the head with the change is written.
    pub propagation: Histogram,
    /// The duration of a run.
    pub reconcile: Histogram,
    /// The revisions that were published.
    pub publications: Counter,
    /// The pods that were annotated so that kubelet updates their volumes.
    pub volume_refreshes: Counter,
    /// The configs that are due and wait for a run.
    pub queue_depth: Gauge,
    /// The configs, each with its condition Ready.
    pub configs: readiness::Configs,
    /// The pods of each config and of each rollout.
    pub pods: Gauges,
    /// The sources that wait, and the certificates.
    pub sources: Sources,
    /// The state of each protected workload.
    pub workloads: Workloads,
    /// The locks, counters and queues.
    pub inventory: Gauges,
    /// Notified at each scrape.
    pub scraped: Notify,
    /// The claims on locks that were released because their process had ended or was silent.
    pub locks_reclaimed: Counter,
    /// The locks in use that exceed the memory budget of their namespace.
    pub locks_untracked: Gauge,
    /// 1 if this replica is the leader.
    pub leader: Gauge,
    /// 1 if this replica is a standby that has read ahead.
    pub standby_warm: Gauge,
    errors: Errors,
    rollouts: Family<OutcomeLabel, Counter>,
    restarts: Family<OutcomeLabel, Counter>,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut all = quorate_telemetry::registry();
        let registry = all.sub_registry_with_prefix("quorate_operator");
        let metrics = Self {
            propagation: Histogram::new(DURATION_BUCKETS),
            reconcile: Histogram::new(DURATION_BUCKETS),
            publications: Counter::default(),
            volume_refreshes: Counter::default(),
            queue_depth: Gauge::default(),
            configs: readiness::Configs::default(),
            pods: Gauges::default(),
            sources: Sources::default(),
            workloads: Workloads::default(),
            inventory: Gauges::default(),
            scraped: Notify::new(),
            locks_reclaimed: Counter::default(),
            locks_untracked: Gauge::default(),
            leader: Gauge::default(),
            standby_warm: Gauge::default(),
            errors: Errors::default(),
            rollouts: Family::default(),
            restarts: Family::default(),
            registry: Registry::default(),
        };
        let seconds = || Unit::Seconds;
        let m = &metrics;
        registry.register_with_unit(
            "propagation",
            "Time from the watch event of a change until the published Secret contains it",
            seconds(),
            m.propagation.clone(),
        );
        registry.register_with_unit(
            "reconcile_duration",
            "Duration of a run that reconciles one config",
            seconds(),
            m.reconcile.clone(),
        );
        registry.register(
            "publications",
            "Revisions that were published",
            m.publications.clone(),
        );
        registry.register(
            "volume_refreshes",
            "Pods without a sidecar that were annotated so that kubelet updates their volumes",
            m.volume_refreshes.clone(),
        );
        registry.register(
            "queue_depth",
            "Configs that are due and wait for a run",
            m.queue_depth.clone(),
        );
        registry.register_collector(Box::new(m.configs.clone()));
        registry.register_collector(Box::new(m.pods.clone()));
        registry.register_collector(Box::new(m.sources.clone()));
        registry.register_collector(Box::new(m.workloads.clone()));
        registry.register_collector(Box::new(m.inventory.clone()));
        registry.register(
            "locks_reclaimed",
            "Claims on locks that were released because their process had ended",
            m.locks_reclaimed.clone(),
        );
        registry.register(
            "locks_untracked",
            "Locks in use that exceed the memory budget of their namespace",
            m.locks_untracked.clone(),
        );
        registry.register(
            "leader",
            "1 if this replica is the leader, which is the only one that writes",
            m.leader.clone(),
        );
        registry.register(
            "standby_warm",
            "1 if this replica is a standby that has read ahead for a quick fail-over",
            m.standby_warm.clone(),
        );
        m.errors.register(registry);
        // Prometheus' `increase` ignores the first value of a series, so each starts at 0.
        for outcome in OUTCOMES {
            let label = OutcomeLabel { outcome };
            m.rollouts.get_or_create(&label).inc_by(0);
        }
        registry.register(
            "rollouts",
            "Rollouts that ended, by outcome: accepted, rolled_back or superseded",
            m.rollouts.clone(),
        );
        for outcome in ["succeeded", "failed"] {
            m.restarts
                .get_or_create(&OutcomeLabel { outcome })
                .inc_by(0);
        }
        registry.register(
            "restarts",
            "Restarts of workloads that ended, by outcome: succeeded or failed",
            m.restarts.clone(),
        );
        Self {
            registry: all,
            ..metrics
        }
    }
}

impl Metrics {
    /// Counts an error.
    pub fn error(&self, category: impl Into<Category>) {
        self.errors.count(category.into());
    }

    /// Counts a rollout that ended: `accepted`, `rolled_back` or `superseded`.
    pub fn rollout(&self, outcome: &'static str) {
        self.rollouts.get_or_create(&OutcomeLabel { outcome }).inc();
    }

    /// Counts a restart that ended: `succeeded` or `failed`.
    pub fn restart(&self, outcome: &'static str) {
        self.restarts.get_or_create(&OutcomeLabel { outcome }).inc();
    }

    /// Encodes the metrics in the `OpenMetrics` text format.
    #[must_use]
    pub fn text(&self) -> String {
        let mut text = String::new();
        // Writing to a String cannot fail.
        let _ = encode(&mut text, &self.registry);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_rollout_outcomes_start_at_zero() {
        let metrics = Metrics::default();
        metrics.rollout("rolled_back");
        let text = metrics.text();
        for (outcome, count) in [("accepted", 0), ("rolled_back", 1), ("superseded", 0)] {
            let sample =
                format!("quorate_operator_rollouts_total{{outcome=\"{outcome}\"}} {count}\n");
            assert!(text.contains(&sample), "no {sample} in {text}");
        }
    }
}
