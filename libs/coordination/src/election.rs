//! Leader election: one of several candidates leads, and each leader has a term.
//!
//! An election is an exclusive lock, and the **term** is its fencing token. The term rises with
//! every leader, so a resource can reject writes of a former leader. The Lease is compatible with
//! client-go's leader election: candidates of both kinds elect one leader among them.

use std::time::Duration;

use crate::{
    Held, KubeNamespace, KubeRegister, Lock, LockError, LockState, Mode, Register, Session,
    lock::lease_register,
};

/// A candidate. Clones are the same candidate.
pub struct Election<R: Register<State = LockState>>(Lock<R>);

impl<R: Register<State = LockState>> Clone for Election<R> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl Election<KubeRegister<LockState>> {
    /// Creates a candidate for the election on this Lease. See [`Lock::on_lease`] for `ttl`.
    ///
    /// # Errors
    /// If the name is empty, or `ttl` is out of range.
    pub fn on_lease(
        namespace: &KubeNamespace,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Self, LockError> {
        // Watches every change of the Lease: candidates are few, and client-go does not name a
        // successor when it resigns.
        let register = lease_register(namespace, name, &session, ttl)?;
        let lock = Lock::new(register, session, &format!("{namespace}/{name}"), ttl)?;
        Ok(Self(lock.with_clock_of(namespace)))
    }
}

impl<R: Register<State = LockState>> Election<R> {
    /// Creates a candidate for the election on this lock.
    #[must_use]
    pub const fn on(lock: Lock<R>) -> Self {
        Self(lock)
    }

    /// Waits until this candidate leads. Outages do not end the wait.
    ///
    /// # Errors
    /// If the API server rejects access to the Lease, for example because a permission is missing.
    pub async fn campaign(&self) -> Result<Leadership<R>, LockError> {
        Ok(Leadership(self.0.acquire(Mode::Exclusive, None).await?))
    }

    /// Waits until dropped campaigns have left the queue. See [`Lock::drained`].
    pub async fn drained(&self) {
        self.0.drained().await;
    }

    /// Returns the current leader, by a quorum read.
    ///
    /// # Errors
    /// If the API server cannot be reached.
    pub async fn leader(&self) -> Result<Option<String>, LockError> {
        let at = self.0.state().await?;
        Ok(Some(at.state.held_by()).filter(|leader| !leader.is_empty()))
    }
}

/// Leadership, until it is lost or resigned. Dropping it resigns in the background.
pub struct Leadership<R: Register<State = LockState>>(Held<R>);

impl<R: Register<State = LockState>> Leadership<R> {
    /// Returns the term, which is higher than every earlier leader's.
    #[must_use]
    pub const fn term(&self) -> u64 {
        self.0.token()
    }

    /// Returns how long this leader certainly leads without another renewal.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.0.valid_for()
    }

    /// Waits until leadership is lost or about to be, and returns the reason. The leader must stop
    /// its work at once.
    pub async fn lost(&self) -> String {
        self.0.lost().await
    }

    /// Resigns, and hands over to the next candidate in the same write.
    ///
    /// # Errors
    /// See [`Held::release`].
    pub async fn resign(self) -> Result<(), LockError> {
        self.0.release().await
    }
}
