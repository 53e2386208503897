//! The largest pods that Kubernetes allows, and the limits that namespaces set.

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::{Value, json};

use super::{SERVED, UNSERVED, apply, create, has_sidecar, plugin, pod};

fn many(count: usize, item: impl Fn(String) -> Value) -> Value {
    (0..count).map(|n| item(format!("a{n}"))).collect()
}

/// Returns pods, each with the limit that it exceeds.
fn large_pods() -> Vec<(Value, &'static str)> {
    let base: Value = serde_json::from_str(&pod("web", &[("config", "web")])).unwrap();
    let annotated = |more: Vec<(String, String)>| {
        let mut pod = base.clone();
        for (key, value) in more {
            pod["metadata"]["annotations"][key] = value.into();
        }
        pod
    };
    let keys = |count, start: &str| {
        let key = |n| (format!("{start}{n:x}"), "1".to_owned());
        annotated((0..count).map(key).collect())
    };
    let names = |count| annotated(vec![("quorate.io/volume.web".into(), "a,".repeat(count))]);
    let with = |key: &str, value: Value| {
        let mut pod = base.clone();
        pod["spec"][key] = value;
        pod
    };
    let container = |name, variables| {
        let env = many(variables, |name| json!({"name": name}));
        json!({"name": name, "image": "a", "env": env})
    };
    let groups = json!({"supplementalGroups": (0..50_000).collect::<Value>()});
    vec![
        (keys(40_000_usize, ""), "1000 annotations"),
        (keys(100, "quorate.io/revision.c"), "100 annotations of"),
        (names(130_000), "16 KiB"),
        (names(8000), "256 commas"),
        (
            with("containers", many(101, |name| container(name, 0))),
            "100 containers",
        ),
        (
            with("initContainers", many(2000, |name| container(name, 0))),
            "100 containers",
        ),
        (
            with("containers", many(1, |name| container(name, 5000))),
            "1000 entries",
        ),
        (
            with("volumes", many(5000, |name| json!({"name": name}))),
            "1000 entries",
        ),
        (with("securityContext", groups), "1000 entries"),
        (
            with("containers", many(11, |name| container(name, 1000))),
            "10000 mounts",
        ),
    ]
}

pub fn large_pods_meet_a_stated_limit(cluster: &Cluster) {
    for (pod, limit) in large_pods() {
        let refusal = create(cluster, SERVED, &pod.to_string())
            .map(drop)
            .unwrap_err();
        assert!(
            refusal.contains(&format!("more than {limit}")),
            "{refusal:.500}"
        );
        // The policies that only warn refuse nothing.
        let mut template = json!({"metadata": pod["metadata"], "spec": pod["spec"]});
        template["metadata"]["labels"]["app"] = "web".into();
        let deployment = json!({"metadata": {"name": "large"},
            "spec": {"selector": {"matchLabels": {"app": "web"}}, "template": template}});
        let path = format!("/apis/apps/v1/namespaces/{SERVED}/deployments?dryRun=All");
        cluster.create(&path, &deployment.to_string()).unwrap();
        if limit.starts_with("100 ann") {
            // Negative control, and the remedy.
            create(cluster, UNSERVED, &pod.to_string()).unwrap();
            let injected = plugin(&pod.to_string(), &[]).unwrap();
            assert!(has_sidecar(&create(cluster, SERVED, &injected).unwrap()));
        }
    }
}

pub async fn a_limit_range_has_an_answer(cluster: &Cluster) {
    let range = json!({"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "a", "namespace": super::STRICT},
        "spec": {"limits": [{"type": "Container", "min": {"cpu": "50m", "memory": "32Mi"},
            "max": {"cpu": "1", "memory": "128Mi"}, "maxLimitRequestRatio": {"cpu": "2", "memory": "2"}}]}});
    apply(cluster, &range.to_string());
    let label = "pod-security.kubernetes.io/enforce-";
    let unlabel = ["label", "namespace", super::STRICT, label];
    cluster.kubectl(&unlabel).unwrap();
    let check = [
        ("config", "web"),
        ("check-container", "app"),
        ("check-command", "true"),
    ];
    let admit = |more: &[(&str, &str)]| {
        create(
            cluster,
            super::STRICT,
            &pod("web", &[&check, more].concat()),
        )
    };
    let refused = wait_for("the LimitRange", || async {
        match admit(&[]) {
            Err(refusal) if refusal.contains("minimum memory") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    refused.await.unwrap();
    let amounts = [
        ("cpu-request", "50m"),
        ("cpu-limit", "100m"),
        ("memory-request", "32Mi"),
        ("check-memory", "64Mi"),
    ];
    let admitted = wait_for("the label to be gone", || async { admit(&amounts) });
    assert!(has_sidecar(&admitted.await.unwrap()));
}
