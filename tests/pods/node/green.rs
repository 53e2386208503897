//! Nothing reports success for a change that does not run.

use std::time::Instant;

use quorate_harness::{
    cluster::root,
    helm::Helm,
    installation::{self, SYSTEM},
    node::{self, BUSYBOX},
    test_env::condition,
    wait::wait_for,
};
use serde_json::{Value, json};

use super::{OPERATOR, REPLICAS, TestApp, cluster, config};

fn ready(status: &Value) -> Value {
    condition(&json!({"status": status}), "Ready")
}

#[tokio::test(flavor = "multi_thread")]
async fn two_failed_jobs_take_ready_from_their_config() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    let publish = async |x: &str, revision: i64| {
        app.apply(&cluster, &config(x, "strategy: Immediate"));
        let is_done =
            |status: &Value| status["revision"] == revision && ready(status)["status"] == "True";
        app.status(&cluster, "the publication", is_done).await;
    };
    let fail = |name: &str| {
        let container = json!({"name": "app", "image": BUSYBOX, "command": ["false"]});
        let template = json!({"metadata": {"annotations": {"quorate.io/config": "web"}}, "spec": {
            "serviceAccountName": "web", "restartPolicy": "Never", "terminationGracePeriodSeconds": 1,
            "containers": [container]}});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": name},
            "spec": {"backoffLimit": 0, "template": template}});
        app.apply(&cluster, &job.to_string());
        let line = [
            "wait",
            "job",
            name,
            "--for=condition=Failed",
            "--timeout=2m",
        ];
        app.kubectl(&cluster, &line).unwrap();
    };
    publish("one", 1).await;
    publish("two", 2).await;
    // The first Job may be from the second of the publication, and then does not count.
    for name in ["first", "second", "third"] {
        fail(name);
        assert!(name != "first" || app.is_green(&cluster, "web").0);
    }
    let is_stalled = |status: &Value| ready(status)["reason"] == "JobsFailing";
    app.status(&cluster, "the failed Jobs", is_stalled).await;
    let (is_green, text) = app.is_green(&cluster, "web");
    assert!(!is_green && text.contains("second"), "{text}");
    app.plugin(&cluster, "retry web");
    app.plugin(&cluster, "watch web --timeout 1m");
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sub_path_keeps_a_config_unready_until_its_containers_restart() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let app = TestApp::new(&cluster);
    app.kubectl(&cluster, &["create", "serviceaccount", "web"])
        .unwrap();
    let steps = "strategy: Canary, steps: [{pods: 1, bakeTime: 1s}]";
    app.apply(&cluster, &config("one", steps));
    let annotations = json!({"quorate.io/config": "web", "quorate.io/watches-files": "true",
        "quorate.io/volume.web": "files"});
    let container = json!({"name": "app", "image": BUSYBOX, "command": ["sleep", "86400"],
        "volumeMounts": [{"name": "files", "mountPath": "/f.yaml", "subPath": "f.yaml"}]});
    let template = json!({"metadata": {"labels": {"app": "web"}, "annotations": annotations}, "spec": {
        "serviceAccountName": "web", "terminationGracePeriodSeconds": 1, "containers": [container],
        "volumes": [{"name": "files", "configMap": {"name": "web"}}]}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "web"},
        "spec": {"replicas": REPLICAS, "selector": {"matchLabels": {"app": "web"}}, "template": template}});
    app.apply(&cluster, &deployment.to_string());
    app.ready(&cluster).await;
    app.plugin(&cluster, "watch web --timeout 1m");

    app.apply(&cluster, &config("two", steps));
    let is_stalled = |status: &Value| {
        assert!(
            status["revision"] == 1 || ready(status)["status"] != "True",
            "{status}"
        );
        condition(&json!({"status": status}), "Stalled")["status"] == "True"
    };
    let status = &app.status(&cluster, "the stall", is_stalled).await["status"];
    assert_eq!(ready(status)["reason"], "RestartNeeded");
    assert_eq!(status["account"]["change"]["outcome"], "Untried");
    let next = status["account"]["next"].to_string();
    assert!(
        next.contains("subPath") && !next.contains("watches-files"),
        "{next}"
    );

    app.kubectl(&cluster, &["rollout", "restart", "deployment/web"])
        .unwrap();
    let is_ready = |status: &Value| ready(status)["status"] == "True";
    app.status(&cluster, "the restart", is_ready).await;
    app.close(&cluster);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it waits for minutes; `protection::helm` covers Helm"]
async fn helm_reports_an_edit_of_two_deployments_behind_a_migration() {
    if !node::available() {
        return;
    }
    let cluster = &installation::cluster().await.unwrap();
    let kubeconfig = cluster.kubeconfig(0);
    let chart = root().join("tests/pods/node/green").display().to_string();
    let deploy = |helm: &Helm, app: &TestApp, workers: &str, flags: &str| {
        let line = format!(
            "upgrade --install web {chart} -n {} --set=image={BUSYBOX},workers={workers} --wait {flags}",
            app.namespace
        );
        let began = Instant::now();
        let result = helm.run(&line.split_whitespace().collect::<Vec<_>>());
        println!(
            "{workers} {flags}: {} after {:.1?}",
            result.is_ok(),
            began.elapsed()
        );
        result.map_err(|error| error.to_string())
    };
    let serving = |app: &TestApp| {
        let pods = app.get(cluster, &["pods", "-l", "serves"]).unwrap();
        let ready = pods["items"].as_array().unwrap().iter().filter(|pod| {
            condition(pod, "Ready")["status"] == "True"
                && pod["metadata"]["deletionTimestamp"].is_null()
        });
        ready
            .map(|pod| pod["metadata"]["name"].as_str().unwrap().to_owned())
            .collect::<Vec<_>>()
    };
    let all_run = |app: &TestApp, workers: &str| {
        let has_it = |pod: &String| {
            let value = app.kubectl(cluster, &["exec", pod, "--", "sh", "-c", "echo $WORKERS"]);
            value.unwrap().trim() == workers
        };
        let pods = serving(app);
        pods.len() == 4 && pods.iter().all(has_it)
    };
    let install = |helm: &Helm| {
        let app = TestApp::new(cluster);
        deploy(helm, &app, "1", "").unwrap();
        app.plugin(cluster, "watch deployment/api");
        app.plugin(cluster, "watch deployment/web");
        app
    };

    let helm_3 = Helm::version_3(Some(&kubeconfig)).unwrap();
    let old = install(&helm_3);
    deploy(&helm_3, &old, "2", "").unwrap();
    old.plugin(cluster, "watch configmap/web");
    assert!(all_run(&old, "2"));

    let helm = Helm::new(Some(&kubeconfig)).unwrap();
    deploy(&helm, &old, "many", "--server-side=true").unwrap_err();
    let app = install(&helm);
    deploy(&helm, &app, "2", "").unwrap();
    assert!(all_run(&app, "2"));
    deploy(&helm, &app, "2", "").unwrap();
    let before = serving(&app);
    for flags in ["--rollback-on-failure", "", ""] {
        let failure = deploy(&helm, &app, "many", flags).unwrap_err();
        assert!(
            failure.contains("crashed") && !failure.contains("deadline"),
            "{failure}"
        );
        assert!(
            flags.is_empty() || failure.contains("has been rolled back due to"),
            "{failure}"
        );
    }
    assert_eq!(serving(&app), before);

    let is_silent = |of: &Value| condition(of, "Stalled").is_null();
    for name in ["api", "web"] {
        let place = ("deployment", app.namespace.as_str(), name);
        cluster
            .until(place, "the end of the signal", is_silent)
            .await
            .unwrap();
    }
    let scale = |replicas: &str| {
        let line = [
            "-n",
            SYSTEM,
            "scale",
            "deployment/quorate-operator",
            "--replicas",
            replicas,
        ];
        cluster.kubectl(&line).unwrap();
    };
    scale("0");
    let gone = wait_for("the operator to end", || async {
        let pods = cluster.kubectl(&["-n", SYSTEM, "get", "pods", "-l", OPERATOR, "-o", "name"]);
        let pods = pods.unwrap();
        pods.is_empty().then_some(()).ok_or(pods)
    });
    gone.await.unwrap();
    deploy(&helm, &app, "3", "").unwrap();
    assert!(!app.is_green(cluster, "deployment/web").0);
    scale("1");
    app.plugin(cluster, "watch deployment/api --timeout 3m");
    app.plugin(cluster, "watch deployment/web --timeout 3m");
    assert!(all_run(&app, "3"));
}
