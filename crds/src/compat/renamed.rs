//! The deprecated Rust names.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{ActiveRollout, Rollout, RolloutControl, Span, head::Head};

/// Those of the crate's root.
pub mod root {
    /// The former name of [`IntOrPercent`](crate::IntOrPercent).
    #[deprecated(note = "use `IntOrPercent`")]
    pub type Amount = crate::IntOrPercent;

    /// The former name of [`RolloutMode`](crate::RolloutMode).
    #[deprecated(note = "use `RolloutMode`")]
    pub type Ask = crate::RolloutMode;

    /// The former name of [`ClusterQuorum`](crate::ClusterQuorum).
    #[deprecated(note = "use `ClusterQuorum`")]
    pub type ClusterSet = crate::ClusterQuorum;

    /// The former name of [`ClusterQuorumSpec`](crate::ClusterQuorumSpec).
    #[deprecated(note = "use `ClusterQuorumSpec`")]
    pub type ClusterSetSpec = crate::ClusterQuorumSpec;

    /// The former name of [`ClusterQuorumStatus`](crate::ClusterQuorumStatus).
    #[deprecated(note = "use `ClusterQuorumStatus`")]
    pub type ClusterSetStatus = crate::ClusterQuorumStatus;

    /// The former name of [`ActiveRollout`](crate::ActiveRollout).
    #[deprecated(note = "use `ActiveRollout`")]
    pub type Instruction = crate::ActiveRollout;

    /// The former name of [`RolloutControl`](crate::RolloutControl).
    #[deprecated(note = "use `RolloutControl`")]
    pub type Orders = crate::RolloutControl;

    /// The former name of [`RolledBack`](crate::RolledBack).
    #[deprecated(note = "use `RolledBack`")]
    pub type Refused = crate::RolledBack;

    /// The former name of [`RolloutState`](crate::RolloutState).
    #[deprecated(note = "use `RolloutState`")]
    pub type Standing = crate::RolloutState;
}

/// Those of [`crate::names`].
pub mod names {
    /// The former name of [`LAST_GOOD`](crate::names::LAST_GOOD).
    #[deprecated(note = "use `LAST_GOOD`")]
    pub const GOOD: &str = crate::names::LAST_GOOD;

    /// The former name of [`ELIGIBLE_VOTERS`](crate::names::ELIGIBLE_VOTERS).
    #[deprecated(note = "use `ELIGIBLE_VOTERS`")]
    pub const POPULATION: &str = crate::names::ELIGIBLE_VOTERS;
}

impl ActiveRollout {
    /// The former name of `selects`.
    #[deprecated(note = "use `selects`")]
    #[must_use]
    pub fn chooses(&self, pod_uid: &str, created_at: Timestamp) -> bool {
        self.selects(pod_uid, created_at)
    }
}

impl Head {
    /// The former name of `state_annotations`.
    #[deprecated(note = "use `state_annotations`")]
    #[must_use]
    pub fn standing_annotations(&self) -> BTreeMap<String, String> {
        self.state_annotations()
    }
}

impl Rollout {
    /// The former name of `progress_deadline`.
    #[deprecated(note = "use `progress_deadline`")]
    #[must_use]
    pub fn deadline(&self) -> Span {
        self.progress_deadline()
    }
}

impl RolloutControl {
    /// The former name of `from_annotations`.
    #[deprecated(note = "use `from_annotations`")]
    #[must_use]
    pub fn of(annotations: &BTreeMap<String, String>) -> Self {
        Self::from_annotations(annotations)
    }
}
