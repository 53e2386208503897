//! How far the published revision has reached outputs and workloads.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use quorate_crds::{DistributedConfig, OutputStatus, RestartState, RestartStatus};
use quorate_resolve::workload::Source;

use super::outputs::remapped;

/// The outputs and restarts of a config.
#[derive(Clone, Debug, Default)]
pub struct Delivery {
    /// The uid of that config.
    pub config_uid: Option<String>,
    /// The outputs of the spec, and former ones that may still exist.
    pub outputs: Vec<OutputStatus>,
    /// The resourceVersion that each had when this operator last wrote or checked it.
    pub output_versions: BTreeMap<Source, String>,
    /// The configs of the protected workloads that read them, as of the last run.
    pub output_readers: Vec<Arc<DistributedConfig>>,
    /// The last pass over them.
    pub pass: Option<OutputPass>,
    /// The generation and the revision of the last complete pass.
    pub passed: Option<(Option<i64>, i64)>,
    /// The workloads, in the order of their restarts.
    pub restarts: Vec<RestartStatus>,
    /// Whether pending restarts may begin, also together with those of another config.
    pub may_restart: bool,
    /// The hash of the content that they are for.
    pub hash: String,
    /// What the checks of pinned pods say about that content.
    pub checks: Checks,
}

/// What the pre-publish checks of pinned pods say about the published revision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Checks {
    /// They hold no restart back.
    #[default]
    Passed,
    /// Restarts wait for them, at most this long.
    Awaited(Duration),
    /// They reject this revision, with this cause and reason.
    Rejected(i64, quorate_crds::RollbackCause, String),
}

impl Checks {
    /// How much longer restarts wait for them.
    #[must_use]
    pub const fn patience(&self) -> Option<Duration> {
        match self {
            Self::Awaited(left) => Some(*left),
            Self::Passed | Self::Rejected(..) => None,
        }
    }
}

/// A pass over the outputs of a config.
#[derive(Clone, Copy, Debug)]
pub struct OutputPass {
    /// When it began.
    pub began: Instant,
    /// Whether it is unfinished.
    pub is_open: bool,
    /// Whether an object with the name of an output has changed since it began.
    pub is_outdated: bool,
}

impl Delivery {
    /// What the status of a config shows.
    #[must_use]
    pub fn from_status(config: &DistributedConfig) -> Self {
        let status = config.status.as_ref();
        Self {
            config_uid: config.metadata.uid.clone(),
            outputs: status.map_or_default(|s| s.outputs.clone()),
            restarts: status.map_or_default(|s| s.restarts.clone()),
            ..Self::default()
        }
    }

    /// The last generation that changed which files an existing output has.
    #[must_use]
    pub fn remapped(&self) -> Option<i64> {
        remapped(&self.outputs)
    }

    /// Whether a workload is replacing its pods, or has failed to.
    #[must_use]
    pub fn is_restarting(&self) -> bool {
        let mut states = self.restarts.iter().map(|restart| restart.state);
        states.any(|state| matches!(state, RestartState::Restarting | RestartState::Failed))
    }

    /// Whether all outputs are as the spec says, and have this revision.
    #[must_use]
    pub fn has_outputs_of(&self, config: &DistributedConfig, revision: i64) -> bool {
        self.outputs.is_empty() && config.spec.outputs.is_empty()
            || self.passed == Some((config.metadata.generation, revision))
                && self.outputs.iter().all(|output| output.message.is_none())
    }
}
