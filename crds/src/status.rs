//! The status of a DistributedConfig, which the operator writes.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, MicroTime, Time};
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{
    Account, AgreementStatus, GateTrial, OutputStatus, PinStatus, RestartStatus, Strategy,
};

/// The last observed state. The conditions follow kstatus.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DistributedConfigStatus {
    /// The metadata.generation that this status describes. A failed reconciliation changes only the
    /// conditions, which name their own generation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// The versions of the sources that this status describes, by kind, namespace and name: the
    /// resourceVersion of a ConfigMap or Secret, the generation of a config or a protected
    /// workload, or "" if it is missing.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub observed_sources: BTreeMap<String, String>,

    /// Ready: the latest content is published, and a protected workload's pods work with it;
    /// Unknown while reconciliation fails. Reconciling: the operator is working on it, or waits for
    /// the API server. Stalled: a person must act; the last good revision stays. AccessGranted,
    /// with spec.access: the listed accounts may read the config. Archived, only while False: the
    /// published revision could not be added to the history. OutputsWritten and WorkloadsRestarted
    /// summarize status.outputs and status.restarts. `PodsHealthy`, only while False: pods crash,
    /// are not ready, or fail to reload. Likewise, `SourcesPublished` and `CertificatesValid`
    /// summarize waitingSources and certificates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,

    /// What is happening to the config, or to the workload that it protects, and what has become of
    /// the last changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::skew::if_known")]
    pub account: Option<Box<Account>>,

    /// The published revision. Numbers only increase: a rollback publishes old content under a new
    /// number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,

    /// The SHA-256 hash of the published revision's files (sha256:…). Equal content has an equal
    /// hash.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,

    /// The state of the rollout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::skew::if_known")]
    pub phase: Option<Phase>,

    /// The proposed revision, while a rollout is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::skew::if_known")]
    pub candidate: Option<CandidateStatus>,

    /// When the published revision began its spec.rollout.bakeTime, until it has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baking_since: Option<Time>,

    /// The last check of each gate other than podsReady. It stays after the rollout.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 11), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub gates: Vec<GateStatus>,

    /// The answers for `kubectl quorate gates`, while the annotation quorate.io/try-gates exists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gate_trial: Option<GateTrial>,

    /// The last revision that was rolled back. Its content stays out until `retry`, or until
    /// Quorate finds a reason to try it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "refused")]
    pub rolled_back: Option<i64>,

    /// Why a change that was rolled back has been tried again. It stays until that change is rolled
    /// back again, or another change follows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub returned: Option<Box<crate::ReturnStatus>>,

    /// The change that waits for `kubectl quorate allow`: the hashes of the published and of the
    /// new files, with two dots between them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied: Option<String>,

    /// The sources whose changes are invalid or held. After an upgrade, such a change stays away
    /// until its source is written again or it is allowed, even if the new version accepts it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub refused_sources: Vec<RefusedSource>,

    /// The sources with changes that are not published, and not on their way either.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub waiting_sources: Vec<String>,

    /// The certificates that pods have, other than those of authorities: one for each source, and
    /// at most 16, the most urgent first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub certificates: Vec<CertificateStatus>,

    /// What is valid, but probably not meant; which pods or Jobs have started on other files than
    /// they were deployed with; and which nodes do not answer.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub warnings: Vec<String>,

    /// With spec.workload: the sources that its pods use directly, each with the reason.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub live_sources: BTreeMap<String, String>,

    /// The last candidate that newer content replaced.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub superseded: Option<i64>,

    /// With spec.agreement: the latest decision of the clusters that this cluster knows of.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<AgreementStatus>,

    /// The pods' reports on the published revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodCounts>,

    /// The ConfigMaps and Secrets of spec.outputs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "crate::skew::known_items")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub outputs: Vec<OutputStatus>,

    /// The workloads that the config restarts, in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "crate::skew::known_items")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub restarts: Vec<RestartStatus>,

    /// The pod templates that pin a revision, which is kept beyond the history limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(deserialize_with = "crate::skew::known_items")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub pins: Vec<PinStatus>,

    /// The published revisions that are kept, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 100), extend("x-kubernetes-list-type" = "atomic"))]
    pub history: Vec<HistoryEntry>,
}

impl DistributedConfigStatus {
    /// Returns the newest generation that the operator has reported on, if only by a failure.
    #[must_use]
    pub fn reported_generation(&self) -> Option<i64> {
        let mut conditions = self.conditions.iter();
        let failure = conditions.find(|c| c.type_ == "Ready" && c.status == "Unknown");
        failure.map_or(self.observed_generation, |c| c.observed_generation)
    }
}

/// The state of the rollout. RolledBack: pods or gates rejected the last content, and the last good
/// revision stays. Failed: the content of the layers cannot be published; the condition Ready has
/// the reason.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The content of the layers is published.
    Published,
    /// A rollout is active.
    Progressing,
    /// A rollout is paused.
    Paused,
    /// The last content was rejected, and the last good revision stays.
    RolledBack,
    /// `spec.suspend` is set.
    Suspended,
    /// `spec.pin` holds a revision.
    Pinned,
    /// The content of the layers cannot be published.
    Failed,
}

impl Phase {
    /// The phase as the API writes it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Published => "Published",
            Self::Progressing => "Progressing",
            Self::Paused => "Paused",
            Self::RolledBack => "RolledBack",
            Self::Suspended => "Suspended",
            Self::Pinned => "Pinned",
            Self::Failed => "Failed",
        }
    }
}

/// The last check of a gate.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GateStatus {
    /// The gate's name.
    pub name: String,
    /// The time of the check.
    pub checked_at: Time,
    /// How many checks in a row have failed; 0 if this one passed.
    pub failures: i32,
    /// The value of the query, with the chart's operator.revealGateValues. Of several values, the
    /// one that is furthest beyond a bound, or closest to one. For metrics, the counter and its
    /// numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// The lowest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,
    /// The highest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
    /// Why the check failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Why the check says nothing about the revision. The rollout goes on as if it had passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inconclusive: Option<String>,
    /// What deserves a look, although the check has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// A source whose change is invalid or held.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RefusedSource {
    /// Its kind, namespace and name. A config with a sidecar stands for its whole edit here.
    pub source: String,
    /// A digest of the version that was refused, and of the rules for it.
    pub version: String,
    /// The version of Quorate that has refused it. It is absent if only an earlier version has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
}

/// A certificate that pods have.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CertificateStatus {
    /// The object that it is copied from, or else its file.
    pub source: String,
    /// When it expires.
    pub not_after: Time,
    /// What is wrong with it, or that it expires soon.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
}

/// A proposed revision.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CandidateStatus {
    /// The revision number that it gets when it is published.
    pub revision: i64,
    /// The hash of its content.
    pub hash: String,
    /// The uid of the Secret that holds the content. Votes refer to it.
    pub uid: String,
    /// The rollout strategy: Immediate, Quorum or Canary.
    pub strategy: Strategy,
    /// The current step of a Canary, from 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step: Option<i32>,
    /// The number of steps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub steps: Option<i32>,
    /// When the step or the vote began.
    pub since: Time,
    /// The time when all canary pods had the candidate, and the step's bake time began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub baking_since: Option<MicroTime>,
    /// How many pods vote, or are canary pods.
    #[serde(alias = "asked")]
    pub total: i32,
    /// How many pods accepted or applied it.
    pub accepted: i32,
    /// How many pods rejected it.
    pub rejected: i32,
    /// Whether the step waits, without a deadline, for pods that this change has not broken.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held: bool,
    /// What the rollout is waiting for.
    pub message: String,
}

/// The pods' reports on the published revision.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodCounts {
    /// How many pods read this config: those that spec.selector matches, or without a selector,
    /// those that report. Pods that have ended do not count.
    pub desired: i32,
    /// How many pods have applied the published revision.
    pub applied: i32,
    /// How many pods rejected it.
    pub rejected: i32,
    /// How many pods report Stale or Orphaned, or lack the published revision 60s after its
    /// publication. Above 700 pods, the time for spreading their reports is added.
    pub stale: i32,
    /// How many pods mount the config as a plain volume and got the revision's annotation. They
    /// have no sidecar, so they never confirm it.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub delivered: i32,
    /// How many pods of spec.selector have fixed content. They are in no other count.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub pinned: i32,
    /// How many pods with a sidecar have yet to answer, or to finish their reload hooks. At least 1
    /// while pods are being replaced, and none has answered.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub pending: i32,
    /// How many pods crash, are not ready, or fail to reload. They are in the other counts too.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub unhealthy: i32,
    /// The pods that applied the revision, of all: 97/100. Pods with a plain volume are added:
    /// 97/100 (3 delivered).
    pub summary: String,
}

#[allow(clippy::trivially_copy_pass_by_ref)] // Serde's signature.
const fn is_zero(number: &i32) -> bool {
    *number == 0
}

/// One published revision.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryEntry {
    /// The revision number.
    pub revision: i64,
    /// The hash of its content.
    pub hash: String,
    /// The time of the decision.
    pub time: Time,
    /// The older revision whose content was restored by a rollback.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restored: Option<i64>,
    /// The author of the change, from metadata.managedFields of the changed object. Of changes
    /// within one second, any may be named.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_by: Option<String>,
}
