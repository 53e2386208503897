//! What the owner of a workload is told, by the plugin, the events and the metrics.

use super::{
    aftermath::{crash_with_message, kubectl, plugin},
    releases::with_image,
    *,
};

const CONFIG: &str = "deployment-web";

async fn until_state(env: &TestEnv<'_>, state: &str) -> Value {
    let has_it = |config: &Value| config["status"]["account"]["state"] == state;
    env.until(CONFIG, state, has_it).await["status"]["account"].take()
}

/// The reasons and messages of the workload's events that Quorate has written.
fn own_events(env: &TestEnv<'_>) -> Vec<String> {
    let events = env.cluster.list("event", &env.namespace).unwrap();
    let is_own = |event: &&Value| {
        let reporter = event["reportingComponent"].as_str().unwrap_or_default();
        event["involvedObject"]["kind"] == "Deployment" && reporter.contains("quorate")
    };
    let own = events.iter().filter(is_own);
    own.map(|event| format!("{}: {}", event["reason"], event["message"]))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_halted_release_is_told_by_its_variable_before_and_after_the_rollback() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    kubectl(&env, "set env deployment/web POOL=hunter2 --containers=app").unwrap();
    crash_with_message(&env, &new_pod(&env, "web", &[&first]).await);
    until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;
    let log = ("secret", &*env.namespace, "deployment-web.quorate-failure");
    env.cluster
        .until(log, "the log", Value::is_object)
        .await
        .unwrap();

    let shown = plugin(
        &env,
        "status deployment/web --exit-code",
        3,
        "web: release halted",
    );
    for part in [
        "1 pod is serving, on the old version",
        "variable POOL in app: (none) -> hunter2, changed by kubectl set",
        "unknown option",
        "`kubectl rollout undo deployment/web -n",
    ] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(!shown.contains("configmap/web"), "{shown}");
    plugin(&env, "status", 0, "release halted");
    assert!(
        kubectl(&env, "get dcfg")
            .unwrap()
            .contains("release halted")
    );
    let piped = plugin(
        &env,
        "watch deployment/web",
        3,
        "Failed: the release of variable POOL",
    );
    let stored = kubectl(&env, "get events,dcfg -o json").unwrap();
    assert!(!(piped + &stored).contains("hunter2"));
    let mut events = own_events(&env);
    events.retain(|event| !event.contains("the workload is starting pods"));
    let has_outcome = |event: &String| event.contains(r#": "the release of variable POOL"#);
    assert!(
        (1..=3).contains(&events.len()) && events.iter().all(has_outcome),
        "{events:#?}"
    );
    let operator = fixture.operator.as_ref().unwrap();
    let series = format!(
        r#"workload_state{{namespace="{}",name="{CONFIG}",kind="Deployment",workload="web",state="Halted"}} 1"#,
        env.namespace
    );
    let exported = wait_for("the series", || async {
        let (_, metrics) = operator.get("/metrics").await.unwrap();
        metrics.contains(&series).then_some(()).ok_or(metrics)
    });
    exported.await.unwrap();

    let before = env.get("dcfg", CONFIG)["metadata"]["annotations"].take();
    for command in ["undo deployment/web", "abort deployment/web"] {
        plugin(
            &env,
            command,
            3,
            "To roll it back, run `kubectl rollout undo",
        );
    }
    assert_eq!(env.get("dcfg", CONFIG)["metadata"]["annotations"], before);

    kubectl(&env, "rollout undo deployment/web").unwrap();
    until_state(&env, "Stable").await;
    let shown = plugin(
        &env,
        "status deployment/web",
        0,
        "back on the earlier version",
    );
    assert!(
        shown.contains("crashed") && shown.contains("unknown option"),
        "{shown}"
    );
    let history = plugin(
        &env,
        "history deployment/web",
        0,
        "reverted the failed change",
    );
    assert_eq!(history.matches("halted").count(), 1, "{history}");
    assert!(!history.contains("configmap"), "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_without_its_image_has_kubelets_reason() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    env.apply(&with_image("typo").to_string());
    let canary = new_pod(&env, "web", &[&first]).await;
    let state = json!({"waiting": {"reason": "ImagePullBackOff"}});
    let container = json!({"name": "app", "image": "typo", "imageID": "", "ready": false, "restartCount": 0, "state": state});
    let path = format!(
        "/api/v1/namespaces/{}/pods/{}/status",
        env.namespace,
        name_of(&canary)
    );
    let patch = json!({"status": {"containerStatuses": [container]}});
    env.cluster.merge(&path, &patch).unwrap();
    let has_cause = |config: &Value| config["status"]["account"]["cause"].is_string();
    env.until(CONFIG, "the cause", has_cause).await;
    let shown = plugin(
        &env,
        "status deployment/web",
        0,
        "ImagePullBackOff (image typo)",
    );
    assert!(shown.contains("check the image's name"), "{shown}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_source_names_its_other_readers_and_a_retry_is_no_new_change() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    for (name, source) in [("report", "web"), ("unrelated", "other")] {
        let container = json!({"name": "job", "image": "none", "envFrom": [{"configMapRef": {"name": source}}]});
        let pods = json!({"spec": {"restartPolicy": "Never", "containers": [container]}});
        let spec = json!({"schedule": "0 0 1 1 *", "suspend": true, "jobTemplate": {"spec": {"template": pods}}});
        let job = json!({"apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": name}, "spec": spec});
        env.apply(&job.to_string());
    }
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    set_mode(&env, "bad");
    report(&env, &new_pod(&env, "web", &[&first]).await, false);
    let account = until_state(&env, "TakenBack").await;
    let readers = "configmap/web is also read by CronJob report, whose next pods get the failed \
        change; docs/recipes/cron-job.md shows how to protect a CronJob";
    assert_eq!(account["notes"][0], readers);

    plugin(
        &env,
        "retry deployment/web",
        0,
        "the change of configmap/web (mode) is tried again",
    );
    until_state(&env, "Trying").await;
    let history = plugin(&env, "history deployment/web", 0, "rolled back, then");
    assert_eq!(history.matches("configmap/web").count(), 1, "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_finds_the_values_and_the_commits_of_a_workload() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    running(&env).await;
    for line in [
        "create role viewer --verb=get,list --resource=configmaps,dcfg,deployments",
        "create rolebinding viewer --role=viewer --user=viewer",
    ] {
        kubectl(&env, line).unwrap();
    }
    until_state(&env, "Stable").await;
    for line in ["explain deployment/web", "explain --search mode=good"] {
        let shown = plugin(&env, &format!("{line} --as viewer"), 0, "\"good\"");
        assert!(!shown.contains("password"), "{shown}");
    }
    plugin(&env, "explain --search password", 2, "no key or value");

    let metadata =
        |cause| json!({"name": "web", "annotations": {"kubernetes.io/change-cause": cause}});
    let next = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata("commit 1"), "data": {"mode": "next"}});
    let file = env.path("next.json");
    std::fs::write(&file, next.to_string()).unwrap();
    let preview = format!("diff -f {} --exit-code --as viewer", file.display());
    let shown = plugin(&env, &preview, 5, "+next");
    assert!(
        shown.contains("not checked: you may not read Secret"),
        "{shown}"
    );

    let until_cause = async |cause: &str| {
        let has_it =
            |config: &Value| config["status"]["account"]["history"][0]["changeCause"] == cause;
        env.until(CONFIG, cause, has_it).await;
    };
    env.apply(&next.to_string());
    until_cause("commit 1").await;
    plugin(
        &env,
        "history --since 1h --as viewer",
        0,
        "Change-cause: commit 1",
    );
    let template = json!({"spec": {"containers": [{"name": "app", "image": "next"}]}});
    let release = json!({"metadata": metadata("commit 2"), "spec": {"template": template}});
    env.kubectl(&["patch", "deployment/web", "-p", &release.to_string()])
        .unwrap();
    until_cause("commit 2").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_held_change_shows_its_difference_and_cannot_be_undone() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let set_file = |text: &str| {
        let path = format!("/api/v1/namespaces/{}/configmaps/web", env.namespace);
        let patch = json!({"data": {"app.json": text}});
        env.cluster.merge(&path, &patch).unwrap();
    };
    set_file("[1]");
    running(&env).await;
    set_file("[1,");
    until_state(&env, "Held").await;
    let shown = plugin(&env, "status deployment/web", 0, "change held");
    assert!(
        shown.contains("+[1,") && shown.contains("quorate allow"),
        "{shown}"
    );
    plugin(&env, "undo deployment/web", 3, "has reached no pod");
    plugin(
        &env,
        "allow deployment/web",
        0,
        "configmap/web (app.json) is allowed",
    );
    until_state(&env, "Trying").await;
    plugin(&env, "history deployment/web", 0, "held, then being tried");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_shows_a_release_and_controls_a_change() {
    let fixture = fixture().await;
    crate::plugin::dashboard::run_on(&fixture.cluster, "release.test.js").await;
}
