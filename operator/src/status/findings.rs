//! What resolving has found beside content and problems.

use std::time::Duration;

use quorate_crds::{DistributedConfig, DistributedConfigStatus};

/// The findings of one reconcile.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
    /// The change that a person may allow.
    pub denied: Option<String>,
    /// When the grace time of a vanished source ends.
    pub recheck_after: Option<Duration>,
}

impl Findings {
    /// Adds the findings to a new status. `None` stands for the config's unchanged one.
    #[must_use]
    pub fn add_to(
        &self,
        config: &DistributedConfig,
        new: Option<DistributedConfigStatus>,
    ) -> Option<DistributedConfigStatus> {
        let outdated = config
            .status
            .as_ref()
            .filter(|old| old.warnings != self.warnings || old.denied != self.denied);
        Some(DistributedConfigStatus {
            warnings: self.warnings.clone(),
            denied: self.denied.clone(),
            ..new.or_else(|| outdated.cloned())?
        })
    }
}
