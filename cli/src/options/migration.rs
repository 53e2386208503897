//! The options of `protect`, `import` and `adopt`.

use std::{fmt, str::FromStr};

use clap::Args;
use kube::api::{ApiResource, GroupVersionKind};
use quorate_coordination::lock::object_name;
use quorate_crds::WorkloadRef;
use quorate_resolve::{SourceKind, SourceRef};

/// Arguments of protect.
#[derive(Args, Clone, Debug)]
pub struct ProtectArgs {
    /// deployment/NAME, statefulset/NAME or daemonset/NAME. Without one, all workloads of the
    /// namespace are surveyed, which only reads and needs no installation.
    #[arg(value_parser = workload_ref)]
    pub workload: Option<WorkloadRef>,

    /// Survey the workloads of all namespaces.
    #[arg(short = 'A', long, conflicts_with_all = ["workload", "apply"])]
    pub all_namespaces: bool,

    /// Set the annotation, which replaces the pods once.
    #[arg(long, requires = "workload")]
    pub apply: bool,
}

/// Parses KIND/NAME of a workload that can be protected.
pub(crate) fn workload_ref(text: &str) -> Result<WorkloadRef, &'static str> {
    let usage = "expected deployment/NAME, statefulset/NAME or daemonset/NAME";
    let Workload { kind, name } = text.parse().map_err(|_| usage)?;
    let kind = kind.name.parse().map_err(|_| usage)?;
    Ok(WorkloadRef { kind, name })
}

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
#[allow(clippy::struct_excessive_bools)] // Flags of the command line.
pub struct AdoptArgs {
    /// deployment/NAME, statefulset/NAME, daemonset/NAME or cronjob/NAME.
    pub workload: Workload,

    /// Name of the config that the workload reads from now on.
    #[arg(long, value_name = "NAME")]
    pub config: String,

    /// configmap/NAME or secret/NAME whose volumes are replaced; by default the one that the config
    /// reads.
    #[arg(long, value_name = "SOURCE")]
    pub from: Option<Source>,

    /// Mount the published Secret as a plain volume, without a sidecar.
    #[arg(long)]
    pub plain: bool,

    /// Hide the files from containers that do not mount them, and also the pod's service account
    /// token, with which they could read them. Secret files require this.
    #[arg(long, conflicts_with = "plain")]
    pub hide_token: bool,

    /// Accept that other pods of the workload's service account can read secret files. The
    /// account default needs this.
    #[arg(long, conflicts_with = "plain")]
    pub allow_shared_account: bool,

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
    /// The kind, as manifests have it.
    pub name: &'static str,
    /// The kind and its group, as kubectl prints them.
    pub resource: &'static str,
    /// The JSON pointer to the pod template.
    pub template: &'static str,
}

impl WorkloadKind {
    /// All such kinds.
    pub const ALL: [Self; 4] = [
        Self::new("Deployment", "deployment.apps", "/spec/template"),
        Self::new("StatefulSet", "statefulset.apps", "/spec/template"),
        Self::new("DaemonSet", "daemonset.apps", "/spec/template"),
        Self::new(
            "CronJob",
            "cronjob.batch",
            "/spec/jobTemplate/spec/template",
        ),
    ];

    /// The resource for the API server.
    #[must_use]
    pub fn api_resource(self) -> ApiResource {
        let (_, group) = self.resource.split_once('.').unwrap_or_default();
        ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", self.name))
    }

    const fn new(name: &'static str, resource: &'static str, template: &'static str) -> Self {
        Self {
            name,
            resource,
            template,
        }
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.kind.resource, self.name)
    }
}

impl FromStr for Workload {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let usage = "expected deployment/NAME, statefulset/NAME, daemonset/NAME or cronjob/NAME";
        let (kind, name) = kind_and_name(text).ok_or(usage)?;
        let [deployment, stateful_set, daemon_set, cron_job] = WorkloadKind::ALL;
        let kind = match kind.trim_end_matches(".apps").trim_end_matches(".batch") {
            "deploy" | "deployment" | "deployments" => deployment,
            "sts" | "statefulset" | "statefulsets" => stateful_set,
            "ds" | "daemonset" | "daemonsets" => daemon_set,
            "cj" | "cronjob" | "cronjobs" => cron_job,
            _ => return Err(usage),
        };
        Ok(Self { kind, name })
    }
}

fn kind_and_name(text: &str) -> Option<(String, String)> {
    let (kind, name) = text.split_once('/')?;
    object_name(name).ok()?;
    Some((kind.to_lowercase(), name.to_owned()))
}
