//! The times in which nobody has seen a config's pods.
//!
//! Guarantees that such a time counts for no bake time and no deadline, and that the time before
//! it is kept.

use jiff::{SignedDuration, Timestamp};

/// How long kubelet may take to report a pod once the API server answers again. It repeats a
/// report that has failed every 10 s.
const KUBELET_DELAY: SignedDuration = SignedDuration::from_secs(12);

/// Why nobody has seen the pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blindness {
    /// The API server did not answer, so kubelet could not report either.
    Outage,
    /// No operator has looked after the config.
    Absence,
}

/// One time in which nobody has seen the pods, by the operator's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Its cause.
    pub cause: Blindness,
    /// Its start.
    pub from: Timestamp,
    /// Its end, or the current time while it lasts.
    pub until: Timestamp,
}

impl Gap {
    /// When every pod's status is current again. The API server may have been down in an absence
    /// too.
    fn reported_at(self) -> Timestamp {
        self.until.checked_add(KUBELET_DELAY).unwrap_or(self.until)
    }

    /// The end of the time that does not count.
    fn end(self) -> Timestamp {
        match self.cause {
            Blindness::Outage => self.reported_at(),
            Blindness::Absence => self.until,
        }
    }
}

/// What the operator has not seen. The default is an unbroken view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sight {
    /// The gaps in the order of their starts. They may overlap.
    gaps: Vec<Gap>,
}

impl FromIterator<Gap> for Sight {
    fn from_iter<T: IntoIterator<Item = Gap>>(gaps: T) -> Self {
        let mut gaps: Vec<_> = gaps.into_iter().collect();
        gaps.sort_by_key(|gap| gap.from);
        Self { gaps }
    }
}

impl Sight {
    /// How much of the time between two moments nobody has seen.
    #[must_use]
    pub fn unseen(&self, from: Timestamp, until: Timestamp) -> SignedDuration {
        let (mut counted_until, mut sum) = (from, SignedDuration::ZERO);
        for gap in &self.gaps {
            let (start, end) = (gap.from.max(counted_until), gap.end().min(until));
            if start < end {
                sum += end.duration_since(start);
                counted_until = end;
            }
        }
        sum
    }

    /// The time from which a clock would count if it had never stood still between `then` and
    /// `now`.
    #[must_use]
    pub fn shift(&self, then: Timestamp, now: Timestamp) -> Timestamp {
        then.checked_add(self.unseen(then, now)).unwrap_or(then)
    }

    /// The same in Unix seconds.
    #[must_use]
    pub fn shift_second(&self, then: i64, now: i64) -> i64 {
        let time = |second| Timestamp::from_second(second).unwrap_or_default();
        then + self.unseen(time(then), time(now)).as_secs()
    }

    /// The seconds until kubelet has reported all that has happened since `then`; 0 if it has.
    #[must_use]
    pub fn report_delay(&self, then: Timestamp, now: Timestamp) -> u64 {
        let gaps = self.gaps.iter().filter(|gap| gap.end() > then);
        let rest = gaps.map(|gap| gap.reported_at().duration_since(now).as_millis());
        let rest = u64::try_from(rest.max().unwrap_or_default()).unwrap_or_default();
        rest.div_ceil(1000)
    }

    /// The outages of the API server that ended after this Unix second.
    #[must_use]
    pub fn outages_after(&self, second: i64) -> Self {
        let outages = self.outages();
        outages
            .filter(|gap| gap.until.as_second() > second)
            .collect()
    }

    /// Whether the API server was down at this Unix second, or had only just come back.
    #[must_use]
    pub fn had_outage_at(&self, second: i64) -> bool {
        self.outages()
            .any(|gap| (gap.from.as_second()..=gap.end().as_second()).contains(&second))
    }

    fn outages(&self) -> impl Iterator<Item = Gap> {
        let all = self.gaps.iter().copied();
        all.filter(|gap| gap.cause == Blindness::Outage)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Blindness::{Absence, Outage},
        *,
    };

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn sight(gaps: &[(Blindness, i64, i64)]) -> Sight {
        let gap = |&(cause, from, until): &(Blindness, i64, i64)| Gap {
            cause,
            from: at(from),
            until: at(until),
        };
        gaps.iter().map(gap).collect()
    }

    #[test]
    fn each_unseen_second_counts_once() {
        for (gaps, unseen) in [
            (&[][..], 0),
            (&[(Absence, 110, 140)], 30),
            (&[(Outage, 110, 140)], 42),
            (&[(Absence, 120, 160), (Outage, 110, 140)], 50),
            (&[(Absence, 0, 105), (Outage, 190, 200)], 15),
            (&[(Outage, 0, 80), (Absence, 200, 300)], 0),
        ] {
            let seconds = sight(gaps).unseen(at(100), at(200)).as_secs();
            assert_eq!(seconds, unseen, "{gaps:?}");
        }
    }

    #[test]
    fn only_what_began_before_the_end_of_a_gap_waits_for_kubelet() {
        let absent = sight(&[(Absence, 110, 140)]);
        assert_eq!(absent.report_delay(at(100), at(141)), 11);
        assert_eq!(absent.report_delay(at(100), at(152)), 0);
        assert_eq!(absent.report_delay(at(140), at(141)), 0);
    }
}
