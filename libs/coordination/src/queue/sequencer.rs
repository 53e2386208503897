//! The task that assigns sequence numbers to all messages sent by a handle. Requests that arrive
//! during a write go into the next one.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep},
};

use super::{
    error::QueueError,
    informer::QueueInformer,
    state::{QueueState, SequenceRange},
    store::Store,
    turn_order::{TurnCheck, TurnOrder},
};
use crate::{OperationError, Register, Stamped, Stamps, Versioned};

/// The most numbers assigned in one write.
const MAX_BATCH: usize = 1024;

/// The sequence number of a message.
pub(super) struct SequenceNumber {
    pub sequence: i64,
    /// The stamps of the write that assigned the number.
    pub stamps: Stamps,
    pub queue_uid: String,
    _in_flight: InFlight,
}

/// Counts a message that is being sent and is not visible yet.
struct InFlight(Arc<AtomicI64>);

impl Drop for InFlight {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

/// A sender's request for a number.
pub(super) struct SequenceRequest {
    /// The stored size of the message.
    pub bytes: i64,
    pub until: Instant,
    pub reply: oneshot::Sender<Result<SequenceNumber, QueueError>>,
}

/// Assigns sequence numbers.
pub(super) struct Sequencer<S: Store> {
    informer: Arc<QueueInformer<S>>,
    limit: std::time::Duration,
    requests: mpsc::Receiver<SequenceRequest>,
    known: Option<KnownQueue<S>>,
    turn_order: TurnOrder,
    in_flight: Arc<AtomicI64>,
}

type KnownQueue<S> = Versioned<QueueState, <<S as Store>::Queue as Register>::Version>;

impl<S: Store> Sequencer<S> {
    pub fn new(
        informer: Arc<QueueInformer<S>>,
        limit: std::time::Duration,
        requests: mpsc::Receiver<SequenceRequest>,
    ) -> Self {
        Self {
            informer,
            limit,
            requests,
            known: None,
            turn_order: TurnOrder::default(),
            in_flight: Arc::default(),
        }
    }

    /// Runs until the last handle is dropped.
    pub async fn run(mut self) {
        while let Some(first) = self.requests.recv().await {
            // Senders that were just answered often send again at once.
            tokio::task::yield_now().await;
            let mut requests = self.gathered(first);
            if let Err(error) = self.serve(&mut requests).await {
                for request in requests {
                    // The sender may have gone in the meantime.
                    let _ = request.reply.send(Err(error.clone()));
                }
            }
        }
    }

    /// Returns this request and all others that are waiting, and fails those whose time has passed.
    fn gathered(&mut self, first: SequenceRequest) -> Vec<SequenceRequest> {
        let mut requests = vec![first];
        while requests.len() < MAX_BATCH
            && let Ok(request) = self.requests.try_recv()
        {
            requests.push(request);
        }
        // The sender has dropped its future, which cancels the request.
        requests.retain(|request| !request.reply.is_closed());
        let now = Instant::now();
        let (requests, late): (Vec<SequenceRequest>, Vec<SequenceRequest>) = requests
            .into_iter()
            .partition(|request| request.until > now);
        for request in late {
            let why =
                "earlier requests took all of its time, because the API server is slow or does not answer".to_owned();
            let late = OperationError::TimedOut {
                register: self.informer.store.queue().name(),
                limit: self.limit,
                why,
            };
            let _ = request.reply.send(Err(late.into()));
        }
        requests
    }

    /// Assigns a number to each request while the queue has room. The rest of the requests stay in
    /// `requests`.
    async fn serve(&mut self, requests: &mut Vec<SequenceRequest>) -> Result<(), QueueError> {
        let informer = Arc::clone(&self.informer);
        let mut subscription = None;
        while !requests.is_empty() {
            let counted = self.length();
            let sizes: Vec<i64> = requests.iter().map(|request| request.bytes).collect();
            let (state, numbers) = self.take(&sizes, counted).await?;
            for (request, sequence) in requests
                .drain(..usize::try_from(numbers.count).unwrap_or_default())
                .zip(numbers.first..)
            {
                self.in_flight.fetch_add(1, Ordering::SeqCst);
                let in_flight = InFlight(Arc::clone(&self.in_flight));
                let (stamps, queue_uid) = (state.stamps(), state.uid.clone());
                let _ = request.reply.send(Ok(SequenceNumber {
                    sequence,
                    stamps,
                    queue_uid,
                    _in_flight: in_flight,
                }));
            }
            for request in requests.extract_if(.., |request| !state.has_space(request.bytes)) {
                let _ = request.reply.send(Err(QueueError::NoSpace {
                    queue: informer.store.queue().name(),
                    bytes: state.stored_bytes(),
                    max: state.spec.max_bytes,
                }));
            }
            let is_full = numbers.length + numbers.count >= i64::from(state.spec.max_length);
            if is_full && !requests.is_empty() {
                if counted.is_some() {
                    let (queue, max) = (self.informer.store.queue().name(), state.spec.max_length);
                    return Err(QueueError::Full {
                        queue,
                        length: numbers.length,
                        max,
                    });
                }
                // The queue's own state only bounds its length. The informer knows the exact
                // length.
                subscription = Some(informer.subscribe());
                informer.synced(self.limit).await?;
            }
        }
        drop(subscription);
        Ok(())
    }

    /// Returns the number of messages, including those that this handle is sending, if it is known.
    fn length(&self) -> Option<i64> {
        let length = i64::try_from(self.informer.length()?).unwrap_or(i64::MAX);
        Some(length.saturating_add(self.in_flight.load(Ordering::SeqCst)))
    }

    async fn take(
        &mut self,
        sizes: &[i64],
        length: Option<i64>,
    ) -> Result<(QueueState, SequenceRange), QueueError> {
        let (queue, session) = (self.informer.store.queue(), &self.informer.session);
        let driver = session.driver(self.limit);
        let known = if self.turn_order.is_contended() {
            Some(self.wait_turn().await?)
        } else {
            self.known.take()
        };
        let done = driver
            .run(queue, known, |at| {
                session.stamped(&at.state, at.state.allocate(sizes, length))
            })
            .await?;
        let SequenceRange { first, count, .. } = done.outcome;
        if count > 0 {
            self.turn_order
                .record(session.clock.now(), first, first + count - 1);
        }
        self.known = Some(done.at.clone());
        Ok((done.at.state, done.outcome))
    }

    /// Waits for this sender's turn, and returns the queue's state at that time.
    async fn wait_turn(&self) -> Result<KnownQueue<S>, QueueError> {
        let (session, mut check) = (&self.informer.session, TurnCheck::default());
        let mut wait = self.turn_order.wait(session.clock.now());
        loop {
            sleep(wait).await;
            let now = session
                .driver(self.limit)
                .read(self.informer.store.queue())
                .await?;
            match self
                .turn_order
                .remaining_wait(&mut check, now.state.status.sequence)
            {
                Some(remaining) => wait = remaining,
                None => return Ok(now),
            }
        }
    }
}
