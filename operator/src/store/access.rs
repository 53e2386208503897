//! Caches what `spec.access` has granted.

use std::{collections::BTreeSet, time::Duration};

use tokio::time::Instant;

use super::Store;
use crate::{Key, Reason};

/// The content of the condition AccessGranted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AccessStatus {
    /// Whether exactly the `ServiceAccounts` in `spec.access` have access.
    pub granted: bool,
    /// The condition's reason.
    pub reason: Reason,
    /// The condition's message.
    pub message: String,
}

/// The result of the last check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CachedAccess {
    /// The config's uid, the `ServiceAccounts`, and the pinned revisions.
    pub of: (Option<String>, Vec<String>, BTreeSet<i64>),
    /// The condition, if the config needs one.
    pub status: Option<AccessStatus>,
}

impl Store {
    /// The cached access of a config, and its age.
    #[must_use]
    pub fn access(&self, key: &Key) -> Option<(CachedAccess, Duration)> {
        let inner = self.lock();
        let (known, at) = inner.entries.get(key)?.access.as_ref()?;
        Some((known.clone(), at.elapsed()))
    }

    /// Caches the access of a config.
    pub fn cache_access(&self, key: &Key, known: CachedAccess) {
        if let Some(entry) = self.lock().live_entry(key) {
            entry.access = Some((known, Instant::now()));
        }
    }
}
