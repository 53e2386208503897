//! A release that fails is halted, and the tool that deployed it fails.

use std::{
    io::{Read, Write},
    net::TcpListener,
    path::PathBuf,
    sync::LazyLock,
    thread,
    time::Duration,
};

use quorate_crds::names::{HALTED, LOWERED};
use quorate_harness::test_env::condition;
use serde_json::{Value, json};

use super::*;

pub(super) fn with_image(image: &str) -> Value {
    kind_with_image("Deployment", image)
}

fn kind_with_image(kind: &str, image: &str) -> Value {
    let mut web = hurried(kind, "web");
    web["metadata"]["annotations"][PROTECT] = json!("releases");
    web["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    web
}

/// The port of a server that answers each request with 200.
static GATE_PORT: LazyLock<u16> = LazyLock::new(|| {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n");
        }
    });
    port
});

/// Only the pods of a good image have an address, so any other fails the gate.
pub(super) fn gated(image: &str) -> Value {
    let mut web = with_image(image);
    web["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] =
        json!({"tcpSocket": {"port": 8080}});
    let annotations = &mut web["metadata"]["annotations"];
    annotations["quorate.io/bake-time"] = json!("1m");
    annotations["quorate.io/gate-http"] = json!(GATE_PORT.to_string());
    web
}

fn rollout_status(env: &TestEnv<'_>) -> Result<String, String> {
    let status = env.kubectl(&["rollout", "status", "deployment/web", "--timeout=60s"]);
    status.map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_change_just_after_a_good_release_is_taken_back() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &kind_with_image("StatefulSet", "good")).await;
    let mut next = kind_with_image("StatefulSet", "next");
    next["metadata"]["annotations"]["quorate.io/bake-time"] = json!("10m");
    env.apply(&next.to_string());
    let released = new_pod(&env, "web", &[&first]).await;
    report(&env, &released, true);
    env.until("statefulset-web", "the bake time", |config| {
        config["status"]["account"]["bake"]["endsAt"].is_string()
    })
    .await;

    set_mode(&env, "typo");
    env.until("statefulset-web", "the change to wait", |config| {
        let waiting = condition(config, "SourcesPublished")["message"].to_string();
        waiting.contains("must first show that they work")
    })
    .await;
    env.apply(&kind_with_image("StatefulSet", "next").to_string());
    let canary = new_pod(&env, "web", &[&first, &released]).await;
    assert_eq!(reads(&env, &canary).1, "typo");
    report(&env, &canary, false);
    let restored = new_pod(&env, "web", &[&first, &released, &canary]).await;
    assert_eq!(reads(&env, &restored).1, "good");
    assert_eq!(restored["spec"]["containers"][0]["image"], "next");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_image_is_halted_and_its_verdict_ends_with_its_template() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    let applied = |web: &Value| {
        let file = env.path("web.json").display().to_string();
        fs::write(&file, web.to_string()).unwrap();
        let stored = env.kubectl(&["apply", "-f", &file, "-o=json"]).unwrap();
        serde_json::from_str::<Value>(&stored).unwrap()
    };
    assert_eq!(
        applied(&with_image("bad"))["spec"]["minReadySeconds"],
        32,
        "in the same write"
    );
    let canary = new_pod(&env, "web", &[&first]).await;
    report(&env, &canary, false);
    let failure = rollout_status(&env).unwrap_err();
    assert!(
        failure.contains("exceeded its progress deadline"),
        "{failure}"
    );
    let web = until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;
    assert_eq!(web["spec"]["minReadySeconds"], 570);

    // The controller reports progress when an old pod is replaced.
    let second = replaced(&env, &first, &[&canary]).await;
    report(&env, &second, true);
    let is_back = |web: &Value| web["status"]["readyReplicas"] == 1;
    let web = env.cluster.until(
        ("deployment", &env.namespace, "web"),
        "the old pod",
        is_back,
    );
    let message = condition(&web.await.unwrap(), "Progressing")["message"].to_string();
    assert!(
        message.contains(&format!("{} crashed", name_of(&canary))),
        "{message}"
    );

    assert_eq!(
        applied(&with_image("good"))["spec"]["minReadySeconds"],
        Value::Null
    );
    rollout_status(&env).unwrap();
    env.reason("deployment-web", "Published").await;
    until_verdict(&env, ("deployment", "web"), None).await;
    assert_eq!(
        env.get("pod", name_of(&second))["metadata"]["uid"],
        second["metadata"]["uid"]
    );

    for line in ["rollout restart", "scale --replicas=2"] {
        let line = format!("{line} deployment/web -o=jsonpath={{.spec.minReadySeconds}}");
        let wait = env.kubectl(&line.split(' ').collect::<Vec<_>>()).unwrap();
        assert_eq!(wait, "", "{line}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_waits_at_its_canary_if_its_source_is_created_after_it() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    let mut next = with_image("next");
    next["metadata"]["annotations"]["quorate.io/bake-time"] = json!("5m");
    next["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
        json!([{"configMapRef": {"name": "later"}}]);
    env.apply(&next.to_string());
    assert!(env.get("deployment", "web")["spec"]["minReadySeconds"].is_i64());

    let canary = new_pod(&env, "web", &[&first]).await;
    env.apply("{apiVersion: v1, kind: ConfigMap, metadata: {name: later}, data: {mode: new}}");
    report(&env, &canary, true);
    env.until("deployment-web", "the trial", |config| {
        config["status"]["account"]["state"] == "Trying"
    })
    .await;
    assert!(env.get("deployment", "web")["spec"]["minReadySeconds"].is_i64());
    let old = env.get("pod", name_of(&first));
    assert_eq!(old["metadata"]["uid"], first["metadata"]["uid"]);
    assert!(old["metadata"]["deletionTimestamp"].is_null());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_that_cannot_be_halted_is_reported_and_its_correction_is_not_stuck() {
    let fixture = fixture().await;
    let story = async |kind: &str, reason: &str| {
        let env = with_sources(&fixture.cluster);
        let release = |image| {
            let mut web = kind_with_image(kind, image);
            if kind == "Deployment" {
                web["spec"]["strategy"] = json!({"type": "Recreate"});
            }
            web
        };
        let web = (&*kind.to_lowercase(), "web");
        let first = running_as(&env, &release("good")).await;
        env.apply(&release("bad").to_string());
        let broken = new_pod(&env, "web", &[&first]).await;
        report(&env, &broken, false);
        let failed = until_verdict(&env, web, Some(reason)).await;
        let image = |spec: &Value| spec["containers"][0]["image"].clone();
        assert_eq!(image(&failed["spec"]["template"]["spec"]), "bad");

        env.apply(&release("mended").to_string());
        let mended = new_pod(&env, "web", &[&first, &broken]).await;
        assert_eq!(image(&mended["spec"]), "mended", "{kind}");
        report(&env, &mended, true);
        until_verdict(&env, web, None).await;
        env.reason(&format!("{}-web", web.0), "Published").await;
    };
    tokio::join!(
        story("StatefulSet", "PodsFailing"),
        story("DaemonSet", "PodsFailing"),
        story("Deployment", "ReleaseFailed"),
        a_daemonset_shows_a_lone_change_until_its_correction(&fixture.cluster),
    );
}

async fn a_daemonset_shows_a_lone_change_until_its_correction(cluster: &Cluster) {
    let (env, web) = (with_sources(cluster), ("daemonset", "web"));
    let first = running_as(&env, &hurried("DaemonSet", "web")).await;
    set_mode(&env, "bad");
    let broken = new_pod(&env, "web", &[&first]).await;
    report(&env, &broken, false);
    let restored = new_pod(&env, "web", &[&first, &broken]).await;
    assert_eq!(reads(&env, &restored).1, "good");
    report(&env, &restored, true);
    let is_well = |set: &Value| set["status"]["numberReady"] == 1;
    let well = cluster.until((web.0, &env.namespace, web.1), "its pod", is_well);
    well.await.unwrap();
    until_verdict(&env, web, Some("RolledBack")).await;
    set_mode(&env, "good");
    until_verdict(&env, web, None).await;
}

/// Creates the account, roles and policy of the uninstallation's Job, which no node would run.
async fn account_of_withdrawal(env: &TestEnv<'_>, halted: &Value, serving: &Value) -> PathBuf {
    let helm = Helm::new(Some(&env.cluster.kubeconfig(0))).unwrap();
    let hooks = helm
        .run(&["get", "hooks", "quorate", "-n", SYSTEM])
        .unwrap();
    let is_wanted = |hook: &&str| hook.contains("post-delete") && !hook.contains("kind: Job");
    let hooks: Vec<_> = hooks.split("\n---\n").filter(is_wanted).collect();
    let file = env.path("hooks.yaml").display().to_string();
    fs::write(&file, hooks.join("\n---\n")).unwrap();
    env.cluster.kubectl(&["apply", "-f", &file]).unwrap();

    let account = "quorate-system:quorate-withdrawal";
    let user = format!("--as=system:serviceaccount:{account}");
    // kubectl reads a subresource before it patches it.
    for line in [
        "create role reader --verb=get --resource=deployments/status".to_owned(),
        format!("create rolebinding reader --role=reader --serviceaccount={account}"),
    ] {
        env.kubectl(&line.split(' ').collect::<Vec<_>>()).unwrap();
    }
    let run = |line: &[&str]| {
        let answer = env.kubectl(&[line, &[&user, "--dry-run=server"]].concat());
        answer.map_err(|error| error.to_string())
    };
    let conditions = r#"{"status": {"conditions": [{"type": "Available", "status": "Unknown"}]}}"#;
    for line in [
        &["delete", "pod", name_of(serving)][..],
        &["set", "image", "deployment/web", "app=other"],
        &[
            "patch",
            "deployment/web",
            "-p",
            r#"{"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": "9%"}}}}"#,
        ],
        &[
            "patch",
            "deployment/web",
            "-p",
            r#"{"spec": {"minReadySeconds": 9}}"#,
        ],
        &[
            "patch",
            "deployment/web",
            "--subresource=status",
            "-p",
            conditions,
        ],
    ] {
        // The roles and the policy apply with a delay.
        let denied = wait_for("the policy's denial", || async {
            match run(line) {
                Err(error) if error.contains("Quorate's withdrawal may only") => Ok(()),
                other => Err(format!("{line:?}: {other:?}")),
            }
        });
        denied.await.unwrap();
    }
    run(&["delete", "pod", name_of(halted)]).unwrap();
    env.cluster.kubeconfig_of(account).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_that_fail_a_gate_get_no_traffic_and_a_withdrawal_frees_them() {
    let mut fixture = fixture_alone().await;
    let Fixture { cluster, operator } = &mut *fixture;
    let env = with_sources(cluster);
    let first = running_as(&env, &gated("good")).await;
    let lowered = json!({"metadata": {"annotations": {LOWERED: "maxSurge=1%"}}, "spec": {"strategy": {"rollingUpdate": {"maxSurge": "1%"}}}});
    env.apply(&gated("bad").to_string());
    let canary = new_pod(&env, "web", &[&first]).await;
    assert_eq!(canary["spec"]["schedulingGates"], Value::Null);
    report(&env, &canary, true);
    let successor = new_pod(&env, "web", &[&first, &canary]).await;
    assert_eq!(
        successor["spec"]["schedulingGates"],
        json!([{"name": HALTED}])
    );
    until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;

    drop(operator.take());
    env.kubectl(&["patch", "deployment/web", "-p", &lowered.to_string()])
        .unwrap();
    let account = account_of_withdrawal(&env, &successor, &first).await;
    let mut withdrawal = Command::new(programs::path_of("quorate-operator").unwrap());
    withdrawal.env("KUBECONFIG", account);
    withdrawal.args([
        "--withdraw",
        "--workload-kinds=Deployment",
        "--namespace",
        &env.namespace,
    ]);
    assert!(withdrawal.status().unwrap().success());
    let web = until_verdict(&env, ("deployment", "web"), None).await;
    assert_eq!(web["spec"]["minReadySeconds"], Value::Null);
    assert_eq!(condition(&web, "Progressing")["status"], "True");
    assert_eq!(web["spec"]["strategy"]["rollingUpdate"]["maxSurge"], "25%");
    let plain = new_pod(&env, "web", &[&first, &canary, &successor]).await;
    assert_eq!(plain["spec"]["schedulingGates"], Value::Null);
    // Without the operator, a release is a plain one.
    env.apply(&gated("next").to_string());
    let web = env.get("deployment", "web");
    assert_eq!(web["spec"]["minReadySeconds"], Value::Null);
    env.kubectl(&["delete", "deployment", "web"]).unwrap();
}

/// The seconds after which the played kubelet restarts a container.
const RESTART_PAUSE: i64 = 5;

/// Reports the new pods of a namespace while a command runs: those with a bad mode keep crashing.
pub(super) fn with_kubelet<T: Send>(env: &TestEnv<'_>, command: impl FnOnce() -> T + Send) -> T {
    let path = format!("/api/v1/namespaces/{}/pods", env.namespace);
    thread::scope(|scope| {
        let running = scope.spawn(command);
        while !running.is_finished() {
            let pods = env.cluster.list("pod", &env.namespace).unwrap();
            let starts = |pod: &&Value| {
                let crashed_at =
                    pod.pointer("/status/containerStatuses/0/lastState/terminated/finishedAt");
                let age = |at: &str| {
                    jiff::Timestamp::now()
                        .duration_since(at.parse().unwrap())
                        .as_secs()
                };
                let is_due = crashed_at.and_then(Value::as_str).map(age) >= Some(RESTART_PAUSE);
                is_due
                    || (pod["status"]["phase"] == "Pending"
                        && pod["spec"]["schedulingGates"].is_null())
            };
            for pod in pods.iter().filter(starts) {
                let status = status_of(pod, reads(env, pod).1 != "bad");
                // The pod may be gone.
                let _ = env
                    .cluster
                    .merge(&format!("{path}/{}/status", name_of(pod)), &status);
            }
            thread::park_timeout(Duration::from_millis(200));
        }
        running.join().unwrap()
    })
}

/// Writes a chart whose Deployment has a checksum of its ConfigMap, and returns its folder.
pub(super) fn chart_with(env: &TestEnv<'_>, spec: &Value, has_config: bool) -> String {
    let (chart, mode) = (env.path("chart"), "{{ .Values.mode }}");
    fs::create_dir_all(chart.join("templates")).unwrap();
    let mut web = hurried("Deployment", "web");
    web["spec"]["template"]["metadata"]["annotations"] = json!({"checksum": mode});
    (web["spec"].as_object_mut().unwrap()).extend(spec.as_object().unwrap().clone());
    let config = has_config.then(|| {
        web["metadata"]["annotations"] = Value::Null;
        let spec = json!({"workload": {"kind": "Deployment", "name": "web"}, "rollout": {"bakeTime": "2s"}});
        json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "deployment-web"}, "spec": spec})
    });
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "web"}, "data": {"mode": mode}});
    let files = [
        (
            "Chart",
            json!({"apiVersion": "v2", "name": "web", "version": "0.1.0"}),
        ),
        ("templates/web", web),
        ("templates/map", map),
    ];
    for (name, object) in files
        .into_iter()
        .chain(config.map(|config| ("templates/config", config)))
    {
        fs::write(chart.join(format!("{name}.yaml")), object.to_string()).unwrap();
    }
    chart.display().to_string()
}

/// `CORRECTIONS` says how often each chart gets a bad value and its correction.
#[tokio::test(flavor = "multi_thread")]
async fn helm_fails_for_a_bad_value_and_no_old_verdict_fails_its_correction() {
    let fixture = fixture().await;
    let kubeconfig = fixture.cluster.kubeconfig(0);
    let (helm_4, helm_3) = (
        Helm::new(Some(&kubeconfig)).unwrap(),
        Helm::version_3(Some(&kubeconfig)).unwrap(),
    );
    let in_place =
        json!({"replicas": 2, "strategy": {"rollingUpdate": {"maxSurge": 0, "maxUnavailable": 1}}});
    let rolls_back = ["--rollback-on-failure", "--timeout=2m"];
    let rounds = std::env::var("CORRECTIONS").map_or(1, |rounds| rounds.parse().unwrap());
    let story = async |(helm, on_failure): (&Helm, [&str; 2]), spec: Value, has_config| {
        let env = with_sources(&fixture.cluster);
        env.kubectl(&["delete", "configmap", "web"]).unwrap();
        let chart = chart_with(&env, &spec, has_config);
        let upgrade = |mode: &str, flags: [&str; 2]| {
            let mode = format!("--set=mode={mode}");
            let line = [
                "upgrade",
                "--install",
                "web",
                &chart,
                "-n",
                &env.namespace,
                &mode,
                flags[0],
                flags[1],
            ];
            with_kubelet(&env, || helm.run(&line).map_err(|error| error.to_string()))
        };
        let mut good = String::new();
        for round in 0..=rounds {
            if round > 0 {
                let failure = upgrade("bad", on_failure).unwrap_err();
                assert!(failure.contains("has been rolled back"), "{failure}");
                let has_waited = failure.contains("context deadline exceeded");
                assert_eq!(has_waited, on_failure != rolls_back, "{failure}");
                assert_eq!(env.get("configmap", "web")["data"]["mode"], good);
            }
            good = format!("good-{round}");
            upgrade(&good, ["--wait", "--timeout=2m"]).unwrap();
            env.reason("deployment-web", "Published").await;
        }
    };
    story((&helm_4, rolls_back), json!({}), false).await;
    story((&helm_4, rolls_back), in_place, false).await;
    story((&helm_4, rolls_back), json!({}), true).await;
    story((&helm_3, ["--atomic", "--timeout=15s"]), json!({}), false).await;
}

/// A change of the ConfigMap alone leaves the generation of its config as it is.
#[tokio::test(flavor = "multi_thread")]
async fn helm_gets_the_verdict_of_its_own_config_map() {
    let fixture = fixture().await;
    let helm = Helm::new(Some(&fixture.cluster.kubeconfig(0))).unwrap();
    let env = with_sources(&fixture.cluster);
    let chart = env.path("chart");
    fs::create_dir_all(chart.join("templates")).unwrap();
    let spec = json!({
        "layers": [{"name": "own", "configMapRef": {"name": "app"}}],
        "files": [{"path": "app.json"}],
        "validation": {"rules": [{"rule": "has(self.port)"}]},
    });
    let files = [
        (
            "Chart",
            json!({"apiVersion": "v2", "name": "app", "version": "0.1.0"}),
        ),
        (
            "templates/map",
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "app"}, "data": {"{{ .Values.key }}": "{{ .Values.number }}"}}),
        ),
        (
            "templates/config",
            json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "app"}, "spec": spec}),
        ),
    ];
    for (name, object) in files {
        fs::write(chart.join(format!("{name}.yaml")), object.to_string()).unwrap();
    }
    let chart = chart.display().to_string();
    let deploy = |key: &str, number: u32| {
        let values = format!("--set=key={key},number={number}");
        helm.run(&[
            "upgrade",
            "--install",
            "app",
            &chart,
            "-n",
            &env.namespace,
            &values,
            "--wait",
            "--timeout=2m",
        ])
    };
    deploy("port", 80).unwrap();
    for round in 1..=3 {
        let failure = deploy("prot", 8000 + round).unwrap_err().to_string();
        assert!(failure.contains("has(self.port)"), "{failure}");
        deploy("port", 8000 + round).unwrap();
    }
}
