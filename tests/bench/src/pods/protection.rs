//! What protection costs: the start of a pod beside a plain one, the time from the evidence of a
//! bad change until it is taken back, and the operator's memory and calls for idle workloads.

use std::{fs, time::SystemTime};

use anyhow::{Context, Result};
use quorate_crds::names::{PROTECT, ROLLOUT, STAMP};
use quorate_harness::{
    Cluster,
    installation::{SYSTEM, pod},
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{BenchEnv, memory::field};
use crate::{
    results::{percentile, rounded},
    scale::{at_rest, float},
    settings,
};

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Leaves a file for each start. With a bad mode it fails, which is evidence the second time.
const APPLICATION: &str = "[ -e /out/started ] && touch /out/again; touch /out/started; \
                           case $mode in bad*) exit 1;; esac; exec sleep 86400";

pub async fn measure(env: &BenchEnv) -> Result<Vec<Value>> {
    let mut rows = Box::pin(times(env, 9)).await?;
    let idle = Box::pin(idle(env, settings::number("SIZES", 1_000)?)).await?;
    println!("{idle}");
    rows.push(idle);
    Ok(rows)
}

/// Measures the starts of pods, and the rollbacks.
pub async fn times(env: &BenchEnv, samples: usize) -> Result<Vec<Value>> {
    let (cluster, samples) = (&env.cluster, settings::number("SAMPLES", samples)?);
    let mut starts = [("plain", Vec::new()), ("protected", Vec::new())];
    for (name, _) in &starts {
        create(cluster, &deployment(name, *name == "protected"))?;
    }
    for _ in 0..samples {
        // In turns, so that noise affects both equally.
        for (name, times) in &mut starts {
            let asked = SystemTime::now();
            scale(cluster, name, 1)?;
            times.push(milliseconds(asked, written(env, name, "started").await?));
            scale(cluster, name, 0)?;
            until_pods(cluster, name, 0).await?;
        }
    }
    let mut rows = Vec::from(starts.map(|(name, times)| row("protected-start", name, times)));
    scale(cluster, "protected", 1)?;
    // Only content that a pod has worked with is restored.
    let head = ("secret", "default", "deployment-protected.quorate");
    let has_proof = |head: &Value| {
        let state = head["metadata"]["annotations"][ROLLOUT].as_str();
        state.is_some_and(|state| state.contains(r#""proven":"#))
    };
    cluster.until(head, "a proof", has_proof).await?;
    let mut reverts = Vec::new();
    for sample in 0..samples {
        reverts.push(Box::pin(revert(env, sample)).await?);
    }
    rows.push(row("protected-revert", "quorate", reverts));
    for row in &rows {
        println!("{row}");
    }
    Ok(rows)
}

fn row(bench: &str, name: &str, times: Vec<f64>) -> Value {
    let (n, at) = (times.len(), percentile(times));
    json!({"bench": bench, "name": name, "unit": "ms", "n": n, "p50": at(50), "max": at(100)})
}

fn deployment(name: &str, is_protected: bool) -> Value {
    let labels = json!({"app": name});
    let mut spec = pod(&Value::Null)["spec"].take();
    spec["volumes"] = json!([{"name": "out", "emptyDir": {}}]);
    let container = &mut spec["containers"][0];
    container["command"] = json!(["sh", "-c", APPLICATION]);
    container["envFrom"] = json!([{"configMapRef": {"name": name}}]);
    container["volumeMounts"] = json!([{"name": "out", "mountPath": "/out"}]);
    json!({
        "metadata": {"name": name, "annotations": {PROTECT: is_protected.to_string()}},
        "spec": {"replicas": 0, "selector": {"matchLabels": labels},
                 "template": {"metadata": {"labels": labels}, "spec": spec}},
    })
}

/// Creates a Deployment and its ConfigMap.
fn create(cluster: &Cluster, deployment: &Value) -> Result<()> {
    let metadata = json!({"name": deployment["metadata"]["name"]});
    let source = json!({"metadata": metadata, "data": {"mode": "good"}});
    cluster.create(CONFIG_MAPS, &source.to_string())?;
    cluster.create(DEPLOYMENTS, &deployment.to_string())?;
    Ok(())
}

fn scale(cluster: &Cluster, name: &str, replicas: usize) -> Result<()> {
    let patch = json!({"spec": {"replicas": replicas}});
    cluster.merge(&format!("{DEPLOYMENTS}/{name}"), &patch)?;
    Ok(())
}

fn pods_of(cluster: &Cluster, name: &str) -> Result<Vec<Value>, String> {
    let path = format!("/api/v1/namespaces/default/pods?labelSelector=app%3D{name}");
    let text = cluster.read(&path).map_err(|error| error.to_string())?;
    let mut list: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    serde_json::from_value(list["items"].take()).map_err(|error| error.to_string())
}

async fn until_pods(cluster: &Cluster, name: &str, count: usize) -> Result<Vec<Value>> {
    wait_for(&format!("{count} pods of {name}"), || async {
        let pods = pods_of(cluster, name)?;
        let found = format!("there are {}", pods.len());
        (pods.len() == count).then_some(pods).ok_or(found)
    })
    .await
}

/// Waits until a pod of the Deployment has written a file, and returns when it did.
async fn written(env: &BenchEnv, name: &str, file: &str) -> Result<SystemTime> {
    let node = env.node()?;
    wait_for(&format!("the file {file} of {name}"), || async {
        let time = |pod: &Value| {
            let folder = node.volume(pod["metadata"]["uid"].as_str()?, "empty-dir", "out");
            fs::metadata(folder.join(file)).ok()?.modified().ok()
        };
        let first = pods_of(&env.cluster, name)?.iter().find_map(time);
        first.ok_or_else(|| "it is not written".to_owned())
    })
    .await
}

fn milliseconds(from: SystemTime, until: SystemTime) -> f64 {
    until.duration_since(from).unwrap_or_default().as_secs_f64() * 1e3
}

/// The time from the second crash of a new pod until the Deployment has its old template.
async fn revert(env: &BenchEnv, sample: usize) -> Result<f64> {
    let cluster = &env.cluster;
    let set_mode = |mode: &str| {
        let patch = json!({"data": {"mode": mode}});
        cluster.merge(&format!("{CONFIG_MAPS}/protected"), &patch)
    };
    set_mode("good")?;
    let config = ("dcfg", "default", "deployment-protected");
    let is_settled = |config: &Value| config["status"]["phase"] == "Published";
    until_pods(cluster, "protected", 1).await?;
    cluster.until(config, "good content", is_settled).await?;

    let workload = ("deployment", "default", "protected");
    let stamp = |of: &Value| of["spec"]["template"]["metadata"]["annotations"][STAMP].clone();
    let good = stamp(&cluster.get("deployment", "default", "protected"));
    set_mode(&format!("bad {sample}"))?;
    let is_new = |workload: &Value| stamp(workload) != good;
    cluster.until(workload, "the change", is_new).await?;
    let reverted = async {
        let is_back = |workload: &Value| !is_new(workload);
        cluster.until(workload, "the old template", is_back).await?;
        Ok(SystemTime::now())
    };
    let (evidence, reverted) = tokio::try_join!(written(env, "protected", "again"), reverted)?;
    Ok(milliseconds(evidence, reverted))
}

/// What further workloads of one pod each add. No node could run them, so they are reported ready.
async fn idle(env: &BenchEnv, size: usize) -> Result<Value> {
    let (cluster, before) = (&env.cluster, operators_kib(env)?);
    for number in 0..size {
        let name = format!("idle-{number}");
        let mut workload = deployment(&name, true);
        workload["spec"]["replicas"] = json!(1);
        workload["spec"]["template"]["spec"]["schedulerName"] = json!("none");
        create(cluster, &workload)?;
        let now = format!("{:.0}", jiff::Timestamp::now());
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": now});
        for pod in until_pods(cluster, &name, 1).await? {
            let pod = pod["metadata"]["name"].as_str().unwrap_or_default();
            let path = format!("/api/v1/namespaces/default/pods/{pod}/status");
            let status = json!({"phase": "Running", "conditions": [ready]});
            cluster.merge(&path, &json!({"status": status}))?;
        }
        let (config, is_published) = (format!("deployment-{name}"), |config: &Value| {
            config["status"]["phase"] == "Published"
        });
        let config = ("dcfg", "default", config.as_str());
        cluster.until(config, "its config", is_published).await?;
    }
    // A pod that has just become ready is looked at for a minute.
    let rest = settings::number("REST", 300)?;
    at_rest(cluster, size, rest.min(70)).await?;
    let calls = at_rest(cluster, size, rest).await?;
    let growth = operators_kib(env)?.into_iter().zip(before);
    let most = growth.fold(0.0, |most, (now, before)| f64::max(most, now - before));
    Ok(json!({
        "bench": format!("protected-idle-{size}"), "name": "quorate", "unit": "KB",
        "value": rounded(most * 1.024 / float(size)), "each_minute_at_rest": calls,
    }))
}

/// The anonymous memory of each operator.
fn operators_kib(env: &BenchEnv) -> Result<Vec<f64>> {
    let pods = env.cluster.list("pod", SYSTEM)?;
    let containers = pods
        .iter()
        .map(|pod| &pod["status"]["containerStatuses"][0]);
    let running = containers.filter(|container| container["ready"] == true);
    running
        .filter_map(|container| container["containerID"].as_str())
        .map(|id| field(&env.node()?.process(id)?, "RssAnon:").context("no RssAnon"))
        .collect()
}
