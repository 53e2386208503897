//! `spec.workload`: a workload whose pods get copies of their ConfigMaps and Secrets.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{WorkloadKind, WorkloadRef, head::hex};

/// The longest name of a config.
const MAX_NAME: usize = 63;

/// Protects a workload of this namespace. The config's content is that of the ConfigMaps and
/// Secrets which its pods use. Each version of the pod template gets copies of them, a change
/// restarts the workload, and a change with which the new pods fail is rolled back.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[x_kube(validation = Rule::new("self.kind != 'Rollout'").message("only a Deployment, StatefulSet or DaemonSet can be protected"))]
pub struct ProtectedWorkload {
    /// The workload's kind.
    pub kind: WorkloadKind,

    /// The workload's name.
    #[schemars(length(min = 1, max = 253), regex(pattern = crate::names::NAME_PATTERN))]
    pub name: String,

    /// Whether each change of the pod template's spec gets a canary and is halted if it fails. By
    /// default, only releases that also change a source do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub releases: bool,

    /// Sources that pods use directly, such as configmap/flags or secret/token, or all. Their
    /// changes restart nothing, and are not rolled back. Certificates stay live by default.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 263), regex(pattern = SOURCE_PATTERN)), extend("x-kubernetes-list-type" = "set"))]
    pub live: Vec<String>,

    /// Sources that are copied although they would stay live by default, or all. A name in either
    /// list outweighs all in the other.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 263), regex(pattern = SOURCE_PATTERN)), extend("x-kubernetes-list-type" = "set"))]
    pub copied: Vec<String>,

    /// Labels for the copies and for the Secrets that hold the history, at most 16.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(schema_with = "crate::head_template::labels")]
    pub labels: Option<BTreeMap<String, String>>,
}

const SOURCE_PATTERN: &str = "^(all|(configmap|secret)/[a-z0-9]([-.a-z0-9]*[a-z0-9])?)$";

impl ProtectedWorkload {
    /// The entry of `live` or `copied` that stands for all sources.
    pub const ALL: &str = "all";

    /// The workload's kind and name.
    #[must_use]
    pub fn reference(&self) -> WorkloadRef {
        WorkloadRef {
            kind: self.kind,
            name: self.name.clone(),
        }
    }
}

impl From<WorkloadRef> for ProtectedWorkload {
    fn from(WorkloadRef { kind, name }: WorkloadRef) -> Self {
        Self {
            kind,
            name,
            releases: false,
            live: Vec::new(),
            copied: Vec::new(),
            labels: None,
        }
    }
}

impl WorkloadRef {
    /// The name of the config that the annotation [`PROTECT`](crate::names::PROTECT) stands for,
    /// such as `deployment-web`.
    #[must_use]
    pub fn config_name(&self) -> String {
        let name = format!("{:?}-{}", self.kind, self.name).to_ascii_lowercase();
        if name.len() <= MAX_NAME {
            return name;
        }
        let start = format!("{name:.*}", MAX_NAME - 9);
        let digest = hex(&Sha256::digest(&name));
        format!("{}-{digest:.8}", start.trim_end_matches(['.', '-']))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_workloads_get_valid_and_distinct_configs() {
        let name = |name: String| {
            let kind = WorkloadKind::Deployment;
            WorkloadRef { kind, name }.config_name()
        };
        assert_eq!(name("web".into()), "deployment-web");
        let long = |end| name(format!("{}.{}{end}", "a".repeat(42), "b".repeat(99)));
        assert_ne!(long(1), long(2));
        assert!(long(1).len() <= MAX_NAME && !long(1).contains(".-"));
    }
}
