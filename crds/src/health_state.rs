//! What a head records of the health of its pods, so that it outlasts the operator and the pods.
//!
//! It has an annotation of its own, beside that of the rollout state. So each part
//! that tells a sidecar what to do names the revision or the step for which it holds.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{
    DistributedConfigSpec, JobStarts, Releases, Returned, RolledBack, RolloutState, StartUp,
    Turnover, UnchangedSecrets, compat, head::Head, pod_id,
};

/// How long a canary pod keeps a candidate after the operator has confirmed it, in seconds.
pub const CONFIRMATION_SECONDS: i64 = 120;

/// The health of a config's pods, as far as later decisions need it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct HealthState {
    /// The contents that were rolled back lately, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected: Vec<RejectedContent>,
    /// The last return of a rejected change, until it is rejected again or another change follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned: Option<Returned>,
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
    /// The sources of a protected workload whose changes were rolled back.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected_sources: Vec<RejectedSource>,
    /// The release of a protected Deployment that has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_release: Option<FailedRelease>,
    /// What its pod spec has yet to disprove, even with other content or another stamp.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall: Option<Box<Stall>>,
    /// The Secrets that were written while a release was stalled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rotation: Option<Box<Rotation>>,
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
    /// What stays away from the pods of a config with stored inputs, newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub rejected_parts: Vec<RejectedParts>,
    /// The digests of the values that were written together with an edit.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub written_with_edit: BTreeSet<String>,
    /// Whether the pending change of a config with an independent source has new values, and no
    /// independent one among them was rotated by itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub deploy_brings_values: bool,
    /// The edit of a config that a person has rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undone_edit: Option<Box<UndoneEdit>>,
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

/// The inputs that a rollback is blamed on. No content that has all of them goes to the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedParts {
    /// Salted digests: one for each Secret or independent source, and one for all other inputs.
    pub parts: BTreeSet<String>,
    /// For an edit, the digests of the other new values that were tried together with it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub beside: BTreeSet<String>,
    /// The rollback.
    pub rollback: RolledBack,
}

/// An edit that stays away from the pods while all its sources are unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UndoneEdit {
    /// The digest of each of its sources, by a name such as `configmap/web`.
    pub sources: BTreeMap<String, String>,
    /// The rollback.
    pub rollback: RolledBack,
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

/// A change of one source that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedSource {
    /// The source, such as `configmap/web`.
    pub source: String,
    /// A digest of what the pods would see of it.
    pub digest: String,
    /// The revision that was rolled back. Sources that failed together have the same.
    pub revision: i64,
    /// The time of that rollback.
    pub since: Timestamp,
    /// Whether it may reach the pods again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_released: bool,
    /// For a ConfigMap, the digests of the Secrets that were last tried without it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tried_without: Vec<String>,
    /// The digest of the source that failed after this one, and was then tried together with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tried_with: Option<String>,
    /// Whether it is released for such a trial.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_on_joint_trial: bool,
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

/// Content that was rolled back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RejectedContent {
    /// Its last rollback.
    pub rollback: RolledBack,
    /// Whether it may return, or has.
    pub standing: ContentStanding,
    /// Another good revision, which is restored if pods fail on the restored one too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alternative: Option<i64>,
    /// Why it was rolled back. Read it by [`RolloutState::rollback_cause`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<RollbackCause>,
    /// The digest of the protected workload's pod spec, for which the standing holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// When it is tried again by itself.
    #[serde(default, rename = "retryAt", skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Timestamp>,
    /// How often it has returned as [`ContentStanding::Retried`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub retries: u8,
    /// How often it has returned as [`ContentStanding::Excused`].
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excuses: u8,
    /// Why the change may not have been the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// When it was first rolled back, if it differs only in independent values. Such a value may
    /// become valid later, so it is offered again.
    #[serde(
        default,
        rename = "offeredSince",
        skip_serializing_if = "Option::is_none"
    )]
    pub offered_since: Option<Timestamp>,
    /// The [`pod_id`] of a pod that has refused it, which gets those offers.
    #[serde(default, rename = "refusedBy", skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    /// The digests of the pod specs whose pods have given the verdict.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub judges: BTreeSet<String>,
    /// Whether the gate of a default Canary has failed it only for refused requests, which its
    /// author may want.
    #[serde(
        default,
        rename = "refusesRequests",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub refuses_requests: bool,
    /// What the logs have shown, if they have given the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<LogVerdict>,
}

/// What later decisions need of a verdict by the logs. It has no text of a log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LogVerdict {
    /// For a refused reload, the digests of the lines that have named a file.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub lines: BTreeSet<String>,
    /// The errors or failed requests of an old pod in a minute.
    pub usual_failures: u32,
}

/// Why the failure of a pod may say nothing about a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Doubt {
    /// The pod was broken before it got the change, and perhaps no files could have cured it.
    BrokenBefore,
    /// Its reload hook refused the old files too, as it would in an outage.
    OldFilesRefused,
    /// The pod became ready again by itself while it still had the change.
    RecoveredWithIt,
    /// The change is an edit, and the pods may have failed for an early or a revoked password.
    DuringRotation,
    /// The only pod went on failing with its old files. No other pod can show an outage.
    FailedOnOldFiles,
    /// The pod crashed while the API server was down, as it would for a lost lock or election.
    ApiServerDown,
    /// Another version of the operator has recorded a doubt that this one cannot tell.
    #[serde(other)]
    Unknown,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
const fn is_zero(count: &u8) -> bool {
    *count == 0
}

/// Why content was rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RollbackCause {
    /// A person has aborted it.
    Aborted,
    /// It has lost the vote of a Quorum.
    VotedDown,
    /// The pre-publish check of a canary pod has refused it.
    RefusedByCanary,
    /// The checks of pinned pods have refused it before their restart.
    RefusedBeforeRestart,
    /// Pods have rejected it after its publication, or their applications have.
    Rejected,
    /// A gate other than `podsReady` has failed.
    Gate,
    /// Its rollout has exceeded the deadline.
    Deadline,
    /// No pod that failed with it had ever worked.
    NeverWorked,
    /// Pods that had worked have crashed.
    Crashed,
    /// Pods that had worked have lost their readiness, without a crash.
    Unready,
    /// The pods without it have failed together with its own.
    SharedOutage,
    /// Another version of the operator has recorded a cause that this one cannot tell.
    #[serde(other)]
    Unknown,
}

/// Whether content that was rolled back may return, or has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ContentStanding {
    /// It has had its second try, or its pods have not failed.
    Final,
    /// Its pods have failed. It returns if they fail on the old content too.
    Blamed,
    /// The pods without it failed as well. It returns when they are well.
    Withdrawn,
    /// It has returned to pods that were well, and is judged as any change.
    Retried,
    /// It has returned because the old content failed too. For a while, pods that cannot start do
    /// not take it back.
    Excused,
}

impl ContentStanding {
    /// Whether the content has returned.
    #[must_use]
    pub const fn has_returned(self) -> bool {
        matches!(self, Self::Retried | Self::Excused)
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
}

/// What a pod has made of older content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum FallbackStage {
    /// It has yet to start on it.
    Trying,
    /// It has become ready.
    Started,
    /// It has failed alike, so it has the published revision again.
    Futile,
}

impl RolloutState {
    /// What is remembered of content that was rolled back.
    #[must_use]
    pub fn rejected(&self, hash: &str) -> Option<&RejectedContent> {
        let mut all = self.health.rejected.iter();
        all.find(|rejected| rejected.rollback.hash == hash)
    }

    /// The cause of a rollback, whichever release has recorded it.
    #[must_use]
    pub fn rollback_cause(&self, rollback: &RolledBack) -> RollbackCause {
        let rejected = self.rejected(&rollback.hash);
        let own = rejected.filter(|rejected| rejected.rollback.revision == rollback.revision);
        own.and_then(|rejected| rejected.cause)
            .unwrap_or_else(|| compat::causes::of_reason(&rollback.reason))
    }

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
