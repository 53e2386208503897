//! Limits that each namespace has by itself, so that one at its limit delays no other.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A semaphore for each namespace, which exists while anybody holds a permit or waits for one.
#[derive(Default)]
pub struct NamespaceLimit<const PERMITS: usize>(Mutex<BTreeMap<String, Arc<Semaphore>>>);

impl<const PERMITS: usize> NamespaceLimit<PERMITS> {
    /// Creates a limit whose permits are all free.
    #[must_use]
    pub const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    /// Waits for a permit, which is held until the result is dropped.
    pub async fn take(&self, namespace: &str) -> OwnedSemaphorePermit {
        match self.semaphore(namespace).acquire_owned().await {
            Ok(permit) => permit,
            // Nothing closes these semaphores.
            Err(_) => std::future::pending().await,
        }
    }

    /// Takes this many permits if they are free.
    #[must_use]
    pub fn try_take(&self, namespace: &str, permits: usize) -> Option<OwnedSemaphorePermit> {
        let permits = u32::try_from(permits).ok()?;
        self.semaphore(namespace)
            .try_acquire_many_owned(permits)
            .ok()
    }

    fn semaphore(&self, namespace: &str) -> Arc<Semaphore> {
        let mut all = self.0.lock();
        all.retain(|_, semaphore| Arc::strong_count(semaphore) > 1);
        let new = || Arc::new(Semaphore::new(PERMITS));
        Arc::clone(all.entry(namespace.to_owned()).or_insert_with(new))
    }
}
