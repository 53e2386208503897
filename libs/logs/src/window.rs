//! Counts the entries of a log by interval, and sums the intervals of the last minute.

use std::{collections::BTreeMap, ops::RangeInclusive};

use crate::{entries::Class, words::Words};

/// The length of an interval in seconds, which is also the time between two reads.
pub const INTERVAL: i64 = 5;

/// The seconds that are compared.
pub const WINDOW: i64 = 60;

/// In how many intervals a sign must show. Anything shorter is a burst.
pub const LASTING: usize = 4;

/// For how many seconds entries may pause without having ceased, as retries do.
const LONGEST_PAUSE: i64 = 20;

/// The fewest requests that give a share.
const ENOUGH_REQUESTS: u32 = 20;

/// The fewest failures that can matter.
pub const FEW_FAILURES: u32 = 10;

/// The most kinds of each class in an interval. Any more count as a kind without words.
const MAX_KINDS: usize = 16;

/// A kind of entries.
pub type Kind = (Class, Words);

/// The entries of some time.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// For how many seconds of that time all lines were read. A busy log is only sampled.
    pub seconds: f64,
    /// The requests with a status below 400.
    pub served: u32,
    /// The other requests.
    pub unserved: u32,
    /// The errors, the warnings, and the other entries that report no request.
    pub kinds: BTreeMap<Kind, u32>,
}

impl Counts {
    pub fn add(&mut self, (class, words): Kind, status: Option<u16>) {
        self.served += u32::from(status.is_some_and(|status| status < 400));
        self.unserved += u32::from(status >= Some(400));
        if status.is_some() && !class.is_problem() {
            return;
        }
        let is_full = || self.kinds.keys().filter(|(of, _)| *of == class).count() >= MAX_KINDS;
        let has_room = self.kinds.contains_key(&(class, words)) || !is_full();
        let words = if has_room { words } else { Words::default() };
        *self.kinds.entry((class, words)).or_default() += 1;
    }

    pub fn count(&self, is_meant: impl Fn(Kind) -> bool) -> u32 {
        let meant = self.kinds.iter().filter(|(kind, _)| is_meant(**kind));
        meant.map(|(_, count)| count).sum()
    }

    pub fn errors(&self) -> u32 {
        self.count(|(class, _)| class == Class::Error)
    }

    /// One failure may be both an error and a failed request.
    pub fn failures(&self) -> u32 {
        self.errors().max(self.unserved)
    }

    /// The share of successful requests, if there are enough.
    pub fn share(&self) -> Option<f64> {
        let requests = self.served + self.unserved;
        (requests >= ENOUGH_REQUESTS).then(|| f64::from(self.served) / f64::from(requests))
    }

    /// Whether an access log shows that half of the requests succeed.
    pub fn serves(&self) -> bool {
        self.share() >= Some(0.5)
    }

    /// A count of this time as a number in a second.
    pub fn rate(&self, count: u32) -> f64 {
        f64::from(count) / self.seconds.max(0.001)
    }
}

/// Whether a log shows more failures than is usual for its workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Trouble {
    /// It does not.
    Quiet,
    /// It does, but they may be a burst.
    Begins,
    /// They go on.
    Lasts,
}

/// Some successive intervals of a log.
pub struct Window<'a> {
    /// The numbers of the first and the last one.
    span: RangeInclusive<i64>,
    intervals: &'a BTreeMap<i64, Counts>,
    pub sum: Counts,
}

impl<'a> Window<'a> {
    /// The intervals from one Unix second to another.
    pub fn of(intervals: &'a BTreeMap<i64, Counts>, from: i64, until: i64) -> Self {
        let span = from.min(until).div_euclid(INTERVAL)..=until.div_euclid(INTERVAL);
        let mut sum = Counts::default();
        for (_, counts) in intervals.range(span.clone()) {
            sum.seconds += counts.seconds;
            sum.served += counts.served;
            sum.unserved += counts.unserved;
            for (kind, count) in &counts.kinds {
                *sum.kinds.entry(*kind).or_default() += count;
            }
        }
        Self {
            span,
            intervals,
            sum,
        }
    }

    /// The numbers of the intervals that have any of these entries.
    fn having(&self, count: impl Fn(&Counts) -> u32) -> Vec<i64> {
        let all = self.intervals.range(self.span.clone());
        let having = all.filter(|(_, counts)| count(counts) > 0);
        having.map(|(number, _)| *number).collect()
    }

    /// Whether these entries show in several intervals, and have not ceased. One interval less is
    /// enough if the others are empty, as with a program that buffers its output.
    pub fn keeps_having(&self, count: impl Fn(&Counts) -> u32) -> bool {
        let having = self.having(count);
        let is_recent = |last: &i64| (self.span.end() - last) * INTERVAL <= LONGEST_PAUSE;
        let with_entries = self.having(|counts| counts.count(|_| true) + counts.served);
        let needed = with_entries.len().clamp(LASTING - 1, LASTING);
        having.len() >= needed && having.last().is_some_and(is_recent)
    }

    /// Whether these entries show in several intervals since the Unix second `warm_at`, and go on
    /// at half of their rate or more. Noise at a start, and a burst with a trickle after it, do
    /// not.
    pub fn lasts(&self, warm_at: i64, count: impl Fn(&Counts) -> u32) -> bool {
        let having = self.having(&count);
        let warm = (having.iter()).filter(|number| **number * INTERVAL >= warm_at);
        let lately = self.intervals.range(self.span.end() - 2..=*self.span.end());
        let (recent, seconds) = lately.fold((0, 0.0), |(sum, seconds), (_, counts)| {
            (sum + count(counts), seconds + counts.seconds)
        });
        let usual = self.sum.rate(count(&self.sum)) * seconds;
        warm.count() >= LASTING && recent > 0 && 2.0 * f64::from(recent) >= usual
    }

    /// Compares the failures with a usual number in a minute.
    pub fn trouble(&self, warm_at: i64, usual: u32) -> Trouble {
        let failures = self.sum.failures();
        let is_unusual = self.sum.rate(failures) * 60.0 >= 2.0 * f64::from(usual);
        if failures < FEW_FAILURES || !is_unusual || self.sum.serves() {
            Trouble::Quiet
        } else if self.lasts(warm_at, Counts::failures) {
            Trouble::Lasts
        } else {
            Trouble::Begins
        }
    }
}
