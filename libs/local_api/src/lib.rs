//! The local API: HTTP endpoints under `/v1`, by which the containers of a pod use their sidecar in
//! any language.
//!
//! A request passes `server -> guard -> clock::stamp -> routes`. Each kind of resource has a
//! module.

pub mod backend;
mod clock;
mod configs;
mod counters;
mod event_stream;
pub mod events;
mod examples;
mod extract;
mod guard;
mod handle_cache;
mod json;
mod lock_manager;
mod locks;
mod long_requests;
mod openapi;
mod operation;
mod parameters;
mod pod;
mod problem;
mod queues;
mod routes;
pub mod subscribers;

use std::{sync::Arc, time::Duration};

use axum::{Extension, Router};
use futures::{StreamExt, future::join, stream};
use quorate_coordination::{Counter, Queue, Session};
use quorate_http_server::{Listener, Server};
use tokio::time::timeout;

use backend::Backend;
pub use configs::{ConfigStatus, FileInfo};
use extract::Container;
pub use extract::{MAX_BODY_BYTES, as_seconds, is_label};
use handle_cache::HandleCache;
use lock_manager::LockManager;
pub use lock_manager::MAX_LOCKS;
use locks::handles::Handle;
use long_requests::LongRequests;
pub use pod::{File, Freshness, Pod};
pub use problem::Problem;

/// How long locks and counters may delay the sidecar's end. What is left by then expires.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(2);
/// The most counters whose handles are kept. An idle one takes some kilobytes and no connection,
/// whereas a new one costs a read and two more writes.
const MAX_COUNTERS: usize = 1024;
/// The most counters that are left at a time, since each of them needs a connection for it.
const CLOSED_AT_A_TIME: usize = 32;

/// The state of the local API.
pub struct Api<B: Backend> {
    pod: Arc<dyn Pod>,
    backend: B,
    session: Session,
    locks: LockManager,
    lock_handles: HandleCache<Handle<B>>,
    /// With each, whether it counts over a ClusterQuorum.
    counters: HandleCache<(Counter, bool)>,
    queues: HandleCache<Queue<B::Queue>>,
    long_requests: LongRequests,
}

impl<B: Backend> Api<B> {
    /// Creates the API of a sidecar. `session` identifies the sidecar as a user of locks, counters
    /// and queues.
    #[must_use]
    pub fn new(pod: Arc<impl Pod>, backend: B, session: Session) -> Arc<Self> {
        let pod: Arc<dyn Pod> = pod;
        let locks = LockManager::new(Arc::clone(&pod));
        Arc::new(Self {
            long_requests: LongRequests::new(pod.max_connections()),
            pod,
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
            .for_each_concurrent(CLOSED_AT_A_TIME, |(counter, _)| counter.close());
        let _ = timeout(SHUTDOWN_LIMIT, join(locks, counters)).await;
    }

    /// Returns the session that identifies the container, if that is known.
    fn session_of(&self, container: Container) -> Session {
        let session = self.session.clone();
        match self.pod.process(container.name, container.instance) {
            Some(process) => session.with_process(process),
            None => session,
        }
    }
}

/// Creates the server for the routes of an [`Api`].
#[must_use]
pub fn server(listener: Listener, routes: Router, max_connections: u16) -> Server {
    let refusal = Problem::unavailable(format!(
        "the pod has {max_connections} connections to the local API, the maximum: close some, or \
         raise --api-max-connections"
    ));
    let routes = if matches!(listener, Listener::Tcp(_)) {
        routes
    } else {
        routes.layer(Extension(guard::OnSocket))
    };
    Server::new(listener, routes)
        .with_max_connections(max_connections)
        .with_refusal(problem::PROBLEM, refusal.text())
}
