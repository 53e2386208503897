//! Which configs a new leader reconciles first.

use jiff::Timestamp;
use quorate_crds::{DistributedConfig, ReplicaState, RestartState};

use super::{health::WATCH, rollout_of};
use crate::store::ReplicaReport;

/// Whether the status or a report shows that a rollback or another step may be due.
pub fn is_urgent<'a>(
    config: &DistributedConfig,
    mut reports: impl Iterator<Item = &'a ReplicaReport>,
    now: Timestamp,
) -> bool {
    let Some(status) = &config.status else {
        return true;
    };
    let is_recent = (status.history.first()).is_some_and(|newest| {
        now.as_second().abs_diff(newest.time.0.as_second()) < WATCH.cast_unsigned()
    });
    let mut restarts = status.restarts.iter().map(|restart| restart.state);
    status.candidate.is_some()
        || status.baking_since.is_some()
        || is_recent && rollout_of(&config.spec).health_gate().is_some()
        || restarts.any(|state| matches!(state, RestartState::Pending | RestartState::Restarting))
        || reports.any(|of| of.state == ReplicaState::Rejected && of.revision >= status.revision)
}
