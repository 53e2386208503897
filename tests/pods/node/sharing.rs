//! Shared defaults, a staging service and two production services, with a rotation during each
//! change.

use quorate_harness::{Cluster, installation::pod, wait::wait_for};
use serde_json::{Value, json};

use super::{TestApp, cluster};

/// Starts a pod that crashes on the mode `fatal`, and whose check refuses the mode `refused`.
fn service(cluster: &Cluster, reference: &Value, refused: &str, bake_time: &str) -> TestApp {
    let app = TestApp::new(cluster);
    let mut pod = pod(&json!({
        "name": "web", "labels": {"app": "web", "quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/watches-files": "true",
            "quorate.io/check-container": "app",
            "quorate.io/check-command": format!("sh -c '! grep {refused} /etc/quorate/web/f.yaml'")},
    }));
    let script = "until grep -q fatal /etc/quorate/web/f.yaml; do sleep 1; done; exit 2";
    pod["spec"]["containers"][0]["command"] = json!(["sh", "-c", script]);
    pod["spec"]["serviceAccountName"] = json!("web");
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "web"}},
        {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "initial"}},
        {"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"}, "spec": {
            "layers": [
                {"name": "shared", "at": "/shared", "configRef": reference},
                {"name": "login", "secretRef": {"name": "db"}, "independent": true},
            ],
            "files": [{"path": "f.yaml"}, {"path": "shared.yaml", "from": "/shared"}],
            "sharedWith": ["*"], "access": {"serviceAccounts": ["web"]}, "revisionHistoryLimit": 50,
            "selector": {"matchLabels": {"app": "web"}},
            "rollout": {"strategy": "Immediate", "bakeTime": bake_time, "gates": [{"name": "ready", "podsReady": {}}]},
        }},
        pod,
    ]});
    app.apply(cluster, &objects.to_string());
    app
}

async fn until_ready_with(cluster: &Cluster, app: &TestApp, mode: &str, password: &str) {
    let expected = format!("shared:\n  mode: {mode}\npassword: {password}\n");
    let arrived = wait_for(&expected, || async {
        let pod = app
            .pods(cluster)?
            .pop()
            .filter(|pod| pod.ready)
            .ok_or("no ready pod")?;
        let file = pod.on_disk(cluster);
        (file == expected).then_some(()).ok_or(file)
    });
    arrived.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn defaults_pass_staging_before_production_while_passwords_rotate() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let platform = TestApp::new(&cluster);
    let set = |mode: &str| {
        let spec = json!({"layers": [{"name": "all", "inline": {"mode": mode}}], "files": [{"path": "shared.yaml"}], "sharedWith": ["*"]});
        let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"}, "spec": spec});
        platform.apply(&cluster, &config.to_string());
    };
    set("first");
    let file = |of: &TestApp| json!({"namespace": of.namespace, "name": "web", "file": "shared.yaml", "waitForRollout": true});
    let staging = service(&cluster, &file(&platform), "nothing", "5s");
    let [lenient, strict] =
        ["nothing", "risky"].map(|refused| service(&cluster, &file(&staging), refused, "1s"));
    let services = [&staging, &lenient, &strict];
    let rotate = |password: &str| {
        let patch = format!("stringData: {{password: {password}}}");
        for app in services {
            app.kubectl(&cluster, &["patch", "secret/db", "-p", &patch])
                .unwrap();
        }
    };
    let all_have = async |modes: [&str; 3], password: &str| {
        for (app, mode) in services.into_iter().zip(modes) {
            until_ready_with(&cluster, app, mode, password).await;
        }
    };
    let is_rejected_by = async |app: &TestApp, waiting: i64| {
        let is_shown = |status: &Value| {
            let users = &status["account"]["users"];
            users["rejected"] == 1
                && users["waiting"] == waiting
                && users["names"][0]["namespace"] == app.namespace
        };
        platform.status(&cluster, "the rejection", is_shown).await;
    };
    all_have(["first"; 3], "initial").await;

    set("good");
    rotate("second");
    assert!(
        platform
            .plugin(&cluster, "watch web --users --timeout 3m")
            .contains("3 are up to date")
    );
    all_have(["good"; 3], "second").await;

    set("risky");
    rotate("third");
    is_rejected_by(&strict, 0).await;
    rotate("fourth");
    all_have(["risky", "risky", "good"], "fourth").await;

    platform.plugin(&cluster, "undo web");
    rotate("fifth");
    all_have(["good"; 3], "fifth").await;
    staging.plugin(&cluster, "watch web --users --timeout 3m");

    // However late kubelet reports the crash, it falls into the bake time.
    let patch = [
        "patch",
        "dcfg/web",
        "--type=merge",
        "-p",
        "spec: {rollout: {bakeTime: 1h}}",
    ];
    staging.kubectl(&cluster, &patch).unwrap();
    set("fatal");
    rotate("sixth");
    is_rejected_by(&staging, 2).await;
    all_have(["good"; 3], "sixth").await;
    for production in [&lenient, &strict] {
        let files = r#"{{range .items}}{{index .data "f.yaml" | base64decode}}{{end}}"#;
        let history = production
            .kubectl(
                &cluster,
                &[
                    "get",
                    "secrets",
                    "-l",
                    "quorate.io/kind=revision",
                    "--template",
                    files,
                ],
            )
            .unwrap();
        assert!(
            history.contains("risky") && !history.contains("fatal"),
            "{history}"
        );
        assert_eq!(production.pods(&cluster).unwrap()[0].app_restarts, 0);
    }
    for app in services {
        app.kubectl(&cluster, &["delete", "pod/web", "dcfg/web", "--wait=false"])
            .unwrap();
    }
}
