//! Renews a held lock in the background, and knows until when the lock is certainly held. A lock on
//! several Leases (RedLock) uses it like one on a single Lease.

use std::{
    future::{Future, pending, ready},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tokio::{
    sync::watch,
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::expiry::holder_ttl;
use crate::{Clock, Session};

/// The wait after a failed renewal.
const RETRY: Duration = Duration::from_millis(250);

/// A lease that its holder has to renew.
pub trait Renewable: Send + Sync + 'static {
    /// Returns the holder's session.
    fn session(&self) -> &Session;

    /// Returns the lease's TTL.
    fn ttl(&self) -> Duration;

    /// Returns the time between two renewals.
    fn interval(&self) -> Duration {
        self.ttl() / 3
    }

    /// Returns the number of the renewal after `last`.
    fn next_number(&self, last: u64) -> u64 {
        last.saturating_add(1)
    }

    /// Writes the renewal with this number within `limit`.
    fn renew(&self, number: u64, limit: Duration) -> impl Future<Output = Renewal> + Send;

    /// Does what else is due after an attempt to renew.
    fn maintain(&self) -> impl Future<Output = ()> + Send {
        ready(())
    }

    /// Returns the reason once something other than a renewal shows that the lease is lost.
    fn watch(&self) -> impl Future<Output = String> + Send {
        pending()
    }
}

/// The result of an attempt to renew a lease.
pub enum Renewal {
    /// The lease is renewed. The write was sent at this time, by the session's clock.
    Done(Duration),
    /// Another attempt may succeed. This one failed for this reason.
    Failed(String),
    /// The lease is lost, for this reason.
    Lost(String),
}

/// A lease and the task that renews it. Dropping this ends the renewals, but not the lease.
pub struct LeaseRenewer {
    clock: Arc<dyn Clock>,
    validity: Arc<Validity>,
    task: JoinHandle<()>,
}

impl Drop for LeaseRenewer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl LeaseRenewer {
    /// Starts to renew a lease that was renewed `renewals` times. Its last write was sent at
    /// `sent`.
    pub fn start(lease: impl Renewable, sent: Duration, renewals: u64) -> Self {
        let ttl = lease.ttl();
        Self::start_with_ttl(lease, sent, ttl, renewals)
    }

    /// Starts like [`LeaseRenewer::start`], for a lease that has this TTL until its next renewal.
    pub fn start_with_ttl(
        lease: impl Renewable,
        sent: Duration,
        ttl: Duration,
        renewals: u64,
    ) -> Self {
        let clock = Arc::clone(&lease.session().clock);
        let validity = Arc::<Validity>::default();
        validity.extend(sent, ttl);
        let task = tokio::spawn(run(lease, Arc::clone(&validity), renewals));
        Self {
            clock,
            validity,
            task,
        }
    }

    /// Returns how long the lease is certainly held without another renewal.
    pub fn valid_for(&self) -> Duration {
        self.validity.remaining(self.clock.now())
    }

    /// Waits until the lease is lost or about to be, and returns the reason.
    pub async fn lost(&self) -> String {
        let mut lost = self.validity.lost.subscribe();
        match lost.wait_for(Option::is_some).await {
            Ok(reason) => reason.clone().unwrap_or_default(),
            Err(_) => "the task that renews it has ended".to_owned(),
        }
    }
}

/// How long a lease is valid, and why it was lost.
#[derive(Default)]
struct Validity {
    /// The end, in nanoseconds of the session's clock.
    until: AtomicU64,
    lost: watch::Sender<Option<String>>,
}

impl Validity {
    /// Extends the validity after a write that was sent at this time.
    fn extend(&self, sent: Duration, ttl: Duration) {
        let until = (sent + holder_ttl(ttl)).as_nanos();
        let nanos = u64::try_from(until).unwrap_or(u64::MAX);
        self.until.fetch_max(nanos, Ordering::AcqRel);
    }

    fn remaining(&self, now: Duration) -> Duration {
        if self.lost.borrow().is_some() {
            return Duration::ZERO;
        }
        Duration::from_nanos(self.until.load(Ordering::Acquire)).saturating_sub(now)
    }
}

async fn run(lease: impl Renewable, validity: Arc<Validity>, renewals: u64) {
    let reason = tokio::select! {
        // No random order, so that a simulation repeats exactly.
        biased;
        reason = renew(&lease, &validity, renewals) => reason,
        reason = lease.watch() => reason,
    };
    validity.lost.send_replace(Some(reason));
}

/// Renews a lease until that fails for good, and returns the reason.
async fn renew(lease: &impl Renewable, validity: &Validity, mut renewals: u64) -> String {
    let (session, ttl) = (lease.session(), lease.ttl());
    // The loss is reported a tenth of the TTL before the validity ends.
    let left = || {
        let remaining = validity.remaining(session.clock.now());
        remaining.saturating_sub(ttl / 10)
    };
    // A renewal is due when an interval of the TTL is used up, for a late or provisional grant
    // maybe at once. The shortest wait spares brief holders that write. The jitter spreads the
    // renewals of holders that started together.
    let interval = || {
        let used = holder_ttl(ttl).saturating_sub(validity.remaining(session.clock.now()));
        let interval = lease
            .interval()
            .saturating_sub(used + session.random.up_to(ttl / 30));
        interval.max(ttl / 30).min(left() / 2)
    };
    let (mut first_error, mut wait) = (None, interval());
    loop {
        sleep(wait.min(left())).await;
        let limit = left();
        if limit.is_zero() {
            let why = first_error
                .unwrap_or_else(|| "this process or its machine was suspended".to_owned());
            return format!("it could not be renewed in time: {why}");
        }
        // Each attempt has its own number. Otherwise the write of a failed attempt could land late,
        // and its heartbeat would count from an unknown time.
        renewals = lease.next_number(renewals);
        match lease.renew(renewals, limit).await {
            Renewal::Done(sent) => {
                validity.extend(sent, ttl);
                (first_error, wait) = (None, interval());
            }
            // The last attempt may be too short to find the cause.
            Renewal::Failed(why) => (first_error, wait) = (first_error.or(Some(why)), RETRY),
            Renewal::Lost(reason) => return reason,
        }
        // This must not delay the report of a loss.
        let _ = timeout(left(), lease.maintain()).await;
    }
}
