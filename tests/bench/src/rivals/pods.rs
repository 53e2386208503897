//! The rivals that need a node: Reloader, and kubelet's own ConfigMap volume.

use std::{fs, path::Path, time::Duration};

use anyhow::{Context, Result, ensure};
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ConfigMap, Pod},
};
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams},
    runtime::wait::await_condition,
};
use quorate_crds::DistributedConfig;
use quorate_harness::{
    Cluster,
    cluster::Options,
    files::changes,
    installation::{self, pod},
    wait::wait_for,
};
use serde_json::{Value, from_value, json};
use tokio::time::{Instant, timeout};

use super::{Rivals, latency_row, samples, start};
use crate::{
    objects::{config, map},
    timed::timed,
};

const REPLICAS: i32 = 3;
/// kubelet syncs a pod several times when it starts, and then every 60 to 90 s.
const SHORTEST_PERIOD: usize = 30;

pub(super) async fn measure(rivals: &Rivals) -> Result<Vec<Value>> {
    let (reloader, kubelet) = (rivals.0.get("reloader"), rivals.0.get("kubelet"));
    if reloader.or(kubelet).is_none() {
        return Ok(Vec::new());
    }
    eprintln!("Starting a node, with Quorate by Helm");
    let cluster = installation::on(Options {
        node: true,
        fsync: true,
        ..Options::default()
    })
    .await?;
    let (restarts, volume) = tokio::join!(
        async { Some(Box::pin(restarts(&cluster, reloader?)).await) },
        async { Some(kubelet.map(|_| Box::pin(volume(&cluster)))?.await) },
    );
    Ok(restarts
        .transpose()?
        .into_iter()
        .flatten()
        .chain(volume.transpose()?)
        .collect())
}

/// Changes a ConfigMap each second for one period of kubelet. A change has arrived when the file
/// has it or a later one. A single change would measure only its place in the period.
pub async fn volume(cluster: &Cluster) -> Result<Value> {
    let (client, params) = (cluster.client().await?, PostParams::default());
    let maps = Api::default_namespaced(client.clone());
    maps.create(&params, &map(0)).await?;
    let mut plain = pod(&json!({"name": "plain"}));
    plain["spec"]["volumes"] = json!([{"name": "files", "configMap": {"name": "mirror"}}]);
    plain["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "files", "mountPath": "/files"}]);
    let plain: Pod = Api::default_namespaced(client.clone())
        .create(&params, &from_value(plain)?)
        .await?;
    let node = cluster.node.as_ref().context("no node")?;
    let folder = node.volume(&plain.uid().unwrap_or_default(), "configmap", "files");
    let mut changes = wait_for("the volume", || async {
        changes(&folder).map_err(|error| error.to_string())
    })
    .await?;
    let (mut written, mut arrived) = (Vec::new(), 0);
    loop {
        ensure!(
            written.len() < 10 * SHORTEST_PERIOD,
            "kubelet does not update the volume"
        );
        written.push(Instant::now());
        maps.replace("mirror", &params, &map(written.len())).await?;
        let Ok(Some(at)) = timeout(Duration::from_secs(1), changes.recv()).await else {
            continue;
        };
        let newest: usize = fs::read_to_string(folder.join("..data/value"))?
            .trim_end_matches('x')
            .parse()?;
        if newest >= arrived + SHORTEST_PERIOD {
            let times = written[arrived..newest]
                .iter()
                .map(|start| (at - *start).as_secs_f64() * 1e3);
            let guarantees = "All files switch at once; no further program";
            let mut row = latency_row("files", "kubelet", guarantees, times.collect());
            row["version"] = client.apiserver_version().await?.git_version.into();
            return Ok(row);
        }
        arrived = newest;
    }
}

/// Quorate and Reloader restart one Deployment in turns, each for a ConfigMap of its `envFrom`.
async fn restarts(cluster: &Cluster, folder: &Path) -> Result<[Value; 2]> {
    let (client, params) = (cluster.client().await?, PostParams::default());
    let configs: Api<DistributedConfig> = Api::default_namespaced(client.clone());
    let maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
    let deployments: Api<Deployment> = Api::default_namespaced(client.clone());
    let pods: Api<Pod> = Api::default_namespaced(client);
    let mut web = config("web", 0)?;
    web.spec.files = from_value(json!([{"path": "a.env"}]))?;
    web.spec.outputs =
        from_value(json!([{"kind": "ConfigMap", "name": "output", "variablesFrom": "a.env"}]))?;
    // Reloader does not wait for further changes either.
    web.spec.restart = from_value(json!({"settleTime": "0s"}))?;
    configs.create(&params, &web).await?;
    maps.create(
        &params,
        &from_value(json!({"metadata": {"name": "reloaded"}}))?,
    )
    .await?;
    cluster
        .until(("dcfg", "default", "web"), "the output", |web| {
            web["status"]["outputs"][0]["revision"] == 1
        })
        .await?;
    let reloader = start(
        cluster,
        &folder.join("reloader"),
        &[],
        &[("KUBERNETES_NAMESPACE", "default")],
    )?;
    timed(
        deployments.create(&params, &deployment()?),
        replaced(&deployments, 0),
    )
    .await?;

    let (mut own, mut other) = (Vec::new(), Vec::new());
    for sample in 0..2 * samples(5) {
        wait_for("old pods to end", || async {
            let all = pods
                .list(&ListParams::default())
                .await
                .map_err(|error| error.to_string())?;
            let ending = all
                .iter()
                .find(|pod| pod.metadata.deletion_timestamp.is_some());
            ending.map_or(Ok(()), |pod| Err(pod.name_any()))
        })
        .await?;
        let before = deployments.get("web").await?.metadata.generation;
        let done = replaced(&deployments, before.unwrap_or_default());
        let (params, values) = (
            PatchParams::default(),
            json!({"sample": sample.to_string()}),
        );
        if sample % 2 == 0 {
            let patch =
                Patch::Merge(json!({"spec": {"layers": [{"name": "all", "inline": values}]}}));
            own.push(timed(configs.patch("web", &params, &patch), done).await?);
        } else {
            let patch = Patch::Merge(json!({"data": values}));
            other.push(
                timed(maps.patch("reloaded", &params, &patch), done)
                    .await
                    .with_context(|| reloader.output())?,
            );
        }
    }
    Ok([
        latency_row(
            "restart",
            "quorate",
            "Records the restart first; limits restarts at a time; rolls a failure back",
            own,
        ),
        latency_row(
            "restart",
            "reloader",
            "Restarts all workloads at once; no rollback",
            other,
        ),
    ])
}

fn deployment() -> Result<Deployment> {
    let mut template = pod(&json!({"labels": {"app": "web"}}));
    let sources = ["output", "reloaded"].map(|name| json!({"configMapRef": {"name": name}}));
    template["spec"]["containers"][0]["envFrom"] = json!(sources);
    Ok(from_value(json!({
        "metadata": {"name": "web", "annotations": {
            "quorate.io/restart-on": "web", "configmap.reloader.stakater.com/reload": "reloaded"}},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}}, "template": template},
    }))?)
}

/// Returns when all pods are available with a template that is newer than this generation.
async fn replaced(api: &Api<Deployment>, generation: i64) -> Result<Instant> {
    let is_replaced = |found: Option<&Deployment>| {
        found
            .and_then(|found| found.status.as_ref())
            .is_some_and(|status| {
                status.observed_generation > Some(generation)
                    && [
                        status.replicas,
                        status.updated_replicas,
                        status.available_replicas,
                    ] == [Some(REPLICAS); 3]
            })
    };
    Box::pin(await_condition(api.clone(), "web", is_replaced)).await?;
    Ok(Instant::now())
}
