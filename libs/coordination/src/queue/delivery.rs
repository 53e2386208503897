//! A delivered message.

use std::{fmt, time::Duration};

use crate::Stamp;

use super::{Delay, Queue, QueueError, item::Item, payload::Payload, store::Store};

/// A delivered message. It is hidden from other consumers for the visibility timeout, which can be
/// extended. Dropping it has no effect: the message is redelivered after the timeout.
pub struct Delivery<S: Store> {
    pub(super) queue: Queue<S>,
    pub(super) id: String,
    pub(super) item: Item,
    pub(super) receipt: String,
    pub(super) token: u64,
    pub(super) until: Duration,
    pub(super) backoff: Option<Delay>,
}

impl<S: Store> fmt::Debug for Delivery<S> {
    /// Leaves out the payload, which may be confidential.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            id, receipt, token, ..
        } = self;
        f.debug_struct("Delivery")
            .field("id", id)
            .field("receipt", receipt)
            .field("token", token)
            .finish_non_exhaustive()
    }
}

impl<S: Store> Delivery<S> {
    /// Returns the message's id, which is the name of its QueueItem. With the id and the receipt,
    /// any process can acknowledge the message.
    #[must_use]
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the name it was sent under, if any.
    #[must_use]
    pub fn name(&self) -> Option<&str> {
        self.item.spec.name.as_deref()
    }

    /// Returns its content.
    #[must_use]
    pub fn payload(&self) -> Payload {
        Payload::of(&self.item.spec)
    }

    /// Returns its position in the queue.
    #[must_use]
    pub const fn sequence(&self) -> i64 {
        self.item.spec.sequence
    }

    /// Returns the sender.
    #[must_use]
    pub fn sent_by(&self) -> &str {
        &self.item.spec.sent_by
    }

    /// Returns the number of this attempt since it was sent or redriven, from 1. Deliveries that
    /// were given back do not count, so another consumer may have worked on it before in any case.
    #[must_use]
    pub const fn attempts(&self) -> i64 {
        self.item.status.attempts - self.item.status.attempts_before_redrive
    }

    /// Returns the receipt, which proves that this is the latest delivery.
    #[must_use]
    pub fn receipt(&self) -> &str {
        &self.receipt
    }

    /// Returns the fencing token, which rises with each delivery of this message. A resource can
    /// reject lower tokens.
    #[must_use]
    pub const fn token(&self) -> u64 {
        self.token
    }

    /// Returns the sender's Lamport stamp.
    #[must_use]
    pub const fn lamport(&self) -> i64 {
        self.item.spec.lamport
    }

    /// Returns the sender's hybrid logical clock stamp.
    #[must_use]
    pub fn hlc(&self) -> Stamp {
        self.item.spec.hlc.parse().unwrap_or_default()
    }

    /// Returns how long the message is certainly hidden from other consumers. At zero, another
    /// consumer may have it.
    #[must_use]
    pub fn valid_for(&self) -> Duration {
        self.until.saturating_sub(self.queue.clock().now())
    }

    /// Returns the delay that [`Delivery::release`] would have, if the queue has a back-off.
    #[must_use]
    pub const fn backoff(&self) -> Option<Delay> {
        self.backoff
    }

    /// Extends the visibility timeout to this long from now, or to the queue's default.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn extend(&mut self, visibility: Option<Duration>) -> Result<(), QueueError> {
        self.queue
            .extend_until((&self.id, &self.receipt), visibility, &mut self.until)
            .await
    }

    /// Acknowledges the message, so that it is not redelivered. It can be repeated safely after an
    /// error.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn acknowledge(&self) -> Result<(), QueueError> {
        self.queue.acknowledge(&self.id, &self.receipt).await
    }

    /// Releases the message: it is redelivered after the queue's back-off, or at once if there is
    /// none. If it has no attempts left, it is dead-lettered. The reason is shown to users.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn release(self, why: Option<&str>) -> Result<(), QueueError> {
        self.queue.release(&self.id, &self.receipt, why).await
    }

    /// Gives the message back without spending an attempt: see [`Queue::give_back`].
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn give_back(self) -> Result<(), QueueError> {
        self.queue.give_back(&self.id, &self.receipt).await
    }

    /// Gives the message back before any work on it has begun. Unlike [`Delivery::give_back`], this
    /// never spends an attempt.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn give_back_unseen(self) -> Result<(), QueueError> {
        self.queue.give_back_unseen(&self.id, &self.receipt).await
    }

    /// Releases the message like [`Delivery::release`], with this delay instead of the back-off.
    ///
    /// # Errors
    /// [`QueueError::Stale`] if the message was redelivered; see [`QueueError`] for the rest.
    pub async fn release_after(self, why: Option<&str>, delay: Delay) -> Result<(), QueueError> {
        (self.queue)
            .release_after((&self.id, &self.receipt), why, delay)
            .await
    }
}
