//! What resolving has found beside content and problems.

use std::{collections::BTreeMap, time::Duration};

use quorate_crds::{DistributedConfig, DistributedConfigStatus};
use quorate_resolve::workload::{Content, MAX_SOURCES};

/// The findings of one reconcile.
#[derive(Clone, Debug, Default)]
pub struct Findings {
    /// What is valid, but probably not meant.
    pub warnings: Vec<String>,
    /// The change that a person may allow.
    pub denied: Option<String>,
    /// When the grace time of a vanished source ends.
    pub recheck_after: Option<Duration>,
    /// What the sources of a protected workload amount to.
    pub sources: Option<Content>,
}

impl Findings {
    /// Adds the findings to a new status. `None` stands for the config's unchanged one.
    #[must_use]
    pub fn add_to(
        &self,
        config: &DistributedConfig,
        new: Option<DistributedConfigStatus>,
    ) -> Option<DistributedConfigStatus> {
        let live = self
            .sources
            .iter()
            .flat_map(|content| &content.live)
            .take(MAX_SOURCES);
        let live_sources: BTreeMap<_, _> = live
            .map(|(source, reason)| (source.to_string(), reason.to_string()))
            .collect();
        let outdated = config.status.as_ref().filter(|old| {
            old.warnings != self.warnings
                || old.denied != self.denied
                || old.live_sources != live_sources
        });
        Some(DistributedConfigStatus {
            warnings: self.warnings.clone(),
            denied: self.denied.clone(),
            live_sources,
            ..new.or_else(|| outdated.cloned())?
        })
    }
}
