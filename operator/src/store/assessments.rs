//! The turns to assess published revisions in the background. Each takes a few connections, and
//! mostly waits for the API server's watch cache.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;
use quorate_judge::Key;
use tokio::sync::OwnedSemaphorePermit;

use super::MAX_RUNS_OF_NAMESPACE;
use crate::NamespaceLimit;

/// The most assessments at a time.
const MAX_ASSESSMENTS: usize = 16;

/// Lasts until it is dropped.
type Turn = [OwnedSemaphorePermit; 2];

/// The turns of each namespace, and of all together.
#[derive(Default)]
pub struct Assessments {
    of_namespace: NamespaceLimit<MAX_RUNS_OF_NAMESPACE>,
    /// Only the namespace "" is used.
    of_all: NamespaceLimit<MAX_ASSESSMENTS>,
    /// The configs that wait for a turn, even deleted ones.
    waiting: Mutex<BTreeSet<Key>>,
    /// For each scope whose first runs are under way, the revisions to assess together afterwards.
    batches: Mutex<BTreeMap<Option<String>, BTreeMap<Key, i64>>>,
}

impl Assessments {
    pub(crate) fn open_batch(&self, scope: Option<&str>) {
        self.batches
            .lock()
            .entry(scope.map(str::to_owned))
            .or_default();
    }

    /// Adds a revision to the batch of its scope. Returns whether there is one.
    pub(crate) fn join_batch(&self, key: &Key, revision: i64) -> bool {
        let mut batches = self.batches.lock();
        let scope = (!batches.contains_key(&None)).then(|| key.namespace.clone());
        let batch = batches.get_mut(&scope);
        batch
            .map(|batch| batch.insert(key.clone(), revision))
            .is_some()
    }

    pub(crate) fn close_batch(&self, scope: Option<&str>) -> BTreeMap<Key, i64> {
        let batch = self.batches.lock().remove(&scope.map(str::to_owned));
        batch.unwrap_or_default()
    }

    /// Waits for a turn. Returns `None` if the config already waits for one.
    pub async fn turn(&self, key: &Key) -> Option<Turn> {
        if !self.waiting.lock().insert(key.clone()) {
            return None;
        }
        let turn = [
            self.of_namespace.take(&key.namespace).await,
            self.of_all.take("").await,
        ];
        self.waiting.lock().remove(key);
        Some(turn)
    }

    /// Takes a turn if one is free.
    #[must_use]
    pub fn free_turn(&self, key: &Key) -> Option<Turn> {
        Some([
            self.of_namespace.try_take(&key.namespace, 1)?,
            self.of_all.try_take("", 1)?,
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn turns_are_limited_by_namespace_and_in_sum() {
        for (namespaces, expected) in [(1, 4), (3, 12), (100, 16)] {
            let assessments = Assessments::default();
            let keys = (0..100).map(|number| Key {
                namespace: (number % namespaces).to_string(),
                name: number.to_string(),
            });
            let turns: Vec<_> = keys.filter_map(|key| assessments.free_turn(&key)).collect();
            assert_eq!(turns.len(), expected);
        }
    }
}
