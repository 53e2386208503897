//! Finds a replica of the operator whose node has stopped answering.
//!
//! Kubernetes takes about 50 s to mark such a node. Until then, the API server sends some calls of
//! the webhooks to that replica, which looks like a firewall that drops them.

use jiff::Timestamp;
use k8s_openapi::api::{coordination::v1::Lease, core::v1::Pod};
use kube::{Api, ResourceExt, api::ListParams};

use crate::{
    cluster::{Cluster, call, list_readable},
    installation::Operator,
};

/// Kubelet renews the Lease of its node every 10 s, so an older Lease has missed a renewal.
const LONGEST_SILENCE: i64 = 15;

/// Says which replica is silent, and what follows. Returns `None` if none is, or if the user may
/// not look.
pub(super) async fn silent(
    cluster: &Cluster,
    operator: &Operator,
    now: Timestamp,
) -> Option<String> {
    let client = &cluster.client;
    let params = ListParams::default().labels("app.kubernetes.io/component=operator");
    let pods: Vec<Pod> = list_readable(
        &Api::namespaced(client.clone(), &operator.namespace),
        &params,
    )
    .await
    .ok()?;
    let leases: Api<Lease> = Api::namespaced(client.clone(), "kube-node-lease");
    for pod in pods.iter().filter(|pod| is_behind_service(pod, operator)) {
        let node = pod.spec.as_ref()?.node_name.as_ref()?;
        let what = format!("get the Lease of node {node}");
        let lease = call(&what, leases.get_opt(node)).await.ok()?;
        let silence = lease.and_then(|lease| seconds_of_silence(&lease, now));
        if let Some(seconds) = silence.filter(|seconds| *seconds > LONGEST_SILENCE) {
            return Some(format!(
                "the operator's replica {} is on node {node}, which has been silent for {seconds} s. \
                 Some calls of the webhooks go unanswered until Kubernetes marks the node, which \
                 takes about 50 s, so check again in a minute",
                pod.name_any()
            ));
        }
    }
    None
}

fn is_behind_service(pod: &Pod, operator: &Operator) -> bool {
    let conditions = pod.status.iter().flat_map(|status| &status.conditions);
    let mut conditions = conditions.flatten();
    pod.name_any().starts_with(&operator.name)
        && pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

/// The age of a Lease by the API server's clock, since the clock of its node may be wrong.
fn seconds_of_silence(lease: &Lease, now: Timestamp) -> Option<i64> {
    let writes = lease.managed_fields().iter();
    let last = writes.filter_map(|entry| entry.time.as_ref()).max()?;
    Some(now.as_second() - last.0.as_second())
}
