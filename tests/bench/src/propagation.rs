//! The latency from apply to file, beside minimal programs and a plain mirror, and the sidecar's
//! memory afterwards.

use std::{
    fmt::Debug,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use futures::{StreamExt, TryStreamExt};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{PostParams, WatchEvent, WatchParams},
    runtime::{WatchStreamExt, watcher},
};
use quorate_crds::DistributedConfig;
use quorate_harness::{files::changes, process::Process, programs, wait::wait_for};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use crate::{
    BenchEnv, memory,
    objects::{config, map, named, next, payload, secret},
    results::percentile,
    settings,
    span::Span,
    timed::{file_seen, spanned},
    volume,
};

const WARM_UP: usize = 20;
/// A pause between samples, so that the remaining work of a publication (log, event, status) does
/// not delay the next one.
const PAUSE: Duration = Duration::from_millis(25);

/// A way from a write to its effect.
struct Row {
    name: &'static str,
    milliseconds: Vec<f64>,
}

/// The ConfigMap and the Secret that are layers.
const SOURCE: &str = "source";

fn source_map(sample: usize) -> ConfigMap {
    ConfigMap {
        metadata: named(SOURCE),
        ..map(sample)
    }
}

/// A config, and a sidecar of its own.
pub struct Mirrored {
    pub sidecar: programs::Program,
    changes: mpsc::Receiver<Instant>,
    file: PathBuf,
}

impl Mirrored {
    /// Creates a config whose layer is inline, or a reference of this kind to [`SOURCE`].
    async fn create(env: &BenchEnv, volume: &Path, name: &str, kind: Option<&str>) -> Result<Self> {
        let mut new = config(name, 0)?;
        if let Some(kind) = kind {
            new.spec.layers =
                serde_json::from_value(json!([{"name": "all", kind: {"name": SOURCE}}]))?;
        }
        Api::default_namespaced(env.client.clone())
            .create(&PostParams::default(), &new)
            .await?;
        Self::start(env, volume, name, &[]).await
    }

    pub async fn start(
        env: &BenchEnv,
        volume: &Path,
        name: &str,
        arguments: &[&str],
    ) -> Result<Self> {
        let directory = format!("--directory={}", volume.display());
        let arguments = [
            &["--config", name, "--namespace=default", &directory],
            arguments,
        ]
        .concat();
        let log = env.cluster.folder().join(format!("sidecar-{name}.log"));
        let sidecar = programs::sidecar(&env.cluster.kubeconfig(0), &arguments, &log).await?;
        sidecar.ready().await?;
        Ok(Self {
            sidecar,
            changes: changes(&volume.join(name))?,
            file: volume.join(name).join("value.json"),
        })
    }

    /// Returns the time when the file got this text.
    pub async fn seen(&mut self, text: &str) -> Result<Instant> {
        file_seen(&mut self.changes, &self.file, text).await
    }
}

pub async fn measure(env: &BenchEnv) -> Result<Vec<Value>> {
    let BenchEnv {
        cluster,
        client,
        operator,
    } = env;
    let folder = cluster.folder();
    let kubeconfig = cluster.kubeconfig(0);
    let secrets: Api<Secret> = Api::default_namespaced(client.clone());
    let maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
    let configs: Api<DistributedConfig> = Api::default_namespaced(client.clone());
    for name in ["raw", "relay-in", "relay-out", SOURCE] {
        secrets
            .create(&PostParams::default(), &secret(name, 0))
            .await?;
    }
    maps.create(&PostParams::default(), &map(0)).await?;
    maps.create(&PostParams::default(), &source_map(0)).await?;

    let own = std::env::current_exe()?;
    let path = |path: &Path| path.display().to_string();
    let volume = volume(cluster)?;
    println!(
        "files in {} (quorate and plain-mirror)",
        volume.path().display()
    );
    let mirrored = volume.path().join("mirrored");
    fs::create_dir(&mirrored)?;
    let file = mirrored.join("value");
    let child = |args: Vec<String>, log: &str| Process::start(&own, &args, &[], &folder.join(log));
    let _relay = child(vec!["relay".into(), path(&kubeconfig)], "relay.log")?;
    let _mirror = child(
        vec!["mirror".into(), path(&kubeconfig), path(&file)],
        "mirror.log",
    )?;
    memory::evict_sidecar()?;
    let mut inline = Mirrored::create(env, volume.path(), "bench", None).await?;
    let mut by_map = Mirrored::create(env, volume.path(), "map", Some("configMapRef")).await?;
    let mut by_secret = Mirrored::create(env, volume.path(), "secret", Some("secretRef")).await?;
    wait_for("the mirror", || async {
        if file.exists() {
            Ok(())
        } else {
            Err("no file".to_owned())
        }
    })
    .await?;

    configs
        .create(&PostParams::default(), &suspended(config("raw", 0)?))
        .await?;
    let mut raw_config_seen = seen(&configs, "raw").await?;
    let mut raw_seen = seen(&secrets, "raw").await?;
    let mut relay_seen = seen(&secrets, "relay-out").await?;
    let mut mirror_changes = changes(&mirrored)?;

    let mut rows = [
        "quorate",
        "quorate-configmap",
        "quorate-secret",
        "raw-watch",
        "raw-watch-config",
        "relay",
        "plain-mirror",
    ]
    .map(|name| Row {
        name,
        milliseconds: Vec::new(),
    });
    let put = PostParams::default();
    let samples = settings::number("SAMPLES", 500)?;
    for sample in 1..=WARM_UP + samples {
        if sample % 100 == 0 {
            eprintln!("  propagation: {sample} of {}", WARM_UP + samples);
        }
        for row in &mut rows {
            sleep(PAUSE).await;
            let text = payload(sample);
            let whole = format!("{{\n  \"value\": \"{text}\"\n}}\n");
            let span = match row.name {
                "raw-watch" => {
                    let new = secret("raw", sample);
                    spanned(
                        secrets.replace("raw", &put, &new),
                        secret_seen(&mut raw_seen, sample),
                    )
                    .await
                }
                "raw-watch-config" => raw_config(&configs, &mut raw_config_seen, sample).await,
                "relay" => {
                    let new = secret("relay-in", sample);
                    spanned(
                        secrets.replace("relay-in", &put, &new),
                        secret_seen(&mut relay_seen, sample),
                    )
                    .await
                }
                "quorate-configmap" => {
                    spanned(
                        maps.replace(SOURCE, &put, &source_map(sample)),
                        by_map.seen(&whole),
                    )
                    .await
                }
                "quorate-secret" => {
                    spanned(
                        secrets.replace(SOURCE, &put, &secret(SOURCE, sample)),
                        by_secret.seen(&whole),
                    )
                    .await
                }
                "plain-mirror" => {
                    let new = map(sample);
                    spanned(
                        maps.replace("mirror", &put, &new),
                        file_seen(&mut mirror_changes, &file, &text),
                    )
                    .await
                }
                _ => {
                    let new = next(&configs, "bench", sample).await?;
                    // The status may have been written a moment ago.
                    sleep(PAUSE).await;
                    let seen = inline.seen(&whole);
                    spanned(configs.replace("bench", &put, &new), seen).await
                }
            }
            .with_context(|| format!("{}, sample {sample}", row.name))?;
            if sample > WARM_UP {
                row.milliseconds.push(span.keep("propagation", row.name)?);
            }
        }
    }
    let means = [
        mean(&operator.address, "quorate_operator_propagation_seconds").await?,
        mean(
            &inline.sidecar.address,
            "quorate_sidecar_propagation_seconds",
        )
        .await?,
    ];
    println!(
        "\nof which, on average: {:.1} ms in the operator (event to head written),",
        means[0]
    );
    println!(
        "{:.1} ms from the decision to the file (the head's write and event, and the sidecar)",
        means[1]
    );
    let sidecar = memory::row("sidecar", &inline.sidecar.process)?;
    Ok(rows.into_iter().map(result).chain([sidecar]).collect())
}

/// Returns the mean of a program's histogram, in milliseconds.
async fn mean(address: &str, metric: &str) -> Result<f64> {
    let (_, text) = programs::http_get(address, "/metrics").await?;
    let value = |suffix: &str| -> Option<f64> {
        let line = text
            .lines()
            .find(|line| line.starts_with(&format!("{metric}_{suffix}")))?;
        line.split_whitespace().nth(1)?.parse().ok()
    };
    let mean = value("sum")
        .zip(value("count"))
        .map(|(sum, count)| sum / count * 1e3);
    mean.with_context(|| format!("no {metric} in {address}/metrics"))
}

fn suspended(mut config: DistributedConfig) -> DistributedConfig {
    config.spec.suspend = true;
    config
}

/// Measures the first hop alone. The API server takes longer for a config than for a Secret, since
/// it checks the schema and the rules.
async fn raw_config(
    configs: &Api<DistributedConfig>,
    seen: &mut mpsc::Receiver<(Instant, DistributedConfig)>,
    sample: usize,
) -> Result<Span> {
    let mut new = suspended(config("raw", sample)?);
    new.metadata = configs.get("raw").await?.metadata;
    sleep(PAUSE).await;
    let arrived = async {
        loop {
            let (at, config) = seen.recv().await.context("the watch ended")?;
            if config.metadata.generation > new.metadata.generation {
                return Ok(at);
            }
        }
    };
    spanned(
        configs.replace("raw", &PostParams::default(), &new),
        arrived,
    )
    .await
}

async fn secret_seen(
    seen: &mut mpsc::Receiver<(Instant, Secret)>,
    sample: usize,
) -> Result<Instant> {
    loop {
        let (at, secret) = seen.recv().await.context("the watch ended")?;
        if secret
            .data
            .as_ref()
            .and_then(|data| data.get("value"))
            .is_some_and(|v| v.0 == payload(sample).as_bytes())
        {
            return Ok(at);
        }
    }
}

/// Watches one object.
async fn seen<K>(api: &Api<K>, name: &str) -> Result<mpsc::Receiver<(Instant, K)>>
where
    K: Resource + Clone + DeserializeOwned + Debug + Send + 'static,
{
    let version = api.get(name).await?.resource_version().unwrap_or_default();
    let params = WatchParams::default().fields(&format!("metadata.name={name}"));
    let mut events = api.watch(&params, &version).await?.boxed();
    let (sender, receiver) = mpsc::channel(16);
    tokio::spawn(async move {
        while let Some(Ok(event)) = events.next().await {
            if let WatchEvent::Modified(object) = event
                && sender.send((Instant::now(), object)).await.is_err()
            {
                return;
            }
        }
    });
    Ok(receiver)
}

/// A minimal operator: watches `relay-in` and writes `relay-out`.
pub async fn relay(client: &Client) -> Result<()> {
    let secrets: Api<Secret> = Api::default_namespaced(client.clone());
    let mut seen = seen(&secrets, "relay-in").await?;
    let mut out = secrets.get("relay-out").await?;
    while let Some((_, secret)) = seen.recv().await {
        out.data = secret.data;
        out = secrets
            .replace("relay-out", &PostParams::default(), &out)
            .await?;
    }
    Ok(())
}

/// A plain mirror: kube-rs's watcher, and one file.
pub async fn mirror(client: Client, file: &Path) -> Result<()> {
    let maps: Api<ConfigMap> = Api::default_namespaced(client);
    let config = watcher::Config::default().fields("metadata.name=mirror");
    let mut maps = std::pin::pin!(watcher(maps, config).default_backoff().applied_objects());
    while let Some(map) = maps.try_next().await? {
        if let Some(text) = map.data.as_ref().and_then(|data| data.get("value")) {
            fs::write(file, text)?;
        }
    }
    Ok(())
}

fn result(row: Row) -> Value {
    let (n, at) = (row.milliseconds.len(), percentile(row.milliseconds));
    json!({"bench": "propagation", "name": row.name, "unit": "ms", "n": n, "p50": at(50), "p99": at(99)})
}
