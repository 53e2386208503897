//! Finds failing requests, a flood, and a new kind of problem in the counts of new and old pods.

use std::collections::BTreeSet;

use crate::{
    Sign,
    entries::Class,
    window::{Counts, FEW_FAILURES, Kind, Window},
    words::Words,
};

/// The errors of a flood, unless the container has also stopped its usual work.
const MANY_ERRORS: f64 = 50.0;

/// How many times the errors of an old pod make a flood.
const FLOOD_FACTOR: f64 = 5.0;

/// How many times the work of an old pod the canary is taken to get, if no log shows that.
const UNEVEN_TRAFFIC: f64 = 4.0;

/// How many times the failed requests of an old pod show that more requests fail. The share alone
/// also falls when an access log begins to leave out the successful ones.
const FAILURE_FACTOR: f64 = 3.0;

/// How often an old pod must log a line, for that line to show its usual work.
const REGULAR: u32 = 15;

/// The counts of a comparison.
pub struct Sides<'a> {
    pub new: Window<'a>,
    /// Each old pod in the same time.
    pub old: Vec<Counts>,
    /// Each old pod with the minute before, and the canary's past.
    pub earlier: Vec<Counts>,
    pub past: Option<Counts>,
    /// The length of that time.
    pub seconds: f64,
    pub warm_at: i64,
    /// See [`Self::share_of_work`].
    pub work: Option<f64>,
}

impl Sides<'_> {
    /// The highest rate in the same time on an old pod, or in the canary's past.
    fn highest(&self, count: impl Fn(&Counts) -> u32) -> f64 {
        highest(self.old.iter().chain(&self.past), count)
    }

    /// The mean rate of the old pods.
    fn mean(&self, count: impl Fn(&Counts) -> u32) -> f64 {
        let pods = u32::try_from(self.old.len()).unwrap_or(u32::MAX).max(1);
        let rates = self.old.iter().map(|old| old.rate(count(old)));
        rates.sum::<f64>() / f64::from(pods)
    }

    fn rate(&self, count: impl Fn(&Counts) -> u32) -> f64 {
        self.new.sum.rate(count(&self.new.sum))
    }

    pub fn usual_failures(&self) -> u32 {
        rounded(self.highest(Counts::failures) * 60.0)
    }

    /// The highest rate at which these words were logged without the change. A line in an unknown
    /// format counts too, since the change may only have made its level readable.
    fn usual_rate(&self, words: Words) -> f64 {
        let is_alike = |(class, other): Kind| match class {
            Class::Warning | Class::Error => words.are_within(other) || words.are_like(other),
            Class::Unknown => !words.is_empty() && words.are_within(other),
            Class::Routine => false,
        };
        highest(self.old.iter().chain(&self.earlier), |of| {
            of.count(is_alike)
        })
    }

    /// Whether pods without the change have this error too, and not much more rarely for their
    /// work.
    pub fn is_usual(&self, words: Words) -> bool {
        let is_alike = |(class, other): Kind| class == Class::Error && words.are_like(other);
        let traffic = self.work.map_or(UNEVEN_TRAFFIC, |work| work.max(1.0));
        self.rate(|new| new.count(is_alike)) <= FLOOD_FACTOR * traffic * self.usual_rate(words)
    }

    pub fn failing_requests(&self) -> Option<Sign> {
        let mut old = Counts::default();
        for pod in &self.old {
            old.served += pod.served;
            old.unserved += pod.unserved;
        }
        let (new_share, old_share) = (self.new.sum.share()?, old.share()?);
        let (served, unserved) = (|of: &Counts| of.served, |of: &Counts| of.unserved);
        let has_collapsed =
            2.0 * new_share < old_share && 2.0 * self.rate(served) < self.mean(served);
        let fails_more = self.rate(unserved) >= FAILURE_FACTOR * self.highest(unserved);
        let is_harm = has_collapsed && fails_more && self.new.lasts(self.warm_at, unserved);
        is_harm.then(|| Sign::Requests {
            new: rounded(new_share * 100.0),
            old: rounded(old_share * 100.0),
        })
    }

    pub fn flood(&self) -> Option<Sign> {
        let sum = &self.new.sum;
        if self.old.is_empty() || sum.serves() || sum.errors() < FEW_FAILURES {
            return None;
        }
        let is_unusual = |(class, words): &Kind| *class == Class::Error && !self.is_usual(*words);
        let kinds: BTreeSet<Kind> = sum.kinds.keys().copied().filter(is_unusual).collect();
        let unusual = |of: &Counts| of.count(|kind| kinds.contains(&kind));
        // A busy log is only sampled, so the numbers follow from the rates.
        let errors = self.rate(unusual) * self.seconds;
        let old_errors = self.highest(Counts::errors) * self.seconds;
        let is_flood = unusual(sum) >= FEW_FAILURES
            && (errors >= MANY_ERRORS || self.work.is_some_and(|work| work < 0.5))
            && errors >= FLOOD_FACTOR * (1.0 + old_errors)
            && self.new.lasts(self.warm_at, unusual);
        is_flood.then(|| self.as_flood(unusual(sum)))
    }

    pub fn as_flood(&self, count: u32) -> Sign {
        Sign::Flood {
            count: rounded(self.new.sum.rate(count) * self.seconds),
            seconds: rounded(self.seconds),
        }
    }

    /// The canary's work as a multiple of an old pod's, by the lines that these log regularly.
    pub fn share_of_work(&self) -> Option<f64> {
        let all = self.old.iter().flat_map(|old| &old.kinds);
        let regular = all.filter(|((class, _), count)| !class.is_problem() && **count >= REGULAR);
        let regular: BTreeSet<Kind> = regular.map(|(kind, _)| *kind).collect();
        let work = |of: &Counts| of.served + of.count(|kind| regular.contains(&kind));
        let usual = self.mean(work);
        (usual * self.seconds >= f64::from(REGULAR)).then(|| self.rate(work) / usual)
    }

    /// Whether the canary keeps logging a warning or an error that no other log has.
    pub fn has_new_problem(&self) -> bool {
        let is_new = |(class, words): &&Kind| class.is_problem() && self.usual_rate(*words) <= 0.0;
        let mut new = self.new.sum.kinds.keys().filter(is_new);
        new.any(|(_, words)| {
            let is_alike = |(class, other): Kind| class.is_problem() && words.are_like(other);
            self.new.keeps_having(|of| of.count(is_alike))
        })
    }

    /// Whether the canary would be stopped if the old pods were quiet.
    pub fn fails_anyway(&self) -> bool {
        let has_many = |rate: f64| rate * self.seconds >= MANY_ERRORS;
        !self.new.sum.serves()
            && has_many(self.rate(Counts::failures))
            && has_many(FLOOD_FACTOR * self.highest(Counts::failures))
    }
}

fn highest<'a>(all: impl Iterator<Item = &'a Counts>, count: impl Fn(&Counts) -> u32) -> f64 {
    all.map(|of| of.rate(count(of))).fold(0.0, f64::max)
}

#[allow(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "the cast saturates, and counts are not negative"
)]
const fn rounded(number: f64) -> u32 {
    number.round() as u32
}
