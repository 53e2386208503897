//! Outputs, restarts and pins, as the pods of docs/examples/restart.yaml see them.

use quorate_harness::{Cluster, node::BUSYBOX, wait::wait_for};

use super::{TestApp, cluster};

const EXAMPLE: &str = include_str!("../../../docs/examples/restart.yaml");

/// Waits until the only pod has started with this variable and this file.
async fn started_with(app: &TestApp, cluster: &Cluster, variable: &str, file: &str) {
    let expected = format!("{variable}, greeting: {file}\n");
    wait_for(&expected, || async {
        let pods = app.pods(cluster)?;
        let [pod] = &pods[..] else {
            return Err(format!("{pods:?}"));
        };
        match cluster.log(&app.namespace, &pod.name, "app") {
            Ok(log) if log == expected => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn files_restart_and_roll_back_with_the_code() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let (config, deployment) = EXAMPLE.split_once("---\n").unwrap();
    app.apply(&cluster, config);
    app.status(&cluster, "the output", |status| {
        status["outputs"][0]["revision"] == 1
    })
    .await;
    app.apply(&cluster, &deployment.replace("busybox:1.37", BUSYBOX));
    started_with(&app, &cluster, "hello", "hello").await;
    for greeting in ["two", "three"] {
        app.apply(&cluster, &config.replace("hello", greeting));
        started_with(&app, &cluster, greeting, greeting).await;
    }

    // Files come back with the template. An output has one name, and stays with the head.
    app.kubectl(&cluster, &["rollout", "undo", "deployment/web"])
        .unwrap();
    started_with(&app, &cluster, "three", "two").await;
    app.status(&cluster, "the undo to be left alone", |status| {
        status["restarts"][0]["state"] == "Held"
            && status["pods"]["summary"] == "0/0 (1 pinned)"
            && status["pins"][0]["pods"] == 0
    })
    .await;
    let shown = app.plugin(&cluster, "status web -o wide");
    let rows: Vec<String> = shown
        .lines()
        .filter(|line| line.starts_with("ReplicaSet/web-"))
        .map(|line| {
            line.split_whitespace()
                .skip(1)
                .collect::<Vec<_>>()
                .join(" ")
        })
        .collect();
    assert_eq!(rows, ["3 0", "2 1"], "{shown}");

    // A pinned pod does not move, neither by a crash of its sidecar nor when it is replaced.
    let pod = app.pods(&cluster).unwrap().remove(0);
    cluster
        .node
        .as_ref()
        .unwrap()
        .kill_container(&pod.container)
        .unwrap();
    cluster
        .until(
            ("pod", &app.namespace, &pod.name),
            "the next sidecar",
            |pod| {
                let sidecar = &pod["status"]["initContainerStatuses"][0];
                sidecar["restartCount"] == 1 && sidecar["started"] == true
            },
        )
        .await
        .unwrap();
    let read = [
        "exec",
        &pod.name,
        "-c=app",
        "--",
        "cat",
        "/etc/quorate/web/app.yaml",
    ];
    assert_eq!(app.kubectl(&cluster, &read).unwrap(), "greeting: two\n");
    app.kubectl(&cluster, &["delete", "pod", &pod.name, "--wait=false"])
        .unwrap();
    started_with(&app, &cluster, "three", "two").await;

    // New code and new content in one step, as the docs describe it. One undo takes both back.
    let run = |arguments: &[&str]| app.kubectl(&cluster, arguments).unwrap();
    run(&["rollout", "pause", "deployment/web"]);
    app.apply(&cluster, &config.replace("hello", "four"));
    let code = deployment.replace("echo $GREETING", "echo new code");
    app.apply(&cluster, &code.replace("busybox:1.37", BUSYBOX));
    app.status(&cluster, "the pin", |status| {
        status["restarts"][0]["state"] == "Paused"
    })
    .await;
    run(&["rollout", "resume", "deployment/web"]);
    started_with(&app, &cluster, "new code", "four").await;
    run(&["rollout", "undo", "deployment/web"]);
    started_with(&app, &cluster, "four", "two").await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_statefulset_undoes_its_first_restart() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let (config, deployment) = EXAMPLE.split_once("---\n").unwrap();
    let set = deployment
        .replace("busybox:1.37", BUSYBOX)
        .replace("kind: Deployment", "kind: StatefulSet")
        .replace("\nspec:\n", "\nspec:\n  serviceName: web\n")
        .replace("config: web", "config: web, quorate.io/revision.web: '1'");
    app.apply(&cluster, config);
    app.status(&cluster, "the output", |status| {
        status["outputs"][0]["revision"] == 1
    })
    .await;
    app.apply(&cluster, &set);
    started_with(&app, &cluster, "hello", "hello").await;

    app.apply(&cluster, &config.replace("hello", "two"));
    started_with(&app, &cluster, "two", "two").await;
    app.status(&cluster, "the restart", |status| {
        status["restarts"][0]["state"] == "Restarted"
    })
    .await;

    // Only a ControllerRevision has pinned revision 1 in the meantime.
    app.kubectl(&cluster, &["rollout", "undo", "statefulset/web"])
        .unwrap();
    started_with(&app, &cluster, "two", "hello").await;
    app.status(&cluster, "the undo to be left alone", |status| {
        status["restarts"][0]["state"] == "Held"
    })
    .await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn outputs_restart_and_a_bad_start_rolls_back() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let (config, deployment) = EXAMPLE.split_once("---\n").unwrap();
    let config = config.replace(
        "files:\n",
        "files:\n  - {path: b.env, template: GREETING=other}\n",
    );
    app.apply(&cluster, &config);
    app.status(&cluster, "the output", |status| {
        status["outputs"][0]["revision"] == 1
    })
    .await;
    let probe = "{periodSeconds: 1, exec: {command: [grep, hello, /etc/quorate/web/app.yaml]}}";
    let deployment = deployment.replace("busybox:1.37", BUSYBOX);
    app.apply(
        &cluster,
        &format!("{deployment}        readinessProbe: {probe}\n"),
    );
    started_with(&app, &cluster, "hello", "hello").await;

    let config = config.replace("variablesFrom: app.env", "variablesFrom: b.env");
    app.apply(&cluster, &config);
    started_with(&app, &cluster, "other", "hello").await;
    app.status(&cluster, "a restart without a revision", |status| {
        status["restarts"][0]["state"] == "Restarted"
            && status["revision"] == 1
            && status["pods"]["summary"] == "1/1"
    })
    .await;

    let broken = config.replace("hello", "broken")
        + "  rollout: {strategy: Immediate, progressDeadline: 5s}\n";
    app.apply(&cluster, &broken);
    app.status(&cluster, "the rollback", |status| {
        let restart = &status["restarts"][0];
        status["rolledBack"] == 2 && restart["pinned"] == 3 && restart["state"] == "Restarted"
    })
    .await;
    started_with(&app, &cluster, "other", "hello").await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_pod_checks_a_change_before_its_end() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    let (config, deployment) = EXAMPLE.split_once("---\n").unwrap();
    let annotations = "config: web, quorate.io/revision.web: '1', quorate.io/check-container: app, \
        quorate.io/check-command: grep -v bad /etc/quorate/web/app.yaml";
    let deployment = deployment
        .replace("busybox:1.37", BUSYBOX)
        .replace("\nspec:\n", "\nspec:\n  strategy: {type: Recreate}\n")
        .replace("config: web", annotations);
    app.apply(&cluster, config);
    app.status(&cluster, "the output", |status| {
        status["outputs"][0]["revision"] == 1
    })
    .await;
    app.apply(&cluster, &deployment);
    started_with(&app, &cluster, "hello", "hello").await;
    let before = app.pods(&cluster).unwrap().remove(0);

    app.apply(&cluster, &config.replace("hello", "bad"));
    app.status(&cluster, "the rollback", |status| {
        status["rolledBack"] == 2 && status["restarts"][0]["state"] == "Unchanged"
    })
    .await;
    assert_eq!(app.pods(&cluster).unwrap()[0].uid, before.uid);

    app.apply(&cluster, &config.replace("hello", "two"));
    started_with(&app, &cluster, "two", "two").await;
    app.close(&cluster);
}
