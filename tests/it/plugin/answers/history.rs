//! The history of good changes, and the way from it to Git.

use super::*;

fn edit(env: &TestEnv<'_>, object: &str, cause: Option<&str>, data: &Value) {
    let mut patch = data.clone();
    if let Some(cause) = cause {
        patch["metadata"] = json!({"annotations": {"kubernetes.io/change-cause": cause}});
    }
    env.kubectl(&["patch", object, "--type=merge", "-p", &patch.to_string()])
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_history_has_the_keys_and_the_cause_of_each_change() {
    let fixture = shared().await;
    let chain = Chain::start(&fixture).await;
    let Chain {
        platform, staging, ..
    } = &chain;
    let values = |text: &str| json!({"data": {"v.yaml": text}});
    let password = json!({"stringData": {"hunter-new": "x"}});
    let steps = [
        (
            staging,
            "configmap/web",
            Some("commit 1"),
            values("app: {pool: 3}"),
        ),
        // The annotation is still that of the previous change.
        (
            staging,
            "configmap/web",
            None,
            values("app: {pool: 3, idle: 1}"),
        ),
        (staging, "secret/db", Some("hunter's commit"), password),
        (
            platform,
            "configmap/web",
            Some("private commit"),
            values("timeout: 6"),
        ),
        (
            staging,
            "configmap/web",
            Some("commit 2"),
            values("app: {pool: 3}"),
        ),
    ];
    for ((env, object, cause, data), number) in steps.iter().zip(2..) {
        edit(env, object, *cause, data);
        revision(staging, "web", number).await;
    }
    for line in ["history web", "history --since 1h"] {
        let history = without_secrets(plugin(staging, &format!("{line} -o json {VIEWER}"))).json();
        let changes = history["changes"].as_array().unwrap().iter().take(5);
        let changes = changes.map(|of| {
            json!([
                of["to"]["revision"],
                of["sources"][0]["keys"],
                of["changeCause"]
            ])
        });
        assert_eq!(
            changes.collect::<Value>(),
            json!([
                [6, ["/app/idle"], "commit 2"],
                [5, ["/app/timeout"], null],
                [4, null, null],
                [3, ["/app/idle"], null],
                [2, ["/app/pool"], "commit 1"]
            ])
        );
    }
    assert!(!staging.get("dcfg", "web").to_string().contains("private"));
    plugin(staging, "history -A --since 1h").says(0, "Change-cause: private commit");
    let viewed = plugin(staging, &format!("history -A --since 1h {VIEWER}"));
    viewed.says(0, "Change-cause: commit 2");
    viewed.says(0, "you may not list the configs of other namespaces");
    plugin(staging, "history --since 0s").says(0, "no change was found");

    // The list is bounded.
    for number in 7..=12 {
        edit(
            staging,
            "configmap/web",
            None,
            &values(&format!("app: {{pool: {number}}}")),
        );
        revision(staging, "web", number).await;
    }
    let history = plugin(staging, "history web -o json").json();
    assert_eq!(history["changes"].as_array().unwrap().len(), 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_edit_by_hand_is_not_listed_under_the_first_commit() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    env.apply(&map(&env, "web", "a: 1"));
    edit(&env, "configmap/web", Some("first commit"), &json!({}));
    let spec =
        "{layers: [{name: a, configMapRef: {name: web, key: v.yaml}}], files: [{path: f.yaml}]}";
    env.apply(&env.config("web", spec));
    revision(&env, "web", 1).await;
    plugin(&env, "watch web").ok();
    edit(
        &env,
        "configmap/web",
        None,
        &json!({"data": {"v.yaml": "a: 2"}}),
    );
    revision(&env, "web", 2).await;
    let changes = plugin(&env, "history web -o json").json()["changes"].take();
    let causes = [0, 1].map(|index| &changes[index]["changeCause"]);
    assert_eq!(causes, [&json!(null), &json!("first commit")], "{changes}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_advice_names_each_config_map_behind_one_shared_revision() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let layer =
        |name: &str| format!("{{name: {name}, configMapRef: {{name: {name}, key: v.yaml}}}}");
    let layers = ["a", "b", "c"].map(layer).join(", ");
    let base = |more: &str| {
        env.config(
            "base",
            &format!("{{layers: [{layers}], files: [{{path: f.yaml}}], {more}}}"),
        )
    };
    for name in ["a", "b", "c"] {
        env.apply(&map(&env, name, &format!("{name}: 1")));
    }
    env.apply(&base(""));
    revision(&env, "base", 1).await;
    let reader = "{layers: [{name: up, at: /up, configRef: {name: base, file: f.yaml}}], files: [{path: f.yaml}], \
                  validation: {rules: [{rule: self.up.a == 1}]}}";
    env.apply(&env.config("web", reader));
    revision(&env, "web", 1).await;
    // While one source is missing, both edits wait for the same revision.
    kubectl(&env, "delete configmap b").ok();
    env.reason("base", "SourceMissing").await;
    env.apply(&map(&env, "a", "a: 2"));
    env.apply(&map(&env, "b", "b: 2"));
    let is_held = |config: &Value| config["status"]["account"]["state"] == "Held";
    let config = env.until("web", "the hold", is_held).await;
    let next = config["status"]["account"]["next"].as_str().unwrap();
    let named = ["a", "b", "c"].map(|name| next.contains(&format!("configmap/{name}")));
    assert_eq!(named, [true, true, false], "{next}");
}
