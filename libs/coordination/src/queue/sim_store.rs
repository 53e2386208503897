//! A queue in memory with the faults of a real one, for tests and development.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use futures::{StreamExt, stream, stream::BoxStream};
use jiff::Timestamp;
use parking_lot::{Mutex, MutexGuard};
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};

use super::{
    gc::{self, CleanupTask, ItemSummary},
    item::Item,
    payload::Payload,
    state::QueueState,
    store::{Event, MessageFilter, Store},
};
use crate::{Fault, Random, Register, RegisterError, Step, Versioned};

/// A queue in memory. Clones are the same queue.
#[derive(Clone)]
pub struct SimStore(SimQueue);

/// The queue's register.
#[derive(Clone)]
pub struct SimQueue(Link);

/// An item's register.
#[derive(Clone)]
pub struct SimItem(Link, String);

/// A connection to the simulated store.
#[derive(Clone)]
struct Link {
    simulation: Arc<Mutex<Simulation>>,
    revisions: Arc<watch::Sender<u64>>,
    lag: Option<(Arc<Random>, Duration)>,
}

/// A successful write of an item.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// The version written.
    pub revision: u64,
    /// The time of the write.
    pub at: Instant,
    /// The item's name.
    pub name: String,
    /// The item before the write; `None` if it did not exist.
    pub before: Option<Item>,
    /// The item after the write; `None` if it was deleted.
    pub after: Option<Item>,
}

struct Simulation {
    revision: u64,
    queue: Option<Versioned<QueueState, u64>>,
    items: BTreeMap<String, Versioned<Item, u64>>,
    log: Vec<Written>,
    conflicts: usize,
    faults: VecDeque<Fault>,
    lost_reads: VecDeque<bool>,
    delayed: Vec<(u8, Write)>,
    /// Watches report nothing until this moment.
    stalled: Option<Instant>,
    /// Watches cannot resume from a version before this one.
    compacted: u64,
    /// The time between two items of a list.
    page_time: Duration,
    /// When the store's clock showed `epoch`.
    began: Instant,
    epoch: Timestamp,
}

#[derive(Clone)]
enum Write {
    Queue(u64, QueueState),
    Item(String, u64, Box<Item>),
}

impl SimStore {
    /// Creates a store with this queue and no items.
    #[must_use]
    pub fn new(queue: QueueState) -> Self {
        let simulation = Simulation {
            revision: 1,
            queue: Some(Versioned {
                state: queue,
                version: 1,
            }),
            items: BTreeMap::new(),
            log: Vec::new(),
            conflicts: 0,
            faults: VecDeque::new(),
            lost_reads: VecDeque::new(),
            delayed: Vec::new(),
            stalled: None,
            compacted: 0,
            page_time: Duration::ZERO,
            began: Instant::now(),
            epoch: Timestamp::UNIX_EPOCH,
        };
        let (simulation, revisions) = (
            Arc::new(Mutex::new(simulation)),
            Arc::new(watch::Sender::new(1)),
        );
        Self(SimQueue(Link {
            simulation,
            revisions,
            lag: None,
        }))
    }

    /// Lets the clock of a new store begin at this time, and not in 1970.
    #[must_use]
    pub fn starting_at(self, time: Timestamp) -> Self {
        // The API server tells whole seconds.
        self.simulation().epoch = Timestamp::from_second(time.as_second()).unwrap_or(time);
        self
    }

    /// Adds latency: each request, reply and event takes a random time up to `longest`.
    #[must_use]
    pub fn far(mut self, random: Arc<Random>, longest: Duration) -> Self {
        self.0.0.lag = Some((random, longest));
        self
    }

    /// Injects these faults into the next writes, one each.
    pub fn inject(&self, faults: impl IntoIterator<Item = Fault>) {
        self.simulation().faults.extend(faults);
    }

    /// Sets for each of the next reads and lists whether its reply is lost.
    pub fn lose_reads(&self, lost: impl IntoIterator<Item = bool>) {
        self.simulation().lost_reads.extend(lost);
    }

    /// Silences all watches for this long, without an error.
    pub fn stall_watches(&self, time: Duration) {
        self.simulation().stalled = Some(Instant::now() + time);
    }

    /// Makes each item of a list a page, which takes this long.
    pub fn page_lists(&self, time: Duration) {
        self.simulation().page_time = time;
    }

    /// Ends all watches with an error. They can only resume from now on.
    pub fn break_watches(&self) {
        let mut simulation = self.simulation();
        simulation.revision += 1;
        simulation.compacted = simulation.revision;
        self.0.0.revisions.send_replace(simulation.revision);
    }

    /// Returns all successful writes of items.
    #[must_use]
    pub fn log(&self) -> Vec<Written> {
        self.simulation().log.clone()
    }

    /// Returns the number of writes that failed because their base was outdated.
    #[must_use]
    pub fn conflicts(&self) -> usize {
        self.simulation().conflicts
    }

    /// Returns the queue.
    #[must_use]
    pub fn state(&self) -> Option<QueueState> {
        self.simulation()
            .queue
            .as_ref()
            .map(|queue| queue.state.clone())
    }

    /// Returns the items.
    #[must_use]
    pub fn items(&self) -> BTreeMap<String, Item> {
        self.simulation()
            .items
            .iter()
            .map(|(name, at)| (name.clone(), at.state.clone()))
            .collect()
    }

    /// Deletes the queue and its items, and creates `queue` under its name, if given.
    pub fn replace_queue(&self, queue: Option<QueueState>) {
        let mut simulation = self.simulation();
        let names: Vec<String> = simulation.items.keys().cloned().collect();
        for name in names {
            simulation.delete(&name);
        }
        simulation.revision += 1;
        let version = simulation.revision;
        simulation.queue = queue.map(|state| Versioned { state, version });
        self.0.0.revisions.send_replace(version);
    }

    /// Does what the operator's garbage collection does to keep a queue small, and keeps only the
    /// last write of each item in the log. A store that runs for long needs this regularly.
    pub fn collect_garbage(&self) {
        let simulation = &mut *self.simulation();
        let Some(queue) = simulation.queue.clone() else {
            return;
        };
        let (items, began, epoch) = (&simulation.items, simulation.began, simulation.epoch);
        let mut summaries = BTreeMap::new();
        simulation.log.retain(|written| {
            let last = items.get(&written.name);
            let Some(at) = last.filter(|at| at.version == written.revision) else {
                // A watch that has not come this far lists the items again.
                simulation.compacted = simulation.compacted.max(written.revision);
                return false;
            };
            let summary = ItemSummary {
                named: at.state.spec.name.is_some(),
                sequence: at.state.spec.sequence,
                bytes: Payload::of(&at.state.spec).stored_bytes(),
                status: at.state.status.clone(),
                changed: epoch + (written.at - began),
                since: written.at - began,
            };
            summaries.insert(written.name.clone(), summary);
            true
        });
        let (now, QueueState { spec, status, .. }) = (began.elapsed(), &queue.state);
        for (name, task) in gc::cleanup_tasks(spec, &summaries, epoch + now, now) {
            if task == CleanupTask::Delete {
                simulation.delete(&name);
                summaries.remove(&name);
            }
        }
        let mut counts = gc::counts(summaries.values(), status.sequence);
        counts.sent_bytes = status.sent_bytes;
        if let Step::Write(next, _) = queue.state.with_counts(&queue.state.uid, counts) {
            // The version was read under the same mutex.
            let _ = simulation.write(Write::Queue(queue.version, next));
        }
        self.0.0.revisions.send_replace(simulation.revision);
    }

    fn simulation(&self) -> MutexGuard<'_, Simulation> {
        self.0.0.simulation.lock()
    }
}

impl Link {
    async fn delay(&self) {
        match &self.lag {
            Some((random, longest)) => sleep(random.up_to(*longest)).await,
            None => tokio::task::yield_now().await,
        }
    }

    /// Delays the event after this version, counted from its write: delays do not add up.
    async fn delay_event(&self, from: u64) {
        let written = {
            let log = &self.simulation.lock().log;
            log.get(log.partition_point(|written| written.revision <= from))
                .map(|written| written.at)
        };
        match (&self.lag, written) {
            (Some((random, longest)), Some(at)) => {
                tokio::time::sleep_until(at + random.up_to(*longest)).await;
            }
            _ => self.delay().await,
        }
    }

    async fn call<T>(
        &self,
        ask: impl FnOnce(&mut Simulation) -> Result<T, RegisterError>,
    ) -> Result<T, RegisterError> {
        self.delay().await;
        let answer = {
            let mut simulation = self.simulation.lock();
            simulation.land_delayed();
            let lost = simulation.lost_reads.pop_front().unwrap_or_default();
            let answer = if lost {
                Err(lost_answer())
            } else {
                ask(&mut simulation)
            };
            self.revisions.send_replace(simulation.revision);
            answer
        };
        self.delay().await;
        answer
    }

    async fn written(&self, write: Write) -> Result<u64, RegisterError> {
        self.delay().await;
        let answer = {
            let mut simulation = self.simulation.lock();
            simulation.land_delayed();
            let answer = match simulation.faults.pop_front().unwrap_or(Fault::None) {
                Fault::None => simulation.write(write),
                Fault::LostReply => simulation.write(write).and(Err(lost_answer())),
                Fault::LostRequest => Err(lost_answer()),
                Fault::Delayed => {
                    simulation.delayed.push((2, write));
                    Err(lost_answer())
                }
                Fault::FalseConflict => Err(RegisterError::Conflict),
            };
            simulation.conflicts += usize::from(answer == Err(RegisterError::Conflict));
            self.revisions.send_replace(simulation.revision);
            answer
        };
        self.delay().await;
        answer
    }
}

fn lost_answer() -> RegisterError {
    RegisterError::Unknown("the reply was lost".to_owned())
}

impl Simulation {
    fn write(&mut self, write: Write) -> Result<u64, RegisterError> {
        let next = self.revision + 1;
        match write {
            Write::Queue(base, state) => {
                let queue = self
                    .queue
                    .as_mut()
                    .filter(|queue| queue.version == base)
                    .ok_or(RegisterError::Conflict)?;
                *queue = Versioned {
                    state,
                    version: next,
                };
            }
            Write::Item(name, base, mut item) => {
                let before = self.items.get(&name);
                if before.map_or(0, |at| at.version) != base {
                    return Err(RegisterError::Conflict);
                }
                // As in a status update, the spec stays unchanged.
                if let Some(before) = before {
                    item.spec = before.state.spec.clone();
                }
                let before = before.map(|at| at.state.clone());
                let at = Versioned {
                    state: (*item).clone(),
                    version: next,
                };
                self.log.push(Written {
                    revision: next,
                    at: Instant::now(),
                    name: name.clone(),
                    before,
                    after: Some(*item),
                });
                self.items.insert(name, at);
            }
        }
        self.revision = next;
        Ok(next)
    }

    fn delete(&mut self, name: &str) {
        let Some(before) = self.items.remove(name) else {
            return;
        };
        self.revision += 1;
        let (revision, at) = (self.revision, Instant::now());
        self.log.push(Written {
            revision,
            at,
            name: name.to_owned(),
            before: Some(before.state),
            after: None,
        });
    }

    /// Applies delayed writes that are due and whose base is still current.
    fn land_delayed(&mut self) {
        for (calls, _) in &mut self.delayed {
            *calls -= 1;
        }
        let (due, rest): (Vec<_>, Vec<_>) =
            self.delayed.drain(..).partition(|(calls, _)| *calls == 0);
        self.delayed = rest;
        for (_, write) in due {
            // Most delayed writes end in a conflict.
            let _ = self.write(write);
        }
    }
}

impl Register for SimQueue {
    type State = QueueState;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<QueueState, u64>, RegisterError> {
        let none = || RegisterError::Missing;
        self.0
            .call(|simulation| simulation.queue.clone().ok_or_else(none))
            .await
    }

    async fn compare_and_swap(&self, base: &u64, next: &QueueState) -> Result<u64, RegisterError> {
        self.0.written(Write::Queue(*base, next.clone())).await
    }

    fn watch(&self, _: &u64) -> BoxStream<'static, Option<Versioned<QueueState, u64>>> {
        stream::empty().boxed()
    }

    fn name(&self) -> String {
        "a queue in memory".to_owned()
    }
}

impl Register for SimItem {
    type State = Item;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<Item, u64>, RegisterError> {
        let none = Versioned {
            state: Item::default(),
            version: 0,
        };
        self.0
            .call(|simulation| Ok(simulation.items.get(&self.1).cloned().unwrap_or(none)))
            .await
    }

    async fn compare_and_swap(&self, base: &u64, next: &Item) -> Result<u64, RegisterError> {
        self.0
            .written(Write::Item(self.1.clone(), *base, Box::new(next.clone())))
            .await
    }

    fn watch(&self, _: &u64) -> BoxStream<'static, Option<Versioned<Item, u64>>> {
        stream::empty().boxed()
    }

    fn name(&self) -> String {
        format!("item {} in memory", self.1)
    }
}

impl Store for SimStore {
    type Queue = SimQueue;
    type Item = SimItem;

    fn queue(&self) -> &SimQueue {
        &self.0
    }

    fn item(&self, name: &str) -> SimItem {
        SimItem(self.0.0.clone(), name.to_owned())
    }

    async fn list(
        &self,
        filter: MessageFilter,
        each: &mut (dyn FnMut(String, Versioned<Item, u64>) + Send),
    ) -> Result<u64, RegisterError> {
        let (items, revision) = self
            .0
            .0
            .call(|simulation| Ok((simulation.items.clone(), simulation.revision)))
            .await?;
        let page_time = self.simulation().page_time;
        for (name, at) in items {
            if matches_filter(&at.state, filter) {
                each(name, at);
                if !page_time.is_zero() {
                    tokio::time::sleep(page_time).await;
                }
            }
        }
        Ok(revision)
    }

    fn watch(&self, from: u64) -> BoxStream<'static, Event<u64>> {
        let state = (self.0.0.clone(), self.0.0.revisions.subscribe(), from);
        stream::unfold(state, |(link, mut revisions, from)| async move {
            revisions.wait_for(|revision| *revision > from).await.ok()?;
            let stalled = link.simulation.lock().stalled;
            if let Some(until) = stalled {
                tokio::time::sleep_until(until).await;
            }
            link.delay_event(from).await;
            let (event, from) = {
                let simulation = link.simulation.lock();
                if from < simulation.compacted {
                    (
                        Event::Interrupted("too old".to_owned()),
                        simulation.revision,
                    )
                } else {
                    let first = simulation
                        .log
                        .partition_point(|written| written.revision <= from);
                    simulation.log.get(first).map_or(
                        (Event::Bookmark(simulation.revision), simulation.revision),
                        |written| (event(written), written.revision),
                    )
                }
            };
            Some((event, (link, revisions, from)))
        })
        .boxed()
    }

    async fn remove(&self, name: &str, version: &u64) -> Result<(), RegisterError> {
        self.0
            .0
            .call(|simulation| match simulation.items.get(name) {
                None => Ok(()),
                Some(at) if at.version == *version => {
                    simulation.delete(name);
                    Ok(())
                }
                Some(_) => Err(RegisterError::Conflict),
            })
            .await
    }

    async fn time(&self) -> Result<Option<Timestamp>, RegisterError> {
        let link = &self.0.0;
        let time = link.call(|simulation| {
            let seconds = simulation.began.elapsed().as_secs();
            Ok(simulation.epoch + Duration::from_secs(seconds))
        });
        Ok(Some(time.await?))
    }
}

fn matches_filter(item: &Item, filter: MessageFilter) -> bool {
    match filter {
        MessageFilter::All => true,
        MessageFilter::Live => item.is_live(),
        MessageFilter::Dead => item.state() == quorate_crds::QueueItemState::Dead,
    }
}

/// Returns the event that a watch on live items reports for a write.
fn event(written: &Written) -> Event<u64> {
    match &written.after {
        Some(item) if item.is_live() => Event::Updated(
            written.name.clone(),
            Box::new(Versioned {
                state: item.clone(),
                version: written.revision,
            }),
        ),
        _ => Event::Removed(written.name.clone(), written.revision),
    }
}
