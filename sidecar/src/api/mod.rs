//! The local API: HTTP endpoints under `/v1`, by which the containers of a pod use their sidecar in
//! any language.
//!
//! A request passes `listen -> guard -> clock::stamp -> routes`. Each kind of resource has a
//! module.

pub mod backend;
mod clock;
mod configs;
mod counters;
mod event_stream;
mod extract;
mod guard;
mod handle_cache;
mod json;
pub mod listen;
mod lock_manager;
mod locks;
mod openapi;
mod operation;
mod parameters;
mod problem;
mod queues;
mod routes;

use std::{sync::Arc, time::Duration};

use axum::Router;
use futures::{StreamExt, future::join, stream};
use quorate_coordination::{Counter, Lock, Process, Queue, Session};
use tokio::time::timeout;

use crate::Shared;
use backend::Backend;
use extract::Container;
pub use extract::{MAX_BODY_BYTES, is_label};
use handle_cache::HandleCache;
use lock_manager::LockManager;
pub use lock_manager::MAX_LOCKS;

/// How long locks and counters may delay the sidecar's end. What is left by then expires.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(2);
/// The most counters whose handles are kept. An idle one takes some kilobytes and no connection,
/// whereas a new one costs a read and two more writes.
const MAX_COUNTERS: usize = 1024;
/// The most counters that are left at a time, since each of them needs a connection for it.
const CLOSED_AT_A_TIME: usize = 32;

/// The state of the local API.
pub struct Api<B: Backend> {
    shared: Arc<Shared>,
    backend: B,
    session: Session,
    locks: LockManager,
    lock_handles: HandleCache<Lock<B::Lock>>,
    counters: HandleCache<Counter>,
    queues: HandleCache<Queue<B::Queue>>,
}

impl<B: Backend> Api<B> {
    /// Creates the API of a sidecar. `session` identifies the sidecar as a user of locks, counters
    /// and queues.
    #[must_use]
    pub fn new(shared: Arc<Shared>, backend: B, session: Session) -> Arc<Self> {
        let locks = LockManager::new(Arc::clone(&shared));
        Arc::new(Self {
            shared,
            backend,
            session,
            locks,
            lock_handles: HandleCache::default(),
            counters: HandleCache::with_room(MAX_COUNTERS),
            queues: HandleCache::default(),
        })
    }

    /// Returns the router of all endpoints.
    pub fn router(self: &Arc<Self>) -> Router {
        routes::router(self)
    }

    /// Lets all locks expire, withdraws waiting claims and leaves all counters, before the sidecar
    /// ends.
    pub async fn close(&self) {
        let locks = async {
            self.locks.close().await;
            for lock in self.lock_handles.drain() {
                lock.drained().await;
            }
        };
        let counters = stream::iter(self.counters.drain())
            .for_each_concurrent(CLOSED_AT_A_TIME, Counter::close);
        let _ = timeout(SHUTDOWN_LIMIT, join(locks, counters)).await;
    }

    /// Returns the session that identifies the container, if that is known.
    ///
    /// The sidecar never names its own instance: the application may still use a lock after the
    /// sidecar has ended.
    fn session_of(&self, container: Container) -> Session {
        let options = &self.shared.options;
        let session = self.session.clone();
        if options.pod_name.is_empty() || options.pod_uid.is_empty() {
            return session;
        }
        session.with_process(Process {
            pod: options.pod_name.clone(),
            uid: options.pod_uid.clone(),
            container: container.name.or_else(|| options.container.clone()),
            instance: container.instance,
        })
    }
}

/// Creates the sidecar's session, with the clocks that all its parts share.
///
/// # Errors
/// When the system has no randomness.
pub fn session(shared: &Shared) -> std::io::Result<Session> {
    let pod = &shared.options.pod_name;
    let session = Session::new(if pod.is_empty() {
        "quorate-sidecar"
    } else {
        pod
    })?;
    Ok(Session {
        lamport: Arc::clone(&shared.lamport),
        hlc: Arc::clone(&shared.hlc),
        signs: !shared.options.has_other_credentials,
        ..session
    })
}
