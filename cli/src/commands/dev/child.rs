//! Runs the command of `dev`, for which the local API lasts until it has ended.

use std::{
    ffi::{OsStr, OsString},
    io,
};

use tokio::process::Command;

use crate::exit::{CliError, Exit, Result};

/// Runs a program with the address of the local API, and returns its exit code.
pub async fn run(program: &OsStr, arguments: &[OsString], url: &str) -> Result {
    let mut command = Command::new(program);
    command.args(arguments).env("QUORATE_URL", url);
    let code = wait(command).await;
    code.map(Exit::Command)
        .map_err(|error| CliError::new(format!("{} cannot be run: {error}", program.display())))
}

#[cfg(unix)]
async fn wait(mut command: Command) -> io::Result<u8> {
    use rustix::process::{Pid, Signal, kill_process};

    use crate::commands::lock::{child::exit_code, signals::Signals};

    let mut signals = Signals::listen()?;
    let mut child = command.spawn()?;
    loop {
        let signal = tokio::select! {
            status = child.wait() => return status.map(exit_code),
            signal = signals.next() => signal,
        };
        let pid = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        // A terminal sends these to the command too.
        if let Some(pid) = pid.filter(|_| !matches!(signal, Signal::INT | Signal::QUIT)) {
            let _ = kill_process(pid, signal);
        }
    }
}

#[cfg(windows)]
async fn wait(mut command: Command) -> io::Result<u8> {
    // The console sends Ctrl-C to the command too.
    let _ignored = tokio::signal::windows::ctrl_c()?;
    let code = command.status().await?.code();
    Ok(code
        .and_then(|code| code.try_into().ok())
        .unwrap_or(u8::MAX))
}
