//! Reports runs that fail or hang in the status, within ten seconds.

use std::{convert::Infallible, time::Duration};

use parking_lot::Mutex;
use quorate_crds::DistributedConfig;
use quorate_judge::{Key, observed::AccessStatus, status::account};
use tokio::time::{Instant, sleep, sleep_until};

use super::{
    RunError,
    report::{Report, write_status},
};
use crate::{Operator, store::shows_failure};

/// Errors that may pass by themselves are reported after this many runs, or after this time.
const PATIENCE: (u32, Duration) = (5, Duration::from_secs(3));

/// The time without a complete run after which an unfinished one is reported. The time limit of a
/// single call is longer.
const OVERDUE: Duration = Duration::from_secs(8);

/// A run in progress.
pub(super) struct Attempt<'a> {
    operator: &'a Operator,
    config: &'a DistributedConfig,
    pub began: Instant,
    step: Mutex<&'static str>,
}

impl<'a> Attempt<'a> {
    pub fn begin(operator: &'a Operator, config: &'a DistributedConfig) -> Self {
        Self {
            operator,
            config,
            began: Instant::now(),
            step: Mutex::new("reading the config, its sources and its published Secret"),
        }
    }

    /// Names what the run does from now on.
    pub fn step(&self, step: &'static str) {
        *self.step.lock() = step;
    }

    /// Reports the current step if the run takes too long. The run continues.
    pub async fn watchdog(&self) -> Infallible {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        let since = store
            .failures(&key)
            .map_or(self.began, |failures| failures.since);
        sleep_until((since + OVERDUE).max(self.began + PATIENCE.1)).await;
        // The error of an earlier run says more.
        if store
            .config(&key)
            .is_some_and(|newest| !shows_failure(&newest))
        {
            let step = *self.step.lock();
            self.failed(&RunError::Overdue(step), None).await;
        }
        std::future::pending().await
    }

    /// Records an error, and reports it unless it may still pass by itself.
    pub async fn failed(&self, error: &RunError, access: Option<&AccessStatus>) {
        let (store, key) = (&self.operator.store, Key::of(self.config));
        store.run_failed(&key, self.began);
        let persists = store.failures(&key).is_some_and(|failures| {
            failures.count >= PATIENCE.0 || failures.since.elapsed() >= PATIENCE.1
        });
        let conditions = error.conditions(self.config);
        if conditions.reason.is_transient() && !persists {
            return;
        }
        let previous = store.account(&key);
        let known = (self.config, previous.as_deref());
        let told = account::without_verdict(known, &conditions, None, store.clock.now());
        store.keep_account(self.config, &told.account);
        let write = || {
            let report = Report {
                run: None,
                access,
                told: &told,
            };
            Box::pin(write_status(self.operator, self.config, report))
        };
        let mut written = write().await;
        // The next run may be far away, or use up the next permitted write as this one did.
        if let Ok(Some(wait)) = written
            && wait < PATIENCE.1
            && persists
        {
            sleep(wait).await;
            written = write().await;
        }
        // An outage is in the log already.
        if let Err(error) = written
            && !error.cause.is_outage()
        {
            tracing::warn!(config = %key, %error, "a failed run could not be reported in the status");
        }
    }
}
