//! The signals that `lock run` forwards to its command.

use std::io;

use rustix::process::{Signal, kill_current_process_group};
use tokio::{
    signal::unix::{Signal as Stream, SignalKind, signal},
    sync::mpsc,
};

use super::platform::is_ignored;
use crate::printer::note_in_background;

/// The answer to Ctrl-Z.
pub const NOT_SUSPENDED: &str =
    "the command cannot be suspended while it holds the lock: it continues";

/// The signals that would end this process, but not the command.
const FORWARDED: [Signal; 6] = [
    Signal::INT,
    Signal::TERM,
    Signal::HUP,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
];

/// Receives the signals to forward.
pub struct Signals(mpsc::Receiver<Signal>);

impl Signals {
    /// Starts receiving the signals, which no longer end this process.
    ///
    /// # Errors
    /// Fails when a signal handler cannot be installed.
    pub fn listen() -> io::Result<Self> {
        let (sender, receiver) = mpsc::channel(16);
        for forwarded in FORWARDED {
            // Signals that were ignored at the start, as by `nohup`, stay ignored.
            if !is_ignored(forwarded) {
                let stream = signal(SignalKind::from_raw(forwarded.as_raw()))?;
                tokio::spawn(forward(stream, forwarded, sender.clone()));
            }
        }
        Ok(Self(receiver))
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) -> Signal {
        match self.0.recv().await {
            Some(signal) => signal,
            // All signals are ignored.
            None => std::future::pending().await,
        }
    }
}

async fn forward(mut stream: Stream, signal: Signal, sender: mpsc::Sender<Signal>) {
    while stream.recv().await.is_some() && sender.send(signal).await.is_ok() {}
}

/// Keeps Ctrl-Z from stopping this process from now on. The command has another process group, so
/// it would go on while its lock expires.
///
/// # Errors
/// Fails when the signal handler cannot be installed.
pub fn refuse_suspension() -> io::Result<()> {
    if is_ignored(Signal::TSTP) {
        return Ok(());
    }
    let mut suspensions = signal(SignalKind::from_raw(Signal::TSTP.as_raw()))?;
    tokio::spawn(async move {
        while suspensions.recv().await.is_some() {
            // The other processes of a pipe have stopped, and would block the command's output.
            let _ = kill_current_process_group(Signal::CONT);
            note_in_background(NOT_SUSPENDED);
        }
    });
    Ok(())
}

/// The name of a signal.
pub fn name(signal: Signal) -> &'static str {
    match signal {
        Signal::INT => "SIGINT",
        Signal::TERM => "SIGTERM",
        Signal::HUP => "SIGHUP",
        Signal::QUIT => "SIGQUIT",
        Signal::USR1 => "SIGUSR1",
        Signal::USR2 => "SIGUSR2",
        _ => "a signal",
    }
}
