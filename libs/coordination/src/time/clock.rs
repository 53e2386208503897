//! Two clocks: a monotonic one for validity and expiry, and the wall clock, which is only
//! displayed.

use std::time::Duration;

use jiff::Timestamp;
#[cfg(unix)]
use rustix::time::{ClockId, clock_gettime};

/// The clock that advances while the machine sleeps.
#[cfg(target_os = "linux")]
const SINCE_BOOT: ClockId = ClockId::Boottime;
/// On macOS this clock includes sleep, unlike that of `std::time::Instant`.
#[cfg(all(unix, not(target_os = "linux")))]
const SINCE_BOOT: ClockId = ClockId::Monotonic;

/// Longer time limits, such as [`Duration::MAX`], are cut to this, so that their end has a time.
pub const LONGEST_LIMIT: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

/// A source of monotonic and wall-clock time.
pub trait Clock: Send + Sync {
    /// Returns the time since an arbitrary moment. It advances while the machine sleeps and is
    /// never set, so only differences are meaningful.
    fn now(&self) -> Duration;

    /// Returns the wall-clock time. It may be wrong by hours, so no decision depends on it.
    fn wall(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// The system's clock since boot, which includes sleep.
#[derive(Clone, Copy, Debug, Default)]
pub struct Boottime;

impl Clock for Boottime {
    #[cfg(windows)]
    fn now(&self) -> Duration {
        use std::{sync::LazyLock, time::Instant};
        // `Instant` is the performance counter here, which includes sleep.
        static START: LazyLock<Instant> = LazyLock::new(Instant::now);
        START.elapsed()
    }

    #[cfg(unix)]
    fn now(&self) -> Duration {
        #[cfg(feature = "simulation")]
        if let Some(system) = crate::SIM_SYSTEM.get() {
            return (system.since_boot)();
        }
        // Both values are never negative or out of range.
        let time = clock_gettime(SINCE_BOOT);
        Duration::new(
            time.tv_sec.try_into().unwrap_or_default(),
            time.tv_nsec.try_into().unwrap_or_default(),
        )
    }
}

/// Tokio's clock, which tests can control. It stops while the machine sleeps.
#[derive(Clone, Copy, Debug)]
pub struct Virtual(tokio::time::Instant);

impl Default for Virtual {
    fn default() -> Self {
        Self(tokio::time::Instant::now())
    }
}

impl Clock for Virtual {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn wall(&self) -> Timestamp {
        Timestamp::UNIX_EPOCH + self.0.elapsed()
    }
}
