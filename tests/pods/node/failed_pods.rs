//! Pods that end in the phase Failed, because a container with `restartPolicy: Never` has failed.

use quorate_harness::{Cluster, installation::pod, test_env::condition};
use serde_json::{Value, json};

use super::{REPLICAS, TestApp, cluster};

async fn is_rolled_back(cluster: &Cluster, kind: &str) {
    let app = TestApp::new(cluster);
    let metadata = json!({"labels": {"app": "web"}});
    let mut spec = pod(&metadata)["spec"].take();
    let mut check = spec["containers"][0].clone();
    check["name"] = json!("check");
    check["restartPolicy"] = json!("Never");
    check["command"] = json!(["sh", "-c", r#"[ "$THREADS" -gt 0 ]"#]);
    check["envFrom"] = json!([{"configMapRef": {"name": "web"}}]);
    spec["initContainers"] = json!([check]);
    let protection = json!({"quorate.io/protect": "true", "quorate.io/bake-time": "5s"});
    let list = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"THREADS": "4"}},
        {"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": "web", "annotations": protection},
            "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}},
                "template": {"metadata": metadata, "spec": spec}}},
    ]});
    app.apply(cluster, &list.to_string());
    app.ready(cluster).await;
    let kind = kind.to_lowercase();
    let name = format!("{kind}-web");
    let config = ("dcfg", app.namespace.as_str(), name.as_str());
    let is_ready = |config: &Value| condition(config, "Ready")["status"] == "True";
    cluster.until(config, "Ready", is_ready).await.unwrap();

    let edit = ["patch", "configmap/web", "-p", "data: {THREADS: many}"];
    app.kubectl(cluster, &edit).unwrap();
    let is_stopped = |config: &Value| config["status"]["phase"] == "RolledBack";
    (cluster.until(config, "the rollback", is_stopped).await).unwrap();
    let subject = format!("{kind}/web");
    let recovery = ["rollout", "status", &subject, "--timeout=60s"];
    app.kubectl(cluster, &recovery).unwrap();
    let shown = app.plugin(cluster, &format!("status {subject}"));
    assert!(shown.contains("container check"), "{shown}");
    app.close(cluster);
}

/// A ReplicaSet keeps such a pod, and a StatefulSet deletes it at once.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the operator's tests cover the rule"]
async fn a_change_that_fails_whole_pods_is_rolled_back() {
    let Some(cluster) = cluster().await else {
        return;
    };
    tokio::join!(
        is_rolled_back(&cluster, "Deployment"),
        is_rolled_back(&cluster, "StatefulSet"),
    );
}
