//! Caches what `spec.access` has granted.

use std::{collections::BTreeSet, time::Duration};

use quorate_judge::{Key, observed::AccessStatus};
use tokio::time::Instant;

use super::Store;

/// The delay between a change of a Role or RoleBinding and its check. It limits the rate of a fight
/// with another controller.
const REPAIR_DELAY: Duration = Duration::from_secs(1);

/// The result of the last check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedAccess {
    /// The config's uid, the `ServiceAccounts`, and the pinned revisions.
    pub of: (Option<String>, Vec<String>, BTreeSet<i64>),
    /// When the check began.
    pub began: Instant,
    /// The condition, if the config needs one.
    pub status: Option<AccessStatus>,
}

/// Whether Role or RoleBinding have changed since their last check.
#[derive(Clone, Copy, Debug)]
pub enum Drift {
    /// A watch has shown a change.
    Seen,
    /// Both watches have run since, and have shown none.
    RuledOut,
    /// A watch may have missed one.
    Unknown,
}

/// The watch on Roles or on `RoleBindings`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct AccessWatch {
    /// The kind.
    pub kind: String,
    /// The namespace; `None` is all.
    pub namespace: Option<String>,
}

impl Store {
    /// The cached access of a config.
    #[must_use]
    pub fn access(&self, key: &Key) -> Option<(CachedAccess, Drift)> {
        let inner = self.lock();
        let entry = inner.entries.get(key)?;
        let known = entry.access.clone()?;
        let watches = inner.access_watches.iter().filter(|(watch, since)| {
            **since < known.began && watch.namespace.as_ref().is_none_or(|n| *n == key.namespace)
        });
        let drift = if entry.access_changed_at >= Some(known.began) {
            Drift::Seen
        } else if watches.count() == 2 {
            Drift::RuledOut
        } else {
            Drift::Unknown
        };
        Some((known, drift))
    }

    /// Caches the access of a config.
    pub fn cache_access(&self, key: &Key, known: CachedAccess) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.access = Some(known);
        }
    }

    /// Records that the Role or the RoleBinding of a config changed or was deleted.
    pub fn access_changed(&self, key: Key) {
        if let Some(entry) = self.lock().live_entry(&key) {
            entry.access_changed_at = Some(Instant::now());
            self.queue.add_after(key, REPAIR_DELAY);
        }
    }

    /// Records that a watch misses no change from now on.
    pub fn access_watched(&self, watch: &AccessWatch) {
        self.lock()
            .access_watches
            .entry(watch.clone())
            .or_insert_with(Instant::now);
    }

    /// Records that a watch may have missed changes.
    pub fn access_unwatched(&self, watch: &AccessWatch) {
        self.lock().access_watches.remove(watch);
    }
}
