//! An edit of a ConfigMap that configs with sidecars and protected workloads read.

use quorate_harness::files;

use super::*;

/// Runs the plugin, and returns its exit code and all that it has printed.
fn plugin(env: &TestEnv<'_>, arguments: &str) -> (i32, String) {
    let mut command = Command::new(programs::path_of("kubectl-quorate").unwrap());
    command.env("KUBECONFIG", env.cluster.kubeconfig(0));
    let output = command
        .args(["-n", &env.namespace])
        .args(arguments.split(' '))
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

fn reader_spec(name: &str, bake: &str, more: &str) -> String {
    format!(
        "{{filesFrom: [{{configMapRef: {{name: web}}}}{more}], rollout: {{stepBakeTime: {bake}}}, \
         selector: {{matchLabels: {{app: {name}}}}}}}"
    )
}

/// Starts a pod whose check records each mode that it is asked about. It refuses `bad`, and a mode
/// with the pod's name.
async fn checking_pod(env: &TestEnv<'_>, name: &str) -> Program {
    let (check, tries) = (env.path(&format!("check-{name}")), env.path("tries"));
    let script = format!(
        "#!/bin/sh\nmode=$(cat \"$QUORATE_STAGED\"/*mode)\necho \"$mode {name}\" >>{}\n\
         [ \"$mode\" != bad ] && [ \"$mode\" != {name} ]\n",
        tries.display()
    );
    files::program(&check, &script).unwrap();
    let sidecar = env
        .pod_with_sidecar(name, name, &["--check-exec", &check.display().to_string()])
        .await;
    let path = format!("/api/v1/namespaces/{}/pods/{name}", env.namespace);
    let watches = json!({"metadata": {"annotations": {"quorate.io/watches-files": "true"}}});
    env.cluster.merge(&path, &watches).unwrap();
    sidecar
}

/// Starts configs of one pod each, which read the ConfigMap `web` and perhaps `more`.
async fn configs(env: &TestEnv<'_>, names: &[String], more: &str) -> Vec<Program> {
    let mut sidecars = Vec::new();
    for name in names {
        sidecars.push(checking_pod(env, name).await);
    }
    let manifests = names
        .iter()
        .map(|name| env.config(name, &reader_spec(name, "1s", more)));
    env.apply(&manifests.collect::<Vec<_>>().join("---\n"));
    for name in names {
        env.until(name, "its pod's report", |config| {
            config["status"]["pods"]["applied"] == 1
        })
        .await;
    }
    sidecars
}

fn numbered(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("app-{number:02}"))
        .collect()
}

/// The pods whose checks have seen a mode.
fn tried(env: &TestEnv<'_>, mode: &str) -> Vec<String> {
    let tries = fs::read_to_string(env.path("tries")).unwrap();
    let pods = tries
        .lines()
        .filter_map(|line| line.strip_prefix(mode)?.strip_prefix(' '));
    let pods: std::collections::BTreeSet<_> = pods.map(str::to_owned).collect();
    pods.into_iter().collect()
}

fn published(env: &TestEnv<'_>, config: &str) -> String {
    let template = "--template={{base64decode .data.mode}}";
    env.kubectl(&["get", "secret", &format!("{config}.quorate"), template])
        .unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_of_fifty_configs_tries_an_edit_also_across_a_restart() {
    let mut fixture = fixture_alone().await;
    let Fixture { cluster, operator } = &mut *fixture;
    let (env, names) = (with_sources(cluster), numbered(50));
    let _sidecars = configs(&env, &names, "").await;
    let watch = || plugin(&env, "watch configmap/web --timeout 150s");

    set_mode(&env, "bad");
    let (code, text) = watch();
    assert_eq!(code, 3, "{text}");
    assert!(text.contains("in effect in 0 of 50 readers"), "{text}");
    assert_eq!(tried(&env, "bad"), ["app-00"]);
    let message = env.reason("app-49", "RolledBack").await;
    assert!(
        message.contains("the pods of config app-00 have failed with it"),
        "{message}"
    );

    // The edit is bad for one later reader, and written while no operator runs.
    *operator = None;
    set_mode(&env, "app-07");
    *operator = Some(start_operator(cluster).await);
    let (code, text) = watch();
    assert_eq!(code, 3, "{text}");
    assert!(text.contains("in effect in 49 of 50 readers"), "{text}");
    let names_it = |config: &Value| {
        config["status"]["account"]["notes"]
            .to_string()
            .contains("config app-07 has failed")
    };
    env.until("app-00", "the note on the failure", names_it)
        .await;

    set_mode(&env, "bad");
    env.until("app-49", "the second rollback", |config| {
        config["status"]["phase"] == "RolledBack"
    })
    .await;
    assert_eq!(watch().0, 3);
    *operator = None;
    *operator = Some(start_operator(cluster).await);
    set_mode(&env, "better");
    let (code, text) = watch();
    assert_eq!(code, 0, "{text}");
    env.file("app-49/app-49/mode", "better").await;
    assert_eq!(tried(&env, "bad"), ["app-00"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_workloads_verdict_holds_configs_and_takes_back_one_without_pods() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    env.apply(
        "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {login: first}}",
    );
    let _sidecars = configs(&env, &numbered(2), ", {secretRef: {name: login}}").await;
    env.apply(&env.config("jobs", "{filesFrom: [{configMapRef: {name: web}}]}"));
    let at_once = "{filesFrom: [{configMapRef: {name: web}}], rollout: {strategy: Immediate}}";
    env.apply(&env.config("at-once", at_once));
    let template = &workload("Deployment", "report")["spec"]["template"];
    let mut job = json!({"spec": {"template": template}});
    job["spec"]["template"]["spec"]["restartPolicy"] = json!("Never");
    env.apply(
        &json!({
            "apiVersion": "batch/v1", "kind": "CronJob", "metadata": {"name": "report"},
            "spec": {"schedule": "0 0 1 1 *", "suspend": true, "jobTemplate": job},
        })
        .to_string(),
    );
    let first = running_as(&env, &hurried("Deployment", "web")).await;

    set_mode(&env, "risky");
    let canary = new_pod(&env, "web", &[&first]).await;
    let waits = |config: &Value| {
        config["status"]["candidate"]["message"]
            .to_string()
            .contains("Deployment web tries it first")
    };
    env.until("app-00", "the wait", waits).await;
    env.until("jobs", "the edit", |config| {
        config["status"]["revision"] == 2
    })
    .await;
    report(&env, &canary, false);
    for name in ["app-00", "app-01", "jobs"] {
        let message = env.reason(name, "RolledBack").await;
        assert!(
            message.contains("the pods of Deployment web have failed"),
            "{message}"
        );
        assert_eq!(published(&env, name), "good");
    }
    assert_eq!(published(&env, "at-once"), "risky");
    assert_eq!(plugin(&env, "status configmap/web --exit-code").0, 3);
    let (code, text) = plugin(&env, "watch configmap/web --timeout 60s");
    assert_eq!(code, 3, "{text}");
    assert!(
        text.contains("cronjob/report") && text.contains("recipes/cron-job.md"),
        "{text}"
    );
    let manifest = env.path("map.yaml");
    fs::write(
        &manifest,
        "{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {mode: a}}",
    )
    .unwrap();
    let (_, text) = plugin(&env, &format!("diff -f {}", manifest.display()));
    assert!(text.contains("read directly by cronjob/report"), "{text}");

    env.apply(
        "{apiVersion: v1, kind: Secret, metadata: {name: login}, stringData: {login: second}}",
    );
    env.file("app-01/app-01/login", "second").await;
    env.until(
        "app-00",
        "the password beside the rejected edit",
        |config| config["status"]["revision"] != 1 && config["status"]["phase"] == "RolledBack",
    )
    .await;
    assert!(tried(&env, "risky").is_empty());

    // One pass frees the others.
    let (code, text) = plugin(&env, "retry app-00 --wait --timeout 60s");
    assert_eq!(code, 0, "{text}");
    env.file("app-01/app-01/mode", "risky").await;
    env.reason("jobs", "Published").await;
    assert_eq!(published(&env, "jobs"), "risky");
}

#[tokio::test(flavor = "multi_thread")]
async fn configs_that_select_the_map_by_label_take_turns_too() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut sidecars = configs(&env, &numbered(1), "").await;
    for name in ["app-10", "app-11"] {
        sidecars.push(checking_pod(&env, name).await);
        let spec = reader_spec(name, "1s", "").replace(
            "configMapRef: {name: web}",
            "configMaps: {selector: {matchLabels: {dashboard: '1'}}}",
        );
        env.apply(&env.config(name, &spec));
        env.until(name, "its pod's report", |config| {
            config["status"]["pods"]["applied"] == 1
        })
        .await;
    }
    for (mode, expected, count) in [("bad", 3, 0), ("better", 0, 3)] {
        set_mode(&env, mode);
        let (code, text) = plugin(&env, "watch configmap/web --timeout 60s");
        assert_eq!(code, expected, "{text}");
        assert!(
            text.contains(&format!("in effect in {count} of 3 readers")),
            "{text}"
        );
    }
    assert_eq!(tried(&env, "bad"), ["app-00"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_passes_a_waiting_edit() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let login = |value| {
        env.apply(&format!("{{apiVersion: v1, kind: Secret, metadata: {{name: login}}, stringData: {{login: {value}}}}}"));
    };
    login("first");
    let _sidecars = configs(&env, &numbered(1), ", {secretRef: {name: login}}").await;
    running_as(&env, &hurried("Deployment", "web")).await;
    // The canary of the Deployment never gets a verdict.
    set_mode(&env, "risky");
    let waits = |config: &Value| config["status"]["account"]["state"] == "Waiting";
    let config = env.until("app-00", "the wait", waits).await;
    assert_eq!(config["status"]["account"]["summary"], "change waiting");
    // A Secret that is written with the edit would stay with it.
    let edited = config["status"]["account"]["since"]
        .as_str()
        .unwrap()
        .parse::<jiff::Timestamp>()
        .unwrap();
    let is_apart = || async {
        (jiff::Timestamp::now().duration_since(edited).as_secs() > 11)
            .then_some(())
            .ok_or_else(String::new)
    };
    wait_for("the edit to be a change of its own", is_apart)
        .await
        .unwrap();
    login("second");
    env.file("app-00/app-00/login", "second").await;
    env.until("app-00", "the edit to wait again", |config| {
        waits(config)
            && config["status"]["revision"] != 1
            && config["status"]["candidate"].is_object()
    })
    .await;
    assert!(tried(&env, "risky").is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_lets_a_waiting_reader_go_on_alone() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let _sidecars = configs(&env, &numbered(3), "").await;
    let store = running_as(&env, &hurried("StatefulSet", "store")).await;
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    // The canary of the Deployment never gets a verdict.
    set_mode(&env, "app-00");
    new_pod(&env, "web", &[&first]).await;
    let offers_retry = |config: &Value| {
        config["status"]["account"]["actions"]
            .to_string()
            .to_lowercase()
            .contains("retry")
    };
    for name in ["app-00", "app-01", "app-02", "statefulset-store"] {
        env.until(name, "the wait", offers_retry).await;
    }

    let (code, text) = plugin(&env, "promote app-01 --force --wait --timeout 60s");
    assert_eq!(code, 0, "{text}");
    let (code, text) = plugin(&env, "promote statefulset/store --force");
    assert_eq!(code, 0, "{text}");
    assert_eq!(
        reads(&env, &new_pod(&env, "store", &[&store]).await).1,
        "app-00"
    );
    let (code, text) = plugin(&env, "retry app-00 --wait --timeout 60s");
    assert_eq!(code, 3, "{text}");
    env.reason("app-02", "RolledBack").await;
    assert_eq!(tried(&env, "app-00"), ["app-00", "app-01"]);
    assert_eq!(
        env.get("dcfg", "app-00")["status"]["rolledBack"],
        3,
        "it was tried once"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_configs_of_a_pod_choose_the_same_canary() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    env.map("other", "mode", "good");
    let spec = reader_spec("host", "1h", "");
    env.apply(&env.config("host", &spec));
    env.apply(&env.config("login", &spec.replace("name: web", "name: other")));
    let (pods, mut sidecars) = (numbered(8), Vec::new());
    for pod in &pods {
        sidecars.push(
            env.pod_with_sidecar(pod, "host", &["--config", "login"])
                .await,
        );
    }
    for config in ["host", "login"] {
        env.until(config, "the reports", |config| {
            config["status"]["pods"]["applied"] == 8
        })
        .await;
    }
    for mode in ["second", "third"] {
        set_mode(&env, mode);
        env.map("other", "mode", mode);
        let canary = async |config: &str| {
            let has_it = |pod: &&String| {
                fs::read_to_string(env.path(&format!("{pod}/{config}/mode"))).unwrap() == mode
            };
            let found = wait_for("a canary", || async {
                pods.iter().find(has_it).cloned().ok_or_else(String::new)
            });
            found.await.unwrap()
        };
        assert_eq!(canary("host").await, canary("login").await);
    }
}
