//! A pod whose volume is replaced, and pods that want only a lock.

use quorate_harness::{Cluster, installation::pod, node::BUSYBOX, wait::wait_for};
use serde_json::{Value, json};

use super::{TestApp, cluster, config};

/// Waits until the output of kubectl contains a text.
async fn until(app: &TestApp, cluster: &Cluster, line: &str, text: &str) -> String {
    let arguments: Vec<_> = line.split(' ').collect();
    let printed = wait_for(text, || async {
        match app.kubectl(cluster, &arguments) {
            Ok(output) if output.contains(text) => Ok(output),
            other => Err(format!("{other:?}")),
        }
    });
    printed.await.unwrap()
}

fn injected(name: &str, annotations: &Value) -> Value {
    let labels = json!({"quorate.io/inject": "true"});
    let mut pod = pod(&json!({"name": name, "labels": labels, "annotations": annotations}));
    pod["spec"]["serviceAccountName"] = json!("web");
    pod
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_volume_keeps_its_mounts_and_modes() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    for line in [
        "serviceaccount web",
        "secret generic key --from-literal=id=x",
    ] {
        let arguments: Vec<_> = ["create"].into_iter().chain(line.split(' ')).collect();
        app.kubectl(&cluster, &arguments).unwrap();
    }
    let annotations = json!({"quorate.io/config": "web", "quorate.io/volume.web": "conf"});
    let mut web = injected("web", &annotations);
    web["spec"]["volumes"] = json!([
        {"name": "conf", "secret": {"secretName": "gone", "defaultMode": 0o400,
            "items": [{"key": "f.yaml", "path": "app.yaml"}]}},
        {"name": "key", "secret": {"secretName": "key", "defaultMode": 0o400}},
    ]);
    web["spec"]["containers"][0]["volumeMounts"] = json!([
        {"name": "conf", "mountPath": "/conf"},
        {"name": "key", "mountPath": "/conf/key"},
        {"name": "conf", "mountPath": "/one.yaml", "subPath": "app.yaml"},
    ]);
    app.apply(&cluster, &web.to_string());
    let events = until(&app, &cluster, "describe pod web", "web.quorate").await;
    assert!(events.contains("waiting for config web: "), "{events}");

    for x in ["one", "two"] {
        app.apply(&cluster, &config(x, "strategy: Immediate"));
        app.until_file_has(&cluster, ("web", "/conf/app.yaml"), x)
            .await;
        app.until_file_has(&cluster, ("web", "/one.yaml"), "one")
            .await;
    }
    let script = "stat -Lc %a /conf/app.yaml /conf/key/id; ! touch /conf/new && ! ls /etc/quorate";
    let exec = ["exec", "web", "-c", "app", "--", "sh", "-c", script];
    assert_eq!(app.kubectl(&cluster, &exec).unwrap(), "440\n400\n");

    let status = &cluster.get("pod", &app.namespace, "web")["status"];
    let id = status["containerStatuses"][0]["containerID"].as_str();
    let node = cluster.node.as_ref().unwrap();
    node.kill_container(id.unwrap()).unwrap();
    app.until_file_has(&cluster, ("web", "/one.yaml"), "two")
        .await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn init_containers_migrate_one_after_the_other() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let account = format!("--serviceaccount={}:web", app.namespace);
    let binding = [
        "create",
        "rolebinding",
        "web",
        "--clusterrole=quorate-locks",
        &account,
    ];
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    app.kubectl(&cluster, &binding).unwrap();
    let annotations = json!({"quorate.io/api": "unix", "quorate.io/lock.migrate": "schema"});
    for (name, script, text) in [
        ("a", "echo holds $QUORATE_LOCK; sleep 86400", "holds schema"),
        ("b", "echo migrated", "waiting for lock schema"),
    ] {
        let mut pod = injected(name, &annotations);
        pod["spec"]["initContainers"] = json!([{"name": "migrate", "image": BUSYBOX, "command": ["sh", "-c"], "args": [script]}]);
        app.apply(&cluster, &pod.to_string());
        let log = until(&app, &cluster, &format!("logs {name} -c migrate"), text).await;
        assert!(!log.contains("migrated"), "{log}");
    }
    app.kubectl(&cluster, &["delete", "pod", "a", "--wait=false"])
        .unwrap();
    until(&app, &cluster, "logs b -c migrate", "migrated").await;
    until(&app, &cluster, "get pod b", "Running").await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn files_are_as_readable_as_in_a_secret_volume() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    for line in [
        "serviceaccount web",
        "secret generic key --from-literal=id=hunter2",
    ] {
        let arguments: Vec<_> = ["create"].into_iter().chain(line.split(' ')).collect();
        app.kubectl(&cluster, &arguments).unwrap();
    }
    let copied = "filesFrom: [{secretRef: {name: key}}]\n  files:";
    app.apply(&cluster, &config("one", "").replace("files:", copied));
    let private = json!([{"name": "key", "secret": {"secretName": "key", "defaultMode": 0o400}}]);

    // This server begins as root, and loses its groups when it changes its user.
    let mut web = injected("web", &json!({"quorate.io/config": "web"}));
    let server = [
        "httpd",
        "-f",
        "-p",
        "8080",
        "-h",
        "/etc/quorate",
        "-u",
        "101:101",
    ];
    web["spec"]["securityContext"] = json!({});
    web["spec"]["containers"] = json!([{"name": "app", "image": BUSYBOX, "command": server,
        "volumeMounts": [{"name": "key", "mountPath": "/key"}]}]);
    web["spec"]["volumes"] = private.clone();
    let label = [
        "label",
        "namespace",
        &app.namespace,
        "pod-security.kubernetes.io/enforce-",
    ];
    app.kubectl(&cluster, &label).unwrap();
    app.apply(&cluster, &web.to_string());

    let annotations = json!({"quorate.io/config": "web", "quorate.io/volume.web": "key", "quorate.io/user": "999"});
    let mut db = injected("db", &annotations);
    db["spec"]["containers"][0]["securityContext"]["runAsUser"] = json!(999);
    db["spec"]["containers"][0]["volumeMounts"] = json!([{"name": "key", "mountPath": "/key"}]);
    db["spec"]["volumes"] = private;
    app.apply(&cluster, &db.to_string());

    let fetch = "exec web -c app -- wget -qO- http://127.0.0.1:8080/web/id";
    until(&app, &cluster, fetch, "hunter2").await;
    let stat = |pod: &str| format!("exec {pod} -c app -- stat -Lc %a,%u /key/id");
    until(&app, &cluster, &stat("web"), "400,0").await;
    until(&app, &cluster, &stat("db"), "400,999").await;
    app.close(&cluster);
}
