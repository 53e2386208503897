//! Quorate in real pods on a real node, installed by Helm: the latency of changes beside kubelet's
//! own volumes, the memory of a sidecar, and its effect on the start of a pod.

mod memory;
mod propagation;
mod protection;
mod startup;

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, api::PostParams};
use quorate_harness::{
    Cluster, cluster::Options, installation, machine, node::Node, wait::wait_for,
};
use serde_json::{Value, json};

/// The cluster and a client.
struct BenchEnv {
    cluster: Cluster,
    client: Client,
}

/// Measures `pods`, `pod-start`, `protection`, or the pods of `headline`. Returns no rows, and
/// prints the reason, where no node can run.
pub async fn measure(part: &str) -> Result<Vec<Value>> {
    if let Err(why) = machine::check() {
        println!("\nskipped: pods: {why}");
        return Ok(Vec::new());
    }
    eprintln!("Starting etcd (with fsync), kube-apiserver and a node, with Quorate by Helm");
    let cluster = installation::on(Options {
        node: true,
        fsync: true,
        ..Options::default()
    })
    .await?;
    let env = BenchEnv {
        client: cluster.client().await?,
        cluster,
    };
    if part == "pod-start" {
        return Box::pin(startup::measure(&env, &startup::KINDS, 9)).await;
    }
    if part == "protection" {
        return Box::pin(protection::measure(&env)).await;
    }
    if part == "headline" {
        // The volume mostly waits for kubelet's period.
        let (mut rows, volume) = tokio::try_join!(
            Box::pin(startup::measure(&env, &startup::KINDS[..3], 5)),
            Box::pin(crate::rivals::pods::volume(&env.cluster)),
        )?;
        rows.push(volume);
        rows.extend(Box::pin(protection::times(&env, 5)).await?);
        return Ok(rows);
    }
    let mut rows = Box::pin(propagation::measure(&env)).await?;
    rows.push(memory::measure(&env).await?);
    rows.extend(startup::measure(&env, &startup::KINDS, 9).await?);
    Ok(rows)
}

impl BenchEnv {
    fn node(&self) -> Result<&Node> {
        self.cluster.node.as_ref().context("no node")
    }

    fn pods(&self) -> Api<Pod> {
        Api::default_namespaced(self.client.clone())
    }

    /// Creates a pod and waits until it is ready.
    async fn start(&self, pod: &Value) -> Result<Pod> {
        let created = self
            .pods()
            .create(
                &PostParams::default(),
                &serde_json::from_value(pod.clone())?,
            )
            .await?;
        let name = created.metadata.name.unwrap_or_default();
        wait_for(&format!("pod {name} to be ready"), || async {
            let pod = self
                .pods()
                .get(&name)
                .await
                .map_err(|error| error.to_string())?;
            let conditions = pod
                .status
                .as_ref()
                .and_then(|status| status.conditions.as_ref());
            let is_ready = conditions
                .into_iter()
                .flatten()
                .any(|c| c.type_ == "Ready" && c.status == "True");
            if is_ready {
                Ok(pod)
            } else {
                Err(format!("{:?}", pod.status))
            }
        })
        .await
    }
}

/// Returns the metadata of a pod that gets a sidecar for the config `bench`.
fn injected(name: &str) -> Value {
    json!({"name": name, "labels": {"quorate.io/inject": "true"}, "annotations": {"quorate.io/config": "bench"}})
}

fn uid(pod: &Pod) -> Result<&str> {
    pod.metadata.uid.as_deref().context("a pod without uid")
}
