//! The plugin with shared configs and independent sources.

use quorate_harness::{test_env::TestEnv, wait::wait_for};
use serde_json::json;

use super::{
    kubectl, namespace, plugin,
    recovery::{administrator, published},
    shared, write,
};

fn manifest(env: &TestEnv<'_>, name: &str, layers: &str, more: &str) -> String {
    format!(
        "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {{name: {name}, namespace: {}}}\n\
         spec: {{layers: [{layers}], files: [{{path: f.yaml}}], {more}}}\n",
        env.namespace
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_owner_of_shared_defaults_follows_and_undoes_a_change() {
    let fixture = shared().await;
    let (infra, shop) = (namespace(&fixture.cluster), namespace(&fixture.cluster));
    let consent = format!("sharedWith: [{}]", shop.namespace);
    let defaults = |x: i64| {
        manifest(
            &infra,
            "defaults",
            &format!("{{name: all, inline: {{x: {x}}}}}"),
            &consent,
        )
    };
    let layer = |file: &str| {
        format!(
            "{{name: platform, configRef: {{namespace: {}, name: defaults{file}}}}}",
            infra.namespace
        )
    };
    let rule = "validation: {rules: [{rule: self.x < 5, message: private words}]}";
    let web = manifest(&shop, "web", &layer(", file: f.yaml"), rule);
    infra.apply(&defaults(1));
    shop.apply(&web);
    shop.apply(&manifest(&shop, "raw", &layer(""), ""));
    shop.reason("raw", "Published").await;

    infra.apply(&defaults(2));
    plugin(&infra, "watch defaults --users").says(0, "1 is up to date");
    assert!(published(&shop, "web").ends_with("x: 2"));
    plugin(&shop, "explain web").says(0, "defaults file f.yaml");
    write(&shop, "good.yaml", &format!("{web}---\n{}", defaults(3)));
    write(&shop, "bad.yaml", &format!("{web}---\n{}", defaults(9)));
    plugin(&shop, "lint -f good.yaml").ok();
    plugin(&shop, "lint -f bad.yaml").says(3, "private words");
    plugin(&shop, "diff web -f good.yaml").says(0, "+x: 3");

    infra.apply(&defaults(9));
    plugin(&infra, "watch defaults").says(3, &format!("status web -n {}", shop.namespace));
    plugin(&infra, "status defaults --exit-code").says(3, "has rejected");
    plugin(&infra, "status --exit-code").says(3, "defaults");
    let status = plugin(&infra, "status defaults").ok();
    assert!(
        status.contains("1 has rejected") && !status.contains("private"),
        "{status}"
    );
    plugin(&infra, "undo defaults").says(0, &format!("does not reach {}/raw", shop.namespace));
    shop.reason("web", "Published").await;
    plugin(&infra, "watch defaults --users").says(3, "was rolled back");
}

#[tokio::test(flavor = "multi_thread")]
async fn production_is_not_done_while_staging_tries_its_change() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let staging = |x: i64| {
        let steps = "rollout: {strategy: Canary, steps: [{pause: {}}, {pods: 1}]}";
        env.apply(&manifest(
            &env,
            "staging",
            &format!("{{name: all, inline: {{x: {x}}}}}"),
            steps,
        ));
    };
    let is_tried = |config: &serde_json::Value| config["status"]["phase"] == "Paused";
    staging(1);
    env.reason("staging", "Published").await;
    let layer = "{name: tested, configRef: {name: staging, file: f.yaml, waitForRollout: true}}";
    env.apply(&manifest(&env, "production", layer, ""));
    env.reason("production", "Published").await;
    plugin(&env, "watch production").ok();

    staging(2);
    env.until("staging", "the trial", is_tried).await;
    // Until then, `watch` waits for the operator, and gives that as its reason.
    let head = format!("Secret {}/staging.quorate", env.namespace);
    let version = env.get("secret", "staging.quorate")["metadata"]["resourceVersion"].take();
    env.until("production", "staging's trial", |config| {
        config["status"]["observedSources"][&head] == version
    })
    .await;
    plugin(&env, "watch production --timeout 2s").says(4, "is still trying a change");
    plugin(&env, "status production --exit-code").says(4, "is still trying a change");
    plugin(&env, "promote staging --force").ok();
    plugin(&env, "watch production").ok();
    assert!(published(&env, "production").ends_with("x: 2"));
}

fn rotate(env: &TestEnv<'_>, password: &str) {
    let metadata = json!({"name": "db", "namespace": env.namespace});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"password": password}});
    env.apply(&secret.to_string());
}

async fn until_published(env: &TestEnv<'_>, password: &str) {
    let arrived = wait_for(password, || async {
        let file = published(env, "web");
        file.contains(password).then(|| file.clone()).ok_or(file)
    });
    let file = arrived.await.unwrap();
    assert!(file.contains("x: 1"), "{file}");
    plugin(env, "watch web").says(3, "rolled back");
}

const LOGIN: &str = "{name: login, secretRef: {name: db}, independent: true}";

#[tokio::test(flavor = "multi_thread")]
async fn stored_inputs_are_restored_and_erased() {
    let fixture = shared().await;
    let (old, new) = (namespace(&fixture.cluster), namespace(&fixture.cluster));
    let web = |env: &TestEnv<'_>, x: i64, more: &str| {
        env.apply(&manifest(
            env,
            "web",
            &format!("{{name: own, inline: {{x: {x}}}}}, {LOGIN}"),
            more,
        ));
    };
    rotate(&old, "first");
    web(&old, 1, "");
    old.reason("web", "Published").await;
    web(
        &old,
        2,
        "selector: {matchLabels: {app: web}}, rollout: {strategy: Canary, steps: [{pause: {}}, {pods: 1}]}",
    );
    old.reason("web", "RolloutPaused").await;
    plugin(&old, "abort web --wait").ok();
    let selector = "quorate.io/kind in (head,revision,inputs)";
    let backup = old
        .kubectl(&["get", "secrets", "-l", selector, "-o", "json"])
        .unwrap();
    let [from, to] = [&old, &new].map(|env| format!("\"{}\"", env.namespace));
    write(&new, "backup.json", &backup.replace(&from, &to));

    let admin = administrator(&new).await;
    plugin(&new, &format!("restore -f backup.json {admin}")).ok();
    rotate(&new, "second");
    web(&new, 2, "");
    until_published(&new, "second").await;
    plugin(&new, &format!("erase secret/db {admin}")).says(0, "holds no earlier value");
    let all = kubectl(&new, "get secrets -o json").ok();
    // This is "first" in base64.
    assert!(backup.contains("Zmlyc3Q=") && !all.contains("Zmlyc3Q="));
    rotate(&new, "third");
    until_published(&new, "third").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn independent_is_refused_where_inputs_cannot_be_stored() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    for (layer, reason) in [
        ("configRef: {name: other}", "each configRef needs a file"),
        ("inline: {}, independent: true", "cannot be independent"),
    ] {
        write(
            &env,
            "web.yaml",
            &manifest(&env, "web", &format!("{{name: a, {layer}}}, {LOGIN}"), ""),
        );
        kubectl(&env, "apply -f web.yaml").says(1, reason);
        plugin(&env, "lint -f web.yaml").says(3, reason);
    }
}
