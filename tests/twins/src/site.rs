//! A control plane with Kubernetes' controllers, the chart, and the operator with the chart's
//! rights.

use std::{
    fs,
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use kube::Client;
use parking_lot::Mutex;
use quorate_harness::{
    Cluster,
    cluster::{self, Options},
    helm::{Helm, chart},
    installation::{SYSTEM, until_it_injects, until_it_protects},
    ports,
    process::Process,
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    audit::Audit,
    feed::Feed,
    gate,
    manifests::NODES,
    rendezvous::{Phase, Rendezvous},
    scenario::SharedOutage,
    time::{self, TIME_SCALE, Time, seconds},
};

const API_SERVER_FLAGS: &[&str] = &[
    concat!(
        "--audit-policy-file=",
        env!("CARGO_MANIFEST_DIR"),
        "/audit.yaml"
    ),
    "--audit-log-path=-",
];

/// Without the controllers of nodes, the nodes need no heartbeat. The limits of calls and workers
/// are raised, because one scenario must not wait for the others.
const CONTROLLER_FLAGS: &[&str] = &[
    "--controllers=deployment,replicaset,statefulset,daemonset,disruption,garbagecollector,\
     serviceaccount,resourcequota",
    "--kube-api-qps=500",
    "--kube-api-burst=1000",
    "--concurrent-deployment-syncs=20",
    "--concurrent-replicaset-syncs=20",
    "--concurrent-statefulset-syncs=20",
    "--concurrent-daemonset-syncs=10",
];

/// How long a stopped operator stays away, and how long it runs at least between two stops.
const ABSENCE: Duration = seconds(12);
const PRESENCE: Duration = seconds(45);
/// How long a restarted controller manager watches the Lease of its former self before it leads.
/// That of the harness has no election.
const ELECTION: Duration = seconds(15);

pub struct Site {
    pub client: Client,
    /// How a further client reaches the API server.
    pub api_server: kube::Config,
    pub feed: Feed,
    /// Where its scenarios meet, if it has an outage.
    pub rendezvous: Option<Rendezvous>,
    launch: Launch,
    operator: Mutex<Operator>,
    audit: Mutex<Audit>,
    cluster: tokio::sync::Mutex<Cluster>,
}

struct Operator {
    process: Option<Process>,
    /// When each stop began.
    stops: Vec<Time>,
}

/// How the operator is started.
struct Launch {
    program: PathBuf,
    arguments: Vec<String>,
    kubeconfig: PathBuf,
    log: PathBuf,
}

impl Launch {
    fn start(&self) -> Result<Process> {
        let environment = [
            ("KUBECONFIG", self.kubeconfig.display().to_string()),
            ("QUORATE_TIME_SCALE", TIME_SCALE.to_string()),
        ];
        Process::start(&self.program, &self.arguments, &environment, &self.log)
    }
}

impl Site {
    pub async fn start(program: &Path, rendezvous: Option<Rendezvous>) -> Result<Self> {
        let options = Options {
            api_server_flags: API_SERVER_FLAGS,
            ..Options::default()
        };
        let mut cluster = Cluster::with(options).await?;
        cluster.install_crds().await?;
        cluster.start_controller_manager(CONTROLLER_FLAGS).await?;
        for name in NODES {
            let node = json!({"metadata": {"name": name}});
            cluster.create("/api/v1/nodes", &node.to_string())?;
        }
        let mut arguments = install_chart(&cluster)?;
        if rendezvous.is_some() {
            // An outage costs the operator its Lease, as it does in a real cluster.
            arguments.push("--leader-elect".to_owned());
            arguments.push(format!("--leader-elect-namespace={SYSTEM}"));
        }
        let launch = Launch {
            program: program.to_owned(),
            arguments,
            kubeconfig: cluster.kubeconfig_of("quorate-system:quorate-operator")?,
            log: cluster.folder().join("operator.log"),
        };
        let process = launch.start()?;
        let protects = until_it_protects(&cluster).await;
        protects.with_context(|| process.output())?;
        until_it_injects(&cluster).await?;
        let client = cluster.client().await?;
        Ok(Self {
            feed: Feed::start(&client),
            client,
            api_server: cluster::config(&cluster.kubeconfig(0)).await?,
            launch,
            operator: Mutex::new(Operator {
                process: Some(process),
                stops: Vec::new(),
            }),
            audit: Mutex::new(Audit::open(&cluster.api_servers[0].log)?),
            rendezvous,
            cluster: cluster.into(),
        })
    }

    /// Takes the API server away when all scenarios are ready for that, and brings it back.
    pub async fn play_outage(&self, outage: Option<SharedOutage>) -> Result<()> {
        let (Some(outage), Some(rendezvous)) = (outage, &self.rendezvous) else {
            return Ok(());
        };
        rendezvous.all_arrived().await;
        let mut cluster = self.cluster.lock().await;
        cluster.begin_outage(outage.kind);
        rendezvous.enter(Phase::During);
        sleep(seconds(outage.seconds)).await;
        cluster.bring_api_server_back().await?;
        rendezvous.enter(Phase::After);
        sleep(ELECTION).await;
        cluster.restart_controllers().await
    }

    /// Kills the operator, unless it has only just returned. Returns whether it is away now.
    pub fn stop_operator(&self) -> bool {
        let (mut operator, now) = (self.operator.lock(), time::now());
        let last = operator.stops.last();
        if last.is_none_or(|stop| now > *stop + ABSENCE + PRESENCE) {
            operator.process = None;
            operator.stops.push(now);
        }
        operator.process.is_none()
    }

    /// Starts a stopped operator when it is due, and fails if it has ended by itself.
    pub fn tend_operator(&self) -> Result<()> {
        let mut operator = self.operator.lock();
        let is_due = (operator.stops.last()).is_some_and(|stop| time::now() > *stop + ABSENCE);
        match operator.process.as_mut().map(Process::ended) {
            Some(Some(status)) => anyhow::bail!("the operator has ended with {status}"),
            None if is_due => operator.process = Some(self.launch.start()?),
            _ => {}
        }
        Ok(())
    }

    /// Returns the CPU seconds that the operator has used, and its highest resident memory in MiB.
    pub fn operator_usage(&self) -> Option<(f64, f64)> {
        let operator = self.operator.lock();
        let process = operator.process.as_ref()?;
        process.cpu_seconds().zip(process.peak_mib())
    }

    /// Returns how long the operator has been away since a time.
    pub fn absence_since(&self, since: Time) -> Duration {
        let operator = self.operator.lock();
        let ends = operator.stops.iter().map(|stop| *stop + ABSENCE);
        ends.map(|end| end.saturating_sub(since).min(ABSENCE)).sum()
    }

    /// Returns the times for which the operator was stopped.
    pub fn absences(&self) -> Vec<Range<Time>> {
        let operator = self.operator.lock();
        (operator.stops.iter().map(|stop| *stop..*stop + ABSENCE)).collect()
    }

    pub fn audit(&self, namespace: &str) -> Result<crate::audit::Record> {
        self.audit.lock().record_of(namespace)
    }

    /// Returns the lines of the operator's log that name a namespace.
    pub fn operator_log(&self, namespace: &str) -> String {
        let log = fs::read_to_string(&self.launch.log).unwrap_or_default();
        let lines = log.split_inclusive('\n');
        lines.filter(|line| line.contains(namespace)).collect()
    }
}

/// Installs the chart, and returns the arguments with which its operator runs as a process here.
fn install_chart(cluster: &Cluster) -> Result<Vec<String>> {
    let port = ports::reserve(1)?[0];
    let values = format!("--set=injection.webhook.port={port}");
    Helm::new(Some(&cluster.kubeconfig(0)))?.run(&[
        "install",
        "quorate",
        &chart().display().to_string(),
        "--namespace",
        SYSTEM,
        "--create-namespace",
        &values,
    ])?;
    let local = json!({"spec": {"type": "ExternalName", "externalName": "127.0.0.1"}});
    let service = format!("/api/v1/namespaces/{SYSTEM}/services/quorate-webhook");
    cluster.merge(&service, &local)?;
    let deployment = cluster.get("deployment", SYSTEM, "quorate-operator");
    let given = deployment["spec"]["template"]["spec"]["containers"][0]["args"].as_array();
    let given = given.context("the chart's operator has no arguments")?;
    let is_kept = |argument: &&str| {
        let replaced = [
            "--leader-elect",
            "--listen",
            "--webhook-listen",
            "--log-",
            "--allowed-destinations",
        ];
        !replaced.iter().any(|flag| argument.starts_with(flag))
    };
    let kept = given.iter().filter_map(Value::as_str).filter(is_kept);
    let own = [
        "--listen=127.0.0.1:0".to_owned(),
        format!("--allowed-destinations={}", gate::NETWORK),
        format!("--webhook-listen=127.0.0.1:{port}"),
    ];
    Ok(kept.map(str::to_owned).chain(own).collect())
}
