//! Resolves configs in worker processes whose CPU time and memory the kernel limits.
//!
//! A worker is the calling program itself, whose `main` must begin with [`serve_if_worker`].

mod kernel;
mod serve;
mod wire;
mod worker;

use serde::{Deserialize, Serialize};

pub use serve::serve_if_worker;
pub use wire::Job;
pub use worker::{Outcome, Worker};

/// The only argument of a worker.
const ARGUMENT: &str = "--resolver-worker";

/// What resolving one config may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// CPU time, so neither waiting nor throttling counts. The kernel knows only whole seconds of a
    /// process, so a job may get up to a second more.
    pub cpu_seconds: u32,
    /// Address space, beyond that of the program at its start.
    pub memory_mib: u32,
}

impl Limits {
    /// The limits of operator and plugin, unless they are configured.
    pub const DEFAULT: Self = Self {
        cpu_seconds: 2,
        memory_mib: 128,
    };
    /// The environment variable for [`Self::cpu_seconds`].
    pub const CPU_VARIABLE: &str = "QUORATE_RESOLVER_CPU_SECONDS";
    /// The environment variable for [`Self::memory_mib`].
    pub const MEMORY_VARIABLE: &str = "QUORATE_RESOLVER_MEMORY_MIB";
}
