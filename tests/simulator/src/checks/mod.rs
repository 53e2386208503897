//! The checks that need what only a simulation knows: who wrote, exactly when, and what content
//! means. Those for any history are in `quorate_testing::history`.

pub mod freshness;
pub mod heads;
pub mod limits;
pub mod rollouts;
pub mod rules;
pub mod sharing;
pub mod statuses;
pub mod steps;
pub mod workloads;

use std::{collections::BTreeMap, time::Duration};

use quorate_crds::head::Head;
use quorate_testing::{history::Check, require};
use serde_json::Value;

use crate::trace::{Trace, Write};

/// The start of each value that comes from a Secret.
pub const PASSWORD: &str = "hunter2";

pub const ALWAYS: &[Check<Trace>] = &[
    ("no-resurrection", no_resurrection),
    ("true-words", statuses::true_words),
    ("returns-are-told", statuses::returns_are_told),
];

/// An update never brings a deleted object back.
pub fn no_resurrection(trace: &Trace) -> Result<(), String> {
    for write in trace.writes.iter().filter(|write| write.before.is_null()) {
        require!(
            write.method == "POST",
            "{} at {:?}: {}",
            write.by,
            write.at,
            write.after
        );
    }
    Ok(())
}

pub fn values(head: &Head) -> Value {
    let file = head.bundle.files.get("app.json");
    file.map_or(Value::Null, |file| {
        str::from_utf8(&file.bytes).unwrap().parse().unwrap()
    })
}

/// A write of the operator that replaced a valid head.
struct Transition<'a> {
    /// The time of the write before, after which this one was decided.
    since: Duration,
    at: Duration,
    before: &'a Head,
    after: &'a Head,
}

impl Trace {
    fn named<'a>(&'a self, kind: &'a str, name: &'a str) -> impl Iterator<Item = &'a Write> {
        self.of(kind).filter(move |write| write.name() == name)
    }

    fn configs(&self) -> impl Iterator<Item = &Write> {
        self.named("DistributedConfig", "web")
    }

    pub fn heads(&self) -> impl Iterator<Item = (Duration, &Head)> {
        let writes = self.named("Secret", "web.quorate");
        writes.filter_map(|write| Some((write.at, write.content.as_ref()?)))
    }

    fn transitions(&self) -> impl Iterator<Item = Transition<'_>> {
        let writes = || self.named("Secret", "web.quorate");
        writes()
            .zip(writes().skip(1))
            .filter_map(|(before, write)| {
                Some(Transition {
                    since: before.at,
                    at: write.at,
                    before: before.content.as_ref()?,
                    after: write.content.as_ref().filter(|_| write.is_by_operator())?,
                })
            })
    }

    /// Returns the objects of a kind at a time.
    fn at<'a>(&'a self, kind: &'a str, time: Duration) -> BTreeMap<&'a str, &'a Value> {
        let mut objects = BTreeMap::new();
        for write in self.of(kind).take_while(|write| write.at <= time) {
            objects.insert(write.name(), &*write.after);
        }
        objects
    }

    /// Returns the values of the content with this hash, or null.
    pub fn values(&self, hash: &str) -> Value {
        let mut contents = self
            .writes
            .iter()
            .filter_map(|write| write.content.as_ref());
        contents
            .find(|head| head.hash == hash)
            .map_or_default(values)
    }

    pub fn hash_of(&self, revision: i64) -> Option<&String> {
        Some(
            &self
                .heads()
                .find(|(_, head)| head.revision == revision)?
                .1
                .hash,
        )
    }
}
