//! Delays, during which a ready message is not delivered, and the back-off that chooses them.
//!
//! A delay is stored as its length and as its end by the API server's clock. A consumer counts the
//! length on its own monotonic clock from when it first sees the message. One that comes later
//! learns from the API server's clock how much is left. No client's wall clock plays a part.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{DistributedQueueSpec, MAX_DELAY_SECONDS, QueueBackoff, QueueDelay, Span};

use super::Failure;
use crate::lock::observer_ttl;

/// The longest delay.
pub const LONGEST_DELAY: Duration = Duration::from_secs(MAX_DELAY_SECONDS.unsigned_abs());
/// The longest delay of a back-off that names none.
const DEFAULT_MAX_BACKOFF: Span = Span::of_seconds(300);

/// The back-off of a queue that has neither a back-off nor a limit of attempts.
const DEFAULT_BACKOFF: QueueBackoff = QueueBackoff {
    initial: Span::of_seconds(2),
    max: None,
};

/// Returns the back-off that applies to a queue.
pub(super) const fn backoff(spec: &DistributedQueueSpec) -> Option<QueueBackoff> {
    match (spec.backoff, spec.max_attempts) {
        (None, None) => Some(DEFAULT_BACKOFF),
        (backoff, _) => backoff,
    }
}

/// A time for which a message is not delivered: up to seven days, rounded up to whole seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Delay(u64);

/// The delay is too long.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a delay must be at most 7 days (168h), not {0:?}: keep work that is due later elsewhere, and send it in time"
)]
pub struct InvalidDelay(Duration);

impl TryFrom<Duration> for Delay {
    type Error = InvalidDelay;

    fn try_from(given: Duration) -> Result<Self, InvalidDelay> {
        if given > LONGEST_DELAY {
            return Err(InvalidDelay(given));
        }
        Ok(Self(given.as_secs() + u64::from(given.subsec_nanos() > 0)))
    }
}

impl From<Delay> for Duration {
    fn from(delay: Delay) -> Self {
        Self::from_secs(delay.0)
    }
}

impl Delay {
    /// No delay.
    pub const NONE: Self = Self(0);

    /// Returns the delay after the release of this attempt, which counts from 1.
    pub(super) fn of_backoff(backoff: QueueBackoff, attempt: i64) -> Self {
        let doublings = attempt.saturating_sub(1).clamp(0, 32);
        let max = (backoff.max).unwrap_or_else(|| DEFAULT_MAX_BACKOFF.max(backoff.initial));
        let seconds = backoff.initial.seconds().saturating_mul(1 << doublings);
        Self(seconds.min(max.seconds()).min(LONGEST_DELAY.as_secs()))
    }

    /// Returns how a release with this delay counts.
    pub(super) fn as_failure(self) -> Failure {
        match self {
            Self::NONE => Failure::CutOff,
            Self(seconds) => Failure::Delayed(i64::try_from(seconds).unwrap_or(MAX_DELAY_SECONDS)),
        }
    }

    /// Returns the stored form of a delay that begins at this reading of the API server's clock.
    pub(super) fn stored(self, server: Option<Timestamp>) -> Option<QueueDelay> {
        // The reading lacks the fraction of its second.
        let length = Duration::from_secs(self.0 + 1);
        (self != Self::NONE).then(|| QueueDelay {
            seconds: i64::try_from(self.0).unwrap_or(MAX_DELAY_SECONDS),
            until: server.and_then(|now| now.checked_add(length).ok().map(Time)),
        })
    }
}

/// Returns when a delay has certainly ended, by the local clock, if it was first seen at `since`.
pub(super) fn end_by_length(delay: &QueueDelay, since: Duration) -> Duration {
    let seconds = delay.seconds.clamp(0, MAX_DELAY_SECONDS).unsigned_abs();
    since.saturating_add(observer_ttl(Duration::from_secs(seconds)))
}

/// Returns when a delay has certainly ended, by the local clock, if the API server's clock showed
/// `server` no later than `now`.
pub(super) fn end_by_clock(
    delay: &QueueDelay,
    server: Timestamp,
    now: Duration,
) -> Option<Duration> {
    let left = delay.until.as_ref()?.0.duration_since(server);
    Some(now.saturating_add(observer_ttl(left.try_into().unwrap_or_default())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_are_rounded_up_and_limited() {
        for (millis, seconds) in [
            (0, 0),
            (1, 1),
            (1_000, 1),
            (1_001, 2),
            (604_800_000, 604_800),
        ] {
            assert_eq!(Duration::from_millis(millis).try_into(), Ok(Delay(seconds)));
        }
        for long in [LONGEST_DELAY + Duration::from_nanos(1), Duration::MAX] {
            let error = Delay::try_from(long).unwrap_err().to_string();
            assert!(error.contains("at most 7 days"), "{error}");
        }
    }

    #[test]
    fn a_backoff_doubles_up_to_its_maximum() {
        for (initial, max, seconds) in [
            (2, None, [2, 4, 8, 300]),
            (2, Some(5), [2, 4, 5, 5]),
            (600, None, [600; 4]),
            (1 << 40, Some(u64::MAX), [604_800; 4]),
        ] {
            let backoff = QueueBackoff {
                initial: Span::of_seconds(initial),
                max: max.map(Span::of_seconds),
            };
            let delays = [1, 2, 3, i64::MAX].map(|attempt| Delay::of_backoff(backoff, attempt));
            assert_eq!(delays, seconds.map(Delay));
        }
    }
}
