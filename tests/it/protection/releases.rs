//! A release that fails is halted, and the tool that deployed it fails.

use quorate_crds::names::HALTED;
use quorate_harness::test_env::condition;
use serde_json::{Value, json};

use super::*;

fn with_image(image: &str) -> Value {
    let mut web = hurried("Deployment", "web");
    web["metadata"]["annotations"][PROTECT] = json!("releases");
    web["spec"]["template"]["spec"]["containers"][0]["image"] = json!(image);
    web
}

fn rollout_status(env: &TestEnv<'_>) -> Result<String, String> {
    let status = env.kubectl(&["rollout", "status", "deployment/web", "--timeout=60s"]);
    status.map_err(|error| error.to_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_image_is_halted_and_its_verdict_ends_with_its_template() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    let applied = |web: &Value| {
        let file = env.path("web.json").display().to_string();
        fs::write(&file, web.to_string()).unwrap();
        let stored = env.kubectl(&["apply", "-f", &file, "-o=json"]).unwrap();
        serde_json::from_str::<Value>(&stored).unwrap()
    };
    assert_eq!(
        applied(&with_image("bad"))["spec"]["minReadySeconds"],
        2,
        "in the same write"
    );
    let canary = new_pod(&env, "web", &[&first]).await;
    report(&env, &canary, false);
    let failure = rollout_status(&env).unwrap_err();
    assert!(
        failure.contains("exceeded its progress deadline"),
        "{failure}"
    );
    let web = until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;
    assert_eq!(web["spec"]["minReadySeconds"], 300);

    // The controller reports progress when an old pod is replaced.
    let second = replaced(&env, &first, &[&canary]).await;
    report(&env, &second, true);
    let is_back = |web: &Value| web["status"]["readyReplicas"] == 1;
    let web = env.cluster.until(
        ("deployment", &env.namespace, "web"),
        "the old pod",
        is_back,
    );
    let message = condition(&web.await.unwrap(), "Progressing")["message"].to_string();
    assert!(
        message.contains(&format!("{} crashed", name_of(&canary))),
        "{message}"
    );

    assert_eq!(
        applied(&with_image("good"))["spec"]["minReadySeconds"],
        Value::Null
    );
    rollout_status(&env).unwrap();
    env.reason("deployment-web", "Published").await;
    until_verdict(&env, ("deployment", "web"), None).await;
    assert_eq!(
        env.get("pod", name_of(&second))["metadata"]["uid"],
        second["metadata"]["uid"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn pods_that_fail_a_gate_get_no_traffic_and_a_withdrawal_frees_them() {
    let mut fixture = fixture().await;
    let Fixture { cluster, operator } = &mut *fixture;
    let env = with_sources(cluster);
    let gated = |image| {
        let mut web = with_image(image);
        web["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] =
            json!({"tcpSocket": {"port": 8080}});
        let annotations = &mut web["metadata"]["annotations"];
        annotations["quorate.io/bake-time"] = json!("1m");
        // These pods have no address, so the gate fails.
        annotations["quorate.io/gate-http"] = json!("8080/");
        web
    };
    let first = running_as(&env, &gated("good")).await;
    env.apply(&gated("bad").to_string());
    let canary = new_pod(&env, "web", &[&first]).await;
    assert_eq!(canary["spec"]["readinessGates"], Value::Null);
    report(&env, &canary, true);
    let successor = new_pod(&env, "web", &[&first, &canary]).await;
    assert_eq!(
        successor["spec"]["readinessGates"],
        json!([{"conditionType": HALTED}])
    );
    until_verdict(&env, ("deployment", "web"), Some("ReleaseFailed")).await;

    drop(operator.take());
    let mut withdrawal = Command::new(programs::path_of("quorate-operator").unwrap());
    withdrawal.env("KUBECONFIG", cluster.kubeconfig(0));
    withdrawal.args([
        "--withdraw",
        "--workload-kinds=Deployment",
        "--namespace",
        &env.namespace,
    ]);
    assert!(withdrawal.status().unwrap().success());
    let web = until_verdict(&env, ("deployment", "web"), None).await;
    assert_eq!(web["spec"]["minReadySeconds"], Value::Null);
    assert_eq!(condition(&web, "Progressing")["status"], "True");
    let plain = new_pod(&env, "web", &[&first, &canary, &successor]).await;
    assert_eq!(plain["spec"]["readinessGates"], Value::Null);
    env.kubectl(&["delete", "deployment", "web"]).unwrap();
}
