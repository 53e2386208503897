//! Delays between retries. They grow, and jitter keeps many clients from retrying at once. The
//! jitter comes from a seed, so that a run can be repeated.
//!
//! [`crate::timed`] waits as long as an overloaded API server asks to, before these delays.

use std::{
    hash::{BuildHasher, DefaultHasher, Hash, Hasher, RandomState},
    time::Duration,
};

/// The longest delay while no API server responds.
const OUTAGE_LIMIT: Duration = Duration::from_millis(500);

/// Exponential back-off with full jitter: each delay is a random part of a limit that grows.
#[derive(Clone, Debug)]
pub struct Backoff {
    first: Duration,
    longest: Duration,
    next: Duration,
    jitter: Jitter,
}

impl Backoff {
    /// The limit starts with `first`, and doubles up to `longest`.
    #[must_use]
    pub fn new(first: Duration, longest: Duration, seed: &str) -> Self {
        Self {
            first,
            longest,
            next: first,
            jitter: Jitter::new(seed),
        }
    }

    /// Returns the next delay.
    pub fn next_delay(&mut self) -> Duration {
        let delay = self.next;
        self.next = (delay * 2).min(self.longest);
        self.jitter.up_to(delay)
    }

    /// Returns the next delay after a call. During an outage it stays short, so that the return of
    /// the API server is noticed soon: one that is down has no load to be spared, and a call that
    /// timed out has waited already (docs/design/scale.md#outages).
    pub fn after_error(&mut self, is_outage: bool) -> Duration {
        if is_outage {
            self.jitter.up_to(OUTAGE_LIMIT.min(self.longest))
        } else {
            self.next_delay()
        }
    }

    /// Starts with the first delay again.
    pub const fn reset(&mut self) {
        self.next = self.first;
    }
}

/// Random durations.
#[derive(Clone, Debug)]
pub struct Jitter {
    seed: u64,
    count: u64,
}

impl Jitter {
    /// Each seed gives another sequence.
    #[must_use]
    pub fn new(seed: &str) -> Self {
        Self {
            seed: hash(seed),
            count: 0,
        }
    }

    /// Returns 90% to 110% of a duration.
    pub fn apply(&mut self, duration: Duration) -> Duration {
        duration.mul_f64(0.9) + self.up_to(duration / 5)
    }

    /// Returns any part of a duration.
    pub fn up_to(&mut self, duration: Duration) -> Duration {
        duration.mul_f64(f64::from(self.below(1_000_000)) / 1e6)
    }

    /// Returns the seconds after which the API server is to end a watch: three minutes on average.
    /// The range is as wide, so that watches which begin together end evenly spread.
    pub fn watch_seconds(&mut self) -> u32 {
        90 + self.below(180)
    }

    fn below(&mut self, limit: u32) -> u32 {
        self.count += 1;
        u32::try_from(hash((self.seed, self.count)) % u64::from(limit)).unwrap_or_default()
    }
}

/// Returns another seed each time, for clients that have no identity.
#[must_use]
pub fn random_seed() -> String {
    RandomState::new().hash_one(0).to_string()
}

fn hash(value: impl Hash) -> u64 {
    // Unlike that of a map, this hasher always has the same keys.
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_double_up_to_the_longest_with_jitter() {
        let mut backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(8), "pod-1");
        for seconds in [1.0, 2.0, 4.0, 8.0, 8.0] {
            let delay = backoff.next_delay().as_secs_f64();
            assert!((0.0..=seconds).contains(&delay), "{delay} for {seconds}");
        }
        backoff.reset();
        assert!(backoff.next_delay() <= Duration::from_secs(1));
        let later: Vec<_> = (0..200).map(|_| backoff.next_delay().as_secs()).collect();
        assert!(
            (0..8).all(|second| later[3..].contains(&second)),
            "{later:?}"
        );
    }

    #[test]
    fn jitter_depends_on_the_seed_only() {
        let of = |seed| {
            let mut jitter = Jitter::new(seed);
            [0; 8].map(|_| jitter.apply(Duration::from_secs(100)))
        };
        assert_eq!(of("a"), of("a"));
        assert_ne!(of("a"), of("b"));
    }
}
