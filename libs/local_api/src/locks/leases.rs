//! Finds the lock of a lease, also if an earlier run of the sidecar has granted it. A lease's id is
//! the [`Ticket`] of its claim, so the sidecar stores nothing for that.

use std::{sync::Arc, time::Duration};

use quorate_coordination::{
    Lock, LockError, LockState, Register,
    lock::{Ticket, operation_limit},
};
use tokio::time::timeout;

use super::handles::{Handle, LockPath, Opener};
use crate::{
    Api, Problem,
    backend::Backend,
    extract::Container,
    lock_manager::{LockManager, Slot},
};

/// How long the API server may take, beside the time spent waiting for other holders.
pub const API_TIMEOUT: Duration = Duration::from_secs(10);

/// Holds the lock of a lease again, if the lease is unknown but its claim still holds the lock.
///
/// # Errors
/// When the API server gives no answer, or the pod has no room for the lock.
pub async fn recover<B: Backend>(api: &Arc<Api<B>>, path: &LockPath) -> Result<(), Problem> {
    path.check()?;
    let (name, lease) = (&path.name, &path.lease);
    let Some(ticket) = Ticket::parse(lease) else {
        return Ok(());
    };
    let opener = Opener {
        api,
        path,
        container: Container::default(),
        ttl: ticket.ttl(),
    };
    let limit = operation_limit(ticket.ttl(), API_TIMEOUT);
    let recovered = async {
        let recovering = api.locks.recovery(lease).lock_owned().await;
        if api.locks.has_lease(lease) {
            return Ok(());
        }
        let slot = api.locks.slot(name)?;
        let Some(handle) = opener.shared(false).await? else {
            return Ok(());
        };
        let api = Arc::clone(api);
        // A claim is resumed only once, so a client that hangs up must not interrupt that.
        let task = tokio::spawn(async move {
            let (_recovering, locks) = (recovering, &api.locks);
            match handle {
                Handle::Own(lock) => resume(locks, &lock, &ticket, slot).await,
                Handle::OfQuorum(lock) => resume(locks, &lock, &ticket, slot).await,
            }
        });
        opener.check(task.await.map_err(|_| no_answer(name, "try again"))?)
    };
    let recovered = timeout(limit, recovered).await;
    recovered.map_err(|_| no_answer(name, "try again"))?
}

async fn resume<R: Register<State = LockState>>(
    locks: &LockManager,
    lock: &Lock<R>,
    ticket: &Ticket,
    slot: Slot,
) -> Result<(), Problem> {
    match Box::pin(lock.resume(ticket)).await {
        Ok(held) => locks.hold_again(slot, held),
        Err(LockError::NoSuchClaim { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

/// The answer when the API server is silent.
pub fn no_answer(name: &str, advice: &str) -> Problem {
    Problem::unavailable(format!(
        "lock {name}: the API server gave no answer in time: {advice}"
    ))
}
