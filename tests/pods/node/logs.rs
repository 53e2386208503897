//! `status` shows the error of a failed pod, even if a rollback has deleted that pod.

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

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_edit_of_one_of_three_layers_is_repaired_from_status_alone() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let metadata = json!({
        "labels": {"app": "web", "quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/watches-files": "true",
            "quorate.io/check-container": "app",
            "quorate.io/check-command": "sh -c '! grep -A1 refused /etc/quorate/web/f.yaml'"},
    });
    let mut spec = pod(&metadata)["spec"].take();
    let script = r#"f=/etc/quorate/web/f.yaml; until grep -q empty $f; do sleep 1; done
        echo "no pool for $(sed -n 's/password: //p' $f)"; exit 2"#;
    spec["containers"][0]["command"] = json!(["sh", "-c", script]);
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "prod"}, "data": {"pool": "large"}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"db.yaml": "password: made-up"}},
        {"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"}, "spec": {
            "layers": [
                {"name": "base", "inline": {"pool": "small"}},
                {"name": "prod", "configMapRef": {"name": "prod"}},
                {"name": "login", "secretRef": {"name": "db", "key": "db.yaml"}},
            ],
            "files": [{"path": "f.yaml"}], "access": {"serviceAccounts": ["default"]},
            "selector": {"matchLabels": {"app": "web"}},
            "rollout": {"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "1h"}],
                        "gates": [{"name": "ready", "podsReady": {}}]},
        }},
        {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
         "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}},
                  "template": {"metadata": metadata, "spec": spec}}},
    ]});
    app.apply(&cluster, &objects.to_string());
    app.ready(&cluster).await;
    super::verdicts::until_start_is_known(&cluster, &app).await;
    let edit = |source: &str, pool: &str| {
        let patch = format!("data: {{pool: {pool}}}");
        app.kubectl(&cluster, &["patch", source, "-p", &patch])
            .unwrap();
    };
    let mut shown = String::new();
    for (revision, pool, evidence) in [
        (2, "refused", "output| pool: refused"),
        (3, "empty", "log| no pool for «redacted»"),
    ] {
        edit("configmap/prod", pool);
        app.status(&cluster, "the rollback", |status| {
            status["rolledBack"] == revision
        })
        .await;
        shown = app.plugin(&cluster, "status web");
        for part in [
            "change rolled back",
            "/pool in layer prod (configmap/prod), changed by kubectl patch",
            &format!("+pool: {pool}"),
            evidence,
        ] {
            assert!(shown.contains(part), "{part}: {shown}");
        }
        assert!(!shown.contains("made-up"), "{shown}");
    }
    let public = app
        .get(&cluster, &["events,dcfg,crep"])
        .unwrap()
        .to_string();
    assert!(!public.contains("no pool for") && !public.contains("made-up"));

    let after = |words: &str| shown.split_once(words).unwrap().1.lines().next().unwrap();
    edit(after("which is still in "), after("-pool: "));
    app.status(&cluster, "the repair", |status| {
        status["phase"] == "Published"
    })
    .await;
    assert!(app.plugin(&cluster, "history web").contains("exit code 2"));
    app.close(&cluster);
}
