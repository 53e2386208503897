//! The plugin moves running pods from a ConfigMap to a config, and leads them through a rollout.

use std::fs;

use quorate_harness::{node::BUSYBOX, wait::wait_for};
use serde_json::{Value, json};

use super::{REPLICAS, TestApp, cluster};

const EXAMPLE: &str = include_str!("../../../docs/examples/before-import.yaml");
const FILE: &str = "/etc/nginx/conf.d/default.conf";

fn source(x: &str) -> String {
    let (map, _) = EXAMPLE.split_once("---\n").unwrap();
    map.replace("server { listen 8080; }", &format!("x: {x}"))
}

fn deployment() -> String {
    let mut deployment: Value =
        serde_yaml::from_str(EXAMPLE.split_once("---\n").unwrap().1).unwrap();
    deployment["spec"]["replicas"] = json!(REPLICAS);
    deployment["spec"]["strategy"] = json!({"rollingUpdate": {"maxSurge": "100%"}});
    let pod = &mut deployment["spec"]["template"]["spec"];
    pod["terminationGracePeriodSeconds"] = json!(1);
    pod["containers"] = json!([{"name": "app", "image": BUSYBOX, "command": ["sleep", "86400"],
        "volumeMounts": pod["containers"][0]["volumeMounts"]}]);
    deployment.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn adopted_pods_get_a_previewed_canary_and_undo() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let plugin = |line: &str| app.plugin(&cluster, line);
    app.apply(&cluster, &format!("{}---\n{}", source("one"), deployment()));
    app.ready(&cluster).await;
    plugin("import configmap/web --apply");
    app.status(&cluster, "the import", |status| status["revision"] == 1)
        .await;
    plugin("adopt deployment/web --config web --apply");
    let pods = app
        .until(&cluster, "sidecars", |pods| {
            pods.iter().all(|pod| !pod.container.is_empty())
        })
        .await;
    let have = async |values: [&str; REPLICAS]| {
        for (pod, x) in pods.iter().zip(values) {
            app.until_file_has(&cluster, (&pod.name, FILE), x).await;
        }
    };
    have(["one"; REPLICAS]).await;
    // An earlier test may have stopped the kubelet, whose Lease shows its clock.
    wait_for("all checks to pass", || async {
        let others = plugin("check -o jsonpath={.checks[?(@.result!='ok')].message}");
        others.trim().is_empty().then_some(()).ok_or(others)
    })
    .await
    .unwrap();

    // The original manifest neither removes the sidecar nor replaces a pod.
    app.apply(&cluster, &deployment());

    app.kubectl(&cluster, &["label", "pod", &pods[1].name, "track=canary"])
        .unwrap();
    let node = &cluster.get("pod", &app.namespace, &pods[0].name)["spec"]["nodeName"];
    let steps = json!([{"selector": {"matchLabels": {"track": "canary"}}}, {"pause": {}}, {"nodes": [node]}]);
    let patch = json!({"spec": {
        "selector": {"matchLabels": {"app": "web"}},
        "headTemplate": {"metadata": {"labels": {"team": "shop"}}},
        "rollout": {"strategy": "Canary", "steps": steps, "bakeTime": "1h"},
    }});
    app.kubectl(
        &cluster,
        &[
            "patch",
            "dcfg/web",
            "--type=merge",
            "-p",
            &patch.to_string(),
        ],
    )
    .unwrap();
    cluster
        .until(
            ("dcfg", &app.namespace, "web"),
            "the rules and all reports",
            |config| {
                config["status"]["observedGeneration"] == config["metadata"]["generation"]
                    && config["status"]["pods"]["summary"] == "3/3"
            },
        )
        .await
        .unwrap();
    let next = cluster.folder().join("next.yaml");
    fs::write(&next, source("two")).unwrap();
    let preview = plugin(&format!("diff -f {}", next.display()));
    let expected = format!("-x: one\n+x: two\nstep 1: 1 of 1 pod: {}\n", pods[1].name);
    assert!(preview.contains(&expected), "{preview}");

    app.apply(&cluster, &source("two"));
    app.status(&cluster, "the pause", |status| status["phase"] == "Paused")
        .await;
    have(["one", "two", "one"]).await;
    let outdated = format!("{} (app) started on older content: ", pods[1].name);
    let is_outdated = |status: &Value| status["conditions"].to_string().contains(&outdated);
    app.status(&cluster, "the canary to be named", is_outdated)
        .await;
    plugin("resume web");
    app.status(&cluster, "the bake time", |status| {
        status["bakingSince"].is_string()
    })
    .await;
    have(["two"; REPLICAS]).await;
    plugin("undo web");
    have(["one"; REPLICAS]).await;
    app.is_still(&cluster, &pods).await;
    app.status(&cluster, "the content of the start", |status| {
        status["pods"]["summary"] == "3/3"
    })
    .await;
    let head = cluster.get("secret", &app.namespace, "web.quorate");
    assert_eq!(head["metadata"]["labels"]["team"], "shop");
    app.close(&cluster);
}
