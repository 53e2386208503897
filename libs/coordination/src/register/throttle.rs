//! Keeps the calls of one handle from an API server that has asked to wait (`Retry-After`).
//!
//! A failed call waits by itself, but only within its time limit, which is short for a short lock.

use std::time::Duration;

use futures::TryFutureExt;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::{RegisterError, register::kube_register::timed_call};

/// The longest wait that is honoured. API servers ask for 32 s at most.
const LONGEST_WAIT: Duration = Duration::from_secs(60);

/// Why a call was not sent.
pub const OVERLOADED: &str = "the API server is overloaded, and has asked to wait";

/// The time before which no call is sent.
#[derive(Default)]
pub struct Throttle(Mutex<Option<Instant>>);

impl Throttle {
    /// Waits for up to `limit` until a call may be sent, and then sends it with this time limit.
    pub async fn call<T>(
        &self,
        limit: Duration,
        verb: &str,
        call: impl Future<Output = kube::Result<T>>,
    ) -> Result<T, RegisterError> {
        if let Some(wait) = self.remaining() {
            sleep(wait.min(limit)).await;
            if wait > limit {
                return Err(RegisterError::Unknown(OVERLOADED.to_owned()));
            }
        }
        let call = call.inspect_err(|error| self.record(error));
        timed_call(limit, verb, call).await
    }

    /// Returns the rest of the wait, if there is one.
    pub fn remaining(&self) -> Option<Duration> {
        (*self.0.lock())?.checked_duration_since(Instant::now())
    }

    fn record(&self, error: &kube::Error) {
        if let kube::Error::Api(status) = error
            && let Some(details) = &status.details
            && details.retry_after_seconds > 0
        {
            let wait = Duration::from_secs(details.retry_after_seconds.into());
            *self.0.lock() = Some(Instant::now() + wait.min(LONGEST_WAIT));
        }
    }
}
