//! An upgrade changes no file of a config that is held, rolled back, at rest or dependent.

use std::{path::Path, time::Duration};

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{BASE, IMMEDIATE, LOGIN, Shop, WHOLE, set_password, text};
use crate::skew::{RELEASE_0_6, build_of, build_with_old_rules, cluster, new_build};

/// The configs whose edit the earlier releases refuse, and the current one accepts.
const HELD: [&str; 2] = ["allowed", "rewritten"];
const OTHERS: [&str; 4] = ["back", "reader", "resting", "shared"];

fn write(env: &TestEnv<'_>, name: &str, data: &Value) {
    let map =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data});
    env.apply(&map.to_string());
}

fn apply(env: &TestEnv<'_>, name: &str, layers: &str, rest: &str) {
    let spec = format!("{{layers: [{layers}], files: [{WHOLE}], {rest}}}");
    env.apply(&env.config(&format!("c-{name}"), &spec));
}

/// Brings each config into its state with the old operator.
async fn prepare(shop: &Shop<'_>) {
    let env = &shop.env;
    let own = |name: &str| format!("{BASE}, {{name: own, configMapRef: {{name: {name}}}}}");
    set_password(env, "first");
    let schema =
        format!("validation: {{schema: {{properties: {{list: {{type: array}}}}}}}}, {IMMEDIATE}");
    for name in HELD {
        write(env, name, &json!({"mode": "one"}));
        apply(env, name, &format!("{}, {LOGIN}", own(name)), &schema);
    }
    write(env, "mock", &json!({"mock": "false"}));
    apply(
        env,
        "resting",
        &format!("{}, {LOGIN}", own("mock")),
        IMMEDIATE,
    );
    apply(env, "shared", &own("mock"), IMMEDIATE);
    let reference = "{name: shared, configRef: {name: c-shared, file: f.json}}";
    apply(env, "reader", reference, IMMEDIATE);
    // The pod has no sidecar, so it never votes.
    let _ = env.pod("silent", "back");
    write(env, "back", &json!({"mode": "one"}));
    let vote = "selector: {matchLabels: {app: back}}, \
        rollout: {strategy: Quorum, quorum: 1, progressDeadline: 1s}";
    apply(env, "back", &own("back"), vote);
    for name in HELD.iter().chain(&OTHERS) {
        env.reason(&format!("c-{name}"), "Published").await;
    }
    write(env, "back", &json!({"mode": "two", "mock": "false"}));
    env.reason("c-back", "RolledBack").await;
    for name in HELD {
        write(env, name, &json!({"mode": "two", "list": "[2]"}));
        env.reason(&format!("c-{name}"), "ValidationFailed").await;
    }
}

/// `stores_inputs` says whether that release has stored what a password needs to pass an edit.
async fn upgrade(old: &Path, stores_inputs: bool) {
    let cluster = cluster().await;
    let (env, owner) = (TestEnv::new(&cluster), TestEnv::new(&cluster));
    let shop = Shop { env, owner };
    let env = &shop.env;
    let running = shop.operator(old).await;
    prepare(&shop).await;
    let end_of_edit = tokio::time::Instant::now() + Duration::from_secs(6);
    drop(running);
    let named = shop.check("");
    let difference = "gives other values in f.json (/mock)";
    for line in [
        "c-allowed: a change that an earlier version has held stays away".to_owned(),
        format!("c-back: its next edit {difference}"),
        format!("c-resting: its next edit {difference}"),
        format!("c-shared: its next edit {difference}"),
        format!(
            "c-reader: the next edit of DistributedConfig {}/c-shared {difference}",
            env.namespace
        ),
    ] {
        assert!(named.contains(&line), "{line}\n{named}");
    }

    let all = || HELD.iter().chain(&OTHERS);
    let files = || {
        Vec::from_iter(all().map(|name| shop.head(name).map(|head| (head.revision, text(&head)))))
    };
    let before = files();
    // Each config shows by a new status that the new operator has judged it.
    let stale = json!({"status": {"warnings": ["stale"]}});
    for name in all() {
        let path = format!(
            "/apis/quorate.io/v1alpha1/namespaces/{}/distributedconfigs/c-{name}/status",
            env.namespace
        );
        cluster.merge(&path, &stale).unwrap();
    }
    let running = shop.operator(&new_build()).await;
    for name in all() {
        let is_judged = |config: &Value| config["status"]["warnings"][0] != "stale";
        env.until(&format!("c-{name}"), "a run", is_judged).await;
    }
    assert_eq!(files(), before);
    env.reason("c-back", "RolledBack").await;

    // Neither a restart nor a password ends the hold, or brings the new rules.
    drop(running);
    // A password that is written within five seconds of an edit is a part of it.
    tokio::time::sleep_until(end_of_edit).await;
    set_password(env, "second");
    let _running = shop.operator(&new_build()).await;
    let (_, rest) = shop.ready_with("resting", "second").await;
    assert!(rest.contains(r#""mock": "false""#), "{rest}");
    let secret = env.get("secret", "login")["metadata"]["resourceVersion"].clone();
    for name in HELD {
        let has_seen_it = |config: &Value| {
            let head = shop.head(name).unwrap();
            config["status"]["observedSources"][format!("Secret {}/login", env.namespace)] == secret
                && config["status"]["hash"] == head.hash.as_str()
                && text(&head).contains("second") == stores_inputs
        };
        env.until(&format!("c-{name}"), "the password", has_seen_it)
            .await;
        let message = env.reason(&format!("c-{name}"), "TransitionDenied").await;
        assert!(message.contains("an earlier version"), "{message}");
        assert!(text(&shop.head(name).unwrap()).contains("one"));
    }

    let denied = &env.get("dcfg", "c-allowed")["status"]["denied"];
    let allow = format!("quorate.io/allow={}", denied.as_str().unwrap());
    env.kubectl(&["annotate", "dcfg", "c-allowed", &allow])
        .unwrap();
    write(env, "rewritten", &json!({"mode": "two", "list": "[3]"}));
    write(env, "mock", &json!({"mock": "false", "mode": "two"}));
    for name in HELD {
        shop.ready_with(name, "two").await;
    }
    for name in ["resting", "shared", "reader"] {
        let (_, rest) = shop.ready_with(name, "two").await;
        assert!(rest.contains(r#""mock": false"#), "{name}: {rest}");
        assert_eq!(shop.check(name), "");
    }
    set_password(env, "third");
    shop.ready_with("allowed", "third").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_upgrade_from_0_6_changes_no_file() {
    if let Some(old) = build_of(RELEASE_0_6) {
        Box::pin(upgrade(&old, true)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it builds the programs of 0.5.0"]
async fn the_upgrade_from_0_5_changes_no_file() {
    if let Some(old) = build_with_old_rules() {
        Box::pin(upgrade(&old, false)).await;
    }
}
