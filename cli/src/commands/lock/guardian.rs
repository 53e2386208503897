//! The guardian: a process that kills the command's process group if `lock run` is killed.
//!
//! The guardian reads a pipe, which the kernel closes however `lock run` ends. It has a process
//! group of its own, so signals for the group of `lock run` or of the command do not reach it.

use std::{
    io,
    os::unix::process::CommandExt,
    process::{Child, Stdio},
};

use rustix::process::{Pid, Signal, kill_process_group};

use super::{platform, signals::Signals};
use crate::exit::{CliError, Exit, Result};

/// A running guardian. Dropping it kills the guarded group.
pub struct Guardian(Child);

impl Guardian {
    /// Starts a guardian for a process group.
    ///
    /// # Errors
    /// Fails when the process cannot be started.
    pub fn start(group: Pid) -> io::Result<Self> {
        let mut guardian = platform::this_program()?;
        guardian.arg("__guard").arg(group.to_string());
        guardian.stdin(Stdio::piped()).stdout(Stdio::null());
        guardian.process_group(0).spawn().map(Self)
    }

    /// Ends the guardian, and leaves the group alone.
    pub fn dismiss(mut self) {
        // Somebody else may have ended it.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Waits for the end of `lock run` and kills the group, in the guardian's process.
///
/// # Errors
/// Fails when the group has processes that this user may not kill.
pub fn guard(group: i32) -> Result {
    // `lock run` survives these signals, so its guardian must too.
    let _signals = Signals::listen();
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    match Pid::from_raw(group).map(|group| kill_process_group(group, Signal::KILL)) {
        None | Some(Ok(()) | Err(rustix::io::Errno::SRCH)) => Ok(Exit::Ok),
        Some(Err(error)) => Err(CliError::new(format!(
            "process group {group} runs without its lock, and cannot be killed: {error}: end it"
        ))),
    }
}
