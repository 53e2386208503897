//! The deprecated names of metrics.

use prometheus_client::registry::Registry;

use super::metrics::Metrics;

/// Registers metrics again, under their deprecated names.
pub fn register(registry: &mut Registry, metrics: &Metrics) {
    registry.register(
        "leads",
        "Deprecated: use quorate_operator_leader",
        metrics.leader.clone(),
    );
    registry.register(
        "locks_passed_on",
        "Deprecated: use quorate_operator_locks_reclaimed_total",
        metrics.locks_reclaimed.clone(),
    );
    registry.register(
        "nudges",
        "Deprecated: use quorate_operator_volume_refreshes_total",
        metrics.volume_refreshes.clone(),
    );
}
