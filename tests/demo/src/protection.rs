//! One annotation protects a Deployment.
//!
//! The demo's control plane has neither controllers nor a node. So the demo creates the ReplicaSets
//! and pods, which pass the operator's real webhook, and runs each container's command here.

use std::{collections::BTreeMap, process::Stdio};

use anyhow::{Context, Result, ensure};
use k8s_openapi::jiff::Timestamp;
use quorate_crds::names::{ROLLOUT, STAMP};
use quorate_harness::{Cluster, ports, test_env::condition};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    time::Instant,
};

use crate::{NAMESPACE, api, pods, progress::waiting_for};

const CONFIG: (&str, &str, &str) = ("dcfg", NAMESPACE, "deployment-worker");
const DEPLOYMENT: (&str, &str, &str) = ("deployment", NAMESPACE, "worker");

fn core(resource: &str) -> String {
    format!("/api/v1/namespaces/{NAMESPACE}/{resource}")
}

/// Registers the webhook for pods, as the chart does. Returns the operator's arguments.
pub fn register(cluster: &Cluster) -> Result<Vec<String>> {
    let (port, metadata) = (ports::reserve(1)?[0], json!({"name": "webhook"}));
    let local = json!({"type": "ExternalName", "externalName": "127.0.0.1"});
    cluster.create(
        &core("services"),
        &json!({"metadata": metadata, "spec": local}).to_string(),
    )?;
    cluster.create(&core("secrets"), &json!({"metadata": metadata}).to_string())?;
    let webhook = json!({
        "name": "pod-protection.quorate.io", "admissionReviewVersions": ["v1"],
        "sideEffects": "NoneOnDryRun", "failurePolicy": "Ignore",
        "clientConfig": {"service": {"namespace": NAMESPACE, "name": "webhook", "port": port, "path": "/protect-pod"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]}],
    });
    let path = "/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations";
    cluster.create(
        path,
        &json!({"metadata": metadata, "webhooks": [webhook]}).to_string(),
    )?;
    Ok(vec![
        "--protect-workloads".to_owned(),
        "--workload-kinds=Deployment".to_owned(),
        format!("--webhook={NAMESPACE}/webhook"),
        format!("--webhook-listen=127.0.0.1:{port}"),
    ])
}

pub async fn play(cluster: &Cluster) -> Result<()> {
    let old = waiting_for(
        "the first pod to count as working",
        Box::pin(protect(cluster)),
    )
    .await?;
    take_a_change_back(cluster, &old).await?;
    halt_a_release(cluster).await
}

/// Returns the ReplicaSet whose pod works.
async fn protect(cluster: &Cluster) -> Result<Value> {
    println!("\n9. kubectl apply -f docs/examples/protect.yaml: one annotation, and no sidecar");
    println!("   (the demo plays Kubernetes' controllers and the node)");
    let client = cluster.client().await?;
    pods::admit(&client).await?;
    for object in api::objects("docs/examples/protect.yaml")? {
        api::apply(&client, &object).await?;
    }
    let old = next_version(cluster, "old", &Value::Null).await?;
    run_pod(cluster, &old, "worker-old-1").await?;
    // The operator looks at the pods when their workload counts another ready one.
    cluster.merge(
        &format!("/apis/apps/v1/namespaces/{NAMESPACE}/deployments/worker/status"),
        &json!({"status": {"replicas": 1, "readyReplicas": 1}}),
    )?;
    let head = ("secret", NAMESPACE, "deployment-worker.quorate");
    cluster
        .until(head, "the first content to work", |head| {
            let state = head["metadata"]["annotations"][ROLLOUT].as_str();
            state.is_some_and(|state| state.contains(r#""proven":"#))
        })
        .await?;
    Ok(old)
}

async fn take_a_change_back(cluster: &Cluster, old: &Value) -> Result<()> {
    println!(
        "\n10. ConfigMap worker: THREADS=four. A bad change is tried by one pod, and rolled back"
    );
    cluster.merge(
        &core("configmaps/worker"),
        &json!({"data": {"THREADS": "four"}}),
    )?;
    let new = Box::pin(next_version(cluster, "new", stamp(old)));
    let new = waiting_for("further edits, which would join this change", new).await?;
    let start = Instant::now();
    ensure!(
        !run_pod(cluster, &new, "worker-new-1").await?,
        "the bad change works"
    );
    let is_taken_back = |config: &Value| config["status"]["phase"] == "RolledBack";
    let rollback = Box::pin(cluster.until(CONFIG, "the rollback", is_taken_back));
    let config = waiting_for("the verdict", rollback).await?;
    cluster
        .until(DEPLOYMENT, "the old template", |workload| {
            stamp(workload) == stamp(old)
        })
        .await?;
    let message = condition(&config, "Ready")["message"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    println!(
        "   {:.1} s: {}",
        start.elapsed().as_secs_f64(),
        first_sentence(&message)
    );
    println!("   The ConfigMap is still wrong, but the next pod starts:");
    ensure!(
        run_pod(cluster, old, "worker-old-2").await?,
        "the old template has lost its content"
    );
    cluster.kubectl(&["-n", NAMESPACE, "delete", "pod", "worker-new-1"])?;
    cluster.merge(
        &core("configmaps/worker"),
        &json!({"data": {"THREADS": "4"}}),
    )?;
    let is_corrected = |config: &Value| config["status"]["phase"] != "RolledBack";
    cluster
        .until(CONFIG, "the correction", is_corrected)
        .await?;
    Ok(())
}

async fn halt_a_release(cluster: &Cluster) -> Result<()> {
    println!(
        "\n11. quorate.io/protect=releases, then kubectl set env THREADS=0. A bad release is halted"
    );
    let kubectl = |line: &str| {
        let arguments = ["-n", NAMESPACE].into_iter().chain(line.split(' '));
        cluster.kubectl(&arguments.collect::<Vec<_>>())
    };
    kubectl(
        "annotate deployment/worker --overwrite quorate.io/protect=releases quorate.io/bake-time=3s",
    )?;
    let guards_releases = |config: &Value| config["spec"]["workload"]["releases"] == true;
    cluster
        .until(CONFIG, "its setting", guards_releases)
        .await?;
    let start = Instant::now();
    kubectl("set env deployment/worker THREADS=0")?;
    let release = next_version(cluster, "release", &Value::Null).await?;
    ensure!(
        !run_pod(cluster, &release, "worker-release-1").await?,
        "the bad release works"
    );
    let has_failed = |workload: &Value| {
        condition(workload, "Progressing")["reason"] == "ProgressDeadlineExceeded"
    };
    let verdict = Box::pin(cluster.until(DEPLOYMENT, "the verdict", has_failed));
    let workload = waiting_for("the bake time, in which the pod could recover", verdict).await?;
    let message = &condition(&workload, "Progressing")["message"];
    println!(
        "   {:.1} s: {}",
        start.elapsed().as_secs_f64(),
        first_sentence(message.as_str().unwrap_or_default())
    );
    println!(
        "   The old pods stay, and the Deployment says ProgressDeadlineExceeded, at which Helm, \
         Argo CD and Flux fail"
    );
    Ok(())
}

/// A verdict without its advice.
fn first_sentence(message: &str) -> &str {
    message.split(". ").next().unwrap_or_default()
}

fn stamp(object: &Value) -> &Value {
    &object["spec"]["template"]["metadata"]["annotations"][STAMP]
}

fn owner(kind: &str, object: &Value) -> Value {
    let metadata = &object["metadata"];
    json!([{"apiVersion": "apps/v1", "kind": kind, "name": metadata["name"], "uid": metadata["uid"], "controller": true}])
}

/// Waits until the operator has changed the stamp, and creates the template's ReplicaSet.
async fn next_version(cluster: &Cluster, name: &str, before: &Value) -> Result<Value> {
    let is_new = |workload: &Value| stamp(workload).is_string() && stamp(workload) != before;
    let workload = cluster.until(DEPLOYMENT, "a new stamp", is_new).await?;
    let spec = &workload["spec"];
    let metadata = json!({"name": format!("worker-{name}"), "labels": {"app": "worker"}, "ownerReferences": owner("Deployment", &workload)});
    let set = json!({"metadata": metadata, "spec": {"selector": spec["selector"], "template": spec["template"]}});
    cluster.create(
        &format!("/apis/apps/v1/namespaces/{NAMESPACE}/replicasets"),
        &set.to_string(),
    )
}

/// Creates a pod, runs its command with its variables, and reports that as a kubelet does. Returns
/// whether it has started.
async fn run_pod(cluster: &Cluster, version: &Value, name: &str) -> Result<bool> {
    let mut pod = version["spec"]["template"].clone();
    (pod["metadata"]["name"], pod["metadata"]["ownerReferences"]) =
        (name.into(), owner("ReplicaSet", version));
    let pod = cluster.create(&core("pods"), &pod.to_string())?;
    let container = &pod["spec"]["containers"][0];
    let source = container["envFrom"][0]["configMapRef"]["name"]
        .as_str()
        .context("no variables")?;
    let variables: BTreeMap<String, String> =
        serde_json::from_value(cluster.get("configmap", NAMESPACE, source)["data"].take())?;
    let command: Vec<String> = serde_json::from_value(container["command"].clone())?;
    let own_variables = (container["env"].as_array().into_iter().flatten())
        .filter_map(|variable| variable["name"].as_str().zip(variable["value"].as_str()));
    let mut process = Command::new(&command[0]);
    process
        .args(&command[1..])
        .envs(variables)
        .envs(own_variables)
        .stdout(Stdio::piped())
        .stderr(Stdio::null());
    let mut process = process.kill_on_drop(true).spawn()?;
    let line = BufReader::new(process.stdout.take().context("no output")?)
        .lines()
        .next_line()
        .await?;
    println!(
        "   {name} reads ConfigMap {source}: {}",
        line.as_deref().unwrap_or("it crashes")
    );

    let (now, is_ready) = (format!("{:.0}", Timestamp::now()), line.is_some());
    let mut state = json!({"name": "app", "image": container["image"], "imageID": "", "ready": is_ready,
        "restartCount": 0, "state": {"running": {"startedAt": now}}});
    if !is_ready {
        (state["restartCount"], state["state"]) =
            (1.into(), json!({"waiting": {"reason": "CrashLoopBackOff"}}));
        let code = process.wait().await?.code();
        state["lastState"] =
            json!({"terminated": {"exitCode": code, "startedAt": now, "finishedAt": now}});
    }
    let ready = json!({"type": "Ready", "status": if is_ready { "True" } else { "False" }, "lastTransitionTime": now});
    let status = json!({"phase": "Running", "conditions": [ready], "containerStatuses": [state]});
    cluster.merge(
        &core(&format!("pods/{name}/status")),
        &json!({"status": status}),
    )?;
    Ok(is_ready)
}
