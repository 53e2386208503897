//! `lock prune`: deletes the Leases of idle locks, also those that the operator leaves alone.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{Api, ResourceExt, api::ListParams};
use quorate_coordination::{KubeState, LockState, lock::FreeLease};
use quorate_crds::names;
use serde::Serialize;

use super::leases;
use crate::{
    cluster::{Cluster, call, list_views},
    exit::{CliError, Exit, Result},
    format::count,
    options::LockPruneArgs,
    printer::Printer,
};

/// The document for scripts.
#[derive(Serialize)]
struct Pruned<'a> {
    namespace: &'a str,
    /// Whether the Leases were deleted, or only found.
    deleted: bool,
    locks: Vec<Named<'a>>,
}

#[derive(Serialize)]
struct Named<'a> {
    name: &'a str,
}

/// Runs the command.
///
/// # Errors
/// Fails when the API server fails or rejects a request.
pub async fn run(cluster: &Cluster, printer: Printer, options: &LockPruneArgs) -> Result {
    let (api, now) = (leases(cluster), Timestamp::now());
    let locks = ListParams::default().labels(names::LOCK_GRANTED);
    let view = |lease: Lease| idle(&lease, options.idle.into(), now);
    let found = list_views(&api, &locks, view).await?.readable;
    let mut locks = Vec::new();
    for lease in &found {
        let is_pruned = !options.force
            || delete(&api, lease).await.map_err(|error| {
                let done = count(locks.len(), "Lease was", "Leases were");
                CliError::new(format!("{error}; {done} deleted before that"))
            })?;
        if is_pruned {
            locks.push(Named { name: lease.name() });
        }
    }
    let pruned = Pruned {
        namespace: &cluster.namespace,
        deleted: options.force,
        locks,
    };
    printer.print(&pruned, |_| text(&pruned))?;
    Ok(Exit::Ok)
}

/// Returns a free Lease that has not been used for this time, by the clocks of its clients. A wrong
/// clock does no harm, because the next claim creates the Lease again.
fn idle(lease: &Lease, time: Duration, now: Timestamp) -> Option<FreeLease> {
    let state = LockState::from_object(lease).ok()?;
    let created = lease.creation_timestamp().map(|time| time.0);
    let used = Some(state.hlc.wall()).max(state.renewed).max(created)?;
    let unused_for = Duration::try_from(now.duration_since(used)).unwrap_or_default();
    FreeLease::of(lease, &state).filter(|_| unused_for >= time)
}

/// Deletes a Lease, and returns whether it was still unchanged.
async fn delete(api: &Api<Lease>, lease: &FreeLease) -> Result<bool> {
    let what = format!("delete Lease {}", lease.name());
    match call(&what, api.delete(lease.name(), &lease.deletion())).await {
        Ok(_) => Ok(true),
        Err(error) if matches!(error.code(), Some(404 | 409)) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

fn text(pruned: &Pruned<'_>) -> String {
    let names = pruned.locks.iter().flat_map(|lock| [lock.name, "\n"]);
    let names: String = names.collect();
    let leases = count(pruned.locks.len(), "idle Lease", "idle Leases");
    if pruned.locks.is_empty() {
        "no idle locks\n".to_owned()
    } else if pruned.deleted {
        format!("{names}deleted {leases}\n")
    } else {
        format!(
            "{names}--force deletes {leases}. To keep one that you made beforehand, annotate it with {}=false\n",
            quorate_coordination::lock::DELETE_WHEN_IDLE
        )
    }
}
