//! The real operator and plugin.

use std::process::Command;

use quorate_harness::{
    process::output_for,
    programs::{self, Program},
    shared,
    test_env::TestEnv,
};
use serde_json::{Value, json};

const LAYERS: &str = "layers: [{name: a, inline: {x: 1}}, {name: own, configMapRef: {name: own, key: v.yaml, optional: true}}], files: [{path: f.yaml}]";

async fn operator(env: &TestEnv<'_>) -> Program {
    programs::operator(
        &env.cluster.kubeconfig(0),
        &["--namespace", &env.namespace],
        &env.path("log"),
    )
    .await
    .unwrap()
}

fn plugin(env: &TestEnv<'_>, line: &str, input: &str) -> (Option<i32>, String) {
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
    plugin
        .env("KUBECONFIG", env.cluster.kubeconfig(0))
        .args(line.split(' '))
        .args(["-n", &env.namespace]);
    let output = output_for(&mut plugin, input).unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap(),
    )
}

/// Waits for a reason of the config `web`, and returns its revision.
async fn revision_at(env: &TestEnv<'_>, reason: &str) -> Value {
    env.reason("web", reason).await;
    env.get("dcfg", "web")["status"]["revision"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_allowed_change_passes_a_transition() {
    let cluster = shared::cluster().await;
    let env = TestEnv::new(&cluster);
    let _operator = operator(&env).await;
    env.map("own", "v.yaml", "x: 10");
    env.apply(&env.config("web", &format!("{{{LAYERS}, validation: {{transitions: [{{file: f.yaml, rule: self.x < 2 * oldSelf.x}}]}}}}")));
    assert_eq!(revision_at(&env, "Published").await, 1);
    assert_eq!(plugin(&env, "allow web", "").0, Some(2));
    let map = |x| {
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "own"}, "data": {"v.yaml": format!("x: {x}")}}).to_string()
    };
    for (x, code, reason, revision) in [
        (20, 3, "TransitionDenied", 1),
        (11, 0, "Published", 2),
        (22, 3, "TransitionDenied", 2),
    ] {
        let (exit, text) = plugin(&env, "diff -f -", &map(x));
        assert_eq!(
            (exit, text.contains("transition 1")),
            (Some(code), code == 3),
            "{text}"
        );
        env.apply(&map(x));
        assert_eq!(revision_at(&env, reason).await, revision);
    }
    assert_eq!(plugin(&env, "allow web", "").0, Some(0));
    assert_eq!(revision_at(&env, "Published").await, 3);
    env.apply(&map(44));
    assert_eq!(revision_at(&env, "TransitionDenied").await, 3);
    // Losing the head opens no way around the rule.
    let hash = env.get("dcfg", "web")["status"]["hash"].clone();
    env.kubectl(&["delete", "secret", "web.quorate"]).unwrap();
    let restored = env
        .until("web", "the head to return", |config| {
            config["status"]["revision"] == 4 && config["status"]["denied"].is_string()
        })
        .await;
    assert_eq!(restored["status"]["hash"], hash);
}

#[tokio::test(flavor = "multi_thread")]
async fn accidents_of_a_source_publish_nothing() {
    let cluster = shared::cluster().await;
    let env = TestEnv::new(&cluster);
    let _operator = operator(&env).await;
    env.map("own", "v.yaml", "X: 2");
    env.apply(&env.config("web", &format!("{{{LAYERS}}}")));
    assert_eq!(revision_at(&env, "Published").await, 1);
    for shown in [
        env.get("dcfg", "web")["status"]["warnings"].to_string(),
        env.kubectl(&["get", "events"]).unwrap(),
    ] {
        assert!(shown.contains("/X: it does not override /x"), "{shown}");
    }
    env.map("own", "v.yaml", "");
    assert_eq!(revision_at(&env, "TransitionDenied").await, 1);
    env.kubectl(&["delete", "configmap", "own"]).unwrap();
    assert_eq!(plugin(&env, "watch web --timeout 2s", "").0, Some(4));
    env.map("own", "v.yaml", "X: 2");
    assert_eq!(revision_at(&env, "Published").await, 1);
    // The control: a source that stays away is left out.
    env.kubectl(&["delete", "configmap", "own"]).unwrap();
    env.until("web", "the defaults", |config| {
        config["status"]["revision"] == 2 && config["status"]["warnings"].is_null()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reference_can_wait_for_the_others_rollout() {
    let cluster = shared::cluster().await;
    let env = TestEnv::new(&cluster);
    let _operator = operator(&env).await;
    env.apply(&env.config("base", &format!("{{{LAYERS}, selector: {{matchLabels: {{app: base}}}}, rollout: {{strategy: Canary, steps: [{{pods: 1}}, {{pause: {{}}}}]}}}}")));
    for (name, waits) in [("web", true), ("eager", false)] {
        env.apply(&env.config(name, &format!("{{layers: [{{name: b, configRef: {{name: base, waitForRollout: {waits}}}}}], files: [{{path: f.yaml}}]}}")));
        env.reason(name, "Published").await;
    }
    let _ = env.pod("base-0", "base");
    env.ready("base-0", true);
    let roll_out = async |text, command| {
        env.map("own", "v.yaml", text);
        env.until("base", "a candidate", |config| {
            config["status"]["candidate"].is_object()
        })
        .await;
        assert_eq!(plugin(&env, command, "").0, Some(0));
        env.until("base", "the end", |config| {
            config["status"]["candidate"].is_null()
        })
        .await;
    };
    roll_out("x: 2", "abort base").await;
    let eager = env
        .until("eager", "a warning", |config| {
            config["status"]["warnings"]
                .to_string()
                .contains("rolled back")
        })
        .await;
    assert_eq!(eager["status"]["revision"], 2);
    assert_eq!(revision_at(&env, "SourceMissing").await, 1);
    roll_out("x: 3", "promote base --force").await;
    assert_eq!(revision_at(&env, "Published").await, 2);
}
