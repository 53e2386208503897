//! Answers in the situations in which it is easy to leave something out.

use super::*;

const OWN: &str = "{name: own, configMapRef: {name: web}}";

#[tokio::test(flavor = "multi_thread")]
async fn a_comparison_covers_templates_and_names_a_skipped_shared_file() {
    let fixture = shared().await;
    let [one, other] = [(); 2].map(|()| namespace(&fixture.cluster));
    for (env, seconds) in [(&one, 30), (&other, 300)] {
        kubectl(env, "create secret generic db --from-literal=pw=hunter2").ok();
        let base = format!(
            "{{layers: [{{name: a, inline: {{host: h{seconds}}}}}, {{name: b, at: /db, secretRef: {{name: db}}}}], \
             files: [{{path: a.yaml}}, {{path: t, template: '{{{{ db.pw }}}} {seconds}s'}}]}}"
        );
        let user =
            "{layers: [{name: a, configRef: {name: base, file: a.yaml}}], files: [{path: a.yaml}]}";
        env.apply(&[env.config("base", &base), env.config("user", user)].join("---\n"));
        revision(env, "user", 1).await;
    }
    let compare = |name: &str, to: &str| {
        without_secrets(plugin(
            &one,
            &format!("diff {name} --to-namespace {to} --exit-code"),
        ))
    };
    compare("base", &other.namespace).says(5, "+{{ db.pw }} 300s");
    compare("user", &other.namespace).says(4, "lacks the values of file a.yaml");
    compare("base", &one.namespace).says(0, "the values are the same");
    compare("", "typo").says(2, "namespace typo does not exist");
    let found = plugin(&one, "explain --search h30 -o json");
    found.says(0, r#""complete": false"#);
    plugin(&one, "explain --search 30s").says(0, "template of DistributedConfig");
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_shows_the_published_the_tried_and_the_written_value_of_a_dotted_key() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    kubectl(&env, "create configmap web --from-literal=pool.size=2000").ok();
    let spec = format!(
        "{{layers: [{OWN}], files: [{{path: a.yaml}}], rollout: {{strategy: Canary, steps: [{{pods: 1}}]}}}}"
    );
    env.apply(&env.config("web", &spec));
    bind(&env, "viewer", "view").await;
    revision(&env, "web", 1).await;
    let explain = |more: &str| plugin(&env, &format!("explain web pool.size {more}"));
    assert_eq!(explain("-o json").json()["differences"], Value::Null);
    kubectl(
        &env,
        r#"patch configmap web -p {"data":{"pool.size":"2500"}}"#,
    )
    .ok();
    let is_tried = |config: &Value| config["status"]["candidate"].is_object();
    env.until("web", "the trial", is_tried).await;
    let origin = format!("ConfigMap {}/web", env.namespace);
    let [old, new] = ["2000", "2500"].map(|value| json!({"value": value}));
    let all = explain("-o json").json();
    assert_eq!(
        all["differences"],
        json!([{"key": "/pool.size", "published": old, "onTrial": new, "written": new, "origin": origin}])
    );
    assert_eq!(all["keys"][0]["outdated"], true);
    for user in [VIEWER, ADMINISTRATOR] {
        explain(user).says(0, "last change: /pool.size in configmap/web");
        explain(user).says(0, "2500");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revision_that_removes_a_key_names_its_config_map_and_why_it_was_not_tried() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    kubectl(
        &env,
        "create configmap web --from-literal=a=1 --from-literal=b=2",
    )
    .ok();
    let spec =
        format!("{{layers: [{OWN}], files: [{{path: a.yaml}}], rollout: {{strategy: Immediate}}}}");
    env.apply(&env.config("web", &spec));
    let first = revision(&env, "web", 1).await;
    let created: jiff::Timestamp = first["metadata"]["creationTimestamp"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let is_later = wait_for("the next second", || async {
        (jiff::Timestamp::now().as_second() > created.as_second() + 1)
            .then_some(())
            .ok_or(String::new())
    });
    is_later.await.unwrap();
    kubectl(&env, r#"patch configmap web -p {"data":{"b":null}}"#).ok();
    let config = revision(&env, "web", 2).await;
    let author = format!("unknown (ConfigMap {}/web)", env.namespace);
    assert_eq!(config["status"]["history"][0]["changedBy"], author);
    plugin(&env, "history web --since 1d12h").says(0, "Not tried, because the strategy Immediate");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_preview_is_never_sure_of_a_key_that_the_deploy_may_remove() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let manifest = |name: &str, data: Value| {
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
        write(&env, "map.yaml", &map.to_string());
    };
    let patch = r#"-p {"data":{"b":"3"}}"#;
    for (name, first, then, code) in [
        (
            "kubectl",
            "apply",
            format!("patch configmap kubectl {patch}"),
            5,
        ),
        (
            "taken",
            "apply",
            "apply --server-side --field-manager=helm -f both.yaml".into(),
            5,
        ),
        (
            "helm3",
            "create --field-manager=helm",
            format!("patch configmap helm3 {patch}"),
            4,
        ),
        (
            "helm4",
            "apply --server-side --field-manager=helm",
            format!("patch configmap helm4 {patch}"),
            0,
        ),
    ] {
        manifest(name, json!({"a": "1", "b": "2"}));
        fs::copy(env.path("map.yaml"), env.path("both.yaml")).unwrap();
        if name == "taken" {
            manifest(name, json!({"a": "1"}));
        }
        kubectl(&env, &format!("{first} -f map.yaml")).ok();
        kubectl(&env, &then).ok();
        env.apply(&env.config(
            name,
            &format!("{{filesFrom: [{{configMapRef: {{name: {name}}}}}]}}"),
        ));
        revision(&env, name, 1).await;
        manifest(name, json!({"a": "1"}));
        let ran = plugin(&env, "diff -f map.yaml --exit-code");
        assert_eq!(
            (ran.code, ran.out.contains("stays")),
            (code, code == 0),
            "{ran:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn rights_in_some_namespaces_are_enough() {
    let fixture = shared().await;
    let all = [(); 3].map(|()| namespace(&fixture.cluster));
    for env in &all {
        env.apply(&env.config(
            "web",
            "{layers: [{name: a, inline: {port: 80}}], files: [{path: a.yaml}]}",
        ));
        revision(env, "web", 1).await;
    }
    let [one, two, hidden] = &all;
    for env in [one, two] {
        bind(env, "partial", "view").await;
    }
    let several = format!(
        "-n {},{},{}",
        one.namespace, two.namespace, hidden.namespace
    );
    let bare = |arguments: String| {
        let mut plugin = std::process::Command::new(path_of("kubectl-quorate").unwrap());
        plugin
            .args(arguments.split(' '))
            .args(["--as", "partial", "--kubeconfig"]);
        let output = plugin.arg(fixture.cluster.kubeconfig(0)).output().unwrap();
        [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap())
    };
    for command in ["status", "history", "explain --search port"] {
        plugin(one, &format!("{command} -A --as partial")).says(0, "of other namespaces");
        let [out, err] = bare(format!("{command} {several}"));
        let shown = all.each_ref().map(|env| out.contains(&env.namespace));
        assert_eq!(shown, [true, true, false], "{out}{err}");
        assert!(err.contains(&hidden.namespace), "{err}");
    }
    let [_, err] = bare(format!("undo web {several}"));
    assert!(err.contains("takes one namespace"), "{err}");
}
