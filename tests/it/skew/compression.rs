//! Compressed content beside a sidecar that cannot read it.

use quorate_harness::test_env::TestEnv;
use serde_json::json;

use super::{cluster, new_build, old_build, operator, pod};

#[tokio::test(flavor = "multi_thread")]
async fn an_old_sidecar_blocks_compression_visibly() {
    let Some(old) = old_build() else { return };
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    let _operator = operator(&env, &new_build()).await;
    let (maps, text) = (
        format!("/api/v1/namespaces/{}/configmaps", env.namespace),
        "x".repeat(600_000),
    );
    let create = |name: &str| {
        let map = json!({"metadata": {"name": name}, "data": {name: text}});
        cluster.create(&maps, &map.to_string()).unwrap();
    };
    create("a");
    env.apply(&env.config(
        "web",
        "{filesFrom: [{configMapRef: {name: a}}, {configMapRef: {name: b, optional: true}}], \
         compression: Gzip, rollout: {strategy: Immediate}, selector: {matchLabels: {app: web}}}",
    ));
    let mut old_sidecar = pod(&env, "old", &old).await;
    let _new_sidecar = pod(&env, "new", &new_build()).await;
    env.until("web", "both pods", |config| {
        config["status"]["pods"]["summary"] == "2/2"
    })
    .await;
    // The report of a release before compression lacks this field.
    old_sidecar.process.kill();
    let uid = env.get("pod", "old")["metadata"]["uid"].take();
    let report = format!("configreplica/web.{}", uid.as_str().unwrap());
    let patch = r#"--patch={"spec": {"features": null}}"#;
    env.kubectl(&["patch", &report, "--type=merge", patch])
        .unwrap();
    create("b");
    let message = env.reason("web", "TooLarge").await;
    assert!(
        message.contains("current image): old") && !message.contains(": new"),
        "{message}"
    );

    env.kubectl(&["delete", "pod", "old", "--force"]).unwrap();
    // This cluster has no garbage collector.
    env.kubectl(&["delete", "configreplicas", "--all"]).unwrap();
    env.file("new/web/b", &text).await;
}
