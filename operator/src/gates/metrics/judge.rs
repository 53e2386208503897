//! Decides whether the pods that have a revision fail more of their requests than the others. Pure.
//!
//! Both groups are counted in the same intervals, so an outage that they share cancels out. A
//! verdict against the revision needs a difference that is large, that chance does not explain, and
//! that shows in most intervals. Assumes that both groups get the same kind of requests.
//! docs/adr/083-error-rates.md has the reasons.

use std::ops::Add;

/// The fewest requests of each group in an interval. Shorter ones are joined.
const INTERVAL_REQUESTS: f64 = 10.0;

/// The fewest requests of each group by which a revision passes.
const ENOUGH_REQUESTS: f64 = 100.0;

/// How many intervals in a row a burst of errors may last.
const BURST: usize = 3;

/// How many of the newest intervals are also judged alone, for errors that begin late.
const RECENT: usize = 12;

/// The most intervals that are kept.
const MAX_INTERVALS: usize = 120;

/// By how many standard errors the shares must differ.
const SIGNIFICANCE: f64 = 3.0;

/// Some requests.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Count {
    /// All of them.
    pub requests: f64,
    /// Those that have failed.
    pub errors: f64,
}

impl Add for Count {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            errors: self.errors + other.errors,
        }
    }
}

impl Count {
    fn share(self) -> f64 {
        (self.errors / self.requests).min(1.0)
    }
}

/// The requests of both groups in the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Interval {
    /// Those of the pods that have the revision.
    pub changed: Count,
    /// Those of the others.
    pub baseline: Count,
}

impl Add for Interval {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            changed: self.changed + other.changed,
            baseline: self.baseline + other.baseline,
        }
    }
}

impl Interval {
    fn sum(all: &[Self]) -> Self {
        all.iter().copied().fold(Self::default(), Add::add)
    }

    fn has(self, requests: f64) -> bool {
        self.changed.requests.min(self.baseline.requests) >= requests
    }

    fn excess(self) -> f64 {
        self.changed.share() - self.baseline.share()
    }

    /// The z-test of two proportions.
    fn is_significant(self) -> bool {
        let pooled = (self.changed + self.baseline).share();
        let weight = self.changed.requests.recip() + self.baseline.requests.recip();
        self.excess() >= SIGNIFICANCE * (pooled * (1.0 - pooled) * weight).sqrt()
    }
}

/// What the intervals of one counter say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// There are too few requests or intervals.
    Open,
    /// The revision is not worse.
    Sound,
    /// The revision has more errors, but not for long enough to tell them from a burst.
    Suspect,
    /// It is worse.
    Worse,
}

/// The intervals of one counter.
#[derive(Clone, Debug, Default)]
pub struct Series {
    complete: Vec<Interval>,
    open: Interval,
}

impl Series {
    pub fn push(&mut self, interval: Interval) {
        self.open = self.open + interval;
        if self.open.has(INTERVAL_REQUESTS) {
            if self.complete.len() == MAX_INTERVALS {
                self.complete.remove(0);
            }
            self.complete.push(std::mem::take(&mut self.open));
        }
    }

    pub fn total(&self) -> Interval {
        Interval::sum(&self.complete) + self.open
    }

    /// `tolerance` is the difference of the shares that does not count, such as 0.02.
    pub fn verdict(&self, tolerance: f64) -> Verdict {
        let all = self.complete.as_slice();
        let recent = &all[all.len().saturating_sub(RECENT)..];
        let goes_on = all.last().is_some_and(|last| last.excess() > 0.0);
        let differs = |sum: Interval| sum.excess() > tolerance && sum.is_significant();
        let is_worse = |span: &[Interval]| {
            let worse = span.iter().filter(|one| one.excess() > tolerance).count();
            // A burst in either group must not decide.
            let (mut sorted, fifth) = (span.to_vec(), span.len() / 5);
            sorted.sort_by(|a, b| a.excess().total_cmp(&b.excess()));
            worse > BURST
                && worse * 3 >= span.len() * 2
                && differs(Interval::sum(&sorted[fifth..span.len() - fifth]))
        };
        if goes_on && (is_worse(all) || is_worse(recent)) {
            Verdict::Worse
        } else if goes_on && differs(Interval::sum(recent)) {
            Verdict::Suspect
        } else if all.len() > BURST && self.total().has(ENOUGH_REQUESTS) {
            Verdict::Sound
        } else {
            Verdict::Open
        }
    }
}
