//! Reading a failed change of a sidecar's config, and going back from it.

use super::*;

fn set(env: &TestEnv<'_>, mode: &str) {
    env.map("prod", "mode", mode);
}

fn rotate(env: &TestEnv<'_>, password: &str) {
    env.apply(&format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: db}}, stringData: {{password: {password}}}}}"
    ));
}

/// Writes both in one call, so that the password stays with the edit.
fn deploy(env: &TestEnv<'_>, mode: &str, password: &str) {
    env.apply(&format!(
        "{{apiVersion: v1, kind: Secret, metadata: {{name: db}}, stringData: {{password: {password}}}}}\n---\n\
         {{apiVersion: v1, kind: ConfigMap, metadata: {{name: prod}}, data: {{mode: {mode}}}}}"
    ));
}

fn start(env: &TestEnv<'_>, more: &str) {
    set(env, "first");
    rotate(env, "hunter1");
    let layers = "[{name: prod, configMapRef: {name: prod}}, {name: login, secretRef: {name: db}}]";
    let rules = r#"{rules: [{rule: "self.mode != 'invalid'"}]}"#;
    env.apply(&env.config(
        "web",
        &format!("{{layers: {layers}, validation: {rules}, {more}}}"),
    ));
    settle(env).ok();
}

fn settle(env: &TestEnv<'_>) -> Ran {
    plugin(env, "watch web --timeout 2m")
}

fn published(env: &TestEnv<'_>) -> String {
    kubectl(
        env,
        "get secret web.quorate -o go-template={{.data.app|base64decode}}",
    )
    .ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_config_is_green_while_the_operator_has_no_pod() {
    // It changes the installation, so it has its own.
    let fixture = install().await;
    let env = namespace(&fixture.cluster);
    report_operators(&fixture.cluster, 1);
    start(&env, "files: [{path: app, format: Yaml}]");
    for (operators, code, part) in [(0, 4, "state unknown"), (1, 0, "up to date")] {
        report_operators(&fixture.cluster, operators);
        plugin(&env, "status web --exit-code").says(code, part);
        plugin(&env, "status --exit-code").says(code, "web");
        plugin(&env, "watch web --timeout 5s").says(code, "");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_is_exact_and_lets_the_correction_arrive() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    start(&env, "files: [{path: app, format: Yaml}]");
    rotate(&env, "hunter2");
    settle(&env).ok();
    plugin(&env, "undo web --wait").says(0, "earlier values of a Secret");
    settle(&env).says(3, "was rolled back");
    plugin(&env, "retry web --wait").ok();
    // The pods lack an invalid change, so there is nothing to take back.
    set(&env, "invalid");
    settle(&env).says(3, "/mode in layer prod (configmap/prod)");
    plugin(&env, "status web").says(0, "+mode: invalid");
    plugin(&env, "undo web").says(0, "has reached no pod");
    set(&env, "mistake");
    settle(&env).ok();
    let undone = plugin(&env, "undo web --wait");
    assert!(!undone.err.contains("of a Secret"), "{undone:?}");
    undone.ok();
    assert_eq!(published(&env), "mode: first\npassword: hunter2\n");
    plugin(&env, "diff web --to rejected").says(0, "+mode: mistake");
    assert_eq!(env.get("dcfg", "web")["spec"]["pin"], Value::Null);
    plugin(&env, "undo web").says(0, "rolled back already");
    plugin(&env, "unpin web --wait").says(0, "stays away from the pods");
    assert_eq!(published(&env), "mode: first\npassword: hunter2\n");

    set(&env, "corrected");
    settle(&env).ok();
    plugin(&env, "unpin web --wait").ok();
    assert_eq!(published(&env), "mode: corrected\npassword: hunter2\n");

    plugin(&env, "rollback web --wait").ok();
    plugin(&env, "status web --exit-code").ok();
    set(&env, "later");
    settle(&env).says(3, "kubectl quorate unpin web");
    plugin(&env, "status web --exit-code").says(3, "kubectl quorate unpin web");
    plugin(&env, "unpin web").ok();
    settle(&env).ok();
    assert_eq!(published(&env), "mode: later\npassword: hunter2\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_candidate_can_be_read_without_its_secrets() {
    let fixture = shared().await;
    let env = namespace(&fixture.cluster);
    let files = r#"files: [{path: app, template: "mode {{ mode }}\nlogin {{ password }}\n"}]"#;
    start(
        &env,
        &format!("{files}, selector: {{matchLabels: {{app: web}}}}, rollout: {{strategy: Quorum}}"),
    );
    deploy(&env, "mistake", "hunter2");
    let is_proposed = |config: &Value| {
        let (status, change) = (&config["status"], &config["status"]["account"]["change"]);
        status["candidate"].is_object()
            && change["to"]["hash"] == status["candidate"]["hash"]
            && change["sources"].to_string().contains("/mode")
    };
    let proposed = env.until("web", "a vote", is_proposed).await;
    let revision = &proposed["status"]["candidate"]["revision"];
    let by_number = format!("diff web --to {revision}");
    plugin(&env, "abort web --wait").ok();
    for (line, part) in [
        ("status web", "/mode in layer prod (configmap/prod)"),
        ("status web -o wide", "+mode mistake"),
        ("status web -o json", "+mode mistake"),
        ("diff web --to rejected", "+mode mistake"),
        (by_number.as_str(), "+mode mistake"),
        ("explain web", "\"first\""),
        ("history web", "rolled back"),
    ] {
        let ran = plugin(&env, line);
        ran.says(0, part);
        assert!(!format!("{ran:?}").contains("hunter"), "{ran:?}");
    }
    plugin(&env, "diff web --to candidate").says(2, "no rollout is in progress");
    let public = kubectl(&env, "get dcfg,events -o json").ok();
    assert!(
        public.contains("/mode") && !public.contains("mistake"),
        "{public}"
    );
    grant(&env, "user=viewer", "get").await;
    let viewed = plugin(&env, "status web --as viewer");
    viewed.says(0, "/mode in layer prod");
    assert!(!viewed.out.contains("mistake"), "{viewed:?}");

    // The rejected candidate is all that keeps this password.
    set(&env, "invalid");
    env.reason("web", "ValidationFailed").await;
    // No password passes a suspension, so no other candidate takes its place.
    kubectl(
        &env,
        r#"patch dcfg web --type=merge -p {"spec":{"suspend":true}}"#,
    )
    .ok();
    rotate(&env, "hunter3");
    assert!(env.get("secret", "web.quorate-next").is_object());
    let erasure = plugin(&env, "erase secret/db");
    assert!(
        env.get("secret", "web.quorate-next").is_null(),
        "{erasure:?}"
    );
}
