//! Platforms and workloads other than Kubernetes' own.

use std::fs;

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::{Value, json};

use super::{STRICT, apply, create, has_sidecar, plugin, pod, rendered};

/// Turns the strict namespace into one that admits only the IDs of its range, as `OpenShift` does.
pub async fn assigned_ids_are_left_out(cluster: &Cluster) {
    let change = |verb, change| {
        cluster
            .kubectl(&[verb, "namespace", STRICT, change])
            .unwrap()
    };
    change("label", "pod-security.kubernetes.io/enforce-");
    apply(cluster, include_str!("uid-range.yaml"));
    let plain = pod("web", &[("config", "web")]);
    wait_for("the default IDs to be denied", || async {
        match create(cluster, STRICT, &plain) {
            Err(rejection) if rejection.contains("range") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
    for id in ["", "1000680000"] {
        let asked = pod("web", &[("config", "web"), ("user", id), ("group", id)]);
        assert!(has_sidecar(&create(cluster, STRICT, &asked).unwrap()));
    }

    // The chart's values do for the plugin what the namespace does for the policy.
    let parameters = cluster.folder().join("assigned.yaml").display().to_string();
    let values = [
        "--set",
        "injection.defaults.user=,injection.defaults.group=",
    ];
    fs::write(&parameters, rendered(&["parameters"], &values)).unwrap();
    let by_plugin = plugin(&plain, &["--params", &parameters]).unwrap();
    change("annotate", "openshift.io/sa.scc.uid-range=1000680000/10000");
    let by_policy = wait_for("the pod to be admitted", || async {
        create(cluster, STRICT, &plain)
    });
    assert_eq!(
        by_policy.await.unwrap(),
        create(cluster, STRICT, &by_plugin).unwrap()
    );
}

#[test]
fn any_kind_is_injected_or_reported() {
    let template: Value = serde_json::from_str(&pod("web", &[("config", "web")])).unwrap();
    let argo = |kind: &str, spec: Value| {
        let version = "argoproj.io/v1alpha1";
        json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec})
            .to_string()
    };
    let rollout = plugin(&argo("Rollout", json!({"template": template})), &[]).unwrap();
    let rollout: Value = serde_yaml::from_str(&rollout).unwrap();
    assert!(has_sidecar(&rollout["spec"]["template"]));

    let workflow = argo("Workflow", json!({"podMetadata": template["metadata"]}));
    let (code, message) = plugin(&workflow, &[]).unwrap_err();
    assert_eq!(code, Some(3));
    assert!(message.contains("Workflow web: not injected"), "{message}");
    assert_eq!(plugin(&workflow, &["--skip-unsupported"]), Ok(workflow));
}
