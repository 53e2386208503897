//! Decides whether the pods that have a revision fail more of their requests than the others. Pure.
//!
//! Both groups are counted in the same intervals, so an outage that they share cancels out. A
//! verdict against the revision needs a difference that chance does not explain, and that outlasts
//! a burst. Two rules look for it:
//!
//! 1. A *steady* difference may be small, but shows in most intervals with enough requests.
//! 2. A *gross* one shows in the last few requests, however long these took to come.
//!
//! When the other pods are gone, what they showed stands in for them. An outage then no longer
//! cancels out, so only a revision that has never served is blamed. Assumes that both groups get
//! the same kind of requests. docs/adr/083-error-rates.md has the reasons.

use std::convert::identity;

use super::count::{Count, Interval};

/// The fewest requests of each group in an interval. Shorter ones are joined.
const INTERVAL_REQUESTS: f64 = 10.0;

/// The fewest requests of each group by which a revision passes.
pub const ENOUGH_REQUESTS: f64 = 100.0;

/// How many intervals in a row a burst of errors may last.
pub const BURST: usize = 3;

/// How many of the newest intervals are also judged alone, for errors that begin late.
const RECENT: usize = 12;

/// The most intervals that are kept.
const MAX_INTERVALS: usize = 120;

/// By how many standard errors the shares must differ for a verdict.
const SIGNIFICANCE: f64 = 3.0;

/// How many of the last requests the rule for a gross difference looks at.
const LAST_REQUESTS: u8 = 20;

/// The fewest requests that make a baseline.
const BASELINE_REQUESTS: f64 = 5.0;

/// The share of errors that needs no baseline to be worth a report.
const NEARLY_ALL: f64 = 0.9;

/// The least tolerance against a baseline of another time.
const DRIFT: f64 = 0.1;

/// How many successful answers, at the usual rate, show that a revision can serve.
const SERVED_REQUESTS: f64 = 10.0;

/// What the last requests must show.
struct Evidence {
    /// The difference of the shares of errors.
    excess: f64,
    /// The number of failed requests.
    failures: f64,
    standard_errors: f64,
}

const GROSS: Evidence = Evidence {
    excess: 0.5,
    failures: 15.0,
    standard_errors: SIGNIFICANCE,
};

const SUSPICIOUS: Evidence = Evidence {
    excess: 0.2,
    failures: 3.0,
    standard_errors: 2.0,
};

/// What the intervals of one counter say.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// There are too few requests or intervals.
    Open,
    /// The revision is not worse.
    Sound,
    /// The revision has more errors, but too few or too briefly to tell them from a burst.
    Suspect,
    /// Its requests fail, and nothing tells whether the revision or an outage is the cause.
    Failing,
    /// It is worse.
    Worse,
}

/// The intervals of one counter.
#[derive(Clone, Debug, Default)]
pub struct Series {
    complete: Vec<Interval>,
    open: Interval,
    last: LastRequests,
    /// All that was counted, without what has stood in for the baseline.
    total: Interval,
    /// The newest requests that make a baseline, and those after them.
    newest_baseline: (Count, Count),
    is_from_memory: bool,
    has_had_sound_baseline: bool,
    /// The highest share of successes that a pod of the baseline has had since its start.
    best_lifetime: f64,
    /// The successful answers of the intervals in which the revision did as well as the baseline.
    served: f64,
}

/// The checks that have found the last requests of the revision.
#[derive(Clone, Debug, Default)]
struct LastRequests {
    /// Each has a request, and includes the checks before it that had none.
    checks: Vec<Interval>,
    /// What the checks without a request have found since.
    idle: Interval,
    idle_checks: usize,
}

impl LastRequests {
    fn push(&mut self, interval: Interval) {
        self.idle = self.idle + interval;
        if self.idle.changed.requests < 1.0 {
            self.idle_checks += 1;
            return;
        }
        self.checks.push(std::mem::take(&mut self.idle));
        self.idle_checks = 0;
        let is_enough = |checks: &[Interval]| {
            checks.len() > BURST
                && checks.iter().sum::<Interval>().changed.requests >= f64::from(LAST_REQUESTS)
        };
        while is_enough(&self.checks[1..]) {
            self.checks.remove(0);
        }
    }

    /// A baseline from after the last request counts only for want of one from the same time.
    fn sum(&self) -> Interval {
        let sum: Interval = self.checks.iter().sum();
        if sum.baseline.requests < BASELINE_REQUESTS {
            sum + self.idle
        } else {
            sum
        }
    }

    /// Whether failures go on, and have outlasted a burst. Checks without a request show no end.
    fn outlast_a_burst(&self, view: fn(Count) -> Count) -> bool {
        let has_failed = |check: &&Interval| view(check.changed).share() >= GROSS.excess;
        self.checks.last().as_ref().is_some_and(has_failed)
            && self.checks.iter().filter(has_failed).count() + self.idle_checks > BURST
    }
}

impl Series {
    /// Adds what both groups have served in the same time. A baseline alone is only remembered.
    pub fn push(&mut self, interval: Interval) {
        self.total = self.total + interval;
        let (newest, next) = &mut self.newest_baseline;
        *next = *next + interval.baseline;
        if next.requests >= BASELINE_REQUESTS {
            *newest = std::mem::take(next);
            self.has_had_sound_baseline |= newest.share() <= DRIFT;
        }
        if interval.changed.seconds > 0.0 {
            self.is_from_memory = false;
            self.add(interval);
        }
    }

    /// Adds what the revision has served after the other pods were gone. An outage that began in
    /// their last moments must not count against it.
    pub fn push_alone(&mut self, changed: Count) {
        self.total.changed = self.total.changed + changed;
        let (all, newest) = (self.total.baseline, self.newest_baseline.0);
        let has_worsened = newest.share() > all.share() + DRIFT;
        let baseline = if has_worsened { newest } else { all };
        self.is_from_memory = true;
        self.add(Interval { changed, baseline });
    }

    fn add(&mut self, interval: Interval) {
        let beside_usual = Interval {
            baseline: self.total.baseline,
            ..interval
        };
        let Interval { changed, baseline } = beside_usual.seen(Count::strictly);
        if beside_usual.excess() <= DRIFT && changed.success_rate() * 2.0 >= baseline.success_rate()
        {
            self.served += changed.successes();
        }
        self.last.push(interval);
        self.open = self.open + interval;
        if self.open.has(INTERVAL_REQUESTS) {
            if self.complete.len() == MAX_INTERVALS {
                self.complete.remove(0);
            }
            self.complete.push(std::mem::take(&mut self.open));
        }
    }

    /// Whether the baseline has served, and now fails most of its requests.
    pub fn has_lost_its_baseline(&self) -> bool {
        let was_better = (1.0 - self.total.baseline.share()) * 2.0 < self.best_lifetime;
        (self.has_had_sound_baseline || was_better) && self.is_baseline_down()
    }

    /// Whether most of the baseline's newest requests have failed.
    pub fn is_baseline_down(&self) -> bool {
        self.newest_baseline.0.share() > GROSS.excess
    }

    /// Notes what a pod of the baseline has served since its start, which may be before an outage.
    pub fn note_lifetime(&mut self, total: Count) {
        if total.successes() >= SERVED_REQUESTS {
            self.best_lifetime = self.best_lifetime.max(1.0 - total.share());
        }
    }

    /// Whether most of the revision's last requests have succeeded.
    pub fn has_served(&self) -> bool {
        let last = self.last().changed;
        last.with_refusals().successes() >= BASELINE_REQUESTS && last.share() < GROSS.excess
    }

    /// All requests that were counted.
    pub const fn total(&self) -> Interval {
        self.total
    }

    /// The last requests of the revision, and those of the baseline in that time.
    pub fn last(&self) -> Interval {
        self.last.sum()
    }

    /// `tolerance` is the difference of the shares that does not count, such as 0.02.
    pub fn verdict(&self, tolerance: f64) -> Verdict {
        let tolerance = tolerance.max(if self.is_from_memory { DRIFT } else { 0.0 });
        let steady = self.steady_verdict(tolerance);
        let gross = self.difference(&GROSS, tolerance);
        if steady == Verdict::Worse || gross.is_some_and(|view| self.last.outlast_a_burst(view)) {
            let may_be_an_outage = self.is_from_memory && self.served >= SERVED_REQUESTS;
            return if may_be_an_outage {
                Verdict::Failing
            } else {
                Verdict::Worse
            };
        }
        let changed = self.last().changed;
        let fails_alone = !self.has_baseline()
            && changed.share() > NEARLY_ALL.max(tolerance)
            && changed.errors >= SUSPICIOUS.failures;
        if fails_alone && changed.errors >= GROSS.failures && self.last.outlast_a_burst(identity) {
            Verdict::Failing
        } else if fails_alone || self.difference(&SUSPICIOUS, tolerance).is_some() {
            Verdict::Suspect
        } else {
            steady
        }
    }

    /// Whether the revision is worse, or grossly so for however short a time.
    pub fn is_clearly_worse(&self) -> bool {
        self.difference(&GROSS, DRIFT).is_some() || self.steady_verdict(DRIFT) == Verdict::Worse
    }

    /// Whether the revision has lost successful answers to others than errors.
    pub fn has_collapsed(&self, tolerance: f64) -> bool {
        self.collapse(&SUSPICIOUS, tolerance).is_some()
            && !self.has_more_errors(&SUSPICIOUS, tolerance)
    }

    /// Whether the revision has lost successful answers, and refuses more requests.
    pub fn has_refusals(&self) -> bool {
        let last = self.last();
        self.has_collapsed(DRIFT) && last.seen(Count::with_refusals).excess() > last.excess()
    }

    /// Whether the revision's last requests have clearly failed more by the server's fault.
    pub fn has_more_server_errors(&self) -> bool {
        self.last().excess() > DRIFT
    }

    fn has_baseline(&self) -> bool {
        let observed = self.total.baseline.requests;
        self.last().baseline.requests.min(observed) >= BASELINE_REQUESTS
    }

    /// The way of counting failures in which the last requests show this evidence.
    fn difference(&self, evidence: &Evidence, tolerance: f64) -> Option<fn(Count) -> Count> {
        if self.has_more_errors(evidence, tolerance) {
            Some(identity)
        } else {
            self.collapse(evidence, tolerance)
        }
    }

    fn shows(&self, last: Interval, evidence: &Evidence, tolerance: f64) -> bool {
        self.has_baseline()
            && last.excess() > tolerance
            && last.changed.errors >= evidence.failures
            && last.is_significant(evidence.standard_errors, self.total.baseline.requests)
    }

    fn has_more_errors(&self, evidence: &Evidence, tolerance: f64) -> bool {
        self.shows(self.last(), evidence, tolerance.max(evidence.excess))
    }

    /// A redirect is the success of some services, and has replaced that of others.
    fn collapse(&self, evidence: &Evidence, tolerance: f64) -> Option<fn(Count) -> Count> {
        let views: [fn(Count) -> Count; 2] = [Count::with_refusals, Count::strictly];
        views.into_iter().find(|view| {
            let last = self.last().seen(*view);
            self.shows(last, evidence, tolerance) && last.has_collapsed(evidence.standard_errors)
        })
    }

    fn steady_verdict(&self, tolerance: f64) -> Verdict {
        let (all, observed) = (self.complete.as_slice(), self.total.baseline.requests);
        let recent = &all[all.len().saturating_sub(RECENT)..];
        let goes_on = all.last().is_some_and(|last| last.excess() > 0.0);
        let differs = |span: &[Interval]| {
            let sum: Interval = span.iter().sum();
            sum.excess() > tolerance && sum.is_significant(SIGNIFICANCE, observed)
        };
        let is_worse = |span: &[Interval]| {
            let is_above = |interval: &&Interval| interval.excess() > tolerance;
            let worse = span.iter().filter(is_above).count();
            // A burst in either group must not decide.
            let (mut sorted, fifth) = (span.to_vec(), span.len() / 5);
            sorted.sort_by(|a, b| a.excess().total_cmp(&b.excess()));
            worse > BURST
                && worse * 3 >= span.len() * 2
                && differs(&sorted[fifth..span.len() - fifth])
        };
        if goes_on && (is_worse(all) || is_worse(recent)) {
            Verdict::Worse
        } else if goes_on && differs(recent) {
            Verdict::Suspect
        } else if all.len() > BURST && self.total.has(ENOUGH_REQUESTS) {
            Verdict::Sound
        } else {
            Verdict::Open
        }
    }
}
