//! The sidecar's side of the local API, whose requests `quorate_local_api` serves.

mod configs;
pub mod listen;

use std::{sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use quorate_coordination::{Process, Session};
use quorate_local_api::{ConfigStatus, File, Freshness, Pod, Problem, events::Events};

use crate::Shared;

impl Pod for Shared {
    fn events(&self) -> &Events {
        &self.events
    }

    fn max_connections(&self) -> u16 {
        self.options.api_max_connections
    }

    fn configs(&self) -> Vec<String> {
        self.options.config.clone()
    }

    fn status(&self, config: String) -> BoxFuture<'_, ConfigStatus> {
        configs::status(self, config).boxed()
    }

    fn read<'a>(
        &'a self,
        config: &'a str,
        path: &'a str,
        freshness: Freshness,
    ) -> BoxFuture<'a, Result<File, Problem>> {
        configs::read(self, config, path, freshness).boxed()
    }

    /// The sidecar never names its own instance: the application may still use a lock after the
    /// sidecar has ended.
    fn process(&self, container: Option<String>, instance: Option<String>) -> Option<Process> {
        let options = &self.options;
        (!options.pod_name.is_empty() && !options.pod_uid.is_empty()).then(|| Process {
            pod: options.pod_name.clone(),
            uid: options.pod_uid.clone(),
            container: container.or_else(|| options.container.clone()),
            instance,
        })
    }

    fn responded(&self, operation: &'static str, code: u16, after: Duration) {
        self.metrics.responded(operation, code, after);
    }

    fn lost_lock(&self) {
        self.metrics.locks_lost.inc();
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
