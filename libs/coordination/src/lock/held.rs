//! A held lock.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::{
    Claim, Heartbeat, Holder, Inner, LockError, Mode, RenewalRequest, Repair, Ticket,
    claim_guard::ClaimGuard,
    renewer::{LeaseRenewer, Renewable, Renewal},
    state::LockState,
    watcher::Latest,
};
use crate::{Register, RetryPolicy, Session, Version};

/// A lock held for longer than this is watched. Its holder then learns of a loss at once, and
/// releases the lock in a single write.
const WATCH_AFTER: Duration = Duration::from_millis(50);
/// The longest wait for other clients before a release.
const MAX_YIELD: Duration = Duration::from_millis(40);
/// The previous holder's claim and its event rarely take longer than this many writes.
const WRITES_PER_YIELD: u32 = 4;
/// After the time of this many writes, a conflict says nothing about current claims.
const RECENT_WRITES: u32 = 25;

/// A held lock. Dropping it releases the lock in the background.
pub struct Held<R: Register<State = LockState>> {
    renewer: LeaseRenewer,
    guard: ClaimGuard<R>,
    token: u64,
    slots: Vec<u32>,
    since: Instant,
    /// The version of the grant, if the previous holder's next claim probably follows it.
    claim_expected_after: Option<u64>,
}

impl<R: Register<State = LockState>> Held<R> {
    /// Holds a granted claim. The holder's heartbeat was not written before `sent`.
    pub(super) fn new(guard: ClaimGuard<R>, holder: &Holder, token: u64, sent: Duration) -> Self {
        guard.inner.begin_min_hold(&guard.claim);
        let lease = HeldLease {
            inner: Arc::clone(&guard.inner),
            claim: guard.id().to_owned(),
            mode: guard.claim.mode,
            introduction: holder.claim.is_anonymous().then(|| guard.claim.clone()),
            token,
        };
        Self {
            renewer: LeaseRenewer::start_with_ttl(lease, sent, holder.ttl(), holder.renewals),
            slots: holder.slots.clone(),
            guard,
            token,
            since: Instant::now(),
            claim_expected_after: None,
        }
    }

    /// Lets its release wait briefly for a claim after this version.
    pub(super) const fn expect_claim_after(&mut self, version: u64) {
        self.claim_expected_after = Some(version);
    }

    /// Returns the fencing token. A resource is safe from slow holders if it rejects tokens lower
    /// than the highest one it has seen. Tokens rise even if the Lease is deleted and created
    /// again.
    ///
    /// - Exclusive: the token is higher than all earlier ones.
    /// - Shared: all holders have the same token, until none of them is left.
    /// - Permits: the token is higher than all earlier ones of its [slots](Held::slots). The
    ///   resource must keep the highest token of each slot: a single one rejects valid holders.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.token
    }

    /// Returns the numbers of the held permits, from 0. No other holder has any of them. Only a
    /// semaphore has slots.
    #[must_use]
    pub fn slots(&self) -> &[u32] {
        match self.guard.claim.mode {
            Mode::Permits { .. } => &self.slots,
            Mode::Exclusive | Mode::Shared => &[],
        }
    }

    pub(super) fn lock_name(&self) -> &str {
        &self.guard.inner.name
    }

    /// Returns the claim's id.
    #[must_use]
    pub fn claim(&self) -> &str {
        self.guard.id()
    }

    /// Returns the ticket with which a later session can [resume](crate::Lock::resume) this claim.
    #[must_use]
    pub fn ticket(&self) -> Ticket {
        Ticket {
            key: self.guard.key.clone(),
            token: self.token,
            ttl_millis: self.guard.claim.ttl_millis,
        }
    }

    /// Returns how long the lock is certainly held without another renewal. Check it before each
    /// step that needs the lock.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.renewer.valid_for()
    }

    /// Waits until the lock is lost, or about to be because a renewal fails, and returns the
    /// reason. The protected work must stop at once. It may return late after the machine was
    /// asleep; [`Held::valid_for`] is always correct.
    pub async fn lost(&self) -> String {
        self.renewer.lost().await
    }

    /// Releases the lock, and grants it to the next waiter in the same write. Within a minimum hold
    /// time it returns as soon, but the lock stays taken.
    ///
    /// # Errors
    /// [`LockError::NoSuchClaim`] if the lock was lost before. If the API server cannot be reached,
    /// the release continues in the background, and at worst the lock expires.
    pub async fn release(self) -> Result<(), LockError> {
        self.yield_to_waiters().await;
        // Nothing renews the claim from now on.
        let (since, valid_for) = (self.since, self.valid_for());
        let guard = self.into_claim();
        let inner = Arc::clone(&guard.inner);
        let released = inner.release_in_turn(guard.id(), since, valid_for).await?;
        *inner.released_at.lock() = Some(Instant::now());
        let claim = guard.disarm();
        if released {
            return Ok(());
        }
        Err(LockError::NoSuchClaim {
            lock: inner.name.clone(),
            claim,
        })
    }

    /// Stops the renewals, and lets the lock expire. Unlike a release, this keeps the promise of
    /// [`Held::valid_for`] to work that goes on in another process.
    pub fn abandon(self) {
        self.into_claim().disarm();
    }

    /// Stops the renewal, and returns the claim.
    pub(super) fn into_claim(self) -> ClaimGuard<R> {
        drop(self.renewer);
        self.guard
    }

    /// Waits briefly for a new claim of the previous holder. If the lock is released at that
    /// moment, one of the two writes conflicts and must be repeated, which takes longer than this.
    async fn yield_to_waiters(&self) {
        let Some(granted) = self.claim_expected_after else {
            return;
        };
        let inner = &self.guard.inner;
        let time = MAX_YIELD.min(inner.usual_write.lock().saturating_mul(WRITES_PER_YIELD));
        // A recent conflict of its own claim shows that more than one may be on the way.
        if inner.contended.load(Ordering::Relaxed) && inner.has_released_within(RECENT_WRITES) {
            return sleep_until(self.since + time).await;
        }
        let is_later = |at: &Latest<R>| {
            inner.cache.has_moved_on.load(Ordering::Relaxed)
                || (at.as_ref()).is_some_and(|at| at.version.token() > granted)
        };
        let _ = timeout_at(self.since + time, inner.subscribe().wait_for(is_later)).await;
    }
}

/// A held claim, for its renewer.
struct HeldLease<R: Register<State = LockState>> {
    inner: Arc<Inner<R>>,
    claim: String,
    mode: Mode,
    /// The whole claim, if the lock has it as an anonymous one.
    introduction: Option<Box<Claim>>,
    token: u64,
}

impl<R: Register<State = LockState>> Renewable for HeldLease<R> {
    fn session(&self) -> &Session {
        &self.inner.session
    }

    fn ttl(&self) -> Duration {
        self.inner.ttl
    }

    fn interval(&self) -> Duration {
        self.inner.renewal_interval(&self.claim)
    }

    fn next_number(&self, last: u64) -> u64 {
        self.mode.next_renewal(last, &self.inner.session.random)
    }

    async fn renew(&self, number: u64, limit: Duration) -> Renewal {
        let claim = self.claim.clone();
        self.inner
            .renew(&RenewalRequest { claim, number }, limit)
            .await
    }

    /// Removes waiters that have expired. There may be no live waiter to do it. A relay also
    /// removes holders, since dead ones would count as a crowd for which the live ones wait.
    async fn maintain(&self) {
        let inner = &self.inner;
        Box::pin(self.ask_waiters()).await;
        let is_relay = inner.is_relay(&self.claim);
        let latest = (inner.cache.latest.borrow().as_ref())
            .filter(|at| is_relay || !at.state.probes.is_empty())
            .cloned();
        let Some(at) = latest else { return };
        let now = inner.session.clock.now();
        let mut expired = inner.cache.observer.lock().expired(&at.state, now);
        expired.retain(|heartbeat| is_relay || matches!(heartbeat, Heartbeat::Probed(..)));
        if !expired.is_empty() {
            let repair = Repair::Expire(expired);
            let remove = |state: &LockState, now| state.repair(&repair, &self.claim, now);
            // The limit keeps the next renewal in time, which also tries this again.
            let _ = inner
                .run(inner.ttl / 10, RetryPolicy::default(), remove)
                .await;
        }
    }

    async fn watch(&self) -> String {
        let introduce = async {
            if let Some(claim) = &self.introduction {
                Box::pin(self.inner.introduce(claim)).await;
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            reason = self.revoked() => reason,
            never = introduce => never,
        }
    }
}

impl<R: Register<State = LockState>> HeldLease<R> {
    /// Asks the waiters whether they are alive, if they have kept others out since the last
    /// renewal.
    async fn ask_waiters(&self) {
        let inner = &self.inner;
        if !inner.latest_is(|at| at.state.is_to_ask(&self.claim)) {
            return;
        }
        let since = inner.session.clock.now().saturating_sub(inner.ttl / 4);
        let front = inner.cache.observer.lock().front_since(since);
        if let Some(repair) = front.map(Repair::Ask) {
            let ask = |state: &LockState, now| state.repair(&repair, &self.claim, now);
            let _ = inner.run(inner.ttl / 10, RetryPolicy::default(), ask).await;
        }
    }

    /// Watches the lock. A read confirms a loss.
    async fn revoked(&self) -> String {
        sleep(WATCH_AFTER).await;
        let inner = &self.inner;
        let mut updates = inner.subscribe();
        let mut known = updates.borrow().as_ref().map(|at| at.version.token());
        loop {
            if updates.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
            let is_held = updates.borrow_and_update().as_ref().is_some_and(|at| {
                let token = at.version.token();
                // An event without a state: the lock concerns another client now. Among several
                // holders that is normal.
                let moved_on = known.replace(token) == Some(token)
                    && inner.register.is_selective()
                    && at.state.holders.len() == 1;
                token > self.token && at.state.holds(&self.claim) && !moved_on
            });
            if is_held {
                continue;
            }
            if let Ok(at) = inner.read(inner.ttl).await
                && !at.state.holds(&self.claim)
            {
                return loss_reason(&at.state);
            }
        }
    }
}

pub(super) fn loss_reason(state: &LockState) -> String {
    match state.held_by() {
        by if by.is_empty() => "it was revoked".to_owned(),
        by => format!("it was revoked, and {by} holds it now"),
    }
}
