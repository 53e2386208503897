//! Work that runs under a lock, and is cancelled when the lock is lost.

use std::{future::poll_fn, pin::pin, task::Poll};

use super::{Held, Lock, LockError, LockState, Mode};
use crate::Register;

impl<R: Register<State = LockState>> Lock<R> {
    /// Waits for the exclusive lock as long as it takes, and runs `work` under it. For another mode
    /// or a time limit, call [`Lock::acquire`] and then [`Held::scope`].
    ///
    /// # Errors
    /// See those two.
    pub async fn scope<F: Future>(
        &self,
        work: impl FnOnce(u64) -> F,
    ) -> Result<F::Output, LockError> {
        self.acquire(Mode::Exclusive, None).await?.scope(work).await
    }
}

impl<R: Register<State = LockState>> Held<R> {
    /// Runs `work` with the fencing token, and releases the lock. If the lock is lost, the future
    /// is dropped at its current `await`. Tasks that it has spawned and requests that it has sent
    /// go on: only the token stops those.
    ///
    /// # Errors
    /// [`LockError::Lost`] if the lock did not last until the end of the work. A release that
    /// cannot reach the API server is no error: it continues in the background.
    pub async fn scope<F: Future>(
        self,
        work: impl FnOnce(u64) -> F,
    ) -> Result<F::Output, LockError> {
        let lock = self.lock_name().to_owned();
        let reason = match self.while_valid(work(self.token())).await {
            Ok(output) => match self.release().await {
                Err(LockError::NoSuchClaim { .. }) => "it was revoked".to_owned(),
                _ => return Ok(output),
            },
            Err(reason) => reason,
        };
        Err(LockError::Lost { lock, reason })
    }

    /// Returns the result of `work`, or the reason why the lock ended first.
    async fn while_valid<F: Future>(&self, work: F) -> Result<F::Output, String> {
        let mut work = pin!(work);
        // Timers stop while the machine sleeps, so the clock is checked around each step.
        let is_valid = || !self.valid_for().is_zero();
        let checked = poll_fn(|context| {
            let step = is_valid().then(|| work.as_mut().poll(context));
            match step.filter(|_| is_valid()) {
                Some(step) => step.map(Ok),
                None => Poll::Ready(Err("it expired".to_owned())),
            }
        });
        tokio::select! {
            biased;
            reason = self.lost() => Err(reason),
            output = checked => output,
        }
    }
}
