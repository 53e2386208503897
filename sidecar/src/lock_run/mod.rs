//! Runs the command of a container under a lock of the local API, in the container's own image.
//!
//! This is the main process of its container, so the command does not outlive it.

mod client;

use std::{ffi::OsString, os::unix::process::ExitStatusExt, pin::pin};

use anyhow::{Context, Result, bail, ensure};
use futures::future::select_all;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{
    process::Command,
    signal::unix::{self, SignalKind},
    sync::watch,
    time::{Instant, sleep, timeout},
};

use self::client::{Lease, Lock};

/// The lock, and the command.
#[derive(Debug, clap::Args)]
pub struct LockRun {
    #[command(flatten)]
    lock: Lock,
    /// Command and its arguments, after --.
    #[arg(last = true, required = true)]
    command: Vec<OsString>,
}

impl LockRun {
    /// Returns the exit code of the command.
    pub async fn run(&self) -> Result<i32> {
        let mut signals = Signals::listen()?;
        let lease = tokio::select! {
            lease = self.lock.acquire() => lease?,
            signal = signals.next() => return Ok(128 + signal.as_raw()),
        };
        let code = self.holding(&lease, &mut signals).await;
        self.lock.release(&lease).await;
        code
    }

    async fn holding(&self, lease: &Lease, signals: &mut Signals) -> Result<i32> {
        let (name, ttl) = (&self.lock.name, self.lock.ttl());
        let (expiry, mut renewed) = watch::channel(Instant::now());
        let left = || expiry.borrow().saturating_duration_since(Instant::now());
        let mut renewals = pin!(self.lock.keep(lease, &expiry));
        // A grant after a wait may have little time left, until the sidecar has renewed it.
        while left() < ttl / 2 {
            tokio::select! {
                _ = renewed.changed() => {}
                reason = &mut renewals => bail!("lock {name} was lost before the command began: {reason}"),
                signal = signals.next() => return Ok(128 + signal.as_raw()),
            }
        }
        let (program, arguments) = self.command.split_first().context("no command")?;
        let mut child = Command::new(program)
            .args(arguments)
            .env("QUORATE_LOCK", name)
            .env("QUORATE_TOKEN", lease.token.to_string())
            .process_group(0)
            .spawn()
            .with_context(|| format!("{} cannot be run in this image", program.display()))?;
        let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        let group = group.context("the command has no process")?;
        // The group may have ended.
        let send = |signal| kill_process_group(group, signal).is_ok();
        let reason = loop {
            tokio::select! {
                biased;
                status = child.wait() => {
                    send(Signal::KILL);
                    ensure!(!left().is_zero(), "lock {name} expired before the command ended");
                    let status = status?;
                    return Ok(status.code().unwrap_or(128 + status.signal().unwrap_or_default()));
                }
                reason = &mut renewals => break reason,
                signal = signals.next() => { send(signal); }
                () = sleep(left().saturating_sub(ttl / 4)) => if left() <= ttl / 4 {
                    break "it could not be renewed".to_owned();
                },
            }
        };
        send(Signal::TERM);
        let grace = left().min(ttl / 4).saturating_sub(ttl / 20);
        let _ = timeout(grace, child.wait()).await;
        send(Signal::KILL);
        child.wait().await?;
        bail!("lock {name} was lost, so the command was ended: {reason}")
    }
}

/// The signals that the command gets too. The image chooses which of them stops its containers.
struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    fn listen() -> Result<Self> {
        let all = [
            Signal::TERM,
            Signal::INT,
            Signal::QUIT,
            Signal::HUP,
            Signal::USR1,
            Signal::USR2,
        ];
        let listen = |signal: Signal| {
            let stream = unix::signal(SignalKind::from_raw(signal.as_raw()))?;
            Ok((signal, stream))
        };
        all.into_iter().map(listen).collect::<Result<_>>().map(Self)
    }

    async fn next(&mut self) -> Signal {
        let all = self.0.iter_mut().map(|(signal, stream)| {
            Box::pin(async move {
                stream.recv().await;
                *signal
            })
        });
        select_all(all).await.0
    }
}
