//! Withdraws a claim that nobody needs any more: its future was dropped, the wait took too long, or
//! the held lock was dropped.

use std::{sync::Arc, time::Duration};

use tokio::time::{Instant, sleep};

use super::{Claim, Inner, LockState};
use crate::{OperationError, Register};

/// The wait after a failed withdrawal. It doubles.
const RETRY: Duration = Duration::from_millis(500);
/// How much longer a withdrawal goes on without replies: an API server's limit for a request.
const LONGEST_OUTAGE: Duration = Duration::from_secs(60);

/// A claim that may be in the register. Dropping the guard withdraws the claim in the background,
/// unless the guard was disarmed.
pub struct ClaimGuard<R: Register<State = LockState>> {
    pub inner: Arc<Inner<R>>,
    pub claim: Box<Claim>,
    /// The secret from which the claim's id derives.
    pub key: String,
    /// Whether its first write is settled. Otherwise the claim may still arrive.
    pub settled: bool,
    armed: bool,
}

impl<R: Register<State = LockState>> ClaimGuard<R> {
    /// Guards a claim from before its first write.
    pub fn new(inner: Arc<Inner<R>>, claim: Claim) -> Self {
        Self {
            inner,
            claim: Box::new(claim),
            key: String::new(),
            settled: false,
            armed: true,
        }
    }

    /// Returns the claim's id.
    pub fn id(&self) -> &str {
        &self.claim.id
    }

    /// Leaves the register as it is. Returns the claim's id.
    pub fn disarm(mut self) -> String {
        self.armed = false;
        std::mem::take(&mut self.claim.id).into()
    }
}

impl<R: Register<State = LockState>> Drop for ClaimGuard<R> {
    fn drop(&mut self) {
        // Without a runtime, the process is ending, and the claim expires.
        let Some(runtime) = tokio::runtime::Handle::try_current()
            .ok()
            .filter(|_| self.armed)
        else {
            return;
        };
        let (inner, settled) = (Arc::clone(&self.inner), self.settled);
        let claim = std::mem::take(&mut self.claim.id);
        inner
            .withdrawals
            .send_modify(|withdrawals| *withdrawals += 1);
        runtime.spawn(async move {
            inner.withdraw(&claim, settled).await;
            inner
                .withdrawals
                .send_modify(|withdrawals| *withdrawals -= 1);
        });
    }
}

impl<R: Register<State = LockState>> Inner<R> {
    /// Withdraws a claim. If its first write is not `settled`, it may still arrive, so this is
    /// repeated until it cannot.
    async fn withdraw(&self, claim: &str, settled: bool) {
        let (mut until, mut wait) = (Instant::now() + self.ttl * 2, RETRY);
        let latest = until + LONGEST_OUTAGE;
        loop {
            match self.release(claim, self.ttl).await {
                Ok(was_there) if was_there || settled => return,
                // A write that was held up arrives when the outage ends.
                Err(OperationError::TimedOut { .. } | OperationError::Unknown { .. }) => {
                    (until, wait) = (latest.min(Instant::now() + self.ttl * 2), RETRY);
                }
                _ => {}
            }
            if Instant::now() >= until {
                return;
            }
            sleep(wait).await;
            wait *= 2;
        }
    }
}
