//! The locks that this pod holds. A task per lock renews it while the application wants it, and
//! releases it at once when the application no longer does.
//!
//! The application wants a lock with a **lease** id until the lease was not renewed for its `ttl`,
//! and a lock of a **stream** as long as the stream is open. A lingering stream renews a lease,
//! and a stream that is attached to a lease keeps it even if nobody reads its lines.

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_coordination::{Held, LockError, LockState, Register, lock::operation_limit};
use tokio::{
    sync::{self, OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    time::{Instant, sleep_until, timeout},
};

use super::problem::Problem;
use crate::{
    Pod,
    events::{Event, LockLost},
};

/// The most locks that a pod may hold and wait for at once.
pub const MAX_LOCKS: usize = 64;
/// The most ended leases whose reasons are kept for applications that ask late.
const MAX_ENDED_LEASES: usize = 64;
/// The most commands that wait for a lock's task.
const MAX_COMMANDS: usize = 8;
/// How long a client waits for the release of a lock, unless its TTL is long. The release is
/// retried after that.
const RELEASE_LIMIT: Duration = Duration::from_secs(10);

/// A command to the task that holds a lock.
enum Command {
    /// Keep the lock. The reply is the time for which the lock is certainly held.
    Renew(oneshot::Sender<Duration>),
    /// Release the lock.
    Release(oneshot::Sender<Result<(), LockError>>),
}

/// A reserved place for one more lock.
pub struct Slot {
    lock: String,
    /// Whether the application relies on a promise of an earlier run of the sidecar.
    is_promised: bool,
    _permit: OwnedSemaphorePermit,
}

/// A lock that this pod holds. Dropping the last clone releases the lock.
#[derive(Clone)]
pub struct HeldLock {
    /// The lock's name.
    pub lock: String,
    /// The fencing token.
    pub token: u64,
    /// The lock's TTL.
    pub ttl: Duration,
    streams: Streams,
    commands: mpsc::Sender<Command>,
    ended: watch::Receiver<Option<String>>,
}

/// The number of streams that are attached to a lease.
type Streams = Arc<watch::Sender<usize>>;

/// Keeps a lease from expiring.
pub struct Attached(Streams);

impl Drop for Attached {
    fn drop(&mut self) {
        self.0.send_modify(|streams| *streams -= 1);
    }
}

impl HeldLock {
    /// Keeps the lease until its `ttl` has passed after the result is dropped.
    pub fn attach(&self) -> Attached {
        self.streams.send_modify(|streams| *streams += 1);
        Attached(Arc::clone(&self.streams))
    }

    /// Keeps the lock, and returns for how long it is certainly held.
    ///
    /// # Errors
    /// When the lock is no longer held.
    pub async fn renew(&self) -> Result<Duration, Problem> {
        let (reply, answer) = oneshot::channel();
        // If the task has ended, there is no answer.
        let _ = self.commands.send(Command::Renew(reply)).await;
        match answer.await {
            Ok(valid_for) if !valid_for.is_zero() => Ok(valid_for),
            _ => Err(self.lost()),
        }
    }

    /// Releases the lock.
    ///
    /// # Errors
    /// When the lock was no longer held, or the API server gave no answer.
    pub async fn release(self) -> Result<(), Problem> {
        let (reply, answer) = oneshot::channel();
        let _ = self.commands.send(Command::Release(reply)).await;
        let limit = operation_limit(self.ttl, RELEASE_LIMIT);
        match timeout(limit, answer).await {
            Ok(Ok(released)) => Ok(released?),
            Ok(Err(_)) => Err(self.lost()),
            Err(_) => Err(Problem::uncertain(format!(
                "lock {}: no answer within {} s; the release is retried, and the lock expires at \
                 the latest after its ttl",
                self.lock,
                limit.as_secs()
            ))),
        }
    }

    /// Waits until the lock is no longer held, and returns the reason.
    pub async fn ended(&self) -> String {
        let mut ended = self.ended.clone();
        match ended.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            Err(_) => "the task that held it ended".to_owned(),
        }
    }

    fn lost(&self) -> Problem {
        let reason = self.ended.borrow().clone();
        let reason = reason.unwrap_or_else(|| "it expired".to_owned());
        Problem::gone(format!(
            "lock {} with token {} is lost: {reason}: acquire it again",
            self.lock, self.token
        ))
    }

    fn has_ended(&self) -> bool {
        self.commands.is_closed()
    }
}

/// Manages all locks that this pod holds.
pub struct LockManager {
    pod: Arc<dyn Pod>,
    slots: Arc<Semaphore>,
    closing: watch::Sender<bool>,
    leases: Mutex<HashMap<String, HeldLock>>,
    recoveries: Mutex<HashMap<String, Weak<sync::Mutex<()>>>>,
}

impl LockManager {
    /// Starts without locks. Lost locks are published to the events of `pod`.
    pub fn new(pod: Arc<dyn Pod>) -> Self {
        let (slots, closing) = (
            Arc::new(Semaphore::new(MAX_LOCKS)),
            watch::Sender::new(false),
        );
        Self {
            pod,
            slots,
            closing,
            leases: Mutex::default(),
            recoveries: Mutex::default(),
        }
    }

    /// Reserves a slot for this lock.
    ///
    /// # Errors
    /// When all slots are taken, or the sidecar is ending.
    pub fn slot(&self, lock: &str) -> Result<Slot, Problem> {
        if *self.closing.borrow() {
            return Err(ending());
        }
        let permit = Arc::clone(&self.slots).try_acquire_owned().map_err(|_| {
            let detail =
                format!("the pod holds and waits for {MAX_LOCKS} locks, the maximum: release some");
            Problem::too_many(detail)
        })?;
        Ok(Slot {
            lock: lock.to_owned(),
            is_promised: false,
            _permit: permit,
        })
    }

    /// Starts the task that holds a lock. With a `lease_ttl`, the lock is released after that time
    /// without [`HeldLock::renew`].
    pub fn hold<R: Register<State = LockState>>(
        &self,
        slot: Slot,
        held: Held<R>,
        lease_ttl: Option<Duration>,
    ) -> HeldLock {
        let (token, lock) = (held.token(), slot.lock.clone());
        let (ttl, streams) = (held.ticket().ttl(), Streams::default());
        let (commands, received) = mpsc::channel(MAX_COMMANDS);
        let (end, ended) = watch::channel(None);
        let task = HoldTask {
            lease_ttl,
            is_promised: slot.is_promised,
            commands: received,
            streams: Arc::clone(&streams),
            closing: self.closing.subscribe(),
            end,
        };
        let pod = Arc::clone(&self.pod);
        tokio::spawn(async move {
            let report_loss = |reason: String| {
                tracing::warn!(lock = slot.lock, token, "a lock is lost: {reason}");
                pod.lost_lock();
                pod.events().publish(Event::LockLost(LockLost {
                    lock: slot.lock.clone(),
                    token,
                    reason,
                }));
            };
            task.run(held, report_loss).await;
            drop(slot);
        });
        HeldLock {
            lock,
            token,
            ttl,
            streams,
            commands,
            ended,
        }
    }

    /// Holds a resumed lock under the id of its lease.
    pub fn hold_again<R: Register<State = LockState>>(&self, mut slot: Slot, held: Held<R>) {
        let ticket = held.ticket();
        slot.is_promised = true;
        let held = self.hold(slot, held, Some(ticket.ttl()));
        self.add_lease(ticket.to_string(), held);
    }

    /// Returns the mutex that lets one request at a time recover this lease.
    pub fn recovery(&self, lease: &str) -> Arc<sync::Mutex<()>> {
        let mut recoveries = self.recoveries.lock();
        recoveries.retain(|_, mutex| mutex.strong_count() > 0);
        let known = recoveries.entry(lease.to_owned()).or_default();
        let mutex = known.upgrade().unwrap_or_default();
        *known = Arc::downgrade(&mutex);
        mutex
    }

    /// Returns whether a lock is or was held under this id.
    pub fn has_lease(&self, lease: &str) -> bool {
        self.leases.lock().contains_key(lease)
    }

    /// Registers a held lock under the id of its lease.
    pub fn add_lease(&self, lease: String, held: HeldLock) {
        let mut leases = self.leases.lock();
        let ended: Vec<String> = leases
            .iter()
            .filter(|(_, held)| held.has_ended())
            .map(|(id, _)| id.clone())
            .collect();
        // Any of them will do: no application has asked for them since they ended.
        for id in ended
            .iter()
            .take(ended.len().saturating_sub(MAX_ENDED_LEASES - 1))
        {
            leases.remove(id);
        }
        leases.insert(lease, held);
    }

    /// Returns the lock that is or was held under a lease.
    ///
    /// # Errors
    /// When the lock has no such lease.
    pub fn lease(&self, lock: &str, lease: &str) -> Result<HeldLock, Problem> {
        let held = self.leases.lock().get(lease).cloned();
        held.filter(|held| held.lock == lock)
            .ok_or_else(|| no_lease(lock))
    }

    /// Releases the lock of a lease.
    ///
    /// # Errors
    /// When the lock has no such lease, or is no longer held. The lease is removed in any case.
    pub async fn release(&self, lock: &str, lease: &str) -> Result<(), Problem> {
        let held = {
            let mut leases = self.leases.lock();
            let known = leases.get(lease).is_some_and(|held| held.lock == lock);
            if known { leases.remove(lease) } else { None }
        };
        held.ok_or_else(|| no_lease(lock))?.release().await
    }

    /// Waits until the sidecar is ending, and returns the answer to those that wait for a lock.
    pub async fn closing(&self) -> Problem {
        // `self` owns the sender, so the channel stays open.
        let _ = self.closing.subscribe().wait_for(|closing| *closing).await;
        ending()
    }

    /// Ends all renewals and waits, before the sidecar ends.
    pub async fn close(&self) {
        self.closing.send_replace(true);
        let all = u32::try_from(MAX_LOCKS).unwrap_or(u32::MAX);
        let _ = self.slots.acquire_many(all).await;
    }
}

fn ending() -> Problem {
    Problem::unavailable("the sidecar is ending and acquires no more locks")
}

fn no_lease(lock: &str) -> Problem {
    Problem::not_found(format!(
        "lock {lock} has no lease with this id in this pod: acquire it"
    ))
}

/// The task that holds a lock.
struct HoldTask {
    /// The time after which the lock is released without a renewal, if a lease holds it.
    lease_ttl: Option<Duration>,
    /// Whether the application relies on the lock from the start.
    is_promised: bool,
    commands: mpsc::Receiver<Command>,
    streams: Streams,
    /// Whether the sidecar is ending.
    closing: watch::Receiver<bool>,
    /// Gets the reason why the lock is no longer held.
    end: watch::Sender<Option<String>>,
}

impl HoldTask {
    /// Holds a lock until it is lost or no longer wanted. A lapsed lease counts as a loss, since
    /// the application may still be at work.
    async fn run<R: Register<State = LockState>>(
        self,
        held: Held<R>,
        report_loss: impl FnOnce(String),
    ) {
        let Self {
            lease_ttl,
            is_promised,
            mut commands,
            streams,
            mut closing,
            end,
        } = self;
        let mut expires_at = lease_ttl.map(|ttl| Instant::now() + ttl);
        // The application relies on its last `validFor`, even if the sidecar ends or gives up.
        let mut promised_until = Instant::now();
        if is_promised {
            promised_until += held.valid_for();
        }
        let mut attached = streams.subscribe();
        let unwanted = loop {
            let is_attached = *attached.borrow_and_update() > 0;
            let closed = async { drop(closing.wait_for(|closing| *closing).await) };
            let expired = async {
                match expires_at.filter(|_| !is_attached) {
                    Some(expires_at) => sleep_until(expires_at).await,
                    None => std::future::pending().await,
                }
            };
            let command = tokio::select! {
                biased;
                reason = held.lost() => {
                    end.send_replace(Some(reason.clone()));
                    if is_attached || Instant::now() < promised_until {
                        held.abandon();
                    }
                    report_loss(reason);
                    return;
                }
                command = commands.recv() => command,
                _ = attached.changed() => {
                    expires_at = lease_ttl.map(|ttl| Instant::now() + ttl);
                    continue;
                }
                () = expired => {
                    let ttl = lease_ttl.unwrap_or_default().as_secs_f64();
                    let reason = format!("it was released after {ttl} s without a renewal");
                    report_loss(reason.clone());
                    break reason;
                }
                () = closed => {
                    if !is_attached && Instant::now() >= promised_until {
                        break "it was released, as the sidecar is ending".to_owned();
                    }
                    end.send_replace(Some("it expires, as the sidecar is ending".to_owned()));
                    held.abandon();
                    return;
                }
            };
            match command {
                Some(Command::Renew(reply)) => {
                    expires_at = lease_ttl.map(|ttl| Instant::now() + ttl);
                    let valid_for = held.valid_for();
                    if reply.send(valid_for).is_ok() {
                        promised_until = Instant::now() + valid_for;
                    }
                }
                Some(Command::Release(reply)) => {
                    end.send_replace(Some("it was released".to_owned()));
                    let _ = reply.send(held.release().await);
                    return;
                }
                None => break "it was released, as its client is gone".to_owned(),
            }
        };
        end.send_replace(Some(unwanted));
        // Without an answer, the release is retried in the background.
        let _ = held.release().await;
    }
}
