//! `lock`: runs a command under a lock, shows locks, and takes them by force.

#[cfg(unix)]
pub mod child;
#[cfg(unix)]
pub mod guardian;
#[cfg(unix)]
mod holding;
#[cfg(unix)]
mod nesting;
#[cfg(unix)]
mod platform;
mod prune;
mod quorum;
mod release;
#[cfg(unix)]
pub mod run;
pub(super) mod show;
#[cfg(unix)]
pub(super) mod signals;
#[cfg(unix)]
pub mod terminal;
#[cfg(unix)]
mod termination;
#[cfg(windows)]
pub mod windows;

use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt};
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
        options::LockCommand::Show(options) => show::show(cluster, printer, options).await,
        options::LockCommand::Create(options) => {
            Box::pin(quorum::create(cluster, printer, options)).await
        }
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
    let lease = read_lease(cluster, name).await?;
    let state = decode(&lease)?;
    Ok((lease, state))
}

fn decode(lease: &Lease) -> Result<LockState> {
    LockState::from_object(lease).map_err(|why| {
        let namespace = lease.namespace().unwrap_or_default();
        CliError::new(format!("Lease {namespace}/{}: {why}", lease.name_any()))
    })
}

async fn read_lease(cluster: &Cluster, name: &str) -> Result<Lease> {
    let name = &lease_name(name).map_err(|error| CliError::new(error.to_string()))?;
    let what = format!("Lease {}/{name}", cluster.namespace);
    let lease = call(&format!("get {what}"), leases(cluster).get_opt(name)).await?;
    lease.ok_or_else(|| {
        CliError::not_found(format!(
            "{what} does not exist: this lock was never used, or not lately"
        ))
    })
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
