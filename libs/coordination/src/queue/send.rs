//! Sends messages.

use quorate_crds::{QueueItemSpec, QueueItemState};
use tokio::{sync::oneshot, time::Instant};

use super::{
    Delay, Item, Payload, Queue, QueueError,
    item::SendOutcome,
    name::message_id,
    sequencer::{SequenceNumber, SequenceRequest},
    store::{Store, VersionOf},
};
use crate::{Completed, Register, Stamp, Version, Versioned};

/// The result of a send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sent {
    /// Whether a message with this name existed already. Then nothing was sent, and the other
    /// fields describe that message.
    pub duplicate: bool,
    /// The message's id, which is the name of its QueueItem.
    pub id: String,
    /// Its position in the queue.
    pub sequence: i64,
    /// Its state. A new message is ready.
    pub state: QueueItemState,
    /// A version of the message. Later versions have higher tokens.
    pub token: u64,
    /// The message's Lamport stamp.
    pub lamport: i64,
    /// The message's hybrid logical clock stamp.
    pub hlc: Stamp,
}

impl Sent {
    fn of(id: String, at: &Versioned<Item, impl Version>, duplicate: bool) -> Self {
        Self {
            duplicate,
            id,
            sequence: at.state.spec.sequence,
            state: at.state.state(),
            token: at.version.token(),
            lamport: at.state.spec.lamport,
            hlc: at.state.spec.hlc.parse().unwrap_or_default(),
        }
    }
}

impl<S: Store> Queue<S> {
    /// Sends a message. If a message with the same `name` exists, nothing is sent. Acknowledged
    /// messages count for `spec.keepAcknowledged`. So a sender that does not know whether its send
    /// succeeded can safely repeat it under the same name.
    ///
    /// The limit of the queue's length is soft: concurrent senders may exceed it.
    ///
    /// # Errors
    /// [`QueueError::Full`] if the queue is full, and [`QueueError::DeadLetter`] if a dead letter
    /// has the name; see [`QueueError`] for the rest.
    pub async fn send(
        &self,
        payload: impl Into<Payload>,
        name: Option<&str>,
    ) -> Result<Sent, QueueError> {
        self.send_after(payload, name, Delay::NONE).await
    }

    /// Sends a message like [`Queue::send`], which is not delivered until `delay` has passed since
    /// this call. It counts towards the queue's length meanwhile. A duplicate changes no delay.
    ///
    /// # Errors
    /// [`QueueError::Full`] if the queue is full, and [`QueueError::DeadLetter`] if a dead letter
    /// has the name; see [`QueueError`] for the rest.
    pub async fn send_after(
        &self,
        payload: impl Into<Payload>,
        name: Option<&str>,
        delay: Delay,
    ) -> Result<Sent, QueueError> {
        let payload = payload.into();
        payload.check()?;
        let operation = self.session().random.id();
        let id = message_id(&self.0.name, name.unwrap_or(&operation))?;
        if name.is_some()
            && let Some(at) = self.existing(&id).await?
        {
            if at.state.state() == QueueItemState::Dead {
                return Err(self.dead_letter(id));
            }
            return Ok(Sent::of(id, &at, true));
        }
        let delay = match delay {
            Delay::NONE => None,
            delay => delay.stored(self.store_time().await?),
        };
        let number = self.next_sequence(payload.stored_bytes()).await?;
        let mut spec = QueueItemSpec {
            queue: self.0.name.clone(),
            sequence: number.sequence,
            name: name.map(str::to_owned),
            delay,
            sent_by: self.identity(),
            operation,
            lamport: number.stamps.lamport,
            hlc: number.stamps.hlc.to_string(),
            ..QueueItemSpec::default()
        };
        payload.put_into(&mut spec);
        let new = Item {
            queue_uid: number.queue_uid.clone(),
            spec,
            ..Item::default()
        };
        self.create(id, &new).await
    }

    /// Returns the queue's message with this id. A duplicate must take no number: the queue may be
    /// full, and consumers take a number without a message for a missed event.
    async fn existing(
        &self,
        id: &str,
    ) -> Result<Option<Versioned<Item, VersionOf<S>>>, QueueError> {
        let (store, driver) = (&self.0.informer.store, self.driver());
        let at = driver.read(&store.item(id)).await?;
        let is_ours =
            at.state.exists() && driver.read(store.queue()).await?.state.uid == at.state.queue_uid;
        Ok(is_ours.then_some(at))
    }

    /// Returns the next sequence number, in one write with concurrent requests.
    async fn next_sequence(&self, bytes: i64) -> Result<SequenceNumber, QueueError> {
        let (reply, answer) = oneshot::channel();
        let request = SequenceRequest {
            bytes,
            until: Instant::now() + self.0.limit,
            reply,
        };
        self.0
            .requests
            .send(request)
            .await
            .map_err(|_| QueueError::Ended)?;
        answer.await.map_err(|_| QueueError::Ended)?
    }

    async fn create(&self, id: String, new: &Item) -> Result<Sent, QueueError> {
        let register = self.0.informer.store.item(&id);
        // The name is probably free. If not, the write conflicts.
        let none = Versioned {
            state: Item::default(),
            version: VersionOf::<S>::default(),
        };
        let Completed { outcome, at, .. } = self
            .driver()
            .run(&register, Some(none), |at| at.state.send(new))
            .await?;
        if outcome == SendOutcome::Leftover {
            return Err(QueueError::Leftover {
                message: register.name(),
            });
        }
        self.0.informer.record(&id, &at);
        if outcome == SendOutcome::Dead {
            return Err(self.dead_letter(id));
        }
        Ok(Sent::of(id, &at, outcome == SendOutcome::Duplicate))
    }

    fn dead_letter(&self, id: String) -> QueueError {
        QueueError::DeadLetter {
            queue: self.0.name.clone(),
            id,
        }
    }
}
