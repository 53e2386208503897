//! The dashboard in Chromium. The tests themselves are in `tests/dashboard`.

use quorate_harness::{cluster::root, programs::path_of};
use tokio::process::Command;

use super::shared;

async fn run(script: &str) {
    let fixture = shared().await;
    let mut command = Command::new(root().join("tests/dashboard/run.sh"));
    command
        .arg(script)
        .env("KUBECONFIG", fixture.cluster.kubeconfig(0))
        .env("KUBECTL", fixture.cluster.kubectl_path())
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
async fn the_dashboard_serves_only_its_user() {
    run("attacks.test.js").await;
}
