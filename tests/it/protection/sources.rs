//! A change is what pods would see, source by source.

use std::fs;

use quorate_harness::{helm::Helm, test_env::condition};
use serde_json::{Value, json};

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_source_neither_blocks_a_rotation_nor_returns_with_it() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    set_mode(&env, "typo");
    let canary = new_pod(&env, "web", &[&first]).await;
    report(&env, &canary, false);
    until_verdict(&env, ("deployment", "web"), Some("RolledBack")).await;

    set_password(&env, "second");
    let rotated = new_pod(&env, "web", &[&first, &canary]).await;
    assert_eq!(
        (reads(&env, &rotated).1, password(&env, &rotated)),
        (json!("good"), "second".into())
    );
    report(&env, &rotated, true);
    env.until("deployment-web", "the typo to be named", |config| {
        let waiting = condition(config, "SourcesPublished")["message"].to_string();
        (config["status"]["revision"] == 4 && config["status"]["phase"] == "RolledBack")
            && waiting.contains("the change of configmap/web since")
            && !waiting.contains("secret/web")
    })
    .await;

    set_mode(&env, "fixed");
    until_verdict(&env, ("deployment", "web"), Some("RolloutProgressing")).await;
    let fixed = new_pod(&env, "web", &[&first, &canary, &rotated]).await;
    assert_eq!(
        (reads(&env, &fixed).1, password(&env, &fixed)),
        (json!("fixed"), "second".into())
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_generated_name_and_an_optional_source_are_taken_back() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let with_map = |name: &str| {
        let mut set = hurried("StatefulSet", "web");
        set["spec"]["template"]["spec"] = json!({
            "containers": [{"name": "app", "image": "none", "envFrom": [{"configMapRef": {"name": "extra", "optional": true}}]}],
            "volumes": [{"name": "plain", "configMap": {"name": name}}],
        });
        set
    };
    let binary = json!({"metadata": {"name": "app-1"}, "data": {"mode": "good"}, "binaryData": {"text": "aGk="}});
    let maps = format!("/api/v1/namespaces/{}/configmaps", env.namespace);
    env.cluster.create(&maps, &binary.to_string()).unwrap();
    let first = running_as(&env, &with_map("app-1")).await;

    env.map("app-2", "mode", "bad");
    env.map("extra", "MODE", "bad");
    let extra = |pod: &Value| {
        let name = &pod["spec"]["containers"][0]["envFrom"][0]["configMapRef"]["name"];
        env.get("configmap", name.as_str().unwrap())["data"]["MODE"].clone()
    };
    assert_eq!(extra(&first), Value::Null);
    env.apply(&with_map("app-2").to_string());
    let mut known = vec![first];
    // The optional source may have had a restart of its own.
    let bad = loop {
        let pod = new_pod(&env, "web", &Vec::from_iter(&known)).await;
        known.push(pod.clone());
        if reads(&env, &pod).1 == "bad" {
            break pod;
        }
        report(&env, &pod, true);
    };
    assert_eq!(extra(&bad), "bad");
    report(&env, &bad, false);
    let restored = new_pod(&env, "web", &Vec::from_iter(&known)).await;
    let (name, mode) = reads(&env, &restored);
    assert!(name.starts_with("app-2.q-"), "{name}");
    assert_eq!((mode, extra(&restored)), (json!("good"), Value::Null));
    assert_eq!(
        env.get("configmap", &name)["binaryData"],
        binary["binaryData"]
    );
    until_verdict(&env, ("statefulset", "web"), Some("RolledBack")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_undo_brings_an_old_password_back() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut original = workload("Deployment", "web");
    original["spec"]["strategy"] = json!({"type": "Recreate"});
    original["metadata"]["annotations"]["quorate.io/settle-time"] = json!("10m");
    let first = running_as(&env, &original).await;
    let mut next = original.clone();
    next["spec"]["template"]["spec"]["containers"][0]["image"] = json!("next");
    set_password(&env, "second");
    env.apply(&next.to_string());
    let released = new_pod(&env, "web", &[&first]).await;

    env.apply(&original.to_string());
    let reverted = new_pod(&env, "web", &[&first, &released]).await;
    assert_eq!(password(&env, &reverted), "second");
    env.kubectl(&["rollout", "undo", "deployment/web", "--to-revision=1"])
        .unwrap();
    let undone = new_pod(&env, "web", &[&first, &released, &reverted]).await;
    assert_eq!(password(&env, &undone), "made-up");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recreated_statefulset_adopts_its_pod_and_its_config() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let set = hurried("StatefulSet", "web");
    let first = running_as(&env, &set).await;
    set_password(&env, "second");
    let second = new_pod(&env, "web", &[&first]).await;
    report(&env, &second, true);
    env.reason("statefulset-web", "Published").await;

    let before = env.get("statefulset", "web");
    env.kubectl(&["delete", "statefulset", "web", "--cascade=orphan"])
        .unwrap();
    env.apply(&set.to_string());
    let after = env.get("statefulset", "web");
    assert_eq!(stamp(&after), stamp(&before));
    env.until("statefulset-web", "its new owner", |config| {
        let uid = &after["metadata"]["uid"];
        config["metadata"]["ownerReferences"][0]["uid"] == *uid
            && config["status"]["restarts"][0]["uid"] == *uid
            && condition(config, "Ready")["status"] == "True"
    })
    .await;
    assert_eq!(
        env.get("pod", "web-0")["metadata"]["uid"],
        second["metadata"]["uid"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn one_workload_tries_a_shared_change_and_its_rollback_holds_the_other() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let store = running_as(&env, &hurried("StatefulSet", "store")).await;
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    set_mode(&env, "bad");
    let canary = new_pod(&env, "web", &[&first]).await;
    report(&env, &canary, false);
    env.reason("deployment-web", "RolledBack").await;
    let message = env.reason("statefulset-store", "RestartBlocked").await;
    assert!(
        message.contains("the pods of Deployment web have failed"),
        "{message}"
    );
    assert_eq!(
        env.get("pod", "store-0")["metadata"]["uid"],
        store["metadata"]["uid"]
    );

    set_mode(&env, "better");
    report(&env, &new_pod(&env, "web", &[&first, &canary]).await, true);
    assert_eq!(
        reads(&env, &new_pod(&env, "store", &[&store]).await).1,
        "better"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_content_of_a_release_waits_for_its_migration() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    env.kubectl(&["delete", "configmap", "web"]).unwrap();
    let chart = env.path("chart");
    fs::create_dir_all(chart.join("templates")).unwrap();
    let hook = |phases: &str, weight: &str| json!({"name": "web", "annotations": {"helm.sh/hook": phases, "helm.sh/hook-weight": weight}});
    let pods = json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "migrate", "image": "none"}]}});
    for (name, object) in [
        (
            "Chart",
            json!({"apiVersion": "v2", "name": "web", "version": "0.1.0"}),
        ),
        ("templates/web", hurried("Deployment", "web")),
        (
            "templates/map",
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": hook("pre-install,pre-upgrade", "1"), "data": {"mode": "{{ .Values.mode }}"}}),
        ),
        (
            "templates/job",
            json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": hook("pre-upgrade", "2"), "spec": {"template": pods}}),
        ),
    ] {
        fs::write(chart.join(format!("{name}.yaml")), object.to_string()).unwrap();
    }
    let helm = Helm::new(Some(&fixture.cluster.kubeconfig(0))).unwrap();
    let chart = chart.display().to_string();
    let upgrade = |mode| {
        helm.run(&[
            "upgrade",
            "--install",
            "web",
            &chart,
            "-n",
            &env.namespace,
            "--timeout=8s",
            "--set",
            mode,
        ])
    };
    upgrade("mode=old").unwrap();
    let first = new_pod(&env, "web", &[]).await;
    report(&env, &first, true);
    env.reason("deployment-web", "Published").await;

    // No node runs the migration.
    upgrade("mode=new").unwrap_err();
    let message = env.reason("deployment-web", "RestartBlocked").await;
    assert!(
        message.contains("`helm upgrade` or the deploy hook"),
        "{message}"
    );
    assert_eq!(env.get("dcfg", "deployment-web")["status"]["revision"], 1);

    env.kubectl(&["annotate", "dcfg/deployment-web", "quorate.io/retry=1"])
        .unwrap();
    assert_eq!(reads(&env, &new_pod(&env, "web", &[&first]).await).1, "new");
}

#[tokio::test(flavor = "multi_thread")]
async fn annotations_fill_the_config_and_leave_other_fields() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut web = hurried("Deployment", "web");
    web["metadata"]["annotations"]["quorate.io/copied"] = json!("all");
    web["metadata"]["annotations"]["quorate.io/gate-http"] = json!("8080/ok");
    let pod = running_as(&env, &web).await;
    assert_ne!(pod["spec"]["volumes"][2]["secret"]["secretName"], "tls");
    let spec = env.get("dcfg", "deployment-web")["spec"].take();
    assert_eq!(
        spec["rollout"]["gates"][0]["http"],
        json!({"port": 8080, "path": "/ok"})
    );

    env.kubectl(&[
        "patch",
        "dcfg/deployment-web",
        "--type=merge",
        "-p",
        r#"{"spec": {"suspend": true}}"#,
    ])
    .unwrap();
    env.apply(&workload("Deployment", "web").to_string());
    env.until("deployment-web", "the defaults", |config| {
        let spec = &config["spec"];
        [
            &spec["workload"]["copied"],
            &spec["rollout"]["gates"],
            &spec["restart"]["settleTime"],
        ]
        .iter()
        .all(|field| field.is_null())
            && spec["suspend"] == true
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn equal_passwords_leave_no_equal_trace_for_the_role_view() {
    let fixture = fixture().await;
    let mut traces = Vec::new();
    for _ in 0..2 {
        let env = with_sources(&fixture.cluster);
        running(&env).await;
        let has_hash = |config: &Value| config["status"]["hash"].is_string();
        let config = env.until("deployment-web", "a hash", has_hash).await;
        let secret = serde_json::from_value(env.get("secret", "deployment-web.quorate")).unwrap();
        let mut guessed = quorate_crds::head::Head::from_secret(&secret)
            .unwrap()
            .bundle;
        let kinds = "deployments,replicasets,pods,configmaps,dcfg,events";
        let visible = env.kubectl(&["get", kinds, "-o", "json"]).unwrap();
        assert!(visible.contains(&guessed.hash()[7..15]));
        guessed.salt = None;
        assert!(!visible.contains(&guessed.hash()[7..15]), "{visible}");
        traces.push(config["status"]["hash"].clone());
    }
    assert_ne!(traces[0], traces[1]);
}
