//! Values that the tests of a module share, such as a cluster.
//!
//! All end-to-end tests run in one process, module by module. A `static` would keep the control
//! plane of each module until the process ends, and all of them would slow down the remaining
//! tests.

use std::{
    any::Any,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use crate::Cluster;

/// The latest shared value. It survives while no test of its module is running.
static LATEST: Mutex<Option<Arc<dyn Any + Send + Sync>>> = Mutex::new(None);

/// A value that the first test creates. It is dropped when another module has created its value and
/// no test uses this one.
pub struct Shared<T>(tokio::sync::Mutex<Weak<T>>);

impl<T: Any + Send + Sync> Shared<T> {
    /// Creates an empty value.
    #[must_use]
    pub const fn new() -> Self {
        Self(tokio::sync::Mutex::const_new(Weak::new()))
    }

    /// Returns the value, and creates it if necessary.
    pub async fn get<F: Future<Output = T>>(&self, make: impl FnOnce() -> F) -> Arc<T> {
        let mut known = self.0.lock().await;
        if let Some(value) = known.upgrade() {
            return value;
        }
        let value = Arc::new(make().await);
        *known = Arc::downgrade(&value);
        let former = LATEST
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .replace(value.clone());
        // Dropped after the lock is released, because ending a cluster takes a while.
        drop(former);
        value
    }
}

impl<T: Any + Send + Sync> Default for Shared<T> {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns a cluster with the CRDs and no operator, for all tests that neither disrupt it nor list
/// or serve all of its namespaces.
#[allow(clippy::unwrap_used)]
pub async fn cluster() -> Arc<Cluster> {
    static CLUSTER: Shared<Cluster> = Shared::new();
    let start = async || {
        let cluster = Cluster::start().await.unwrap();
        cluster.install_crds().await.unwrap();
        cluster
    };
    CLUSTER.get(start).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_value_lives_until_the_next_one_is_created() {
        static NUMBER: Shared<usize> = Shared::new();
        static TEXT: Shared<String> = Shared::new();
        let number = Arc::downgrade(&NUMBER.get(|| async { 1 }).await);
        assert_eq!(*NUMBER.get(|| async { 2 }).await, 1, "it still exists");
        let text = TEXT.get(|| async { "a".to_owned() }).await;
        assert!(number.upgrade().is_none(), "it was dropped");
        assert_eq!(*NUMBER.get(|| async { 3 }).await, 3, "it is created again");
        assert_eq!(
            *TEXT.get(|| async { "b".to_owned() }).await,
            *text,
            "it is still shared"
        );
    }
}
