//! What is known of the sources and the release of a protected workload.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::FailedRelease;

/// What a protected Deployment, which stays at its first new pods, makes of its release.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Guard {
    /// It waits for no pod.
    Idle,
    /// Its first new pods are on trial.
    Judging,
    /// They have failed.
    Halted(Box<FailedRelease>),
}

/// A line of `helm history`.
#[derive(Clone, Copy, Debug)]
pub struct HelmRevision {
    /// Its number.
    pub number: i64,
    /// When it began.
    pub began: Timestamp,
    /// Whether Helm has reported success for it.
    pub has_succeeded: bool,
}

/// Since when the pods lack the change of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lack {
    /// The keys that have changed.
    pub keys: BTreeSet<String>,
    /// By the source's own record of its changes.
    pub since: Timestamp,
    /// When this operator first saw it.
    pub seen_at: Timestamp,
}

/// Why a new version of a workload can get no record or no copies.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CopyObstacle {
    /// A quota of the namespace is full.
    Quota {
        /// Its name.
        name: String,
        /// What it has no room for: `Secrets` or `ConfigMaps`.
        kind: &'static str,
    },
    /// Writes take longer than the admission of a pod may.
    SlowWrites,
    /// The API server refuses the writes, with this answer.
    Refusal(String),
}
