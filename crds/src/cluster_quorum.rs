//! ClusterQuorum: independent clusters that decide by majority.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};

/// Independent clusters that decide by majority.
#[derive(
    CustomResource, KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize,
)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "ClusterQuorum",
    plural = "clusterquorums",
    shortname = "cq",
    category = "quorate",
    namespaced,
    status = "ClusterQuorumStatus",
    derive = "PartialEq",
    doc = "ClusterQuorum lists independent clusters that decide by majority: on revisions of a DistributedConfig, on a counter or on a lock. Create it in each of the clusters, with the same member names.",
    printcolumn = r#"{"name":"Members","type":"string","description":"How many members answer.","jsonPath":".status.summary"}"#,
    printcolumn = r#"{"name":"Quorum","type":"string","description":"Whether a majority answers.","jsonPath":".status.conditions[?(@.type==\"QuorumAvailable\")].status"}"#,
    printcolumn = r#"{"name":"Degraded","type":"string","description":"Whether a member does not answer.","jsonPath":".status.conditions[?(@.type==\"Degraded\")].status"}"#,
    printcolumn = r#"{"name":"Message","type":"string","priority":1,"description":"The members that do not answer, and why.","jsonPath":".status.conditions[?(@.type==\"Degraded\")].message"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("self.members.filter(member, has(member.self) && member.self).size() <= 1").message("at most one member can be this cluster itself (self: true)")
)]
pub struct ClusterQuorumSpec {
    /// The member clusters, preferably three or five. An even number tolerates no more failures
    /// than the odd number below it.
    #[schemars(length(min = 1, max = 15), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub members: Vec<ClusterMember>,
}

/// Names a ClusterQuorum of the same namespace.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterQuorumRef {
    /// The name of the ClusterQuorum.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,
}

/// A member cluster.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = Rule::new("(has(self.self) && self.self) != has(self.kubeconfigSecretRef)").message("a member is either self: true or has a kubeconfigSecretRef")
)]
pub struct ClusterMember {
    /// The member's name, which is the same in all clusters.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,

    /// Whether this member is the cluster that contains this object.
    #[serde(rename = "self", default, skip_serializing_if = "std::ops::Not::not")]
    pub is_self: bool,

    /// The kubeconfig of the cluster, in a Secret of this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub kubeconfig_secret_ref: Option<KubeconfigRef>,
}

/// A kubeconfig in a Secret. It must contain its certificates, keys and tokens, and must not refer
/// to files or programs.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KubeconfigRef {
    /// The name of the Secret.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// The key in the Secret; `kubeconfig` by default.
    #[serde(default = "kubeconfig")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn kubeconfig() -> String {
    "kubeconfig".to_owned()
}

/// The status of the member clusters.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterQuorumStatus {
    /// The metadata.generation that this status describes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,

    /// QuorumAvailable: a majority of the members is reachable and usable. Degraded: at least one
    /// member is not. Stalled: a user must act, for example because two members are the same
    /// cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,

    /// The number of ready members and of all members, such as 2/3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary: Option<String>,

    /// The status of each member.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 15), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub members: Vec<ClusterMemberStatus>,
}

/// The status of a member cluster.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClusterMemberStatus {
    /// The member's name.
    pub name: String,

    /// Whether the cluster is reachable and usable.
    pub ready: bool,

    /// The problem, and what to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,

    /// The round-trip time of the last request, in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub round_trip_millis: Option<i64>,

    /// The cluster's Kubernetes version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,

    /// The cluster's identity: the uid of its namespace kube-system.
    #[serde(
        rename = "clusterUID",
        alias = "clusterUid",
        default,
        skip_serializing_if = "Option::is_none"
    )]
    pub cluster_uid: Option<String>,

    /// When the member became ready or stopped being ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
}
