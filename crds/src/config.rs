//! DistributedConfig: the configuration of an application, written by its users.

mod files_from;

use std::borrow::Cow;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use kube::{CustomResource, KubeSchema};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::{Agreement, DistributedConfigStatus, Freshness, Output, Restart, Rollout};

pub use self::files_from::{ConfigMapSelection, FilesFrom, WholeObjectRef};

/// A JSON object of any shape, stored as written.
pub type Object = Map<String, Value>;

/// Configuration for the pods of an application. The operator merges its layers, validates the
/// result and renders it to files; sidecars copy the files into every pod that reads the config.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "quorate.io",
    version = "v1alpha1",
    kind = "DistributedConfig",
    plural = "distributedconfigs",
    shortname = "dcfg",
    category = "quorate",
    namespaced,
    status = "DistributedConfigStatus",
    derive = "PartialEq",
    doc = "DistributedConfig gives all pods of an application the same configuration. The operator merges its layers (RFC 7396), validates the result and renders it to files; sidecars copy the files into every pod that reads the config.",
    printcolumn = r#"{"name":"Ready","type":"string","description":"Whether the latest content is published.","jsonPath":".status.conditions[?(@.type==\"Ready\")].status"}"#,
    printcolumn = r#"{"name":"Revision","type":"integer","description":"The published revision.","jsonPath":".status.revision"}"#,
    printcolumn = r#"{"name":"Applied","type":"string","description":"How many pods have applied it.","jsonPath":".status.pods.summary"}"#,
    printcolumn = r#"{"name":"Phase","type":"string","description":"The state of its rollout.","jsonPath":".status.phase"}"#,
    printcolumn = r#"{"name":"State","type":"string","description":"Whether the pods have what was written.","jsonPath":".status.account.summary"}"#,
    printcolumn = r#"{"name":"Reason","type":"string","priority":1,"description":"The reason of the condition Ready.","jsonPath":".status.conditions[?(@.type==\"Ready\")].reason"}"#,
    printcolumn = r#"{"name":"Message","type":"string","priority":1,"description":"The message of the condition Ready.","jsonPath":".status.conditions[?(@.type==\"Ready\")].message"}"#,
    printcolumn = r#"{"name":"Hash","type":"string","priority":1,"description":"The SHA-256 hash of the published files.","jsonPath":".status.hash"}"#,
    printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#,
    validation = Rule::new("self.metadata.name.size() <= 63").message("metadata.name must have at most 63 characters, because it is used as a directory name and a label"),
    validation = Rule::new("has(self.spec.files) || has(self.spec.filesFrom) || !has(self.spec.selector) && !has(self.spec.access)").message("a config for pods (spec.selector, spec.access) needs spec.files or spec.filesFrom, or the pods would lose their files"),
    validation = Rule::new("has(self.spec.layers) || has(self.spec.filesFrom) || has(self.spec.workload)").message("a config needs spec.layers, spec.filesFrom or spec.workload"),
    validation = Rule::new("!has(self.spec.workload) || !(has(self.spec.layers) || has(self.spec.files) || has(self.spec.filesFrom) || has(self.spec.selector) || has(self.spec.access) || has(self.spec.outputs) || has(self.spec.agreement) || has(self.spec.compression) || has(self.spec.sharedWith) || has(self.spec.restart) && has(self.spec.restart.workloads))").message("spec.workload takes its sources and pods from the workload: remove layers, files, filesFrom, selector, access, outputs, agreement, compression, sharedWith and restart.workloads"),
    validation = Rule::new("!has(self.spec.workload) || !has(self.spec.rollout) || !has(self.spec.rollout.steps) && !has(self.spec.rollout.onChange) && self.spec.rollout.strategy != 'Quorum'").message("the workload's own strategy replaces its pods, so spec.workload allows no steps, pauses, onChange or Quorum: use bakeTime and gates").field_path(".spec.rollout"),
    validation = Rule::new("has(self.spec.workload) || !has(self.spec.rollout) || !has(self.spec.rollout.gates) || self.spec.rollout.strategy == 'Canary' || has(self.spec.rollout.bakeTime)").message("gates require strategy Canary, or a bakeTime in which they are checked").field_path(".spec.rollout"),
    validation = Rule::new("!has(self.spec.compression) || !has(self.spec.agreement)").message("spec.compression cannot be combined with spec.agreement: clusters exchange at most 1 MiB"),
    validation = Rule::new("!(has(self.spec.layers) && self.spec.layers.exists(l, has(l.independent) && l.independent) || has(self.spec.filesFrom) && self.spec.filesFrom.exists(f, has(f.independent) && f.independent)) || !has(self.spec.agreement) && (!has(self.spec.layers) || self.spec.layers.all(l, !has(l.configRef) || has(l.configRef.file)))").message("a config with an independent source stores what its sources had, so it cannot have spec.agreement, and each configRef needs a file"),
    validation = Rule::new("has(self.spec.selector) || has(self.spec.workload) || !has(self.spec.rollout) || !has(self.spec.rollout.strategy) || self.spec.rollout.strategy != 'Quorum'").message("Quorum needs spec.selector, which selects the pods that vote").field_path(".spec.rollout.strategy")
)]
#[serde(rename_all = "camelCase")]
pub struct DistributedConfigSpec {
    /// The sources of values, lowest precedence first. Each layer is merged over the previous ones
    /// by RFC 7396: objects merge, null deletes, everything else replaces. A config with filesFrom
    /// needs none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 64), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub layers: Vec<Layer>,

    /// The files that pods read, rendered from the merged value. Other configs can read them
    /// too, by configRef.file.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 128), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["path"]))]
    pub files: Vec<File>,

    /// ConfigMaps and Secrets whose keys all become files, unchanged. Two files with one name are
    /// an error, unless a file of spec.files takes the place of a key that the config reads itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), extend("x-kubernetes-list-type" = "atomic"))]
    pub files_from: Vec<FilesFrom>,

    /// A workload to protect, in place of layers, files and a selector. The annotation
    /// quorate.io/protect on a workload creates such a config. Requires the chart's value
    /// protection.enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<crate::ProtectedWorkload>,

    /// How files are stored that do not fit into 1 MiB.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub compression: Option<Compression>,

    /// Constraints that the merged value must satisfy before it is published. Every violation is
    /// reported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub validation: Option<Validation>,

    /// The pods of this config, in its namespace. They vote in a rollout and are counted in the
    /// status. Select all pods that read the config: other pods get the published files, but their
    /// reports do not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub selector: Option<LabelSelector>,

    /// The pods that may read this config. The operator manages a Role and a RoleBinding for them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,

    /// How a new revision reaches the pods. By default, one pod and then half of them try it first,
    /// for at most three minutes in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollout: Option<Rollout>,

    /// ConfigMaps and Secrets that get published files or their variables, for envFrom and for
    /// programs that read such objects. Requires the chart's value outputs.enabled.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["kind", "name"]))]
    pub outputs: Vec<Output>,

    /// Restarts workloads that cannot reload their files. Requires the chart's value
    /// workloads.enabled or protection.enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restart: Option<Restart>,

    /// The clusters that decide on the next revision together. Without it, this cluster decides
    /// alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub agreement: Option<Agreement>,

    /// The maximum age of a pod's configuration, and what a pod does with an older one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub freshness: Option<Freshness>,

    /// Additions to the published Secret, for tools such as backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub head_template: Option<crate::HeadTemplate>,

    /// How many published revisions are kept for rollbacks, including the current one; 10 by
    /// default.
    #[serde(default = "ten")]
    #[schemars(range(min = 1, max = 100))]
    pub revision_history_limit: i32,

    /// Pins the config to the content of a revision in the history, regardless of the layers.
    /// Pinning an older revision rolls back: its content is published again under a new number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<Pin>,

    /// Suspends publishing. Pods keep the current revision.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub suspend: bool,

    /// Namespaces whose DistributedConfigs may use this one as a layer (configRef); "*" is every
    /// namespace. The config's own namespace needs no permission. Values from Secrets in its
    /// files are shared too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 63), regex(pattern = r"^(\*|[a-z0-9]([-a-z0-9]*[a-z0-9])?)$")), extend("x-kubernetes-list-type" = "set"))]
    pub shared_with: Vec<String>,
}

impl DistributedConfigSpec {
    /// Whether the config has files for pods, and not only values for other configs.
    #[must_use]
    pub fn has_files(&self) -> bool {
        !self.files.is_empty() || !self.files_from.is_empty()
    }

    /// Whether a layer or an item of `filesFrom` is independent.
    #[must_use]
    pub fn has_independent_source(&self) -> bool {
        self.layers.iter().any(|layer| layer.independent)
            || self.files_from.iter().any(|item| item.independent)
    }

    /// Whether the new value of a source can pass a change that is stuck. That needs stored inputs,
    /// which cannot cover the content of other clusters, or the layers of other configs.
    #[must_use]
    pub fn has_passing_source(&self) -> bool {
        let reads_secret = self.layers.iter().any(|layer| layer.secret_ref.is_some())
            || self.files.iter().any(|file| file.secret_key_ref.is_some())
            || self.files_from.iter().any(|item| item.secret_ref.is_some());
        let can_store_inputs = self.has_files()
            && self.agreement.is_none()
            && self.config_refs().all(|target| target.file.is_some());
        self.has_independent_source() || (reads_secret && can_store_inputs)
    }

    /// The references of its layers to other configs.
    pub fn config_refs(&self) -> impl Iterator<Item = &ConfigRef> {
        (self.layers.iter()).filter_map(|layer| layer.config_ref.as_ref())
    }

    /// Whether a change that looks like an accident waits for a person.
    #[must_use]
    pub fn holds_accidents(&self) -> bool {
        self.validation.as_ref().and_then(|of| of.accidents) != Some(crate::Accidents::Warn)
    }

    /// The rules that apply to a change: `rollout` with its defaults.
    #[must_use]
    pub fn rules(&self) -> Cow<'_, Rollout> {
        match (&self.rollout, &self.workload) {
            (Some(own), None) => own.with_defaults(),
            (Some(own), Some(_)) => Cow::Owned(own.for_workload()),
            (None, None) => Cow::Owned(Rollout::default().with_defaults().into_owned()),
            (None, Some(_)) => Cow::Owned(Rollout::default().for_workload()),
        }
    }

    /// Whether a change goes through the default steps of a Canary.
    #[must_use]
    pub fn has_default_steps(&self) -> bool {
        self.workload.is_none() && self.rollout.as_ref().is_none_or(Rollout::has_default_steps)
    }

    /// Whether pods are meant to try each change, so that none passes while there is no pod.
    #[must_use]
    pub fn expects_pods(&self) -> bool {
        let has_own_steps = self.rollout.iter().any(|own| !own.steps.is_empty());
        self.selects_pods() || has_own_steps || (self.has_default_steps() && self.access.is_some())
    }

    /// Whether the config knows its pods without their reports, by a selector or a workload.
    #[must_use]
    pub const fn selects_pods(&self) -> bool {
        self.selector.is_some() || self.workload.is_some()
    }
}

/// Gzip lets a config hold 4 MiB of files, if they compress to 1 MiB. Smaller content is stored as
/// it is. Only sidecars read compressed content: plain volumes cannot.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Compression {
    /// A gzip member for each file.
    Gzip,
}

/// The pods that may read a config and its candidate, and report on them.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Access {
    /// Service accounts of this namespace. A removed account can no longer read new revisions; its
    /// pods keep their files.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(min = 1, max = 253), regex(pattern = r"^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$")), extend("x-kubernetes-list-type" = "set"))]
    pub service_accounts: Vec<String>,
}

const fn ten() -> i32 {
    10
}

/// One source of values.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.inline), has(self.configMapRef), has(self.secretRef), has(self.configRef)].filter(x, x).size() == 1").message("a layer has exactly one of inline, configMapRef, secretRef, configRef"))]
#[x_kube(validation = Rule::new("!has(self.at) || self.at == '' || self.at.startsWith('/')").message("at must be a JSON pointer such as /server/tls"))]
#[x_kube(validation = Rule::new("!has(self.independent) || !self.independent || !has(self.inline)").message("an inline layer changes with the spec, and cannot be independent: move its values to a ConfigMap or a Secret"))]
pub struct Layer {
    /// The layer's name in messages and provenance; unique in the config.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,

    /// Where this layer is placed in the merged value: a JSON pointer (RFC 6901) such as /db. By
    /// default, or with "/", the layer is merged into the root. A number names an item of an
    /// earlier list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = r"^(/([^~/]|~0|~1)*)*$"))]
    pub at: Option<String>,

    /// How keys with dots are read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<KeyStyle>,

    /// The format of the key that the layer reads.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<crate::LayerFormat>,

    /// Which of several YAML or properties documents is read, from 0. Empty ones do not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub document: Option<i32>,

    /// Spring profiles, such as "default". Of several YAML or properties documents, those are
    /// merged that Spring Boot uses when these profiles are active.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(min = 1, max = 63)), extend("x-kubernetes-list-type" = "atomic"))]
    pub profiles: Vec<String>,

    /// What becomes of references in an .env document.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variables: Option<crate::Variables>,

    /// Whether the layer's strings become numbers and booleans.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub types: Option<crate::Types>,

    /// Values written in the config itself. kubectl apply drops a null here, so delete a value of
    /// earlier layers by a null in the document of a ConfigMap.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub inline: Option<Object>,

    /// A ConfigMap of this namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<ObjectRef>,

    /// A Secret of this namespace. Its values appear only in files, and never
    /// in logs, events, status or errors.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<ObjectRef>,

    /// Another DistributedConfig, one of whose published files becomes the layer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_ref: Option<ConfigRef>,

    /// Whether this source suits any content of the others, as a rotating password does. Its new
    /// values then pass a pin and any change that is stuck, and are offered again if pods refuse
    /// them. Without this field, only a Secret passes a stuck change, unless both were written
    /// together.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub independent: bool,
}

/// A ConfigMap or Secret of the same namespace.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectRef {
    /// The object's name.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// The key whose document is read. The layer's format says how. Without a key, the layer is an
    /// object of all keys, each with a string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub key: Option<String>,

    /// Whether the object or key may be missing; the layer is then empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// A reference to another DistributedConfig.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ConfigRef {
    /// The other config's name.
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// The other config's namespace, by default this one. A config of another namespace must list
    /// this namespace in its spec.sharedWith.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63), regex(pattern = crate::names::NAME_PATTERN))]
    pub namespace: Option<String>,

    /// The path of a YAML or JSON file that the other config renders from its values. It is read as
    /// published, so that config's rules, rollbacks and pin apply. Without a file, its layers are
    /// merged anew, even while it holds them back, and in another namespace they must have no value
    /// from a Secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub file: Option<String>,

    /// Whether the other config may be missing; the layer is then empty.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,

    /// Whether a change must first pass its trial in the other config. With a file, this config's
    /// own changes go on meanwhile. Without one, they wait too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub wait_for_rollout: bool,
}

/// One file that pods read.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.from) || has(self.format) || has(self.dialect) || has(self.keyCase), has(self.template), has(self.configMapKeyRef), has(self.secretKeyRef)].filter(x, x).size() <= 1").message("a file is rendered from a value (from, format, dialect, keyCase), from a template, or copied from one key (configMapKeyRef, secretKeyRef): only one of these"))]
#[x_kube(validation = Rule::new("!self.path.startsWith('/') && !self.path.endsWith('/') && !self.path.startsWith('..') && self.path.split('/').all(p, p != '' && p != '.' && p != '..' && p.size() <= 255)").message("path must be relative, such as app.yaml or conf/app.yaml, because the pod's annotation quorate.io/mount.CONFIG chooses the directory. It has no leading or trailing /, no empty, '.' or '..' components, no leading '..', components of at most 255 characters"))]
#[x_kube(validation = Rule::new("!has(self.from) || self.from == '' || self.from.startsWith('/')").message("from must be a JSON pointer such as /server/tls"))]
pub struct File {
    /// The file's path, relative to the config's directory in the pod.
    #[schemars(length(min = 1, max = 1024), regex(pattern = r"^[^\x00-\x1f\x7f\\]+$"))]
    pub path: String,

    /// The part of the merged value that is rendered: a JSON pointer (RFC 6901). By default, or
    /// with "/", the whole value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), regex(pattern = r"^(/([^~/]|~0|~1)*)*$"))]
    pub from: Option<String>,

    /// The file's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<Format>,

    /// The programs that read an .env file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dialect: Option<Dialect>,

    /// The case of the keys in an .env file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key_case: Option<KeyCase>,

    /// A MiniJinja template over the merged value. An undefined variable is an error. Templates
    /// have no input or output, and their run time and size are limited. Prefer `from` for
    /// structured files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 262_144))]
    pub template: Option<String>,

    /// A key of a ConfigMap of this namespace, copied unchanged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map_key_ref: Option<KeyRef>,

    /// A key of a Secret of this namespace, copied unchanged, such as a keystore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_key_ref: Option<KeyRef>,

    /// Permission bits, 0 to 0777 (octal in YAML as kubectl reads it, 0 to 511 in JSON). By default
    /// 0444.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 511))]
    pub mode: Option<i32>,
}

/// One key of a ConfigMap or Secret of the same namespace.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeyRef {
    /// The object's name.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// The key in its data or binaryData.
    #[schemars(length(min = 1, max = 253))]
    pub key: String,

    /// Whether the object or key may be missing; the file is then left out.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub optional: bool,
}

/// The file's format. By default, the path's extension determines it: .yaml, .yml, .json, .toml,
/// .properties, .env, .ini, .cnf. With any other extension, the value must be a string, which is
/// written unchanged (Text). A value that the format or one of its readers cannot represent is an
/// error.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Format {
    /// YAML that readers of YAML 1.1 and 1.2 read alike.
    Yaml,
    /// JSON, indented by two spaces.
    Json,
    /// TOML 1.0; the value must be an object. Keys with null are left out.
    Toml,
    /// Java properties in ASCII; nested keys are joined with dots, list items numbered in brackets.
    Properties,
    /// KEY='value' lines; nested keys are joined with underscores (see dialect and keyCase).
    Env,
    /// A string, written unchanged.
    Text,
    /// Sections with lines of key = value.
    Ini,
}

/// How keys with dots are read. Nested: a.b is the key b in the object a, and `a[0]` the first item
/// of the list a. Literal: keys stay as they are written. By default, Nested for .properties
/// documents. In all others, a key with dots overrides the path that an earlier layer has.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyStyle {
    /// Dots and indexes in brackets separate the keys of nested objects and lists.
    Nested,
    /// Keys stay as they are written.
    Literal,
}

/// The quoting style of a file of the format Env. Dotenv (the
/// default): KEY='value', which shells, dotenv libraries, Node.js, Compose and kubelet read alike;
/// a value that one of them cannot read is an error. Shell: any value, for shells only. Docker:
/// KEY=value without line breaks, for docker run --env-file.
#[derive(
    schemars::JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize,
)]
pub enum Dialect {
    /// KEY='value', which shells, dotenv libraries, Node.js, Compose and kubelet read alike.
    #[default]
    Dotenv,
    /// KEY='value' with the escapes of shells, for any value.
    Shell,
    /// KEY=value without quotes, for docker run --env-file.
    Docker,
}

/// The case of the keys in a file of the format Env. Upper: all in upper case. Preserve: all as
/// they are in the merged value. By default, keys from .env documents stay as they are, and all
/// others are in upper case.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum KeyCase {
    /// All keys in upper case.
    Upper,
    /// All keys as they are in the merged value.
    Preserve,
}

/// Constraints on the merged value.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Validation {
    /// A JSON Schema (draft 2020-12 unless $schema says otherwise) for the merged value. $ref may
    /// point within the schema only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub schema: Option<Object>,

    /// CEL rules over the merged value, which is named `self`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "atomic"))]
    pub rules: Vec<ValidationRule>,

    /// Constraints on single files, such as copied ones, which are no part of the merged value.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 128), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["path"]))]
    pub files: Vec<crate::FileValidation>,

    /// CEL rules that compare new files with the published ones. `kubectl quorate allow` lets one
    /// change pass them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "atomic"))]
    pub transitions: Vec<crate::Transition>,

    /// What becomes of a change that breaks a file or a certificate: Hold or Warn. By default Hold.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accidents: Option<crate::Accidents>,
}

impl Validation {
    /// Whether there is a schema or a rule of any kind.
    #[must_use]
    pub fn has_rules(&self) -> bool {
        self.schema.is_some()
            || !(self.rules.is_empty() && self.files.is_empty() && self.transitions.is_empty())
    }
}

/// One CEL rule.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ValidationRule {
    /// A CEL expression that must be true, such as `self.server.port > 1024`. It can use CEL's
    /// standard library (size, has, all, exists, filter, map, matches, startsWith …), without
    /// Kubernetes's extensions.
    #[schemars(length(min = 1, max = 4096))]
    pub rule: String,

    /// The message for a violation; by default the rule itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
}

/// The revision that a config is pinned to.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Pin {
    /// A revision of status.history.
    #[schemars(range(min = 1))]
    pub revision: i64,
}

pub(crate) fn any_object(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
    schemars::json_schema!({"type": "object", "x-kubernetes-preserve-unknown-fields": true})
}
