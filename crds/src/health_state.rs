//! What a head records of the health of its pods, so that it outlasts the operator and the pods.
//!
//! It has an annotation of its own, beside that of the rollout state. So each part
//! that tells a sidecar what to do names the revision or the step for which it holds.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    DistributedConfigSpec, JobStarts, Rejection, Releases, RollbackCause, RolloutState,
    SourceDigests, StartUp, Turnover, UnchangedSecrets, head::Head, pod_id,
};

/// How long a canary pod keeps a candidate after the operator has confirmed it, in seconds.
pub const CONFIRMATION_SECONDS: i64 = 120;

/// The health of a config's pods, as far as later decisions need it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HealthState {
    /// The changes that were rolled back lately, the last to fail or to return first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejections: Vec<Rejection>,
    /// The pods that were unhealthy when the last step began, or the revision was published.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy: Option<PodSet>,
    /// The pods that had the content of the last rollback, and had worked before it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub victims: Option<PodSet>,
    /// When a candidate was last rolled back because the pods without it had failed too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub withdrawn_at: Option<Timestamp>,
    /// The revisions on which pods with a sidecar have started, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub starts: Vec<KnownStart>,
    /// The pods that could not start on the published revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallbacks: Option<Fallbacks>,
    /// When the operator last confirmed the canary step, if that has a time limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirmed_at: Option<Timestamp>,
    /// The release of a protected Deployment that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_release: Option<FailedRelease>,
    /// What its pod spec has yet to disprove, even with other content or another stamp.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall: Option<Box<Stall>>,
    /// The Secrets that were written while a release was stalled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Box<Rotation>>,
    /// The last changes of a protected workload's Secrets alone, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub renewals: Vec<Renewal>,
    /// How the containers ended before the last change.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub usual_exits: Vec<UsualExit>,
    /// The seconds for which they had run then, unless they are known to end after their work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub steady_seconds: Option<i64>,
    /// The digests of the gates that its pods have ever passed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub passed_gates: BTreeSet<String>,
    /// The digest of the protected workload's pod spec during the last bake time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baked_code: Option<String>,
    /// The gates that a protected workload's pods fail with content that has worked.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub failing_gates: BTreeSet<String>,
    /// How many of its pods ran without being ready before the last change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standbys: Option<usize>,
    /// How many do so now, which the next change is compared with.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_standbys: Option<usize>,
    /// Since when the pods have had changes that the published one followed before any had passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unproven_since: Option<Timestamp>,
    /// The trial that the published revision has yet to pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_trial: Option<OpenTrial>,
    /// The digests of the values that were written together with an edit.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub written_with_edit: BTreeSet<String>,
    /// Whether the pending change of a config with an independent source has new values, and no
    /// independent one among them was rotated by itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deploy_brings_values: bool,
    /// The pin that a config with an independent source has carried out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pin: Option<Box<AppliedPin>>,
    /// The canary pods of a candidate that newer content has replaced, and when their step began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interrupted: Option<PodSet>,
    /// The last step whose bake time was cut short, because its candidate cured failing pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cure: Option<Cure>,
    /// The published revision, if a person has gone back to it, here or in a config whose files it
    /// has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undo: Option<i64>,
    /// The pod specs of the workloads that have a sidecar.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub releases: Releases,
    /// Since when the Secrets are unchanged, if there are such workloads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secrets: Option<UnchangedSecrets>,
    /// The Jobs that have started while a change was pending.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub jobs: JobStarts,
    /// What has become of the Jobs that have run with the published change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job_results: Option<Box<crate::JobResults>>,
    /// The digests of the images of Jobs that have started at other times, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub job_images: Vec<String>,
    /// When the canary rollout last chose pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chosen_at: Option<Timestamp>,
    /// Its canary pods that have fallen silent, or whose nodes were lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lost_canaries: Option<LostCanaries>,
    /// The pods that have come and gone since the pending change was written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub turnover: Option<Box<Turnover>>,
    /// The published revision, if it had no trial because there was no pod to try it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub untried: Option<i64>,
    /// The first revision that began under an operator which judges the health of every config.
    /// Earlier revisions keep the rules under which they began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub judged_from: Option<i64>,
    /// The digests of log lines that name a file, and that the old files gave too, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub usual_lines: Vec<String>,
    /// What the published files have of the sources that others may read too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sources: Option<Box<SourceDigests>>,
}

/// The canary pods that a rollout has given up on, by their [`pod_id`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LostCanaries {
    /// Those pods.
    pub pods: BTreeSet<String>,
    /// The pods that it has chosen in their place.
    pub successors: BTreeSet<String>,
}

/// A canary step in which a candidate has cured failing pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cure {
    /// The candidate's revision.
    pub revision: i64,
    /// The index of the step, from 0.
    pub step: usize,
}

/// A trial for which other configs may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OpenTrial {
    /// The revision on trial.
    pub revision: i64,
    /// The last revision that has passed, which those configs read meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub passed: Option<i64>,
}

/// A pin whose revision was restored. Later revisions differ from it only in independent sources.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AppliedPin {
    /// The pinned revision.
    pub revision: i64,
    /// The revision that has restored it.
    pub restored_as: i64,
    /// The hash of the content that it has replaced, until `undone` accounts for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced: Option<String>,
    /// The digests of the independent values that it has rolled back.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub undone: BTreeSet<String>,
}

impl Head {
    /// The last revision that has passed its trial. One without a trial passes on publication.
    #[must_use]
    pub fn last_passed(&self) -> Option<i64> {
        let state = &self.rollout_state;
        match state.health.open_trial {
            Some(trial) if trial.revision == self.revision => trial.passed,
            // An older operator has begun this bake time.
            _ if state.baking_since.is_some() => self.last_good,
            _ => Some(self.revision),
        }
    }

    /// The pin of this spec, if independent sources may go on beside its content.
    #[must_use]
    pub fn applied_pin(&self, spec: &DistributedConfigSpec) -> Option<&AppliedPin> {
        let (pin, applied) = (
            spec.pin.as_ref()?,
            self.rollout_state.health.pin.as_deref()?,
        );
        (applied.revision == pin.revision).then_some(applied)
    }

    /// Whether a pin has chosen this very content, so that nothing judges it.
    #[must_use]
    pub fn is_pinned(&self, spec: &DistributedConfigSpec) -> bool {
        let applied = self.applied_pin(spec);
        spec.pin.is_some() && applied.is_none_or(|pin| pin.restored_as == self.revision)
    }
}

/// A pod template that a deploy tool has brought, and whose first pods have failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FailedRelease {
    /// A digest of the template, without its stamp.
    pub template: String,
    /// The revision that was baking.
    pub revision: i64,
    /// What has happened.
    pub cause: RollbackCause,
    /// The same for people.
    pub reason: String,
    /// When it first failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_at: Option<Timestamp>,
    /// Since when the Deployment shows the failure in the condition that deploy tools read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub told_at: Option<Timestamp>,
    /// Whether its pods are kept from running, because they would be ready and get traffic.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
}

/// The verdict on a halted pod spec, which outlasts the trial that has led to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stall {
    /// The digest of the pod spec.
    pub code: String,
    /// The hash of the content with which it has failed last.
    pub hash: String,
    /// When its first trial began.
    pub since: Timestamp,
    /// The gates that it has failed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub gates: BTreeSet<String>,
}

/// Secrets that new pods of the old version use directly, because a release keeps them waiting.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rotation {
    /// Their names, such as `secret/db`.
    pub secrets: BTreeSet<String>,
    /// When the operator saw the last write.
    pub at: Timestamp,
    /// The hash of the content that has it.
    pub hash: String,
    /// The hash of the content before them, if nothing else has changed since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// A change of nothing but Secrets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// Their names, such as `secret/db`.
    pub secrets: BTreeSet<String>,
    /// The hash of the content that has the change.
    pub hash: String,
}

/// How a container ends after a time of work, as a worker does that recycles itself.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UsualExit {
    /// The container's name.
    pub container: String,
    /// The exit code.
    pub code: i32,
    /// The shortest run before it, in seconds.
    pub seconds: i64,
}

/// Some pods at some time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodSet {
    /// The time, by the operator's clock.
    pub at: Timestamp,
    /// The [`pod_id`] of each pod.
    pub pods: BTreeSet<String>,
}

impl PodSet {
    /// Whether the pod with this uid is one of them.
    #[must_use]
    pub fn has(&self, uid: &str) -> bool {
        !self.pods.is_empty() && self.pods.contains(&pod_id(uid))
    }
}

/// Records that containers have started on a revision, and become ready.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownStart {
    /// The revision.
    pub revision: i64,
    /// The hash of its content.
    pub hash: String,
    /// A digest of the images and commands of the containers.
    pub code: String,
    /// A salted digest of the Secrets among the sources, if they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets: Option<String>,
    /// How the containers started.
    pub start: StartUp,
}

/// The pods that could not start on a revision.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Fallbacks {
    /// That revision.
    pub revision: i64,
    /// How many pods have started on older content instead, including those that are gone.
    pub started: u32,
    /// Whether a person has sent them back to the revision.
    pub is_retried: bool,
    /// The pods, by [`pod_id`].
    pub pods: BTreeMap<String, Fallback>,
}

/// The older content of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fallback {
    /// Its revision.
    pub revision: i64,
    /// What the pod has made of it.
    pub stage: FallbackStage,
    /// When that stage began.
    pub at: Timestamp,
    /// Whether the entry only repeats the [`Hold`](crate::Hold) of the pod's spec, for a sidecar
    /// that does not know its template.
    #[serde(default, rename = "isHold", skip_serializing_if = "std::ops::Not::not")]
    pub is_hold: bool,
    /// Whether the pod has started on the older content at any time.
    #[serde(
        default,
        rename = "hasStarted",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub has_started: bool,
}

/// What a pod has made of older content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FallbackStage {
    /// It has yet to start on it.
    Trying,
    /// It has become ready.
    Started,
    /// It has the published revision again, because it has failed alike or can reload its files.
    Futile,
}

impl RolloutState {
    /// The older revision that a pod is to have in place of the published one.
    #[must_use]
    pub fn fallback(&self, published: i64, pod_uid: &str) -> Option<i64> {
        let all = self.health.fallbacks.as_ref();
        let all = all.filter(|all| all.revision == published)?;
        let own = all.pods.get(&pod_id(pod_uid))?;
        (own.stage != FallbackStage::Futile).then_some(own.revision)
    }

    /// Whether a pod has an older revision because of its pod spec.
    #[must_use]
    pub fn holds(&self, pod_uid: &str) -> bool {
        let all = self.health.fallbacks.as_ref();
        all.and_then(|all| all.pods.get(&pod_id(pod_uid)))
            .is_some_and(|own| own.is_hold)
    }

    /// When the present canary step was last confirmed; `None` if it has no time limit.
    #[must_use]
    pub fn confirmed_at(&self) -> Option<Timestamp> {
        let step = self.rollout.as_ref().filter(|active| !active.paused)?;
        self.health.confirmed_at.filter(|at| *at >= step.since)
    }
}
