//! Counts and reports the locks in use for which their namespace's allowance had no room.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
    time::Duration,
};

use quorate_judge::Key;
use tokio::time::Instant;

/// The most locks of a namespace that are counted.
const MOST_COUNTED: usize = 16_384;
/// The time between two warnings about a namespace.
const WARN_EVERY: Duration = Duration::from_secs(300);

#[derive(Default)]
struct Untracked {
    /// The hashes of the Leases' names.
    names: BTreeSet<u64>,
    /// Whether there were more. They count as one until the next list.
    has_more: bool,
    warned: Option<Instant>,
}

impl Untracked {
    fn count(&self) -> usize {
        self.names.len() + usize::from(self.has_more)
    }

    fn has_warned_lately(&self) -> bool {
        self.warned.is_some_and(|at| at.elapsed() < WARN_EVERY)
    }

    fn warn(&mut self, namespace: &str) {
        if self.count() > 0 && !self.has_warned_lately() {
            self.warned = Some(Instant::now());
            tracing::warn!(
                namespace,
                untracked = self.count(),
                "the locks in use exceed the namespace's memory budget, so dead holders of further locks are removed late or only by clients that wait: hold fewer locks at once, or use more namespaces"
            );
        }
    }
}

/// The untracked locks, by namespace.
#[derive(Default)]
pub(super) struct Overflow(BTreeMap<String, Untracked>);

impl Overflow {
    pub(super) fn add(&mut self, lease: &Key) {
        let untracked = self.0.entry(lease.namespace.clone()).or_default();
        let name = hash(lease);
        if untracked.names.len() < MOST_COUNTED {
            untracked.names.insert(name);
        }
        untracked.has_more |= !untracked.names.contains(&name);
        untracked.warn(&lease.namespace);
    }

    pub(super) fn remove(&mut self, lease: &Key) {
        if let Some(untracked) = self.0.get_mut(&lease.namespace) {
            untracked.names.remove(&hash(lease));
        }
    }

    /// Forgets the locks of a namespace (`None` is all).
    pub(super) fn clear(&mut self, scope: Option<&str>) {
        self.0
            .retain(|namespace, _| scope.is_some_and(|scope| scope != namespace));
    }

    /// Repeats the warnings that are due, and returns the number of all untracked locks.
    pub(super) fn report(&mut self) -> usize {
        self.0.retain(|namespace, untracked| {
            untracked.warn(namespace);
            untracked.has_warned_lately()
        });
        self.0.values().map(Untracked::count).sum()
    }
}

fn hash(lease: &Key) -> u64 {
    let mut hasher = DefaultHasher::new();
    lease.name.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn locks_beyond_the_count_stay_visible() {
        let key = |number: usize| Key {
            namespace: "a".into(),
            name: number.to_string(),
        };
        let mut overflow = Overflow::default();
        (0..MOST_COUNTED + 5).for_each(|number| overflow.add(&key(number)));
        assert_eq!(overflow.report(), MOST_COUNTED + 1);
        (0..MOST_COUNTED).for_each(|number| overflow.remove(&key(number)));
        overflow.clear(Some("b"));
        assert_eq!(overflow.report(), 1);
        overflow.clear(Some("a"));
        assert_eq!(overflow.report(), 0);
    }
}
