//! Queues that deliver each message at least once, until a consumer acknowledges it.
//!
//! ```no_run
//! # async fn example(client: kube::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use quorate_coordination::{KubeNamespace, Queue, Session};
//!
//! let (shop, session) = (KubeNamespace::new(client, "shop"), Session::new("web-0")?);
//! let queue = Queue::on_object(&shop, "mails", session, Duration::from_secs(10))?;
//! queue.send("to: all", Some("order-7-paid")).await?;
//! if let Some(mail) = queue.receive(None, Duration::from_secs(20)).await? {
//!     println!("{:?}, delivery {}", mail.payload(), mail.attempts());
//!     mail.acknowledge().await?;
//! }
//! # Ok(()) }
//! ```
//!
//! **Delivery is at least once**: a message is redelivered if its consumer does not acknowledge it
//! within the visibility timeout, whatever the consumer has done by then. Each delivery has its own
//! receipt, and only the latest receipt can acknowledge the message. A send takes effect once, even
//! if its reply is lost.
//!
//! Messages are delivered in the order of their sequence numbers, which follow the order of sends
//! that do not overlap. Concurrent consumers may finish in any order. To avoid conflicts, consumers
//! in different processes take turns, and leave the first messages to each other.
//!
//! [`Queue::send_after`], [`Delivery::release_after`] and the queue's `spec.backoff` keep a message
//! from consumers for a [`Delay`]. Later messages do not wait for it.
//!
//! Each message is stored in a QueueItem. Its id is the name of that object.

mod admin;
mod attempts;
mod dead_letters;
mod delay;
mod delivery;
mod error;
pub mod gc;
mod informer;
pub mod item;
mod item_cache;
mod kube_store;
mod limits;
mod line;
mod listed_item;
mod name;
mod object;
mod payload;
mod receive;
mod send;
mod sequencer;
mod sim_store;
mod state;
mod store;
mod turn_order;

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

pub use admin::{Length, Peeked};
pub use attempts::Failure;
pub use delay::{Delay, InvalidDelay, LONGEST_DELAY};
pub use delivery::Delivery;
pub use error::QueueError;
pub use item::Item;
pub use kube_store::KubeStore;
pub use limits::{Invalid, LONGEST_VISIBILITY, SHORTEST_VISIBILITY};
pub use object::InvalidQueue;
pub use payload::Payload;
pub use send::Sent;
pub use sim_store::{SimItem, SimQueue, SimStore, Written};
pub use state::{QueueState, SequenceRange};
pub use store::{Event, MessageFilter, Store, VersionOf};

use crate::{
    Clock, Driver, KubeNamespace, Register, RegisterError, RetryPolicy, Session,
    time::clock::LONGEST_LIMIT,
};
use informer::QueueInformer;
use sequencer::{SequenceRequest, Sequencer};

/// The most requests that wait for a sequence number. Further senders wait until there is room.
const WAITING: usize = 1024;
/// The longest time limit of a single call to the API server.
const LONGEST_CALL: Duration = Duration::from_secs(5);

/// A queue. Clones share one cache, and their sends are combined.
pub struct Queue<S: Store>(Arc<Inner<S>>);

impl<S: Store> Clone for Queue<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

struct Inner<S: Store> {
    informer: Arc<QueueInformer<S>>,
    /// The queue's name.
    name: String,
    limit: Duration,
    requests: mpsc::Sender<SequenceRequest>,
}

impl Queue<KubeStore> {
    /// Creates a handle for this DistributedQueue, which must exist. `limit` is the time limit of
    /// an operation, in addition to the wait for a message.
    ///
    /// The handle runs tasks, so this must be called in a tokio runtime.
    ///
    /// # Errors
    /// If a queue cannot have this name.
    pub fn on_object(
        namespace: &KubeNamespace,
        name: &str,
        session: Session,
        limit: Duration,
    ) -> Result<Self, QueueError> {
        let store = KubeStore::new(namespace, name, (limit / 3).min(LONGEST_CALL));
        Self::new(store, name, session, limit)
    }
}

impl<S: Store> Queue<S> {
    /// Creates a handle for the queue `name` in this store. See [`Queue::on_object`].
    ///
    /// # Errors
    /// If a queue cannot have this name.
    pub fn new(
        store: S,
        name: &str,
        session: Session,
        limit: Duration,
    ) -> Result<Self, QueueError> {
        limits::queue_name(name)?;
        let limit = limit.min(LONGEST_LIMIT);
        let (requests, waiting) = mpsc::channel(WAITING);
        let informer = Arc::new(QueueInformer::new(store, session));
        tokio::spawn(Sequencer::new(Arc::clone(&informer), limit, waiting).run());
        Ok(Self(Arc::new(Inner {
            informer,
            name: name.to_owned(),
            limit,
            requests,
        })))
    }

    fn clock(&self) -> &dyn Clock {
        &*self.session().clock
    }

    fn session(&self) -> &Session {
        &self.0.informer.session
    }

    fn driver(&self) -> Driver<'_> {
        self.session().driver(self.0.limit)
    }

    /// Returns the time by the store's clock, at which a delay begins.
    async fn store_time(&self) -> Result<Option<Timestamp>, QueueError> {
        let (store, limit) = (&self.0.informer.store, self.0.limit);
        let (until, mut retry) = (Instant::now() + limit, RetryPolicy::default());
        loop {
            let failure = match Box::pin(store.time()).await {
                Ok(time) => return Ok(time),
                Err(failure) => failure,
            };
            let wait = retry.after_failure(&self.session().random);
            if matches!(failure, RegisterError::Refused(_)) || Instant::now() + wait >= until {
                return Err(QueueError::of_read(failure, store.queue().name(), limit));
            }
            sleep(wait).await;
        }
    }

    /// Returns the participant's name, cut to the length that items have room for.
    fn identity(&self) -> String {
        self.session().identity.chars().take(253).collect()
    }
}
