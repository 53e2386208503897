//! The command line options.

use std::{collections::BTreeSet, net::SocketAddr};

use anyhow::Context;
use quorate_coordination::Process;
use quorate_crds::{Span, WorkloadKind};
use quorate_injection::Parameters;
use quorate_judge::Key;
use quorate_resolver::Limits;
use quorate_telemetry::LogFormat;
use serde_json::{Value, json};

use crate::{
    controller::leader::Election,
    egress::Allowlist,
    notify::NotifyUrl,
    resolvers::PoolSize,
    store::{Collector, DEFAULT_BUDGET_MIB},
    webhook,
};

/// Publishes the content of DistributedConfigs in Secrets, which pods read. Connects to the cluster
/// of KUBECONFIG, or to its own.
#[derive(clap::Parser, Clone, Debug)]
// The chart's extraArgs override the arguments before them.
#[command(name = "quorate-operator", version, args_override_self = true)]
#[allow(clippy::struct_excessive_bools, reason = "each is a flag")]
pub struct Options {
    /// Namespace to serve. Repeat it, or separate several by commas. Default: all.
    #[arg(long, env = "QUORATE_NAMESPACES", value_delimiter = ',')]
    namespace: Vec<String>,

    /// Annotate pods without a sidecar after each publication, so that kubelet updates their plain
    /// volumes at once. Applies to pods of spec.selector that mount the published Secret,
    /// and requires the right to patch pods.
    #[arg(long, env = "QUORATE_REFRESH_VOLUMES")]
    pub refresh_volumes: bool,

    /// Kinds of workloads to restart, and whose pinned revisions to keep, separated by commas:
    /// `Deployment`, `StatefulSet`, `DaemonSet`, `Rollout`. Default: none.
    #[arg(long, env = "QUORATE_WORKLOAD_KINDS", value_delimiter = ',')]
    pub workload_kinds: Vec<WorkloadKind>,

    /// Protect the workloads of these kinds that have the annotation quorate.io/protect, or a
    /// config with spec.workload. Requires --webhook.
    #[arg(long, env = "QUORATE_PROTECT_WORKLOADS", requires_all = ["webhook", "workload_kinds"])]
    pub protect_workloads: bool,

    /// Remove the waits and verdicts of protection from all workloads of --workload-kinds, and
    /// exit. The chart runs this when protection is turned off, and after an uninstallation.
    #[arg(long, requires = "workload_kinds")]
    pub withdraw: bool,

    /// Let the configs of a namespace select the ConfigMaps with a label in all other namespaces.
    /// Repeat it, or separate several by commas.
    #[arg(
        long = "collector",
        env = "QUORATE_COLLECTORS",
        value_name = "NAMESPACE:LABEL",
        value_delimiter = ','
    )]
    pub collectors: Vec<Collector>,

    /// Neither clean up queues nor release the locks of ended processes.
    #[arg(long, env = "QUORATE_DISABLE_COORDINATION")]
    pub disable_coordination: bool,

    /// Allowed destinations of gates and of the members of ClusterQuorums: host names, *.DOMAIN, IP
    /// addresses, CIDRs or *, separated by commas. Loopback, link-local and cloud metadata
    /// addresses are only allowed by an address or CIDR within their range.
    #[arg(long, env = "QUORATE_ALLOWED_DESTINATIONS", default_value = "*")]
    pub allowed_destinations: Allowlist,

    /// Show the value of each Prometheus gate in the config's status and events.
    #[arg(long, env = "QUORATE_REVEAL_GATE_VALUES")]
    pub reveal_gate_values: bool,

    /// Address of a webhook that hears of each rollback, held change and recovery. It gets a POST
    /// of JSON with the field text.
    #[arg(
        long,
        env = "QUORATE_NOTIFY_URL",
        value_name = "URL",
        hide_env_values = true
    )]
    pub notify_url: Option<NotifyUrl>,

    /// HTTP proxy for notifications, and for nothing else. Its URL may have a user and a password.
    #[arg(
        long,
        env = "QUORATE_NOTIFY_PROXY",
        value_name = "URL",
        hide_env_values = true
    )]
    pub notify_proxy: Option<NotifyUrl>,

    /// Memory that the configs of one namespace may take, in MiB. The ConfigMaps and Secrets of one
    /// config may have a quarter of it. Configs beyond either get the reason `OverBudget`.
    #[arg(long, env = "QUORATE_NAMESPACE_BUDGET_MIB", default_value_t = DEFAULT_BUDGET_MIB, value_parser = clap::value_parser!(u16).range(1..))]
    pub namespace_budget_mib: u16,

    /// Number of worker processes that resolve configs.
    #[arg(long, env = "QUORATE_RESOLVER_WORKERS", default_value_t = 2, value_parser = clap::value_parser!(u8).range(1..=16))]
    resolver_workers: u8,

    /// CPU time for resolving one config. A config beyond it gets the reason `LimitExceeded`.
    #[arg(long, env = Limits::CPU_VARIABLE, default_value_t = Limits::DEFAULT.cpu_seconds, value_parser = clap::value_parser!(u32).range(1..))]
    resolver_cpu_seconds: u32,

    /// Memory for resolving one config. A config beyond it gets the reason `LimitExceeded`.
    #[arg(long, env = Limits::MEMORY_VARIABLE, default_value_t = Limits::DEFAULT.memory_mib, value_parser = clap::value_parser!(u32).range(16..))]
    resolver_memory_mib: u32,

    /// Memory limit of this container. All workers together get at most half of it.
    #[arg(long, env = "QUORATE_CONTAINER_MEMORY_MIB")]
    container_memory_mib: Option<u32>,

    /// Elect one of several replicas as the leader. Only the leader writes; the others stand by.
    #[arg(long, env = "QUORATE_LEADER_ELECT")]
    pub leader_elect: bool,

    /// Name of the Lease for the leader election.
    #[arg(
        long,
        env = "QUORATE_LEADER_ELECT_LEASE",
        default_value = "quorate-operator"
    )]
    pub leader_elect_lease: String,

    /// Namespace of the Lease for the leader election.
    #[arg(long, env = "POD_NAMESPACE", default_value = "default")]
    pub leader_elect_namespace: String,

    /// Lease duration: how long standbys wait before they replace an unreachable leader.
    #[arg(
        long,
        env = "QUORATE_LEADER_ELECT_LEASE_DURATION",
        default_value = "15s"
    )]
    pub leader_elect_lease_duration: Span,

    /// Name of this replica in the Lease: the pod's name. Default: the host name.
    #[arg(long, env = "POD_NAME", default_value = "")]
    pub pod_name: String,

    /// UID of this pod, recorded in the leader's Lease.
    #[arg(long, env = "POD_UID", default_value = "")]
    pub pod_uid: String,

    /// Name of this container, recorded in the leader's Lease.
    #[arg(long, env = "CONTAINER_NAME")]
    pub container_name: Option<String>,

    /// Address for /livez, /readyz and /metrics.
    #[arg(long, env = "QUORATE_LISTEN", default_value = "0.0.0.0:8080")]
    pub listen: SocketAddr,

    /// Serve the webhook that injects sidecars. Its Service, the Secret for its certificates and
    /// its configuration must exist, all with this name.
    #[arg(long, env = "QUORATE_WEBHOOK", value_name = "NAMESPACE/NAME", value_parser = key)]
    webhook: Option<Key>,

    /// Report the pods that the API server has refused while that webhook did not answer.
    #[arg(long, env = "QUORATE_REPORT_REFUSED_PODS", requires = "webhook")]
    pub report_refused_pods: bool,

    /// Address of the webhook.
    #[arg(long, env = "QUORATE_WEBHOOK_LISTEN", default_value = "0.0.0.0:10250")]
    webhook_listen: SocketAddr,

    /// Image and defaults of injected sidecars: the data of the chart's ConfigMap. Default: those
    /// of the chart.
    #[arg(long, env = "QUORATE_WEBHOOK_PARAMETERS", value_name = "JSON", value_parser = parameters)]
    webhook_parameters: Option<Parameters>,

    /// Shorten the observation period and the pauses before content returns by this factor. Only
    /// for tests that run in real time.
    #[arg(long, env = "QUORATE_TIME_SCALE", default_value_t = 1, hide = true)]
    pub time_scale: u8,

    /// Format of log lines. The environment variable `RUST_LOG` sets the level.
    #[arg(long, env = "QUORATE_LOG_FORMAT", default_value = "text")]
    pub log_format: LogFormat,
}

impl Options {
    /// The size of the pool of workers. Warns if the container has no room for the requested one.
    #[must_use]
    pub fn resolvers(&self) -> PoolSize {
        let limits = Limits {
            cpu_seconds: self.resolver_cpu_seconds,
            memory_mib: self.resolver_memory_mib,
        };
        let requested = PoolSize {
            workers: self.resolver_workers,
            limits,
        };
        let container = self.container_memory_mib.filter(|mib| *mib > 0);
        let size = container.map_or(requested, |mib| requested.within(mib));
        if size != requested {
            tracing::warn!(
                memory_mib = size.limits.memory_mib,
                "workers get less memory than configured: raise the container's memory limit"
            );
        }
        size
    }

    /// The settings of the webhook, if it is enabled.
    #[must_use]
    pub fn webhook(&self) -> Option<webhook::Settings> {
        Some(webhook::Settings {
            objects: self.webhook.clone()?,
            listen: self.webhook_listen,
            parameters: self.webhook_parameters.clone().unwrap_or_default(),
        })
    }

    /// The parameters of the leader election, if it is enabled.
    #[must_use]
    pub fn election(&self) -> Option<Election> {
        let identity = if self.pod_name.is_empty() {
            machine_name()
        } else {
            self.pod_name.clone()
        };
        let (pod, uid, container) = (
            self.pod_name.clone(),
            self.pod_uid.clone(),
            self.container_name.clone(),
        );
        let process = (!uid.is_empty()).then(|| Process::of_pod(pod, uid, container));
        self.leader_elect.then(|| Election {
            namespace: self.leader_elect_namespace.clone(),
            lease: self.leader_elect_lease.clone(),
            ttl: self.leader_elect_lease_duration.into(),
            identity,
            process,
            signs: quorate_client::connects_as_pod(),
        })
    }

    /// The namespaces to serve, sorted and without duplicates; none is all. An empty environment
    /// variable counts as none.
    #[must_use]
    pub fn namespaces(&self) -> Vec<String> {
        let named = self
            .namespace
            .iter()
            .map(|name| name.trim())
            .filter(|name| !name.is_empty());
        named
            .map(str::to_owned)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect()
    }
}

fn key(text: &str) -> anyhow::Result<Key> {
    let (namespace, name) = text.split_once('/').context("expected NAMESPACE/NAME")?;
    Ok(Key {
        namespace: namespace.to_owned(),
        name: name.to_owned(),
    })
}

fn parameters(text: &str) -> anyhow::Result<Parameters> {
    let data: Value = serde_json::from_str(text)?;
    Ok(Parameters::of(&json!({"data": data}))?)
}

/// The host name, or the program's name if it is unknown.
fn machine_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if name.trim().is_empty() {
        "quorate-operator".to_owned()
    } else {
        name.trim().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[test]
    fn namespaces_are_repeated_or_comma_separated() {
        let namespaces = |args: &[&str]| {
            Options::parse_from([&["quorate-operator"], args].concat()).namespaces()
        };
        assert_eq!(
            namespaces(&[
                "--namespace",
                "b",
                "--namespace",
                "a, c",
                "--namespace",
                "b"
            ]),
            ["a", "b", "c"]
        );
        assert_eq!(namespaces(&["--namespace="]), [""; 0]);
    }

    #[test]
    fn the_last_of_repeated_options_wins() {
        let options = Options::try_parse_from([
            "quorate-operator",
            "--leader-elect",
            "--leader-elect-lease=chart",
            "--leader-elect",
            "--leader-elect-lease=extra",
        ])
        .unwrap();
        assert!(options.leader_elect);
        assert_eq!(options.leader_elect_lease, "extra");
    }
}
