//! Lamport clock: orders each write after everything that its writer had seen. L(a) < L(b) does not
//! mean that a caused b, only that b did not cause a. Source: Lamport, "Time, Clocks, and the
//! Ordering of Events", 1978.

use std::sync::atomic::{AtomicI64, Ordering};

use jiff::Timestamp;

/// Stamps up to this one are plausible even if the wall clock was never set.
const ALWAYS_PLAUSIBLE: i64 = 1 << 40;

/// A Lamport clock.
#[derive(Debug, Default)]
pub struct Lamport(AtomicI64);

impl Lamport {
    /// Returns whether counting can have reached a stamp: no chain of events has had one in each
    /// microsecond since 1970.
    ///
    /// The limit rises faster than any clock, so a forged stamp just below it leaves room. A limit
    /// on the size of a jump would not: after two jumps, new processes would refuse all stamps.
    #[must_use]
    pub fn is_plausible(stamp: i64, wall: Timestamp) -> bool {
        stamp <= wall.as_microsecond().max(ALWAYS_PLAUSIBLE)
    }

    /// Records a received stamp. Ignores one that is not [plausible](Self::is_plausible), so that a
    /// forged stamp cannot exhaust the clock.
    pub fn observe(&self, stamp: i64) {
        if Self::is_plausible(stamp, Timestamp::now()) {
            self.advance(stamp);
        }
    }

    /// Returns a stamp for a write that replaces something with the observed stamp `stamp`. The
    /// stamps of one object never fall, even if the clock has ignored them.
    pub fn tick_above(&self, stamp: i64) -> i64 {
        self.tick().max(stamp.saturating_add(1))
    }

    /// Returns a stamp for a write that happens now. It is above every stamp seen or issued before.
    pub fn tick(&self) -> i64 {
        self.advance(0)
    }

    /// Returns the highest stamp so far.
    #[must_use]
    pub fn current(&self) -> i64 {
        self.0.load(Ordering::Relaxed)
    }

    fn advance(&self, seen: i64) -> i64 {
        let next = |now: i64| now.max(seen).saturating_add(1);
        let before = self
            .0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |now| Some(next(now)));
        next(before.unwrap_or_else(|now| now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stamps_are_above_all_seen_and_issued_before() {
        let clock = Lamport::default();
        assert_eq!(clock.tick(), 1);
        clock.observe(7);
        assert_eq!((clock.tick(), clock.tick()), (9, 10));
        clock.observe(3);
        assert_eq!((clock.tick(), clock.current()), (12, 12));
    }

    #[test]
    fn a_forged_stamp_stays_with_its_object() {
        let clock = Lamport::default();
        for (forged, next) in [(i64::MAX, i64::MAX), (1 << 62, (1 << 62) + 1)] {
            clock.observe(forged);
            assert_eq!(clock.tick_above(forged), next);
        }
        assert_eq!(clock.tick(), 3);
    }

    #[test]
    fn the_highest_plausible_stamp_leaves_room() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let (now, later) = (at(1_800_000_000), at(1_800_000_001));
        let highest = now.as_microsecond();
        assert!(Lamport::is_plausible(highest, now) && !Lamport::is_plausible(highest + 1, now));
        assert!(Lamport::is_plausible(highest + 1_000_000, later));
        assert!(Lamport::is_plausible(1_000_000_000, at(0)));
    }
}
