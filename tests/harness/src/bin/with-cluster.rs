//! `with-cluster [--node] COMMAND…`: runs a command beside an empty control plane. The command gets
//! the paths `KUBECONFIG` and `KUBECTL`, and the URL `ETCD`. `--node` adds a real node, and an
//! empty registry at `REGISTRY`.
//!
//! `STOP_API` and `FREEZE_API` are commands that begin an outage of the control plane, and
//! `START_API` and `THAW_API` end it. Each returns when it has had its effect.

use std::{ffi::OsString, path::Path};

use anyhow::{Context, Result, bail, ensure};
use quorate_harness::{Cluster, cluster::Options, outage::Outage};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{UnixListener, UnixStream},
    process::Command,
};

/// With this option, a socket and an order, the program passes the order to the one that has the
/// cluster.
const SEND: &str = "--send";
const ORDERS: [&str; 4] = ["STOP_API", "START_API", "FREEZE_API", "THAW_API"];
const DONE: &str = "done";

#[tokio::main]
async fn main() -> Result<()> {
    let arguments: Vec<OsString> = std::env::args_os().skip(1).collect();
    match arguments.as_slice() {
        [option, socket, order] if option == SEND => send(socket.as_ref(), order).await,
        [option, command @ ..] if option == "--node" => run(command, true).await,
        command => run(command, false).await,
    }
}

async fn run(command: &[OsString], has_node: bool) -> Result<()> {
    let usage = "usage: with-cluster [--node] COMMAND…";
    let (program, arguments) = command.split_first().context(usage)?;
    let mut command = Command::new(program);
    let options = Options {
        node: has_node,
        ..Options::default()
    };
    let mut cluster = Cluster::with(options).await?;
    let _registry = match &cluster.node {
        Some(node) => {
            command.env("REGISTRY", node.registry());
            Some(node.start_registry().await?)
        }
        None => None,
    };
    // The cluster's folder may have too long a path for a socket.
    let folder = tempfile::tempdir()?;
    let socket = folder.path().join("orders");
    let listener = UnixListener::bind(&socket)?;
    let own = std::env::current_exe()?;
    for order in ORDERS {
        let line = format!("{} {SEND} {} {order}", own.display(), socket.display());
        command.env(order, line);
    }
    command
        .args(arguments)
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .env("KUBECTL", cluster.kubectl_path())
        .env("ETCD", format!("http://{}", cluster.etcd_address()))
        .kill_on_drop(true);
    tokio::select! {
        status = command.status() => ensure!(status?.success(), "the command has failed"),
        served = serve(&listener, &mut cluster) => served?,
        // Returning removes the folder of the control plane.
        interrupted = tokio::signal::ctrl_c() => interrupted?,
    }
    Ok(())
}

/// Carries out one order after the other, and answers each.
async fn serve(listener: &UnixListener, cluster: &mut Cluster) -> Result<()> {
    loop {
        let (mut stream, _) = listener.accept().await?;
        let mut order = String::new();
        stream.read_to_string(&mut order).await?;
        let answer = match obey(cluster, &order).await {
            Ok(()) => DONE.to_owned(),
            Err(error) => format!("{error:#}"),
        };
        // The sender may have been interrupted.
        let _ = stream.write_all(answer.as_bytes()).await;
    }
}

async fn obey(cluster: &mut Cluster, order: &str) -> Result<()> {
    match order {
        "STOP_API" => cluster.begin_outage(Outage::Stopped),
        "FREEZE_API" => cluster.begin_outage(Outage::Frozen),
        "START_API" | "THAW_API" => cluster.end_outage().await?,
        _ => bail!("the order is none of {ORDERS:?}"),
    }
    Ok(())
}

async fn send(socket: &Path, order: &OsString) -> Result<()> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(order.as_encoded_bytes()).await?;
    stream.shutdown().await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    ensure!(answer == DONE, "{} has failed: {answer}", order.display());
    Ok(())
}
