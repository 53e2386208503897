//! Which configs a new leader reconciles first.

use jiff::Timestamp;
use quorate_crds::{DistributedConfig, ReplicaState, RestartState, Span};

use super::facts::{Times, rollout_of};
use crate::observed::ReplicaReport;

/// Whether the config has had pods at its last run, or protects a workload.
#[must_use]
pub fn had_pods(config: &DistributedConfig) -> bool {
    config.spec.workload.is_some()
        || config.status.as_ref().is_some_and(|status| {
            !status.restarts.is_empty() || status.pods.as_ref().is_some_and(|of| of.desired > 0)
        })
}

/// Whether pods may still fail with the last change, so that the config's first run comes before
/// the routine ones.
#[must_use]
pub fn is_observed(config: &DistributedConfig, times: Times, now: Timestamp) -> bool {
    let Some(status) = &config.status else {
        return false;
    };
    let bake = rollout_of(&config.spec).bake_time.map_or(0, Span::seconds);
    let last_change =
        (status.history.first()).filter(|_| had_pods(config) && status.revision > Some(1));
    last_change.is_some_and(|newest| {
        times
            .observation_after(newest.time.0, bake)
            .covers(now.as_second())
    })
}

/// Whether the status or a report shows that a rollback or another step may be due.
pub fn is_urgent<'a>(
    config: &DistributedConfig,
    mut reports: impl Iterator<Item = &'a ReplicaReport>,
) -> bool {
    let Some(status) = &config.status else {
        return true;
    };
    let mut restarts = status.restarts.iter().map(|restart| restart.state);
    status.candidate.is_some()
        || status.baking_since.is_some()
        || restarts.any(|state| matches!(state, RestartState::Pending | RestartState::Restarting))
        || reports.any(|report| {
            report.state == ReplicaState::Rejected && report.revision >= status.revision
        })
}
