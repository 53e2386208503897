//! `with-cluster COMMAND…`: runs a command beside an empty control plane. The command gets the
//! paths `KUBECONFIG` and `KUBECTL`, and the URL `ETCD`.

use anyhow::{Context, ensure};
use quorate_harness::Cluster;
use tokio::process::Command;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments.next().context("usage: with-cluster COMMAND…")?;
    let cluster = Cluster::start().await?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .env("KUBECTL", cluster.kubectl_path())
        .env("ETCD", format!("http://{}", cluster.etcd_address()))
        .kill_on_drop(true);
    tokio::select! {
        status = command.status() => ensure!(status?.success(), "the command has failed"),
        // Returning removes the folder of the control plane.
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    Ok(())
}
