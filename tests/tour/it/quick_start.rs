//! Follows the parts of the README's quick start, each in a namespace of its own.

use crate::site::{self, QuickStart};

async fn follow(namespace: &str, part: &str, expected_outcomes: usize) {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let shell = site::shell(&cluster, namespace);
    let followed = shell.follow(part).inspect_err(|_| cluster.print_logs());
    assert_eq!(followed.unwrap(), expected_outcomes);
    shell.run("kubectl delete deployments --all").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_taken_back_and_a_release_is_halted() {
    follow("protection", &QuickStart::read().protection, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_becomes_files_and_changes_by_a_canary() {
    follow("files", &QuickStart::read().files, 3).await;
}
