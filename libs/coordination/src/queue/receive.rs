//! Receives messages, and extends, acknowledges and releases them.

use std::{future::pending, pin::pin, time::Duration};

use quorate_crds::DistributedQueueSpec;
use tokio::time::{Instant, timeout, timeout_at};

use super::{
    Delay, Delivery, Failure, Queue, QueueError, delay,
    informer::QueueInformer,
    item::{Claim, Claimed, Item, StaleReason},
    item_cache::Pick,
    limits,
    line::{Choice, Claimant, Race},
    name::check_id,
    store::{Store, VersionOf},
};
use crate::{Completed, Register, Step, Version, Versioned, lock::holder_ttl};

/// The longest wait of one call.
const LONGEST_WAIT: Duration = Duration::from_secs(24 * 3600);

/// Why a message is released.
#[derive(Clone, Copy)]
enum Release {
    /// The work has failed, and the queue's back-off applies.
    WithBackoff,
    /// The work has failed, and the consumer has chosen this delay.
    After(Delay),
    /// Too many consumers have ended during the work.
    EndsConsumers,
}

/// Makes a picked item available again when it is dropped.
struct PickGuard<'a, S: Store>(&'a QueueInformer<S>, String);

impl<S: Store> Drop for PickGuard<'_, S> {
    fn drop(&mut self) {
        self.0.finish_pick(&self.1);
    }
}

impl<S: Store> Queue<S> {
    /// Receives the next message, and waits for one up to `wait`. The message is hidden from other
    /// consumers for `visibility`, or for the queue's default timeout. `None` means that no message
    /// was seen in time; one that was just sent elsewhere may exist.
    ///
    /// Dropping the future may leave a message claimed. It is redelivered after its timeout.
    ///
    /// # Errors
    /// See [`QueueError`].
    pub async fn receive(
        &self,
        visibility: Option<Duration>,
        wait: Duration,
    ) -> Result<Option<Delivery<S>>, QueueError> {
        self.receive_until(visibility, wait, pending()).await
    }

    /// Receives like [`Queue::receive`], but stops waiting at `stop`. Unlike dropping the future,
    /// that never leaves a message claimed.
    ///
    /// # Errors
    /// See [`QueueError`].
    pub async fn receive_until(
        &self,
        visibility: Option<Duration>,
        wait: Duration,
        stop: impl Future<Output = ()>,
    ) -> Result<Option<Delivery<S>>, QueueError> {
        let mut stop = pin!(stop);
        let seconds = visibility.map(limits::visibility).transpose()?;
        let (informer, until) = (&self.0.informer, Instant::now() + wait.min(LONGEST_WAIT));
        let _subscription = informer.subscribe();
        tokio::select! {
            biased;
            synced = informer.synced(self.0.limit) => drop(synced?),
            () = &mut stop => return Ok(None),
        }
        let mut caller = informer.caller();
        loop {
            let changed = informer.changed();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if let Some(error) = informer.error().filter(QueueError::is_final) {
                return Err(error);
            }
            match informer.pick(caller) {
                Choice::Claim(item, turn) => {
                    if let Some(delivery) = self.claim(item, seconds, turn).await? {
                        return Ok(Some(delivery));
                    }
                    caller = informer.caller();
                }
                // This may exceed `wait`: a caller is not told of an empty queue while it has
                // items.
                Choice::Yield(end) => {
                    let _ = timeout(end.saturating_sub(self.clock().now()), changed).await;
                }
                Choice::Nothing(_) if Instant::now() >= until && informer.is_partial() => {
                    informer.synced(self.0.limit).await?;
                }
                Choice::Nothing(_) if Instant::now() >= until => {
                    return informer.error().map_or(Ok(None), Err);
                }
                Choice::Nothing(expiry) => {
                    let expiry =
                        expiry.map(|due| Instant::now() + due.saturating_sub(self.clock().now()));
                    let end = expiry.map_or(until, |expiry| expiry.min(until));
                    tokio::select! {
                        biased;
                        () = &mut stop => return Ok(None),
                        _ = timeout_at(end, changed) => {}
                    }
                }
            }
        }
    }

    /// Claims an item. Returns `None` if another consumer was first, or the item was dead-lettered.
    async fn claim(
        &self,
        picked: Pick<VersionOf<S>>,
        seconds: Option<i64>,
        Claimant {
            consumer,
            out_of_turn,
            rival,
        }: Claimant,
    ) -> Result<Option<Delivery<S>>, QueueError> {
        let informer = &self.0.informer;
        let guard = PickGuard(informer, picked.name);
        let spec = informer.queue().map_or_default(|queue| queue.spec);
        let claim = Claim {
            id: self.session().random.id(),
            by: self.identity(),
            consumer,
            out_of_turn,
            visibility_seconds: seconds.unwrap_or_else(|| visibility_of(&spec)),
            max_attempts: spec.max_attempts,
            expired: picked.expired,
        };
        let register = informer.store.item(&guard.1);
        let operation = |at: &Versioned<Item, VersionOf<S>>| {
            // Another consumer has had the item since it was picked, and has delayed it.
            if at.state.delay().is_some() && at.state.progress() != picked.progress {
                return Step::Answer(Claimed::Taken);
            }
            self.session().stamped(&at.state, at.state.claim(&claim))
        };
        let began = self.clock().now();
        let Completed {
            outcome, at, sent, ..
        } = self
            .driver()
            .run(&register, picked.known, operation)
            .await?;
        let race = match outcome {
            Claimed::Acquired | Claimed::DeadLettered => Race::Won,
            Claimed::Taken if rival.is_some() && rival == at.state.status.consumer => {
                Race::LostToRival
            }
            Claimed::Taken => Race::Lost,
        };
        informer.claimed(self.clock().now().saturating_sub(began), race);
        informer.record(&guard.1, &at);
        if outcome != Claimed::Acquired {
            return Ok(None);
        }
        let Versioned {
            state: item,
            version,
        } = at;
        Ok(Some(Delivery {
            queue: self.clone(),
            id: guard.1.clone(),
            receipt: item.status.receipt.clone().unwrap_or_default(),
            token: version.token(),
            until: sent + consumer_ttl(claim.visibility_seconds),
            backoff: backoff_of(&spec, &item),
            item,
        }))
    }

    /// Extends the visibility timeout of a message, identified by its id and its receipt, from any
    /// process. Returns how long the message is certainly hidden from other consumers. The new
    /// timeout replaces the old one, so after an error, count on the shorter of the two.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn extend(
        &self,
        id: &str,
        receipt: &str,
        visibility: Option<Duration>,
    ) -> Result<Duration, QueueError> {
        let mut until = Duration::ZERO;
        self.extend_until((id, receipt), visibility, &mut until)
            .await?;
        Ok(until.saturating_sub(self.clock().now()))
    }

    /// Keeps `until` true even if the call fails or is dropped.
    pub(super) async fn extend_until(
        &self,
        (id, receipt): (&str, &str),
        visibility: Option<Duration>,
        until: &mut Duration,
    ) -> Result<(), QueueError> {
        let seconds = match visibility {
            Some(visibility) => limits::visibility(visibility)?,
            None => visibility_of(&self.spec().await?),
        };
        // The new timeout may be the shorter one, and may be written without a reply.
        *until = (self.clock().now() + consumer_ttl(seconds)).min(*until);
        // This must start with a read. Otherwise an extension made by another process since the
        // cached state could be mistaken for this one, and the validity would count from too late a
        // time.
        let mut extension = None;
        let done = self.update_claimed((id, receipt), None, |item| {
            let extension = *extension.get_or_insert(item.status.extensions + 1);
            item.extend(receipt, extension, seconds)
        });
        *until = done.await? + consumer_ttl(seconds);
        Ok(())
    }

    /// Acknowledges a message, identified by its id and its receipt, from any process. It can be
    /// repeated safely.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn acknowledge(&self, id: &str, receipt: &str) -> Result<(), QueueError> {
        let known = self.cached_claim(id, receipt);
        self.update_claimed((id, receipt), known, |item| item.acknowledge(receipt))
            .await
            .map(drop)
    }

    /// Releases a message, identified by its id and its receipt, from any process. It is
    /// redelivered after the queue's back-off, or at once if there is none. If it has no attempts
    /// left, it is dead-lettered. The reason is shown to users.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn release(
        &self,
        id: &str,
        receipt: &str,
        why: Option<&str>,
    ) -> Result<(), QueueError> {
        self.release_with((id, receipt), why, Release::WithBackoff)
            .await
    }

    /// Releases a message like [`Queue::release`], but it is not redelivered until `delay` has
    /// passed since this call, whatever the queue's back-off is.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn release_after(
        &self,
        (id, receipt): (&str, &str),
        why: Option<&str>,
        delay: Delay,
    ) -> Result<(), QueueError> {
        self.release_with((id, receipt), why, Release::After(delay))
            .await
    }

    /// Gives a message back, because its consumer is ending and not because the work has failed. It
    /// is redelivered at once, and this delivery does not count as an attempt. That holds three
    /// times for each message. After that, this call [releases](Queue::release) it, because the
    /// message itself may be what ends its consumers.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn give_back(&self, id: &str, receipt: &str) -> Result<(), QueueError> {
        self.give_back_by((id, receipt), |item| item.give_back_begun(receipt))
            .await
    }

    /// Gives back a message that no handler has seen, which never costs it an attempt.
    pub(super) async fn give_back_unseen(&self, id: &str, receipt: &str) -> Result<(), QueueError> {
        let operation = |item: &Item| match item.give_back(receipt) {
            Step::Answer(outcome) => Step::Answer(Some(outcome)),
            Step::Write(next, outcome) => Step::Write(next, Some(outcome)),
        };
        self.give_back_by((id, receipt), operation).await
    }

    /// Releases the message if the operation has no outcome.
    async fn give_back_by(
        &self,
        (id, receipt): (&str, &str),
        operation: impl FnMut(&Item) -> Step<Item, Option<Result<(), StaleReason>>>,
    ) -> Result<(), QueueError> {
        let known = self.cached_claim(id, receipt);
        let done = self.run_on_item(id, known, operation).await?;
        let is_settled = done.at.state.status.receipt.as_deref() != Some(receipt);
        match done.outcome {
            Some(Err(now)) if !(done.had_unknown_write && is_settled) => {
                Err(self.stale((id, receipt), now))
            }
            None => {
                let why = format!(
                    "its consumers have ended during the work more than {} times",
                    super::item::FREE_GIVE_BACKS
                );
                self.release_with((id, receipt), Some(&why), Release::EndsConsumers)
                    .await
            }
            _ => Ok(()),
        }
    }

    async fn release_with(
        &self,
        (id, receipt): (&str, &str),
        why: Option<&str>,
        release: Release,
    ) -> Result<(), QueueError> {
        let spec = self.spec().await?;
        let chosen = match release {
            Release::After(delay) => Some(delay),
            Release::WithBackoff | Release::EndsConsumers => None,
        };
        let server = match (chosen, delay::backoff(&spec)) {
            (Some(Delay::NONE), _) | (None, None) => None,
            _ => self.store_time().await?,
        };
        let known = self.cached_claim(id, receipt);
        let release = |item: &Item| {
            let delay = chosen.or_else(|| backoff_of(&spec, item));
            let delay = delay.unwrap_or(Delay::NONE);
            let failure = match release {
                Release::WithBackoff | Release::After(_) => delay.as_failure(),
                Release::EndsConsumers => Failure::CutOff,
            };
            let mut step = item.release(receipt, spec.max_attempts, failure, why);
            if let Step::Write(next, _) = &mut step
                && next.is_ready()
            {
                next.status.delay = delay.stored(server);
            }
            step
        };
        let done = self.run_on_item(id, known, release).await?;
        // After a write without a reply, the message was released or has expired. Both are a
        // success, unless the message was acknowledged with this receipt.
        if done.had_unknown_write && done.at.state.status.receipt.as_deref() != Some(receipt) {
            return Ok(());
        }
        done.outcome.map_err(|now| self.stale((id, receipt), now))
    }

    /// Returns the cached state of this claim, which saves a read.
    fn cached_claim(&self, id: &str, receipt: &str) -> Option<Versioned<Item, VersionOf<S>>> {
        self.0
            .informer
            .item(id)
            .filter(|at| at.state.status.receipt.as_deref() == Some(receipt))
    }

    /// Runs an operation on a claimed message. Returns when its write was sent.
    async fn update_claimed(
        &self,
        (id, receipt): (&str, &str),
        known: Option<Versioned<Item, VersionOf<S>>>,
        operation: impl FnMut(&Item) -> Step<Item, Result<(), StaleReason>>,
    ) -> Result<Duration, QueueError> {
        let done = self.run_on_item(id, known, operation).await?;
        done.outcome.map_err(|now| self.stale((id, receipt), now))?;
        Ok(done.sent)
    }

    async fn run_on_item<O>(
        &self,
        id: &str,
        known: Option<Versioned<Item, VersionOf<S>>>,
        mut operation: impl FnMut(&Item) -> Step<Item, O>,
    ) -> Result<Completed<S::Item, O>, QueueError> {
        check_id(&self.0.name, id)?;
        let informer = &self.0.informer;
        let register = informer.store.item(id);
        let operation = |at: &Versioned<Item, VersionOf<S>>| {
            self.session().stamped(&at.state, operation(&at.state))
        };
        let done = self.driver().run(&register, known, operation).await?;
        informer.record(id, &done.at);
        Ok(done)
    }

    fn stale(&self, (id, receipt): (&str, &str), now: StaleReason) -> QueueError {
        QueueError::Stale {
            message: self.0.informer.store.item(id).name(),
            receipt: receipt.to_owned(),
            now,
        }
    }

    /// Returns the queue's settings.
    async fn spec(&self) -> Result<DistributedQueueSpec, QueueError> {
        match self.0.informer.queue() {
            Some(queue) => Ok(queue.spec),
            None => Ok(self
                .driver()
                .read(self.0.informer.store.queue())
                .await?
                .state
                .spec),
        }
    }
}

/// Returns the queue's default visibility timeout, limited to the valid range.
fn visibility_of(spec: &DistributedQueueSpec) -> i64 {
    let time = Duration::from(spec.visibility_timeout);
    limits::visibility(time.clamp(limits::SHORTEST_VISIBILITY, limits::LONGEST_VISIBILITY))
        .unwrap_or(1)
}

/// Returns the queue's delay after a release of the item's current attempt.
fn backoff_of(spec: &DistributedQueueSpec, item: &Item) -> Option<Delay> {
    Some(Delay::of_backoff(
        delay::backoff(spec)?,
        item.counted_attempts(),
    ))
}

/// Returns how long a consumer may consider a message hidden from others.
fn consumer_ttl(seconds: i64) -> Duration {
    holder_ttl(Duration::from_secs(seconds.max(0).unsigned_abs()))
}
