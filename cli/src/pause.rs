//! The effect of a pause: the operator ignores it for rollouts with strategy Immediate.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, RolloutControl, Strategy};
use serde::{Serialize, Serializer};

/// The effect of the annotation `quorate.io/paused` on a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PauseState {
    /// The annotation is absent.
    NotPaused,
    /// Rollouts are paused.
    Active,
    /// The annotation has no effect: an Immediate rollout has no step to pause at.
    Ignored,
}

impl PauseState {
    /// Reads the effect from a config.
    #[must_use]
    pub fn of(config: &DistributedConfig) -> Self {
        match (
            RolloutControl::from_annotations(config.annotations()).paused,
            can_pause(config),
        ) {
            (false, _) => Self::NotPaused,
            (true, true) => Self::Active,
            (true, false) => Self::Ignored,
        }
    }
}

/// Whether rollouts of this config can be paused.
#[must_use]
pub fn can_pause(config: &DistributedConfig) -> bool {
    config.spec.rules().strategy != Strategy::Immediate
}

/// Returns the revision and the number of the pause step at which the rollout waits.
#[must_use]
pub fn pause_step(config: &DistributedConfig) -> Option<(i64, usize)> {
    let candidate = config.status.as_ref()?.candidate.as_ref()?;
    let number = usize::try_from(candidate.step?).ok()?;
    let step = config
        .spec
        .rollout
        .as_ref()?
        .steps
        .get(number.checked_sub(1)?)?;
    step.pause.as_ref().map(|_| (candidate.revision, number))
}

/// Serializes to whether rollouts are paused.
impl Serialize for PauseState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bool(*self == Self::Active)
    }
}
