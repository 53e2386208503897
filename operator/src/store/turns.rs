//! Work that a namespace does for one config at a time.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
};

use tokio::sync::{Mutex, OwnedMutexGuard};

/// A lock for each namespace, which exists while anybody holds it or waits for it.
#[derive(Default)]
pub struct Turns(parking_lot::Mutex<HashMap<String, Weak<Mutex<()>>>>);

impl Turns {
    /// Waits for the namespace's turn, which lasts until the result is dropped.
    pub async fn take(&self, namespace: &str) -> OwnedMutexGuard<()> {
        self.lock_of(namespace).lock_owned().await
    }

    /// Takes the namespace's turn if it is free.
    #[must_use]
    pub fn try_take(&self, namespace: &str) -> Option<OwnedMutexGuard<()>> {
        self.lock_of(namespace).try_lock_owned().ok()
    }

    fn lock_of(&self, namespace: &str) -> Arc<Mutex<()>> {
        let mut locks = self.0.lock();
        locks.retain(|_, lock| lock.strong_count() > 0);
        let lock = locks
            .get(namespace)
            .and_then(Weak::upgrade)
            .unwrap_or_default();
        locks.insert(namespace.to_owned(), Arc::downgrade(&lock));
        lock
    }
}
