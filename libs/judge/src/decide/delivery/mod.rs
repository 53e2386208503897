//! How a published revision reaches pods that cannot take new files: by a [`pin`] in their
//! workload's template, or by the [`stamp`] of a protected workload. [`halt`] says how long a
//! Deployment waits with its first new pods, [`set_wait`] the same for other workloads, and
//! [`replace`] which pods the operator may end.

pub mod checks;
pub mod first_copies;
pub mod halt;
pub mod missing_copies;
pub mod pin;
pub mod renewals;
pub mod replace;
pub mod rotation;
pub mod set_wait;
pub mod stamp;
pub mod strays;
pub mod wait;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use quorate_crds::{
    DistributedConfigSpec, RestartState, RestartStatus, Span, WorkloadRef, head::Head,
};

use super::facts::Times;
use crate::observed::Template;

/// How long further changes may join a restart.
#[must_use]
pub fn settle_time(spec: &DistributedConfigSpec) -> Span {
    let own = spec.restart.as_ref().and_then(|rules| rules.settle_time);
    own.unwrap_or(Times::DEFAULT_SETTLE_TIME)
}

/// The restart of a workload that the operator sees for the first time.
fn first_sight(workload: WorkloadRef, uid: String, head: &Head, now: Timestamp) -> RestartStatus {
    RestartStatus {
        workload,
        uid,
        state: RestartState::Unchanged,
        since: MicroTime(now),
        revision: head.revision,
        hash: String::new(),
        due: None,
        pinned: None,
        remapped: None,
        outputs_only: false,
        progress: None,
        progressed_at: None,
        outdated: false,
        message: None,
    }
}

/// Begins another state of a restart.
fn enter(restart: &mut RestartStatus, state: RestartState, now: Timestamp) {
    (restart.state, restart.since, restart.message) = (state, MicroTime(now), None);
    (restart.progress, restart.progressed_at) = (None, None);
}

/// Only a new high counts, or pods that keep crashing would move the deadline for ever.
fn follow_progress(restart: &mut RestartStatus, workload: &Template, now: Timestamp) {
    let is_new_high = workload.progress > restart.progress.or(Some(0));
    if restart.state == RestartState::Restarting && is_new_high {
        restart.progress = workload.progress;
        restart.progressed_at = Some(MicroTime(now));
    } else if let Some(at) = &mut restart.progressed_at {
        at.0 = at.0.min(now);
    }
}

/// The time from which the deadline of a restart counts.
fn last_progress(restart: &RestartStatus) -> Timestamp {
    restart.progressed_at.as_ref().unwrap_or(&restart.since).0
}
