//! `lock`: runs a command under a lock, shows locks, and takes them by force.

#[cfg(unix)]
pub mod child;
#[cfg(unix)]
pub mod guardian;
#[cfg(unix)]
mod platform;
mod prune;
mod release;
#[cfg(unix)]
pub mod run;
pub(super) mod show;
#[cfg(unix)]
mod signals;
#[cfg(unix)]
pub mod terminal;
#[cfg(unix)]
mod termination;
#[cfg(windows)]
pub mod windows;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use quorate_coordination::{KubeState, LockError, LockState, lock::lease_name};

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    options,
    printer::Printer,
};

/// Runs all commands of `lock` but `lock run`.
///
/// # Errors
/// Fails when the API server fails or rejects the request.
pub async fn run_command(
    cluster: &Cluster,
    printer: Printer,
    command: &options::LockCommand,
) -> Result {
    match command {
        options::LockCommand::List(options) => show::list(cluster, printer, options).await,
        options::LockCommand::Show(options) => show::show(cluster, printer, &options.lock).await,
        options::LockCommand::Release(options) => release::run(cluster, printer, options).await,
        options::LockCommand::Prune(options) => prune::run(cluster, printer, options).await,
        // `run` connects by itself, with its own exit codes.
        options::LockCommand::Run(_) => Ok(Exit::Ok),
    }
}

fn leases(cluster: &Cluster) -> Api<Lease> {
    Api::namespaced(cluster.client.clone(), &cluster.namespace)
}

/// Reads the Lease of a lock, and decodes its state.
async fn read(cluster: &Cluster, name: &str) -> Result<(Lease, LockState)> {
    let name = &lease_name(name).map_err(|error| CliError::new(error.to_string()))?;
    let what = format!("Lease {}/{name}", cluster.namespace);
    let lease = call(&format!("get {what}"), leases(cluster).get_opt(name)).await?;
    let Some(lease) = lease else {
        return Err(CliError::not_found(format!(
            "{what} does not exist: this lock was never used, or not lately"
        )));
    };
    let state =
        LockState::from_object(&lease).map_err(|why| CliError::new(format!("{what}: {why}")))?;
    Ok((lease, state))
}

fn failure(error: &LockError) -> CliError {
    let exit = if matches!(error, LockError::NoSuchClaim { .. }) {
        Exit::NotFound
    } else {
        Exit::Error
    };
    CliError {
        exit,
        message: error.to_string(),
    }
}
