//! Explains a rollback that Argo CD's sync waves may have caused.

use kube_core::ResourceExt;
use quorate_crds::{
    DistributedConfig, WorkloadRef,
    names::{SYNC_WAVE, sync_wave},
};

/// A workload that reads a config, and is in a later sync wave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LaterWave {
    /// The workload.
    pub workload: WorkloadRef,
    /// Its wave.
    pub wave: i32,
}

/// The wave of a config.
#[must_use]
pub fn wave_of(config: &DistributedConfig) -> i32 {
    sync_wave(config.annotations().get(SYNC_WAVE).map(String::as_str))
}

impl LaterWave {
    /// Adds the way out to the next step after a rollback.
    pub(super) fn add_to(&self, next: &str, config: &DistributedConfig) -> String {
        let (Self { workload, wave }, own) = (self, wave_of(config));
        format!(
            "{next}; if the change needs a new version of {workload}, give dcfg/{} the annotation \
             `{SYNC_WAVE}: \"{wave}\"`, because Argo CD does not apply wave {wave} while the config \
             fails in wave {own}",
            config.name_any()
        )
    }
}
