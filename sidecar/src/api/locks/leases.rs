//! Finds the lock of a lease, also if an earlier run of the sidecar has granted it. A lease's id is
//! the [`Ticket`] of its claim, so the sidecar stores nothing for that.

use std::{sync::Arc, time::Duration};

use quorate_coordination::{
    Lock, LockError,
    lock::{Ticket, operation_limit},
};
use tokio::time::timeout;

use crate::api::{Api, backend::Backend, extract::Container, problem::Problem};

/// How long the API server may take, beside the time spent waiting for other holders.
pub const API_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the handle that the requests of a container for a lock share.
pub fn handle<B: Backend>(
    api: &Api<B>,
    name: &str,
    container: Container,
    ttl: Duration,
) -> Result<Lock<B::Lock>, LockError> {
    let key = format!("{:?}", (name, ttl, &container.name, &container.instance));
    let open = || api.backend.lock(name, api.session_of(container), ttl);
    api.lock_handles.get(&key, open)
}

/// Holds the lock of a lease again, if the lease is unknown but its claim still holds the lock.
///
/// # Errors
/// When the API server gives no answer, or the pod has no room for the lock.
pub async fn recover<B: Backend>(
    api: &Arc<Api<B>>,
    name: &str,
    lease: &str,
) -> Result<(), Problem> {
    let Some(ticket) = Ticket::parse(lease) else {
        return Ok(());
    };
    let limit = operation_limit(ticket.ttl(), API_TIMEOUT);
    let recovered = async {
        let recovering = api.locks.recovery(lease).lock_owned().await;
        if api.locks.has_lease(lease) {
            return Ok(());
        }
        let slot = api.locks.slot(name)?;
        let lock = handle(api, name, Container::default(), ticket.ttl())?;
        let api = Arc::clone(api);
        // A claim is resumed only once, so a client that hangs up must not interrupt that.
        let task = tokio::spawn(async move {
            let _recovering = recovering;
            match lock.resume(&ticket).await {
                Ok(held) => api.locks.hold_again(slot, held),
                Err(LockError::NoSuchClaim { .. }) => {}
                Err(error) => return Err(Problem::from(error)),
            }
            Ok(())
        });
        task.await.map_err(|_| no_answer(name, "try again"))?
    };
    let recovered = timeout(limit, recovered).await;
    recovered.map_err(|_| no_answer(name, "try again"))?
}

/// The answer when the API server is silent.
pub fn no_answer(name: &str, advice: &str) -> Problem {
    Problem::unavailable(format!(
        "lock {name}: the API server gave no answer in time: {advice}"
    ))
}
