//! What a head records of the changes that were rolled back, and of their further tries.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::{RolledBack, RolloutState};

/// Some parts of a content, each of which stands for the state of one or more sources.
pub type PartSet = BTreeSet<String>;

/// A change that was rolled back. No content that has all its `parts` goes to the pods.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rejection {
    /// Its last rollback. During a further try, the hash is that of the content on trial.
    pub rollback: RolledBack,
    /// Why it was rolled back.
    pub cause: RollbackCause,
    /// The parts that get the blame. Without any, the change is known by its hash.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub parts: PartSet,
    /// What kinds of sources those are.
    #[serde(default)]
    pub kind: RejectedKind,
    /// The new values that were on their way to the pods when it failed.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub beside: PartSet,
    /// For an undo, the digest of the undone value of each key. `None` until they are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undone: Option<BTreeMap<String, String>>,
    /// The digests of the pod specs whose pods have given the verdict, or are about to.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub pod_specs: BTreeSet<String>,
    /// What suggests that an outage was the cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outage: Option<Outage>,
    /// If all pods had it and failed together, the seconds that the failure took to show.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_after: Option<u64>,
    /// Whether one pod can try it while the service goes on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_spare_pod: bool,
    /// How often it has been tried again after an outage or a pause.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub tries: u8,
    /// How often it has been tried again because the old content failed too.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub excuses: u8,
    /// Its last further try.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_try: Option<FurtherTry>,
    /// The time of its first rollback, if there have been several.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_at: Option<Timestamp>,
    /// When the pause before its next try ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Timestamp>,
    /// Another good revision, which is restored if pods fail on the restored one too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alternative: Option<i64>,
    /// The [`pod_id`](crate::pod_id) of a pod that has refused it, and that gets the next try.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refused_by: Option<String>,
    /// Whether the gate of a default Canary has failed it only for refused requests, which its
    /// author may want.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub refuses_requests: bool,
    /// What the logs have shown, if they have given the verdict.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logs: Option<LogVerdict>,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde's signature")]
const fn is_zero(count: &u8) -> bool {
    *count == 0
}

impl Rejection {
    /// A rejection of which only the rollback and its cause are known.
    #[must_use]
    pub const fn new(rollback: RolledBack, cause: RollbackCause) -> Self {
        Self {
            rollback,
            cause,
            parts: PartSet::new(),
            kind: RejectedKind::Settings,
            beside: PartSet::new(),
            undone: None,
            pod_specs: BTreeSet::new(),
            outage: None,
            failed_after: None,
            has_spare_pod: false,
            tries: 0,
            excuses: 0,
            last_try: None,
            first_at: None,
            retry_at: None,
            alternative: None,
            refused_by: None,
            refuses_requests: false,
            logs: None,
        }
    }

    /// The further try that is going on, or that the change has passed.
    #[must_use]
    pub fn trial(&self) -> Option<FurtherTry> {
        self.last_try
            .filter(|last| last.after >= self.rollback.revision)
    }

    /// Whether it keeps its change from the pods.
    #[must_use]
    pub fn stands(&self) -> bool {
        self.trial().is_none()
    }

    /// Whether a person has rolled it back.
    #[must_use]
    pub fn is_aborted(&self) -> bool {
        self.cause == RollbackCause::Aborted
    }

    /// Whether no outage, pause or failure of the old content has brought it back yet.
    #[must_use]
    pub const fn is_first_failure(&self) -> bool {
        self.tries == 0 && self.excuses == 0
    }

    /// Whether it was rolled back in an outage of the whole service, and returns at its end.
    #[must_use]
    pub fn is_withdrawn(&self) -> bool {
        let hit_all_pods = matches!(self.outage, Some(Outage::OldPods | Outage::ApiServer));
        hit_all_pods && self.is_first_failure() && self.stands()
    }

    /// The time of its first rollback.
    #[must_use]
    pub fn since(&self) -> Timestamp {
        self.first_at.unwrap_or(self.rollback.at)
    }
}

/// The kinds of sources that a rejection blames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RejectedKind {
    /// Only Secrets.
    Secrets,
    /// Only independent values.
    Independent,
    /// ConfigMaps, and Secrets that can be tried without them.
    Mixed,
    /// ConfigMaps or a config's spec, with the Secrets that are bound to them.
    #[default]
    #[serde(other)]
    Settings,
}

impl RejectedKind {
    /// Whether it has only values, which may become valid without another write.
    #[must_use]
    pub const fn has_only_values(self) -> bool {
        matches!(self, Self::Secrets | Self::Independent)
    }
}

/// What suggests that an outage has made pods fail, and not their change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outage {
    /// The pods without the change failed too.
    OldPods,
    /// The pods crashed while the API server was down, as they would for a lost lock or election.
    ApiServer,
    /// The pods failed on their old files too, before the change or after the rollback.
    OldFiles,
    /// Their reload hook refused the old files too.
    Hook,
    /// The pods became ready again while they still had the change.
    Ended,
    /// Another version of the operator has recorded a sign that this one cannot tell.
    #[serde(other)]
    Unknown,
}

/// A try of a rejected change that no person has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FurtherTry {
    /// What has brought the change back.
    pub reason: ReturnReason,
    /// When that was.
    pub at: Timestamp,
    /// The highest revision at that time. The try has a later one.
    pub after: i64,
    /// Whether one pod with a sidecar gets the change first, under any strategy.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_offer: bool,
}

/// What has brought a rejected change back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReturnReason {
    /// The pods would get it with another pod spec or with other sources.
    Changed,
    /// The service has failed without it too, and is healthy again.
    OutageOver,
    /// The pods fail with the old content too.
    OldContentFails,
    /// A pause is over, and one pod can try it while another serves.
    PauseOver,
    /// Another version of the operator has recorded a reason that this one cannot tell.
    #[serde(other)]
    Unknown,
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
    /// It has failed in another reader of its source, and no pod has tried it here.
    Elsewhere,
    /// Another version of the operator has recorded a cause that this one cannot tell.
    #[serde(other)]
    Unknown,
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

impl RolloutState {
    /// The rejection of the content with this hash.
    #[must_use]
    pub fn rejected(&self, hash: &str) -> Option<&Rejection> {
        let last = self.rolled_back.as_ref().filter(|last| last.hash == hash);
        let mut all = self.health.rejections.iter();
        last.and_then(|last| self.rejection_of(last))
            .or_else(|| all.find(|rejection| rejection.rollback.hash == hash))
    }

    /// The rejection behind a rollback, whose content may have got later changes since.
    #[must_use]
    pub fn rejection_of(&self, rollback: &RolledBack) -> Option<&Rejection> {
        let all = self.health.rejections.iter();
        all.filter(|rejection| rejection.rollback.revision == rollback.revision)
            .min_by_key(|rejection| !rejection.stands())
    }

    /// The rejection behind `rolled_back`.
    #[must_use]
    pub fn standing_rejection(&self) -> Option<&Rejection> {
        self.rejection_of(self.rolled_back.as_ref()?)
    }

    /// The rejection that has the last rollback, even if its change has returned since.
    #[must_use]
    pub fn last_rejection(&self) -> Option<&Rejection> {
        let all = self.health.rejections.iter().rev();
        all.max_by_key(|rejection| rejection.rollback.revision)
    }

    /// The cause of a rollback.
    #[must_use]
    pub fn rollback_cause(&self, rollback: &RolledBack) -> RollbackCause {
        self.rejection_of(rollback)
            .map_or(RollbackCause::Unknown, |rejection| rejection.cause)
    }
}

/// A change that was rolled back, and that Quorate has tried again by itself.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ReturnStatus {
    /// The revision in which the change was rolled back.
    pub revision: i64,
    /// What has brought it back, as one word such as `OutageOver`.
    pub reason: String,
    /// The same for people.
    pub message: String,
    /// The time of the return.
    pub time: Time,
}
