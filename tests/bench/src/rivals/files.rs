//! The time from a write to the changed file, and the memory of the program that writes the file.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client, Config, ResourceExt, api::PostParams};
use quorate_crds::DistributedConfig;
use quorate_harness::{files::changes, ports, process::Process, programs, wait::wait_for};
use serde_json::{Value, json};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

use super::{Rivals, latency_row, samples, start, text};
use crate::{
    BenchEnv,
    memory::evict_sidecar,
    objects::{config, map, next, payload},
    results::rounded,
    timed::{file_seen, timed},
    volume,
};

/// The rivals that deliver files.
pub const RIVALS: [&str; 3] = ["k8s-sidecar", "consul-template", "kubelet"];
const WARM_UP: usize = 5;
/// The pauses of one round. consul-template delays changes that are less than 120 ms apart.
const PAUSES: Duration = Duration::from_millis(150);

/// k8s-sidecar opens the file with its pod's namespace in any case.
const K8S_SIDECAR: &str =
    "import io, sidecar; sidecar.open = lambda _: io.StringIO('default'); sidecar.main()";

enum Source {
    Config(Api<DistributedConfig>),
    Map(Api<ConfigMap>),
    Consul { client: Client, _server: Process },
}

/// A program that keeps a file equal to its source.
struct Mirror {
    source: Source,
    process: Process,
    file: PathBuf,
    changes: mpsc::Receiver<Instant>,
    times: Vec<f64>,
}

pub(super) async fn measure(env: &BenchEnv, rivals: &Rivals) -> Result<Vec<Value>> {
    let (volume, mut mirrors) = (volume(&env.cluster)?, Vec::new());
    if let Some(folder) = rivals.0.get("k8s-sidecar") {
        mirrors.push(k8s_sidecar(env, folder, &volume.path().join("map")).await?);
    }
    if let Some(folder) = rivals.0.get("consul-template") {
        mirrors.push(consul_template(env, folder, &volume.path().join("consul")).await?);
    }
    mirrors.insert(0, quorate(env, &volume.path().join("quorate")).await?);
    let pause = PAUSES / u32::try_from(mirrors.len())?;
    for sample in 1..=WARM_UP + samples(80) {
        for mirror in &mut mirrors {
            sleep(pause).await;
            let time = mirror
                .update(sample)
                .await
                .with_context(|| mirror.process.output())?;
            mirror.times.extend((sample > WARM_UP).then_some(time));
        }
    }
    Ok(mirrors.into_iter().map(Mirror::row).collect())
}

impl Mirror {
    async fn new(source: Source, process: Process, file: PathBuf) -> Result<Self> {
        wait_for(&text(&file), || async {
            fs::metadata(&file).map_err(|_| process.output())
        })
        .await?;
        let changes = changes(file.parent().context("the file is in a folder")?)?;
        Ok(Self {
            source,
            process,
            file,
            changes,
            times: Vec::new(),
        })
    }

    async fn update(&mut self, sample: usize) -> Result<f64> {
        let (params, value) = (PostParams::default(), payload(sample));
        let Self { changes, file, .. } = self;
        while changes.try_recv().is_ok() {}
        match &self.source {
            Source::Config(api) => {
                let new = next(api, "bench", sample).await?;
                let whole = format!("{{\n  \"value\": \"{value}\"\n}}\n");
                timed(
                    api.replace("bench", &params, &new),
                    file_seen(changes, file, &whole),
                )
                .await
            }
            Source::Map(api) => {
                timed(
                    api.replace("mirror", &params, &labelled(sample)),
                    file_seen(changes, file, &value),
                )
                .await
            }
            Source::Consul { client, .. } => {
                timed(put(client, sample), file_seen(changes, file, &value)).await
            }
        }
    }

    fn row(self) -> Value {
        let (name, guarantees) = match self.source {
            Source::Config(_) => (
                "quorate",
                "Merges, validates and keeps revisions; all files switch at once",
            ),
            Source::Map(_) => (
                "k8s-sidecar",
                "Overwrites each file in place, so readers can see a part of it",
            ),
            Source::Consul { .. } => (
                "consul-template",
                "Each file switches by itself; needs Consul's servers",
            ),
        };
        let mut row = latency_row("files", name, guarantees, self.times);
        row["mib"] = json!(self.process.resident_mib().map(rounded));
        row
    }
}

async fn quorate(env: &BenchEnv, directory: &Path) -> Result<Mirror> {
    let api = Api::default_namespaced(env.client.clone());
    api.create(&PostParams::default(), &config("bench", 0)?)
        .await?;
    let arguments = [
        "--config=bench",
        "--namespace=default",
        "--directory",
        &text(directory),
    ];
    let log = env.cluster.folder().join("sidecar.log");
    evict_sidecar()?;
    let sidecar = programs::sidecar(&env.cluster.kubeconfig(0), &arguments, &log).await?;
    Mirror::new(
        Source::Config(api),
        sidecar.process,
        directory.join("bench/value.json"),
    )
    .await
}

async fn k8s_sidecar(env: &BenchEnv, folder: &Path, directory: &Path) -> Result<Mirror> {
    let api = Api::default_namespaced(env.client.clone());
    api.create(&PostParams::default(), &labelled(0)).await?;
    let variables = [
        ("METHOD", "WATCH"),
        ("LABEL", "bench"),
        ("FOLDER", &text(directory)),
        ("HEALTH_HOST", "127.0.0.1"),
        ("HEALTH_PORT", "0"),
        // The certificates of the tests have no key identifiers.
        ("DISABLE_X509_STRICT_VERIFICATION", "true"),
    ];
    let process = start(
        &env.cluster,
        &folder.join("conda/bin/python"),
        &["-uc", K8S_SIDECAR],
        &variables,
    )?;
    Mirror::new(Source::Map(api), process, directory.join("value")).await
}

fn labelled(sample: usize) -> ConfigMap {
    let mut map = map(sample);
    map.labels_mut().insert("bench".into(), "1".into());
    map
}

async fn consul_template(env: &BenchEnv, folder: &Path, directory: &Path) -> Result<Mirror> {
    let (cluster, ports) = (&env.cluster, ports::reserve(3)?);
    let [settings, template, data] =
        ["consul.json", "value.tpl", "consul"].map(|name| text(&cluster.folder().join(name)));
    // The mode -dev would write nothing to the disk.
    let durable = json!({"server": true, "bootstrap": true, "data_dir": data, "bind_addr": "127.0.0.1",
        "disable_update_check": true, "performance": {"raft_multiplier": 1},
        "ports": {"http": ports[0], "server": ports[1], "serf_lan": ports[2], "serf_wan": -1, "dns": -1}});
    fs::write(&settings, durable.to_string())?;
    let server = start(
        cluster,
        &folder.join("conda/bin/consul"),
        &["agent", "-config-file", &settings],
        &[],
    )?;
    let address = format!("http://127.0.0.1:{}", ports[0]);
    let client = Client::try_from(Config::new(address.parse()?))?;
    wait_for("Consul", || async {
        put(&client, 0).await.map_err(|_| server.output())
    })
    .await?;
    fs::write(&template, r#"{{ key "value" }}"#)?;
    let file = directory.join("value");
    let arguments = [
        "-consul-addr",
        &address,
        "-template",
        &format!("{template}:{}", file.display()),
    ];
    let process = start(cluster, &folder.join("consul-template"), &arguments, &[])?;
    Mirror::new(
        Source::Consul {
            client,
            _server: server,
        },
        process,
        file,
    )
    .await
}

async fn put(consul: &Client, sample: usize) -> kube::Result<String> {
    let request = http::Request::put("/v1/kv/value").body(payload(sample).into_bytes());
    consul
        .request_text(request.map_err(kube::Error::HttpError)?)
        .await
}
