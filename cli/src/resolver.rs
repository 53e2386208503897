//! Resolves configs under the operator's limits, so that the plugin refuses what it would.

use std::{
    env,
    num::NonZeroU32,
    sync::{Mutex, OnceLock, PoisonError},
};

use quorate_crds::DistributedConfig;
use quorate_resolve::{Bundle, Problem, ProblemKind, Problems, Resolution, Sources};
use quorate_resolver::{Job, Limits, Worker};

use crate::exit::{CliError, Result};

static WORKER: OnceLock<Mutex<Worker>> = OnceLock::new();

/// Makes [`resolve`] use a worker process. Only a program that can serve as one may call this.
///
/// # Errors
/// Fails when the variable of a limit is not a number.
pub fn use_worker() -> Result<()> {
    let limit = |variable, default| match env::var(variable) {
        Ok(text) => text.parse().map(NonZeroU32::get).map_err(|_| {
            CliError::new(format!(
                "{variable} is {text:?}: set it to a whole number above 0, such as {default}"
            ))
        }),
        Err(_) => Ok(default),
    };
    let limits = Limits {
        cpu_seconds: limit(Limits::CPU_VARIABLE, Limits::DEFAULT.cpu_seconds)?,
        memory_mib: limit(Limits::MEMORY_VARIABLE, Limits::DEFAULT.memory_mib)?,
    };
    WORKER.get_or_init(|| Mutex::new(Worker::new(limits)));
    Ok(())
}

/// Resolves a config.
///
/// # Errors
/// The problems of the config.
pub fn resolve(
    config: &DistributedConfig,
    sources: &Sources,
) -> std::result::Result<Bundle, Problems> {
    resolve_change(config, sources, None).map(|resolution| resolution.bundle)
}

/// Resolves a config, with its warnings. With `published`, also checks the change from these files.
///
/// # Errors
/// The problems of the config or of the change.
pub fn resolve_change(
    config: &DistributedConfig,
    sources: &Sources,
    published: Option<&Bundle>,
) -> std::result::Result<Resolution, Problems> {
    let Some(worker) = WORKER.get() else {
        return quorate_resolve::resolve_observed(config, sources, published, &|_| {});
    };
    let mut worker = worker.lock().unwrap_or_else(PoisonError::into_inner);
    let outcome = Job::new(config, sources, published)
        .and_then(|job| worker.run(&job))
        .map_err(|error| {
            let reason = format!("the process that resolves the config failed: {error}");
            Problems(vec![Problem::new(ProblemKind::LimitExceeded, reason)])
        })?;
    outcome.result
}
