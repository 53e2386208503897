//! How old a pod's knowledge of a head is. The age counts from when the last successful quorum read
//! was sent, since a silent watch proves nothing.

use std::time::Duration;

use quorate_crds::{Freshness, OnStale, Span};

/// A pod does not know whether it is up to date. The text names no age, so that the message in the
/// `ConfigReplica` does not change while the pod stays stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "no consistent read of the published Secret succeeded within {max_age} (spec.freshness.maxAge); the \
     files stay as they are"
)]
pub struct Stale {
    /// The config's `spec.freshness.maxAge`.
    pub max_age: Span,
}

/// When the head was last confirmed, and how often it must be. Times are those of
/// [`quorate_coordination::Clock`].
#[derive(Clone, Debug)]
pub struct FreshnessTracker {
    confirmed_at: Duration,
    freshness: Freshness,
}

impl FreshnessTracker {
    /// Counts from now until the first quorum read succeeds.
    #[must_use]
    pub fn new(now: Duration, freshness: Freshness) -> Self {
        Self {
            confirmed_at: now,
            freshness: at_least_shortest(freshness),
        }
    }

    /// Records the success of a quorum read that was sent at `sent`.
    pub const fn confirm(&mut self, sent: Duration) {
        self.confirmed_at = sent;
    }

    /// Sets the head's `spec.freshness`.
    pub fn set_freshness(&mut self, freshness: Freshness) {
        self.freshness = at_least_shortest(freshness);
    }

    /// The time since the last confirmation.
    #[must_use]
    pub const fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.confirmed_at)
    }

    /// The time until the pod is stale.
    ///
    /// # Errors
    /// When it is stale.
    pub fn remaining(&self, now: Duration) -> Result<Duration, Stale> {
        let max_age = self.freshness.max_age;
        match Duration::from(max_age).saturating_sub(self.age(now)) {
            Duration::ZERO => Err(Stale { max_age }),
            remaining => Ok(remaining),
        }
    }

    /// The time between two quorum reads.
    #[must_use]
    pub fn read_interval(&self) -> Duration {
        (Duration::from(self.freshness.max_age) / 3).max(Duration::from_secs(1))
    }

    /// Why the pod must fail its readiness probe; `None` when it need not.
    #[must_use]
    pub fn unready_reason(&self, now: Duration) -> Option<String> {
        (self.freshness.on_stale == OnStale::Unready && self.remaining(now).is_err()).then(|| {
            let (age, limit) = (self.age(now).as_secs(), self.freshness.max_age);
            format!(
                "the files were last confirmed as the latest {age} s ago, and \
                 spec.freshness.maxAge is {limit}"
            )
        })
    }
}

/// Raises `maxAge` to the shortest that is possible. The API server rejects less, unless its CRD is
/// outdated: every pod would be stale at all times.
fn at_least_shortest(mut freshness: Freshness) -> Freshness {
    freshness.max_age = freshness.max_age.max(Freshness::SHORTEST);
    freshness
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn age_counts_from_when_the_last_read_was_sent() {
        let seconds = Duration::from_secs;
        let mut tracker = FreshnessTracker::new(seconds(100), Freshness::default());
        assert_eq!(tracker.remaining(seconds(399)), Ok(seconds(1)));
        assert_eq!(
            (
                tracker.remaining(seconds(400)),
                tracker.unready_reason(seconds(400))
            ),
            (
                Err(Stale {
                    max_age: Span::of_seconds(300)
                }),
                None
            )
        );
        tracker.set_freshness(Freshness {
            max_age: Span::of_seconds(30),
            on_stale: OnStale::Unready,
        });
        assert!(
            tracker
                .unready_reason(seconds(130))
                .unwrap()
                .contains("30 s ago")
        );
        tracker.confirm(seconds(125));
        assert_eq!(
            (tracker.age(seconds(130)), tracker.read_interval()),
            (seconds(5), seconds(10))
        );
        assert_eq!(
            (
                tracker.remaining(seconds(130)),
                tracker.unready_reason(seconds(130))
            ),
            (Ok(seconds(25)), None)
        );
        // A sleep of the machine counts.
        assert!(tracker.unready_reason(seconds(4000)).is_some());
    }

    #[test]
    fn an_impossible_max_age_is_raised() {
        let seconds = Duration::from_secs;
        let never = Freshness {
            max_age: Span::of_seconds(0),
            on_stale: OnStale::Unready,
        };
        let mut tracker = FreshnessTracker::new(seconds(100), never.clone());
        tracker.set_freshness(never);
        assert_eq!(
            (
                tracker.remaining(seconds(101)),
                tracker.unready_reason(seconds(101))
            ),
            (Ok(seconds(2)), None)
        );
    }
}
