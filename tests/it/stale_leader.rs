//! A standby takes over while the watch cache of its API server lags.

use quorate_crds::names::{CAUSE, REVISION};
use quorate_harness::{
    Cluster,
    programs::{self, Program},
    test_env::TestEnv,
};
use rustix::process::Signal;
use serde_json::Value;

async fn operator(env: &TestEnv<'_>, name: &str, api_server: usize) -> Program {
    let arguments = [
        "--namespace",
        &env.namespace,
        "--leader-elect",
        "--leader-elect-namespace",
        &env.namespace,
        "--pod-name",
        name,
    ];
    let (kubeconfig, log) = (
        env.cluster.kubeconfig(api_server),
        env.path(&format!("operator-{name}.log")),
    );
    let operator = programs::operator(&kubeconfig, &arguments, &log)
        .await
        .unwrap();
    operator.ready().await.unwrap();
    operator
}

async fn publish(env: &TestEnv<'_>, x: u8) {
    let spec = format!("{{layers: [{{name: a, inline: {{x: {x}}}}}], files: [{{path: f.yaml}}]}}");
    for name in ["web", "control"] {
        env.apply(&env.config(name, &spec));
        env.reason(name, "Published").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lagging_new_leader_publishes_no_older_spec() {
    let mut cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let lag = cluster
        .add_lagging_api_server("distributedconfigs")
        .await
        .unwrap();
    let env = TestEnv::new(&cluster);
    let annotations = |name: &str| env.get("secret", name)["metadata"]["annotations"].clone();
    let mut leader = operator(&env, "leader", 0).await;
    publish(&env, 1).await;
    let first_cause = annotations("control.quorate")[CAUSE].clone();
    let standby = operator(&env, "standby", 1).await;
    lag.hold_back();
    publish(&env, 2).await;

    // The head of the control does not know that generation 2 caused it.
    let forged = format!("{CAUSE}={}", first_cause.as_str().unwrap());
    env.kubectl(&[
        "annotate",
        "--overwrite",
        "secret",
        "control.quorate",
        &forged,
    ])
    .unwrap();
    // No operator runs during the patch, so the next status is that of the new leader.
    standby.process.signal(Signal::STOP);
    leader.process.signal(Signal::TERM);
    leader.process.until_ended();
    let patch = r#"{"status": {"phase": null}}"#;
    env.kubectl(&[
        "patch",
        "dcfg",
        "web",
        "--subresource=status",
        "--type=merge",
        "-p",
        patch,
    ])
    .unwrap();
    standby.process.signal(Signal::CONT);

    let third = ("secret", env.namespace.as_str(), "control.quorate-r3");
    let third = cluster
        .until(third, "the older spec", Value::is_object)
        .await
        .unwrap();
    assert_eq!(
        third["data"],
        env.get("secret", "control.quorate-r1")["data"]
    );
    env.until("web", "the new leader's status", |config| {
        config["status"]["phase"] == "Published"
    })
    .await;
    assert_eq!(annotations("web.quorate")[REVISION], "2");
}
