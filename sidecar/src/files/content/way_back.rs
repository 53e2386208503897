//! Keeps the published Secret in the store while the pod has a candidate that it may have to leave
//! without an API server. A sidecar that restarts during an outage has no other source for it.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use quorate_telemetry::Category;
use serde::{Deserialize, Serialize};

use super::ContentManager;
use crate::files::disk::Disk;

/// Where it is saved.
const WAY_BACK: &str = "..way-back";

/// What a new sidecar needs to leave the candidate in time.
#[derive(Serialize, Deserialize)]
pub(crate) struct SavedWayBack {
    /// The published Secret.
    pub head: Secret,
    /// When the operator's confirmation ends, by the clock of the node.
    pub end: Timestamp,
}

impl<D: Disk + Send + Sync + 'static> ContentManager<D> {
    /// Saves the way back for the sidecar's user alone, because it has the values of all files,
    /// whatever their modes are. Returns whether that has worked.
    pub(crate) async fn save_way_back(&self, way_back: SavedWayBack) -> bool {
        let writer = Arc::clone(&self.writer);
        let saved = self.on_disk(move || writer.save_privately(WAY_BACK, &way_back));
        let Err(error) = saved.await else {
            return true;
        };
        self.shared.metrics.error(Category::Disk);
        tracing::warn!(
            config = self.config,
            "the published files cannot be saved for a restart without an API server: {error}"
        );
        false
    }

    /// Loads what an earlier sidecar has saved.
    pub(crate) fn load_way_back(&self) -> Option<SavedWayBack> {
        self.writer.load(WAY_BACK)
    }

    /// Removes the way back. Returns whether it is gone.
    pub(crate) async fn forget_way_back(&self) -> bool {
        let writer = Arc::clone(&self.writer);
        let Err(error) = self.on_disk(move || writer.forget(WAY_BACK)).await else {
            return true;
        };
        self.shared.metrics.error(Category::Disk);
        tracing::warn!(config = self.config, "old files cannot be removed: {error}");
        false
    }
}
