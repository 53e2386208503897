//! Renewals of many holders in one write. Hundreds of them would conflict with each other.
//!
//! Each holder posts its renewal to a small mailbox of its own. One holder, the **relay**, copies
//! all of them into the lock. A holder whose renewal does not appear there in time copies them by
//! itself, and so becomes the relay. Only a few **deputies** do that early: if hundreds did, a
//! short stall of the API server would become an overload in which all lose the lock.
//!
//! **Why this is safe.** A renewal counts only once the lock shows it, and from before it was
//! posted. Nobody can post it earlier, since its number is partly random. So observers and
//! client-go need nothing but the lock, and no lost or forged request makes two holders.

use std::{sync::atomic::Ordering, time::Duration};

use futures::{TryFutureExt, future::BoxFuture};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use super::{
    FEW_WAITERS, Inner, Lock, LockState, MAX_HOLDERS, Renewal, expiry::share, held::loss_reason,
    poll_interval,
};
use crate::{Register, RetryPolicy, Step};

/// Up to this many holders write their renewals by themselves.
pub const FEW_HOLDERS: usize = 8;
/// About this many holders are deputies. They are drawn for each renewal, so they do not die
/// together.
const DEPUTIES: u64 = 16;
/// A waiter expects the queue to keep its pace for this many writes of the relay: half a TTL.
const RELAYS_AHEAD: usize = 4;

/// A renewal that a holder wants to have written.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RenewalRequest {
    /// The id of the holder's claim.
    pub claim: String,
    /// The number of the renewal.
    pub number: u64,
}

/// The times of a renewal by mailbox.
#[derive(Clone, Copy)]
struct Times {
    /// The longest wait for a relay, including the post.
    patience: Duration,
    /// The longest wait for a relay after the post.
    after_post: Duration,
    /// The time limit of the whole renewal.
    limit: Duration,
}

/// A mailbox for each slot of a lock whose register has versions of type `V`.
pub trait Mailboxes<V>: Send + Sync {
    /// Replaces the request in a mailbox. `lock` is a recent version of the lock. Returns whether
    /// that succeeded. It may go on trying until it is dropped.
    fn post(&self, lock: &V, slot: u32, request: RenewalRequest) -> BoxFuture<'_, bool>;

    /// Returns the requests of all mailboxes; `None` if they cannot be read. It may go on trying
    /// until it is dropped.
    fn collect(&self) -> BoxFuture<'_, Option<Vec<RenewalRequest>>>;
}

impl<R: Register<State = LockState>> Lock<R> {
    /// Lets many holders combine their renewals by these mailboxes, unless the lock has some
    /// already, as that of [`Lock::on_lease`] does.
    #[must_use]
    pub fn with_mailboxes(self, mailboxes: impl Mailboxes<R::Version> + 'static) -> Self {
        self.0.mailboxes.get_or_init(|| Box::new(mailboxes));
        self
    }
}

impl LockState {
    /// Renews like [`LockState::renew`], together with the requests of other holders, and makes the
    /// writer the relay.
    #[must_use]
    pub fn renew_all(
        &self,
        own: &RenewalRequest,
        others: &[RenewalRequest],
        now: Timestamp,
    ) -> Step<Self, bool> {
        let mut step = self.renew(&own.claim, own.number, now);
        if let Step::Write(next, _) = &mut step {
            for holder in &mut next.holders {
                if let Some(request) = others.iter().find(|one| one.claim == holder.claim.id) {
                    holder.renew(request.number);
                }
            }
            next.relay = Some(own.claim.clone());
            next.notify_all();
        }
        step
    }

    /// Returns whether a waiter that learns of this state after `before` can put off its next read.
    /// A relay's writes reach all waiters more often than they read, and the reads of hundreds
    /// would cost more than all renewals. Near its turn, a waiter reads anyway: its grant counts
    /// from its last read.
    pub(super) fn replaces_read(&self, before: &Self, id: &str) -> bool {
        let positions = before.position(id).zip(self.position(id));
        self.relay.is_some()
            && positions.is_some_and(|(before, now)| {
                now >= FEW_WAITERS + before.saturating_sub(now) * RELAYS_AHEAD
            })
    }

    /// Returns whether the holder has exactly this renewal.
    pub(super) fn shows(&self, request: &RenewalRequest) -> bool {
        let holder = self.holder(&request.claim);
        holder.is_some_and(|holder| holder.renewals == request.number)
    }
}

/// Returns how often the number of deputies must double to reach this larger number, from 1 to 5.
fn doublings(holders: u64) -> u32 {
    (((holders - 1) / DEPUTIES).ilog2() + 1).min(5)
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Returns the mailboxes, if there are enough holders to use them.
    fn mailboxes_in_use(&self) -> Option<&dyn Mailboxes<R::Version>> {
        let holders = self.cache.latest.borrow().as_ref()?.state.holders.len();
        let mailboxes = self.mailboxes.get().filter(|_| holders > FEW_HOLDERS)?;
        Some(&**mailboxes)
    }

    /// Returns whether this claim writes the renewals of the others.
    pub(super) fn is_relay(&self, claim: &str) -> bool {
        self.mailboxes_in_use().is_some()
            && self.latest_is(|at| at.state.relay.as_deref() == Some(claim))
    }

    /// Returns how long a holder waits for the relay, if its renewal has the time `limit`.
    fn patience(&self, limit: Duration) -> Duration {
        let random = &self.session.random;
        let before = |percent: u32| limit.saturating_sub(self.ttl * percent / 100);
        // It lets one holder replace a dead relay before the others try.
        let jitter = random.up_to(self.ttl / 20);
        // Longer than the relay's interval if possible, or new holders would replace a live one.
        let least = before(30).min(self.ttl * 3 / 20).saturating_sub(jitter / 3);
        // A deputy has half of the TTL left for its own write, or 40 % after a late grant. The
        // others wait 5 % longer for each doubling of the holders.
        let later = match self.crowd() {
            Some(holders) if random.bits() % holders >= DEPUTIES => doublings(holders),
            _ => 0,
        };
        before(40 - 5 * later).saturating_sub(jitter).max(least)
    }

    /// Returns the number of holders, if they are more than the deputies.
    fn crowd(&self) -> Option<u64> {
        let holders = self.cache.latest.borrow().as_ref()?.state.holders.len() as u64;
        (holders > DEPUTIES).then_some(holders)
    }

    /// Returns the time between two renewals of a claim. Those that wait for a relay begin earlier.
    pub(super) fn renewal_interval(&self, claim: &str) -> Duration {
        match self.mailboxes_in_use() {
            Some(_) if self.is_relay(claim) => self.ttl / 8,
            Some(_) => self.ttl / 4,
            None => self.ttl / 3,
        }
    }

    /// Returns the time until the next read of a waiter for which this state replaces one. If all
    /// further changes will reach it, the read only guards against a broken watch. It then comes so
    /// late that hundreds of them do not slow down a late relay.
    pub(super) fn until_far_read(&self, state: &LockState) -> Duration {
        let interval = poll_interval(self.ttl);
        if state.notifies_all() && !self.cache.has_moved_on.load(Ordering::Relaxed) {
            return interval * 2 + self.session.random.up_to(interval);
        }
        interval
    }

    /// Renews a claim within `limit`, by the relay or by a write.
    pub(super) async fn renew(&self, request: &RenewalRequest, limit: Duration) -> Renewal {
        let Some(mailboxes) = self.mailboxes_in_use() else {
            return self.write_renewal(request, None, limit).await;
        };
        let times = Times {
            patience: self.patience(limit),
            after_post: limit,
            limit,
        };
        self.renew_together(mailboxes, request, times).await
    }

    /// Renews a late grant together with the other new holders of `state`, if they are many.
    /// Hundreds of readers can be granted in one write, and their own writes would conflict.
    pub(super) async fn renew_late_grant(
        &self,
        state: &LockState,
        request: &RenewalRequest,
        limit: Duration,
    ) -> Option<Renewal> {
        let new = state.holders.iter().filter(|one| one.provisional).count();
        // In a busy semaphore most holders are new, but each grant notifies only one.
        let is_crowd = new > FEW_HOLDERS && (state.relay.is_some() || state.notifies_all());
        let mailboxes = self.mailboxes_in_use().filter(|_| is_crowd)?;
        // Whoever draws the shortest wait becomes the relay, and serves all that have posted.
        let random = &self.session.random;
        let times = Times {
            patience: limit / 3 + random.up_to(limit / 3),
            after_post: match state.relay {
                Some(_) => limit,
                None => random.up_to(share(limit / 2, new, MAX_HOLDERS)),
            },
            limit,
        };
        Some(self.renew_together(mailboxes, request, times).await)
    }

    /// Posts a renewal. If no relay writes it in time, writes it with those of the others.
    async fn renew_together(
        &self,
        mailboxes: &dyn Mailboxes<R::Version>,
        request: &RenewalRequest,
        Times {
            patience,
            after_post,
            limit,
        }: Times,
    ) -> Renewal {
        let clock = &self.session.clock;
        let began = clock.now();
        let left = || (began + limit).saturating_sub(clock.now());
        let by_itself = async {
            // In a crowd, a write without the list is the last resort: it serves one holder, and
            // costs as much as one that serves all. The smaller the crowd, the sooner it comes.
            let spare = self.crowd().map(|holders| {
                let reserve = self.ttl * (35 - 5 * doublings(holders)) / 100;
                left().saturating_sub(reserve.max(self.ttl / 8))
            });
            let time = (self.ttl / 15)
                .min(limit / 2)
                .max(spare.unwrap_or_default());
            let others = timeout(time, mailboxes.collect()).await.ok().flatten();
            match self.write_renewal(request, others.as_deref(), left()).await {
                // The relay may have written it long before this attempt.
                Renewal::Done(_) => Renewal::Done(began),
                failed => failed,
            }
        };
        if self.is_relay(&request.claim) {
            return by_itself.await;
        }
        let mut updates = self.subscribe();
        let shown = updates.wait_for(|at| at.as_ref().is_some_and(|at| at.state.shows(request)));
        let unserved = async {
            let posted = async {
                if self.post(mailboxes, request).await.is_some() {
                    sleep(after_post).await;
                }
            };
            let _ = timeout(patience, posted).await;
            by_itself.await
        };
        tokio::select! {
            biased;
            Ok(()) = shown.map_ok(drop) => Renewal::Done(began),
            renewal = unserved => renewal,
        }
    }

    /// Writes a renewal into the lock. With those of the others, the writer becomes the relay.
    async fn write_renewal(
        &self,
        request: &RenewalRequest,
        others: Option<&[RenewalRequest]>,
        limit: Duration,
    ) -> Renewal {
        let written = self.run(limit, RetryPolicy::urgent(), |state, now| match others {
            Some(others) => state.renew_all(request, others, now),
            None => state.renew(&request.claim, request.number, now),
        });
        match written.await {
            Ok(done) if done.at.state.shows(request) => Renewal::Done(done.sent),
            Ok(done) => Renewal::Lost(loss_reason(&done.at.state)),
            Err(error) => Renewal::Failed(error.to_string()),
        }
    }

    /// Posts a request. Returns `None` if it cannot be posted.
    async fn post(
        &self,
        mailboxes: &dyn Mailboxes<R::Version>,
        request: &RenewalRequest,
    ) -> Option<()> {
        let posted = {
            let latest = self.cache.latest.borrow();
            let at = latest.as_ref()?;
            let slot = *at.state.holder(&request.claim)?.slots.first()?;
            mailboxes.post(&at.version, slot, request.clone())
        };
        posted.await.then_some(())
    }
}
