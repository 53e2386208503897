//! Estimates when a writer's turn comes, so that several writers avoid conflicts and write equally
//! often. A single writer never waits, and neither does anybody while writes are rare.
//!
//! The counter's state defines the order ([`super::CounterState::before`]): the writer that has
//! waited longest is next, and its watch tells it. A writer that hears nothing reads the counter
//! when its turn should have come. If nothing has changed since its last read, the writers before
//! it are not coming, and it skips them.

use std::time::Duration;

use crate::Random;

/// Writes are rare if the time between them is this many times the duration of a write.
const SPARSE: u32 = 4;
/// Even a healthy API server is sometimes this late. A shorter wait would skip live writers.
const GRACE: Duration = Duration::from_millis(20);
/// A caller's time limit has room for this many reads. If many writers have died and writes are
/// slow, waiting for all of them would exceed it. With more reads, a crowd would slow the writes.
const READS_PER_LIMIT: u32 = 4;
/// The longest wait between two reads. In this time 512 writers have their turns, so none reads.
const LONGEST: Duration = Duration::from_secs(10);

/// The measured write rates.
#[derive(Clone, Debug, Default)]
pub(super) struct TurnTimer {
    /// When this writer's last write completed.
    last: Duration,
    /// The time between two writes of any writers.
    slot: Duration,
    /// The average duration of this writer's writes.
    write: Duration,
}

impl TurnTimer {
    /// Records the first write, its duration, and how many others came first.
    pub fn registered(&mut self, now: Duration, took: Duration, conflicts: u32) {
        // Without conflicts, there is nobody to wait for.
        let write = if conflicts > 0 { took } else { Duration::ZERO };
        *self = Self {
            last: now,
            // Others leave a gap before their writes.
            slot: took * 2,
            write,
        };
    }

    /// Records a write, its duration, and how many others have written since the previous one.
    pub fn wrote(&mut self, now: Duration, took: Duration, others: usize) {
        self.slot = now.saturating_sub(self.last) / (count(others) + 1);
        self.write = if self.write.is_zero() {
            took
        } else {
            (self.write * 7 + took) / 8
        };
        self.last = now;
    }

    /// Returns whether writes are frequent enough to wait for a turn.
    pub fn busy(&self) -> bool {
        self.slot < self.write * SPARSE
    }

    /// Returns the time until the next read, if this many others write first: as long as they need,
    /// up to a limit.
    pub fn next_read(&self, before: usize, limit: Duration, random: &Random) -> Duration {
        let before = count(before);
        (GRACE + self.slot.saturating_mul(before + before / 4) + random.up_to(self.slot))
            .min(LONGEST.min(limit / READS_PER_LIMIT))
    }
}

fn count(writers: usize) -> u32 {
    u32::try_from(writers).unwrap_or(u32::MAX).min(1 << 20)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn the_wait_covers_the_writes_of_the_others() {
        let (random, mut timer) = (Random::from_seed("turns"), TurnTimer::default());
        timer.wrote(millis(100), millis(4), 7);
        // Eight writes in 40 ms.
        timer.wrote(millis(140), millis(4), 7);
        assert!(timer.busy());
        for (before, least) in [(1, 25), (7, 60), (31, 210)] {
            let wait = timer.next_read(before, millis(8_000), &random);
            assert!(
                wait >= millis(least) && wait <= millis(least + 5),
                "{before}: {wait:?}"
            );
        }
    }

    #[test]
    fn the_wait_between_reads_is_bounded() {
        let (random, mut timer) = (Random::from_seed("turns"), TurnTimer::default());
        timer.wrote(millis(1_000), millis(1_000), 0);
        timer.wrote(millis(3_000), millis(1_000), 0);
        assert!(timer.busy());
        assert_eq!(timer.next_read(511, millis(8_000), &random), millis(2_000));
    }

    #[test]
    fn rare_writes_need_no_turns() {
        let mut timer = TurnTimer::default();
        timer.wrote(millis(1_000), millis(4), 7);
        timer.wrote(millis(2_000), millis(4), 7);
        assert!(!timer.busy());
    }
}
