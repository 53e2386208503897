//! The latency from apply to file in pods: by the sidecar, by kubelet after the operator's volume
//! refresh, and by kubelet alone.
//!
//! inotify detects the changes in the pod's volume, through the node's file system. The pod has a
//! bind mount of the same files. So no process is necessary in the pod, and one clock measures both
//! ends.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context, Result};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{ConfigMap, Pod};
use kube::{Api, api::PostParams};
use quorate_crds::{Access, DistributedConfig};
use quorate_harness::{files::changes, installation::pod};
use serde_json::{Value, json};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::{BenchEnv, injected, uid};
use crate::{
    objects::{config, map, next, payload},
    results::percentile,
    timed::{file_seen, timed_within},
};

/// Updates through a sidecar, some before each of kubelet's rounds.
const SAMPLES: usize = 100;
/// Updates through kubelet, after a volume refresh.
const REFRESHES: usize = 30;
/// Rounds of kubelet alone, which take half a minute and more. Each round measures several pods,
/// because kubelet updates each in its own rhythm.
const ROUNDS: usize = 2;
const PODS: usize = 4;
/// kubelet updates each pod at least every 90 s.
const LIMIT: Duration = Duration::from_secs(150);
/// A pause, so that the remaining work of a publication does not delay the next one.
const PAUSE: Duration = Duration::from_millis(50);
/// A pause, so that kubelet has finished its work on the pod, which would delay the next change.
const REST: Duration = Duration::from_secs(2);

/// The changes of a pod's file.
struct FileWatch {
    changes: mpsc::Receiver<Instant>,
    file: PathBuf,
}

pub async fn measure(env: &BenchEnv) -> Result<Vec<Value>> {
    let configs: Api<DistributedConfig> = Api::default_namespaced(env.client.clone());
    let maps: Api<ConfigMap> = Api::default_namespaced(env.client.clone());
    let put = PostParams::default();
    let mut with_sidecar = config("bench", 0)?;
    with_sidecar.spec.access = Some(Access {
        service_accounts: vec!["default".into()],
    });
    configs.create(&put, &with_sidecar).await?;
    let mut refreshed = config("refreshed", 0)?;
    refreshed.spec.selector = Some(serde_json::from_value(
        json!({"matchLabels": {"app": "refreshed"}}),
    )?);
    configs.create(&put, &refreshed).await?;
    maps.create(&put, &map(0)).await?;

    let bench = env.start(&pod(&injected("bench"))).await?;
    let mut by_sidecar = file_watch(env, &bench, ("empty-dir", "quorate"), "bench/value.json")?;
    let head = json!({"name": "files", "secret": {"secretName": "refreshed.quorate"}});
    let plain = env.start(&mounting("refreshed", &head)).await?;
    let mut by_refresh = file_watch(env, &plain, ("secret", "files"), "value.json")?;
    let mut by_kubelet = Vec::new();
    for number in 0..PODS {
        let mirror = json!({"name": "files", "configMap": {"name": "mirror"}});
        let plain = env
            .start(&mounting(&format!("kubelet-{number}"), &mirror))
            .await?;
        by_kubelet.push(file_watch(env, &plain, ("configmap", "files"), "value")?);
    }

    let (mut sidecar, mut refresh, mut kubelet) = (Vec::new(), Vec::new(), Vec::new());
    for round in 1..=ROUNDS {
        eprintln!(
            "  pods: {} updates with a sidecar, {} refreshed",
            SAMPLES / ROUNDS,
            REFRESHES / ROUNDS
        );
        for _ in 0..SAMPLES / ROUNDS {
            sleep(PAUSE).await;
            sidecar.push(update(&configs, "bench", sidecar.len() + 1, &mut by_sidecar).await?);
        }
        for _ in 0..REFRESHES / ROUNDS {
            sleep(REST).await;
            refresh.push(update(&configs, "refreshed", refresh.len() + 1, &mut by_refresh).await?);
        }
        eprintln!("  pods: kubelet's ConfigMap volume, round {round} of {ROUNDS}: up to 90 s");
        let text = payload(round);
        let seen = try_join_all(
            by_kubelet
                .iter_mut()
                .map(|file_watch| file_seen(&mut file_watch.changes, &file_watch.file, &text)),
        );
        let (start, seen) =
            timed_within(LIMIT, maps.replace("mirror", &put, &map(round)), seen).await?;
        kubelet.extend(seen.into_iter().map(|seen| milliseconds(start, seen)));
    }
    let rows = [
        ("quorate", sidecar),
        ("quorate-volume-refresh", refresh),
        ("kubelet-configmap", kubelet),
    ];
    Ok(rows
        .into_iter()
        .map(|(name, times)| row(name, times))
        .collect())
}

/// Returns the time from an update of a config to the change of the pod's file, in milliseconds.
async fn update(
    configs: &Api<DistributedConfig>,
    name: &str,
    sample: usize,
    file_watch: &mut FileWatch,
) -> Result<f64> {
    let new = next(configs, name, sample).await?;
    let whole = format!("{{\n  \"value\": \"{}\"\n}}\n", payload(sample));
    let seen = file_seen(&mut file_watch.changes, &file_watch.file, &whole);
    let timed = timed_within(
        LIMIT,
        configs.replace(name, &PostParams::default(), &new),
        seen,
    )
    .await;
    let (start, seen) = timed.with_context(|| format!("{name}, sample {sample}"))?;
    Ok(milliseconds(start, seen))
}

/// Returns a pod without a sidecar that mounts a volume. Its label is its name.
fn mounting(name: &str, volume: &Value) -> Value {
    let mut pod = pod(&json!({"name": name, "labels": {"app": name}}));
    pod["spec"]["volumes"] = json!([volume]);
    pod["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": volume["name"], "mountPath": "/files", "readOnly": true}]);
    pod
}

/// Watches a file in a volume of a pod, from the node.
fn file_watch(
    env: &BenchEnv,
    pod: &Pod,
    (kind, volume): (&str, &str),
    path: &str,
) -> Result<FileWatch> {
    let file = env.node()?.volume(uid(pod)?, kind, volume).join(path);
    let folder = file.parent().context("the file is in a folder")?;
    Ok(FileWatch {
        changes: changes(folder)?,
        file,
    })
}

fn milliseconds(start: Instant, seen: Instant) -> f64 {
    seen.duration_since(start).as_secs_f64() * 1e3
}

fn row(name: &str, times: Vec<f64>) -> Value {
    let (n, at) = (times.len(), percentile(times));
    json!({"bench": "pod-propagation", "name": name, "unit": "ms", "n": n, "p50": at(50), "p99": at(99), "max": at(100)})
}
