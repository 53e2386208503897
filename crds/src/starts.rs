//! What a head records of the pods that start while a change is on trial: those of a restart,
//! those that replace another pod, and those of Jobs.
//!
//! A program may read a setting only at its start, so a pod that was deployed with a change must
//! have that change as its first files. Sidecars read these records before they write any files.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{ContentRef, StartUp};

/// The label in which a Job's controller gives a pod the uid of its Job.
pub const JOB_LABEL: &str = "batch.kubernetes.io/controller-uid";

/// How long the further pods of a restart wait for their files at most, in seconds.
pub const RESTART_WAIT_SECONDS: u64 = 120;

/// The pods that have come and gone since a change was written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Turnover {
    /// Whether pods may start on the change.
    pub stage: TurnoverStage,
    /// When the operator first saw the change.
    pub since: Timestamp,
    /// By the name of each workload, the most pods that it has had since the change.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sizes: BTreeMap<String, usize>,
    /// By the name of each workload, how its earlier pods have started.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub usual: BTreeMap<String, StartUp>,
    /// The [`pod_id`](crate::pod_id) of each pod that starts on the change, because it replaces a
    /// pod that has ended since.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub replacements: BTreeSet<String>,
    /// The same for the new pods that start on the published files, as those of a scale-up do.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub additions: BTreeSet<String>,
    /// The hash of the candidate whose rollback has ended the trial.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rejected: Option<String>,
}

/// Whether new pods may start on a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TurnoverStage {
    /// The pods of Jobs do, and those that replace another pod.
    Open,
    /// A rule of the user keeps the change from them.
    Withheld,
    /// The change was rolled back.
    #[serde(other)]
    Ended,
}

impl Turnover {
    /// The most new pods that are recorded. Further pods start on the published files.
    pub const MAX_PODS: usize = 1000;

    /// Whether pods may start on the change.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.stage == TurnoverStage::Open
    }

    /// What is left after a rollback of the candidate with this hash: the pods that have started on
    /// it, if there are any.
    #[must_use]
    pub fn after_rollback(mut self: Box<Self>, hash: &str) -> Option<Box<Self>> {
        self.stage = TurnoverStage::Ended;
        self.rejected = Some(hash.to_owned());
        self.additions.clear();
        self.sizes.clear();
        (!self.replacements.is_empty()).then_some(self)
    }

    /// Whether the operator has yet to choose the first files of the new pod with this
    /// [`pod_id`](crate::pod_id).
    #[must_use]
    pub fn is_undecided(&self, id: &str) -> bool {
        let has_room = self.replacements.len() + self.additions.len() < Self::MAX_PODS;
        self.is_open()
            && has_room
            && !self.replacements.contains(id)
            && !self.additions.contains(id)
    }
}

/// The newest pod template of a workload.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Deploy {
    /// Its hash.
    pub template: String,
    /// When its first pod was created.
    pub since: Timestamp,
    /// The trial of the change that came with it, if its pod spec is unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<RestartTrial>,
    /// Its pods that have started on older files while a change was pending.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub older_starts: Option<OlderStarts>,
}

/// The trial of a change that came with a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartTrial {
    /// The hash of the change.
    pub hash: String,
    /// The pod that starts on the change before the first step has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_pod: Option<FirstPod>,
    /// What the other pods of the template start on.
    pub further_pods: FurtherPods,
    /// When the first pod was first chosen. The wait of the others is counted from then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began: Option<Timestamp>,
    /// How many pods the workload had at that time.
    #[serde(default)]
    pub size: usize,
    /// Whether the change was rolled back or reverted, so that no more pods start on it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_ended: bool,
}

/// The first pod of a restart.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FirstPod {
    /// Its [`pod_id`](crate::pod_id).
    pub id: String,
    /// When it was chosen.
    pub chosen_at: Timestamp,
}

/// What the pods of a restart do that are not its first pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FurtherPods {
    /// They wait for their files.
    Wait,
    /// They start on the change.
    StartOnChange,
    /// They start on the published files.
    #[serde(other)]
    StartOnPublished,
}

impl RestartTrial {
    /// Whether the pod with this [`pod_id`](crate::pod_id) is the first pod.
    #[must_use]
    pub fn is_first(&self, id: &str) -> bool {
        self.first_pod.as_ref().is_some_and(|first| first.id == id)
    }

    /// Whether the pod with this [`pod_id`](crate::pod_id) may start on the change.
    #[must_use]
    pub fn admits(&self, id: &str) -> bool {
        self.further_pods == FurtherPods::StartOnChange || self.is_first(id)
    }
}

/// Pods that have started on older files while a change was pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct OlderStarts {
    /// The hash of the files that they have started on.
    pub files: String,
    /// The hash of the change, and the Unix second from which it was pending.
    pub change: (String, i64),
    /// The kind of their workload as kubectl names it, if `kubectl rollout` can restart it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The Unix second of the start of the first few pods, by their [`pod_id`](crate::pod_id).
    pub pods: BTreeMap<String, i64>,
}

/// The Jobs that have started while a change was pending, by their uids.
pub type JobStarts = BTreeMap<String, JobStart>;

/// A Job that has started while a change was pending.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct JobStart {
    /// Its name.
    pub name: String,
    /// The digest of its pod spec.
    pub spec: String,
    /// When it was recorded.
    pub since: Timestamp,
    /// The hash of the change.
    pub change: String,
    /// The hash of the files that were published at that time.
    pub published: String,
    /// Whether its pods get the change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gets_change: bool,
    /// The candidate that has the change, once pods may read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub candidate: Option<ContentRef>,
    /// What its pods have done.
    pub run: JobRun,
    /// Whether one of its pods has succeeded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_succeeded: bool,
}

/// What the pods of a Job have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobRun {
    /// None is known to have started.
    Awaited,
    /// One has started on the change.
    OnChange,
    /// One has failed with the change, and none has succeeded.
    FailedWithChange,
    /// One has started on older files.
    OnOlderFiles,
    /// One had started on older files, and another Job with its pod spec has got the change since.
    #[serde(other)]
    Repeated,
}

/// What has become of the Jobs that have run with a published change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct JobResults {
    /// The revision of the change.
    pub revision: i64,
    /// Whether one of them has succeeded. No later Job counts then.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_success: bool,
    /// The names of the first ones that have failed for good, by their uids. A CronJob keeps only
    /// its last failed Job.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub failed: BTreeMap<String, String>,
    /// When a person has dismissed the failures until then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retried_at: Option<Timestamp>,
}
