//! `rollout-500`: the time from the start of the apply until 500 pods have reported that they run
//! the revision.
//!
//! The pods are ready objects in the API without a kubelet. Their sidecars are real: see
//! `sidecars`. The minimum has as many plain watches, which see one PUT and then write once each.
//! The minimum and all strategies are measured in turns, while all sidecars and watches are
//! running.

mod acknowledgements;
pub mod floor;
pub mod sidecars;
mod usage;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{Namespace, Pod, Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use quorate_crds::{DistributedConfig, DistributedConfigStatus};
use quorate_harness::{cluster::root, process::Process, wait::wait_for};
use serde_json::{Value, json};

use crate::{
    BenchEnv,
    objects::{config, named, secret},
    results::{percentile, rounded},
    settings,
    timed::spanned,
    volume,
};
use acknowledgements::Acknowledgements;
use usage::{Usage, Writes};

/// The namespace of the config, the pods and their sidecars. The operator watches only this one.
pub const NAMESPACE: &str = "rollout";
const PODS: usize = 500;
const PROCESSES: usize = 4;
const WARM_UP: usize = 1;

pub async fn measure(env: &mut BenchEnv) -> Result<Vec<Value>> {
    eprintln!("  rollout: {PODS} pods");
    let mut fleet = Fleet::start(env).await?;
    let result = take_turns(env, &mut fleet).await;
    if result.is_err() {
        fleet.print_ended_processes();
    }
    let turns = result?;
    print_usage(&turns)?;
    Ok(turns.into_iter().map(Turn::row).collect())
}

/// A way from a write to 500 acknowledgements.
struct Turn {
    name: &'static str,
    /// The rollout strategy. The minimum has none.
    rollout: Option<Value>,
    milliseconds: Vec<f64>,
    used: Vec<Usage>,
    operator_mib: f64,
}

impl Turn {
    fn all() -> Vec<Self> {
        let turn = |name, rollout| Self {
            name,
            rollout,
            milliseconds: Vec::new(),
            used: Vec::new(),
            operator_mib: 0.0,
        };
        let canary = |steps: &[&str]| {
            let steps: Vec<Value> = steps.iter().map(|pods| json!({"pods": pods})).collect();
            Some(json!({"strategy": "Canary", "steps": steps}))
        };
        vec![
            turn("floor", None),
            turn("immediate", Some(json!({"strategy": "Immediate"}))),
            turn("quorum", Some(json!({"strategy": "Quorum"}))),
            turn("canary-2-steps", canary(&["10%", "50%"])),
            turn(
                "canary-5-steps",
                canary(&["10%", "20%", "30%", "40%", "50%"]),
            ),
        ]
    }

    /// Returns the writes of a median sample.
    fn writes(&self) -> Writes {
        let mut writes: Vec<Writes> = self.used.iter().map(|used| used.writes.clone()).collect();
        writes.sort_by_key(Writes::total);
        writes.swap_remove(writes.len() / 2)
    }

    fn row(self) -> Value {
        let writes = self.writes();
        let operator_cpu = percentile(self.used.iter().map(|used| used.cpu.operator).collect())(50);
        let (n, at) = (self.milliseconds.len(), percentile(self.milliseconds));
        let mut row = json!({
            "bench": "rollout-500", "name": self.name, "unit": "ms", "n": n, "p50": at(50), "max": at(100),
            "writes": writes.total(), "writes_by_pods": writes.by_pods(),
        });
        if self.rollout.is_some() {
            row["operator_cpu_s"] = json!(operator_cpu);
            row["operator_mib"] = json!(rounded(self.operator_mib));
        }
        row
    }
}

async fn take_turns(env: &BenchEnv, fleet: &mut Fleet) -> Result<Vec<Turn>> {
    let secrets: Api<Secret> = Api::namespaced(env.client.clone(), floor::NAMESPACE);
    let configs: Api<DistributedConfig> = Api::namespaced(env.client.clone(), NAMESPACE);
    let put = PostParams::default();
    let mut turns = Turn::all();
    // No revision is rejected, so every rollout uses one revision number.
    let mut revision = 1;
    let mut before = at_rest(env, fleet, &configs, revision).await?;
    let samples = settings::number("SAMPLES", 5)?;
    for sample in 1..=WARM_UP + samples {
        eprintln!("  rollout: {sample} of {}", WARM_UP + samples);
        for turn in &mut turns {
            let span = match &turn.rollout {
                None => {
                    let new = secret(floor::SECRET, sample);
                    let seen = fleet.watches.until_all_run(i64::try_from(sample)?);
                    spanned(secrets.replace(floor::SECRET, &put, &new), seen).await
                }
                Some(rollout) => {
                    revision += 1;
                    let new = changed(&configs, rollout, revision).await?;
                    spanned(
                        configs.replace("web", &put, &new),
                        fleet.sidecars.until_all_run(revision),
                    )
                    .await
                }
            }
            .with_context(|| format!("{}, sample {sample}", turn.name))?;
            let now = at_rest(env, fleet, &configs, revision).await?;
            let used = now.since(&std::mem::replace(&mut before, now.clone()));
            if sample > WARM_UP {
                turn.milliseconds.push(span.keep("rollout-500", turn.name)?);
                turn.used.push(used);
                let mib = env
                    .operator
                    .process
                    .resident_mib()
                    .context("no memory figure")?;
                turn.operator_mib = turn.operator_mib.max(mib);
            }
        }
    }
    Ok(turns)
}

/// Returns the current config with other content and this rollout, so that updating it is a
/// compare-and-swap.
async fn changed(
    configs: &Api<DistributedConfig>,
    rollout: &Value,
    revision: i64,
) -> Result<DistributedConfig> {
    let mut new = web(rollout, revision)?;
    new.metadata.resource_version = configs.get("web").await?.resource_version();
    Ok(new)
}

pub fn web(rollout: &Value, revision: i64) -> Result<DistributedConfig> {
    let mut config = config("web", usize::try_from(revision)?)?;
    config.spec.selector = Some(serde_json::from_value(
        json!({"matchLabels": {"app": "web"}}),
    )?);
    config.spec.rollout = Some(serde_json::from_value(rollout.clone())?);
    // A short history, so that each rollout soon deletes as many log entries as it writes.
    config.spec.revision_history_limit = 2;
    Ok(config)
}

/// Waits until the status reports the end of the rollout and all writes have ended. Returns the
/// resources used until then.
async fn at_rest(
    env: &BenchEnv,
    fleet: &Fleet,
    configs: &Api<DistributedConfig>,
    revision: i64,
) -> Result<Usage> {
    wait_for("the status to include all pods", || async {
        let config = configs
            .get("web")
            .await
            .map_err(|error| error.to_string())?;
        let status = config.status.unwrap_or_default();
        let is_current = status.observed_generation == config.metadata.generation;
        if is_current && is_over(&status, revision) {
            Ok(())
        } else {
            Err(format!("{status:?}"))
        }
    })
    .await?;
    usage::at_rest(env, &fleet.sidecar_processes).await
}

fn is_over(status: &DistributedConfigStatus, revision: i64) -> bool {
    let all = i32::try_from(PODS).ok();
    status.revision == Some(revision)
        && status.candidate.is_none()
        && status.pods.as_ref().map(|pods| pods.applied) == all
}

/// The processes with sidecars and watches.
struct Fleet {
    sidecars: Acknowledgements,
    watches: Acknowledgements,
    sidecar_processes: Vec<Process>,
    watch_processes: Vec<Process>,
    _files: tempfile::TempDir,
}

impl Fleet {
    async fn start(env: &BenchEnv) -> Result<Self> {
        let client = &env.client;
        for namespace in [NAMESPACE, floor::NAMESPACE] {
            admit(env, namespace).await?;
        }
        let pods = pods(client, PODS).await?;
        let configs: Api<DistributedConfig> = Api::namespaced(client.clone(), NAMESPACE);
        configs
            .create(
                &PostParams::default(),
                &web(&json!({"strategy": "Immediate"}), 1)?,
            )
            .await?;
        let secrets: Api<Secret> = Api::namespaced(client.clone(), floor::NAMESPACE);
        secrets
            .create(&PostParams::default(), &secret(floor::SECRET, 0))
            .await?;

        let files = volume(&env.cluster)?;
        println!("files in {}", files.path().display());
        let directory = files.path().display().to_string();
        let mut fleet = Self {
            sidecars: Acknowledgements::watch(client, NAMESPACE),
            watches: Acknowledgements::watch(client, floor::NAMESPACE),
            sidecar_processes: processes(env, NAMESPACE, &["sidecars".into(), directory], &pods)?,
            watch_processes: processes(env, floor::NAMESPACE, &["watches".into()], &pods)?,
            _files: files,
        };
        if let Err(error) = tokio::try_join!(
            fleet.sidecars.until_all_run(1),
            fleet.watches.until_all_run(0)
        ) {
            fleet.print_ended_processes();
            return Err(error.context("starting"));
        }
        let resident = |processes: &[Process]| {
            processes
                .iter()
                .filter_map(Process::resident_mib)
                .sum::<f64>()
        };
        let mib = resident(&fleet.sidecar_processes);
        println!("{PODS} sidecars in {PROCESSES} processes, {mib:.0} MiB in all");
        Ok(fleet)
    }

    /// Prints the output of processes that have ended, which may explain a failure.
    fn print_ended_processes(&mut self) {
        for process in self
            .sidecar_processes
            .iter_mut()
            .chain(&mut self.watch_processes)
        {
            if let Some(status) = process.ended() {
                eprintln!(
                    "a process of the bench ended with {status}: {}",
                    process.output()
                );
            }
        }
    }
}

/// Creates a namespace with the permissions for the sidecars of the config `web`, as documented for
/// users.
pub async fn admit(env: &BenchEnv, namespace: &str) -> Result<()> {
    let namespaces: Api<Namespace> = Api::all(env.client.clone());
    let new = Namespace {
        metadata: named(namespace),
        ..Namespace::default()
    };
    namespaces.create(&PostParams::default(), &new).await?;
    let rights = root()
        .join("docs/examples/rbac-sidecar.yaml")
        .display()
        .to_string();
    env.cluster
        .kubectl(&["-n", namespace, "apply", "-f", &rights])?;
    Ok(())
}

/// Starts processes of this program that share the pods, with the permissions of a sidecar.
pub fn processes(
    env: &BenchEnv,
    namespace: &str,
    args: &[String],
    pods: &[String],
) -> Result<Vec<Process>> {
    let own = std::env::current_exe()?;
    // Not the administrator, whose requests bypass the API server's fair queues.
    let kubeconfig = env.cluster.kubeconfig_of(&format!("{namespace}:web"))?;
    let environment = [("KUBECONFIG", kubeconfig.display().to_string())];
    let shares = pods.chunks(pods.len().div_ceil(PROCESSES)).enumerate();
    shares
        .map(|(number, share)| {
            let log = env
                .cluster
                .folder()
                .join(format!("{namespace}-{number}.log"));
            Process::start(&own, &[args, share].concat(), &environment, Path::new(&log))
        })
        .collect()
}

/// Creates the pods. Returns `NAME=UID` of each.
pub async fn pods(client: &Client, count: usize) -> Result<Vec<String>> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
    let make = |number: usize| {
        let pods = pods.clone();
        async move {
            let name = format!("web-{number}");
            let pod: Pod = serde_json::from_value(json!({
                "metadata": {"name": name, "labels": {"app": "web"}},
                "spec": {"serviceAccountName": "web", "containers": [{"name": "app", "image": "none"}]}
            }))?;
            let uid = pods
                .create(&PostParams::default(), &pod)
                .await?
                .uid()
                .context("a pod without a uid")?;
            let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
            pods.patch_status(&name, &PatchParams::default(), &Patch::Merge(ready))
                .await?;
            anyhow::Ok(format!("{name}={uid}"))
        }
    };
    futures::stream::iter((0..count).map(make))
        .buffer_unordered(16)
        .try_collect()
        .await
}

/// Prints the writes and the CPU time by component, and checks the limit for the writes of a
/// canary.
fn print_usage(turns: &[Turn]) -> Result<()> {
    println!(
        "\n| API writes of a rollout (n = {PODS}) | by the pods | by all others | of which |\n|---|---|---|---|"
    );
    for turn in turns {
        let writes = turn.writes();
        let (by_pods, others) = (writes.by_pods(), writes.total() - writes.by_pods());
        #[allow(clippy::cast_precision_loss)]
        let share = by_pods as f64 / PODS as f64;
        println!(
            "| {} | {by_pods} = {share:.2} n | {others} | {writes} |",
            turn.name
        );
    }
    println!(
        "\n| CPU of a rollout until all is at rest, s | API server | etcd | operator | sidecars |\n|---|---|---|---|---|"
    );
    for turn in turns {
        let of = |party: fn(&Usage) -> f64| percentile(turn.used.iter().map(party).collect())(50);
        let cpu = [
            of(|u| u.cpu.api_server),
            of(|u| u.cpu.etcd),
            of(|u| u.cpu.operator),
            of(|u| u.cpu.sidecars),
        ];
        println!(
            "| {} | {:.2} | {:.2} | {:.2} | {:.2} |",
            turn.name, cpu[0], cpu[1], cpu[2], cpu[3]
        );
    }
    let total = |name: &str| {
        turns
            .iter()
            .find(|turn| turn.name == name)
            .map(|turn| turn.writes().total())
    };
    let (two, five) = (
        total("canary-2-steps").context("no row")?,
        total("canary-5-steps").context("no row")?,
    );
    let more = five.saturating_sub(two);
    println!(
        "\nthree steps more of a canary cost {more} writes more, and not {} (three a pod)",
        3 * PODS
    );
    ensure!(
        more < u64::try_from(PODS / 10)?,
        "the writes of a canary grow with pods times steps"
    );
    Ok(())
}
