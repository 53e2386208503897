//! Administration of a queue: peek at messages, count them, and redrive or purge dead letters.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{QueueCounts, QueueItemState};
use tokio::time::{Instant, sleep};

use super::{
    Item, Payload, Queue, QueueError, gc,
    name::check_id,
    store::{MessageFilter, Store, VersionOf},
};
use crate::{Register, RegisterError, RetryPolicy, Versioned};

/// A message as [`Queue::peek`] returns it.
#[derive(Clone, Debug, PartialEq)]
pub struct Peeked {
    /// Its id, which is the name of its QueueItem.
    pub id: String,
    /// The name it was sent under, if any.
    pub name: Option<String>,
    /// Its position in the queue.
    pub sequence: i64,
    /// Its state.
    pub state: QueueItemState,
    /// How often it was delivered since it was sent or redriven.
    pub attempts: i64,
    /// The consumer that has it.
    pub claimed_by: Option<String>,
    /// Why it was released or dead-lettered.
    pub message: Option<String>,
    /// The sender.
    pub sent_by: String,
    /// Its content.
    pub payload: Payload,
}

/// The number of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Length {
    /// Ready for delivery, including delayed ones.
    pub ready: usize,
    /// Delivered and not acknowledged yet.
    pub claimed: usize,
    /// Dead-lettered after too many deliveries.
    pub dead: usize,
}

impl<S: Store> Queue<S> {
    /// Returns the first messages, without claiming any, by a quorum read. A ready one that has a
    /// delay comes with its end by the API server's clock, which may have passed.
    ///
    /// # Errors
    /// See [`QueueError`].
    pub async fn peek(
        &self,
        filter: MessageFilter,
        limit: usize,
    ) -> Result<Vec<(Peeked, Option<Timestamp>)>, QueueError> {
        let first: BTreeMap<(i64, String), Item> = self
            .fold_items(filter, |first: &mut BTreeMap<_, _>, name, at| {
                first.insert((at.state.spec.sequence, name), at.state);
                if first.len() > limit {
                    first.pop_last();
                }
            })
            .await?;
        let peeked = first.into_iter().map(|((sequence, id), item)| {
            let until = item.delay().and_then(|delay| Some(delay.until.as_ref()?.0));
            let Item { spec, status, .. } = item;
            let peeked = Peeked {
                id,
                sequence,
                payload: Payload::of(&spec),
                name: spec.name,
                sent_by: spec.sent_by,
                state: status.state,
                attempts: status.attempts - status.attempts_before_redrive,
                claimed_by: status.claimed_by,
                message: status.message,
            };
            (peeked, until)
        });
        Ok(peeked.collect())
    }

    /// Returns the number of messages, by a quorum read.
    ///
    /// # Errors
    /// See [`QueueError`].
    pub async fn length(&self) -> Result<Length, QueueError> {
        let mut length = self
            .fold_items(MessageFilter::Live, |length: &mut Length, _, at| {
                let of_state = if at.state.is_ready() {
                    &mut length.ready
                } else {
                    &mut length.claimed
                };
                *of_state += 1;
            })
            .await?;
        length.dead = self
            .fold_items(MessageFilter::Dead, |dead: &mut usize, _, _| *dead += 1)
            .await?;
        Ok(length)
    }

    /// Makes dead letters ready again, with all their attempts: all of them, or only `id`.
    /// Returns how many.
    ///
    /// # Errors
    /// [`QueueError::NotDead`] if `id` is not dead; see [`QueueError`] for the rest.
    pub async fn redrive(&self, id: Option<&str>) -> Result<usize, QueueError> {
        let mut redriven = 0;
        for (name, known) in self.dead(id).await? {
            let register = self.0.informer.store.item(&name);
            let done = self
                .driver()
                .run(&register, Some(known), |at| {
                    self.session().stamped(&at.state, at.state.redrive())
                })
                .await?;
            // It also counts if it is not dead any more: another client was first, or the reply to
            // this write was lost.
            redriven += 1;
            self.0.informer.record(&name, &done.at);
        }
        Ok(redriven)
    }

    /// Deletes dead letters: all of them, or only `id`. Returns how many. It needs permission to
    /// delete QueueItems. After all of them, it counts the queue's space anew, as the operator
    /// does.
    ///
    /// # Errors
    /// [`QueueError::NotDead`] if `id` is not dead; see [`QueueError`] for the rest.
    pub async fn purge_dead(&self, id: Option<&str>) -> Result<usize, QueueError> {
        let mut purged = 0;
        for (name, at) in self.dead(id).await? {
            purged += usize::from(self.delete(&name, &at.version).await?);
        }
        if id.is_none()
            && let Err(error) = self.recount().await
        {
            tracing::warn!("the freed space is not counted until the operator does so: {error}");
        }
        Ok(purged)
    }

    async fn recount(&self) -> Result<(), QueueError> {
        let queue = self.0.informer.store.queue();
        // What is sent during the list may count twice, which is safe.
        let before = self.driver().read(queue).await?.state;
        let counted = self.fold_items(MessageFilter::All, |counts, _, at| {
            gc::count(
                counts,
                at.state.state(),
                Payload::of(&at.state.spec).stored_bytes(),
            );
        });
        let counts = QueueCounts {
            sequence: before.status.sequence,
            sent_bytes: before.status.sent_bytes,
            ..counted.await?
        };
        self.driver()
            .run(queue, None, |at| at.state.with_counts(&before.uid, counts))
            .await?;
        Ok(())
    }

    /// Deletes an item unless its version has changed.
    async fn delete(&self, name: &str, version: &VersionOf<S>) -> Result<bool, QueueError> {
        let (until, mut retry) = (Instant::now() + self.0.limit, RetryPolicy::default());
        loop {
            let failure = match self.0.informer.store.remove(name, version).await {
                Ok(()) => return Ok(true),
                Err(RegisterError::Conflict) => return Ok(false),
                Err(failure) => failure,
            };
            let wait = retry.after_failure(&self.session().random);
            if matches!(failure, RegisterError::Refused(_)) || Instant::now() + wait >= until {
                let register = self.0.informer.store.item(name).name();
                return Err(QueueError::of_write(failure, register, self.0.limit));
            }
            sleep(wait).await;
        }
    }

    /// Returns the dead letters: all of them, or only `id`.
    async fn dead(
        &self,
        id: Option<&str>,
    ) -> Result<Vec<(String, Versioned<Item, VersionOf<S>>)>, QueueError> {
        let Some(id) = id else {
            return self
                .fold_items(
                    MessageFilter::Dead,
                    |dead: &mut Vec<_>, name, mut at: Versioned<Item, _>| {
                        (at.state.spec.payload, at.state.spec.binary_payload) = (None, None);
                        dead.push((name, at));
                    },
                )
                .await;
        };
        check_id(&self.0.name, id)?;
        let register = self.0.informer.store.item(id);
        let at = self.driver().read(&register).await?;
        let now = match at.state.state() {
            _ if !at.state.exists() => "it does not exist",
            QueueItemState::Dead => return Ok(vec![(id.to_owned(), at)]),
            QueueItemState::Ready => "it is ready for delivery",
            QueueItemState::Claimed => "a consumer is working on it",
            QueueItemState::Acknowledged => "it was acknowledged",
        };
        Err(QueueError::NotDead {
            message: register.name(),
            now,
        })
    }

    /// Folds all items of this queue, as of one moment, into a value.
    async fn fold_items<T: Default + Send>(
        &self,
        filter: MessageFilter,
        add: impl Fn(&mut T, String, Versioned<Item, VersionOf<S>>) + Send + Sync,
    ) -> Result<T, QueueError> {
        let queue = self
            .driver()
            .read(self.0.informer.store.queue())
            .await?
            .state;
        let (until, mut retry) = (Instant::now() + self.0.limit, RetryPolicy::default());
        loop {
            let mut all = T::default();
            let mut each = |name, at: Versioned<Item, _>| {
                if at.state.queue_uid == queue.uid {
                    add(&mut all, name, at);
                }
            };
            let Err(failure) = self.0.informer.store.list(filter, &mut each).await else {
                return Ok(all);
            };
            let wait = retry.after_failure(&self.session().random);
            if matches!(failure, RegisterError::Refused(_)) || Instant::now() + wait >= until {
                return Err(QueueError::of_read(
                    failure,
                    self.0.informer.store.queue().name(),
                    self.0.limit,
                ));
            }
            sleep(wait).await;
        }
    }
}
