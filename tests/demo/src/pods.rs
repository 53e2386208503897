//! Five pods in the API, whose sidecars run as processes on this machine.
//!
//! No node runs these pods, neither on the demo's control plane nor on a cluster of KUBECONFIG,
//! because they request a scheduler that does not exist. Only the sidecars take part in rollouts.

use std::{env, fs, path::Path};

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::{Pod, ServiceAccount};
use kube::{
    Api, Client,
    api::{Patch, PatchParams, PostParams},
};
use quorate_harness::{
    cluster::root,
    programs::{self, Program},
};
use serde_json::json;

use crate::{NAMESPACE, rollouts::CONFIG};

/// The version of the application in each pod, which is the highest format that it can read.
pub const VERSIONS: [u8; 5] = [3, 3, 2, 2, 1];

/// Returns a pod's name.
pub fn name(pod: usize) -> String {
    format!("{CONFIG}-{pod}")
}

/// Creates ready pods and starts their sidecars. Each sidecar writes to a folder named like its
/// pod.
pub async fn start(client: &Client, kubeconfig: &Path, target: &Path) -> Result<Vec<Program>> {
    admit(client).await?;
    let check = relative(&root().join("tests/demo/src/check.sh"))?;
    let reload = relative(&root().join("tests/demo/src/reload.sh"))?;
    let mut sidecars = Vec::new();
    for (pod, version) in VERSIONS.iter().enumerate() {
        let (pod, check) = (name(pod), format!("{check} {version}"));
        let uid = ready(client, &pod).await?;
        let folder = target.join(&pod);
        fs::create_dir_all(&folder)?;
        let directory = folder.display().to_string();
        let reload = format!(
            "--notify-exec={reload} {}/{CONFIG}/app.yaml",
            relative(&folder)?
        );
        let files = [
            "--config",
            CONFIG,
            "--namespace",
            NAMESPACE,
            "--directory",
            &directory,
        ];
        let whose = [
            "--pod-name",
            &pod,
            "--pod-uid",
            &uid,
            "--check-exec",
            &check,
        ];
        sidecars.push(
            programs::sidecar(
                kubeconfig,
                &[&files[..], &whose, &[&reload]].concat(),
                &folder.join("sidecar.log"),
            )
            .await?,
        );
    }
    Ok(sidecars)
}

/// Creates the service account that admission requires. There may be no controller manager to
/// create it.
pub async fn admit(client: &Client) -> Result<()> {
    let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), NAMESPACE);
    let account = serde_json::from_value(json!({"metadata": {"name": "default"}}))?;
    match accounts.create(&PostParams::default(), &account).await {
        Err(kube::Error::Api(status)) if status.code == 409 => Ok(()),
        result => Ok(result.map(drop)?),
    }
}

/// Creates a pod, sets it ready as a kubelet would, and returns its uid.
async fn ready(client: &Client, name: &str) -> Result<String> {
    let pods: Api<Pod> = Api::namespaced(client.clone(), NAMESPACE);
    let pod = serde_json::from_value(json!({
        "metadata": {"name": name, "labels": {"app": CONFIG}},
        "spec": {"schedulerName": "quorate-demo", "containers": [{"name": "app", "image": "none"}]},
    }))?;
    let pod = pods.create(&PostParams::default(), &pod).await?;
    let status = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    pods.patch_status(name, &PatchParams::default(), &Patch::Merge(status))
        .await?;
    pod.metadata.uid.context("a pod without a uid")
}

/// Returns a path relative to the current directory. Commands are split at spaces, and the path of
/// the checkout may contain some.
fn relative(path: &Path) -> Result<String> {
    let path = path.canonicalize()?;
    Ok(path
        .strip_prefix(env::current_dir()?)
        .unwrap_or(&path)
        .display()
        .to_string())
}
