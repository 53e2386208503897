//! `lock run`: runs a command while holding a lock.

use std::{convert::Infallible, time::Duration};

use quorate_coordination::{
    Held, KubeNamespace, Lock, LockError, LockState, RedLockError, Register, Session,
    lock::{
        Invalid, LONGEST_TTL, LockOpenError, MinHold, QuorumLock, SHORTEST_TTL, lease_name,
        operation_limit,
    },
    quorum::KubeQuorum,
};
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};

use super::{
    child::{Child, exit_code},
    holding::Holding,
    leases,
    nesting::{self, Enclosing, Nesting},
    quorum,
    signals::{self, Signals},
    terminal::ForegroundTerminal,
    termination::TerminationSchedule,
};
use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    format::printable,
    identity,
    options::{LockRunArgs, Target},
    printer::{note, note_in_background},
};

/// The interval at which the clock is checked: timers stop while the machine sleeps, but the lock
/// expires.
const TICK: Duration = Duration::from_secs(1);
/// The time after which a waiting user learns who holds the lock.
const REPORT_WAITING_AFTER: Duration = Duration::from_secs(1);
/// The longest wait for the release of the lock, unless its TTL is long. After that, the lock
/// expires by itself.
const RELEASE_LIMIT: Duration = Duration::from_secs(5);

/// Runs the command.
///
/// # Errors
/// Fails when the lock is not acquired, or the command cannot be started.
pub async fn run(target: &Target, options: &LockRunArgs) -> Result {
    let ttl = Duration::from(options.ttl);
    let lease = lease_name(&options.lock).map_err(|error| usage_error(&error))?;
    let min_hold = MinHold::new(options.min_hold.map_or_default(Duration::from))
        .map_err(|error| usage_error(&error))?;
    if !(SHORTEST_TTL..=LONGEST_TTL).contains(&ttl) {
        return Err(usage_error(&Invalid::Ttl { given: ttl }));
    }
    let schedule =
        TerminationSchedule::new(ttl, options.grace).map_err(|error| usage_error(&error))?;
    let signals = Signals::listen().map_err(|error| usage_error(&error))?;
    let cluster = Cluster::connect(target).map_err(|failure| CliError {
        exit: Exit::ServerUnavailable,
        ..failure
    })?;
    let session = identity::holder_session(&cluster).map_err(|failure| CliError {
        exit: Exit::LockRunUsage,
        ..failure
    })?;
    let mut run = LockRun {
        cluster: &cluster,
        session: &session,
        options,
        min_hold,
        schedule,
        signals,
        enclosing: Enclosing::of_environment(),
    };
    let namespace = KubeNamespace::new(cluster.client.clone(), &cluster.namespace);
    let Some(set) = &options.cluster_quorum else {
        let lock = Lock::on_lease(&namespace, &options.lock, session.clone(), ttl);
        if options.longest_wait().is_none() {
            check_server(&cluster, &lease).await?;
        }
        let lock = lock.map_err(|error| lock_error(&error))?;
        let held = run.acquire(&lock, options.longest_wait()).await?;
        return run.holding(held).await;
    };
    if options.redlock {
        let held = Box::pin(run.acquire_redlock(set)).await?;
        return Box::pin(run.holding(held)).await;
    }
    let lock = QuorumLock {
        namespace: &namespace,
        cluster_quorum: set,
        name: &options.lock,
    };
    let began = Instant::now();
    let lock = Box::pin(run.open(lock)).await?;
    let left = |wait: Duration| wait.saturating_sub(began.elapsed());
    let held = Box::pin(run.acquire(&lock, options.longest_wait().map(left))).await?;
    Box::pin(run.holding(held)).await
}

/// Checks the connection before a wait without timeout, which would hide a wrong address: it
/// continues through outages.
async fn check_server(cluster: &Cluster, lease: &str) -> Result<()> {
    let what = format!("get Lease {}/{lease}", cluster.namespace);
    let response = call(&what, leases(cluster).get_opt(lease)).await;
    response.map(drop).map_err(|error| CliError {
        exit: Exit::ServerUnavailable,
        message: error.to_string(),
    })
}

/// A command, and what runs it under a lock.
struct LockRun<'a> {
    cluster: &'a Cluster,
    session: &'a Session,
    options: &'a LockRunArgs,
    min_hold: MinHold,
    schedule: TerminationSchedule,
    signals: Signals,
    enclosing: Enclosing,
}

impl LockRun<'_> {
    /// Runs the command, and releases the lock.
    async fn holding(&mut self, held: impl Holding) -> Result {
        let (namespace, options) = (&self.cluster.namespace, self.options);
        let slots: Vec<_> = held.slots().iter().map(u32::to_string).collect();
        let environment = [
            ("QUORATE_TOKEN", held.token().to_string()),
            ("QUORATE_SLOTS", slots.join(",")),
            ("QUORATE_LOCK", options.lock.clone()),
            ("QUORATE_NAMESPACE", namespace.clone()),
            ("QUORATE_CLAIM", held.claim().to_owned()),
            (nesting::VARIABLE, self.enclosing.with(held.claim())),
        ];
        let started = signals::refuse_suspension()
            .and_then(|()| Child::start(&options.command, &environment));
        let mut child = match started {
            Ok(child) => child,
            Err(error) => {
                self.release(held).await;
                return Err(usage_error(&format!(
                    "the command cannot be started: {error}"
                )));
            }
        };
        let terminal = ForegroundTerminal::give_to(child.group());
        let lost = self.supervise(&held, &mut child).await;
        // A command that ended after the lock had expired has lost it, even if nobody noticed.
        let lost = lost.or_else(|| {
            held.valid_for()
                .is_zero()
                .then(|| "it expired before the command ended".into())
        });
        if let Some(terminal) = terminal {
            terminal.reclaim();
        }
        let grace = match lost {
            None => self.schedule.until_sigkill(held.valid_for()),
            Some(_) => Duration::ZERO,
        };
        // A further signal ends that time.
        let grace = async { drop(timeout(grace, self.signals.next()).await) };
        let status = child.reap(grace).await;
        let status = status.map_err(|error| usage_error(&error))?;
        let lost = match (self.release(held).await, lost) {
            (_, Some(lost)) => Some(lost),
            (ReleaseOutcome::Gone, None) => {
                Some("it was revoked before the command ended".to_owned())
            }
            (ReleaseOutcome::Released | ReleaseOutcome::Unknown, None) => None,
        };
        match lost {
            None => Ok(Exit::Command(exit_code(status))),
            Some(reason) => {
                let message = format!(
                    "lock {namespace}/{} was lost: {reason}; the command ended with {status}",
                    options.lock
                );
                Err(CliError {
                    exit: Exit::LockLost,
                    message,
                })
            }
        }
    }

    /// Waits until the lock is acquired, or a signal arrives.
    async fn acquire<R: Register<State = LockState>>(
        &mut self,
        lock: &Lock<R>,
        wait: Option<Duration>,
    ) -> Result<Held<R>> {
        let (options, name, min_hold) = (self.options, self.name(), self.min_hold);
        let nesting = if self.may_wait_for_itself() {
            let state = lock
                .state()
                .await
                .map_err(|error| lock_error(&error))?
                .state;
            self.enclosing.nesting(&state, options.mode())
        } else {
            Nesting::Harmless
        };
        let ttl = Duration::from(options.ttl);
        let wait = match nesting {
            Nesting::Harmless => wait,
            Nesting::Shared => Some(wait.map_or(ttl, |wait| wait.min(ttl))),
            Nesting::Endless => return Err(waits_for_itself(&name)),
        };
        let acquired = async {
            if min_hold.is_zero() {
                lock.acquire(options.mode(), wait).await
            } else {
                lock.acquire_with_min_hold(min_hold, wait).await
            }
        };
        let signal = tokio::select! {
            held = acquired => return held.map_err(|error| match error {
                LockError::Busy { .. } if nesting == Nesting::Shared => waits_for_itself(&name),
                error => lock_error(&error),
            }),
            signal = self.signals.next() => signal,
            never = report_waiting(lock, &name) => match never {},
        };
        let _ = timeout(RELEASE_LIMIT, lock.drained()).await;
        Err(self.interrupted(signal))
    }

    /// Opens the lock of a ClusterQuorum. Within `--wait`, it waits for members that are away.
    async fn open(&mut self, lock: QuorumLock<'_>) -> Result<Lock<KubeQuorum<LockState>>> {
        let (name, options, session) = (self.name(), self.options, self.session);
        let opened = async {
            let (began, mut reported) = (Instant::now(), false);
            loop {
                let error = match lock.open(session.clone(), options.ttl.into()).await {
                    Ok(lock) => return Ok(lock),
                    Err(LockOpenError::Lock(error)) => return Err(lock_error(&error)),
                    Err(error) => error,
                };
                let may_wait = match options.longest_wait() {
                    Some(wait) => began.elapsed() + TICK < wait,
                    // As in `check_server`.
                    None => reported || matches!(error, LockOpenError::Open(_)),
                };
                if !may_wait || !error.is_outage() {
                    return Err(unavailable(&error));
                }
                if !std::mem::replace(&mut reported, true) {
                    note(&printable(&format!("waiting for lock {name}: {error}")));
                }
                sleep(TICK).await;
            }
        };
        tokio::select! {
            opened = opened => opened,
            signal = self.signals.next() => Err(self.interrupted(signal)),
        }
    }

    /// Waits until the RedLock is acquired, or a signal arrives.
    async fn acquire_redlock(&mut self, set: &str) -> Result<impl Holding + use<>> {
        let (options, session) = (self.options, self.session.clone());
        let names = (set, options.lock.as_str());
        let lock = quorum::redlock(self.cluster, names, session, options.ttl.into()).await;
        let lock = lock.map_err(|error| unavailable(&error))?;
        if self.may_wait_for_itself() && lock.is_held_by(&self.enclosing.0).await {
            return Err(waits_for_itself(&self.name()));
        }
        let acquired = tokio::select! {
            acquired = lock.acquire(options.longest_wait()) => acquired,
            signal = self.signals.next() => return Err(self.interrupted(signal)),
        };
        acquired.map_err(|error| CliError {
            exit: match error {
                RedLockError::Busy { .. } => Exit::LockTimeout,
                _ => Exit::ServerUnavailable,
            },
            message: quorum::redlock_message(&error),
        })
    }

    fn may_wait_for_itself(&self) -> bool {
        !self.enclosing.0.is_empty() && self.options.longest_wait() != Some(Duration::ZERO)
    }

    fn name(&self) -> String {
        let (namespace, lock) = (&self.cluster.namespace, &self.options.lock);
        format!("{namespace}/{}", printable(lock))
    }

    fn interrupted(&self, signal: Signal) -> CliError {
        let (signal_name, name) = (signals::name(signal), self.name());
        CliError {
            exit: Exit::Command(u8::try_from(128 + signal.as_raw()).unwrap_or(u8::MAX)),
            message: format!("{signal_name} while waiting for lock {name}"),
        }
    }

    async fn release(&self, held: impl Holding) -> ReleaseOutcome {
        let limit = operation_limit(self.options.ttl.into(), RELEASE_LIMIT);
        let reason = match timeout(limit, held.release()).await {
            Ok(Ok(true)) => return ReleaseOutcome::Released,
            Ok(Ok(false)) => return ReleaseOutcome::Gone,
            Ok(Err(reason)) => reason,
            Err(_) => format!("no response within {} s", limit.as_secs()),
        };
        note(&format!(
            "the lock could not be released, so others wait until it expires: {reason}"
        ));
        ReleaseOutcome::Unknown
    }

    /// Waits for the end of the command. Ends it when the lock is lost, and returns the reason.
    async fn supervise(&mut self, held: &impl Holding, child: &mut Child) -> Option<String> {
        let (clock, schedule) = (&self.session.clock, self.schedule);
        let mut expiry = Duration::ZERO;
        let reason = loop {
            let valid_for = held.valid_for();
            expiry = expiry.max(clock.now() + valid_for);
            let until_term = schedule.until_sigterm(valid_for);
            tokio::select! {
                biased;
                () = child.ended() => return None,
                reason = held.lost() => break reason,
                signal = self.signals.next() => child.forward(signal),
                () = sleep(until_term.min(TICK)), if !until_term.is_zero() => {}
                () = std::future::ready(()), if until_term.is_zero() => {
                    break format!("it could not be renewed, and expires in {} ms", valid_for.as_millis());
                }
            }
        };
        note_in_background(format!(
            "the lock is lost: {}; sending SIGTERM to the command",
            printable(&reason)
        ));
        child.signal(Signal::TERM);
        let now = clock.now();
        let kill_at = now + schedule.until_sigkill(expiry.saturating_sub(now));
        loop {
            let remaining = kill_at.saturating_sub(clock.now());
            tokio::select! {
                biased;
                () = child.ended() => break,
                signal = self.signals.next() => child.signal(signal),
                () = sleep(remaining.min(TICK)) => {}
            }
            if remaining.is_zero() {
                break;
            }
        }
        // The whole process group, so that no child process of the command continues.
        child.signal(Signal::KILL);
        child.ended().await;
        Some(reason)
    }
}

/// Reports the holder after a while; never returns.
async fn report_waiting<R: Register<State = LockState>>(lock: &Lock<R>, name: &str) -> Infallible {
    sleep(REPORT_WAITING_AFTER).await;
    note(&match lock.state().await.map(|at| at.state.held_by()) {
        Ok(by) if by.is_empty() => format!("waiting for lock {name}"),
        Ok(by) => format!("waiting for lock {name}, held by {}", printable(&by)),
        Err(error) => format!("waiting for lock {name}: {}", printable(&error.to_string())),
    });
    std::future::pending().await
}

/// The result of releasing the lock.
enum ReleaseOutcome {
    Released,
    /// The claim was gone already.
    Gone,
    Unknown,
}

fn waits_for_itself(lock: &str) -> CliError {
    usage_error(&format!(
        "lock {lock} is held by an enclosing `lock run`, so this one would wait for itself: locks \
         are not reentrant, so run the command without a second `lock run`"
    ))
}

fn unavailable(reason: &dyn std::fmt::Display) -> CliError {
    CliError {
        exit: Exit::ServerUnavailable,
        message: reason.to_string(),
    }
}

fn usage_error(reason: &dyn std::fmt::Display) -> CliError {
    CliError {
        exit: Exit::LockRunUsage,
        message: reason.to_string(),
    }
}

fn lock_error(error: &LockError) -> CliError {
    let exit = match error {
        LockError::Busy { .. } | LockError::Full { .. } => Exit::LockTimeout,
        LockError::Invalid(_) | LockError::OtherPermits { .. } => Exit::LockRunUsage,
        LockError::NoSuchClaim { .. } | LockError::Lost { .. } => Exit::LockLost,
        LockError::Operation(_) => Exit::ServerUnavailable,
    };
    CliError {
        exit,
        message: error.to_string(),
    }
}
