//! `spec.restart`: workloads that get a new revision by a restart, and the revisions that their pod
//! templates pin.

use std::{fmt, str::FromStr};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, de::value};

use crate::Span;

/// Restarts workloads when the published content changes, by pinning their pod templates to the new
/// revision. A workload that makes no progress for rollout.progressDeadline rolls it back.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Restart {
    /// Workloads of this namespace, in the order of their restarts. Those that name the config in
    /// their annotation quorate.io/restart-on follow.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["kind", "name"]))]
    pub workloads: Vec<WorkloadRef>,

    /// How many workloads restart at a time, 1 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 64))]
    pub max_concurrent: Option<i32>,

    /// How long a revision must stay published before the first restart, 5s by default. Other
    /// configs that change in this time share the restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settle_time: Option<Span>,
}

/// A workload of the same namespace.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WorkloadRef {
    /// The workload's kind.
    pub kind: WorkloadKind,
    /// The workload's name.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,
}

impl fmt::Display for WorkloadRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {}", self.kind, self.name)
    }
}

/// The workload's kind. Rollout is that of Argo.
#[derive(
    JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize,
)]
pub enum WorkloadKind {
    /// A Deployment.
    Deployment,
    /// A `StatefulSet`.
    StatefulSet,
    /// A `DaemonSet`.
    DaemonSet,
    /// An Argo Rollout.
    Rollout,
}

impl FromStr for WorkloadKind {
    type Err = value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::deserialize(value::StrDeserializer::new(text))
    }
}

/// What the operator has done to a workload. The next leader continues from it.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestartStatus {
    /// The workload.
    pub workload: WorkloadRef,
    /// The workload's uid; empty if it is missing.
    pub uid: String,
    /// The state of the workload's restart. Paused: the workload is paused, or updates only on
    /// deletion. Failed: it was not available in time. Held: another writer changed its pin.
    pub state: RestartState,
    /// When this state began.
    pub since: MicroTime,
    /// The last revision that needs no further restart.
    pub revision: i64,
    /// The content hash of `revision`.
    pub hash: String,
    /// The newest later revision that a restart was due for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub due: Option<i64>,
    /// The revision that the pod template pins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pinned: Option<i64>,
    /// The last value of status.outputs.remapped that needs no further restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remapped: Option<i64>,
    /// Whether the restart is for spec.outputs alone, so that its failure rolls no content back.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outputs_only: bool,
    /// The furthest that the restart has come: its new pods, plus those of them that are available.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<i64>,
    /// When `progress` last rose. The deadline counts from this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progressed_at: Option<MicroTime>,
    /// Whether a Held workload has other content than the published one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outdated: bool,
    /// Why the restart could not begin.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}

/// The state of a restart. Unchanged: none was needed. Paused: the workload's own strategy waits
/// for a person. Failed: the workload was not available in time. Held: somebody else chose its
/// revision, which stays until the content changes. Missing: there is no such workload.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestartState {
    /// No restart was needed.
    Unchanged,
    /// A restart is due.
    Pending,
    /// The workload replaces its pods.
    Restarting,
    /// The workload's own strategy waits for a person.
    Paused,
    /// The workload became available with the revision.
    Restarted,
    /// The workload was not available in time.
    Failed,
    /// Somebody else chose the workload's revision.
    Held,
    /// There is no such workload with a pod template.
    Missing,
}

/// A version of a pod template that pins a revision.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinStatus {
    /// The object that stores the template, such as ReplicaSet/web-5d9c.
    pub template: String,
    /// The pinned revision.
    pub revision: i64,
    /// The template's number of pods, if its object reports one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods: Option<i64>,
    /// Whether the history lacks the revision, so that no pod of the template can start.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missing: bool,
}
