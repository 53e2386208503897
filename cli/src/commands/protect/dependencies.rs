//! Recognises the workloads without which the API server cannot reach Quorate's webhook. Pure.

use quorate_crds::WorkloadKind;
use quorate_injection::request::list;
use serde_json::Value;

use super::caveats::{Caveat, caveat};

const NETWORK_PLUGIN: &str = "the network plugin";

/// Each part of a cluster, with the names under which it is commonly installed.
#[rustfmt::skip]
const PARTS: [(&str, &[&str]); 4] = [
    ("the cluster's DNS", &["coredns", "kube-dns", "node-local-dns", "rke2-coredns", "dns-default"]),
    ("kube-proxy", &["kube-proxy"]),
    ("the API server's tunnel", &["konnectivity-agent", "tunnelfront", "aks-link", "vpn-shoot"]),
    (NETWORK_PLUGIN, &["calico-node", "calico-typha", "canal", "cilium", "anetd", "aws-node", "azure-cns",
        "flannel", "kube-router", "kindnet", "antrea-agent", "ovnkube-node", "weave-net"]),
];

/// Warns of a workload whose failure can take the webhook with it.
pub fn of_the_webhook(kind: WorkloadKind, workload: &Value) -> Option<Caveat> {
    let message = format!(
        "this looks like {}, on which Quorate's webhook depends: while a bad change breaks it, new pods may get no copies and start on that change, so be ready to correct the source yourself",
        part(kind, workload)?
    );
    Some(caveat("WebhookDependency", message))
}

fn part(kind: WorkloadKind, workload: &Value) -> Option<&'static str> {
    let template = &workload["spec"]["template"];
    let labels = &template["metadata"]["labels"];
    let chart = workload["metadata"]["labels"]["helm.sh/chart"].as_str();
    let is_of_the_chart = labels["app.kubernetes.io/name"] == "quorate"
        || chart.is_some_and(|chart| chart.starts_with("quorate-"));
    if is_of_the_chart && labels["app.kubernetes.io/component"] == "operator" {
        return Some("Quorate's operator");
    }
    let names = [
        &workload["metadata"]["name"],
        &labels["k8s-app"],
        &labels["app"],
        &labels["app.kubernetes.io/name"],
    ];
    let is_named = |known: &&str| names.iter().any(|name| *name == known);
    let named = PARTS.iter().find(|(_, known)| known.iter().any(is_named));
    let installs_a_network = kind == WorkloadKind::DaemonSet
        && (list(&template["spec"]["volumes"]).iter())
            .filter_map(|volume| volume["hostPath"]["path"].as_str())
            .any(|path| path.trim_end_matches('/').ends_with("/cni/net.d"));
    (named.map(|(part, _)| *part)).or(installs_a_network.then_some(NETWORK_PLUGIN))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_the_cluster_are_told_from_applications() {
        #[rustfmt::skip]
        let cases = [
            ("web", "app: web", "/var/log", None),
            ("dns", "k8s-app: kube-dns", "/", Some("the cluster's DNS")),
            ("external-dns", "app: external-dns", "/", None),
            ("kube-proxy", "", "/", Some("kube-proxy")),
            ("agent", "app: konnectivity-agent", "/", Some("the API server's tunnel")),
            ("own", "", "/etc/cni/net.d/", Some(NETWORK_PLUGIN)),
            ("q", "app.kubernetes.io/name: quorate, app.kubernetes.io/component: operator", "/", Some("Quorate's operator")),
            ("q", "app.kubernetes.io/name: other, app.kubernetes.io/component: operator", "/", None),
        ];
        for (name, labels, path, expected) in cases {
            let workload = format!(
                "metadata: {{name: {name}}}\nspec:\n  template:\n    metadata: {{labels: {{{labels}}}}}\n    spec: {{volumes: [hostPath: {{path: {path}}}]}}"
            );
            let workload = serde_yaml::from_str(&workload).unwrap();
            assert_eq!(part(WorkloadKind::DaemonSet, &workload), expected, "{name}");
        }
    }
}
