//! The memory of the operator with many configs, and of a sidecar over many updates.

use std::fs::File;

use anyhow::{Context, Result, ensure};
use futures::TryStreamExt;
use jiff::Timestamp;
use kube::{
    Api, ResourceExt,
    api::{ListParams, PostParams},
};
use quorate_crds::{
    DistributedConfig,
    head::{Bundle, BundleFile, Head},
};
use quorate_harness::{
    process::Process,
    programs::{http_get, path_of},
    wait::wait_for,
};
use rustix::fs::{Advice, fadvise};
use serde_json::{Value, json};

use crate::{
    BenchEnv,
    objects::{config, payload},
    propagation::Mirrored,
    results::rounded,
    settings,
    timed::timed,
    volume,
};

const CONFIGS: usize = 1_000;

pub async fn measure(env: &BenchEnv) -> Result<Vec<Value>> {
    eprintln!("  memory: {CONFIGS} configs");
    let configs: Api<DistributedConfig> = Api::default_namespaced(env.client.clone());
    futures::stream::iter((0..CONFIGS).map(anyhow::Ok))
        .try_for_each_concurrent(8, |number| {
            let configs = configs.clone();
            async move {
                configs
                    .create(
                        &PostParams::default(),
                        &config(&format!("many-{number}"), number)?,
                    )
                    .await?;
                Ok(())
            }
        })
        .await?;
    wait_for("all of them to be published", || async {
        let all = configs
            .list(&ListParams::default())
            .await
            .map_err(|error| error.to_string())?;
        let done = all
            .items
            .iter()
            .filter(|c| c.status.as_ref().is_some_and(|s| s.revision.is_some()))
            .count();
        if done == CONFIGS {
            Ok(())
        } else {
            Err(format!("{done} of {CONFIGS}"))
        }
    })
    .await?;
    Ok(vec![row("operator-1000", &env.operator.process)?])
}

/// Measures a sidecar whose local API is in use: early, after many updates, and after the largest
/// head. This writes the heads by itself, which is faster than through the operator.
pub async fn sidecar(env: &BenchEnv) -> Result<Vec<Value>> {
    let (owner, put) = (config("alone", 0)?, PostParams::default());
    let head = |revision: usize, text: &str| {
        let file = BundleFile {
            mode: 0o444,
            secret: false,
            bytes: text.into(),
        };
        let bundle = Bundle {
            salt: None,
            files: [("value.json".to_owned(), file)].into(),
            provenance: Vec::new(),
        };
        anyhow::Ok(
            Head::next(None, revision.try_into()?, bundle, Timestamp::now()).to_head_secret(&owner),
        )
    };
    let secrets = Api::default_namespaced(env.client.clone());
    let name = secrets.create(&put, &head(1, "{}")?).await?.name_any();
    let volume = volume(&env.cluster)?;
    evict_sidecar()?;
    let mut mirrored = Mirrored::start(env, volume.path(), "alone", &["--api=127.0.0.1:0"]).await?;
    let address = mirrored.sidecar.api_address().await?;
    let updates = settings::number("UPDATES", 10_000)?;
    eprintln!("  memory: {updates} updates of a sidecar");
    let (mut rows, mut revision) = (Vec::new(), 1);
    for (stage, count, payloads) in [
        ("api", 20, 1),
        (&*format!("{updates}-updates"), updates, 1),
        ("1-mib", 3, 255),
    ] {
        for _ in 0..count {
            revision += 1;
            let text = payload(revision).repeat(payloads);
            timed(
                secrets.replace(&name, &put, &head(revision, &text)?),
                mirrored.seen(&text),
            )
            .await?;
            let (code, _) = http_get(&address, "/v1/configs/alone/files/value.json").await?;
            ensure!(code == 200, "the local API answers {code}");
        }
        rows.push(row(&format!("sidecar-{stage}"), &mirrored.sidecar.process)?);
    }
    Ok(rows)
}

/// Removes the sidecar's program from the page cache. The linker leaves it there in pieces of up to
/// 2 MiB, each of which is resident as a whole.
pub fn evict_sidecar() -> Result<()> {
    let program = File::open(path_of("quorate-sidecar")?)?;
    program.sync_all()?;
    Ok(fadvise(&program, 0, None, Advice::DontNeed)?)
}

/// Returns the memory of a process. What is resident and not anonymous is backed by files.
pub fn row(name: &str, process: &Process) -> Result<Value> {
    let mib = |figure: Option<f64>| figure.map(rounded).context("no memory figure");
    Ok(json!({
        "bench": "memory", "name": name, "unit": "MiB", "value": mib(process.resident_mib())?,
        "anonymous": mib(process.anonymous_mib())?, "peak": mib(process.peak_mib())?,
    }))
}
