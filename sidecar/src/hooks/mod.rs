//! The user's hooks: pre-publish checks and reload hooks.

mod credentials;
mod handlers;
mod names;
pub mod notify;
mod pattern;
mod post;
pub(crate) mod program;
pub mod reload_hook;
pub(crate) mod reloads;
pub(crate) mod subscribers;
mod tls;
pub(crate) mod trial;

pub use post::post;
pub use program::{exec, output_file};

use std::{collections::BTreeSet, path::Path};

use futures::future::BoxFuture;
use rustix::process::{Pid, kill_process};

use crate::{files::atomic_writer::FileSet, options::SignalTo};

/// The information about the files that a hook receives.
#[derive(Clone, Debug)]
pub struct HookPayload<'a> {
    /// The config's name.
    pub config: &'a str,
    /// The config's namespace.
    pub namespace: &'a str,
    /// The revision.
    pub revision: i64,
    /// The hash of the content.
    pub hash: &'a str,
    /// The paths whose content changed.
    pub changed: &'a BTreeSet<String>,
    /// The folder of the staged set; `None` after it became active.
    pub staged: Option<&'a Path>,
}

/// Why a hook did not succeed. Only [`Rejected`](Self::Rejected) is a judgement of the content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HookError {
    /// The hook answered, and not with success.
    #[error("{0}")]
    Rejected(String),
    /// The hook hung, crashed or closed the connection without an answer.
    #[error("{0}")]
    NoAnswer(String),
    /// The hook could not be started or reached: it may not be there yet, or may be restarting.
    #[error("{0}")]
    Unavailable(String),
}

/// A pre-publish check or reload hook that is a function.
pub type Check =
    Box<dyn Fn(&HookPayload<'_>) -> BoxFuture<'static, Result<(), HookError>> + Send + Sync>;

/// Sends a signal to the program's processes, except for the workers and wrappers that do not
/// handle it.
///
/// # Errors
/// When there is no such process, or none may be signalled.
pub async fn signal(to: SignalTo) -> Result<(), HookError> {
    let recipients = handlers::recipients(&to).await;
    (recipients.and_then(|recipients| signal_processes(&to, recipients)))
        .map_err(HookError::Unavailable)
}

fn signal_processes(to: &SignalTo, recipients: Vec<Pid>) -> Result<(), String> {
    let (mut signalled, mut denied) = (0, None);
    // A process that may not be signalled, such as nginx's master run by root, does not stop the
    // others' signals.
    for pid in recipients {
        match kill_process(pid, to.signal) {
            Ok(()) => signalled += 1,
            Err(error) => denied = Some(error),
        }
    }
    match denied {
        Some(error) if signalled == 0 => {
            Err(format!("{} cannot be signalled: {error}", to.program))
        }
        _ => Ok(()),
    }
}

/// Returns the paths that differ between two sets.
#[must_use]
pub fn changed_paths(old: &FileSet, new: &FileSet) -> BTreeSet<String> {
    let differs = |a: &FileSet, b: &FileSet| -> BTreeSet<String> {
        a.files
            .iter()
            .filter(|file| !b.files.contains(file))
            .map(|file| file.path.clone())
            .collect()
    };
    &differs(new, old) | &differs(old, new)
}
