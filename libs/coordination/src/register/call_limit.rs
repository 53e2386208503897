//! The time limit of a register's calls. A short one soon replaces a call that hangs, but would end
//! every call to a slow API server. So it grows after a time-out, and shrinks with fast replies.

use std::time::Duration;

use parking_lot::Mutex;

/// A time limit that follows the duration of calls.
pub struct CallLimit {
    shortest: Duration,
    longest: Duration,
    current: Mutex<Duration>,
}

impl CallLimit {
    /// Starts with the shortest limit.
    pub fn new(shortest: Duration, longest: Duration) -> Self {
        Self {
            shortest,
            longest: longest.max(shortest),
            current: Mutex::new(shortest),
        }
    }

    /// Returns the limit of the next call.
    pub fn get(&self) -> Duration {
        *self.current.lock()
    }

    /// Records how long a call took, whether it got a reply or ran into its limit.
    pub fn record(&self, took: Duration) {
        *self.current.lock() = took.saturating_mul(3).clamp(self.shortest, self.longest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_grows_with_time_outs_and_returns() {
        let limit = CallLimit::new(Duration::from_secs(5), Duration::from_secs(24));
        for expected in [5, 15, 24, 24] {
            assert_eq!(limit.get().as_secs(), expected);
            limit.record(limit.get());
        }
        limit.record(Duration::from_millis(30));
        assert_eq!(limit.get().as_secs(), 5);
    }
}
