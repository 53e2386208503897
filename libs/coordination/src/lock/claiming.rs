//! Claims a lock: writes a claim, waits for its grant, and replaces a claim that was lost.

use std::{
    ops::ControlFlow::{self, Break, Continue},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use tokio::{
    sync::watch,
    time::{Instant, sleep, sleep_until},
};

use super::{
    Claim, DEFAULT_TTL, Holder, Inner, LockError, MinHold, Mode, Renewal, RenewalRequest, Repair,
    claim_guard::ClaimGuard,
    expiry::{holder_ttl, poll_interval},
    held::Held,
    operation_limit,
    state::{Claimed, LockState},
    ticket::new_id,
    watcher::Latest,
};
use crate::{
    Completed, OperationError, Register, RetryPolicy, Step, Version, Versioned,
    time::clock::LONGEST_LIMIT,
};

/// How long a write may delay the result after the time to wait has passed, unless the TTL is long.
const OVERTIME: Duration = Duration::from_secs(2);
/// The time limit, in TTLs, for writing a claim that may wait for ever. The waits in a crowd are a
/// part of it, and hundreds of clients need several seconds to stay out of each other's way.
const TTLS_PER_CLAIM: u32 = 4;
/// The wait after a failed read or repair.
const RETRY: Duration = Duration::from_millis(500);
/// A grant with less than this percentage of its TTL left is renewed before it is used. A waiter
/// whose reads are on time has more.
const USABLE_PERCENT: u32 = 45;

fn overtime(ttl: Duration) -> Duration {
    operation_limit(ttl / 2, OVERTIME).min(ttl)
}

/// How long a client waits for the lock.
#[derive(Clone, Copy)]
pub struct Deadline {
    began: Instant,
    until: Option<Instant>,
}

impl Deadline {
    /// Begins now. Without a limit, the client waits as long as it takes.
    pub fn after(limit: Option<Duration>) -> Self {
        let began = Instant::now();
        Self {
            began,
            until: limit.map(|limit| began + limit.min(LONGEST_LIMIT)),
        }
    }

    /// Returns whether the claim may wait for others.
    fn waits(self) -> bool {
        self.until != Some(self.began)
    }

    fn is_over(self) -> bool {
        self.until.is_some_and(|until| until <= Instant::now())
    }

    /// Returns the time left, or `unlimited`.
    fn left_or(self, unlimited: Duration) -> Duration {
        self.until.map_or(unlimited, |until| {
            until.saturating_duration_since(Instant::now())
        })
    }

    /// Returns the time limit of a write. Even a client that does not wait, or not any longer,
    /// gives the API server time for a reply, and a short wait gives it as much as none.
    fn write_limit(self, ttl: Duration) -> Duration {
        let mut least = operation_limit(ttl, DEFAULT_TTL);
        if self.waits() {
            least = least.saturating_sub(self.began.elapsed());
        }
        self.left_or(ttl).max(least).max(overtime(ttl)).min(ttl)
    }

    async fn over(self) {
        match self.until {
            Some(until) => sleep_until(until).await,
            None => std::future::pending().await,
        }
    }
}

/// A client that wants the lock.
pub struct Claiming<'a, R: Register<State = LockState>> {
    inner: &'a Arc<Inner<R>>,
    mode: Mode,
    min_hold: MinHold,
    deadline: Deadline,
    /// The held claim that the first write replaces.
    replaces: Option<ClaimGuard<R>>,
    /// Whether the client claims the lock right after its own release.
    follows_release: bool,
}

/// The progress of a claim.
enum Progress<R: Register<State = LockState>> {
    /// The lock is held.
    Held(Held<R>),
    /// The claim is in the register, or waits for room in it.
    Waiting(Box<PendingClaim<R>>),
    /// The claim is gone, and the next one needs a new id.
    Lost,
    /// The time has passed, but nothing alive is in the way. The error is for when an attempt
    /// without waiting fails too.
    LastAttempt(LockError),
}

/// A claim that goes on waiting, or whose time has passed.
type Waited<R> = ControlFlow<PendingClaim<R>, PendingClaim<R>>;

/// A claim that waits, or has just been granted.
struct PendingClaim<R: Register<State = LockState>> {
    guard: ClaimGuard<R>,
    /// Whether the claim was written. Otherwise the queue was full.
    queued: bool,
    /// The last known state of the lock.
    at: Versioned<LockState, R::Version>,
    /// The claim was certainly not granted before this time.
    since: Duration,
    /// The time of the next read. A grant's validity counts from the last read that showed the
    /// claim waiting.
    read_at: Instant,
    /// Reports changes of the lock, once the claim has to wait.
    updates: Option<watch::Receiver<Latest<R>>>,
}

impl<'a, R: Register<State = LockState>> Claiming<'a, R> {
    pub fn new(inner: &'a Arc<Inner<R>>, mode: Mode, deadline: Deadline) -> Self {
        Self {
            inner,
            mode,
            min_hold: MinHold::default(),
            deadline,
            replaces: None,
            follows_release: inner.has_released_within(1),
        }
    }

    /// Gives the claim a minimum hold time. Its mode must be exclusive.
    pub fn with_min_hold(self, min_hold: MinHold) -> Self {
        Self { min_hold, ..self }
    }

    /// Replaces this held claim in the write that releases it.
    fn replacing(self, held: ClaimGuard<R>) -> Self {
        Self {
            min_hold: held.claim.min_hold(),
            replaces: Some(held),
            ..self
        }
    }

    /// Claims the lock until it is held or the time has passed.
    pub fn held(self) -> BoxFuture<'a, Result<Held<R>, LockError>> {
        // Boxed because the future is large, and callers keep it in their own.
        self.run().boxed()
    }

    async fn run(mut self) -> Result<Held<R>, LockError> {
        let (mut claim, mut refusal) = (None, None);
        loop {
            let progress = match claim.take() {
                None => self.submit().await,
                Some(claim) => self.follow(claim).await,
            };
            claim = match progress {
                Ok(Progress::Held(held)) => return Ok(held),
                Ok(Progress::Waiting(claim)) => Some(*claim),
                Ok(Progress::Lost) => None,
                Ok(Progress::LastAttempt(error)) => {
                    (refusal, self.deadline.until) = (Some(error), Some(self.deadline.began));
                    None
                }
                // Without a limit, an outage does not end the wait.
                Err(LockError::Operation(
                    OperationError::TimedOut { why, .. } | OperationError::Unknown { why, .. },
                )) if self.deadline.until.is_none() => {
                    tracing::debug!(lock = self.inner.name, "claiming the lock: {why}");
                    None
                }
                Err(error) => return Err(refusal.unwrap_or(error)),
            };
        }
    }

    /// Writes a new claim.
    async fn submit(&mut self) -> Result<Progress<R>, LockError> {
        let (inner, replaces) = (self.inner, self.replaces.take());
        let mut guard = ClaimGuard::new(Arc::clone(inner), inner.new_claim(self.mode));
        let left = self.deadline.left_or(inner.ttl * TTLS_PER_CLAIM);
        let limit = left.max(self.deadline.write_limit(inner.ttl));
        // A claim that replaces a held one blocks all others.
        let retry = match replaces {
            Some(_) => RetryPolicy::default(),
            None => RetryPolicy::crowded(&inner.congestion).in_turn(inner.has_just_had_turn()),
        };
        let done = inner.run(limit, retry, |state, now| {
            // A claim that was removed before its writer knew of it must not reappear under its old
            // id, or observers would miss the change.
            if !state.has(guard.id()) {
                (guard.key, guard.claim.id) = new_id(&inner.session, self.min_hold);
            }
            match &replaces {
                Some(held) => state.pass_on(held.id(), &guard.claim, now),
                None => state.acquire(&guard.claim, self.deadline.waits(), now),
            }
        });
        let done = match done.await {
            Ok(done) => done,
            Err(error) => {
                if !matches!(error, OperationError::Unknown { .. }) {
                    guard.disarm();
                }
                return Err(error.into());
            }
        };
        guard.settled = true;
        let lock = inner.name.clone();
        let refusal = match done.outcome {
            Claimed::Granted | Claimed::Waiting(_) => {
                if let Some(held) = replaces {
                    held.disarm();
                }
                return Ok(self.pending(guard, done));
            }
            Claimed::Full if self.deadline.waits() => return Ok(self.pending(guard, done)),
            Claimed::Busy(_) | Claimed::Full | Claimed::OtherPermits(_)
                if self.unblock(&done.at.state, &guard.claim).await =>
            {
                guard.disarm();
                return Ok(Progress::Lost);
            }
            Claimed::Busy(by) => self.busy(by),
            Claimed::Full => LockError::Full { lock },
            Claimed::OtherPermits(others) => {
                let asked = match self.mode {
                    Mode::Permits { of, .. } => of,
                    Mode::Exclusive | Mode::Shared => 0,
                };
                LockError::OtherPermits {
                    lock,
                    asked,
                    others,
                }
            }
            Claimed::Lost => {
                let claim = replaces.map_or_else(String::new, ClaimGuard::disarm);
                LockError::NoSuchClaim { lock, claim }
            }
        };
        guard.disarm();
        Err(refusal)
    }

    fn pending(&self, guard: ClaimGuard<R>, done: Completed<R, Claimed>) -> Progress<R> {
        Progress::Waiting(Box::new(PendingClaim {
            guard,
            queued: done.outcome != Claimed::Full,
            read_at: Instant::now() + poll_interval(self.inner.ttl),
            at: done.at,
            since: done.sent,
            updates: None,
        }))
    }

    /// Follows a claim to its next state.
    async fn follow(&self, claim: PendingClaim<R>) -> Result<Progress<R>, LockError> {
        let state = &claim.at.state;
        let waits = if claim.queued {
            state.position(claim.guard.id()).is_some()
        } else {
            state.is_full(&claim.guard.claim)
        };
        if waits {
            return match self.wait(claim).await {
                Continue(claim) => Ok(Progress::Waiting(Box::new(claim))),
                Break(claim) => self.give_up(claim).await,
            };
        }
        self.take(claim).await
    }

    /// Takes the lock if the claim holds it. A grant that was noticed late, has no token yet, or
    /// begins a minimum hold time is renewed first.
    async fn take(&self, claim: PendingClaim<R>) -> Result<Progress<R>, LockError> {
        let has_waited = claim.updates.is_some();
        let PendingClaim {
            guard,
            mut at,
            mut since,
            ..
        } = claim;
        let inner = self.inner;
        let token = |at: &Versioned<LockState, R::Version>| match self.mode {
            Mode::Shared => at.state.shared_token,
            Mode::Exclusive | Mode::Permits { .. } => Some(at.version.token()),
        };
        let needed_until = inner.session.clock.now() + inner.ttl * USABLE_PERCENT / 100;
        if let Some(holder) = at.state.holder(guard.id())
            && (since + holder_ttl(holder.ttl()) < needed_until
                || token(&at).is_none()
                || !self.min_hold.is_zero())
        {
            match self.renew_grant(&at.state, holder).await? {
                Some(renewed) => (at, since) = renewed,
                // The guard withdraws the claim.
                None => return Ok(Progress::Lost),
            }
        }
        let Some(holder) = at.state.holder(guard.id()) else {
            guard.disarm();
            return Ok(Progress::Lost);
        };
        let Some(token) = token(&at) else {
            return Ok(Progress::Lost);
        };
        let mut held = Held::new(guard, holder, token, since);
        // The previous holder probably runs the same loop.
        if self.follows_release && has_waited && at.state.holders.len() == 1 {
            held.expect_claim_after(at.version.token());
        }
        Ok(Progress::Held(held))
    }

    /// Renews a grant before its use. Returns a later state, and the time from which a grant in it
    /// counts; `None` if the claim is to be replaced.
    async fn renew_grant(
        &self,
        state: &LockState,
        holder: &Holder,
    ) -> Result<Option<(Versioned<LockState, R::Version>, Duration)>, LockError> {
        let inner = self.inner;
        let after = |last| RenewalRequest {
            claim: holder.claim.id.to_string(),
            number: self.mode.next_renewal(last, &inner.session.random),
        };
        let mut request = after(holder.renewals);
        let limit = self.deadline.write_limit(inner.ttl) / 2;
        match inner.renew_late_grant(state, &request, limit).await {
            Some(Renewal::Done(sent)) => return Ok(inner.latest().map(|at| (at, sent))),
            // That attempt may still land, so the next one needs its own number.
            Some(Renewal::Failed(_) | Renewal::Lost(_)) => request = after(request.number),
            None => {}
        }
        let limit = self.deadline.write_limit(inner.ttl);
        let start = if self.min_hold.is_zero() {
            None
        } else {
            Some(inner.min_hold_start(limit).await?)
        };
        let renewed = inner.run(limit, RetryPolicy::urgent(), |state, now| {
            let mut step = state.renew(&request.claim, request.number, now);
            if let Step::Write(next, _) = &mut step {
                next.acquired = start.or(next.acquired);
            }
            step
        });
        let Completed { at, sent, .. } = match renewed.await {
            // The permission may be missing only for a moment. Otherwise the next claim fails.
            Err(OperationError::Refused { .. }) if self.deadline.until.is_none() => {
                sleep(RETRY).await;
                return Ok(None);
            }
            renewed => renewed?,
        };
        // Another heartbeat is a forged one, of unknown age.
        let is_forged = at.state.holds(&request.claim) && !at.state.shows(&request);
        Ok((!is_forged).then_some((at, sent)))
    }

    /// Waits until the state of the lock changes or a repair is due, or writes a due repair.
    async fn wait(&self, mut claim: PendingClaim<R>) -> Waited<R> {
        let (inner, known) = (self.inner, claim.at.version.token());
        let updates = claim.updates.get_or_insert_with(|| {
            let mut updates = inner.subscribe();
            // The watch may have reported the grant before the reply to the claim arrived.
            if inner.latest_is(|at| at.version.token() > known) {
                updates.mark_changed();
            }
            updates
        });
        let until_repair = match self.next_repair(&claim.at.state, &claim.guard.claim).await {
            Some((Duration::ZERO, repair)) => {
                if let Some(done) = self.repair(&repair, &claim.guard.claim).await {
                    if done.outcome {
                        claim.since = done.sent;
                    }
                    claim.at = done.at;
                    return Continue(claim);
                }
                RETRY
            }
            Some((left, _)) => left,
            None => inner.ttl,
        };
        let notified = tokio::select! {
            biased;
            notified = updates.changed() => notified.is_ok(),
            () = self.deadline.over() => return Break(claim),
            () = sleep_until(claim.read_at) => false,
            () = sleep(until_repair) => return Continue(claim),
        };
        if notified && let Some(latest) = inner.latest() {
            let token = latest.version.token();
            claim.read_at = claim.read_at.min(Instant::now() + poll_interval(inner.ttl));
            if token > known && latest.state.has(claim.guard.id()) == claim.queued {
                if (latest.state).replaces_read(&claim.at.state, claim.guard.id()) {
                    claim.read_at = Instant::now() + inner.until_far_read(&latest.state);
                }
                // A watch may be late, so it does not move the time from which the grant counts.
                claim.at = latest;
                return Continue(claim);
            }
            // The lock concerns others again. All waiters learn that at once, and need not read.
            if token == known && inner.register.is_selective() {
                return Continue(claim);
            }
        }
        self.read(claim).await
    }

    /// Reads the lock, until that succeeds or the time has passed.
    async fn read(&self, mut claim: PendingClaim<R>) -> Waited<R> {
        let inner = self.inner;
        loop {
            let sent = inner.session.clock.now();
            match inner
                .read(self.deadline.left_or(inner.ttl).min(inner.ttl))
                .await
            {
                Ok(at) => {
                    if at.state.position(claim.guard.id()).is_some() {
                        claim.since = sent;
                    }
                    claim.read_at = Instant::now() + poll_interval(inner.ttl);
                    claim.at = at;
                    return Continue(claim);
                }
                Err(_) if self.deadline.is_over() => return Break(claim),
                // Neither an outage nor a temporarily missing permission ends the wait.
                Err(error) => {
                    tracing::debug!(lock = inner.name, "waiting for the lock: {error}");
                    sleep(RETRY).await;
                }
            }
        }
    }

    /// Withdraws a claim whose time has passed.
    async fn give_up(&self, claim: PendingClaim<R>) -> Result<Progress<R>, LockError> {
        let inner = self.inner;
        // A client that does not wait would get such a lock, so a brief wait must get it too.
        let conclude = |error| {
            if inner.latest_is(|at| at.state.is_vacant() || at.state.is_available(self.mode)) {
                return Ok(Progress::LastAttempt(error));
            }
            Err(error)
        };
        if !claim.queued {
            claim.guard.disarm();
            let lock = inner.name.clone();
            return conclude(LockError::Full { lock });
        }
        let state = inner.latest().unwrap_or(claim.at).state;
        let by = match (state.other_permits(self.mode), self.mode) {
            (Some(others), Mode::Permits { of, .. }) => {
                let by = state.held_by();
                format!("{by}, and is in use with {others} permits, not {of}")
            }
            _ => state.held_by(),
        };
        // This usually withdraws the claim before the error is returned. Otherwise the guard does.
        let withdrawn = inner.release(claim.guard.id(), overtime(inner.ttl)).await;
        if withdrawn.is_err() {
            return Err(self.busy(by));
        }
        claim.guard.disarm();
        conclude(self.busy(by))
    }

    fn busy(&self, by: String) -> LockError {
        LockError::Busy {
            lock: self.inner.name.clone(),
            by,
            waited: self.deadline.began.elapsed(),
        }
    }

    /// Repairs the lock for a client that does not wait, since it may be the only live one. Returns
    /// whether another attempt is worthwhile.
    async fn unblock(&self, state: &LockState, claim: &Claim) -> bool {
        match self.next_repair(state, claim).await {
            Some((Duration::ZERO, repair)) => self.repair(&repair, claim).await.is_some(),
            // Nobody holds it, and it takes only a moment to learn whether a waiter is alive.
            Some((left, _)) if state.is_vacant() => {
                sleep(left).await;
                true
            }
            _ => false,
        }
    }

    /// Returns the next repair, and the time until it is due.
    async fn next_repair(&self, state: &LockState, claim: &Claim) -> Option<(Duration, Repair)> {
        let inner = self.inner;
        let limit = self.deadline.write_limit(inner.ttl);
        let by_clock = inner.min_hold_expiry(state, limit).await;
        let now = inner.session.clock.now();
        let observed = inner.cache.observer.lock().next_repair(state, claim, now);
        let observed = observed.map(|(due, repair)| (due.saturating_sub(now), repair));
        let repairs = by_clock.into_iter().chain(observed);
        repairs.min_by_key(|(left, _)| *left)
    }

    /// Writes a repair, unless another client was first. The outcome is whether it was written. If
    /// so, the claim was not granted before that write.
    async fn repair(&self, repair: &Repair, claim: &Claim) -> Option<Completed<R, bool>> {
        let retry = match repair {
            Repair::Answer | Repair::Ask(_) => RetryPolicy::default(),
            Repair::Expire(_) | Repair::Announce | Repair::PassOver(_) => RetryPolicy::urgent(),
        };
        let limit = self.deadline.write_limit(self.inner.ttl);
        let done = self.inner.run(limit, retry, |state, now| {
            if state.holds(&claim.id) {
                return Step::Answer(false);
            }
            state.repair(repair, &claim.id, now)
        });
        done.await.ok()
    }
}

impl<R: Register<State = LockState>> Held<R> {
    /// Hands the lock to all current waiters in turn and waits up to `limit` to get it back, for
    /// work that runs in steps under the lock. It takes one write, where a release and a new claim
    /// take two. The returned lock has the token of a new grant.
    ///
    /// # Errors
    /// See [`Held::release`], and [`Lock::acquire`](crate::Lock::acquire) for the wait. In both
    /// cases the lock has been released, or is being released in the background.
    pub async fn pass_on(self, limit: Option<Duration>) -> Result<Self, LockError> {
        let guard = self.into_claim();
        let (inner, mode) = (Arc::clone(&guard.inner), guard.claim.mode);
        let claiming = Claiming::new(&inner, mode, Deadline::after(limit));
        claiming.replacing(guard).held().await
    }
}
