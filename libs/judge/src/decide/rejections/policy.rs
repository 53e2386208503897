//! Says when a rejection ends. docs/config/health.md has the same table.
//!
//! | Reason | Bound |
//! |---|---|
//! | `Changed` | Once for each pod spec, and for each combination of sources |
//! | `OutageOver` | Once |
//! | `OldContentFails` | Five times |
//! | `PauseOver` | Twice, or for an hour if the change has only values |
//!
//! No reason is without a bound, because a gate that misses one time in ten would pass the change
//! at last.

use jiff::Timestamp;
use quorate_crds::{Outage, RejectedKind, Rejection, ReturnReason, RollbackCause, head::Head};

use crate::decide::facts::{Times, Traits};

/// Content stays for good once it has returned this often because the old content fails too.
pub const LAST_EXCUSE: u8 = 5;

/// What has happened since a rollback.
#[derive(Clone, Copy, Debug)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Facts {
    /// The pods would get the change with a pod spec or with sources that have not judged it.
    pub has_changed: bool,
    /// That pod spec is a protected workload's, which starts on the sources as they are.
    pub has_new_protected_spec: bool,
    /// The service has failed without the change too, and is healthy again.
    pub is_outage_over: bool,
    /// The pods fail with the content that they have now.
    pub old_content_fails: bool,
    /// The pods may lack a Secret's new value, which a check refuses while it is not valid yet.
    pub lacks_secret: bool,
    /// The pause is over, and one pod can try the change while another serves.
    pub is_pause_over: bool,
}

impl Facts {
    /// Nothing has happened.
    pub const NONE: Self = Self {
        has_changed: false,
        has_new_protected_spec: false,
        is_outage_over: false,
        old_content_fails: false,
        lacks_secret: false,
        is_pause_over: false,
    };
}

/// The reason for which a rejected change is tried again now.
#[must_use]
pub fn next_try(rejection: &Rejection, facts: &Facts) -> Option<ReturnReason> {
    if facts.has_new_protected_spec {
        return Some(ReturnReason::Changed);
    }
    if rejection.is_aborted() || !rejection.stands() {
        return None;
    }
    let may_be_excused = rejection.excuses < LAST_EXCUSE
        && (facts.lacks_secret || !Traits::of(rejection.cause).is_refusal);
    if facts.has_changed {
        Some(ReturnReason::Changed)
    } else if facts.old_content_fails && may_be_excused {
        Some(ReturnReason::OldContentFails)
    } else if facts.is_outage_over && rejection.is_first_failure() {
        Some(ReturnReason::OutageOver)
    } else if facts.is_pause_over && rejection.retry_at.is_some() {
        Some(ReturnReason::PauseOver)
    } else {
        None
    }
}

/// How the pods have failed, as far as a try after a pause depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// New pods could not start, so that none has served with the change.
    AtStart,
    /// The canary of a workload that can wait for it has failed at work, or all pods have failed
    /// together.
    AtWork,
    /// A gate, a check or a person has stopped the change, or another try would risk more than one
    /// pod.
    Other,
}

/// The end of the pause after the last rollback; `None` if no pause brings the change back.
#[must_use]
pub fn pause_after(rejection: &Rejection, failure: Failure, times: Times) -> Option<Timestamp> {
    let (tries, at) = (rejection.tries, rejection.rollback.at.as_second());
    let last = rejection.since().as_second() + times.memory();
    let within_the_hour = |pause: i64| (at < last).then(|| last.min(at + pause));
    let end = match (rejection.kind, failure) {
        _ if rejection.is_aborted() => None,
        // An offer waits for a spare pod, or for the failure of the old value.
        (RejectedKind::Independent, _) => within_the_hour(times.offer_pause(tries)),
        _ if !rejection.has_spare_pod => None,
        (RejectedKind::Secrets, _) if costs_no_request(rejection) => {
            within_the_hour(times.secret_pause(tries))
        }
        (_, Failure::AtStart) => times.retry_pause(tries).map(|pause| at + pause),
        (RejectedKind::Secrets, _) | (_, Failure::AtWork) if rejection.is_first_failure() => {
            times.retry_pause(0).map(|pause| at + pause)
        }
        _ => None,
    };
    Timestamp::from_second(end?).ok()
}

/// Whether no pod has served with the change, and all others have gone on.
fn costs_no_request(rejection: &Rejection) -> bool {
    use RollbackCause::{NeverWorked, RefusedByCanary, Rejected, VotedDown};
    let has_not_served = matches!(
        rejection.cause,
        NeverWorked | RefusedByCanary | Rejected | VotedDown
    );
    has_not_served && rejection.outage != Some(Outage::Hook)
}

/// A reason for people, as a clause after "because".
#[must_use]
pub const fn because(reason: ReturnReason) -> &'static str {
    match reason {
        ReturnReason::Changed => "the pods get it with another pod spec or with other sources now",
        ReturnReason::OutageOver => "the service had failed without it too, and is healthy again",
        ReturnReason::OldContentFails => "the pods fail without it too",
        ReturnReason::PauseOver => "the cause of its failure may have passed",
        ReturnReason::Unknown => "another version of the operator has seen a reason for it",
    }
}

/// For how many seconds one pod keeps the content with this hash before others get it: as long as
/// its last failure took to show.
#[must_use]
pub fn least_bake_time(head: &Head, hash: &str) -> u64 {
    let tried = head.rollout_state.rejected(hash);
    let after_pause = tried.filter(|tried| is_after_pause(tried));
    after_pause.and_then(|of| of.failed_after).unwrap_or(0)
}

/// Whether only a pause has brought this change back.
#[must_use]
pub fn is_after_pause(rejection: &Rejection) -> bool {
    (rejection.trial()).is_some_and(|trial| trial.reason == ReturnReason::PauseOver)
}
