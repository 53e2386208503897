//! The informer of a queue handle: one list and one watch, shared by all its consumers while there
//! are any.
//!
//! It only saves time. Every claim is a compare-and-swap, so a claim based on outdated items fails.
//! A silent watch does not prove that nothing happens. The informer therefore reads the queue
//! regularly, and lists all items again if a number was assigned to an item that the watch never
//! reported.

use std::{collections::HashSet, sync::Arc, time::Duration};

use futures::StreamExt;
use parking_lot::Mutex;
use quorate_client::WATCH_SILENCE;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, MissedTickBehavior, interval_at, sleep, timeout, timeout_at},
};

use super::{
    error::QueueError,
    item::Item,
    item_cache::{ItemCache, Pick},
    line::{Caller, Choice, Line, Race},
    state::QueueState,
    store::{Event, MessageFilter, Store, VersionOf},
};
use crate::{Register, RegisterError, Session, Version, Versioned};

/// The cache is dropped after this time without use, unless a claim is still observed for expiry.
const LINGER: Duration = Duration::from_secs(300);
/// The time between two reads of the queue.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The wait between two watches, and after an error.
const PAUSE: Duration = Duration::from_millis(200);
/// The wait doubles up to this while lists or watches fail at once. Each round lists all messages.
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// The time limit of a read.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Lists and watches the items of a queue.
pub(super) struct QueueInformer<S: Store> {
    pub store: Arc<S>,
    pub session: Session,
    shared: Arc<SharedCache<VersionOf<S>>>,
    watch_task: WatchTask,
}

/// The running watch; `None` if there is none.
type WatchTask = Arc<Mutex<Option<JoinHandle<()>>>>;

/// The cache, and notifications of its changes.
struct SharedCache<V> {
    cache: Mutex<CacheState<V>>,
    changed: Notify,
    /// Requests an immediate retry.
    again: Notify,
}

struct CacheState<V> {
    items: ItemCache<V>,
    line: Line,
    /// The queue as last read.
    queue: Option<QueueState>,
    /// The highest sequence number that a list or the watch has reported.
    highest_sequence: i64,
    /// Whether the cache is complete and up to date.
    synced: bool,
    /// Whether the cache has a part of a list. Lists are ordered by name, so the first message may
    /// still be missing.
    is_partial: bool,
    error: Option<QueueError>,
    users: usize,
    used: Duration,
}

/// Keeps the informer running.
pub(super) struct Subscription<'a, S: Store>(&'a QueueInformer<S>);

impl<S: Store> Drop for Subscription<'_, S> {
    fn drop(&mut self) {
        let now = self.0.session.clock.now();
        let mut cache = self.0.shared.cache.lock();
        cache.users -= 1;
        cache.used = now;
    }
}

impl<S: Store> Drop for QueueInformer<S> {
    fn drop(&mut self) {
        if let Some(watcher) = self.watch_task.lock().take() {
            watcher.abort();
        }
    }
}

impl<S: Store> QueueInformer<S> {
    pub fn new(store: S, session: Session) -> Self {
        let cache = CacheState {
            line: Line::new(&session.random.id()),
            items: ItemCache::new(),
            queue: None,
            highest_sequence: 0,
            synced: false,
            is_partial: false,
            error: None,
            users: 0,
            used: session.clock.now(),
        };
        let shared = Arc::new(SharedCache {
            cache: Mutex::new(cache),
            changed: Notify::new(),
            again: Notify::new(),
        });
        Self {
            store: Arc::new(store),
            session,
            shared,
            watch_task: WatchTask::default(),
        }
    }

    /// Starts the informer, and keeps it running while the returned value exists and for a while
    /// after. It must be called in a tokio runtime.
    pub fn subscribe(&self) -> Subscription<'_, S> {
        // Lock the task before the cache, as everywhere.
        let mut watch_task = self.watch_task.lock();
        {
            let mut cache = self.shared.cache.lock();
            cache.users += 1;
            // An earlier permanent error may be gone, so try again.
            if cache.error.take_if(|error| error.is_final()).is_some() {
                self.shared.again.notify_one();
            }
        }
        if watch_task.as_ref().is_none_or(JoinHandle::is_finished) {
            let watcher = QueueWatcher {
                store: Arc::clone(&self.store),
                session: self.session.clone(),
                shared: Arc::clone(&self.shared),
                watch_task: Arc::clone(&self.watch_task),
            };
            *watch_task = Some(tokio::spawn(watcher.run()));
        }
        Subscription(self)
    }

    /// Waits until the cache is complete, and returns the queue.
    pub async fn synced(&self, limit: Duration) -> Result<QueueState, QueueError> {
        let until = Instant::now() + limit;
        loop {
            let changed = self.shared.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            {
                let cache = self.shared.cache.lock();
                match (&cache.queue, &cache.error) {
                    (Some(queue), _) if cache.synced => return Ok(queue.clone()),
                    (_, Some(error)) if error.is_final() => return Err(error.clone()),
                    _ => {}
                }
            }
            if timeout_at(until, changed).await.is_err() {
                return Err(self.error().unwrap_or_else(|| {
                    let late = RegisterError::Unknown(
                        "its messages could not be listed in time".to_owned(),
                    );
                    QueueError::of_read(late, self.store.queue().name(), limit)
                }));
            }
        }
    }

    /// Returns the queue as last read.
    pub fn queue(&self) -> Option<QueueState> {
        self.shared.cache.lock().queue.clone()
    }

    /// Returns whether a list has begun and is not complete.
    pub fn is_partial(&self) -> bool {
        self.shared.cache.lock().is_partial
    }

    /// Returns the current error, if there is one.
    pub fn error(&self) -> Option<QueueError> {
        self.shared.cache.lock().error.clone()
    }

    /// Returns the number of ready and claimed items, if the cache is complete.
    pub fn length(&self) -> Option<usize> {
        let cache = self.shared.cache.lock();
        cache.synced.then(|| cache.items.live())
    }

    /// Waits for the next change from now on.
    pub fn changed(&self) -> tokio::sync::futures::Notified<'_> {
        self.shared.changed.notified()
    }

    /// Returns a caller that begins to look for an item.
    pub fn caller(&self) -> Caller {
        Caller {
            lot: usize::try_from(self.session.random.bits() >> 32).unwrap_or_default(),
            replied: self.shared.cache.lock().items.replied,
        }
    }

    /// See [`Line::choose`] and [`ItemCache::pick`].
    pub fn pick(&self, caller: Caller) -> Choice<Pick<VersionOf<S>>> {
        let now = self.session.clock.now();
        let CacheState {
            items,
            line,
            is_partial,
            ..
        } = &mut *self.shared.cache.lock();
        if *is_partial {
            return Choice::Nothing(None);
        }
        match line.choose(items, caller, now) {
            Choice::Claim(name, turn) => items
                .pick(name)
                .map_or(Choice::Nothing(None), |pick| Choice::Claim(pick, turn)),
            Choice::Yield(until) => Choice::Yield(until),
            Choice::Nothing(expiry) => Choice::Nothing(expiry),
        }
    }

    /// See [`Line::claimed`].
    pub fn claimed(&self, took: Duration, race: Race) {
        let now = self.session.clock.now();
        self.shared.cache.lock().line.claimed(took, race, now);
    }

    /// See [`ItemCache::finish_pick`].
    pub fn finish_pick(&self, name: &str) {
        self.shared.cache.lock().items.finish_pick(name);
        self.shared.changed.notify_waiters();
    }

    /// Returns the last known state of an item.
    pub fn item(&self, name: &str) -> Option<Versioned<Item, VersionOf<S>>> {
        self.shared.cache.lock().items.known(name)
    }

    /// Records an item that was read or written by this handle.
    pub fn record(&self, name: &str, at: &Versioned<Item, VersionOf<S>>) {
        let now = self.session.clock.now();
        let mut cache = self.shared.cache.lock();
        if !at.state.exists() {
            cache.items.remove(name);
        } else if cache.queue.is_some() {
            cache.items.record_reply(name, at, now);
        }
        drop(cache);
        self.shared.changed.notify_waiters();
    }
}

/// The task that lists and watches until nobody has used the informer for a while.
struct QueueWatcher<S: Store> {
    store: Arc<S>,
    session: Session,
    shared: Arc<SharedCache<VersionOf<S>>>,
    watch_task: WatchTask,
}

impl<S: Store> QueueWatcher<S> {
    async fn run(self) {
        let mut pause = PAUSE;
        loop {
            let mut began = Instant::now();
            match self.list().await {
                Ok(from) => {
                    began = Instant::now();
                    self.watch(from).await;
                }
                Err(error) => self.fail(error),
            }
            if self.stop_if_idle() {
                return;
            }
            // The watch has worked for a while, or a call has waited already.
            if began.elapsed() >= LONGEST_PAUSE {
                pause = PAUSE;
            }
            let wait = pause + self.session.random.up_to(pause);
            let _ = timeout(wait, self.shared.again.notified()).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Reads the queue and lists its items. Returns the resourceVersion of the list.
    async fn list(&self) -> Result<u64, QueueError> {
        let queue = self
            .session
            .driver(READ_TIMEOUT)
            .read(self.store.queue())
            .await?
            .state;
        let mut names = HashSet::new();
        self.with_cache(|cache| {
            // A recreated queue has other items.
            if cache.queue.as_ref().is_some_and(|old| old.uid != queue.uid) {
                cache.items = ItemCache::new();
            }
            cache.queue = Some(queue.clone());
            cache.highest_sequence = queue.status.sequence;
            cache.items.overflowed = false;
            cache.line.clear();
        });
        let mut each = |name: String, at: Versioned<Item, _>| {
            if at.state.queue_uid == queue.uid {
                self.with_cache(|cache| (cache.synced, cache.is_partial) = (false, true));
                self.record(&name, at);
                names.insert(name);
            }
        };
        let of_read =
            |failure| QueueError::of_read(failure, self.store.queue().name(), READ_TIMEOUT);
        let token = self
            .store
            .list(MessageFilter::Live, &mut each)
            .await
            .map_err(of_read)?;
        self.with_cache(|cache| cache.items.retain_listed(&names, token));
        self.shorten_delays().await;
        self.with_cache(|cache| {
            (cache.synced, cache.is_partial, cache.error) = (true, false, None);
        });
        self.shared.changed.notify_waiters();
        Ok(token)
    }

    /// Watches from this resourceVersion, until events may be missing or the informer is idle.
    async fn watch(&self, from: u64) {
        let mut tick = interval_at(Instant::now() + POLL_INTERVAL, POLL_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut from, mut previous_sequence) = (from, 0);
        loop {
            let mut events = self.store.watch(from);
            let mut heard = Instant::now();
            let why = loop {
                tokio::select! {
                    // No random order, so that a simulation repeats exactly.
                    biased;
                    _ = tick.tick() => {
                        if self.is_idle() {
                            return;
                        }
                        match self.refresh_queue(&mut previous_sequence).await {
                            Ok(true) => self.shorten_delays().await,
                            Ok(false) => return,
                            Err(error) => return self.fail(error),
                        }
                        continue;
                    }
                    event = timeout_at(heard + WATCH_SILENCE, events.next()) => match event {
                        Ok(Some(Event::Updated(name, at))) => {
                            from = at.version.token();
                            let uid = self.with_cache(|cache| cache.queue.as_ref().map(|queue| queue.uid.clone()));
                            if uid.as_deref() == Some(&at.state.queue_uid) {
                                self.record(&name, *at);
                                self.shared.changed.notify_waiters();
                            }
                        }
                        Ok(Some(Event::Removed(name, token))) => {
                            from = token;
                            self.remove(&name, token);
                        }
                        Ok(Some(Event::Bookmark(token))) => from = token,
                        Ok(Some(Event::Interrupted(why))) => break Some(why),
                        Ok(None) | Err(_) => break None,
                    },
                }
                heard = Instant::now();
            };
            if let Some(why) = why {
                let failure =
                    RegisterError::Unknown(format!("its messages cannot be watched: {why}"));
                return self.fail(QueueError::of_read(
                    failure,
                    self.store.queue().name(),
                    READ_TIMEOUT,
                ));
            }
            sleep(PAUSE).await;
        }
    }

    /// Reads the queue, and returns whether the cache can be complete. Items whose numbers were
    /// assigned before the previous read, one interval ago, must have been reported by now.
    async fn refresh_queue(&self, previous_sequence: &mut i64) -> Result<bool, QueueError> {
        let queue = self
            .session
            .driver(READ_TIMEOUT)
            .read(self.store.queue())
            .await?
            .state;
        Ok(self.with_cache(|cache| {
            let same = cache.queue.as_ref().is_some_and(|old| old.uid == queue.uid);
            let before = std::mem::replace(previous_sequence, queue.status.sequence);
            cache.queue = Some(queue);
            same && before <= cache.highest_sequence && !cache.items.needs_list()
        }))
    }

    /// Reads the store's clock if an item is delayed. After a failure, the next poll tries again.
    async fn shorten_delays(&self) {
        let clock = &self.session.clock;
        if !self.with_cache(|cache| cache.items.has_delays(clock.now())) {
            return;
        }
        match Box::pin(self.store.time()).await {
            Ok(Some(server)) => {
                self.with_cache(|cache| cache.items.shorten_delays(server, clock.now()));
                self.shared.changed.notify_waiters();
            }
            Ok(None) => {}
            Err(error) => tracing::debug!("the time of the API server cannot be read: {error}"),
        }
    }

    fn record(&self, name: &str, at: Versioned<Item, VersionOf<S>>) {
        let now = self.session.clock.now();
        self.with_cache(|cache| {
            cache.highest_sequence = cache.highest_sequence.max(at.state.spec.sequence);
            cache.items.watched = cache.items.watched.max(at.version.token());
            (cache.line).updated(name, &at, (!cache.is_partial).then_some(now));
            cache.items.upsert(name, at, now);
        });
    }

    fn remove(&self, name: &str, token: u64) {
        self.with_cache(|cache| {
            cache.items.watched = token;
            cache.items.remove_older(name, token);
            cache.line.removed(name);
        });
        self.shared.changed.notify_waiters();
    }

    fn fail(&self, error: QueueError) {
        tracing::debug!(
            queue = self.store.queue().name(),
            "watching the queue: {error}"
        );
        self.with_cache(|cache| (cache.synced, cache.error) = (false, Some(error)));
        self.shared.changed.notify_waiters();
    }

    fn is_idle(&self) -> bool {
        let now = self.session.clock.now();
        self.with_cache(|cache| {
            let expected = cache.items.next_expiry().is_some_and(|due| due > now);
            cache.users == 0 && !expected && now.saturating_sub(cache.used) >= LINGER
        })
    }

    /// Stops the task and drops the cache if nobody has used it for a while. Returns whether it
    /// did.
    fn stop_if_idle(&self) -> bool {
        let mut watch_task = self.watch_task.lock();
        let idle = self.is_idle();
        if idle {
            self.with_cache(|cache| {
                (cache.items, cache.queue, cache.synced, cache.error) =
                    (ItemCache::new(), None, false, None);
                cache.line.clear();
            });
            *watch_task = None;
        }
        idle
    }

    fn with_cache<T>(&self, with: impl FnOnce(&mut CacheState<VersionOf<S>>) -> T) -> T {
        with(&mut self.shared.cache.lock())
    }
}
