//! The parts of an account that are about sharing: a config's users, and the files that it uses.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The configs that read the files of this one, directly or through others. It has only their
/// names, since they may be in other namespaces.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigUsers {
    /// How many have the published change.
    pub updated: i32,
    /// How many wait for it, try it, or are pinned or suspended.
    pub waiting: i32,
    /// How many have rejected it, or fail with it.
    pub rejected: i32,
    /// How many further configs merge the layers without a file, so that no rollback reaches them.
    pub unreached: i32,
    /// The same in words, with the first names.
    pub message: String,
    /// The first eight dependent configs in each state, beginning with those that have rejected the
    /// change.
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub names: Vec<ConfigUser>,
}

/// A config that uses another one.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConfigUser {
    /// What it has made of the published change.
    pub state: UserState,
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
}

/// What a config has made of the last change of a config that it uses.
#[derive(
    JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize,
)]
pub enum UserState {
    /// Its validation or its pods have rejected the change.
    Rejected,
    /// Its pods have yet to work with the change.
    Waiting,
    /// It merges the other config's layers, whatever is published.
    Unreached,
    /// Its pods have the change.
    Updated,
}

/// A file of another config that a layer reads.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct UsedFile {
    /// The layer.
    pub layer: String,
    /// The revision that the other config had published when this status was written.
    pub revision: i64,
    /// What this config has made of that revision's file.
    pub state: UserState,
    /// A salted digest of the last file that the pods have worked with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The first revision of this config in which they have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<i64>,
    /// Whether changes arrive without this layer's trial, because another waiting layer overrides
    /// it with the same defaults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bypassed: Option<bool>,
}
