//! `lock run` on Windows, which has no process groups by which a command ends with its lock.

use crate::exit::{CliError, Exit};

/// Returns the error of `lock run`.
#[must_use]
pub fn unsupported() -> CliError {
    CliError {
        exit: Exit::LockRunUsage,
        message: "lock run cannot stop a command on Windows when its lock is lost: run it in WSL or in a pod".into(),
    }
}
