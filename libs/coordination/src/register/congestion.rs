//! Congestion control for the writers of one object. It keeps a crowd from spending all of the API
//! server's time on conflicts.
//!
//! Conflicts alone do not show a crowd: a single busy writer causes as many, and whoever backs off
//! from it starves. So the signal is delay, as in TCP Vegas (Brakmo and Peterson, 1995). While
//! writes are about as fast as the fastest one, retries harm nobody. Beyond that, the window from
//! which a writer draws its wait grows with the square of the slowdown.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::time::Instant;

/// The most that a write is assumed to take without a crowd, if the first one conflicts. A writer
/// that starts within a crowd has never seen a fast one.
const USUAL_WRITE: Duration = Duration::from_millis(20);
/// Faster writes count as this fast. Their differences are noise.
const FASTEST_WRITE: Duration = Duration::from_millis(5);
/// The fastest write is forgotten by this factor with each write, since objects grow.
const DRIFT: f64 = 1.03;
/// A conflict with a single writer slows a write down this much.
const NORMAL_SLOWDOWN: f64 = 2.0;
/// The window, in writes, if the slowdown is one above the normal one.
const GAIN: f64 = 128.0;
/// One write widens the window by at most this factor, so a single slow one costs little.
const GROWTH: u32 = 6;
/// One write narrows the window by at most this factor. The server is fast *because* all wait.
const DECAY: f64 = 0.8;
/// An operation's time limit has room for this many windows.
const WINDOWS_PER_LIMIT: u32 = 5;
/// The widest window under any time limit.
const WIDEST_WINDOW: Duration = Duration::from_secs(12);
/// The number of writers for which the widest window is enough.
const LARGEST_CROWD: u32 = 512;
/// After this many windows without a write, the crowd may be gone.
const IDLE_WINDOWS: u32 = 4;

/// What a handle has learned about the load on its object. Clones share it, so that a writer that
/// has just won waits like those that have lost.
#[derive(Clone, Debug, Default)]
pub struct Congestion(Arc<Mutex<Option<Estimate>>>);

#[derive(Clone, Copy, Debug)]
struct Estimate {
    fastest: Duration,
    window: Duration,
    /// The duration of the last write, if that was a conflict and not slow.
    fast_conflict: Option<Duration>,
    last_write: Instant,
    /// The longest wait that the number of rivals justifies.
    enough: Duration,
}

/// A write that got a definite reply.
#[derive(Clone, Copy)]
pub struct Attempt {
    pub took: Duration,
    pub conflicted: bool,
    /// The time limit of its operation.
    pub limit: Duration,
}

impl Congestion {
    /// Returns the longest wait after a conflict. If that was fast, the server has room now, even
    /// if it had none before. A writer without a turn loses most attempts, and would starve with a
    /// whole window for each.
    pub fn longest_wait(&self) -> Duration {
        let Some(known) = *self.0.lock() else {
            return Duration::ZERO;
        };
        (known.fast_conflict).unwrap_or_else(|| self.window().min(known.enough))
    }

    /// Records how many writers compete like this one, if the object shows that. Slow writes then
    /// have another cause than a larger crowd, and longer waits would only starve this writer.
    pub fn expect_rivals(&self, rivals: Option<usize>) {
        let rivals = rivals.and_then(|count| u32::try_from(count).ok());
        if let Some(known) = &mut *self.0.lock() {
            known.enough = WIDEST_WINDOW * rivals.unwrap_or(LARGEST_CROWD) / LARGEST_CROWD;
        }
    }

    fn window(&self) -> Duration {
        let estimate = *self.0.lock();
        estimate
            .filter(|known| known.last_write.elapsed() <= known.window * IDLE_WINDOWS)
            .map_or(Duration::ZERO, |known| known.window)
    }

    /// Returns how long a write takes without a crowd.
    pub fn fastest_write(&self) -> Duration {
        self.0.lock().map_or(FASTEST_WRITE, |known| known.fastest)
    }

    /// Adapts the window to a write.
    pub fn record(&self, attempt: Attempt) {
        let (before, took) = (self.window(), attempt.took.max(FASTEST_WRITE));
        let mut estimate = self.0.lock();
        let fastest = match *estimate {
            Some(known) => took.min(known.fastest.mul_f64(DRIFT)),
            None if attempt.conflicted => took.min(USUAL_WRITE),
            None => took,
        };
        let mut window = before.mul_f64(DECAY);
        let excess = (took.div_duration_f64(fastest) - NORMAL_SLOWDOWN).clamp(0.0, 100.0);
        if attempt.conflicted {
            let wanted = took.mul_f64(1.0 + GAIN * excess * excess);
            window = window.max(wanted.min(before.max(took) * GROWTH));
        }
        *estimate = Some(Estimate {
            fastest,
            window: window.min(WIDEST_WINDOW.min(attempt.limit / WINDOWS_PER_LIMIT)),
            fast_conflict: (attempt.conflicted && excess <= 0.0).then_some(took),
            last_write: Instant::now(),
            enough: estimate.map_or(WIDEST_WINDOW, |known| known.enough),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the congestion after successful writes, and then conflicts, of these milliseconds.
    fn after(successes: &[u64], conflicts: &[u64]) -> Congestion {
        let congestion = Congestion::default();
        for (writes, conflicted) in [(successes, false), (conflicts, true)] {
            for &millis in writes {
                let (took, limit) = (Duration::from_millis(millis), Duration::from_secs(15));
                congestion.record(Attempt {
                    took,
                    conflicted,
                    limit,
                });
            }
        }
        congestion
    }

    #[tokio::test(start_paused = true)]
    async fn only_slow_conflicts_widen_the_window() {
        for (case, congestion, millis) in [
            ("a slow disk", after(&[5, 500, 500], &[]), 0),
            ("one busy rival", after(&[5], &[5; 50]), 5),
            ("a far server", after(&[200], &[200; 50]), 200),
            ("one slow conflict", after(&[5], &[50]), 300),
            ("a crowd", after(&[5], &[50; 3]), 3000),
            ("a start within a crowd", after(&[], &[200; 2]), 3000),
            ("a lull", after(&[5], &[50, 50, 50, 8]), 8),
            ("the end of a lull", after(&[5], &[50, 50, 50, 8, 14]), 1920),
        ] {
            assert_eq!(congestion.longest_wait().as_millis(), millis, "{case}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_limit_does_not_make_waits_long() {
        let congestion = after(&[5], &[]);
        for _ in 0..10 {
            congestion.record(Attempt {
                took: Duration::from_secs(1),
                conflicted: true,
                limit: Duration::MAX,
            });
        }
        assert_eq!(congestion.longest_wait(), WIDEST_WINDOW);
    }

    #[tokio::test(start_paused = true)]
    async fn a_past_crowd_is_forgotten() {
        let congestion = after(&[5], &[50; 3]);
        tokio::time::advance(Duration::from_secs(13)).await;
        assert_eq!(congestion.window(), Duration::ZERO);
    }
}
