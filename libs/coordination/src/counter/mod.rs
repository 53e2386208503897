//! Counters: a number that many clients change, with each operation applied exactly once.
//!
//! ```no_run
//! # async fn example(client: kube::Client) -> Result<(), Box<dyn std::error::Error>> {
//! use std::time::Duration;
//! use quorate_coordination::{Counter, KubeNamespace, Session};
//!
//! let (shop, session) = (KubeNamespace::new(client, "shop"), Session::new("web-0")?);
//! let counter = Counter::on_object(&shop, "orders", session, Duration::from_secs(10))?;
//! let order = counter.add(1).await?.after;
//! let ids = counter.ids(100);
//! let id = ids.next().await?;
//! drop(ids);
//! counter.close().await;
//! # Ok(()) }
//! ```
//!
//! Operations are atomic and linearizable. If a reply is lost, the counter first finds out whether
//! the operation was applied, and then returns its result. Only if the time limit passes before
//! that does an error say that the operation may have been done. Concurrent calls of one handle are
//! combined into one write.

mod anonymous;
mod batcher;
mod bucket;
mod ids;
mod key;
mod key_store;
mod limits;
mod object;
mod open;
mod retention;
mod state;
mod turn_timer;

use std::{future::ready, sync::Arc, time::Duration};

use tokio::{
    sync::{mpsc, oneshot, watch},
    time::Instant,
};

use crate::{
    KubeNamespace, KubeRegister, OperationError, Register, Session, Stamp,
    lock::{Invalid, object_name},
    restore::RecordingRegister,
    time::clock::LONGEST_LIMIT,
    time::server_time::server_time,
};
pub use anonymous::FEW_WRITERS;
use batcher::{Batcher, Call};
pub use bucket::{Bucket, KEY_LIFETIME, KeyLookup, Keys};
pub use ids::Ids;
pub use key::{IdempotencyKey, InvalidKey};
pub use key_store::KeyStore;
pub use object::InvalidCounter;
pub use open::CounterOpenError;
pub use state::{
    Batch, CounterRefusal, CounterState, Operation, OperationOutcome, ValueChange, WriteInfo,
};

/// The most calls that wait for the next write. Further callers wait until there is room.
const WAITING: usize = 1024;
/// The longest time limit of a single call to the API server.
const LONGEST_CALL: Duration = Duration::from_secs(5);

/// The result of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CounterReply {
    /// The value before the operation.
    pub before: i64,
    /// The value after the operation.
    pub after: i64,
    /// A version of the counter that contains the operation. Later operations have higher tokens.
    pub token: u64,
    /// The Lamport stamp of this version.
    pub lamport: i64,
    /// The hybrid logical clock stamp of this version.
    pub hlc: Stamp,
}

impl CounterReply {
    fn new(change: ValueChange, token: u64, state: &CounterState) -> Self {
        let ValueChange { before, after } = change;
        Self {
            before,
            after,
            token,
            lamport: state.status.lamport,
            hlc: state.hlc(),
        }
    }
}

/// Reasons why an operation failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CounterError {
    /// A parameter is invalid.
    #[error(transparent)]
    Invalid(#[from] Invalid),
    /// The idempotency key is invalid.
    #[error(transparent)]
    InvalidKey(#[from] InvalidKey),
    /// The counter's value or bounds do not allow the operation.
    #[error("{counter}: {why}")]
    Refused {
        /// Kind, namespace and name.
        counter: String,
        /// The reason.
        why: CounterRefusal,
    },
    /// Too many writers are registered.
    #[error(
        "{counter}: {} writers have written it within the last hour, which is the limit: nothing was changed: try again later, or write from fewer processes",
        quorate_crds::MAX_COUNTER_WRITERS
    )]
    Full {
        /// Kind, namespace and name.
        counter: String,
    },
    /// The writer's entry disappeared during its write.
    #[error(
        "{counter}: the counter was recreated or has removed this writer's entry during the write, so it may have been done: read the counter to find out"
    )]
    Forgotten {
        /// Kind, namespace and name.
        counter: String,
    },
    /// The API server cannot be reached, or rejects the operation.
    #[error(transparent)]
    Operation(#[from] OperationError),
    /// The tokio runtime in which the handle was created has ended.
    #[error(
        "the tokio runtime in which this handle was created has ended, so it may have been done"
    )]
    Ended,
}

impl CounterError {
    fn refused(register: &impl Register, why: CounterRefusal) -> Self {
        Self::Refused {
            counter: register.name(),
            why,
        }
    }

    /// Returns whether the operation may have taken effect, or may still.
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        matches!(
            self,
            Self::Forgotten { .. }
                | Self::Ended
                | Self::Operation(OperationError::Unknown { .. })
                | Self::Refused {
                    why: CounterRefusal::KeyForgotten,
                    ..
                }
        )
    }
}

/// A counter. Clones are the same writer, and their calls are combined.
#[derive(Clone)]
pub struct Counter {
    calls: mpsc::Sender<Call>,
    ended: watch::Receiver<()>,
    limit: Duration,
}

impl Counter {
    /// Creates a handle for this DistributedCounter, which must exist. `limit` is the time limit
    /// for an operation's write, and again for the wait before it.
    ///
    /// The handle writes from a task, so this must be called in a tokio runtime.
    ///
    /// # Errors
    /// If an object cannot have this name.
    pub fn on_object(
        namespace: &KubeNamespace,
        name: &str,
        session: Session,
        limit: Duration,
    ) -> Result<Self, CounterError> {
        object_name(name)?;
        let call = (limit / 3).min(LONGEST_CALL);
        let register = RecordingRegister::<CounterState>::new(namespace, name, call);
        let (client, namespace) = (namespace.client().clone(), namespace.with_one_throttle());
        let time = move || {
            let client = client.clone();
            async move { server_time(&client, call).await }
        };
        let bucket = move |name: &str| KubeRegister::<Bucket>::new(&namespace, name, call);
        let keys = KeyStore::new(time).with_buckets(name, bucket);
        Ok(Self::with_keys(register, keys, session, limit))
    }

    /// Creates a handle for the counter in this register. See [`Counter::on_object`].
    ///
    /// The register itself keeps up to 1,024 idempotency keys, which age by the session's wall
    /// clock. If writers on several machines use keys, create them by [`Counter::with_keys`].
    pub fn new<R: Register<State = CounterState>>(
        register: R,
        session: Session,
        limit: Duration,
    ) -> Self {
        let clock = Arc::clone(&session.clock);
        let keys = KeyStore::new(move || ready(Ok(clock.wall())));
        Self::with_keys(register, keys, session, limit)
    }

    /// Creates a handle for the counter in this register, with this store of idempotency keys.
    pub fn with_keys<R: Register<State = CounterState>, B: Register<State = Bucket>>(
        register: R,
        keys: KeyStore<B>,
        session: Session,
        limit: Duration,
    ) -> Self {
        let limit = limit.min(LONGEST_LIMIT);
        let ((calls, waiting), (running, ended)) = (mpsc::channel(WAITING), watch::channel(()));
        let batcher = Batcher::new((register, keys), session, limit, waiting);
        tokio::spawn(async move {
            batcher.run().await;
            drop(running);
        });
        Self {
            calls,
            ended,
            limit,
        }
    }

    /// Waits until all clones are dropped, and this writer has removed its entry from the counter.
    /// Call it before the process ends: a counter has room for 512 writers, and keeps the entry of
    /// a lost one for an hour. Without an API server, the removal takes the handle's time limit.
    pub async fn close(self) {
        let Self {
            calls, mut ended, ..
        } = self;
        drop(calls);
        // Nothing is ever sent, so this ends with the task.
        let _ = ended.changed().await;
    }

    /// Adds `delta`, which may be negative.
    ///
    /// # Errors
    /// See [`CounterError`].
    pub async fn add(&self, delta: i64) -> Result<CounterReply, CounterError> {
        self.perform(Operation::Add(delta), None).await
    }

    /// Sets the value to `new` if it is `expected`.
    ///
    /// # Errors
    /// [`CounterRefusal::Mismatch`] with the actual value if it differs; see [`CounterError`] for
    /// the rest.
    pub async fn compare_and_set(
        &self,
        expected: i64,
        new: i64,
    ) -> Result<CounterReply, CounterError> {
        self.perform(Operation::CompareAndSet { expected, new }, None)
            .await
    }

    /// Returns the latest value by a quorum read.
    ///
    /// # Errors
    /// See [`CounterError`].
    pub async fn get(&self) -> Result<CounterReply, CounterError> {
        self.perform(Operation::Get, None).await
    }

    /// Performs an operation, with an idempotency key if there is one. A repeated operation with
    /// the same key, from any process, is not applied again and returns the first result. Results
    /// are kept for at least [`KEY_LIFETIME`].
    ///
    /// If the future is dropped, the operation may still be applied. Repeat it only with a key.
    ///
    /// # Errors
    /// See [`CounterError`].
    pub async fn perform(
        &self,
        operation: Operation,
        key: Option<IdempotencyKey>,
    ) -> Result<CounterReply, CounterError> {
        // A repeated read returns the current value, not the first result.
        let key = key.filter(|_| operation != Operation::Get);
        let (reply, answer) = oneshot::channel();
        let call = Call {
            operation,
            key,
            until: Instant::now() + self.limit,
            reply,
        };
        self.calls
            .send(call)
            .await
            .map_err(|_| CounterError::Ended)?;
        answer.await.map_err(|_| CounterError::Ended)?
    }

    /// Returns a source of unique ids that reserves `block` ids in each write.
    #[must_use]
    pub fn ids(&self, block: u32) -> Ids {
        Ids::new(self.clone(), block)
    }
}
