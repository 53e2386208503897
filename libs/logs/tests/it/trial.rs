//! A canary beside an old pod. Times are the seconds since the canary got its change.

use std::{collections::BTreeSet, ops::Range};

use jiff::{SignedDuration, Timestamp};
use quorate_logs::{Comparison, Finding, INTERVAL, Ignored, Log, Sign};

use crate::kubelet;

pub const FILE: &str = "/etc/quorate/web/app.conf";

/// The minute before the change and the one after it, and only the latter.
pub const ALWAYS: Range<f64> = -60.0..60.0;
pub const AFTER: Range<f64> = 0.1..60.0;

pub fn at(seconds: f64) -> Timestamp {
    Timestamp::from_second(1_800_000_002).unwrap() + SignedDuration::from_secs_f64(seconds)
}

/// The lines of a container.
#[derive(Clone, Default)]
pub struct Lines(Vec<(Timestamp, String)>);

pub fn lines() -> Lines {
    Lines::default()
}

impl Lines {
    pub fn once(mut self, second: f64, text: &str) -> Self {
        let lines = text.lines().map(|line| (at(second), line.to_owned()));
        self.0.extend(lines);
        self
    }

    /// Adds a text every `period` seconds. `#` in it stands for a number that keeps changing.
    pub fn every(mut self, period: f64, time: Range<f64>, text: &str) -> Self {
        let seconds = (0..).map(|count| (count, time.start + f64::from(count) * period));
        for (count, second) in seconds.take_while(|(_, second)| *second < time.end) {
            self = self.once(second, &text.replace('#', &count.to_string()));
        }
        self
    }

    /// The log of a node whose clock is so many seconds ahead.
    pub fn bytes(&self, skew: i64) -> Vec<u8> {
        let mut all = self.0.clone();
        all.sort_by_key(|(time, _)| *time);
        let skew = SignedDuration::from_secs(skew);
        let line = |(time, text): (Timestamp, String)| format!("{:.9} {text}\n", time + skew);
        all.into_iter().map(line).collect::<String>().into_bytes()
    }
}

#[derive(Clone, Default)]
pub struct Trial {
    pub new: Lines,
    pub old: Option<Lines>,
    /// Whether the canary has started with the change, and so has neither a past nor a reload.
    pub has_started: bool,
    pub trusts_past: bool,
    pub ignored: Vec<String>,
    pub usual_lines: BTreeSet<String>,
    pub usual_failures: Option<u32>,
    /// The seconds by which the canary's node is ahead.
    pub skew: i64,
}

pub fn trial(new: Lines, old: Lines) -> Trial {
    Trial {
        new,
        old: Some(old),
        ..Trial::default()
    }
}

impl Trial {
    pub fn started(self) -> Self {
        Self {
            has_started: true,
            ..self
        }
    }

    pub fn alone(self) -> Self {
        Self { old: None, ..self }
    }

    /// The first harm in a bake time of a minute, or else the last finding, with its time.
    pub fn run(&self) -> (Finding, i32) {
        let skew = SignedDuration::from_secs(self.skew);
        let (switch, ignored) = (at(0.0) + skew, Ignored::new(&self.ignored));
        let files = (!self.has_started).then(|| FILE.to_owned());
        let mut new = Log::since_switch(switch, files.into_iter().collect());
        let mut past = Log::between(at(-60.0) + skew, switch);
        let mut old = Log::since(at(-60.0));
        let new_text = self.new.bytes(self.skew);
        let old_text = self.old.as_ref().map(|lines| lines.bytes(0));
        let mut last = None;
        for second in (1..60).step_by(INTERVAL.try_into().unwrap()) {
            let now = at(second.into());
            kubelet::read(&mut new, &new_text, (now + skew, now), &ignored);
            kubelet::read(&mut past, &new_text, (now + skew, now), &ignored);
            if let Some(text) = &old_text {
                kubelet::read(&mut old, text, (now, now), &ignored);
            }
            let comparison = Comparison {
                log: &new,
                warm_at: at(if self.has_started { 20.0 } else { 0.0 }).as_second(),
                old: vec![&old],
                past: (!self.has_started).then_some(&past),
                trusts_past: self.trusts_past,
                usual_lines: &self.usual_lines,
                usual_failures: self.usual_failures,
            };
            let finding = &last.insert((comparison.finding(), second)).0;
            if matches!(finding, Finding::Harm(..)) {
                break;
            }
        }
        last.unwrap()
    }

    pub fn finding(&self) -> Finding {
        self.run().0
    }

    pub fn sign(&self) -> Option<Sign> {
        match self.finding() {
            Finding::Harm(harm, _) => Some(harm.sign),
            _ => None,
        }
    }

    pub fn is_flood(&self) -> bool {
        matches!(self.sign(), Some(Sign::Flood { .. }))
    }
}
