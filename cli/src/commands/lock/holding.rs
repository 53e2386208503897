//! What `lock run` needs of a held lock, whichever algorithm has granted it.

use std::time::Duration;

use quorate_coordination::{
    Held, LockError, LockState, Register,
    redlock::{MemberState, RedHeld},
};

/// A held lock. [`Held`] describes its methods.
pub trait Holding {
    fn token(&self) -> u64;
    fn claim(&self) -> &str;
    fn slots(&self) -> &[u32];
    fn valid_for(&self) -> Duration;
    async fn lost(&self) -> String;
    /// Returns whether the lock was still held, or why that is unknown.
    async fn release(self) -> Result<bool, String>;
}

impl<R: Register<State = LockState>> Holding for Held<R> {
    fn token(&self) -> u64 {
        self.token()
    }

    fn claim(&self) -> &str {
        self.claim()
    }

    fn slots(&self) -> &[u32] {
        self.slots()
    }

    fn valid_for(&self) -> Duration {
        self.valid_for()
    }

    async fn lost(&self) -> String {
        self.lost().await
    }

    async fn release(self) -> Result<bool, String> {
        match self.release().await {
            Ok(()) => Ok(true),
            Err(LockError::NoSuchClaim { .. }) => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl<R: Register<State = MemberState>> Holding for RedHeld<R> {
    fn token(&self) -> u64 {
        self.token()
    }

    fn claim(&self) -> &str {
        self.claim()
    }

    fn slots(&self) -> &[u32] {
        &[]
    }

    fn valid_for(&self) -> Duration {
        self.valid_for()
    }

    async fn lost(&self) -> String {
        self.lost().await
    }

    async fn release(self) -> Result<bool, String> {
        // Silent members cannot be told from ones that have revoked the lock.
        let released = self.release().await;
        released
            .map(|()| true)
            .map_err(|_| "no majority of its clusters has confirmed it".to_owned())
    }
}
