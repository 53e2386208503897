//! Remembers that a config has subscribers. After a restart of the sidecar they need a moment to
//! return, and a revision that arrives in that time must not pass without them.

use std::sync::Arc;

use quorate_telemetry::Category;
use tokio::task::spawn_blocking;

use crate::{
    ConfigContext,
    files::{atomic_writer::AtomicWriter, disk::Disk},
};

/// Where that is saved.
const SUBSCRIBED: &str = "..subscribed";

/// Expects the subscribers of an earlier run at once. The result saves the first one of this run.
pub fn remember<D: Disk + Send + Sync + 'static>(
    context: &ConfigContext,
    writer: Arc<AtomicWriter<D>>,
) -> impl Future<Output = ()> + use<D> {
    let (shared, config) = (Arc::clone(&context.shared), context.config.clone());
    let is_saved = writer.load(SUBSCRIBED) == Some(true);
    if is_saved {
        shared.events.subscribers().expect(&config);
    }
    async move {
        if is_saved {
            return;
        }
        shared.events.subscribers().joined(&config).await;
        if let Ok(Err(error)) = spawn_blocking(move || writer.save(SUBSCRIBED, &true)).await {
            shared.metrics.error(Category::Disk);
            tracing::warn!(config, "a restart may forget the subscribers: {error}");
        }
    }
}
