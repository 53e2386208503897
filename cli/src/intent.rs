//! A change of a config that a person asks for. Commands apply it at once, and the dashboard shows
//! its effect first.

use quorate_crds::DistributedConfig;

use crate::{
    cluster::Cluster,
    exit::Result,
    patch::{PatchPlan, patch_config},
};

type OfConfig<T> = Box<dyn Fn(&DistributedConfig) -> T + Send + Sync>;

/// A change that is not applied yet.
pub struct Intent {
    /// The revision that the change is about.
    pub revision: Option<i64>,
    /// Plans the patch for a version of the config.
    pub plan: OfConfig<Result<PatchPlan>>,
    /// Describes the effect, for people.
    pub effect: OfConfig<String>,
}

/// A change of a config by a command.
pub struct AppliedChange {
    /// Whether the command changed the config, or found it as requested.
    pub changed: bool,
    /// The revision that the command is about.
    pub revision: Option<i64>,
    /// A description of the effect, for people.
    pub effect: String,
}

impl Intent {
    /// Patches the config. Returns the resulting config and the change.
    ///
    /// # Errors
    /// Those of [`patch_config`].
    pub async fn apply(
        &self,
        cluster: &Cluster,
        name: &str,
    ) -> Result<(DistributedConfig, AppliedChange)> {
        let (config, changed) = patch_config(cluster, name, &self.plan).await?;
        let change = AppliedChange {
            changed,
            revision: self.revision,
            effect: (self.effect)(&config),
        };
        Ok((config, change))
    }
}
