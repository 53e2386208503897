//! Quorate installed by Helm on a cluster with a node, with images built from this checkout.

use std::{
    fs,
    ops::{Deref, DerefMut},
    sync::Arc,
};

use anyhow::{Context, Result};
use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::{
    cluster::{Cluster, Options},
    helm::{self, Helm},
    images,
    node::BUSYBOX,
    wait::wait_for,
};

/// The release's namespace.
pub const SYSTEM: &str = "quorate-system";

/// A test's turn with a cluster, or with several, that tests share.
pub struct Turn<T = Cluster> {
    shared: OwnedMutexGuard<T>,
    print_logs: fn(&T),
}

impl Turn {
    /// Waits until no other test uses the cluster.
    pub async fn with(cluster: Arc<Mutex<Cluster>>) -> Self {
        Self::with_logs(cluster, Cluster::print_logs).await
    }
}

impl<T> Turn<T> {
    /// Waits until no other test uses the value. Calls `print_logs` if the test fails.
    pub async fn with_logs(shared: Arc<Mutex<T>>, print_logs: fn(&T)) -> Self {
        let shared = shared.lock_owned().await;
        Self { shared, print_logs }
    }
}

impl<T> Deref for Turn<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.shared
    }
}

impl<T> DerefMut for Turn<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.shared
    }
}

impl<T> Drop for Turn<T> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            (self.print_logs)(&self.shared);
        }
    }
}

/// Starts a cluster with a node and installs the release.
///
/// # Errors
/// When something does not become ready.
pub async fn cluster() -> Result<Cluster> {
    on(Options {
        node: true,
        ..Options::default()
    })
    .await
}

/// Starts a cluster with these options, which must include a node, and installs the release.
///
/// # Errors
/// When something does not become ready.
pub async fn on(options: Options) -> Result<Cluster> {
    let images = images::ours(images::own_profile())?;
    let cluster = Cluster::with(options).await?;
    cluster.node.as_ref().context("no node")?;
    for node in cluster.nodes() {
        images
            .iter()
            .try_for_each(|image| node.import(&image.path))?;
    }
    let installed = helm(&cluster, &["install", "--create-namespace", "--wait"]);
    installed.inspect_err(|_| cluster.print_logs())?;
    Helm::new(Some(&cluster.kubeconfig(0)))?.run(&["test", "quorate", "-n", SYSTEM])?;
    until_it_injects(&cluster).await?;
    until_it_protects(&cluster).await?;
    Ok(cluster)
}

/// Waits until new pods get a sidecar. The API server applies new policies with a delay.
///
/// # Errors
/// When a new pod gets no sidecar in time.
pub async fn until_it_injects(cluster: &Cluster) -> Result<()> {
    for labels in [json!({}), json!({"quorate.io/inject": "true"})] {
        let probe = pod(
            &json!({"name": "probe", "labels": labels, "annotations": {"quorate.io/config": "web"}}),
        );
        until_admission_adds(cluster, &probe, "quorate-sidecar").await?;
    }
    Ok(())
}

/// Waits until the operator's webhook stamps workloads. It fails open, so nothing else shows that
/// the API server does not call it yet.
///
/// # Errors
/// When a new workload gets no stamp in time.
pub async fn until_it_protects(cluster: &Cluster) -> Result<()> {
    let labels = json!({"app": "probe"});
    let probe = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "probe", "annotations": {"quorate.io/protect": "true"}},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": pod(&Value::Null)["spec"]},
        },
    });
    until_admission_adds(cluster, &probe, "quorate.io/stamp").await
}

/// Creates an object in dry runs, until the result contains a text.
async fn until_admission_adds(cluster: &Cluster, probe: &Value, text: &str) -> Result<()> {
    let file = cluster.folder().join("probe.json").display().to_string();
    fs::write(&file, probe.to_string())?;
    wait_for(&format!("admission to add {text}"), || async {
        let made = cluster.kubectl(&["create", "--dry-run=server", "-o", "yaml", "-f", &file]);
        let made = made.map_err(|error| error.to_string())?;
        if made.contains(text) {
            Ok(())
        } else {
            Err(made)
        }
    })
    .await
}

/// Runs Helm on the release. The effects of network policies are not tested, because this node does
/// not enforce them.
///
/// # Errors
/// When Helm fails, with its output.
pub fn helm(cluster: &Cluster, args: &[&str]) -> Result<()> {
    let chart = helm::chart().display().to_string();
    let release = [
        "quorate",
        &chart,
        "--namespace",
        SYSTEM,
        "--set",
        "volumeRefresh.enabled=true,outputs.enabled=true,workloads.enabled=true",
    ];
    let all = [&args[..1], &release, &args[1..]].concat();
    Helm::new(Some(&cluster.kubeconfig(0)))?.run(&all).map(drop)
}

/// Returns a pod with an application that only sleeps, as an unprivileged user.
#[must_use]
pub fn pod(metadata: &Value) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": metadata,
        "spec": {
            "terminationGracePeriodSeconds": 1,
            "securityContext": {"runAsUser": 1000, "runAsNonRoot": true},
            "containers": [{
                "name": "app", "image": BUSYBOX, "command": ["sleep", "86400"],
                "securityContext": {"readOnlyRootFilesystem": true, "allowPrivilegeEscalation": false,
                                    "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}
