//! Compares the way in which injected pods start with what the nodes can do.

use k8s_openapi::api::core::v1::Node;
use kube::{Api, ResourceExt, api::ListParams};
use serde_json::Value;

use super::{Checked, Finding};
use crate::{
    cluster::{Cluster, list_readable},
    installation::major_minor,
};

/// The first kubelet that can start a pod by the hook.
const HOOK_FROM: (u32, u32) = (1, 35);

pub(super) async fn check(cluster: &Cluster, sidecar: &Value) -> Checked {
    let params = ListParams::default().labels("kubernetes.io/os!=windows");
    let nodes: Vec<Node> = list_readable(&Api::all(cluster.client.clone()), &params).await?;
    Ok(compare(sidecar, &nodes))
}

fn compare(sidecar: &Value, nodes: &[Node]) -> Finding {
    let versions = nodes.iter().filter_map(|node| {
        let info = node.status.as_ref()?.node_info.as_ref()?;
        Some((major_minor(&info.kubelet_version)?, node.name_any()))
    });
    let Some(((major, minor), node)) = versions.min() else {
        return Finding::Skipped("no node reports its version".into());
    };
    let oldest = format!("the oldest node, {node}, has {major}.{minor}");
    let value = format!("injection.minNodeVersion={major}.{minor}");
    let probe = &sidecar["startupProbe"];
    match (probe.is_null(), (major, minor) >= HOOK_FROM) {
        (true, true) => Finding::Ok(format!("pods start by the hook, and {oldest}")),
        (true, false) => Finding::Failed(format!(
            "pods start by the hook, which needs 1.35, but {oldest}: set injection.defaults.startup=probe"
        )),
        (false, false) => Finding::Ok(format!("pods start by the probe, since {oldest}")),
        // The chart gives this probe to an image whose version it does not know.
        (false, true) if probe["exec"].is_null() => Finding::Ok(format!(
            "{oldest}: if sidecar.image is up to date, pods start sooner with injection.defaults.startup=hook"
        )),
        (false, true) => Finding::Ok(format!(
            "{oldest}: pods start sooner with {value}, unless injection.defaults.startup is probe"
        )),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_oldest_node_decides_the_advice() {
        let node = |version: &str| {
            let node = json!({"metadata": {"name": "a"}, "status": {"nodeInfo": {"kubeletVersion": version}}});
            serde_json::from_value::<Node>(node).unwrap()
        };
        let (exec, http) = (json!({"exec": {}}), json!({"httpGet": {}}));
        for (probe, oldest, result, text) in [
            (&exec, "v1.35.0-eks-1", "ok", "minNodeVersion=1.35,"),
            (&http, "v1.35.0", "ok", "startup=hook"),
            (&exec, "v1.34.9", "ok", "by the probe"),
            (&Value::Null, "v1.35.0", "ok", "by the hook"),
            (&Value::Null, "v1.34.9", "failed", "startup=probe"),
        ] {
            let nodes = ["v1.37.2", oldest].map(node);
            let found = json!(compare(&json!({"startupProbe": probe}), &nodes));
            assert_eq!(found["result"], result, "{found}");
            assert!(found["message"].to_string().contains(text), "{found}");
        }
    }
}
