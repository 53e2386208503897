//! Reads and writes the buckets of a counter's idempotency keys, and reads the clock that ages
//! them.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::{
    FutureExt, StreamExt,
    future::BoxFuture,
    stream::{self, BoxStream},
};
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::time::sleep;

use super::{
    bucket::{Bucket, KeyLookup, Keys, digits},
    key::IdempotencyKey,
    state::CounterState,
};
use crate::{Clock, Driver, KubeRegister, OperationError, Register, RegisterError, Versioned};

/// The most calls for buckets at a time.
const AT_A_TIME: usize = 16;
/// The most keys of one move, for which the callers of the handle wait.
const MAX_MOVE: usize = 256;
/// How long the local monotonic clock continues a time that was read.
const TIME_REUSED: Duration = Duration::from_secs(60);

type ReadTime = dyn Fn() -> BoxFuture<'static, Result<Timestamp, RegisterError>> + Send + Sync;
type OpenBucket<B> = dyn Fn(&str) -> B + Send + Sync;

/// The clock by which a counter's idempotency keys age, and the buckets that keep them.
pub struct KeyStore<B = KubeRegister<Bucket>> {
    read_time: Box<ReadTime>,
    /// The time last read, and when by the local clock.
    time: Mutex<Option<(Timestamp, Duration)>>,
    /// The counter's name, and its buckets.
    buckets: Option<(String, Box<OpenBucket<B>>)>,
}

impl KeyStore {
    /// Creates a store without buckets: the counter itself keeps up to 1,024 keys. `time` reads a
    /// clock that all writers share.
    pub fn new<F>(time: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<Timestamp, RegisterError>> + Send + 'static,
    {
        Self {
            read_time: Box::new(move || time().boxed()),
            time: Mutex::default(),
            buckets: None,
        }
    }

    /// Adds the buckets of this counter. `open` returns the register with a name.
    pub fn with_buckets<B>(
        self,
        counter: &str,
        open: impl Fn(&str) -> B + Send + Sync + 'static,
    ) -> KeyStore<B> {
        KeyStore {
            read_time: self.read_time,
            time: self.time,
            buckets: Some((counter.to_owned(), Box::new(open))),
        }
    }
}

impl<B: Register<State = Bucket>> KeyStore<B> {
    async fn now(&self, clock: &dyn Clock) -> Result<Timestamp, RegisterError> {
        let known = *self.time.lock();
        let continued = known.and_then(|(time, since)| {
            let passed = clock.now().saturating_sub(since);
            time.checked_add(passed)
                .ok()
                .filter(|_| passed < TIME_REUSED)
        });
        if let Some(now) = continued {
            return Ok(now);
        }
        let now = (self.read_time)().await?;
        *self.time.lock() = Some((now, clock.now()));
        Ok(now)
    }

    async fn read(&self, state: &CounterState, digits: &str) -> Result<Bucket, RegisterError> {
        let Some((_, open)) = &self.buckets else {
            let why = "its idempotency keys are in buckets, which this handle cannot read: create the handle by Counter::on_object";
            return Err(RegisterError::Refused(why.to_owned()));
        };
        Ok(open(&bucket_name(state, digits)).read().await?.state)
    }

    /// Copies keys of the counter to their buckets, and returns those that it need not keep. The
    /// keys of a bucket that fails or is slow stay for the next move.
    pub(super) async fn copy(
        &self,
        state: &CounterState,
        now: Timestamp,
        driver: &Driver<'_>,
    ) -> Keys {
        let Some((counter, open)) = &self.buckets else {
            return Keys::new();
        };
        let mut groups: BTreeMap<String, Keys> = BTreeMap::new();
        for (hash, entry) in state.status.keys.iter().take(MAX_MOVE) {
            let group = groups.entry(bucket_name(state, digits(hash))).or_default();
            group.insert(hash.clone(), entry.clone());
        }
        let copies = stream::iter(groups).map(|(name, keys)| async move {
            let counter = counter.clone();
            let (register, moved) = (open(&name), Bucket { counter, keys });
            let done = driver
                .run(&register, None, |at| at.state.merge(&moved, now))
                .await?;
            Ok::<_, OperationError>(if done.outcome {
                moved.keys
            } else {
                Keys::new()
            })
        });
        // The handle's callers wait meanwhile, and need the rest of their time.
        let copies = copies
            .buffer_unordered(AT_A_TIME)
            .take_until(sleep(driver.limit / 3));
        let copies: Vec<_> = copies.collect().await;
        if let Some(Err(error)) = copies.iter().find(|copy| copy.is_err()) {
            tracing::warn!(counter, "some idempotency keys cannot be moved: {error}");
        }
        copies.into_iter().flatten().flatten().collect()
    }
}

/// A recreated counter has another uid, and so none of the old keys.
fn bucket_name(state: &CounterState, digits: &str) -> String {
    format!("{}.{digits}", state.uid)
}

/// A counter's register whose reads also look up the keys of one batch. So the driver's retries,
/// time limit and errors cover the lookup.
pub(super) struct WithKeys<R, B> {
    pub register: Arc<R>,
    pub store: Arc<KeyStore<B>>,
    pub clock: Arc<dyn Clock>,
    pub keys: Vec<IdempotencyKey>,
    /// The lookup for the state last read.
    pub lookup: Mutex<KeyLookup>,
}

impl<R: Register<State = CounterState>, B: Register<State = Bucket>> WithKeys<R, B> {
    /// Completes the lookup for this state. Returns how many keys were found in buckets.
    pub async fn look_up(&self, state: &CounterState) -> Result<usize, RegisterError> {
        if self.keys.is_empty() {
            return Ok(0);
        }
        let now = self.store.now(&*self.clock).await?;
        let unread = self.lookup.lock().unread(state, &self.keys);
        let reads = stream::iter(unread).map(|digits| async move {
            let bucket = self.store.read(state, &digits).await?;
            self.lookup.lock().buckets.insert(digits, bucket);
            Ok(())
        });
        // All reads end before an error is returned, so that a retry has only the failed ones.
        let reads: Vec<Result<(), RegisterError>> =
            reads.buffer_unordered(AT_A_TIME).collect().await;
        reads.into_iter().collect::<Result<(), _>>()?;
        let mut lookup = self.lookup.lock();
        // Entries are stored in whole seconds, and are compared with what was stored.
        lookup.now = now.round(jiff::Unit::Second).unwrap_or(now);
        Ok(self.keys.iter().filter_map(|key| lookup.entry(key)).count())
    }
}

impl<R: Register<State = CounterState>, B: Register<State = Bucket>> Register for WithKeys<R, B> {
    type State = CounterState;
    type Version = R::Version;

    async fn read(&self) -> Result<Versioned<CounterState, R::Version>, RegisterError> {
        let mut before = 0;
        loop {
            let at = self.register.read().await?;
            let found = self.look_up(&at.state).await?;
            // A bucket is newer than `at`, but a reply's token must contain its operation.
            if found <= before {
                return Ok(at);
            }
            before = found;
        }
    }

    async fn compare_and_swap(
        &self,
        base: &R::Version,
        next: &CounterState,
    ) -> Result<R::Version, RegisterError> {
        self.register.compare_and_swap(base, next).await
    }

    /// Reports no states, since they would lack their lookup.
    fn watch(
        &self,
        from: &R::Version,
    ) -> BoxStream<'static, Option<Versioned<CounterState, R::Version>>> {
        self.register.watch(from).map(|_| None).boxed()
    }

    fn retry_after(&self) -> Option<Duration> {
        self.register.retry_after()
    }

    fn name(&self) -> String {
        self.register.name()
    }
}
