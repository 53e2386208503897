//! Exclusive locks, shared locks and semaphores, granted in the order of their claims.
//!
//! ```no_run
//! # async fn example(client: kube::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use quorate_coordination::{KubeNamespace, Lock, Mode, Session};
//!
//! let (shop, session) = (KubeNamespace::new(client, "shop"), Session::new("web-0")?);
//! let lock = Lock::on_lease(&shop, "nightly", session, Duration::from_secs(15))?;
//! let held = lock.acquire(Mode::Exclusive, Some(Duration::from_secs(30))).await?;
//! // Send held.token() with each write: the resource rejects lower tokens.
//! held.release().await?;
//! # Ok(()) }
//! ```
//!
//! A held lock has a TTL and is renewed in the background. **No lock can stop a process that was
//! suspended in the middle of a write.** A resource that must never be written by two holders has
//! to check the fencing token.

mod anonymous;
mod claim;
mod claim_guard;
mod claiming;
mod expiry;
mod held;
mod idle;
mod lease;
mod limits;
mod mailbox;
mod min_hold;
mod name;
mod open;
mod relay;
mod release_order;
mod renewer;
mod repair;
mod scope;
mod state;
mod ticket;
mod watcher;

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use quorate_crds::names;
use smol_str::SmolStr;
use tokio::{
    sync::{self, watch},
    task::JoinHandle,
    time::{Instant, timeout},
};

use crate::{
    Completed, Driver, KubeNamespace, KubeRegister, OperationError, Register, RetryPolicy, Session,
    Step, Version, Versioned, register::congestion::Congestion,
};
pub use anonymous::{FEW_WAITERS, address};
pub use claim::{Claim, Foreign, Heartbeat, Holder, Mode};
use claiming::{Claiming, Deadline};
pub use expiry::{DRIFT_PERCENT, Observer, holder_ttl, observer_ttl, poll_interval};
pub use held::Held;
pub use idle::{DELETE_WHEN_IDLE, FreeLease};
pub use lease::InvalidLease;
pub(crate) use lease::{foreign_ttl, micros, whole_seconds};
pub use limits::{Invalid, LONGEST_TTL, MOST_PERMITS, SHORTEST_TTL, object_name, operation_limit};
pub(crate) use limits::{identity as check_identity, ttl as check_ttl};
use mailbox::LeaseMailboxes;
pub use min_hold::{LONGEST_MIN_HOLD, MinHold, MinHoldTooLong};
pub(crate) use name::register as lease_register;
pub use name::{LOCK_NAME, lease_name, recorded_name};
pub use open::{LockOpenError, QuorumLock};
pub use relay::{FEW_HOLDERS, Mailboxes, RenewalRequest};
pub(crate) use renewer::{LeaseRenewer, Renewable, Renewal};
pub use repair::{Front, Probe, Repair};
pub use state::{Claimed, LockState, MANY, MAX_HOLDERS, MAX_WAITERS};
pub use ticket::Ticket;
use watcher::{Latest, LockCache, WatchTask};

/// The default TTL of a lock.
pub const DEFAULT_TTL: Duration = Duration::from_secs(15);

/// Reasons why a lock is not held.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LockError {
    /// A parameter is invalid.
    #[error("{0}")]
    Invalid(#[from] Invalid),
    /// Others hold the lock, and the time to wait for it has passed.
    #[error("lock {lock} is held by {by}: not granted within {} ms", waited.as_millis())]
    Busy {
        /// Namespace and name.
        lock: String,
        /// The current holder.
        by: String,
        /// How long the client waited.
        waited: Duration,
    },
    /// The queue of waiters was full until the time to wait had passed.
    #[error("lock {lock}: its queue is full (at most {MAX_WAITERS} claims): try again later")]
    Full {
        /// Namespace and name.
        lock: String,
    },
    /// The semaphore is in use with a different number of permits, and the claim was not to wait.
    #[error(
        "semaphore {lock} is in use with {others} permits, not {asked}: use the same number, or wait until those claims have ended"
    )]
    OtherPermits {
        /// Namespace and name.
        lock: String,
        /// The number this client used.
        asked: u32,
        /// The number the others use.
        others: u32,
    },
    /// The claim does not exist.
    #[error(
        "lock {lock}: there is no claim {claim}: it was released, or it expired and others took the lock"
    )]
    NoSuchClaim {
        /// Namespace and name.
        lock: String,
        /// The claim's id.
        claim: String,
    },
    /// The lock ended before the work under it.
    #[error("lock {lock} was lost before its work ended: {reason}: the work may be partly done")]
    Lost {
        /// Namespace and name.
        lock: String,
        /// Why the lock was lost.
        reason: String,
    },
    /// The API server cannot be reached, or rejects the operation.
    #[error(transparent)]
    Operation(#[from] OperationError),
}

/// A lock. Clones are the same participant.
pub struct Lock<R: Register<State = LockState>>(Arc<Inner<R>>);

impl<R: Register<State = LockState>> Clone for Lock<R> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

struct Inner<R: Register<State = LockState>> {
    register: Arc<R>,
    session: Session,
    name: String,
    ttl: Duration,
    cache: Arc<LockCache<R>>,
    watch_task: WatchTask,
    mailboxes: OnceLock<Box<dyn Mailboxes<R::Version>>>,
    /// The API server whose clock measures minimum hold times.
    time_server: OnceLock<KubeNamespace>,
    /// The last held claim with a minimum hold time, and since when it is held.
    min_hold_began: Mutex<Option<(SmolStr, Duration)>>,
    /// Held during an operation, so that those of one handle do not conflict with each other.
    operating: sync::Mutex<()>,
    /// Whether others wrote during the last operation. The cached state is then probably outdated.
    contended: AtomicBool,
    congestion: Congestion,
    /// When its last release ended.
    released_at: Mutex<Option<Instant>>,
    /// When its last release beside other holders ended, if that was in its turn.
    last_turn: Mutex<Option<Instant>>,
    /// The duration of the last write, or more if those before it were slower.
    usual_write: Mutex<Duration>,
    /// The number of claims being withdrawn in the background.
    withdrawals: watch::Sender<usize>,
}

impl<R: Register<State = LockState>> Drop for Inner<R> {
    fn drop(&mut self) {
        if let Some(watcher) = self.watch_task.lock().take() {
            watcher.abort();
        }
    }
}

/// Returns the values of [`LockState::granted`] that notify this client.
fn recipients(session: &Session) -> [&str; 3] {
    [&session.id, address(&session.id), MANY]
}

impl Lock<KubeRegister<LockState>> {
    /// Creates a lock on a Lease, which the first claim creates. The name may be any text: see
    /// [`lease_name`]. After a crash of the holder, others wait for `ttl`.
    ///
    /// # Errors
    /// If the name is empty, or `ttl` is not from [`SHORTEST_TTL`] to [`LONGEST_TTL`].
    pub fn on_lease(
        namespace: &KubeNamespace,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Self, LockError> {
        let concern = format!(
            "{} in ({})",
            names::LOCK_GRANTED,
            recipients(&session).join(",")
        );
        let register = lease_register(namespace, name, &session, ttl)?;
        let (lease, limit) = (lease_name(name)?, limits::longest_call(ttl));
        let mailboxes = LeaseMailboxes::new(namespace, &lease, &session, limit);
        let lock = Self::new(
            register.with_label_selector(&concern),
            session,
            &format!("{namespace}/{name}"),
            ttl,
        )?;
        Ok(lock.with_mailboxes(mailboxes).with_clock_of(namespace))
    }
}

impl<R: Register<State = LockState>> Lock<R> {
    /// Creates a lock in this register. Error messages call it `name`. See [`Lock::on_lease`] for
    /// `ttl`.
    ///
    /// # Errors
    /// If `ttl` is not from [`SHORTEST_TTL`] to [`LONGEST_TTL`], or the session's identity is
    /// invalid.
    pub fn new(
        register: R,
        session: Session,
        name: &str,
        ttl: Duration,
    ) -> Result<Self, LockError> {
        limits::ttl(ttl)?;
        limits::identity(&session.identity)?;
        Ok(Self(Arc::new(Inner {
            register: Arc::new(register),
            cache: Arc::new(LockCache::new(&session)),
            session,
            name: name.to_owned(),
            ttl,
            watch_task: WatchTask::default(),
            mailboxes: OnceLock::new(),
            time_server: OnceLock::new(),
            min_hold_began: Mutex::default(),
            operating: sync::Mutex::default(),
            contended: AtomicBool::new(false),
            congestion: Congestion::default(),
            released_at: Mutex::default(),
            last_turn: Mutex::default(),
            usual_write: Mutex::default(),
            withdrawals: watch::Sender::new(0),
        })))
    }

    /// Acquires the lock if it is free.
    ///
    /// # Errors
    /// [`LockError::Busy`] if others hold it; see [`LockError`] for the rest.
    pub async fn try_acquire(&self, mode: Mode) -> Result<Held<R>, LockError> {
        self.acquire(mode, Some(Duration::ZERO)).await
    }

    /// Acquires the lock, and waits for it up to `limit`. Without a limit it waits as long as it
    /// takes, even through outages. The limit is for other holders: however short it is, the API
    /// server has time to respond. Dropping the future withdraws the claim.
    ///
    /// # Errors
    /// [`LockError::Busy`] when the time has passed; see [`LockError`] for the rest.
    pub async fn acquire(&self, mode: Mode, limit: Option<Duration>) -> Result<Held<R>, LockError> {
        limits::mode(mode)?;
        let claiming = Claiming::new(&self.0, mode, Deadline::after(limit));
        claiming.held().await
    }

    /// Waits until all dropped claims and locks of this handle are released. Call it before the
    /// process ends. Otherwise a leftover claim may be granted the lock, and others wait until it
    /// expires. Without an API server the wait may take twice the TTL, so set a time limit.
    pub async fn drained(&self) {
        // `self` owns the sender, so the channel stays open.
        let _ = self
            .0
            .withdrawals
            .subscribe()
            .wait_for(|withdrawals| *withdrawals == 0)
            .await;
    }

    /// Returns the holders and waiters, by a quorum read.
    ///
    /// # Errors
    /// If the API server cannot be reached.
    pub async fn state(&self) -> Result<Versioned<LockState, R::Version>, LockError> {
        Ok(self.0.read(self.0.ttl).await?)
    }

    /// Releases a claim by its id, whoever made it. This is for administrators. The holder may not
    /// notice at once; only a check of the fencing token stops its writes. Its minimum hold time
    /// ends too.
    ///
    /// # Errors
    /// [`LockError::NoSuchClaim`], or if the API server cannot be reached.
    pub async fn force_release(&self, claim: &str) -> Result<(), LockError> {
        self.release_other(claim, Duration::MAX).await
    }

    /// Releases the claim of a process that is known to have ended. Its minimum hold time stays.
    ///
    /// # Errors
    /// See [`Lock::force_release`].
    pub async fn release_ended(&self, claim: &str) -> Result<(), LockError> {
        self.release_other(claim, Duration::ZERO).await
    }

    async fn release_other(&self, claim: &str, held_for: Duration) -> Result<(), LockError> {
        if self.0.release_after(claim, held_for, self.0.ttl).await? {
            return Ok(());
        }
        Err(LockError::NoSuchClaim {
            lock: self.0.name.clone(),
            claim: claim.to_owned(),
        })
    }

    /// Takes the lock from a holder that is known to be dead, unless its heartbeat has changed.
    /// Returns whether it did. The waiters may be dead too, so the lock is granted to none of them:
    /// the first live one takes it.
    ///
    /// # Errors
    /// If the API server cannot be reached.
    pub async fn steal(&self, heartbeat: &Heartbeat) -> Result<bool, LockError> {
        let (inner, expiry) = (&self.0, Repair::Expire(vec![heartbeat.clone()]));
        let done = inner.run(inner.ttl, RetryPolicy::urgent(), |state, now| {
            state.repair(&expiry, &inner.session.id, now)
        });
        Ok(done.await?.outcome)
    }
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Returns a claim that has no id yet.
    fn new_claim(&self, mode: Mode) -> Claim {
        let Session { id, identity, .. } = &self.session;
        let ttl_millis = u64::try_from(self.ttl.as_millis()).unwrap_or(u64::MAX);
        Claim {
            id: SmolStr::default(),
            client: id.into(),
            identity: identity.into(),
            mode,
            ttl_millis,
            process: self.session.process.clone().map(Box::new),
        }
    }

    /// Runs an operation of the state machine, and adds clock stamps. It starts from the cached
    /// state unless that is probably outdated.
    async fn run<O>(
        &self,
        limit: Duration,
        retry: RetryPolicy,
        mut operation: impl FnMut(&LockState, jiff::Timestamp) -> Step<LockState, O>,
    ) -> Result<Completed<R, O>, OperationError> {
        let (_operating, limit) = self.begin_operation(limit).await;
        let now = lease::micros(self.session.clock.wall());
        let (mut first, mut last) = (true, 0);
        let mut newest = || {
            let old = std::mem::take(&mut first) && self.contended.load(Ordering::Relaxed);
            self.latest()
                .filter(|at| !old || self.is_notified_of(&at.state))
        };
        let driver = Driver {
            retry,
            ..self.session.driver(limit)
        };
        let done = driver
            .run_with(&*self.register, &mut newest, |at| {
                if at.version.token() < std::mem::replace(&mut last, at.version.token()) {
                    self.cache.reset(at);
                }
                let mut step = operation(&at.state, now);
                if let Step::Write(next, _) = &mut step {
                    next.issue_shared_token(at.version.token());
                }
                self.session.stamped(&at.state, step)
            })
            .await?;
        self.contended.store(done.conflicts > 0, Ordering::Relaxed);
        let took = self.session.clock.now().saturating_sub(done.sent);
        {
            let mut usual = self.usual_write.lock();
            *usual = took.max((*usual + took) / 2);
        }
        self.cache.record(&done.at);
        Ok(done)
    }

    /// Waits for the handle's earlier operations, and returns what is left of `limit`. The wait is
    /// short, because a call that hangs must not hold up a renewal.
    async fn begin_operation(
        &self,
        limit: Duration,
    ) -> (Option<sync::MutexGuard<'_, ()>>, Duration) {
        if let Ok(operating) = self.operating.try_lock() {
            return (Some(operating), limit);
        }
        let (began, longest) = (Instant::now(), (limit / 4).min(self.ttl / 15));
        let operating = timeout(longest, self.operating.lock()).await.ok();
        (
            operating,
            limit.saturating_sub(began.elapsed().min(longest)),
        )
    }

    /// Reads the lock by a quorum read.
    async fn read(
        &self,
        limit: Duration,
    ) -> Result<Versioned<LockState, R::Version>, OperationError> {
        let before = (self.cache.latest.borrow().as_ref()).map_or(0, |at| at.version.token());
        let at = self.session.driver(limit).read(&*self.register).await?;
        if at.version.token() < before {
            self.cache.reset(&at);
        }
        self.cache.record(&at);
        Ok(at)
    }

    /// Releases a claim of this handle.
    async fn release(&self, claim: &str, limit: Duration) -> Result<bool, OperationError> {
        self.release_after(claim, self.held_for(claim), limit).await
    }

    async fn release_after(
        &self,
        claim: &str,
        held_for: Duration,
        limit: Duration,
    ) -> Result<bool, OperationError> {
        // If the reply to the write was lost, a later read shows only that the claim is gone.
        let mut was_there = false;
        let retry = if self.has_other_holders(claim) {
            RetryPolicy::crowded(&self.congestion)
        } else {
            RetryPolicy::urgent()
        };
        let done = self.run(limit, retry, |state, now| {
            let step = state.release_after(claim, held_for, now);
            was_there |= matches!(step, Step::Write(..));
            step
        });
        done.await?;
        Ok(was_there)
    }

    /// Returns whether this handle has released the lock within the time of this many writes.
    fn has_released_within(&self, writes: u32) -> bool {
        let time = self.usual_write.lock().saturating_mul(writes);
        self.released_at
            .lock()
            .is_some_and(|at| at.elapsed() <= time)
    }

    /// Returns whether others held the lock when it was last seen. Then this claim is not what all
    /// wait for.
    fn has_other_holders(&self, claim: &str) -> bool {
        self.latest_is(|at| at.state.holders.iter().any(|one| one.claim.id != claim))
    }

    /// Returns the newest state seen in this process.
    fn latest(&self) -> Latest<R> {
        self.cache.latest.borrow().clone()
    }

    /// Returns whether the newest state meets a condition. It spares a copy of hundreds of claims.
    fn latest_is(&self, condition: impl FnOnce(&Versioned<LockState, R::Version>) -> bool) -> bool {
        self.cache.latest.borrow().as_ref().is_some_and(condition)
    }

    /// Returns whether the watch reports changes of this state, so that the cached state is
    /// probably current.
    fn is_notified_of(&self, state: &LockState) -> bool {
        let concerned = state
            .granted
            .as_ref()
            .is_some_and(|to| recipients(&self.session).contains(&to.as_str()));
        concerned && self.is_watched()
    }

    fn is_watched(&self) -> bool {
        self.watch_task.lock().is_some()
    }

    /// Subscribes to the lock's watch, and starts it if necessary.
    fn subscribe(&self) -> watch::Receiver<Latest<R>> {
        let receiver = self.cache.latest.subscribe();
        let mut watch_task = self.watch_task.lock();
        if watch_task.as_ref().is_none_or(JoinHandle::is_finished) {
            let (cache, own) = (Arc::clone(&self.cache), Arc::clone(&self.watch_task));
            let task = watcher::run(Arc::clone(&self.register), self.session.clone(), cache, own);
            *watch_task = Some(tokio::spawn(task));
        }
        receiver
    }
}
