//! `make bench`, or `bench PART`. Each part has its own control plane.
//!
//! The rows of a part are measured in turns, so that noise affects all of them equally. In every
//! row, reading and writing happen in separate processes, like the operator and the sidecar.

mod clients;
mod handover;
mod headline;
mod memory;
mod naive_lock;
mod objects;
mod pods;
mod propagation;
mod results;
mod rivals;
mod rollout;
mod scale;
mod settings;
mod span;
mod tenant;
mod timed;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail};
use kube::Client;
use quorate_harness::{
    Cluster,
    cluster::{Options, client},
    images,
    programs::{self, Program},
};
use serde_json::Value;
use tokio::time::timeout;

/// All parts, in this order.
const PARTS: [&str; 7] = [
    "propagation",
    "memory",
    "sidecar-memory",
    "rollout",
    "pods",
    "handover",
    "scale",
];
/// A time limit for a part, in addition to the limits of its steps.
const LIMIT: Duration = Duration::from_secs(20 * 60);
/// The variable with the folder of another build. Its operator and sidecar are measured after each
/// part, in the same run.
const BESIDE: &str = "BESIDE";

#[tokio::main]
async fn main() -> Result<()> {
    quorate_tls::install();
    let args: Vec<String> = std::env::args().skip(1).collect();
    if args == ["rivals"] {
        return Box::pin(rivals::run()).await;
    }
    // These store no results, so they may be tried with any build.
    if args == ["tenant"] {
        return Box::pin(tenant::run()).await;
    }
    if args == ["tenant-floor"] {
        return Box::pin(tenant::run_without_quorate()).await;
    }
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [] => measure(&PARTS).await,
        ["growth"] => measure(&scale::PARTS).await,
        ["clients"] => Box::pin(clients::run()).await,
        ["headline"] => Box::pin(headline::run()).await,
        ["idle"] => Box::pin(scale::idle::run(beside())).await,
        [part @ ("pod-start" | "protection")] => measure(&[part]).await,
        [part] if PARTS.contains(&part) || scale::PARTS.contains(&part) => measure(&[part]).await,
        // Processes that the parts start.
        ["relay", kubeconfig] => propagation::relay(&client(Path::new(kubeconfig)).await?).await,
        ["mirror", kubeconfig, file] => {
            propagation::mirror(client(Path::new(kubeconfig)).await?, file.as_ref()).await
        }
        ["sidecars", directory, ref pods @ ..] => {
            rollout::sidecars::run(Path::new(directory), pods).await
        }
        ["bare-watches", directory, ref pods @ ..] => {
            scale::sidecars::bare_watches(Path::new(directory), pods).await
        }
        ["watches", ref pods @ ..] => rollout::floor::run(pods).await,
        _ => bail!(
            "usage: bench [{} | clients | headline | idle | tenant-floor | pod-start | protection | growth | {}]",
            PARTS.join(" | "),
            scale::PARTS.join(" | ")
        ),
    }
}

fn beside() -> Option<PathBuf> {
    let folder = std::env::var_os(BESIDE).filter(|folder| !folder.is_empty());
    folder.map(PathBuf::from)
}

async fn measure(parts: &[&str]) -> Result<()> {
    println!(
        "profile: {} ({})",
        images::own_profile(),
        env!("CARGO_PKG_VERSION")
    );
    let beside = beside();
    if beside.is_some() && span::is_profiled() {
        bail!("a profile would mix both builds: leave out PERF or {BESIDE}");
    }
    for &part in parts {
        let rows = measure_part(part).await?;
        if rows.is_empty() {
            continue;
        }
        results::print(&rows);
        scale::growth::draw(part, &rows)?;
        if images::own_profile() == images::SHIPPED {
            results::store(&rows)?;
        } else {
            println!("This is a debug build: its figures are not stored.");
        }
        if let Some(folder) = &beside {
            println!("\nThe same with the programs of {}:", folder.display());
            programs::use_build(Some(folder.clone()));
            results::print(&measure_part(part).await?);
            programs::use_build(None);
        }
    }
    println!("\n{}", results::path().display());
    Ok(())
}

async fn measure_part(part: &str) -> Result<Vec<Value>> {
    let rows = async {
        match part {
            "propagation" => propagation::measure(&BenchEnv::start(&[]).await?).await,
            "handover" => handover::measure().await,
            "memory" => memory::measure(&BenchEnv::start(&[]).await?).await,
            "sidecar-memory" => Box::pin(memory::sidecar(&BenchEnv::start(&[]).await?)).await,
            "pods" | "pod-start" | "protection" => Box::pin(pods::measure(part)).await,
            _ if part.starts_with("scale") => Box::pin(scale::measure(part)).await,
            _ => {
                let arguments = ["--namespace", rollout::NAMESPACE];
                rollout::measure(&mut BenchEnv::start(&arguments).await?).await
            }
        }
    };
    let rows = timeout(LIMIT, rows)
        .await
        .with_context(|| format!("{part} has not ended"))?;
    rows.with_context(|| format!("bench {part}"))
}

/// The control plane and the operator for a part.
struct BenchEnv {
    operator: Program,
    client: Client,
    cluster: Cluster,
}

impl BenchEnv {
    async fn start(operator_arguments: &[&str]) -> Result<Self> {
        eprintln!("Starting etcd (with fsync) and kube-apiserver");
        let cluster = Cluster::with(Options {
            fsync: true,
            ..Options::default()
        })
        .await?;
        cluster.install_crds().await?;
        let kubeconfig = cluster.kubeconfig(0);
        let log = cluster.folder().join("operator.log");
        let operator = programs::operator(&kubeconfig, operator_arguments, &log).await?;
        operator.ready().await?;
        Ok(Self {
            operator,
            client: client(&kubeconfig).await?,
            cluster,
        })
    }
}

/// Creates a volume in memory, like the sidecar's volume in a pod (emptyDir, medium: Memory).
fn volume(cluster: &Cluster) -> Result<tempfile::TempDir> {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir_in(cluster.folder()))
        .map_err(Into::into)
}
