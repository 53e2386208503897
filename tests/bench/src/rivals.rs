//! Quorate beside what a user would pick instead, each from its own package. `RIVALS=etcd,redis`
//! selects some. docs/benchmarks.md describes the method.

pub mod coordination;
mod election;
mod files;
pub mod pods;

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use quorate_harness::{Cluster, cluster::root, images, machine, process::Process};
use serde_json::{Value, json};

use crate::{
    BenchEnv, LIMIT,
    results::{self, percentile},
};

const ALL: [&str; 8] = [
    "client-go",
    "consul-template",
    "etcd",
    "k8s-sidecar",
    "kubelet",
    "redis",
    "reloader",
    "zookeeper",
];

/// The folders of the selected rivals.
struct Rivals(BTreeMap<&'static str, PathBuf>);

pub async fn run() -> Result<()> {
    let rivals = Rivals::install(&std::env::var("RIVALS").unwrap_or_else(|_| "1".into()))?;
    let rows = tokio::time::timeout(LIMIT, Box::pin(measure(&rivals))).await;
    results::store(&rows.context("the rivals have not ended")??)
}

async fn measure(rivals: &Rivals) -> Result<Vec<Value>> {
    let env = BenchEnv::start(&[]).await?;
    let mut rows = Vec::new();
    if files::RIVALS.iter().any(|name| rivals.0.contains_key(name)) {
        rows.extend(Box::pin(files::measure(&env, rivals)).await?);
    }
    rows.extend(Box::pin(coordination::measure(&env.cluster, rivals)).await?);
    if rivals.0.contains_key("client-go") {
        rows.extend(Box::pin(election::measure(&env.cluster)).await?);
    }
    drop(env);
    rows.extend(Box::pin(pods::measure(rivals)).await?);
    for row in &mut rows {
        let folder = rivals.0.get(row["name"].as_str().unwrap_or_default());
        if let Some(folder) = folder.filter(|_| row["version"].is_null()) {
            row["version"] = fs::read_to_string(folder.join("version"))?.trim().into();
        }
    }
    Ok(rows)
}

/// Measures the files of Quorate, and of k8s-sidecar if this machine can have it.
pub async fn headline() -> Result<Vec<Value>> {
    let name = "k8s-sidecar";
    let folder = install(name).inspect_err(|error| println!("skipped: {name}: {error}"));
    let rivals = Rivals(folder.into_iter().map(|folder| (name, folder)).collect());
    Box::pin(files::measure(&BenchEnv::start(&[]).await?, &rivals)).await
}

impl Rivals {
    /// A rival that this machine cannot have is an error only if it was named.
    fn install(selection: &str) -> Result<Self> {
        let all = selection == "1";
        let named: Vec<_> = selection.split(',').collect();
        ensure!(
            all || named.iter().all(|name| ALL.contains(name)),
            "RIVALS={selection}: set 1, or some of {}",
            ALL.join(",")
        );
        let mut folders = BTreeMap::new();
        for name in ALL.into_iter().filter(|name| all || named.contains(name)) {
            match install(name) {
                Ok(folder) => drop(folders.insert(name, folder)),
                Err(error) if all => println!("skipped: {name}: {error}"),
                Err(error) => return Err(error.context(name)),
            }
        }
        Ok(Self(folders))
    }
}

/// Installs a rival once on this machine, and returns its folder.
pub fn install(name: &str) -> Result<PathBuf> {
    if matches!(name, "kubelet" | "reloader") {
        machine::check().map_err(anyhow::Error::msg)?;
    }
    if name == "kubelet" {
        return quorate_harness::cluster::binaries("node");
    }
    let script = root().join("tests/bench/rivals/build.sh");
    let built = Command::new(script)
        .arg(name)
        .stderr(Stdio::inherit())
        .output()?;
    ensure!(
        built.status.success(),
        "it cannot be installed; the reason is above"
    );
    Ok(String::from_utf8(built.stdout)?.trim().into())
}

/// Starts a program with the cluster's kubeconfig. Its log is beside those of the cluster.
fn start(
    cluster: &Cluster,
    program: &Path,
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> Result<Process> {
    let arguments: Vec<_> = arguments.iter().map(ToString::to_string).collect();
    let mut variables: Vec<_> = variables
        .iter()
        .map(|(name, value)| (*name, (*value).to_owned()))
        .collect();
    variables.push(("KUBECONFIG", text(&cluster.kubeconfig(0))));
    let log = cluster
        .folder()
        .join(program.file_name().unwrap_or_default());
    Process::start(program, &arguments, &variables, &log.with_extension("log"))
}

fn text(path: &Path) -> String {
    path.display().to_string()
}

/// A debug build only shows that the benchmark works, by few samples.
fn samples(at_size: usize) -> usize {
    if images::own_profile() == images::SHIPPED {
        at_size
    } else {
        at_size.div_ceil(10)
    }
}

fn latency_row(bench: &str, name: &str, guarantees: &str, milliseconds: Vec<f64>) -> Value {
    let (n, at) = (milliseconds.len(), percentile(milliseconds));
    json!({"bench": format!("rivals-{bench}"), "name": name, "unit": "ms", "n": n, "p50": at(50),
        "min": at(0), "max": at(100), "guarantees": guarantees})
}
