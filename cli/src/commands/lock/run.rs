//! `lock run`: runs a command while holding a lock.

use std::{convert::Infallible, time::Duration};

use quorate_coordination::{
    Held, KubeNamespace, Lock, LockError, LockState, Register, Session, clusters,
    lock::{Invalid, LONGEST_TTL, MinHold, SHORTEST_TTL, lease_name, operation_limit},
    quorum::QuorumClient,
};
use quorate_crds::names;
use rustix::process::Signal;
use tokio::time::{sleep, timeout};

use super::{
    child::{Child, exit_code},
    leases,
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
    let min_hold = MinHold::new(options.min_hold.map(Duration::from).unwrap_or_default())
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
    };
    let (client, namespace) = (cluster.client.clone(), &cluster.namespace);
    match &options.cluster_quorum {
        None => {
            let leases = KubeNamespace::new(client, namespace);
            let lock = Lock::on_lease(&leases, &options.lock, session.clone(), ttl);
            if options.wait.is_none() {
                check_server(&cluster, &lease).await?;
            }
            run.holding(&lock.map_err(|error| lock_error(&error))?)
                .await
        }
        Some(set) => {
            let no_server = |message: String| CliError {
                exit: Exit::ServerUnavailable,
                message,
            };
            let members = clusters::members(&client, namespace, set)
                .await
                .map_err(|e| no_server(e.to_string()))?;
            let name = names::lock_register(&lease);
            let quorum = QuorumClient {
                clusters: &members,
                namespace,
                cluster_quorum: set,
                session: &session,
                limit: clusters::CALL_TIMEOUT,
            };
            let opened = quorum.open(&name, LockState::default()).await;
            let register = opened.map_err(|error| no_server(error.to_string()))?;
            let lock = Lock::new(register, session.clone(), &options.lock, ttl)
                .map_err(|error| lock_error(&error))?;
            let local = KubeNamespace::new(client.clone(), namespace);
            run.holding(&lock.with_clock_of(&local)).await
        }
    }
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
}

impl LockRun<'_> {
    /// Acquires the lock, runs the command, and releases the lock.
    async fn holding<R: Register<State = LockState>>(&mut self, lock: &Lock<R>) -> Result {
        let (namespace, options) = (&self.cluster.namespace, self.options);
        let held = self.acquire(lock).await?;
        let slots: Vec<_> = held.slots().iter().map(u32::to_string).collect();
        let environment = [
            ("QUORATE_TOKEN", held.token().to_string()),
            ("QUORATE_SLOTS", slots.join(",")),
            ("QUORATE_LOCK", options.lock.clone()),
            ("QUORATE_NAMESPACE", namespace.clone()),
            ("QUORATE_CLAIM", held.claim().to_owned()),
        ];
        let started = signals::refuse_suspension()
            .and_then(|()| Child::start(&options.command, &environment));
        let mut child = match started {
            Ok(child) => child,
            Err(error) => {
                release(held).await;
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
        let lost = match (release(held).await, lost) {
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
    async fn acquire<R: Register<State = LockState>>(&mut self, lock: &Lock<R>) -> Result<Held<R>> {
        let options = self.options;
        let name = format!("{}/{}", self.cluster.namespace, printable(&options.lock));
        let (min_hold, wait) = (self.min_hold, options.wait.map(Duration::from));
        let acquired = async {
            if min_hold.is_zero() {
                lock.acquire(options.mode(), wait).await
            } else {
                lock.acquire_with_min_hold(min_hold, wait).await
            }
        };
        let signal = tokio::select! {
            held = acquired => return held.map_err(|error| lock_error(&error)),
            signal = self.signals.next() => signal,
            never = report_waiting(lock, &name) => match never {},
        };
        let _ = timeout(RELEASE_LIMIT, lock.drained()).await;
        let message = format!("{} while waiting for lock {name}", signals::name(signal));
        let code = u8::try_from(128 + signal.as_raw()).unwrap_or(u8::MAX);
        Err(CliError {
            exit: Exit::Command(code),
            message,
        })
    }

    /// Waits for the end of the command. Ends it when the lock is lost, and returns the reason.
    async fn supervise<R: Register<State = LockState>>(
        &mut self,
        held: &Held<R>,
        child: &mut Child,
    ) -> Option<String> {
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

async fn release<R: Register<State = LockState>>(held: Held<R>) -> ReleaseOutcome {
    let limit = operation_limit(held.ticket().ttl(), RELEASE_LIMIT);
    let reason = match timeout(limit, held.release()).await {
        Ok(Ok(())) => return ReleaseOutcome::Released,
        Ok(Err(LockError::NoSuchClaim { .. })) => return ReleaseOutcome::Gone,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no response within {} s", limit.as_secs()),
    };
    note(&format!(
        "the lock could not be released, so others wait until it expires: {reason}"
    ));
    ReleaseOutcome::Unknown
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
