//! `dashboard`: serves the pages in `cli/web` on loopback, and their data with the user's rights.
//!
//! A request passes `guard`, and gets a file of `assets` or an answer of `api`. A page is a `live`
//! stream of documents, which `lists` and `config` derive from watches (`mirror`) by the code of
//! the other commands.

mod actions;
mod api;
mod assets;
mod config;
mod guard;
mod lists;
mod live;
mod mirror;
mod pods;
mod questions;

use std::{io, net::Ipv4Addr, sync::Arc};

use quorate_coordination::Random;
use quorate_http_server::Server;
use tokio::net::TcpListener;

use self::{api::Scope, guard::Guard};
use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    kubeconfig,
    options::{DashboardArgs, Target},
    printer::{note, write_stdout},
};

/// Runs the command until the process is ended.
///
/// # Errors
/// Fails when the API server cannot be reached, or the port is taken.
pub async fn run(cluster: &Cluster, target: &Target, options: &DashboardArgs) -> Result {
    call("reach the API server", cluster.client.apiserver_version()).await?;
    let port = options.port.unwrap_or_default();
    let unusable = |error: io::Error| {
        CliError::new(format!(
            "cannot listen on 127.0.0.1:{port}: {error}; choose another --port"
        ))
    };
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(unusable)?;
    let address = listener.local_addr().map_err(unusable)?;
    let random = Random::from_system()
        .map_err(|error| CliError::new(format!("no random numbers: {error}")))?;
    let token = random.id() + &random.id();
    let url = kubeconfig::config(target)
        .ok()
        .map(|config| config.cluster_url);
    let scope = Scope {
        cluster: cluster.clone(),
        all_namespaces: options.all_namespaces,
        other: (options.other.is_given())
            .then(|| super::compare::connect(cluster, target, &options.other))
            .transpose()?,
        other_context: options.other.to_context.clone(),
        server: url.and_then(|url| {
            let port = url.port().map(|port| format!(":{port}"));
            Some(url.host()?.to_owned() + &port.unwrap_or_default())
        }),
    };
    let router = Guard::new(&token).protect(assets::routes(), api::routes(Arc::new(scope)));
    // No browser is started: other users of this machine could read the token in its arguments.
    note("Open this address. Whoever has it acts with your rights. Ctrl-C ends the dashboard.");
    write_stdout(&format!("http://{address}/#token={token}\n"))?;
    let refusal = "the dashboard has too many connections: close some of its tabs".to_owned();
    Server::new(listener, router)
        .with_refusal("text/plain", refusal)
        .run()
        .await;
    Ok(Exit::Ok)
}
