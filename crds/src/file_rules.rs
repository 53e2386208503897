//! Constraints on the files of a config, and on their changes.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::{LayerFormat, Object, ValidationRule, config::any_object};

/// What becomes of a change that breaks a file or a certificate. Hold: it waits for
/// `kubectl quorate allow`. Warn: it is published with a warning. By default Hold.
#[derive(schemars::JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Accidents {
    /// The change waits.
    Hold,
    /// The change is published.
    Warn,
}

/// Constraints on one file. Without schema and rules, it only has to parse.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct FileValidation {
    /// The path of one of the config's files.
    #[schemars(length(min = 1, max = 1024))]
    pub path: String,

    /// How the file is parsed, also for transitions. A file of unknown format is a string.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub format: Option<LayerFormat>,

    /// Which of several documents is checked, also by transitions, from 0. Empty ones do not count.
    /// By default, schema and rules apply to each, and transitions see a list of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub document: Option<i32>,

    /// A JSON Schema for the file's value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "any_object")]
    pub schema: Option<Object>,

    /// CEL rules over the file's value, which is named `self`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), extend("x-kubernetes-list-type" = "atomic"))]
    pub rules: Vec<ValidationRule>,
}

/// A rule for changes. It does not apply to the first revision, to pins, or to rollbacks.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Transition {
    /// The path of a file, whose new and published values are `self` and `oldSelf`. The rule is
    /// skipped while the file is not published.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub file: Option<String>,

    /// A CEL expression that must be true, such as `self.id == oldSelf.id`. `files` and `oldFiles`
    /// map each path to its size in bytes.
    #[schemars(length(min = 1, max = 4096))]
    pub rule: String,

    /// The message for a violation; by default the rule itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024))]
    pub message: Option<String>,
}
