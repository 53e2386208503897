//! Decides when a message has no attempts left.
//!
//! A queue without `spec.maxAttempts` tells two kinds of failure apart. A handler that reports a
//! failure may be waiting for a database, so its message is retried for an hour. A delivery that is
//! cut off may have killed its worker, so a message has only a few of those.

use quorate_crds::{QueueItemStatus, QueueRetries};

/// The attempts that a message has in any case, and the most that are not followed by a delay.
const FEW_ATTEMPTS: i64 = 5;
/// The seconds for which a message is retried.
const RETRY_SECONDS: i64 = 3600;

/// How a delivery has ended without an acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The work has failed, and the next attempt follows after so many seconds.
    Delayed(i64),
    /// The delivery has expired, has ended its consumer, or was released without a delay.
    CutOff,
}

impl Failure {
    /// Returns the retries of a message after this failure.
    pub(super) fn added_to(self, retries: Option<QueueRetries>) -> Option<QueueRetries> {
        let Self::Delayed(seconds) = self else {
            return retries;
        };
        let before = retries.unwrap_or_default();
        Some(QueueRetries {
            count: before.count.saturating_add(1),
            seconds: before.seconds.saturating_add(seconds),
        })
    }
}

/// Returns the deliveries that count as attempts.
pub(super) const fn counted(status: &QueueItemStatus) -> i64 {
    status
        .attempts
        .saturating_sub(status.attempts_before_redrive)
}

/// Returns whether a message has no attempts left if its latest delivery ends with this failure.
pub(super) fn are_exhausted(
    status: &QueueItemStatus,
    max_attempts: Option<u32>,
    failure: Failure,
) -> bool {
    let (attempts, retries) = (counted(status), status.retries.unwrap_or_default());
    match (max_attempts, failure) {
        (Some(most), _) => attempts >= i64::from(most),
        (None, Failure::CutOff) => attempts.saturating_sub(retries.count) >= FEW_ATTEMPTS,
        (None, Failure::Delayed(_)) => attempts >= FEW_ATTEMPTS && retries.seconds >= RETRY_SECONDS,
    }
}
