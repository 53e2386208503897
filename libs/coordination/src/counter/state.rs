//! The counter as a pure state machine: registration of writers, and batches of operations.
//!
//! A writer registers under a random id before its first batch, and numbers its batches. One write
//! changes the value and this number, so a batch that was applied already is recognised by its
//! number. Its results can be computed again from the value before it and the bounds at that time,
//! which the writer's entry keeps. **A batch whose writer has no entry is never applied**: it may
//! have been applied before the entry disappeared.
//!
//! An operation with an idempotency key has its own entry, created in the write that applies it.
//! Keyed operations therefore come last in a batch: the results before them follow from the
//! writer's entry, and theirs from their own. These entries move on to [`super::Bucket`]s.

use std::{fmt, time::Duration};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{
    CounterKey, CounterWrite, CounterWriter, DistributedCounterSpec, DistributedCounterStatus,
    MAX_COUNTER_KEYS, MAX_COUNTER_WRITERS,
};
use serde::{Deserialize, Serialize};

use super::{
    bucket::{KeyLookup, Keys, is_kept},
    key::IdempotencyKey,
    retention::Retention,
};
use crate::{Stamp, Step};

/// A writer's entry expires a day after its last write, or after an hour if there is no room.
const WRITERS: Retention = Retention {
    limit: MAX_COUNTER_WRITERS,
    max_age: hours(24),
    min_age: hours(1),
};
/// Keys move to their buckets whenever the counter has this many more.
const MOVE_EVERY: usize = 16;
/// A registration is recent until this many others have written.
const RECENT_WRITERS: usize = 32;
/// One in this many turns begins with a gap.
const GAP_EVERY: i64 = 7;

const fn hours(hours: u64) -> Duration {
    Duration::from_secs(hours * 3600)
}

/// The state of a counter.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CounterState {
    /// Distinguishes the object from others that had its name. Empty in other registers.
    #[serde(skip)]
    pub uid: String,
    /// The bounds, which users write.
    pub spec: DistributedCounterSpec,
    /// The value and the entries of its writers.
    #[serde(deserialize_with = "super::limits::checked")]
    pub status: DistributedCounterStatus,
}

/// An operation on the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Operation {
    /// Adds this number, which may be negative.
    Add(i64),
    /// Sets the value to `new` if it is `expected`.
    CompareAndSet {
        /// The expected value.
        expected: i64,
        /// The new value.
        new: i64,
    },
    /// Reads the value.
    Get,
}

/// The effect of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ValueChange {
    /// The value before the operation.
    pub before: i64,
    /// The value after the operation.
    pub after: i64,
}

/// Reasons why an operation was rejected. It changed nothing, and the rest of its batch is
/// unaffected.
#[derive(Clone, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum CounterRefusal {
    /// The sum exceeds 64 bits.
    #[error(
        "the value is {value}, and adding {delta} exceeds the range of 64 bits: nothing was changed"
    )]
    Overflow {
        /// The current value.
        value: i64,
        /// The number to add.
        delta: i64,
    },
    /// The result would be below the minimum.
    #[error(
        "the value is {value} and would be {wanted}, below spec.min {min}: nothing was changed"
    )]
    BelowMin {
        /// The current value.
        value: i64,
        /// The value it would have.
        wanted: i64,
        /// The minimum.
        min: i64,
    },
    /// The result would be above the maximum.
    #[error(
        "the value is {value} and would be {wanted}, above spec.max {max}: nothing was changed"
    )]
    AboveMax {
        /// The current value.
        value: i64,
        /// The value it would have.
        wanted: i64,
        /// The maximum.
        max: i64,
    },
    /// The value is not the expected one.
    #[error("the value is {value}, not {expected}: nothing was changed")]
    Mismatch {
        /// The current value.
        value: i64,
        /// The expected value.
        expected: i64,
    },
    /// The idempotency key was used for another operation.
    #[error("this idempotency key was used for {used:?}, not {asked:?}: use another key")]
    KeyReused {
        /// The first operation with the key.
        used: String,
        /// The rejected operation.
        asked: String,
    },
    /// The counter has no room for another idempotency key.
    #[error(
        "the counter has no room for this key: it keeps 100,000 idempotency keys an hour, but only {MAX_COUNTER_KEYS} over a ClusterQuorum or if its writers may not get, create and update counterkeybuckets: nothing was changed: try again later, or use several counters"
    )]
    KeysFull,
    /// The entry of the idempotency key has expired, or could not be created.
    #[error(
        "the idempotency key has no entry, or its entry has expired, so the operation may have been done: read the counter to find out"
    )]
    KeyForgotten,
}

/// The result of an operation.
pub type OperationOutcome = Result<ValueChange, CounterRefusal>;

/// Operations that are applied in one write.
#[derive(Clone, Debug, PartialEq)]
pub struct Batch {
    /// The id under which the writer is registered.
    pub writer: String,
    /// The batch's number, higher than that of the writer's last one.
    pub sequence: i64,
    /// Operations without an idempotency key.
    pub plain: Vec<Operation>,
    /// Operations with an idempotency key. They are applied last.
    pub keyed: Vec<(IdempotencyKey, Operation)>,
    /// The lookup of these keys, with nothing [unread](KeyLookup::unread) for the state.
    pub lookup: KeyLookup,
}

/// The details of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteInfo {
    /// The writer's name, shown to users.
    pub by: String,
    /// The uid of the writer's pod.
    pub uid: Option<String>,
    /// The Lamport stamp, above that of the state it is based on.
    pub lamport: i64,
    /// The hybrid logical clock stamp, above that of the state it is based on.
    pub hlc: Stamp,
    /// The time by the writer's clock.
    pub at: Timestamp,
}

#[derive(Clone, Copy)]
struct Bounds {
    min: Option<i64>,
    max: Option<i64>,
}

impl CounterState {
    /// Creates a counter without any writes.
    #[must_use]
    pub fn new(spec: DistributedCounterSpec) -> Self {
        let (value, hlc) = (spec.initial, Stamp::default().to_string());
        Self {
            uid: String::new(),
            spec,
            status: DistributedCounterStatus {
                value,
                hlc,
                ..DistributedCounterStatus::default()
            },
        }
    }

    /// Registers a writer. Returns whether there was room.
    #[must_use]
    pub fn register(&self, id: &str, info: &WriteInfo) -> Step<Self, bool> {
        if self.status.writers.contains_key(id) {
            return Step::Answer(true);
        }
        let mut next = self.clone();
        if !WRITERS.make_room(&mut next.status.writers, info.at, |writer| writer.at.0) {
            return Step::Answer(false);
        }
        next.record_write(id, 0, info);
        Step::Write(next, true)
    }

    /// Applies a batch, and returns the result of each operation, those without a key first.
    /// Returns `None`, and applies nothing, if the writer has no entry.
    #[must_use]
    pub fn apply(
        &self,
        batch: &Batch,
        info: &WriteInfo,
    ) -> Step<Self, Option<Vec<OperationOutcome>>> {
        let Some(writer) = self.status.writers.get(&batch.writer) else {
            return Step::Answer(None);
        };
        if writer.sequence >= batch.sequence {
            return Step::Answer(Some(self.recalled(writer, batch)));
        }
        let mut next = self.clone();
        let (mut value, mut outcomes) = self.bounds().run(self.status.value, &batch.plain);
        let (lookup, mut remembers) = (&batch.lookup, false);
        let keys = &mut next.status.keys;
        if !batch.keyed.is_empty() {
            keys.retain(|_, entry| is_kept(entry, lookup.now));
        }
        for (key, operation) in &batch.keyed {
            outcomes.push(match self.recorded(key, lookup).or(keys.get(key.hash())) {
                Some(entry) => outcome_of(entry, *operation),
                None if keys.len() < MAX_COUNTER_KEYS && lookup.has_room(key, keys) => {
                    let entry = self.entry(*operation, value, lookup.now);
                    let outcome = outcome_of(&entry, *operation);
                    value = outcome.as_ref().map_or(value, |change| change.after);
                    keys.insert(key.hash().to_owned(), entry);
                    remembers = true;
                    outcome
                }
                None => Err(CounterRefusal::KeysFull),
            });
        }
        if value == self.status.value && !remembers {
            return Step::Answer(Some(outcomes));
        }
        next.record_write(&batch.writer, batch.sequence, info);
        next.status.value = value;
        Step::Write(next, Some(outcomes))
    }

    /// Returns whether the writer that made this state out of `base` moves the keys. So one writer
    /// does it, and if that one fails, another does it a few keys later.
    pub(super) fn is_move_due(&self, base: &Self) -> bool {
        let (before, after) = (base.status.keys.len(), self.status.keys.len());
        before / MOVE_EVERY < after / MOVE_EVERY || after >= MAX_COUNTER_KEYS
    }

    /// Removes keys that were copied to their buckets.
    #[must_use]
    pub fn remove_keys(&self, copied: &Keys, info: &WriteInfo) -> Step<Self, ()> {
        let mut next = self.clone();
        next.status
            .keys
            .retain(|hash, entry| copied.get(hash) != Some(entry));
        if next.status.keys.len() == self.status.keys.len() {
            return Step::Answer(());
        }
        next.status.key_moves += 1;
        next.stamp(info);
        Step::Write(next, ())
    }

    /// Removes a writer that will not write again.
    #[must_use]
    pub fn leave(&self, id: &str, info: &WriteInfo) -> Step<Self, ()> {
        let mut next = self.clone();
        if next.status.writers.remove(id).is_none() {
            return Step::Answer(());
        }
        next.stamp(info);
        Step::Write(next, ())
    }

    /// Returns how many others write before this writer; `None` if nobody waits for it.
    #[must_use]
    pub fn before(&self, id: &str) -> Option<usize> {
        let writer = self
            .status
            .writers
            .get(id)
            .filter(|writer| writer.awaited)?;
        let sooner = |other: &&CounterWriter| other.awaited && other.lamport < writer.lamport;
        Some(self.status.writers.values().filter(sooner).count())
    }

    /// Returns how many writers may compete like this one, which is among them. A writer that was
    /// skipped meets the others that were. Nothing shows how many try to register.
    pub(super) fn rivals(&self, id: &str) -> Option<usize> {
        let writers = &self.status.writers;
        let is_in_line = writers.get(id)?.awaited;
        let rivals = writers.values().filter(|one| is_in_line || !one.awaited);
        Some(rivals.count())
    }

    /// Returns whether the next writer leaves a gap for those without a turn: now and then, and
    /// always if one has just registered, since more may be trying to.
    pub(super) fn is_gap_due(&self) -> bool {
        if self.status.lamport % GAP_EVERY == 0 {
            return true;
        }
        let new = self
            .status
            .writers
            .iter()
            .filter(|(_, w)| w.sequence == 0 && w.awaited);
        new.max_by_key(|(_, writer)| writer.lamport)
            .is_some_and(|(id, writer)| self.others_since(writer.lamport, id) < RECENT_WRITERS)
    }

    /// Returns how many other writers have written since this stamp.
    #[must_use]
    pub fn others_since(&self, stamp: i64, id: &str) -> usize {
        self.status
            .writers
            .iter()
            .filter(|(other, writer)| *other != id && writer.lamport > stamp)
            .count()
    }

    /// Returns the hybrid logical clock stamp.
    #[must_use]
    pub fn hlc(&self) -> Stamp {
        self.status.hlc.parse().unwrap_or_default()
    }

    const fn bounds(&self) -> Bounds {
        Bounds {
            min: self.spec.min,
            max: self.spec.max,
        }
    }

    /// Returns the results of a batch that was applied earlier.
    fn recalled(&self, writer: &CounterWriter, batch: &Batch) -> Vec<OperationOutcome> {
        let bounds = Bounds {
            min: writer.min,
            max: writer.max,
        };
        let (_, mut outcomes) = bounds.run(writer.before, &batch.plain);
        let keyed = batch.keyed.iter().map(|(key, operation)| {
            let entry = self
                .recorded(key, &batch.lookup)
                .ok_or(CounterRefusal::KeyForgotten)?;
            outcome_of(entry, *operation)
        });
        outcomes.extend(keyed);
        outcomes
    }

    /// Returns the entry of a key that was used before.
    fn recorded<'a>(
        &'a self,
        key: &IdempotencyKey,
        lookup: &'a KeyLookup,
    ) -> Option<&'a CounterKey> {
        self.status.keys.get(key.hash()).or(lookup.entry(key))
    }

    /// Returns the entry of a keyed operation that finds the value `before`.
    fn entry(&self, operation: Operation, before: i64, at: Timestamp) -> CounterKey {
        let Bounds { min, max } = self.bounds();
        CounterKey {
            operation: operation.to_string(),
            before,
            min,
            max,
            at: Time(at),
        }
    }

    /// Records a writer's batch, before the value changes.
    fn record_write(&mut self, id: &str, sequence: i64, info: &WriteInfo) {
        let Bounds { min, max } = self.bounds();
        let WriteInfo {
            by, lamport, at, ..
        } = info.clone();
        let writer = CounterWriter {
            // An anonymous writer stays so.
            by: (self.status.writers.get(id)).map_or(by, |last| last.by.clone()),
            sequence,
            before: self.status.value,
            min,
            max,
            lamport,
            awaited: true,
            at: Time(at),
        };
        let last = self.status.writers.insert(id.to_owned(), writer);
        if last.is_some_and(|last| last.awaited) && self.status.next != id {
            self.skip_late_writer();
        }
        self.stamp(info);
    }

    /// Stops waiting for the writer that missed its turn.
    fn skip_late_writer(&mut self) {
        if let Some(late) = self.status.writers.get_mut(&self.status.next) {
            late.awaited = false;
        }
    }

    fn stamp(&mut self, info: &WriteInfo) {
        let WriteInfo {
            by,
            uid,
            lamport,
            hlc,
            at,
        } = info.clone();
        self.status.lamport = lamport;
        self.status.hlc = hlc.to_string();
        self.status.last_write = Some(CounterWrite {
            by,
            uid,
            at: Time(at),
        });
        let awaited = self
            .status
            .writers
            .iter()
            .filter(|(_, writer)| writer.awaited);
        let next = awaited.min_by_key(|(_, writer)| writer.lamport);
        self.status.next = next.map_or_default(|(id, _)| id.clone());
    }
}

/// Returns the result recorded in an entry, if `operation` is the one it was created for.
fn outcome_of(entry: &CounterKey, operation: Operation) -> OperationOutcome {
    let asked = operation.to_string();
    if asked != entry.operation {
        return Err(CounterRefusal::KeyReused {
            used: entry.operation.clone(),
            asked,
        });
    }
    Bounds {
        min: entry.min,
        max: entry.max,
    }
    .change(entry.before, operation)
}

impl Bounds {
    /// Applies operations, and returns the final value and all results.
    fn run(self, mut value: i64, operations: &[Operation]) -> (i64, Vec<OperationOutcome>) {
        let run = |operation: &Operation| {
            let outcome = self.change(value, *operation);
            value = outcome.as_ref().map_or(value, |change| change.after);
            outcome
        };
        let outcomes = operations.iter().map(run).collect();
        (value, outcomes)
    }

    fn change(self, before: i64, operation: Operation) -> OperationOutcome {
        let after = match operation {
            Operation::Get => {
                return Ok(ValueChange {
                    before,
                    after: before,
                });
            }
            Operation::Add(delta) => before.checked_add(delta).ok_or(CounterRefusal::Overflow {
                value: before,
                delta,
            })?,
            Operation::CompareAndSet { expected, new } if expected == before => new,
            Operation::CompareAndSet { expected, .. } => {
                return Err(CounterRefusal::Mismatch {
                    value: before,
                    expected,
                });
            }
        };
        match self {
            Self { min: Some(min), .. } if after < min => Err(CounterRefusal::BelowMin {
                value: before,
                wanted: after,
                min,
            }),
            Self { max: Some(max), .. } if after > max => Err(CounterRefusal::AboveMax {
                value: before,
                wanted: after,
                max,
            }),
            _ => Ok(ValueChange { before, after }),
        }
    }
}

impl fmt::Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add(delta) => write!(f, "add {delta}"),
            Self::CompareAndSet { expected, new } => write!(f, "set {expected} to {new}"),
            Self::Get => f.write_str("get"),
        }
    }
}
