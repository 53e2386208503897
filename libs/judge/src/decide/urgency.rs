//! Which configs a new leader reconciles first.

use jiff::Timestamp;
use quorate_crds::{DistributedConfig, ReplicaState, RestartState, Span};

use super::facts::{Times, rollout_of};
use crate::observed::ReplicaReport;

/// Whether the status or a report shows that a rollback or another step may be due.
pub fn is_urgent<'a>(
    config: &DistributedConfig,
    mut reports: impl Iterator<Item = &'a ReplicaReport>,
    times: Times,
    now: Timestamp,
) -> bool {
    let Some(status) = &config.status else {
        return true;
    };
    let rollout = rollout_of(&config.spec);
    let bake = rollout.bake_time.map_or(0, Span::seconds);
    let last_change = (status.history.first()).filter(|_| status.revision > Some(1));
    let is_observed = last_change.is_some_and(|newest| {
        times
            .observation_after(newest.time.0, bake)
            .covers(now.as_second())
    });
    let mut restarts = status.restarts.iter().map(|restart| restart.state);
    status.candidate.is_some()
        || status.baking_since.is_some()
        || is_observed
        || restarts.any(|state| matches!(state, RestartState::Pending | RestartState::Restarting))
        || reports.any(|report| {
            report.state == ReplicaState::Rejected && report.revision >= status.revision
        })
}
