//! How long tests with random faults go on.

use std::time::{Duration, Instant};

/// How much longer a busy machine may take until enough has happened.
const PATIENCE: Duration = Duration::from_secs(300);

/// Returns `QUORATE_SOAK`, the seconds that `make soak` gives to each test with faults.
#[must_use]
pub fn seconds() -> Option<u64> {
    std::env::var("QUORATE_SOAK").ok()?.parse().ok()
}

/// The time of a test with random faults. It ends as soon as enough has happened for its checks,
/// but not before [`seconds`].
pub struct Soak {
    until: Instant,
}

impl Soak {
    /// Starts the time.
    #[must_use]
    pub fn start() -> Self {
        Self::of(0)
    }

    /// Starts a time that lasts this many seconds without `QUORATE_SOAK`.
    #[must_use]
    pub fn of(default: u64) -> Self {
        Self {
            until: Instant::now() + Duration::from_secs(seconds().unwrap_or(default)),
        }
    }

    /// Returns whether the test goes on. `is_enough` says whether each kind of fault has struck,
    /// and enough has happened for the checks.
    #[must_use]
    pub fn goes_on(&self, is_enough: bool) -> bool {
        Instant::now()
            < if is_enough {
                self.until
            } else {
                self.until + PATIENCE
            }
    }
}
