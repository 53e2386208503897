//! What ends the damage of a change that new files cannot undo, or that only a new process meets.

use std::time::Duration;

use quorate_harness::{Cluster, installation::pod, test_env::condition};
use serde_json::{Value, json};

use super::{REPLICAS, TestApp, cluster, config};

const FILE: &str = "/etc/quorate/web/f.yaml";

/// Starts an application that is ready while its script keeps the file `/tmp/ready`.
async fn start(cluster: &Cluster, rollout: &str, script: &str) -> TestApp {
    let app = TestApp::new(cluster);
    app.apply(cluster, &config("one", rollout));
    app.kubectl(cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    let metadata = json!({
        "labels": {"app": "web", "quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/watches-files": "true"},
    });
    let mut spec = pod(&metadata)["spec"].take();
    spec["serviceAccountName"] = json!("web");
    spec["volumes"] = json!([{"name": "tmp", "emptyDir": {}}]);
    let container = &mut spec["containers"][0];
    container["command"] = json!(["sh", "-c", script]);
    container["volumeMounts"] = json!([{"name": "tmp", "mountPath": "/tmp"}]);
    container["readinessProbe"] = json!({
        "exec": {"command": ["test", "-e", "/tmp/ready"]},
        "periodSeconds": 2, "timeoutSeconds": 10, "failureThreshold": 1,
    });
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}},
                 "template": {"metadata": metadata, "spec": spec}},
    });
    app.apply(cluster, &deployment.to_string());
    app.until_all_have(cluster, "one").await;
    app
}

/// Waits until the operator has seen the pods start, which it records in the head.
pub(super) async fn until_start_is_known(cluster: &Cluster, app: &TestApp) {
    let has_starts = |head: &Value| {
        let health = head["metadata"]["annotations"]["quorate.io/health-state"].as_str();
        health.is_some_and(|health| health.contains("\"starts\""))
    };
    let head = ("secret", app.namespace.as_str(), "web.quorate");
    cluster.until(head, "a start", has_starts).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_cannot_start_falls_back_alone() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let rollout = "strategy: Immediate, bakeTime: 1h, gates: [{name: ready, podsReady: {}}]";
    let script = format!("grep misspelt {FILE} && exit 1; touch /tmp/ready; exec sleep 86400");
    let app = start(&cluster, rollout, &script).await;
    until_start_is_known(&cluster, &app).await;
    app.apply(&cluster, &config("misspelt", rollout));
    app.until_all_have(&cluster, "misspelt").await;
    // This skips the watch, in which the failed start would take the change back for all pods.
    app.plugin(&cluster, "promote web --force");
    let is_published = |status: &Value| status["revision"] == 2 && status["phase"] == "Published";
    app.status(&cluster, "the change", is_published).await;

    let before = app.ready(&cluster).await;
    app.kubectl(&cluster, &["delete", "pod", &before[0].name])
        .unwrap();
    let names_a_fallback = |status: &Value| {
        condition(&json!({"status": status}), "PodsHealthy")["reason"] == "FellBack"
    };
    app.status(&cluster, "a fallback", names_a_fallback).await;
    for pod in app.ready(&cluster).await {
        let x = if before.contains(&pod) {
            "misspelt"
        } else {
            "one"
        };
        assert_eq!(pod.on_disk(&cluster), format!("x: {x}\n"));
    }

    app.apply(&cluster, &config("two", rollout));
    app.until_all_have(&cluster, "two").await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_stays_broken_after_a_rollback_is_replaced() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let rollout = "strategy: Canary";
    let script = format!(
        "touch /tmp/ready; until grep stuck {FILE}; do sleep 1; done; rm /tmp/ready; exec sleep 86400"
    );
    let app = start(&cluster, rollout, &script).await;
    let before = app.ready(&cluster).await;
    app.apply(&cluster, &config("stuck", rollout));
    let is_rolled_back = |status: &Value| status["phase"] == "RolledBack";
    let status = app.status(&cluster, "the rollback", is_rolled_back).await;
    assert!(!status.to_string().contains("AlreadyUnhealthy"), "{status}");

    let kept = |pods: &[_]| pods.iter().filter(|pod| before.contains(pod)).count();
    let after = app.until(&cluster, "a new pod", |pods| kept(pods) < REPLICAS);
    assert_eq!(kept(&after.await), REPLICAS - 1);
    app.until_all_have(&cluster, "one").await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since the pods must first run for a minute; the judge's tests cover the rule"]
async fn a_loop_of_exits_with_code_0_is_rolled_back() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let rollout = "strategy: Canary";
    let script = format!("touch /tmp/ready; until grep brief {FILE}; do sleep 1; done; sleep 12");
    let app = start(&cluster, rollout, &script).await;
    // The rule compares runs, so the first one must be several times as long as the later ones.
    tokio::time::sleep(Duration::from_secs(60)).await;
    app.apply(&cluster, &config("brief", rollout));
    let is_rolled_back = |status: &Value| status["phase"] == "RolledBack";
    let status = app.status(&cluster, "the rollback", is_rolled_back).await;
    assert!(status.to_string().contains("exit code 0"), "{status}");
    app.until_all_have(&cluster, "one").await;
    app.close(&cluster);
}

/// The application claims to watch its files, but reads them only when it starts.
#[tokio::test(flavor = "multi_thread")]
async fn gates_ask_the_pods_that_start_under_watch() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let rollout = "strategy: Immediate, gates: [{name: page, http: {port: 8080, path: /f.yaml, contains: one}}], bakeTime: 1s";
    let script =
        format!("cp {FILE} /tmp; httpd -p 8080 -h /tmp; touch /tmp/ready; exec sleep 86400");
    let app = start(&cluster, rollout, &script).await;
    until_start_is_known(&cluster, &app).await;
    app.apply(&cluster, &config("two", rollout));
    let is_published = |status: &Value| status["revision"] == 2 && status["phase"] == "Published";
    app.status(&cluster, "the change", is_published).await;

    app.kubectl(&cluster, &["delete", "pods", "--all", "--wait=false"])
        .unwrap();
    let is_rolled_back = |status: &Value| status["phase"] == "RolledBack";
    let status = app.status(&cluster, "the rollback", is_rolled_back).await;
    assert!(
        status
            .to_string()
            .contains("failed a gate since it started"),
        "{status}"
    );
    app.close(&cluster);
}
