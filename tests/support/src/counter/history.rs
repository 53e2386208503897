//! Checks the history of a counter: what callers did and saw.

use std::{
    collections::{BTreeSet, HashSet},
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering},
    },
};

use quorate_coordination::{
    CounterError, CounterReply, Random,
    counter::{CounterRefusal, Operation, OperationOutcome, ValueChange},
};

/// The operations of all callers.
#[derive(Debug, Default)]
pub struct History {
    time: AtomicU64,
    seen: Mutex<Vec<RecordedCall>>,
    unsettled: Mutex<Option<String>>,
}

#[derive(Clone, Debug)]
struct RecordedCall {
    invoked: u64,
    answered: u64,
    operation: Operation,
    outcome: OperationOutcome,
}

/// Violations of the counter's guarantees.
#[derive(Debug, PartialEq, Eq)]
pub enum Violation {
    /// The result of an operation is unknown.
    Unsettled(String),
    /// The value differs from the sum of all confirmed operations.
    Sum { acknowledged: i64, value: i64 },
    /// Two increments returned the same value.
    Twice(i64),
    /// An increment returned less than an earlier one.
    Order(i64, i64),
    /// The value was out of bounds.
    Bounds(i64),
    /// No order of the operations explains their results.
    NotLinearizable,
}

impl History {
    /// Performs an operation, and records its result.
    pub async fn record(
        &self,
        operation: Operation,
        call: impl Future<Output = Result<CounterReply, CounterError>>,
    ) {
        let invoked = self.time.fetch_add(1, Ordering::SeqCst);
        let outcome = match call.await {
            Ok(CounterReply { before, after, .. }) => Ok(ValueChange { before, after }),
            Err(CounterError::Refused { why, .. }) => Err(why),
            Err(error) => {
                *self.unsettled.lock().unwrap() = Some(error.to_string());
                return;
            }
        };
        let answered = self.time.fetch_add(1, Ordering::SeqCst);
        self.seen.lock().unwrap().push(RecordedCall {
            invoked,
            answered,
            operation,
            outcome,
        });
    }

    fn settled(&self) -> Result<Vec<RecordedCall>, Violation> {
        let unsettled = self.unsettled.lock().unwrap().clone();
        unsettled.map_or_else(
            || Ok(self.seen.lock().unwrap().clone()),
            |why| Err(Violation::Unsettled(why)),
        )
    }

    /// Checks that some order of all operations explains their results, and keeps the order of
    /// those that did not overlap.
    pub fn check(
        &self,
        initial: i64,
        bounds: (Option<i64>, Option<i64>),
        value: i64,
    ) -> Result<(), Violation> {
        let seen = self.settled()?;
        let changes = || seen.iter().filter_map(|seen| seen.outcome.as_ref().ok());
        let acknowledged = initial
            + changes()
                .map(|change| change.after - change.before)
                .sum::<i64>();
        if acknowledged != value {
            return Err(Violation::Sum {
                acknowledged,
                value,
            });
        }
        let within = |value: i64| {
            bounds.0.is_none_or(|min| value >= min) && bounds.1.is_none_or(|max| value <= max)
        };
        if let Some(change) = changes().find(|change| !within(change.after)) {
            return Err(Violation::Bounds(change.after));
        }
        let mut search = Search {
            seen: &seen,
            bounds,
            last: value,
            tried: HashSet::new(),
        };
        if search.is_ordered((1_u64 << seen.len()) - 1, initial) {
            Ok(())
        } else {
            Err(Violation::NotLinearizable)
        }
    }

    /// Does the same for increments by one and reads, of which there may be many.
    pub fn check_increments(&self, initial: i64, value: i64) -> Result<(), Violation> {
        let mut seen = self.settled()?;
        let is_read = |seen: &RecordedCall| seen.operation == Operation::Get;
        let increments = || seen.iter().filter(|seen| !is_read(seen));
        let acknowledged = initial + i64::try_from(increments().count()).unwrap();
        if acknowledged != value {
            return Err(Violation::Sum {
                acknowledged,
                value,
            });
        }
        let after = |seen: &RecordedCall| seen.outcome.as_ref().unwrap().after;
        let mut given = BTreeSet::new();
        if let Some(twice) = increments().map(after).find(|after| !given.insert(*after)) {
            return Err(Violation::Twice(twice));
        }
        if let Some(never) = seen
            .iter()
            .map(after)
            .find(|after| !(initial..=value).contains(after))
        {
            return Err(Violation::Bounds(never));
        }
        seen.sort_by_key(|seen| (after(seen), is_read(seen), seen.invoked));
        let mut latest_begin = 0;
        for pair in seen.windows(2) {
            latest_begin = latest_begin.max(pair[0].invoked);
            if pair[1].answered < latest_begin {
                return Err(Violation::Order(after(&pair[0]), after(&pair[1])));
            }
        }
        Ok(())
    }
}

/// Returns a read, an addition or a compare-and-set. The values are small, so that some comparisons
/// succeed.
pub fn random_operation(random: &Random) -> Operation {
    let small = || i64::try_from(random.bits() % 3).unwrap();
    match random.bits() % 6 {
        0 | 1 => Operation::Get,
        2 => Operation::CompareAndSet {
            expected: small(),
            new: small(),
        },
        3 => Operation::Add(-1 - small()),
        _ => Operation::Add(1),
    }
}

/// A search for such an order as in Wing and Gong, with memoisation.
struct Search<'a> {
    seen: &'a [RecordedCall],
    bounds: (Option<i64>, Option<i64>),
    /// The value after all operations.
    last: i64,
    tried: HashSet<(u64, i64)>,
}

impl Search<'_> {
    /// Returns whether the operations in `left` can follow `value`.
    fn is_ordered(&mut self, left: u64, value: i64) -> bool {
        if left == 0 {
            return value == self.last;
        }
        if !self.tried.insert((left, value)) {
            return false;
        }
        let seen = self.seen;
        let of_left = |index: &usize| left & (1 << index) != 0;
        let first_answer = (0..seen.len())
            .filter(of_left)
            .map(|index| seen[index].answered)
            .min()
            .unwrap_or(u64::MAX);
        (0..seen.len()).filter(of_left).any(|index| {
            let RecordedCall {
                invoked,
                operation,
                outcome,
                ..
            } = &seen[index];
            let (next, expected) = model(value, self.bounds, *operation);
            *invoked < first_answer
                && expected == *outcome
                && self.is_ordered(left & !(1 << index), next)
        })
    }
}

/// Applies an operation to a simple model of a counter.
fn model(
    value: i64,
    (min, max): (Option<i64>, Option<i64>),
    operation: Operation,
) -> (i64, OperationOutcome) {
    let wanted = match operation {
        Operation::Get => value,
        Operation::Add(delta) => value + delta,
        Operation::CompareAndSet { expected, .. } if expected != value => {
            return (value, Err(CounterRefusal::Mismatch { value, expected }));
        }
        Operation::CompareAndSet { new, .. } => new,
    };
    if let Some(min) = min.filter(|min| wanted < *min) {
        return (value, Err(CounterRefusal::BelowMin { value, wanted, min }));
    }
    if let Some(max) = max.filter(|max| wanted > *max) {
        return (value, Err(CounterRefusal::AboveMax { value, wanted, max }));
    }
    (
        wanted,
        Ok(ValueChange {
            before: value,
            after: wanted,
        }),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn history(seen: &[(u64, u64, Operation, OperationOutcome)]) -> History {
        let seen = seen
            .iter()
            .cloned()
            .map(|(invoked, answered, operation, outcome)| RecordedCall {
                invoked,
                answered,
                operation,
                outcome,
            });
        History {
            seen: Mutex::new(seen.collect()),
            ..History::default()
        }
    }

    #[test]
    fn the_checker_rejects_invalid_histories() {
        let change = |before, after| Ok(ValueChange { before, after });
        let add = Operation::Add(1);
        let free = (None, None);
        // Overlapping operations may take effect in either order, and a later read sees both.
        let good = [
            (0, 3, add, change(1, 2)),
            (1, 2, add, change(0, 1)),
            (4, 5, Operation::Get, change(2, 2)),
        ];
        assert_eq!(history(&good).check(0, free, 2), Ok(()));
        assert_eq!(history(&good).check_increments(0, 2), Ok(()));
        assert_eq!(
            history(&good).check(0, free, 3),
            Err(Violation::Sum {
                acknowledged: 2,
                value: 3
            })
        );
        let stale = [
            (0, 1, add, change(0, 1)),
            (2, 3, Operation::Get, change(0, 0)),
        ];
        assert_eq!(
            history(&stale).check(0, free, 1),
            Err(Violation::NotLinearizable)
        );
        assert_eq!(
            history(&stale).check_increments(0, 1),
            Err(Violation::Order(0, 1))
        );
        let backwards = [(0, 1, add, change(1, 2)), (2, 3, add, change(0, 1))];
        assert_eq!(
            history(&backwards).check(0, free, 2),
            Err(Violation::NotLinearizable)
        );
        assert_eq!(
            history(&backwards).check_increments(0, 2),
            Err(Violation::Order(1, 2))
        );
        let twice = [(0, 3, add, change(0, 1)), (1, 2, add, change(0, 1))];
        assert_eq!(
            history(&twice).check(0, free, 2),
            Err(Violation::NotLinearizable)
        );
        assert_eq!(
            history(&twice).check_increments(0, 2),
            Err(Violation::Twice(1))
        );
        assert_eq!(
            history(&good).check(0, (None, Some(1)), 2),
            Err(Violation::Bounds(2))
        );
    }
}
