//! The canary of a large Deployment is small, holds, and leaves the strategy as it was.

use quorate_crds::names::LOWERED;

use super::{
    releases::{gated, with_kubelet},
    *,
};

fn large(image: &str) -> Value {
    let mut web = gated(image);
    web["spec"]["replicas"] = json!(12);
    web["metadata"]["annotations"]["quorate.io/bake-time"] = json!("2s");
    web
}

/// Writes a manifest with this command, and returns what is stored.
fn write(env: &TestEnv<'_>, command: &[&str], web: &Value) -> Value {
    let file = env.path("web.json").display().to_string();
    fs::write(&file, web.to_string()).unwrap();
    serde_json::from_str(
        &env.kubectl(&[command, &["-f", &file, "-o=json"]].concat())
            .unwrap(),
    )
    .unwrap()
}

fn pace(web: &Value) -> Value {
    let rolling = &web["spec"]["strategy"]["rollingUpdate"];
    json!([
        web["spec"]["minReadySeconds"],
        rolling["maxSurge"],
        rolling["maxUnavailable"]
    ])
}

#[tokio::test(flavor = "multi_thread")]
async fn twelve_replicas_halt_at_two_pods_and_get_their_strategy_back() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let (apply, of_web) = (
        ["apply", "--server-side", "--field-manager=helm"],
        ("deployment", env.namespace.as_str(), "web"),
    );
    let rolls_out = || {
        with_kubelet(&env, || {
            env.kubectl(&["rollout", "status", "deployment/web", "--timeout=2m"])
                .is_ok()
        })
    };
    let halt = async |image| {
        assert_eq!(
            pace(&write(&env, &apply, &large(image))),
            json!([32, "1%", "9%"])
        );
        assert!(!rolls_out());
        let is_closed = |web: &Value| {
            ["replicas", "updatedReplicas", "readyReplicas"]
                .map(|count| web["status"][count].clone())
                == [13, 2, 11]
        };
        env.cluster
            .until(of_web, "the closed canary", is_closed)
            .await
            .unwrap();
    };
    write(&env, &apply, &large("good"));
    assert!(rolls_out());
    env.reason("deployment-web", "Published").await;

    halt("bad").await;
    // A replacement of a version that the controller has just written would be a conflict.
    let path = format!("/apis/apps/v1/namespaces/{}/deployments/web", env.namespace);
    let file = env.path("web.json").display().to_string();
    let replaced = env
        .kubectl(&[
            "replace",
            "--raw",
            &format!("{path}?dryRun=All"),
            "-f",
            &file,
        ])
        .unwrap();
    assert_eq!(
        pace(&serde_json::from_str(&replaced).unwrap()),
        json!([570, "1%", "9%"])
    );

    write(&env, &apply, &large("good-again"));
    assert!(rolls_out());
    env.reason("deployment-web", "Published").await;
    let web = env.get("deployment", "web");
    assert_eq!(pace(&web), json!([null, "25%", "25%"]));
    assert_eq!(web["metadata"]["annotations"][LOWERED], Value::Null);
    let mut own = large("next");
    own["spec"]["strategy"] = json!({"rollingUpdate": {"maxSurge": 3, "maxUnavailable": "25%"}});
    assert_eq!(
        pace(&write(
            &env,
            &[&apply[..], &["--dry-run=server"]].concat(),
            &own
        )),
        json!([32, 3, "25%"])
    );

    halt("worse").await;
    env.kubectl(&["annotate", "deployment/web", "quorate.io/protect-"])
        .unwrap();
    let is_restored = |web: &Value| pace(web) == json!([null, "25%", "25%"]);
    env.cluster
        .until(of_web, "the usual strategy", is_restored)
        .await
        .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gate_that_reaches_no_pod_costs_no_release_even_without_old_pods() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let unreachable = |image| {
        let mut web = large(image);
        (web["spec"]["replicas"], web["spec"]["strategy"]) =
            (json!(1), json!({"type": "Recreate"}));
        web
    };
    let first = running_as(&env, &unreachable("first")).await;
    env.until("deployment-web", "the warning", |config| {
        config["status"]["warnings"]
            .to_string()
            .contains("gate http fails")
    })
    .await;
    env.apply(&unreachable("second").to_string());
    report(&env, &new_pod(&env, "web", &[&first]).await, true);
    env.until("deployment-web", "the release", |config| {
        condition(config, "Ready")["message"]
            .to_string()
            .contains("not by gate http (it failed before the change too)")
    })
    .await;
}
