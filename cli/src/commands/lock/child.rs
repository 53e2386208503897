//! The command of `lock run`, in a process group of its own, which never outlives `lock run`.
//!
//! This program starts itself with `__exec`. That process stops until its group has a [`Guardian`],
//! and then executes the command. So even after `kill -9` of `lock run`, nothing in the group
//! continues without the lock.

use std::{
    ffi::OsString,
    io,
    os::unix::process::{CommandExt, ExitStatusExt},
    process::{Child as Process, Command, ExitStatus},
    time::Duration,
};

use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, getpid, getppid, kill_process, kill_process_group,
    test_kill_process_group, waitid,
};
use tokio::{
    signal::unix::{Signal as Stream, SignalKind, signal},
    time::sleep,
};

use super::{guardian::Guardian, platform, signals::NOT_SUSPENDED};
use crate::{
    exit::{CliError, Exit, Result},
    printer::note_in_background,
};

/// The exit code of shells for a command that is not found.
const NOT_FOUND: u8 = 127;
/// The exit code of shells for a command that cannot be run.
const NOT_RUN: u8 = 126;
/// The time between two checks whether a process group has ended. No event reports that.
const GROUP_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The running command.
pub struct Child {
    process: Process,
    group: Pid,
    guardian: Guardian,
    /// Whether the process was told to execute the command.
    begun: bool,
    /// Whether the command was asked to end.
    is_interrupted: bool,
    /// SIGCHLD: a child process has stopped or ended.
    changed: Stream,
}

impl Child {
    /// Starts the process of the command in a group of its own. [`Child::ended`] lets it begin.
    ///
    /// # Errors
    /// Fails when the process cannot be started.
    pub fn start(command: &[OsString], environment: &[(&str, String)]) -> io::Result<Self> {
        let changed = signal(SignalKind::child())?;
        let mut own = platform::this_program()?;
        own.arg("__exec")
            .arg(getpid().to_string())
            .arg("--")
            .args(command);
        own.envs(environment.iter().map(|(name, value)| (name, value)));
        let mut process = own.process_group(0).spawn()?;
        let group = Pid::from_child(&process);
        let guardian = Guardian::start(group).inspect_err(|_| drop(process.kill()))?;
        Ok(Self {
            process,
            group,
            guardian,
            begun: false,
            is_interrupted: false,
            changed,
        })
    }

    /// The process group of the command.
    #[must_use]
    pub const fn group(&self) -> Pid {
        self.group
    }

    /// Sends a signal to the process group, and continues it if it is stopped.
    pub fn signal(&self, signal: Signal) {
        // The group may have ended.
        let _ = kill_process_group(self.group, signal);
        let _ = kill_process_group(self.group, Signal::CONT);
    }

    /// Passes on a signal that `lock run` has received.
    pub fn forward(&mut self, signal: Signal) {
        self.is_interrupted |= matches!(signal, Signal::INT | Signal::TERM | Signal::QUIT);
        self.signal(signal);
    }

    /// Waits until the command has ended. Its process group ID stays reserved until
    /// [`Child::reap`].
    pub async fn ended(&mut self) {
        loop {
            let options = WaitIdOptions::EXITED
                | WaitIdOptions::STOPPED
                | WaitIdOptions::NOHANG
                | WaitIdOptions::NOWAIT;
            match waitid(WaitId::Pid(self.group), options) {
                Ok(Some(status)) if status.stopped() => self.stopped(status.stopping_signal()),
                Ok(None) | Err(rustix::io::Errno::INTR) => {}
                _ => return,
            }
            if self.changed.recv().await.is_none() {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Continues a suspended command, since its lock would expire.
    fn stopped(&mut self, by: Option<i32>) {
        // Consumes the event, so that it is reported once.
        let _ = waitid(
            WaitId::Pid(self.group),
            WaitIdOptions::STOPPED | WaitIdOptions::NOHANG,
        );
        if !std::mem::replace(&mut self.begun, true) {
            self.signal(Signal::CONT);
        } else if by == Some(Signal::TSTP.as_raw()) {
            note_in_background(NOT_SUSPENDED);
            self.signal(Signal::CONT);
        } else {
            note_in_background(
                "the command is stopped and still holds the lock: continue it with SIGCONT",
            );
        }
    }

    /// Returns the exit status of the command, after [`Child::ended`]. If a signal has ended it,
    /// the rest of its group has time until `grace` is over, and is then killed: a shell ends at
    /// once, while the program that it started may still be at work.
    ///
    /// # Errors
    /// Fails when the process cannot be waited for.
    pub async fn reap(mut self, grace: impl Future<Output = ()>) -> io::Result<ExitStatus> {
        let status = self.process.wait()?;
        if self.is_interrupted || status.signal().is_some() {
            tokio::select! {
                biased;
                () = emptied(self.group) => {}
                () = grace => self.signal(Signal::KILL),
            }
        }
        self.guardian.dismiss();
        Ok(status)
    }
}

/// Waits until a process group has no process. Its ID stays reserved until then.
async fn emptied(group: Pid) {
    loop {
        // As the first process of a container, this one inherits orphans, and has to reap them.
        let ended = WaitIdOptions::EXITED | WaitIdOptions::NOHANG;
        while let Ok(Some(_)) = waitid(WaitId::Pgid(Some(group)), ended) {}
        if test_kill_process_group(group).is_err() {
            return;
        }
        sleep(GROUP_POLL_INTERVAL).await;
    }
}

/// The exit code that a shell would report.
#[must_use]
pub fn exit_code(status: ExitStatus) -> u8 {
    let code = status
        .code()
        .or_else(|| status.signal().map(|signal| 128 + signal));
    code.and_then(|code| u8::try_from(code).ok())
        .unwrap_or(u8::MAX)
}

/// Replaces this process by the command, when `lock run` continues it.
///
/// # Errors
/// Fails when the command cannot be run.
pub fn become_command(parent: i32, command: &[OsString]) -> Result {
    let failed = |exit: Exit, reason: &dyn std::fmt::Display| CliError {
        exit,
        message: reason.to_string(),
    };
    let [program, arguments @ ..] = command else {
        return Err(failed(Exit::LockRunUsage, &"no command"));
    };
    let not_run = |error| failed(Exit::Command(NOT_RUN), &error);
    let has_parent = || getppid() == Pid::from_raw(parent);
    platform::end_with_parent().map_err(not_run)?;
    if has_parent() {
        kill_process(getpid(), Signal::STOP).map_err(not_run)?;
    }
    // The kernel also continues a stopped process group whose parent has ended.
    if !has_parent() {
        return Err(failed(
            Exit::LockLost,
            &"lock run ended before its command began",
        ));
    }
    let error = Command::new(program).args(arguments).exec();
    let code = if error.kind() == io::ErrorKind::NotFound {
        NOT_FOUND
    } else {
        NOT_RUN
    };
    Err(failed(
        Exit::Command(code),
        &format!("{} cannot be run: {error}", program.display()),
    ))
}
