//! Retry policy: how long to wait before another attempt, after a conflict or a failure.

use std::time::Duration;

use crate::{
    Random,
    register::congestion::{Attempt, Congestion},
};

/// Upper bound of the wait after the second conflict, about the duration of a write. It doubles
/// with each further conflict.
const CONFLICT_BASE: Duration = Duration::from_millis(4);
/// The bound doubles this many times, and then halves with each conflict: a writer that has lost
/// more often than most gets ahead sooner.
const DOUBLINGS: u32 = 4;
/// The bound never falls below this. Without waits, a crowd would only keep the API server busy.
const CONFLICT_FLOOR: Duration = Duration::from_millis(8);
/// The conflicts after which a writer whose turn it was backs off like all others.
const CONFLICTS_IN_TURN: u32 = 4;
/// The first wait after a failed request. It doubles up to [`OUTAGE_MAX`].
const OUTAGE_BASE: Duration = Duration::from_millis(20);
/// The longest wait during an outage.
const OUTAGE_MAX: Duration = Duration::from_secs(1);

/// The retry state of one operation.
#[derive(Clone, Debug, Default)]
pub struct RetryPolicy {
    conflicts: u32,
    failures: u32,
    pace: Pace,
    /// Whether it is the writer's turn in a crowd.
    has_turn: bool,
}

/// How an operation waits after conflicts.
#[derive(Clone, Debug, Default)]
enum Pace {
    #[default]
    Brisk,
    Urgent,
    Crowded(Congestion),
}

impl RetryPolicy {
    /// Returns a policy for an operation that blocks all others. It retries sooner than they do.
    #[must_use]
    pub fn urgent() -> Self {
        Self {
            pace: Pace::Urgent,
            ..Self::default()
        }
    }

    /// Returns a policy for an operation that hundreds of clients may run at once.
    pub(crate) fn crowded(congestion: &Congestion) -> Self {
        Self {
            pace: Pace::Crowded(congestion.clone()),
            ..Self::default()
        }
    }

    /// Lets a writer in a crowd retry briskly at first if it is its turn, since all wait for it.
    pub(crate) fn in_turn(self, has_turn: bool) -> Self {
        Self { has_turn, ..self }
    }

    /// Records a write that got a definite reply.
    pub(crate) fn record(&self, attempt: Attempt) {
        if let Pace::Crowded(congestion) = &self.pace {
            congestion.record(attempt);
        }
    }

    /// Returns the wait after a conflict.
    pub fn after_conflict(&mut self, random: &Random) -> Duration {
        self.conflicts += 1;
        self.failures = 0;
        self.has_turn &= self.conflicts <= CONFLICTS_IN_TURN;
        if let (Pace::Crowded(congestion), false) = (&self.pace, self.has_turn) {
            return random.up_to(congestion.longest_wait());
        }
        match self.conflicts - 1 {
            // Usually a single write came between.
            0 => Duration::ZERO,
            _ if let Pace::Urgent = self.pace => random.up_to(CONFLICT_BASE / 4),
            rising if rising <= DOUBLINGS => random.up_to(CONFLICT_BASE * (1 << (rising - 1))),
            falling => {
                let bound = CONFLICT_BASE * (1 << DOUBLINGS) / (1 << (falling - DOUBLINGS).min(16));
                random.up_to(bound.max(CONFLICT_FLOOR))
            }
        }
    }

    /// Returns the wait after a request without a reply, or with an inconclusive one.
    pub fn after_failure(&mut self, random: &Random) -> Duration {
        self.failures += 1;
        let longest = (OUTAGE_BASE * (1 << (self.failures - 1).min(16))).min(OUTAGE_MAX);
        longest / 2 + random.up_to(longest / 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_after_conflicts_grow_and_then_shrink() {
        let random = Random::from_seed("pace");
        let longest = |conflicts: usize| {
            let waits = (0..200).map(|_| {
                let mut policy = RetryPolicy::default();
                (0..conflicts)
                    .map(|_| policy.after_conflict(&random))
                    .last()
                    .unwrap()
            });
            waits.max().unwrap().as_micros()
        };
        assert_eq!(longest(1), 0);
        assert!(
            longest(2) < longest(3) && longest(3) < longest(5),
            "{} {}",
            longest(2),
            longest(5)
        );
        assert!(longest(5) > longest(7) && longest(7) > longest(12));
        assert!(longest(100) > CONFLICT_FLOOR.as_micros() / 2);
    }

    #[test]
    fn waits_in_an_outage_grow_up_to_a_limit() {
        let random = Random::from_seed("pace");
        let mut policy = RetryPolicy::default();
        let first = policy.after_failure(&random);
        assert!(
            first >= OUTAGE_BASE / 2 && first <= OUTAGE_BASE,
            "{first:?}"
        );
        let later: Vec<Duration> = (0..100).map(|_| policy.after_failure(&random)).collect();
        assert!(later.iter().all(|wait| *wait <= OUTAGE_MAX) && later[99] >= OUTAGE_MAX / 2);
    }
}
