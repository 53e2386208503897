//! With `quorate.io/startup: hook`, kubelet holds the application back, whatever ends the hook.

use quorate_harness::{Cluster, installation::pod, node::BUSYBOX, wait::wait_for};
use serde_json::{Value, json};

use super::{TestApp, cluster, config};

/// Waits until the status of the pod's application contains this text.
async fn until(app: &TestApp, cluster: &Cluster, name: &str, text: &str) -> Value {
    let shows = |pod: &Value| {
        pod["status"]["containerStatuses"]
            .to_string()
            .contains(text)
    };
    cluster
        .until(("pod", &app.namespace, name), text, shows)
        .await
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_application_starts_when_the_hook_gives_up() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    let mut gated = pod(
        &json!({"name": "gated", "labels": {"quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/startup": "hook"}}),
    );
    gated["spec"]["serviceAccountName"] = json!("web");
    gated["spec"]["restartPolicy"] = json!("Never");
    gated["spec"]["containers"][0]["command"] = json!([
        "sh",
        "-c",
        "cat /etc/quorate/web/f.yaml && exec sleep 86400"
    ]);
    app.apply(&cluster, &gated.to_string());
    let injected = app.get(&cluster, &["pod", "gated"]).unwrap();
    // The hook alone, which is the negative control, and what a kubelet before 1.35 sees.
    for (name, value) in [("hook-alone", "."), ("old-kubelet", "")] {
        let mut other = injected.clone();
        other["metadata"] = json!({"name": name});
        other["spec"]["containers"][0]["env"] =
            json!([{"name": "QUORATE_STARTED", "value": value}]);
        app.apply(&cluster, &other.to_string());
    }
    until(&app, &cluster, "hook-alone", r#""exitCode":1,"#).await;
    until(
        &app,
        &cluster,
        "old-kubelet",
        "missing value for QUORATE_STARTED",
    )
    .await;
    until(&app, &cluster, "gated", "env file").await;

    for x in ["one", "two"] {
        app.apply(&cluster, &config(x, "strategy: Immediate"));
        let pod = until(&app, &cluster, "gated", "running").await;
        assert_eq!(pod["status"]["initContainerStatuses"][0]["restartCount"], 0);
        app.until_file_has(&cluster, ("gated", "/etc/quorate/web/f.yaml"), x)
            .await;
    }
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn no_application_starts_before_its_companion_accepts_the_files() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    app.apply(&cluster, &config("bad", "strategy: Immediate"));
    let check = "grep good /etc/quorate/web/f.yaml";
    let mut checked = pod(
        &json!({"name": "checked", "labels": {"quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/startup": "hook",
            "quorate.io/check-container": "app", "quorate.io/check-command": check}}),
    );
    checked["spec"]["serviceAccountName"] = json!("web");
    checked["spec"]["restartPolicy"] = json!("Never");
    checked["spec"]["containers"][0]["command"] = json!(["sh", "-c", check]);
    app.apply(&cluster, &checked.to_string());
    until(&app, &cluster, "checked", "env file").await;
    app.apply(&cluster, &config("good", "strategy: Immediate"));
    until(&app, &cluster, "checked", r#""exitCode":0,"#).await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_gets_the_file_of_a_later_injector() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    app.apply(&cluster, &config("one", "strategy: Immediate"));
    let mut web = pod(
        &json!({"name": "web", "labels": {"quorate.io/inject": "true"},
        "annotations": {"quorate.io/config": "web", "quorate.io/mount.web": "/conf",
            "quorate.io/check-container": "app", "quorate.io/check-command": "cat /keys/key /conf/f.yaml"}}),
    );
    web["spec"]["serviceAccountName"] = json!("web");
    let pods = format!("/api/v1/namespaces/{}/pods?dryRun=All", app.namespace);
    web["spec"] = cluster.create(&pods, &web.to_string()).unwrap()["spec"].take();
    let mount = json!({"name": "keys", "mountPath": "/keys"});
    let fetch = json!({"name": "fetch", "image": BUSYBOX, "command": ["touch", "/keys/key"], "volumeMounts": [mount]});
    for (list, item) in [
        ("/spec/volumes", json!({"name": "keys", "emptyDir": {}})),
        ("/spec/containers/0/volumeMounts", mount),
        ("/spec/initContainers", fetch),
    ] {
        let list = web.pointer_mut(list).and_then(Value::as_array_mut);
        list.unwrap().push(item);
    }
    app.apply(&cluster, &web.to_string());
    until(&app, &cluster, "web", "running").await;

    // The mount has one revision, and nothing else.
    app.apply(&cluster, &config("two", "strategy: Immediate"));
    let script = "find /conf -type f -exec cat {} +";
    let exec = ["exec", "web", "-c", "app", "--", "sh", "-c", script];
    let walked = wait_for("the second revision alone", || async {
        match app.kubectl(&cluster, &exec) {
            Ok(found) if found == "x: two\n" => Ok(()),
            other => Err(format!("{other:?}")),
        }
    });
    walked.await.unwrap();
    app.close(&cluster);
}
