//! `with-operator COMMAND…`: runs a command beside a control plane with an operator. The command
//! gets the paths `KUBECONFIG`, `KUBECTL` and `PLUGIN`.

use anyhow::{Context, ensure};
use quorate_harness::{Cluster, programs};
use tokio::process::Command;

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let mut arguments = std::env::args_os().skip(1);
    let program = arguments.next().context("usage: with-operator COMMAND…")?;
    let cluster = Cluster::start().await?;
    cluster.install_crds().await?;
    let (kubeconfig, log) = (cluster.kubeconfig(0), cluster.folder().join("operator.log"));
    let operator = programs::operator(&kubeconfig, &["--reveal-gate-values"], &log).await?;
    operator.ready().await?;
    let mut command = Command::new(program);
    command
        .args(arguments)
        .env("KUBECONFIG", kubeconfig)
        .env("KUBECTL", cluster.kubectl_path())
        .env("PLUGIN", programs::path_of("kubectl-quorate")?)
        .kill_on_drop(true);
    tokio::select! {
        status = command.status() => ensure!(status?.success(), "the command has failed"),
        // Returning removes the folder of the control plane.
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    Ok(())
}
