//! The contract of the clients in `sdk/` and of the examples. Its cases are in `sdk/contract`.

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    programs, tools,
};
use tokio::process::Command;

use super::has;

#[tokio::test(flavor = "multi_thread")]
async fn clients_and_examples_keep_their_contract() {
    if !has("node") || !has("javac") {
        // This installs both.
        tools::built("tests/interop/readers/build.sh", &[]).unwrap();
    }
    // Stopping the second API server cuts off the sidecars that use it.
    let options = Options {
        api_servers: 2,
        ..Options::default()
    };
    let cluster = Cluster::with(options).await.unwrap();
    cluster.install_crds().await.unwrap();
    let (kubeconfig, log) = (cluster.kubeconfig(0), cluster.folder().join("operator.log"));
    let operator = programs::operator(&kubeconfig, &[], &log).await.unwrap();
    operator.ready().await.unwrap();
    let output = Command::new("python3")
        .args(["-B", "-m", "unittest", "--verbose"])
        .current_dir(root().join("sdk/contract"))
        .env("PYTHONPATH", root().join("sdk/python"))
        .env("KUBECTL", cluster.kubectl_path())
        .env("KUBECONFIG", kubeconfig)
        .env("SECOND_KUBECONFIG", cluster.kubeconfig(1))
        .env("SECOND_PID", cluster.api_servers[1].pid().to_string())
        .env("SIDECAR", programs::path_of("quorate-sidecar").unwrap())
        .kill_on_drop(true)
        .output()
        .await
        .unwrap();
    let report = String::from_utf8_lossy(&output.stderr);
    println!("{report}");
    assert!(output.status.success() && !report.contains("Ran 0 tests"));
}
