//! Hybrid logical clock: its stamps stay close to wall-clock time, and above every stamp seen
//! before.
//!
//! As with [`crate::Lamport`], a < b does not mean that a caused b, only that b did not cause a.
//! Two clocks may issue equal stamps. Source: Kulkarni, Demirbas, Madeppa, Avva and Leone, "Logical
//! Physical Clocks", 2014.

use std::{
    fmt,
    str::FromStr,
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The low bits are a counter: 4,096 stamps per microsecond. Further stamps use the next
/// microsecond.
const COUNT_BITS: u32 = 12;
/// How far ahead of the local wall clock a received stamp may be. Clocks synchronised by NTP differ
/// by much less.
pub const MAX_AHEAD: Duration = Duration::from_millis(500);

/// A stamp: 52 bits of microseconds since 1970, which last until 2112, and a 12-bit counter.
///
/// Its text form has 16 hexadecimal digits, which sort in the order of the stamps.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(into = "String", try_from = "String")]
pub struct Stamp(u64);

/// The text is not a stamp.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a stamp of a hybrid logical clock: a stamp has 16 lower-case hexadecimal digits"
)]
pub struct InvalidStamp(String);

/// The stamp is too far ahead of the local clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "a stamp is {} ms ahead of this clock, more than the {} ms allowed: one of the two clocks is wrong",
    ahead.as_millis(), MAX_AHEAD.as_millis()
)]
pub struct TooFarAhead {
    /// How far it is ahead.
    pub ahead: Duration,
}

impl Stamp {
    /// Returns the lowest stamp of this microsecond.
    fn of(wall: Timestamp) -> Self {
        let micros = u64::try_from(wall.as_microsecond()).unwrap_or_default();
        Self(micros.min(u64::MAX >> COUNT_BITS) << COUNT_BITS)
    }

    /// Returns the next higher stamp. The highest stamp has no successor and returns itself.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns the stamp's wall-clock time.
    #[must_use]
    pub fn wall(self) -> Timestamp {
        // 52 bits of microseconds are always in range.
        Timestamp::UNIX_EPOCH + Duration::from_micros(self.0 >> COUNT_BITS)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl FromStr for Stamp {
    type Err = InvalidStamp;

    fn from_str(text: &str) -> Result<Self, InvalidStamp> {
        let digits = text.len() == 16
            && text
                .bytes()
                .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        let value = if digits {
            u64::from_str_radix(text, 16).ok()
        } else {
            None
        };
        value
            .map(Self)
            .ok_or_else(|| InvalidStamp(text.chars().take(32).collect()))
    }
}

impl From<Stamp> for String {
    fn from(stamp: Stamp) -> Self {
        stamp.to_string()
    }
}

impl TryFrom<String> for Stamp {
    type Error = InvalidStamp;

    fn try_from(text: String) -> Result<Self, InvalidStamp> {
        text.parse()
    }
}

/// A hybrid logical clock.
#[derive(Debug, Default)]
pub struct Hlc(AtomicU64);

impl Hlc {
    /// Returns a stamp for an event that happens now. It is above every stamp seen or issued
    /// before.
    pub fn now(&self, wall: Timestamp) -> Stamp {
        self.advance(Stamp::default(), wall)
    }

    /// Records a received stamp, and returns a stamp above it.
    ///
    /// # Errors
    /// If the stamp is too far ahead. The clock then stays unchanged, so that one wrong clock does
    /// not advance all others.
    pub fn observe(&self, stamp: Stamp, wall: Timestamp) -> Result<Stamp, TooFarAhead> {
        let ahead = Duration::try_from(stamp.wall().duration_since(wall)).unwrap_or_default();
        if ahead > MAX_AHEAD {
            Err(TooFarAhead { ahead })
        } else {
            Ok(self.advance(stamp, wall))
        }
    }

    /// Returns a stamp for a write that replaces something with the stamp `stamp`. It is always
    /// above `stamp`, even if that is too far ahead to be accepted.
    pub fn above(&self, stamp: Stamp, wall: Timestamp) -> Stamp {
        self.observe(stamp, wall)
            .unwrap_or_else(|_| self.now(wall).max(stamp.next()))
    }

    fn advance(&self, seen: Stamp, wall: Timestamp) -> Stamp {
        let next = |now: u64| Stamp(now.max(seen.0)).next().max(Stamp::of(wall)).0;
        let before = self
            .0
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |now| Some(next(now)));
        Stamp(next(before.unwrap_or_else(|now| now)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(micros: i64) -> Timestamp {
        Timestamp::from_microsecond(micros).unwrap()
    }

    #[test]
    fn stamps_rise_even_if_the_wall_clock_does_not() {
        let clock = Hlc::default();
        let stamps = [at(5_000), at(5_000), at(4_000), at(6_000)].map(|wall| clock.now(wall));
        assert!(
            stamps.is_sorted() && stamps[0] < stamps[1] && stamps[1] < stamps[2],
            "{stamps:?}"
        );
        assert_eq!(
            (stamps[0].wall(), stamps[2].wall(), stamps[3].wall()),
            (at(5_000), at(5_000), at(6_000))
        );
    }

    #[test]
    fn later_stamps_are_above_all_stamps_seen() {
        let (ahead, behind) = (Hlc::default(), Hlc::default());
        let sent = ahead.now(at(300_000));
        let received = behind.observe(sent, at(0)).unwrap();
        let answered = behind.now(at(1));
        assert!(sent < received && received < answered);
        assert!(ahead.observe(answered, at(300_001)).unwrap() > answered);
    }

    #[test]
    fn a_stamp_too_far_ahead_is_rejected() {
        let (wrong, clock) = (Hlc::default(), Hlc::default());
        let far = wrong.now(at(3_600_000_000));
        let error = clock.observe(far, at(0)).unwrap_err();
        assert!(error.to_string().contains("3600000 ms ahead"), "{error}");
        assert_eq!(clock.now(at(7)).wall(), at(7));
        let limit = wrong.observe(Stamp::of(at(500_000)), at(0)).unwrap();
        assert!(limit > far, "the last accepted moment");
        // An object with such a stamp can still be written.
        assert_eq!(
            (clock.above(far, at(8)), clock.now(at(9)).wall()),
            (far.next(), at(9))
        );
        assert_eq!(
            clock.above(Stamp(u64::MAX), at(9)),
            Stamp(u64::MAX),
            "the highest stamp has no successor"
        );
    }

    #[test]
    fn stamps_as_text_round_trip_and_sort() {
        let clock = Hlc::default();
        let stamps: Vec<Stamp> = [0, 1, 1, 15, 16, 1_750_000_000_000_000]
            .map(|micros| clock.now(at(micros)))
            .into();
        let texts: Vec<String> = stamps.iter().map(Stamp::to_string).collect();
        assert!(
            texts.is_sorted() && texts.iter().all(|text| text.len() == 16),
            "{texts:?}"
        );
        assert!(
            texts
                .iter()
                .zip(&stamps)
                .all(|(text, stamp)| text.parse() == Ok(*stamp))
        );
        assert_eq!(
            serde_json::to_string(&stamps[0]).unwrap(),
            format!("\"{}\"", texts[0])
        );
        for text in [
            "",
            "00",
            "000000000000000G",
            "00000000000000000",
            "+000000000000001",
            "000000000000000A",
        ] {
            assert!(text.parse::<Stamp>().is_err(), "{text}");
        }
    }

    #[test]
    fn surplus_stamps_use_the_next_microsecond() {
        let clock = Hlc::default();
        let last = (0..5_000).map(|_| clock.now(at(1))).last().unwrap();
        assert_eq!(last.wall(), at(2));
    }
}
