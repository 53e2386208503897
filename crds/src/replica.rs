//! ConfigReplica: a pod's report on a config.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, OwnerReference};
use kube::{CustomResource, KubeSchema, api::ObjectMeta};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names;

/// A pod's report on a config: the revision it runs, and its vote on a new one.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "ConfigReplica",
    plural = "configreplicas",
    shortname = "crep",
    category = "quorate",
    namespaced,
    derive = "PartialEq",
    doc = "ConfigReplica is a pod's report on a DistributedConfig: the revision it runs, and its vote on a new one. The pod's sidecar writes it, and it is deleted with the pod.",
    printcolumn = r#"{"name":"Config","type":"string","jsonPath":".spec.config"}"#,
    printcolumn = r#"{"name":"Pod","type":"string","jsonPath":".spec.pod"}"#,
    printcolumn = r#"{"name":"Node","type":"string","priority":1,"jsonPath":".spec.node"}"#,
    printcolumn = r#"{"name":"Running","type":"integer","description":"The revision of the pod's files.","jsonPath":".spec.runningRevision"}"#,
    printcolumn = r#"{"name":"State","type":"string","description":"The state of the revision in the next column.","jsonPath":".spec.state"}"#,
    printcolumn = r#"{"name":"Revision","type":"integer","description":"The revision that the state refers to.","jsonPath":".spec.revision"}"#,
    printcolumn = r#"{"name":"Message","type":"string","description":"The reason why it is not applied.","jsonPath":".spec.message"}"#,
    printcolumn = r#"{"name":"Since","type":"date","description":"When the state began.","jsonPath":".spec.since"}"#,
    validation = Rule::new("self.spec.config == oldSelf.spec.config && self.spec.pod == oldSelf.spec.pod && self.spec.podUID == oldSelf.spec.podUID").message("spec.config, spec.pod and spec.podUID cannot be changed: each pod has its own ConfigReplica")
)]
#[serde(rename_all = "camelCase")]
pub struct ConfigReplicaSpec {
    /// The config's name.
    #[schemars(length(min = 1, max = 63))]
    pub config: String,

    /// The pod's name.
    #[schemars(length(min = 1, max = 253))]
    pub pod: String,

    /// The pod's uid, which distinguishes it from earlier pods of the same name.
    #[serde(rename = "podUID", alias = "podUid")]
    #[schemars(length(min = 1, max = 64))]
    pub pod_uid: String,

    /// The pod's node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 253))]
    pub node: Option<String>,

    /// The revision of the pod's files; absent while the pod has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "runs")]
    pub running_revision: Option<i64>,

    /// The state of `revision` in this pod. Staged: checked, a vote for it. Applied: the pod has
    /// its files. Rejected: a check or reload hook refused it. Stale: the pod cannot confirm, check
    /// or write it. Orphaned: the published Secret is gone.
    pub state: ReplicaState,

    /// The revision that `state` refers to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,

    /// The content hash of `revision` (sha256:…).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 80))]
    pub hash: Option<String>,

    /// The uid of the Secret that the revision was read from: a candidate, or the published Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub proposal: Option<String>,

    /// The reason why the revision is not applied.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,

    /// What has rejected the revision: the pre-publish check, or the application by a reload hook.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::skew::if_known")]
    pub refused_by: Option<Refuser>,

    /// The pod's Lamport clock at this write, which is higher than every stamp it had read.
    #[serde(default)]
    pub lamport: i64,

    /// The time when the state began, by the pod's clock.
    pub since: MicroTime,

    /// When the pod switched to the files that it has, by the pod's clock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub applied_at: Option<MicroTime>,

    /// The revision whose reload hooks are still due. Until they succeed, it is only Staged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reloading_revision: Option<i64>,

    /// Why reloads fail, if the hook is to blame and not the content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub reload_error: Option<String>,

    /// What the sidecar can do that older ones cannot. gzip: it reads compressed files.
    /// subscriber: a program has accepted the pod's files through the local API, or is being asked.
    /// hookWorked: the hook behind reloadError has succeeded earlier.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 63)), extend("x-kubernetes-list-type" = "atomic"))]
    pub features: Vec<String>,
}

/// The state of a revision in a pod.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReplicaState {
    /// The pod has fetched, verified and checked the revision, and can publish it to its files at
    /// once. This is a vote for it.
    Staged,
    /// The pod's files have this revision.
    Applied,
    /// The pod's check rejected the revision. This is a vote against it. The pod keeps its files.
    Rejected,
    /// The pod could not confirm within the maximum age that this is the latest revision, or cannot
    /// write its files.
    Stale,
    /// The config's published Secret is gone. The pod keeps its files.
    Orphaned,
    /// A state that only a newer version knows. It is no vote, and is never written.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// What has refused a pod's new files.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refuser {
    /// The pre-publish check, so the application has not seen them.
    Check,
    /// The application, after the switch.
    ReloadHook,
}

impl ConfigReplicaSpec {
    /// Whether `features` has [`ConfigReplica::SUBSCRIBER`].
    #[must_use]
    pub fn has_subscriber(&self) -> bool {
        self.features
            .iter()
            .any(|name| name == ConfigReplica::SUBSCRIBER)
    }
}

impl ConfigReplica {
    /// The item of `spec.features` by which a sidecar says that it reads compressed files.
    pub const GZIP: &str = "gzip";

    /// The item by which it says that a program has accepted the pod's files through the local API,
    /// or that the pod waits for that answer.
    pub const SUBSCRIBER: &str = "subscriber";

    /// The item by which it says that the hook behind `reloadError` has succeeded earlier.
    pub const HOOK_WORKED: &str = "hookWorked";

    /// Returns the name of a pod's ConfigReplica. An admission policy computes the same name, so
    /// that no pod can take that of another.
    #[must_use]
    pub fn name_for(config: &str, pod_uid: &str) -> String {
        format!("{config}.{pod_uid}")
    }

    /// Returns a pod's ConfigReplica, which the pod owns.
    #[must_use]
    pub fn of_pod(namespace: &str, spec: ConfigReplicaSpec) -> Self {
        let owner = OwnerReference {
            api_version: "v1".into(),
            kind: "Pod".into(),
            name: spec.pod.clone(),
            uid: spec.pod_uid.clone(),
            ..OwnerReference::default()
        };
        let metadata = ObjectMeta {
            name: Some(Self::name_for(&spec.config, &spec.pod_uid)),
            namespace: Some(namespace.to_owned()),
            labels: Some([(names::LABEL_CONFIG.to_owned(), spec.config.clone())].into()),
            owner_references: Some(vec![owner]),
            ..ObjectMeta::default()
        };
        Self { metadata, spec }
    }
}
