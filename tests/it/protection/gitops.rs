//! What deploy tools see of a protected workload, when they write in their own order.

use std::fs;

use quorate_harness::helm::Helm;

use super::{
    aftermath::{kubectl, plugin},
    releases::{chart_with, with_kubelet},
    *,
};

const HASHES: [&str; 4] = ["b4t9m5k2h7", "t9k7h5g2f8", "2c8d6f4g5h", "7h2k5m9t4b"];

async fn until_accepted(env: &TestEnv<'_>, kind: &str, status: Option<&str>) -> Value {
    let shows = |of: &Value| condition(of, ACCEPTED_CONDITION)["status"].as_str() == status;
    let found = (env.cluster).until((kind, &env.namespace, "web"), "the condition", shows);
    found.await.unwrap()
}

fn mounting(kind: &str, volume: &Value) -> Value {
    let (mut web, mut volume) = (hurried(kind, "web"), volume.clone());
    volume["name"] = json!("files");
    let mounts = json!([{"name": "files", "mountPath": "/config"}]);
    web["spec"]["template"]["spec"] = json!({
        "volumes": [volume], "containers": [{"name": "app", "image": "none", "volumeMounts": mounts}],
    });
    web
}

/// The manifests that Kustomize builds for a file with this text.
fn generated(commit: usize, text: &str) -> [Value; 2] {
    let name = format!("app-{}", HASHES[commit]);
    let metadata = json!({"name": name, "labels": {"from": "git"}});
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"app.json": text}});
    [
        map,
        mounting("Deployment", &json!({"configMap": {"name": name}})),
    ]
}

/// Prunes and applies as Argo CD does. The operator has run in between.
fn sync(env: &TestEnv<'_>, [map, web]: &[Value; 2]) {
    kubectl(env, "delete configmap -l from=git").unwrap();
    plugin(env, "watch deployment/web --timeout 2s", 4, "");
    env.apply(&format!("{map}\n---\n{web}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_shows_from_its_first_moment_until_it_has_passed() {
    let fixture = fixture().await;
    for kind in ["deployment", "statefulset"] {
        let env = with_sources(&fixture.cluster);
        let mut web = hurried(
            if kind == "deployment" {
                "Deployment"
            } else {
                "StatefulSet"
            },
            "web",
        );
        web["metadata"]["annotations"]["quorate.io/settle-time"] = json!("1h");
        let first = running_as(&env, &web).await;
        let before = until_accepted(&env, kind, None).await;
        set_mode(&env, "better");
        let pending = until_accepted(&env, kind, Some("Unknown")).await;
        assert_eq!(stamp(&pending), stamp(&before));

        if kind == "statefulset" {
            kubectl(&env, "scale --replicas=0 statefulset/web").unwrap();
            until_accepted(&env, kind, None).await;
            continue;
        }
        kubectl(&env, "rollout pause deployment/web").unwrap();
        let paused = until_accepted(&env, kind, Some("True")).await;
        let said = condition(&paused, ACCEPTED_CONDITION)["message"].to_string();
        assert!(said.contains("the Deployment is paused"), "{said}");
        let hurry = "annotate --overwrite deployment/web quorate.io/settle-time=1s";
        kubectl(&env, hurry).unwrap();
        let is_stamped = |of: &Value| stamp(of) != stamp(&before);
        let place = (kind, env.namespace.as_str(), "web");
        let stamped = env.cluster.until(place, "the stamp", is_stamped);
        stamped.await.unwrap();
        kubectl(&env, "rollout resume deployment/web").unwrap();
        let canary = new_pod(&env, "web", &[&first]).await;
        until_accepted(&env, kind, Some("Unknown")).await;
        report(&env, &canary, true);
        until_accepted(&env, kind, None).await;
        let has_passed = |of: &Value| of["status"]["account"]["change"]["outcome"] == "Passed";
        env.until(&format!("{kind}-web"), "the pass", has_passed)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_fails_for_a_template_that_brings_an_accident_and_not_for_its_correction() {
    let fixture = fixture().await;
    let helm = Helm::new(Some(&fixture.cluster.kubeconfig(0))).unwrap();
    let env = with_sources(&fixture.cluster);
    kubectl(&env, "delete configmap web").unwrap();
    let chart = chart_with(&env, &json!({}), false);
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {mode: good, a.json: '{{ .Values.file }}'}}";
    fs::write(format!("{chart}/templates/map.yaml"), map).unwrap();
    let run = |checksum: &str, file: &str| {
        let values = format!("--set=mode={checksum},file={file}");
        let line = [
            "upgrade",
            "--install",
            "web",
            &chart,
            "-n",
            &env.namespace,
            &values,
            "--wait",
            "--timeout=2m",
        ];
        helm.run(&line).map_err(|error| error.to_string())
    };
    let upgrade = |checksum: &str, file: &str| with_kubelet(&env, || run(checksum, file));
    upgrade("a", "[1]").unwrap();
    env.reason("deployment-web", "Published").await;
    // The second correction keeps the template, as after a new label in a chart without a checksum.
    for (broken, corrected, file) in [("b", "c", "[2]"), ("d", "d", "[2]")] {
        // The test's kubelet would start a pod faster than any real one, and than the verdict.
        let failure = run(broken, "[").unwrap_err();
        plugin(&env, "watch deployment/web", 3, "malformed");
        assert!(!failure.contains("context deadline exceeded"), "{failure}");
        let web = until_accepted(&env, "deployment", Some("False")).await;
        assert!(
            condition(&web, "Progressing")["message"]
                .to_string()
                .contains("malformed")
        );
        upgrade(corrected, file).unwrap();
        env.reason("deployment-web", "Published").await;
    }
    // Negative control: an accident that no template brings fails Helm, and not the template.
    upgrade("d", "[").unwrap_err();
    let web = until_accepted(&env, "deployment", Some("False")).await;
    assert_eq!(condition(&web, "Progressing")["status"], "True");
}

#[tokio::test(flavor = "multi_thread")]
async fn hashed_names_hide_no_accident_and_their_prunes_leave_no_trace() {
    let fixture = fixture().await;
    let env = TestEnv::new(&fixture.cluster);
    let file =
        |threads: &str| format!("{{\n\"port\": 80,\n\"threads\": {threads}\n\"pool\": 2\n}}\n");
    let good = generated(0, &file("1,"));
    env.apply(&good[0].to_string());
    let first = running_as(&env, &good[1]).await;

    sync(&env, &generated(1, &file("0,")));
    report(&env, &new_pod(&env, "web", &[&first]).await, false);
    plugin(&env, "watch deployment/web", 3, "crashed");
    sync(&env, &good);
    plugin(&env, "watch deployment/web", 0, "");

    let broken = generated(2, &file("1"));
    let path = env.path("built.yaml");
    fs::write(&path, format!("{}\n---\n{}", broken[0], broken[1])).unwrap();
    let preview = plugin(&env, &format!("diff -f {}", path.display()), 3, "malformed");
    let is_marked = |line: &&str| line.starts_with("-\"") || line.starts_with("+\"");
    assert_eq!(preview.lines().filter(is_marked).count(), 2, "{preview}");
    sync(&env, &broken);
    plugin(&env, "watch deployment/web", 3, "malformed");
    let status = plugin(&env, "status deployment/web", 0, "malformed");
    assert!(
        status.contains("+\"threads\": 1") && !status.contains("+\"port\""),
        "{status}"
    );

    let history = plugin(&env, "history deployment/web", 0, "crashed");
    let events = kubectl(&env, "get events").unwrap();
    assert!(!history.contains("does not exist"), "{history}");
    assert!(!events.contains("SourceMissing"), "{events}");
    // Negative control: a source that nothing replaces is reported.
    kubectl(&env, "delete configmap -l from=git").unwrap();
    env.reason("deployment-web", "SourceMissing").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_does_not_exist_gets_no_content_of_the_name_before() {
    let fixture = fixture().await;
    let env = TestEnv::new(&fixture.cluster);
    let [map, web] = generated(0, "[1]");
    env.apply(&map.to_string());
    let first = running_as(&env, &web).await;

    let [missing, web] = generated(1, "[2]");
    env.apply(&web.to_string());
    let waiting = new_pod(&env, "web", &[&first]).await;
    assert_eq!(reads(&env, &waiting).0, name_of(&missing));
    // The source may still arrive, as that of an ExternalSecret does.
    plugin(&env, "watch deployment/web --timeout 2s", 4, "");
    env.reason("deployment-web", "SourceMissing").await;
    let status = plugin(&env, "status deployment/web", 0, "does not exist");
    assert!(!status.contains("revokes nothing"), "{status}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_passes_a_misspelt_name_that_stays_red() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let with_password = |[map, mut web]: [Value; 2]| {
        web["spec"]["template"]["spec"]["initContainers"] =
            json!([{"name": "init", "image": "none", "envFrom": [{"secretRef": {"name": "web"}}]}]);
        [map, web]
    };
    let [map, web] = with_password(generated(0, "[1]"));
    env.apply(&map.to_string());
    let first = running_as(&env, &web).await;
    let [_, web] = with_password(generated(1, "[2]"));
    env.apply(&web.to_string());
    new_pod(&env, "web", &[&first]).await;
    env.reason("deployment-web", "SourceMissing").await;

    set_password(&env, "rotated");
    let stamped = wait_for("a pod of the stamped template", || async {
        let pods = env.cluster.list("pod", &env.namespace).unwrap();
        let stamp_of = |pod: &Value| pod["metadata"]["annotations"][STAMP].clone();
        let is_stamped = |pod: &Value| stamp_of(pod) != stamp_of(&first);
        (pods.into_iter().find(is_stamped)).ok_or_else(|| "there is none".to_owned())
    });
    let stamped = stamped.await.unwrap();
    assert_eq!(password(&env, &stamped), "rotated");
    report(&env, &stamped, true);
    plugin(&env, "watch deployment/web", 3, "does not exist");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rule_without_its_file_holds_changes_and_leaves_protection_on() {
    let fixture = fixture().await;
    let env = TestEnv::new(&fixture.cluster);
    let config = |name: &str| {
        let rule = json!({"path": format!("configmap/{name}/app.json"), "rules": [{"rule": "self.n < 9"}]});
        let spec = json!({"workload": {"kind": "Deployment", "name": "web"}, "validation": {"files": [rule]}});
        env.apply(&env.config("deployment-web", &spec.to_string()));
    };
    config("mistyped");
    let [map, mut web] = generated(0, r#"{"n": 1}"#);
    web["metadata"]["annotations"] = Value::Null;
    env.apply(&format!("{map}\n---\n{web}"));
    let message = env.reason("deployment-web", "RuleInvalid").await;
    assert!(
        message.contains("no ConfigMap or Secret of the workload"),
        "{message}"
    );
    let is_stamped = |web: &Value| stamp(web).is_some();
    let place = ("deployment", env.namespace.as_str(), "web");
    env.cluster
        .until(place, "the stamp", is_stamped)
        .await
        .unwrap();
    assert_eq!(
        env.get("dcfg", "deployment-web")["status"]["account"]["state"],
        "Held"
    );

    config("app");
    with_kubelet(&env, || plugin(&env, "watch deployment/web", 0, ""));
    let [map, mut web] = generated(1, r#"{"n": 9}"#);
    web["metadata"]["annotations"] = Value::Null;
    env.apply(&format!("{map}\n---\n{web}"));
    plugin(&env, "watch deployment/web", 3, "self.n < 9");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sealed_secret_is_protected_from_the_next_rollout_on() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let own = |version: &str, kind: &str| {
        let owner = json!({"apiVersion": version, "kind": kind, "name": "web", "uid": "0", "controller": true});
        let path = format!("/api/v1/namespaces/{}/secrets/web", env.namespace);
        env.cluster
            .merge(&path, &json!({"metadata": {"ownerReferences": [owner]}}))
            .unwrap();
    };
    let mounted = |pod: &Value| pod["spec"]["volumes"][0]["secret"]["secretName"].to_string();
    // The Secret of another owner is live, as this one was for an earlier operator.
    own("external-secrets.io/v1", "ExternalSecret");
    let mut web = mounting("Deployment", &json!({"secret": {"secretName": "web"}}));
    web["spec"]["template"]["spec"]["containers"][0]["envFrom"] =
        json!([{"configMapRef": {"name": "web"}}]);
    let first = running_as(&env, &web).await;
    assert_eq!(mounted(&first), r#""web""#);

    own("bitnami.com/v1alpha1", "SealedSecret");
    let waits = |config: &Value| {
        config["status"]["liveSources"]
            .to_string()
            .contains("next rollout")
    };
    let config = env.until("deployment-web", "the reason", waits).await;
    assert_eq!(config["status"]["revision"], 1);

    set_mode(&env, "better");
    let second = new_pod(&env, "web", &[&first]).await;
    assert!(mounted(&second).contains("web.q-"), "{second}");
    report(&env, &second, true);
    plugin(&env, "watch deployment/web", 0, "");
    set_password(&env, "second");
    let third = new_pod(&env, "web", &[&first, &second]).await;
    assert_ne!(mounted(&third), mounted(&second));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_step_after_a_rollback_names_a_later_sync_wave() {
    let fixture = fixture().await;
    let env = TestEnv::new(&fixture.cluster);
    let config = |key: &str| {
        let spec = json!({"layers": [{"name": "own", "inline": {key: 1}}], "files": [{"path": "a.yaml"}],
            "rollout": {"strategy": "Canary", "steps": [{"pods": 1}, {"pause": {}}]}});
        env.apply(&env.config("app", &spec.to_string()));
    };
    config("db");
    env.reason("app", "Published").await;
    let mut web = workload("Deployment", "web");
    web["metadata"]["annotations"] = json!({"argocd.argoproj.io/sync-wave": "1"});
    web["spec"]["template"]["metadata"]["annotations"] = json!({"quorate.io/config": "app"});
    web["spec"]["replicas"] = json!(0);
    env.apply(&web.to_string());
    config("database");
    let is_tried = |config: &Value| config["status"]["candidate"].is_object();
    env.until("app", "the trial", is_tried).await;
    plugin(&env, "abort app", 0, "");
    let message = env.reason("app", "RolledBack").await;
    assert!(
        message.contains(r#"sync-wave: "1""#) && message.contains("Deployment web"),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn flux_begins_its_health_checks_only_when_the_workload_shows_the_change() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let group = "kustomize.toolkit.fluxcd.io";
    let schema = json!({"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}});
    let version = json!({"name": "v1", "served": true, "storage": true, "schema": schema, "subresources": {"status": {}}});
    let crd = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("kustomizations.{group}")},
        "spec": {"group": group, "scope": "Namespaced", "versions": [version],
            "names": {"kind": "Kustomization", "plural": "kustomizations"}},
    });
    env.apply(&crd.to_string());
    kubectl(
        &env,
        &format!("wait --for=condition=Established crd/kustomizations.{group}"),
    )
    .unwrap();
    let mut web = hurried("Deployment", "web");
    web["metadata"]["annotations"]["quorate.io/settle-time"] = json!("1h");
    running_as(&env, &web).await;
    let path = format!(
        "/apis/{group}/v1/namespaces/{}/kustomizations",
        env.namespace
    );
    let own = json!({"apiVersion": format!("{group}/v1"), "kind": "Kustomization", "metadata": {"name": "shop"}});
    env.cluster.create(&path, &own.to_string()).unwrap();
    let show = |healthy: &str, commit: &str| {
        let entries = [json!({"id": format!("{}_web_apps_Deployment", env.namespace)})];
        let conditions = [json!({"type": "Healthy", "status": healthy, "message": commit})];
        let status =
            json!({"status": {"conditions": conditions, "inventory": {"entries": entries}}});
        env.cluster
            .merge(&format!("{path}/shop/status"), &status)
            .unwrap();
    };
    // A check that a new commit has cancelled leaves the condition Unknown.
    for (before, mode, accepted) in [
        ("True", "good", None),
        ("Unknown", "better", Some("Unknown")),
    ] {
        show(before, "earlier");
        set_mode(&env, mode);
        show("Unknown", mode);
        let web = env.get("deployment", "web");
        let shown = condition(&web, ACCEPTED_CONDITION);
        assert_eq!(shown["status"].as_str(), accepted, "{mode}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_shows_what_a_pod_spec_or_a_live_source_changes() {
    let fixture = fixture().await;
    let env = TestEnv::new(&fixture.cluster);
    let [map, mut web] = generated(0, "[1]");
    web["metadata"]["annotations"]["quorate.io/live"] = json!("all");
    env.apply(&map.to_string());
    running_as(&env, &web).await;
    let preview = |manifest: &Value, code, part| {
        let path = env.path("next.yaml");
        fs::write(&path, manifest.to_string()).unwrap();
        plugin(
            &env,
            &format!("diff -f {} --exit-code", path.display()),
            code,
            part,
        );
    };
    preview(&web, 0, "stays");
    preview(&generated(0, "[2]")[0], 5, "+[2]");
    web["spec"]["template"]["spec"]["containers"][0]["env"] =
        json!([{"name": "A", "value": "new"}]);
    preview(&web, 5, "variable A");
}
