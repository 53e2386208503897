//! All that happened in a simulation.

use std::{
    collections::BTreeMap,
    fmt::Arguments,
    hash::{DefaultHasher, Hasher},
    sync::Arc,
    time::Duration,
};

use http::Method;
use quorate_crds::head::Head;
use quorate_sim_kernel::now;
use quorate_testing::history::{self, Check, Entry, Event, Violation, meta};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A change in etcd, with what only a simulation can know of it.
pub struct Write {
    pub at: Duration,
    pub cluster: usize,
    pub by: String,
    pub method: Method,
    pub kind: &'static str,
    /// The object before the write; null if there was none.
    pub before: Arc<Value>,
    pub after: Arc<Value>,
    /// The content of a valid head, candidate or log entry.
    pub content: Option<Head>,
}

impl Write {
    pub fn name(&self) -> &str {
        meta(&self.after, "name").max(meta(&self.before, "name"))
    }

    pub fn is_by_operator(&self) -> bool {
        self.by.starts_with("operator")
    }
}

#[derive(Default, Serialize, Deserialize)]
pub struct Report {
    pub hash: u64,
    pub violations: Vec<Violation>,
    pub counts: BTreeMap<String, u64>,
}

#[derive(Default)]
pub struct Trace {
    /// The part that a run on real programs has too. Its objects are those of the first cluster.
    pub history: Vec<Entry>,
    pub writes: Vec<Write>,
    pub probes: Vec<crate::checks::freshness::Probe>,
    /// The highest token that an error of a RedLock has named.
    pub highest_reported_token: u64,
    pub is_verbose: bool,
    pub has_wrong_clocks: bool,
    hasher: DefaultHasher,
    violations: Vec<Violation>,
    counts: BTreeMap<&'static str, u64>,
}

impl Trace {
    /// Adds a line to the hash, and prints it in a replay.
    pub fn log(&mut self, line: Arguments<'_>) {
        let line = line.to_string();
        self.hasher.write_u128(now().as_nanos());
        self.hasher.write(line.as_bytes());
        if self.is_verbose {
            println!("{:9.4} {line}", now().as_secs_f64());
        }
    }

    pub fn record(&mut self, event: Event) {
        if !matches!(event, Event::Stored { .. }) {
            self.log(format_args!("{event:?}"));
        }
        self.history.push(Entry { at: now(), event });
    }

    pub fn count(&mut self, what: &'static str) {
        *self.counts.entry(what).or_default() += 1;
    }

    /// Whether this has happened.
    pub fn has_counted(&self, what: &str) -> bool {
        self.counts.contains_key(what)
    }

    /// Records a fault or a command.
    pub fn note(&mut self, what: &'static str, detail: &str) {
        self.count(what);
        self.record(Event::Note(format!("{what}: {detail}")));
    }

    /// Records the result of a check that a scenario makes on its way.
    pub fn expect(&mut self, check: &str, result: Result<(), String>) {
        if let Err(detail) = result
            && self.violations.iter().all(|known| known.check != check)
        {
            let check = check.to_owned();
            self.violations.push(Violation { check, detail });
        }
    }

    /// Runs the checks of all histories, and these.
    pub fn check(&mut self, lists: &[&[Check<Self>]]) {
        self.violations.extend(history::check(&self.history));
        for checks in [crate::checks::ALWAYS].iter().chain(lists) {
            self.violations.extend(history::violations(checks, self));
        }
    }

    pub fn of<'a>(&'a self, kind: &'a str) -> impl DoubleEndedIterator<Item = &'a Write> {
        self.writes.iter().filter(move |write| write.kind == kind)
    }

    pub fn report(&self) -> Report {
        let counts = self
            .counts
            .clone()
            .into_iter()
            .chain([("virtual seconds", now().as_secs())]);
        Report {
            hash: self.hasher.finish(),
            violations: self.violations.clone(),
            counts: counts
                .map(|(what, count)| (what.to_owned(), count))
                .collect(),
        }
    }
}
