//! The dashboard in Chromium. The tests themselves are in `tests/dashboard`.

use quorate_harness::{Cluster, cluster::root, programs::path_of};
use tokio::process::Command;

use super::shared;

async fn run(script: &str) {
    run_on(&shared().await.cluster, script).await;
}

/// Runs one file of tests against a cluster with an operator.
pub async fn run_on(cluster: &Cluster, script: &str) {
    let mut command = Command::new(root().join("tests/dashboard/run.sh"));
    command
        .arg(script)
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .env("KUBECTL", cluster.kubectl_path())
        .env("PLUGIN", path_of("kubectl-quorate").unwrap())
        .kill_on_drop(true);
    let output = command.output().await.unwrap();
    print!("{}", String::from_utf8_lossy(&output.stdout));
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_shows_and_controls_rollouts() {
    run("views.test.js").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_answers_a_viewer() {
    run("answers.test.js").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_serves_only_its_user() {
    run("attacks.test.js").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_shows_each_state_of_a_workload() {
    run("workloads.test.js").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dashboard_shows_each_state_of_a_config() {
    run("configs.test.js").await;
}
