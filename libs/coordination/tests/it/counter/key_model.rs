//! Searches all orders of the steps in which writers use one key, and move it to its bucket.
//!
//! The check holds after each step, and no writer has to take another one. So the search includes
//! a crash of any writer at any step, and writes that land after their writer has ended.

use std::collections::HashSet;

use jiff::Timestamp;
use quorate_coordination::{
    CounterState, Step,
    counter::{Batch, Bucket, Keys, Operation, ValueChange},
};

use super::{
    machine::{keyed, registered, signed},
    state,
};

#[derive(Clone, Copy, PartialEq)]
enum Defect {
    None,
    RemovesBeforeCopying,
    KeepsAnOldLookup,
}

/// A writer's next call.
#[derive(Clone, Debug)]
enum Next {
    ReadCounter,
    ReadBucket(CounterState),
    Apply(CounterState),
    Copy(Keys),
    Remove(Keys),
    Nothing,
}

#[derive(Clone, Debug)]
struct Model {
    counter: CounterState,
    bucket: Bucket,
    writers: [(Batch, Next); 2],
    answers: Vec<ValueChange>,
}

impl Model {
    /// Takes a writer's next step. With `lost`, the reply to its write is lost.
    fn step(mut self, writer: usize, lost: bool, defect: Defect) -> Self {
        let (batch, next) = &mut self.writers[writer];
        *next = match next.clone() {
            Next::ReadCounter => Next::ReadBucket(self.counter.clone()),
            Next::ReadBucket(seen) => {
                if defect != Defect::KeepsAnOldLookup || batch.lookup.buckets.is_empty() {
                    for digits in batch.lookup.unread(&seen, &[batch.keyed[0].0.clone()]) {
                        batch.lookup.buckets.insert(digits, self.bucket.clone());
                    }
                }
                Next::Apply(seen)
            }
            Next::Apply(seen) => {
                let answer = match seen.apply(batch, &signed(0)) {
                    Step::Write(..) if seen != self.counter => None,
                    Step::Write(written, outcomes) => {
                        self.counter = written;
                        outcomes.filter(|_| !lost)
                    }
                    Step::Answer(outcomes) => outcomes,
                };
                self.answers
                    .extend(answer.iter().flatten().cloned().map(Result::unwrap));
                let keys = self.counter.status.keys.clone();
                match answer {
                    None => Next::ReadCounter,
                    Some(_) if defect == Defect::RemovesBeforeCopying => Next::Remove(keys),
                    Some(_) => Next::Copy(keys),
                }
            }
            Next::Copy(keys) => {
                let moved = Bucket {
                    keys,
                    ..Bucket::default()
                };
                if let Step::Write(written, _) = self.bucket.merge(&moved, Timestamp::UNIX_EPOCH) {
                    self.bucket = written;
                }
                if lost {
                    Next::Copy(moved.keys)
                } else {
                    Next::Remove(moved.keys)
                }
            }
            Next::Remove(keys) => {
                if let Step::Write(written, ()) = self.counter.remove_keys(&keys, &signed(0)) {
                    self.counter = written;
                }
                match defect {
                    _ if lost => Next::Remove(keys),
                    Defect::RemovesBeforeCopying => Next::Copy(keys),
                    _ => Next::Nothing,
                }
            }
            Next::Nothing => Next::Nothing,
        };
        self
    }
}

/// Returns whether the key counts once in all states, after this many earlier moves.
fn counts_once(defect: Defect, moves: i64) -> bool {
    let mut counter = registered(&registered(&state(0, None, None), "a"), "b");
    counter.status.key_moves = moves;
    let writers = ["a", "b"].map(|id| {
        let batch = Batch {
            writer: id.into(),
            ..keyed(1, "k", Operation::Add(1))
        };
        (batch, Next::ReadCounter)
    });
    let start = Model {
        counter,
        bucket: Bucket::default(),
        writers,
        answers: Vec::new(),
    };
    let (mut open, mut seen) = (std::collections::VecDeque::from([start]), HashSet::new());
    let mut ends = false;
    while let Some(model) = open.pop_front() {
        if model.counter.status.value > 1 || model.answers.iter().any(|answer| answer.after != 1) {
            return false;
        }
        ends |= model.answers.len() == 2 && model.counter.status.keys.is_empty();
        if seen.insert(format!("{model:?}")) {
            // Without lost replies, a defect shows as a wrong count and not as a forgotten key.
            for lost in [false, defect == Defect::None] {
                open.extend([0, 1].map(|writer| model.clone().step(writer, lost, defect)));
            }
        }
    }
    assert!(ends, "in no state are both answered and the key moved");
    true
}

#[test]
fn a_key_counts_once_with_a_crash_at_any_step() {
    assert!(counts_once(Defect::None, 0) && counts_once(Defect::None, 1));
}

#[test]
fn the_key_model_finds_wrong_orders_of_steps() {
    assert!(!counts_once(Defect::RemovesBeforeCopying, 1));
    assert!(!counts_once(Defect::KeepsAnOldLookup, 1));
}
