//! The options of `import` and `adopt`.

use std::str::FromStr;

use clap::Args;
use quorate_coordination::lock::object_name;
use quorate_resolve::{SourceKind, SourceRef};

/// Arguments of import.
#[derive(Args, Clone, Debug)]
pub struct ImportArgs {
    /// configmap/NAME or secret/NAME.
    pub source: Source,

    /// Name of the config; by default that of the source.
    #[arg(long = "name", value_name = "NAME")]
    pub config: Option<String>,

    /// Read keys such as app.yaml as layers, which further layers can override. Their files keep
    /// all values, but lose comments and layout.
    #[arg(long)]
    pub layers: bool,

    /// Create the config, instead of printing it.
    #[arg(long)]
    pub apply: bool,
}

/// Arguments of adopt.
#[derive(Args, Clone, Debug)]
pub struct AdoptArgs {
    /// deployment/NAME, statefulset/NAME, daemonset/NAME or cronjob/NAME.
    pub workload: Workload,

    /// Name of the config that the workload reads from now on.
    #[arg(long, value_name = "NAME")]
    pub config: String,

    /// configmap/NAME or secret/NAME whose volumes are replaced; by default the ConfigMap with the
    /// name of the config.
    #[arg(long, value_name = "SOURCE")]
    pub from: Option<Source>,

    /// Mount the published Secret as a plain volume, without a sidecar.
    #[arg(long)]
    pub plain: bool,

    /// Accept that containers without the files lose the pod's service account token, with which
    /// they could read the files from the API server.
    #[arg(long, conflicts_with = "plain")]
    pub hide_token: bool,

    /// Change the workload, which replaces its pods, instead of printing the change.
    #[arg(long)]
    pub apply: bool,
}

/// A ConfigMap or a Secret, written as KIND/NAME.
#[derive(Clone, Debug)]
pub struct Source {
    /// ConfigMap or Secret.
    pub kind: SourceKind,
    /// Name of the object.
    pub name: String,
}

impl Source {
    /// Returns the reference to the object in a namespace.
    #[must_use]
    pub fn in_namespace(&self, namespace: &str) -> SourceRef {
        SourceRef {
            kind: self.kind,
            namespace: namespace.to_owned(),
            name: self.name.clone(),
        }
    }
}

impl FromStr for Source {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "expected configmap/NAME or secret/NAME";
        let (kind, name) = kind_and_name(text).ok_or(usage)?;
        let kind = match kind.as_str() {
            "cm" | "configmap" | "configmaps" => SourceKind::ConfigMap,
            "secret" | "secrets" => SourceKind::Secret,
            _ => return Err(usage),
        };
        Ok(Self { kind, name })
    }
}

/// A workload, written as KIND/NAME.
#[derive(Clone, Debug)]
pub struct Workload {
    /// Kind of the workload.
    pub kind: WorkloadKind,
    /// Name of the workload.
    pub name: String,
}

/// A kind whose pod template can be changed.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadKind {
    /// The kind and its group, as kubectl prints them.
    pub resource: &'static str,
    /// The JSON pointer to the pod template.
    pub template: &'static str,
}

impl FromStr for Workload {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "expected deployment/NAME, statefulset/NAME, daemonset/NAME or cronjob/NAME";
        let (kind, name) = kind_and_name(text).ok_or(usage)?;
        let (resource, template) = match kind.trim_end_matches(".apps").trim_end_matches(".batch") {
            "deploy" | "deployment" | "deployments" => ("deployment.apps", "/spec/template"),
            "sts" | "statefulset" | "statefulsets" => ("statefulset.apps", "/spec/template"),
            "ds" | "daemonset" | "daemonsets" => ("daemonset.apps", "/spec/template"),
            "cj" | "cronjob" | "cronjobs" => ("cronjob.batch", "/spec/jobTemplate/spec/template"),
            _ => return Err(usage),
        };
        Ok(Self {
            kind: WorkloadKind { resource, template },
            name,
        })
    }
}

fn kind_and_name(text: &str) -> Option<(String, String)> {
    let (kind, name) = text.split_once('/')?;
    object_name(name).ok()?;
    Some((kind.to_lowercase(), name.to_owned()))
}
