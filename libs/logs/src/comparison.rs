//! Decides what the log of one container says about a change.
//!
//! A wrong stop loses a good change, so each rule leans to the side of passing.

use std::collections::BTreeSet;

use crate::{
    Finding, Gap, Harm, Log, Quotes, Sign, Trouble,
    entries::Class,
    refusals::{REFUSAL_TIME, Refusal},
    sides::Sides,
    window::{Counts, INTERVAL, Kind, WINDOW},
};

/// The fewest seconds in which a sign can show in enough intervals.
const SHORTEST_TRIAL: i64 = 3 * INTERVAL;

/// The log of a container that has a change, beside those that show what is normal.
pub struct Comparison<'a> {
    /// The log since the container got the change, or became ready with it.
    pub log: &'a Log,
    /// The Unix second until which it may log the noise of a start.
    pub warm_at: i64,
    /// The logs of its namesakes in old pods.
    pub old: Vec<&'a Log>,
    /// Its own log before the change, or that of its predecessor.
    pub past: Option<&'a Log>,
    /// Whether that past stands in for the old pods once they are gone. It cannot rule out an
    /// outage, so another pod must have shown harm while an old pod was well.
    pub trusts_past: bool,
    /// The digests of lines that name a file, and that every load gives.
    pub usual_lines: &'a BTreeSet<String>,
    /// If the log has stopped this change before, the failures in a minute that were usual then.
    /// The old pods may fail too by now, which must not let the change pass.
    pub usual_failures: Option<u32>,
}

impl Comparison<'_> {
    /// What the logs say at the time of the canary's last read.
    #[must_use]
    pub fn finding(&self) -> Finding {
        let Some(now) = self.log.read_at().map(jiff::Timestamp::as_second) else {
            return Finding::Unjudged(Gap::Unreadable);
        };
        let from = self.log.from.as_second().max(now - WINDOW);
        // A log that was not read beside the canary's could hide an outage.
        let is_current = |log: &&&Log| {
            log.read_at()
                .is_some_and(|at| at.as_second() >= now - INTERVAL)
        };
        let beside = self.old.iter().filter(is_current);
        let earlier = (self.old.iter()).map(|log| log.window(from - WINDOW, now));
        let mut sides = Sides {
            new: self.log.window(from, now),
            old: beside.map(|log| log.window(from, now).sum).collect(),
            earlier: (earlier.chain(self.past.map(Log::last_minute)))
                .map(|window| window.sum)
                .collect(),
            past: self.past.map(|log| log.last_minute().sum),
            seconds: f64::from(u32::try_from(now - from).unwrap_or_default()),
            warm_at: self.warm_at,
            work: None,
        };
        if self.trusts_past && sides.old.is_empty() {
            sides.old.extend(sides.past.clone());
        }
        sides.work = sides.share_of_work();
        if let Some((sign, quotes)) = self.harm(&sides) {
            let usual_failures = (self.usual_failures).unwrap_or_else(|| sides.usual_failures());
            let harm = Harm {
                sign,
                usual_failures,
            };
            return Finding::Harm(harm, quotes);
        }
        let sum = &sides.new.sum;
        let is_known = sum.served + sum.unserved + sum.count(|(class, _)| class != Class::Unknown);
        match () {
            () if now < self.warm_at + SHORTEST_TRIAL => Finding::Unjudged(Gap::TooEarly),
            () if !sides.earlier.is_empty() && sides.has_new_problem() => Finding::Noisy,
            () if is_known == 0 && sum.kinds.is_empty() => Finding::Unjudged(Gap::Silent),
            () if is_known == 0 => Finding::Unjudged(Gap::UnknownFormat),
            () if sides.old.is_empty() => Finding::Unjudged(Gap::NoOldPod),
            () if sides.fails_anyway() => Finding::Unjudged(Gap::OldPodsFail),
            () => Finding::Sound,
        }
    }

    fn harm(&self, sides: &Sides<'_>) -> Option<(Sign, Quotes)> {
        let quotes = |requests: Quotes| {
            let errors = (self.log.errors).quotes(|words| !sides.is_usual(words));
            let unusual: Quotes = [&requests, &errors].into_iter().collect();
            if unusual.0.is_empty() {
                // A usual error has become much more frequent.
                return self.log.errors.quotes(|_| true);
            }
            unusual
        };
        let all_failures = || quotes(self.log.failed_requests.quotes(|_| true));
        if let Some(refusal) = self.refusal(sides) {
            return Some(refusal);
        }
        if let Some(sign) = sides.failing_requests() {
            return Some((sign, all_failures()));
        }
        if let Some(sign) = sides.flood() {
            return Some((sign, quotes(Quotes::default())));
        }
        let fails_again = sides.new.trouble(self.warm_at, self.usual_failures?) == Trouble::Lasts;
        fails_again.then(|| (sides.as_flood(sides.new.sum.failures()), all_failures()))
    }

    /// The pod's own past does not excuse a refusal, or its second refusal would pass.
    fn refusal(&self, sides: &Sides<'_>) -> Option<(Sign, Quotes)> {
        let counts = |line: &&Refusal| {
            let is_soon = |at: jiff::Timestamp| at.duration_since(self.log.from) <= REFUSAL_TIME;
            let has_it_too = |old: &&Log| {
                let is_alike = |(_, words): Kind| words == line.words;
                old.last_minute().sum.count(is_alike) > 1
            };
            let has_it_now = |old: &Counts| old.count(|(_, words)| words == line.words) > 0;
            line.first_at().is_some_and(is_soon)
                && !self.usual_lines.contains(&line.digest)
                && !self.old.iter().any(has_it_too)
                && !sides.old.iter().any(has_it_now)
        };
        let all: Vec<_> = self.log.refusals.all.iter().filter(counts).collect();
        let sign = Sign::Refusal {
            file: all.first()?.file.clone(),
            lines: all.iter().map(|line| line.digest.clone()).collect(),
        };
        Some((sign, all.iter().map(|line| &line.quotes).collect()))
    }
}
