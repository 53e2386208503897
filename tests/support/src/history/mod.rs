//! The history of a run with faults, simulated or real, and the checks that hold for both.
//!
//! A history is stored as JSON, one [`Entry`] on each line. Its objects are in one namespace. The
//! checks are pure, and allow for a recorder that learns of a write late.

mod configs;
mod primitives;
#[cfg(test)]
mod tests;

use std::{fmt, sync::Arc, time::Duration};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{lock, queue};

pub use configs::pods_converge;
pub use primitives::lease_versions;

/// Ends a check with this message unless the condition holds.
#[macro_export]
macro_rules! require {
    ($holds:expr, $($message:tt)+) => {
        if !$holds {
            return Err(format!($($message)+));
        }
    };
}

/// An event, and its time by the clock that all share.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entry {
    pub at: Duration,
    pub event: Event,
}

/// Something that happened. The events of each client and of each object are in their order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// A version of an object, with its `kind`, as a watch shows it. No version may be missing.
    Stored {
        object: Arc<Value>,
        deleted: bool,
    },
    Files(Files),
    /// A client used the lock on the Lease of this name.
    Lock(String, lock::history::Event),
    Queue(String, queue::history::Event),
    Counted(Counted),
    /// Faults and changes have ended, all had time to catch up, and these pods must have the
    /// published revisions. Only notes follow.
    Settled {
        pods: Vec<String>,
    },
    /// A fault or a command, for people to read.
    Note(String),
}

/// What an application found in the directory of a config.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Files {
    pub pod: String,
    pub config: String,
    /// The revision and hash of the active set's manifest; `None` if a file is missing, or differs
    /// from the manifest.
    pub set: Option<(i64, String)>,
    /// The revision that the pod is pinned to.
    pub pin: Option<i64>,
}

/// A call that ended at the time of its entry, on a counter that starts at 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Counted {
    pub counter: String,
    pub invoked: Duration,
    /// Whether the call adds 1. Otherwise it reads.
    pub increments: bool,
    /// The value after the call; `None` if the result is unknown, or the client was killed.
    pub value: Option<i64>,
}

/// A broken promise.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the check.
    pub check: String,
    pub detail: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.check, self.detail)
    }
}

/// A check, and its name.
pub type Check<T> = (&'static str, fn(&T) -> Result<(), String>);

pub const CHECKS: &[Check<[Entry]>] = &[
    ("revisions-rise", configs::revisions_rise),
    ("one-content", configs::one_content),
    ("terms-rise", configs::terms_rise),
    ("whole-files", configs::whole_files),
    ("files-forward", configs::files_forward),
    ("pinned-pods-stay", configs::pinned_pods_stay),
    ("pods-converge", configs::pods_converge),
    ("lock-exclusion", primitives::lock_exclusion),
    ("lock-tokens", primitives::lock_tokens),
    ("lock-order", primitives::lock_order),
    ("counter-linearizable", primitives::counter_linearizable),
    ("queue-delivery", primitives::queue_delivery),
];

/// Returns the first violation of each of [`CHECKS`].
pub fn check(history: &[Entry]) -> Vec<Violation> {
    violations(CHECKS, history)
}

/// Returns the first violation of each of these checks.
pub fn violations<T: ?Sized>(checks: &[Check<T>], of: &T) -> Vec<Violation> {
    let run = |(name, check): &Check<T>| {
        let (check, detail) = ((*name).to_owned(), check(of).err()?);
        Some(Violation { check, detail })
    };
    checks.iter().filter_map(run).collect()
}

/// Returns the versions of all objects of a kind, and whether each is a deletion.
pub fn stored<'a>(history: &'a [Entry], kind: &'a str) -> impl Iterator<Item = (&'a Value, bool)> {
    history.iter().filter_map(move |entry| match &entry.event {
        Event::Stored { object, deleted } if object["kind"] == kind => Some((&**object, *deleted)),
        _ => None,
    })
}

/// Returns a string of an object's metadata, or an empty one.
pub fn meta<'a>(object: &'a Value, field: &str) -> &'a str {
    object["metadata"][field].as_str().unwrap_or_default()
}

pub fn annotation<'a>(object: &'a Value, name: &str) -> Option<&'a str> {
    object["metadata"]["annotations"][name].as_str()
}
