//! The time until the last of many sidecars has a change, and what each costs the API server.
//!
//! Each row has its own control plane, since an API server does not return memory.

use std::{
    fs,
    path::Path,
    time::{Duration, SystemTime},
};

use anyhow::{Context, Result, bail};
use futures::StreamExt;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api,
    api::{Patch, PatchParams, PostParams, WatchEvent, WatchParams},
};
use quorate_crds::DistributedConfig;
use quorate_harness::wait::DEADLINE;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use super::{at_rest, cpu, float, row};
use crate::{
    BenchEnv,
    objects::{payload, secret},
    results::rounded,
    rollout::{self, NAMESPACE, floor::SECRET},
    settings,
    span::Span,
    volume,
};

/// Who receives the change.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Reader {
    Sidecar,
    /// A sidecar that writes no ConfigReplica, which shows what the reports cost.
    Silent,
    /// A watch on a Secret, without an operator before it.
    Bare,
}

pub async fn measure(size: usize, rest: usize) -> Result<Vec<Value>> {
    let mut rows = Vec::new();
    for (name, reader, rest) in [
        ("quorate", Reader::Sidecar, rest),
        ("quorate-no-reports", Reader::Silent, 0),
        ("bare-watch", Reader::Bare, rest),
    ] {
        rows.push(fleet((name, reader), size, 3, rest).await.context(name)?);
    }
    Ok(rows)
}

/// Measures one change, for sidecars and for bare watches.
pub async fn headline(size: usize) -> Result<[Value; 2]> {
    Ok([
        fleet(("quorate", Reader::Sidecar), size, 1, 0).await?,
        fleet(("bare-watch", Reader::Bare), size, 1, 0).await?,
    ])
}

async fn fleet(
    (name, reader): (&str, Reader),
    size: usize,
    samples: usize,
    rest: usize,
) -> Result<Value> {
    let env = BenchEnv::start(&[]).await?;
    rollout::admit(&env, NAMESPACE).await?;
    let pods = match reader {
        Reader::Sidecar => rollout::pods(&env.client, size).await?,
        Reader::Silent | Reader::Bare => (0..size).map(|pod| format!("web-{pod}=")).collect(),
    };
    publish(&env, reader, 1).await?;
    let (server, files) = (&env.cluster.api_servers[0], volume(&env.cluster)?);
    let resident = || server.resident_mib().context("no memory figure");
    let without = resident()?;
    let command = if reader == Reader::Bare {
        "bare-watches"
    } else {
        "sidecars"
    };
    let arguments = [command.to_owned(), files.path().display().to_string()];
    let _processes = rollout::processes(&env, NAMESPACE, &arguments, &pods)?;
    let delivered = async |revision: usize| {
        let last = last_written(files.path(), size, revision).await?;
        if reader == Reader::Sidecar {
            let has_all = |config: &Value| {
                config["status"]["revision"] == revision
                    && config["status"]["pods"]["applied"] == size
            };
            env.cluster
                .until(("dcfg", NAMESPACE, "web"), "all reports", has_all)
                .await?;
        }
        // The operator now assesses the revision, and the last watches open.
        sleep(Duration::from_secs_f64(0.3 + float(size) / 2500.0)).await;
        anyhow::Ok(last)
    };
    delivered(1).await?;
    let (with, cpu_before) = (resident()?, cpu(server)?);
    let (samples, mut times) = (settings::number("SAMPLES", samples)?, Vec::new());
    for revision in (2..).take(samples) {
        let start = SystemTime::now();
        publish(&env, reader, revision).await?;
        let last = delivered(revision).await?;
        let length = last.duration_since(start).unwrap_or_default();
        times.push(Span { start, length }.keep(&format!("scale-{size}"), name)?);
    }
    let mut row = row("scale", size, name, times);
    row["api_kib_each"] = json!(rounded((with - without) * 1024.0 / float(size)));
    row["api_cpu_ms_each_change"] = json!(rounded(
        (cpu(server)? - cpu_before) * 1e3 / float(size * samples)
    ));
    row["each_minute_at_rest"] = at_rest(&env.cluster, size, rest).await?;
    Ok(row)
}

pub(super) async fn publish(env: &BenchEnv, reader: Reader, revision: usize) -> Result<()> {
    let secrets: Api<Secret> = Api::namespaced(env.client.clone(), NAMESPACE);
    let configs: Api<DistributedConfig> = Api::namespaced(env.client.clone(), NAMESPACE);
    let (put, bare) = (PostParams::default(), secret(SECRET, revision));
    match (reader, revision) {
        (Reader::Bare, 1) => drop(secrets.create(&put, &bare).await?),
        (Reader::Bare, _) => drop(secrets.replace(SECRET, &put, &bare).await?),
        _ => {
            let config = rollout::web(&json!({"strategy": "Immediate"}), revision.try_into()?)?;
            configs
                .patch("web", &PatchParams::apply("bench"), &Patch::Apply(config))
                .await?;
        }
    }
    Ok(())
}

/// Waits until all pods have a revision. Returns the time of the last file, which the kernel's
/// clock puts up to 4 ms early.
pub(super) async fn last_written(
    directory: &Path,
    size: usize,
    revision: usize,
) -> Result<SystemTime> {
    let (start, text) = (SystemTime::now(), payload(revision));
    let mut last = SystemTime::UNIX_EPOCH;
    for pod in 0..size {
        let file = directory.join(format!("web-{pod}/web/value.json"));
        while !fs::read_to_string(&file).is_ok_and(|found| found.contains(&text[..9])) {
            if start.elapsed()? > 3 * DEADLINE {
                bail!("{} has not got revision {revision}", file.display());
            }
            // Seldom, since looking takes CPU time from what is measured.
            sleep(Duration::from_millis(500)).await;
        }
        last = last.max(fs::metadata(&file)?.modified()?);
    }
    Ok(last)
}

/// Runs a watch with its own connection for each pod (`NAME=`), forever.
pub async fn bare_watches(directory: &Path, pods: &[&str]) -> Result<()> {
    let mut watches = JoinSet::new();
    for pod in pods {
        let folder = directory.join(pod.trim_end_matches('=')).join("web");
        watches.spawn(async move { bare_watch(&folder).await });
    }
    watches.join_next().await.context("no pods")??
}

async fn bare_watch(folder: &Path) -> Result<()> {
    fs::create_dir_all(folder)?;
    let secrets: Api<Secret> = Api::namespaced(quorate_client::connect().await?, NAMESPACE);
    let params = WatchParams::default().fields(&format!("metadata.name={SECRET}"));
    loop {
        // Some are refused while thousands connect.
        if let Ok(events) = secrets.watch(&params, "0").await {
            let mut events = events.boxed();
            while let Some(Ok(event)) = events.next().await {
                if let WatchEvent::Added(secret) | WatchEvent::Modified(secret) = event {
                    let value = secret.data.and_then(|mut data| data.remove("value"));
                    fs::write(folder.join("value.json"), value.context("no value")?.0)?;
                }
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}
