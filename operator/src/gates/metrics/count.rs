//! Counted requests, and the tests of whether two groups of pods differ in them. Pure.

use std::{iter::Sum, ops::Add};

/// The least share of all answers that a collapse must cost.
const COLLAPSE: f64 = 0.25;

/// How much of the successful answers that are gone must show up as other answers. A pod that
/// merely gets less traffic has lost nothing.
const REPLACED: f64 = 0.25;

/// Some requests.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Count {
    /// All of them.
    pub requests: f64,
    /// Those that have failed by the server's fault.
    pub errors: f64,
    /// Those that were refused, as with 404.
    pub refusals: f64,
    /// Those that were sent elsewhere.
    pub redirects: f64,
    /// The time in which they came, summed over the pods.
    pub seconds: f64,
}

impl Add for Count {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            requests: self.requests + other.requests,
            errors: self.errors + other.errors,
            refusals: self.refusals + other.refusals,
            redirects: self.redirects + other.redirects,
            seconds: self.seconds + other.seconds,
        }
    }
}

impl Count {
    /// The growth since an earlier reading. A counter that has fallen was reset, and says nothing.
    pub fn since(self, earlier: Self, seconds: f64) -> Option<Self> {
        let more = Self {
            requests: self.requests - earlier.requests,
            errors: self.errors - earlier.errors,
            refusals: self.refusals - earlier.refusals,
            redirects: self.redirects - earlier.redirects,
            seconds,
        };
        let parts = [more.requests, more.errors, more.refusals, more.redirects];
        parts.iter().all(|part| *part >= 0.0).then_some(more)
    }

    /// The share of errors; NaN without requests.
    pub fn share(self) -> f64 {
        self.errors.min(self.requests) / self.requests
    }

    /// The same requests, of which the refused ones count as errors too.
    pub fn with_refusals(self) -> Self {
        Self {
            errors: self.errors + self.refusals,
            refusals: 0.0,
            ..self
        }
    }

    /// The same requests, of which all but the successful ones count as errors.
    pub fn strictly(self) -> Self {
        Self {
            errors: self.errors + self.refusals + self.redirects,
            refusals: 0.0,
            redirects: 0.0,
            ..self
        }
    }

    /// The requests that are no errors.
    pub fn successes(self) -> f64 {
        (self.requests - self.errors).max(0.0)
    }

    /// How many of them a pod answers in a second.
    pub fn success_rate(self) -> f64 {
        self.successes() / self.seconds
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

impl<'a> Sum<&'a Self> for Interval {
    fn sum<I: Iterator<Item = &'a Self>>(all: I) -> Self {
        all.copied().fold(Self::default(), Add::add)
    }
}

impl Interval {
    /// Whether each group has had this many requests.
    pub fn has(self, requests: f64) -> bool {
        self.changed.requests.min(self.baseline.requests) >= requests
    }

    /// The same requests, as `view` counts them.
    pub fn seen(self, view: fn(Count) -> Count) -> Self {
        Self {
            changed: view(self.changed),
            baseline: view(self.baseline),
        }
    }

    /// By how much the share of errors is higher with the revision.
    pub fn excess(self) -> f64 {
        self.changed.share() - self.baseline.share()
    }

    /// The z-test of two proportions. A baseline that stands in for several intervals weighs no
    /// more than the `observed` requests behind it.
    pub fn is_significant(self, standard_errors: f64, observed: f64) -> bool {
        let (changed, baseline) = (self.changed.requests, self.baseline.requests.min(observed));
        let errors = self.changed.share() * changed + self.baseline.share() * baseline;
        let (pooled, weight) = (
            errors / (changed + baseline),
            changed.recip() + baseline.recip(),
        );
        self.excess() >= standard_errors * (pooled * (1.0 - pooled) * weight).sqrt()
    }

    /// Whether half of the successful answers have given way to others. Their number must fall as
    /// well as their share, because a scanner only adds to the requests.
    pub fn has_collapsed(self, standard_errors: f64) -> bool {
        let Self { changed, baseline } = self;
        let part = changed.seconds / (changed.seconds + baseline.seconds);
        let expected = (changed.successes() + baseline.successes()) * part;
        let is_beyond_chance =
            expected - changed.successes() >= standard_errors * (expected * (1.0 - part)).sqrt();
        let lost = baseline.success_rate() - changed.success_rate();
        let gained = changed.errors / changed.seconds - baseline.errors / baseline.seconds;
        self.excess() > COLLAPSE
            && (1.0 - changed.share()) * 2.0 <= 1.0 - baseline.share()
            && changed.success_rate() * 2.0 <= baseline.success_rate()
            && gained >= lost * REPLACED
            && is_beyond_chance
    }
}
