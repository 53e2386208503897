//! The rollout state in a head's annotations: the active rollout and what was rolled back last.
//!
//! The state changes without a new revision. Operator and sidecars evaluate it with the code of
//! this module, so they always agree on which pods a canary step selects.

use std::collections::BTreeSet;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{Freshness, HealthState};

/// Identifies the content of one Secret. A vote names all three fields, so it counts for no other
/// content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ContentRef {
    /// The uid of the Secret that holds the content: a candidate, or the published Secret.
    pub uid: String,
    /// The revision number. A number is never used for other content, even after a rollback.
    pub revision: i64,
    /// The content's hash.
    pub hash: String,
}

/// What pods do with the candidate.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    tag = "mode",
    rename_all = "camelCase",
    rename_all_fields = "camelCase"
)]
pub enum RolloutMode {
    /// Quorum: every pod fetches, verifies and checks the candidate, and reports the result. No pod
    /// publishes it to its files.
    Vote,
    /// Canary: the canary pods apply the candidate.
    CanaryStep {
        /// The step's index, from 0.
        step: usize,
        /// The highest [`rank`] that is selected.
        threshold: u64,
        /// The latest creation time of a ConfigReplica whose pod is selected. Younger pods wait for
        /// the next step.
        created_before: Timestamp,
    },
    /// Canary by label, zone or node: the listed pods apply the candidate. A sidecar cannot see
    /// these properties as the operator does.
    CanaryPods {
        /// The step's index, from 0.
        step: usize,
        /// The [`pod_id`] of each canary pod.
        pods: BTreeSet<String>,
    },
}

impl RolloutMode {
    /// The index of the step, in a Canary.
    #[must_use]
    pub const fn step(&self) -> Option<usize> {
        match self {
            Self::Vote => None,
            Self::CanaryStep { step, .. } | Self::CanaryPods { step, .. } => Some(*step),
        }
    }
}

/// A short identifier of a pod. Twelve digits distinguish a million pods.
#[must_use]
pub fn pod_id(uid: &str) -> String {
    format!("{:012x}", rank("voter", uid) >> 16)
}

/// An active rollout.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ActiveRollout {
    /// The candidate.
    pub proposal: ContentRef,
    /// What pods do with it.
    #[serde(flatten)]
    pub mode: RolloutMode,
    /// A hash of the `spec.rollout` it runs under. A changed spec starts another rollout.
    pub plan: String,
    /// When the step or the vote began, or was resumed.
    pub since: Timestamp,
    /// The hash of the layers and sources that the candidate's content has now. They may change
    /// without changing a file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<String>,
    /// Whether the rollout is paused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

impl ActiveRollout {
    /// Whether a canary step selects the pod whose ConfigReplica was created at `created_at`.
    #[must_use]
    pub fn selects(&self, pod_uid: &str, created_at: Timestamp) -> bool {
        match self.mode {
            RolloutMode::Vote => false,
            RolloutMode::CanaryPods { ref pods, .. } => pods.contains(&pod_id(pod_uid)),
            RolloutMode::CanaryStep {
                threshold,
                created_before,
                ..
            } => rank(&self.proposal.uid, pod_uid) <= threshold && created_at <= created_before,
        }
    }
}

/// A pod's rank in the order in which canary steps select pods.
///
/// Ranks are evenly distributed and the same for everybody who computes them. Each candidate has
/// another order, so that it is not always the same pods that go first.
#[must_use]
pub fn rank(candidate_uid: &str, pod_uid: &str) -> u64 {
    let digest = Sha256::digest(format!("{candidate_uid}\n{pod_uid}"));
    digest
        .iter()
        .take(8)
        .fold(0, |rank, byte| rank << 8 | u64::from(*byte))
}

/// A revision that was rolled back, or a candidate that was never published.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolledBack {
    /// The revision number.
    pub revision: i64,
    /// The content's hash.
    pub hash: String,
    /// The hash of the layers and sources behind the content. Another form of the same values is
    /// not proposed either.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inputs: Option<String>,
    /// The reason, for people.
    pub reason: String,
    /// The time of the rollback.
    pub at: Timestamp,
}

/// Records that pods have started on some content, and worked.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Proof {
    /// The content's hash.
    pub hash: String,
    /// A digest of the pod template's spec, with its containers and volumes.
    pub code: String,
    /// How the pods started.
    pub start: StartUp,
    /// When this was recorded.
    pub at: Timestamp,
}

/// What it takes the pods of a workload to become ready.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StartUp {
    /// The longest time from the start of a container, in seconds.
    pub seconds: i64,
    /// The most crashes on the way.
    pub crashes: i32,
}

/// The rollout state that a head carries beside its content.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RolloutState {
    /// The active rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<ActiveRollout>,
    /// When the bake time of the published revision began, until that revision has passed it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baking_since: Option<Timestamp>,
    /// How pods failed with the published revision, which therefore never becomes the last good
    /// one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blamed: Option<String>,
    /// The rollback that keeps the present content of the sources from the pods, with the hash of
    /// that content. It follows from the [rejections](HealthState::rejections).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolled_back: Option<RolledBack>,
    /// The revision of the last candidate that newer content, other rules or a pin replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded: Option<i64>,
    /// The contents with which a protected workload has worked, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub proven: Vec<Proof>,
    /// What is recorded of the health of the pods, in an annotation of its own.
    #[serde(skip)]
    pub health: Box<HealthState>,
    /// The highest revision that was ever proposed. The next one is above it.
    #[serde(default)]
    pub highest: i64,
}

/// The JSON of `spec.freshness` in a head's annotation.
#[must_use]
pub fn freshness_text(freshness: &Freshness) -> String {
    // Two strings: serializing them cannot fail.
    serde_json::to_string(freshness).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_canary_step_selects_by_rank_and_creation() {
        let canary = |threshold| ActiveRollout {
            proposal: ContentRef {
                uid: "c".into(),
                revision: 2,
                hash: "h".into(),
            },
            mode: RolloutMode::CanaryStep {
                step: 0,
                threshold,
                created_before: Timestamp::from_second(10).unwrap(),
            },
            plan: String::new(),
            since: Timestamp::UNIX_EPOCH,
            inputs: None,
            paused: false,
        };
        let at = |s| Timestamp::from_second(s).unwrap();
        let own_rank = rank("c", "p");
        assert!(canary(own_rank).selects("p", at(10)));
        assert!(!canary(own_rank).selects("p", at(11)));
        assert!(!canary(own_rank - 1).selects("p", at(1)));
        assert_ne!(rank("c", "p"), rank("d", "p"));
    }

    #[test]
    fn each_pod_goes_first_about_equally_often() {
        let mut firsts = [0; 10];
        for candidate in 0..1000 {
            let uid = format!("c{candidate}");
            let first = (0..firsts.len()).min_by_key(|pod| rank(&uid, &format!("p{pod}")));
            firsts[first.unwrap()] += 1;
        }
        assert!(firsts.iter().all(|n| (70..130).contains(n)), "{firsts:?}");
    }

    #[test]
    fn a_rollout_state_survives_serialization() {
        let state = RolloutState {
            blamed: None,
            baking_since: None,
            rollout: Some(ActiveRollout {
                proposal: ContentRef {
                    uid: "c".into(),
                    revision: 2,
                    hash: "h".into(),
                },
                mode: RolloutMode::CanaryStep {
                    step: 1,
                    threshold: u64::MAX,
                    created_before: Timestamp::UNIX_EPOCH,
                },
                plan: "p".into(),
                since: Timestamp::UNIX_EPOCH,
                inputs: Some("i".into()),
                paused: true,
            }),
            rolled_back: Some(RolledBack {
                revision: 1,
                hash: "g".into(),
                inputs: Some("i".into()),
                reason: "no".into(),
                at: Timestamp::UNIX_EPOCH,
            }),
            superseded: Some(1),
            highest: 2,
            proven: vec![Proof {
                hash: "g".into(),
                code: "c".into(),
                start: StartUp::default(),
                at: Timestamp::UNIX_EPOCH,
            }],
            health: Box::default(),
        };
        let text = serde_json::to_string(&state).unwrap();
        assert_eq!(
            serde_json::from_str::<RolloutState>(&text).unwrap(),
            state,
            "{text}"
        );
    }
}
