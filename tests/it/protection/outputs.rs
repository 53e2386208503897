//! A protected workload reads the outputs of a config, and each tells of the other.

use super::{
    aftermath::{kubectl, plugin},
    *,
};

/// The config `app`, and a Deployment that mounts its output.
async fn running_on_output(env: &TestEnv<'_>, kind: &str) -> Value {
    let config = env.config(
        "app",
        &format!(
            "{{layers: [{{name: own, configMapRef: {{name: web}}}}], files: [{{path: app.yaml}}], \
             outputs: [{{kind: {kind}, name: merged, files: [{{path: app.yaml}}]}}]}}"
        ),
    );
    env.apply(&config);
    let is_written = |app: &Value| condition(app, "OutputsWritten")["status"] == "True";
    env.until("app", "the output", is_written).await;
    let mut workload = hurried("Deployment", "web");
    let volume = match kind {
        "Secret" => json!({"name": "files", "secret": {"secretName": "merged"}}),
        _ => json!({"name": "files", "configMap": {"name": "merged"}}),
    };
    let mounts = json!([{"name": "files", "mountPath": "/config"}]);
    workload["spec"]["template"]["spec"] = json!({
        "volumes": [volume], "containers": [{"name": "app", "image": "none", "volumeMounts": mounts}],
    });
    running_as(env, &workload).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_has_the_verdict_on_its_output() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_on_output(&env, "ConfigMap").await;
    plugin(&env, "watch app", 0, "Ready");

    set_mode(&env, "bad");
    let canary = new_pod(&env, "web", &[&first]).await;
    plugin(&env, "watch app --timeout 1s", 4, "in progress");
    assert_eq!(
        condition(&env.get("dcfg", "app"), "Ready")["status"],
        "True"
    );
    report(&env, &canary, false);
    let advice = "still in configmap/web (layer own of dcfg/app)";
    let said = plugin(
        &env,
        "watch app",
        3,
        "Deployment web has rolled back the output",
    );
    assert!(said.contains(advice), "{said}");
    env.reason("app", "OutputRejected").await;
    plugin(&env, "status app --exit-code", 3, "+mode: bad");
    plugin(&env, "watch deployment/web", 3, advice);
    plugin(&env, "status deployment/web", 0, "dcfg/app");

    plugin(&env, "retry deployment/web", 0, "");
    let message = env.reason("app", "RolloutProgressing").await;
    assert!(message.contains("configmap/merged again"), "{message}");
    let second = new_pod(&env, "web", &[&first, &canary]).await;
    report(&env, &second, false);
    env.reason("app", "OutputRejected").await;

    set_mode(&env, "better");
    let corrected = new_pod(&env, "web", &[&first, &canary, &second]).await;
    report(&env, &corrected, true);
    plugin(&env, "watch app", 0, "Ready");
    let account = &env.get("dcfg", "app")["status"]["account"];
    assert_eq!(account["change"]["outcome"], "Passed", "{account}");

    // Nothing would end the wait for a paused workload.
    kubectl(&env, "rollout pause deployment/web").unwrap();
    set_mode(&env, "later");
    plugin(
        &env,
        "watch app",
        0,
        "kubectl rollout resume deployment/web",
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_mounted_output_secret_is_protected() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_on_output(&env, "Secret").await;
    set_mode(&env, "bad");
    report(&env, &new_pod(&env, "web", &[&first]).await, false);
    env.reason("app", "OutputRejected").await;
}
