//! Schedules the senders of a queue, so that they avoid conflicts and send equally often. A single
//! sender never waits.
//!
//! After it took numbers, a sender lets the others take about as many as they took between its last
//! two turns: somewhat fewer if there were many, and at least one. Slow senders catch up; fast
//! senders yield to them. The sequence numbers themselves show how many the others have taken.

use std::time::Duration;

/// The most numbers that a sender lets others take.
const MOST: i64 = 64;
/// If numbers are taken less often than this, nobody waits.
const SPARSE: Duration = Duration::from_millis(100);
/// Senders that took numbers this recently may be about to take more.
const RECENT: Duration = Duration::from_secs(1);
/// After this many checks without progress, a sender stops waiting for the others.
const STALLED: u32 = 2;

/// The turns of one sender.
#[derive(Debug, Default)]
pub(super) struct TurnOrder {
    /// When this sender last took numbers, and the last of them.
    taken: Duration,
    last: i64,
    /// The time between two turns of any senders.
    slot: Duration,
    /// The numbers that others take first.
    others: i64,
    /// When others were last seen to take numbers.
    seen: Option<Duration>,
}

/// The progress seen while waiting for a turn.
#[derive(Debug, Default)]
pub(super) struct TurnCheck {
    since: i64,
    stalled: u32,
}

impl TurnOrder {
    /// Records that this sender took the numbers from `first` to `last`.
    pub fn record(&mut self, now: Duration, first: i64, last: i64) {
        let others = (first - self.last - 1).clamp(0, MOST);
        self.slot =
            now.saturating_sub(self.taken) / (u32::try_from(others).unwrap_or_default() + 1);
        if others > 0 {
            self.seen = Some(now);
        }
        let are_there = self.slot < SPARSE
            && self
                .seen
                .is_some_and(|seen| now.saturating_sub(seen) < RECENT);
        self.others = if are_there { others * 3 / 4 + 1 } else { 0 };
        (self.taken, self.last) = (now, last);
    }

    /// Returns whether others send too. The cached state of the queue is then outdated.
    pub const fn is_contended(&self) -> bool {
        self.others > 0
    }

    /// Returns the time until the first check whether it is this sender's turn.
    pub fn wait(&self, now: Duration) -> Duration {
        (self.taken + self.time_for(self.others)).saturating_sub(now)
    }

    /// Returns the time until the next check; `None` if it is this sender's turn. `sequence` is the
    /// last number taken by anybody.
    pub fn remaining_wait(&self, check: &mut TurnCheck, sequence: i64) -> Option<Duration> {
        let since = sequence - self.last;
        let before = std::mem::replace(&mut check.since, since);
        check.stalled = if since > before { 0 } else { check.stalled + 1 };
        let left = self.others - since;
        // A sender that misses its turn is skipped.
        (left > 0 && check.stalled < STALLED).then(|| self.time_for(left))
    }

    /// Half the time of the last turns, so that the wait becomes shorter until others need all of
    /// it.
    fn time_for(&self, takings: i64) -> Duration {
        self.slot * u32::try_from(takings).unwrap_or_default() / 2
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn millis(millis: u64) -> Duration {
        Duration::from_millis(millis)
    }

    #[test]
    fn a_lone_sender_never_waits() {
        let mut order = TurnOrder::default();
        order.record(millis(10), 1, 1);
        order.record(millis(20), 2, 9);
        order.record(millis(30), 10, 10);
        assert_eq!(
            (order.is_contended(), order.wait(millis(30))),
            (false, Duration::ZERO)
        );
    }

    #[test]
    fn a_sender_lets_the_others_take_their_numbers() {
        let mut order = TurnOrder::default();
        order.record(millis(100), 10, 10);
        // Seven others, in 40 ms.
        order.record(millis(140), 18, 18);
        // Six of them go first.
        assert_eq!(
            (order.is_contended(), order.wait(millis(145))),
            (true, millis(10))
        );
        assert_eq!(
            order.wait(millis(300)),
            Duration::ZERO,
            "it was away for longer than that"
        );
        let mut check = TurnCheck::default();
        assert_eq!(
            order.remaining_wait(&mut check, 22),
            Some(millis(5)),
            "two are late"
        );
        assert_eq!(
            order.remaining_wait(&mut check, 23),
            Some(Duration::from_micros(2_500))
        );
        assert_eq!(order.remaining_wait(&mut check, 24), None);
        // Some have stopped sending.
        let mut check = TurnCheck::default();
        assert!(
            order.remaining_wait(&mut check, 20).is_some()
                && order.remaining_wait(&mut check, 20).is_some()
        );
        assert_eq!(order.remaining_wait(&mut check, 20), None);
    }

    #[test]
    fn a_fast_sender_yields_while_there_are_others() {
        let mut order = TurnOrder::default();
        order.record(millis(100), 10, 10);
        order.record(millis(110), 12, 12);
        order.record(millis(120), 13, 13);
        assert!(
            order.is_contended(),
            "another sender was there just now, and may be trying again"
        );
        order.record(millis(1_109), 500, 500);
        order.record(millis(1_119), 501, 501);
        assert!(order.is_contended());
        order.record(millis(2_100), 502, 502);
        order.record(millis(2_110), 503, 503);
        assert!(!order.is_contended());
    }

    #[test]
    fn rare_sends_need_no_turns() {
        let mut order = TurnOrder::default();
        order.record(millis(1_000), 10, 10);
        order.record(millis(2_000), 18, 18);
        assert!(!order.is_contended());
    }
}
