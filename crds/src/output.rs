//! `spec.outputs`: published files as ordinary ConfigMaps and Secrets.

use std::collections::BTreeMap;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::head::hex;

/// A ConfigMap or Secret with published files or their variables. The config owns it.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.files) || has(self.variablesFrom)").message("an output needs files or variablesFrom"))]
#[x_kube(validation = Rule::new("!has(self.type) || self.kind == 'Secret'").message("type requires kind Secret"))]
#[x_kube(validation = Rule::new("!self.name.matches('[.]quorate(-[a-z0-9]+)?$')").message("names that end in .quorate or .quorate-… are those of Quorate's own Secrets: choose another"))]
#[x_kube(validation = Rule::new("!has(self.labels) || self.labels.all(key, !key.startsWith('quorate.io/'))").message("labels that begin with quorate.io/ are Quorate's own: choose others"))]
pub struct Output {
    /// The object's kind.
    pub kind: OutputKind,

    /// The object's name. An object that somebody else made is never overwritten.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// The type of a Secret: Opaque (the default), kubernetes.io/tls, kubernetes.io/basic-auth or
    /// kubernetes.io/dockerconfigjson.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    #[schemars(
        length(max = 63),
        regex(pattern = "^(Opaque|kubernetes[.]io/(tls|basic-auth|dockerconfigjson))$")
    )]
    pub type_: Option<String>,

    /// The object's labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 32))]
    pub labels: Option<BTreeMap<String, String>>,

    /// The published files that become keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 128), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["path"]))]
    pub files: Vec<OutputFile>,

    /// The path of a published .env file. Each of its variables becomes a key, as envFrom needs it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub variables_from: Option<String>,
}

impl Output {
    /// A hash of the file that each key comes from. A hash of the values would let readers of the
    /// status guess a password.
    #[must_use]
    pub fn mapping(&self) -> String {
        let files: BTreeMap<_, _> = self.files.iter().map(|of| (of.key(), &of.path)).collect();
        let text = serde_json::json!([self.variables_from, files]).to_string();
        format!("{:.16}", hex(&Sha256::digest(text)))
    }
}

/// The object's kind. Only a Secret may have a file with a value from a Secret.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OutputKind {
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
}

/// A file of an output.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputFile {
    /// A path of spec.files.
    #[schemars(length(min = 1, max = 1024))]
    pub path: String,

    /// The file's key, by default the last part of its path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253), regex(pattern = "^[-._a-zA-Z0-9]+$"))]
    pub key: Option<String>,
}

impl OutputFile {
    /// The file's key in the object.
    #[must_use]
    pub fn key(&self) -> &str {
        let name = self.path.rsplit('/').next().unwrap_or_default();
        self.key.as_deref().unwrap_or(name)
    }
}

/// The state of an output.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutputStatus {
    /// The object's kind.
    pub kind: OutputKind,
    /// The object's name.
    pub name: String,
    /// The revision that was last written to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// A hash of the paths and keys that were last written to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mapping: Option<String>,
    /// The generation of the config that last changed the output's paths or keys. Such a change
    /// restarts workloads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remapped: Option<i64>,
    /// Why the object is not as the spec says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
}
