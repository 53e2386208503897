//! What the API needs of the program that serves it.

use std::time::Duration;

use futures::future::BoxFuture;
use quorate_coordination::Process;

use crate::{ConfigStatus, Problem, events::Events};

/// The pod whose containers use the API.
pub trait Pod: Send + Sync + 'static {
    /// Returns the events for the application.
    fn events(&self) -> &Events;

    /// Returns the most connections to the API at once.
    fn max_connections(&self) -> u16;

    /// Returns the names of the configs.
    fn configs(&self) -> Vec<String>;

    /// Returns the state of one of these configs.
    fn status(&self, config: String) -> BoxFuture<'_, ConfigStatus>;

    /// Reads a file of one of these configs.
    fn read<'a>(
        &'a self,
        config: &'a str,
        path: &'a str,
        freshness: Freshness,
    ) -> BoxFuture<'a, Result<File, Problem>>;

    /// Returns the process of a container, if a kubelet runs it.
    fn process(&self, _container: Option<String>, _instance: Option<String>) -> Option<Process> {
        None
    }

    /// Counts a response.
    fn responded(&self, _operation: &'static str, _code: u16, _after: Duration) {}

    /// Counts a lost lock.
    fn lost_lock(&self) {}
}

/// How recently a file must have been the latest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// At any time.
    Any,
    /// Within this time.
    Within(Duration),
    /// After the request came.
    Now,
}

/// A file of a config.
pub struct File {
    /// The config's revision.
    pub revision: i64,
    /// The hash of that revision.
    pub hash: String,
    /// The hexadecimal SHA-256 hash of the bytes.
    pub sha256: String,
    /// The content.
    pub bytes: Vec<u8>,
    /// The time since it was known to be the latest.
    pub age: Duration,
}
