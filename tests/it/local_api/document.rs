//! Programs that others maintain, and that know only the `OpenAPI` document, use a sidecar.

use std::process::Output;

use quorate_harness::{cluster::root, seed};
use serde_json::json;
use tokio::process::Command;

use super::{make, new_env, pod, shared};

/// Runs a task of `tests/interop/openapi/run.sh` against a new sidecar.
async fn run(task: &str) {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    make(&env, "DistributedCounter", "orders", &json!({}));
    make(
        &env,
        "DistributedQueue",
        "mails",
        &json!({"maxLength": 10_000}),
    );
    let pod = pod(&env, "web-1").await;
    pod.sidecar.ready().await.unwrap();
    let mut command = Command::new(root().join("tests/interop/openapi/run.sh"));
    command.args([task, &format!("http://{}", pod.address)]);
    command.env("SEED", seed::random(task).bits().to_string());
    let Output {
        status,
        stdout,
        stderr,
    } = command
        .current_dir(env.path("web-1"))
        .output()
        .await
        .unwrap();
    println!("{}", String::from_utf8_lossy(&[stdout, stderr].concat()));
    assert!(status.success(), "{task}: {status}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it is a random search of several minutes"]
async fn schemathesis_finds_no_failure() {
    run("fuzz").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_generated_client_locks_counts_and_queues() {
    run("client").await;
}
