//! The contract of the clients in `sdk/` and of the examples. Its cases are in `sdk/contract`.

use std::env::join_paths;

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    programs, tools,
};
use tokio::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn clients_and_examples_keep_their_contract() {
    let modules = [
        "java",
        "locks",
        "operations",
        "python",
        "races",
        "services",
        "uwsgi",
    ];
    passes_in_a_cluster(&modules, 1).await;
}

/// Holders rightly stop when a renewal takes several seconds, as it does beside ten other tests. So
/// the Makefile runs this test last and alone.
#[tokio::test(flavor = "multi_thread")]
async fn holders_stop_before_their_successors_begin() {
    // Stopping the second API server cuts off the sidecars that use it.
    passes_in_a_cluster(&["faults"], 2).await;
}

async fn passes_in_a_cluster(modules: &[&str], api_servers: usize) {
    let options = Options {
        api_servers,
        ..Options::default()
    };
    let cluster = Cluster::with(options).await.unwrap();
    cluster.install_crds().await.unwrap();
    let (kubeconfig, log) = (cluster.kubeconfig(0), cluster.folder().join("operator.log"));
    let operator = programs::operator(&kubeconfig, &[], &log).await.unwrap();
    operator.ready().await.unwrap();
    let packages = tools::built("sdk/contract/build.sh", &[]).unwrap();
    let mut command = contract(modules);
    if let Some(second) = cluster.api_servers.get(1) {
        command
            .env("SECOND_KUBECONFIG", cluster.kubeconfig(1))
            .env("SECOND_PID", second.pid().to_string());
    }
    command
        .env(
            "PYTHONPATH",
            join_paths([root().join("sdk/python"), packages]).unwrap(),
        )
        .env("KUBECTL", cluster.kubectl_path())
        .env("KUBECONFIG", kubeconfig)
        .env("SIDECAR", programs::path_of("quorate-sidecar").unwrap());
    passes(command).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_contract_holds_without_a_cluster() {
    let mut command = contract(&["dev", "java", "locks", "operations", "python", "services"]);
    command
        .env("PYTHONPATH", root().join("sdk/python"))
        .env("PLUGIN", programs::path_of("kubectl-quorate").unwrap())
        .env_remove("KUBECTL")
        .env_remove("SIDECAR");
    passes(command).await;
}

#[tokio::test]
async fn the_python_wheel_has_the_licence_and_a_readme() {
    let packages = tools::built("sdk/contract/build.sh", &[]).unwrap();
    let mut command = contract(&["wheel"]);
    command.env("PYTHONPATH", packages);
    passes(command).await;
}

fn contract(modules: &[&str]) -> Command {
    let mut command = Command::new("python3");
    command
        .args(["-B", "-m", "unittest", "--verbose"])
        .args(modules.iter().map(|name| format!("test_{name}")))
        .current_dir(root().join("sdk/contract"))
        .kill_on_drop(true);
    command
}

async fn passes(mut command: Command) {
    let output = command.output().await.unwrap();
    let report = String::from_utf8_lossy(&output.stderr);
    println!("{report}");
    assert!(output.status.success() && !report.contains("Ran 0 tests"));
}
