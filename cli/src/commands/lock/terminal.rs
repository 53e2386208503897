//! Makes the command the foreground process group of the terminal, so that it can read from it.

use std::{
    fs::File,
    io::{IsTerminal, stdin, stdout},
    os::unix::process::CommandExt,
    process::Stdio,
};

use rustix::{
    process::{Pid, getpgrp},
    termios::{tcgetpgrp, tcsetpgrp},
};

use super::platform;
use crate::exit::{CliError, Exit, Result};

/// A terminal whose foreground process group is the command.
pub struct ForegroundTerminal {
    own: Pid,
    to: Pid,
}

impl ForegroundTerminal {
    /// Gives the terminal to a process group, if this process runs in the foreground and outside of
    /// a pipe, whose other processes may need the terminal.
    #[must_use]
    pub fn give_to(group: Pid) -> Option<Self> {
        if !(stdin().is_terminal() && stdout().is_terminal()) {
            return None;
        }
        let (own, terminal) = (getpgrp(), File::open("/dev/tty").ok()?);
        let foreground = tcgetpgrp(&terminal).is_ok_and(|foreground| foreground == own);
        (foreground && tcsetpgrp(&terminal, group).is_ok()).then_some(Self { own, to: group })
    }

    /// Takes the terminal back, before the command is reaped. The kernel stops background processes
    /// that try this, so a helper in the process group of the command does it.
    pub fn reclaim(self) {
        let Ok(mut helper) = platform::this_program() else {
            return;
        };
        helper.arg("__foreground").arg(self.own.to_string());
        helper
            .process_group(self.to.as_raw_nonzero().get())
            .stdin(Stdio::null());
        // Otherwise the shell takes the terminal back.
        let _ = helper.status();
    }
}

/// Takes the terminal back, in the helper process.
///
/// # Errors
/// Fails when the terminal is gone.
pub fn reclaim(group: i32) -> Result {
    let taken =
        Pid::from_raw(group).and_then(|group| tcsetpgrp(File::open("/dev/tty").ok()?, group).ok());
    taken
        .map(|()| Exit::Ok)
        .ok_or_else(|| CliError::new("the terminal cannot be taken back"))
}
