//! A held RedLock.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{runtime::Handle, time::timeout};

use super::{Holder, Inner, MemberState, RedLockError};
use crate::{
    Register, Session,
    lock::{LeaseRenewer, Renewable, Renewal},
};

/// A claim that members may have granted. Dropping it releases the claim in the background, unless
/// it was released.
pub(super) struct ClaimGuard<R: Register<State = MemberState>> {
    inner: Arc<Inner<R>>,
    claim: String,
    ended: Arc<AtomicBool>,
}

impl<R: Register<State = MemberState>> Drop for ClaimGuard<R> {
    fn drop(&mut self) {
        // Without a runtime, the process is ending, and the claim expires.
        if !self.ended.swap(true, Ordering::SeqCst)
            && let Ok(runtime) = Handle::try_current()
        {
            let (inner, claim) = (Arc::clone(&self.inner), std::mem::take(&mut self.claim));
            runtime.spawn(async move { inner.release(&claim).await });
        }
    }
}

impl<R: Register<State = MemberState>> ClaimGuard<R> {
    /// Guards a claim from before its first request.
    pub fn new(inner: Arc<Inner<R>>, claim: String) -> Self {
        Self {
            inner,
            claim,
            ended: Arc::default(),
        }
    }

    /// Returns the flag that tells pending requests that the claim was released.
    pub fn ended(&self) -> Arc<AtomicBool> {
        Arc::clone(&self.ended)
    }

    /// Releases the claim. Returns how many members held it.
    pub async fn release(self) -> usize {
        self.ended.store(true, Ordering::SeqCst);
        self.inner.release(&self.claim).await
    }
}

/// A held lock on a majority of members. Dropping it releases the lock in the background.
pub struct RedHeld<R: Register<State = MemberState>> {
    renewer: LeaseRenewer,
    guard: ClaimGuard<R>,
    token: u64,
}

impl<R: Register<State = MemberState>> RedHeld<R> {
    /// Holds a claim that a majority granted. The requests were sent at `sent`.
    pub(super) fn new(guard: ClaimGuard<R>, holder: Holder, token: u64, sent: Duration) -> Self {
        let lease = RedLease {
            inner: Arc::clone(&guard.inner),
            ended: guard.ended(),
            holder,
            token,
        };
        Self {
            renewer: LeaseRenewer::start(lease, sent, 0),
            guard,
            token,
        }
    }

    /// Returns the fencing token, which is higher than that of every earlier grant. A resource is
    /// safe from slow holders if it rejects tokens lower than the highest one it has seen.
    ///
    /// If a member's Lease was restored from a backup, that order rests on the clients' wall
    /// clocks.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.token
    }

    /// Returns the claim's id.
    #[must_use]
    pub fn claim(&self) -> &str {
        &self.guard.claim
    }

    /// Returns how long the lock is certainly held without another renewal, if clock rates differ
    /// by no more than allowed. Check it before each step that needs the lock.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.renewer.valid_for()
    }

    /// Waits until the lock is lost or about to be, and returns the reason. The protected work must
    /// stop at once.
    pub async fn lost(&self) -> String {
        self.renewer.lost().await
    }

    /// Releases the lock on all reachable members. On the others it expires.
    ///
    /// # Errors
    /// [`RedLockError::Lost`] if no majority confirms that it still held the lock.
    pub async fn release(self) -> Result<(), RedLockError> {
        let Self { renewer, guard, .. } = self;
        drop(renewer);
        let inner = Arc::clone(&guard.inner);
        if guard.release().await >= inner.majority() {
            Ok(())
        } else {
            Err(RedLockError::Lost {
                lock: inner.name.clone(),
            })
        }
    }
}

/// A held claim, for its renewer.
struct RedLease<R: Register<State = MemberState>> {
    inner: Arc<Inner<R>>,
    ended: Arc<AtomicBool>,
    holder: Holder,
    token: u64,
}

impl<R: Register<State = MemberState>> Renewable for RedLease<R> {
    fn session(&self) -> &Session {
        &self.inner.session
    }

    fn ttl(&self) -> Duration {
        self.inner.ttl
    }

    /// Renews the lock on all members.
    async fn renew(&self, number: u64, limit: Duration) -> Renewal {
        let (inner, token) = (&self.inner, self.token);
        let holder = Holder {
            renewals: number,
            ..self.holder.clone()
        };
        let sent = inner.session.clock.now();
        let round = inner.round(move |member| {
            let (holder, ended) = (holder.clone(), Arc::clone(&self.ended));
            async move { member.renew(&holder, token, &ended).await }
        });
        match timeout(limit, round).await {
            Ok(Ok(())) => Renewal::Done(sent),
            Ok(Err(failure)) if failure.held_by.len() > inner.members.len() - inner.majority() => {
                Renewal::Lost(format!("it is held by {}", failure.held_by.join(", ")))
            }
            Ok(Err(failure)) => Renewal::Failed(failure.other.join("; ")),
            Err(_) => Renewal::Failed("too few members answered".to_owned()),
        }
    }

    /// Lets members rejoin, so that the lock survives the loss of others.
    async fn maintain(&self) {
        // Without a majority, the next renewal reports the loss.
        let _ = self.inner.rejoin_members().await;
    }
}
