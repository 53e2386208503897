//! The error of a pod outlasts the rollback that deletes it.

use quorate_harness::{installation::pod, test_env::condition};
use serde_json::{Value, json};

use super::{REPLICAS, TestApp, cluster};

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_the_log_of_a_pod_that_is_gone() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    for line in [
        "create configmap web --from-literal=LIMIT=5",
        "create secret generic web --from-literal=PASSWORD=made-up",
    ] {
        app.kubectl(&cluster, &line.split(' ').collect::<Vec<_>>())
            .unwrap();
    }
    let metadata = json!({"labels": {"app": "web"}});
    let mut spec = pod(&metadata)["spec"].take();
    let container = &mut spec["containers"][0];
    let script = r#"[ "$LIMIT" = 5 ] && exec sleep 86400; echo "$PASSWORD: $LIMIT is no number" >&2; exit 3"#;
    container["command"] = json!(["sh", "-c", script]);
    container["envFrom"] =
        json!([{"configMapRef": {"name": "web"}}, {"secretRef": {"name": "web"}}]);
    let deployment = json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": "web", "annotations": {"quorate.io/protect": "true"}},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}},
                 "template": {"metadata": metadata, "spec": spec}},
    });
    app.apply(&cluster, &deployment.to_string());
    app.ready(&cluster).await;
    let config = ("dcfg", app.namespace.as_str(), "deployment-web");
    let is_ready = |config: &Value| condition(config, "Ready")["status"] == "True";
    cluster.until(config, "Ready", is_ready).await.unwrap();

    let change = ["patch", "configmap/web", "-p", "data: {LIMIT: five}"];
    app.kubectl(&cluster, &change).unwrap();
    let is_taken_back = |config: &Value| config["status"]["phase"] == "RolledBack";
    let taken_back = cluster.until(config, "the rollback", is_taken_back).await;
    taken_back.unwrap();
    app.ready(&cluster).await;
    let kept = ("secret", config.1, "deployment-web.quorate-failure");
    cluster
        .until(kept, "the log", Value::is_object)
        .await
        .unwrap();
    let shown = app.plugin(&cluster, "status deployment/web");
    assert!(shown.contains("«redacted»: five is no number"), "{shown}");
    let public = app.get(&cluster, &["events,dcfg"]).unwrap().to_string();
    assert!(!public.contains("five is no number"));
    // Its change would be tried again during other tests.
    app.kubectl(&cluster, &["delete", "deployment/web", "--wait=false"])
        .unwrap();
}
