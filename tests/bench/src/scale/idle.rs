//! What idle sidecars cost the API server, beside bare watches.
//!
//! Each fleet has its own control plane, and all rest at the same time. The sidecars are processes,
//! so that they can be those of another build.

use std::{fs, path::PathBuf};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use quorate_harness::{process::Process, programs};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{
    at_rest,
    sidecars::{Reader, last_written, publish},
};
use crate::{
    BenchEnv, results,
    rollout::{self, NAMESPACE},
    settings, volume,
};

struct Fleet {
    name: &'static str,
    _processes: Vec<Process>,
    _files: TempDir,
    env: BenchEnv,
}

pub async fn run(beside: Option<PathBuf>) -> Result<()> {
    let (size, rest) = (
        settings::number("SIZES", 500)?,
        settings::number("REST", 400)?,
    );
    let mut fleets = vec![Box::pin(Fleet::start("bare-watch", Reader::Bare, size)).await?];
    if beside.is_some() {
        programs::use_build(beside);
        fleets.push(Box::pin(Fleet::start("beside", Reader::Sidecar, size)).await?);
        programs::use_build(None);
    }
    fleets.push(Box::pin(Fleet::start("quorate", Reader::Sidecar, size)).await?);
    eprintln!("  idle: {size} of each for {rest} s");
    let costs = fleets
        .iter()
        .map(|fleet| at_rest(&fleet.env.cluster, size, rest));
    let costs = try_join_all(costs).await?;
    let cpu = |cost: &Value| cost["api_cpu_ms"].as_f64().context("REST must be above 0");
    println!(
        "\n| Each, in a minute | Calls | API server's CPU, ms | Above bare watches |\n|---|---|---|---|"
    );
    let mut rows = Vec::new();
    for (Fleet { name, .. }, cost) in fleets.iter().zip(&costs) {
        let (calls, own) = (&cost["calls"], cpu(cost)?);
        println!(
            "| {name} | {calls} | {own:.2} | {:.2} |",
            own - cpu(&costs[0])?
        );
        rows.push(json!({"bench": format!("idle-{size}"), "name": name, "unit": "ms", "value": own, "calls": calls}));
    }
    rows.retain(|row| row["name"] != "beside");
    results::store(&rows)
}

impl Fleet {
    async fn start(name: &'static str, reader: Reader, size: usize) -> Result<Self> {
        let env = BenchEnv::start(&[]).await?;
        rollout::admit(&env, NAMESPACE).await?;
        publish(&env, reader, 1).await?;
        let files = volume(&env.cluster)?;
        let processes = if reader == Reader::Bare {
            let arguments = [
                "bare-watches".to_owned(),
                files.path().display().to_string(),
            ];
            let pods: Vec<_> = (0..size).map(|pod| format!("web-{pod}=")).collect();
            rollout::processes(&env, NAMESPACE, &arguments, &pods)?
        } else {
            sidecars(&env, &files, &rollout::pods(&env.client, size).await?)?
        };
        last_written(files.path(), size, 1).await?;
        // Watches get bookmarks only after some Secret has changed, as in any cluster in use.
        publish(&env, reader, 2).await?;
        last_written(files.path(), size, 2).await?;
        if reader == Reader::Sidecar {
            let has_all = |config: &Value| {
                config["status"]["revision"] == 2 && config["status"]["pods"]["applied"] == size
            };
            env.cluster
                .until(("dcfg", NAMESPACE, "web"), "all reports", has_all)
                .await?;
        }
        Ok(Self {
            name,
            _processes: processes,
            _files: files,
            env,
        })
    }
}

/// Starts a sidecar for each pod (`NAME=UID`).
fn sidecars(env: &BenchEnv, files: &TempDir, pods: &[String]) -> Result<Vec<Process>> {
    let program = programs::path_of("quorate-sidecar")?;
    let kubeconfig = env.cluster.kubeconfig_of(&format!("{NAMESPACE}:web"))?;
    let environment = [("KUBECONFIG", kubeconfig.display().to_string())];
    let start = |pod: &String| {
        let (name, uid) = pod.split_once('=').context("write NAME=UID")?;
        let directory = files.path().join(name);
        fs::create_dir(&directory)?;
        let arguments = [
            "--config=web".to_owned(),
            "--listen=127.0.0.1:0".to_owned(),
            format!("--namespace={NAMESPACE}"),
            format!("--directory={}", directory.display()),
            format!("--pod-name={name}"),
            format!("--pod-uid={uid}"),
        ];
        Process::start(
            &program,
            &arguments,
            &environment,
            &directory.with_extension("log"),
        )
    };
    pods.iter().map(start).collect()
}
