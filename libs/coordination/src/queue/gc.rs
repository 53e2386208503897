//! Garbage collection for queues, done by one process for all of them: the operator.
//!
//! It deletes expired items, releases items of dead consumers if no other consumer does, updates
//! the counts, and emits an event for dead letters. **Queues work without it** until they reach
//! `spec.maxBytes`, and all its tasks can safely run twice.
//!
//! The age of an item is measured by the API server's clock, which records the time of each write.
//! An expired claim is detected by local observation, as consumers do.

use std::{collections::HashMap, time::Duration};

use futures::{StreamExt, future::join_all, stream};
use jiff::Timestamp;
use k8s_openapi::api::{core::v1::ObjectReference, events};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ListParams, ObjectMeta, PostParams},
    runtime::watcher::{self, Event},
};
use parking_lot::Mutex;
use quorate_client::{Raw, error_chain, watch};
use quorate_crds::{
    DistributedQueue, DistributedQueueSpec, QueueCounts, QueueItem, QueueItemState, QueueItemStatus,
};
use tokio::time::{interval, timeout};

use super::{
    KubeStore, Store,
    dead_letters::DeadLetters,
    item::{Heartbeat, Item},
    object::queue_uid,
    payload::Payload,
    state::QueueState,
};
use crate::{
    KubeNamespace, KubeRegister, KubeState, ObjectVersion, RegisterError, Session, Versioned,
    lock::observer_ttl, register::kube_register::timed_call, time::server_time::server_time,
};

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(15);
/// The time between two rounds.
const ROUND: Duration = Duration::from_secs(5);
/// The time limit of a round, and so the most that one namespace can delay the others.
const LONGEST_ROUND: Duration = Duration::from_secs(10);
/// How long an acknowledged item without a name is kept. No request that could refer to it is
/// older.
pub const KEEP_UNNAMED: Duration = Duration::from_secs(120);
/// The most acknowledged items of a queue that are kept for `keepAcknowledged`. The oldest beyond
/// them are deleted after [`KEEP_UNNAMED`].
pub const MOST_ACKNOWLEDGED: usize = 10_000;
/// How long consumers may take to redeliver an expired claim before garbage collection releases it.
pub const GRACE: Duration = Duration::from_secs(5);
/// The most tasks of a namespace at a time.
const AT_A_TIME: usize = 16;
/// The most tasks of a queue in a round.
const PER_ROUND: usize = 2000;
/// The least time between two warnings. A refused deletion is repeated in each round.
const WARNING_INTERVAL: Duration = Duration::from_secs(600);
/// The time limit of a call.
const LIMIT: Duration = Duration::from_secs(5);

/// The part of an item that garbage collection needs.
#[derive(Clone, Debug, PartialEq)]
pub struct ItemSummary {
    /// Whether it was sent under a name.
    pub named: bool,
    /// Its position in the queue.
    pub sequence: i64,
    /// What it counts towards `spec.maxBytes`.
    pub bytes: i64,
    /// Its status.
    pub status: QueueItemStatus,
    /// When it was last written, by the API server's clock.
    pub changed: Timestamp,
    /// Since when its status has not changed, by the local clock.
    pub since: Duration,
}

/// A task for an item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CleanupTask {
    /// Deletes it, because it has expired.
    Delete,
    /// Releases it, because its claim has expired and no consumer has taken it.
    Expire(Heartbeat),
}

/// Returns the tasks for the items of a queue. `server` is the time by the API server's clock, and
/// `now` by the local one.
pub fn cleanup_tasks<'a, K: Clone + 'a>(
    spec: &DistributedQueueSpec,
    items: impl IntoIterator<Item = (&'a K, &'a ItemSummary)>,
    server: Timestamp,
    now: Duration,
) -> Vec<(K, CleanupTask)> {
    let (mut cleanup_tasks, mut kept) = (Vec::new(), Vec::new());
    for (key, item) in items {
        let age = age(item, server);
        let task = match item.status.state {
            QueueItemState::Ready => None,
            QueueItemState::Claimed => expired(item, now).map(CleanupTask::Expire),
            QueueItemState::Dead => spec
                .keep_dead
                .filter(|keep| age >= Duration::from(*keep).max(KEEP_UNNAMED))
                .map(|_| CleanupTask::Delete),
            QueueItemState::Acknowledged => {
                let keep = if item.named {
                    Duration::from(spec.keep_acknowledged)
                } else {
                    KEEP_UNNAMED
                };
                if age >= keep.max(KEEP_UNNAMED) {
                    Some(CleanupTask::Delete)
                } else {
                    kept.push((age, item.sequence, key));
                    None
                }
            }
        };
        cleanup_tasks.extend(task.map(|task| (key.clone(), task)));
    }
    // Oldest first.
    kept.sort_by_key(|(age, sequence, _)| (std::cmp::Reverse(*age), *sequence));
    let beyond = kept.len().saturating_sub(MOST_ACKNOWLEDGED);
    let old = kept
        .into_iter()
        .take(beyond)
        .filter(|(age, ..)| *age >= KEEP_UNNAMED);
    cleanup_tasks.extend(old.map(|(_, _, key)| (key.clone(), CleanupTask::Delete)));
    cleanup_tasks
}

/// Counts the items by state. `sequence` is the last number assigned to an item.
pub fn counts<'a>(items: impl IntoIterator<Item = &'a ItemSummary>, sequence: i64) -> QueueCounts {
    let mut counts = QueueCounts {
        sequence,
        ..QueueCounts::default()
    };
    for item in items {
        count(&mut counts, item.status.state, item.bytes);
    }
    counts
}

/// Adds an item of this state and size to the counts.
pub(super) const fn count(counts: &mut QueueCounts, state: QueueItemState, bytes: i64) {
    let of_state = match state {
        QueueItemState::Ready => &mut counts.ready,
        QueueItemState::Claimed => &mut counts.claimed,
        QueueItemState::Dead => &mut counts.dead,
        QueueItemState::Acknowledged => &mut counts.acknowledged,
    };
    *of_state += 1;
    counts.bytes += bytes;
}

fn age(item: &ItemSummary, server: Timestamp) -> Duration {
    Duration::try_from(server.duration_since(item.changed)).unwrap_or_default()
}

fn expired(item: &ItemSummary, now: Duration) -> Option<Heartbeat> {
    let visibility = Duration::from_secs(item.status.visibility_seconds?.max(0).unsigned_abs());
    let due = item
        .since
        .saturating_add(observer_ttl(visibility))
        .saturating_add(GRACE);
    let receipt = item.status.receipt.clone().filter(|_| due <= now)?;
    Some(Heartbeat {
        receipt,
        extensions: item.status.extensions,
    })
}

/// Runs garbage collection forever, in these namespaces or, if there are none, in all.
///
/// It needs permission to get, list and watch distributedqueues and queueitems, to update the
/// status of both, to delete queueitems, and to create events.
pub async fn run(client: Client, namespaces: &[String], session: &Session) {
    if namespaces.is_empty() {
        return clean(client, None, session).await;
    }
    join_all(
        namespaces
            .iter()
            .map(|namespace| clean(client.clone(), Some(namespace), session)),
    )
    .await;
}

/// Runs garbage collection in one namespace, or in all.
async fn clean(client: Client, namespace: Option<&str>, session: &Session) {
    let queues: Api<DistributedQueue> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let items: Api<QueueItem> = match namespace {
        Some(namespace) => Api::namespaced(client.clone(), namespace),
        None => Api::all(client.clone()),
    };
    let mut queues = watch(queues, ListParams::default(), LONGEST_DELAY);
    let mut items = watch(items, ListParams::default(), LONGEST_DELAY);
    let mut gc = Collector {
        cluster: KubeNamespace::default_of(client.clone()),
        client,
        session,
        queues: HashMap::new(),
        items: HashMap::new(),
        listed: false,
        next_warning: Mutex::default(),
    };
    let mut round = interval(ROUND);
    loop {
        tokio::select! {
            Some(event) = queues.next() => gc.queue(event),
            Some(event) = items.next() => gc.item(event),
            _ = round.tick() => {
                gc.round().await;
                // The watches need their time after a long round too.
                round.reset();
            }
            else => return,
        }
    }
}

struct Collector<'a> {
    client: Client,
    /// Any namespace of the cluster.
    cluster: KubeNamespace,
    session: &'a Session,
    /// By uid.
    queues: HashMap<String, SeenQueue>,
    /// By uid.
    items: HashMap<String, SeenItem>,
    /// Whether the first list of items is complete.
    listed: bool,
    /// The earliest time of the next warning, by the session's clock.
    next_warning: Mutex<Duration>,
}

/// The last known state of a queue.
struct SeenQueue {
    namespace: String,
    name: String,
    state: QueueState,
    /// The dead letters of its latest event.
    reported: Mutex<Option<DeadLetters>>,
    /// Whether the current list has it.
    present: bool,
}

/// The last known state of an item.
struct SeenItem {
    name: String,
    queue_uid: String,
    resource_version: Option<String>,
    summary: ItemSummary,
    /// Whether the current list has it.
    present: bool,
}

/// Forgets a deleted or unreadable object. Nothing is done for an unknown one.
fn forget<K, V>(by_uid: &mut HashMap<String, V>, object: &Raw<K>) {
    by_uid.remove(object.identity().uid.as_deref().unwrap_or_default());
}

impl Collector<'_> {
    fn queue(&mut self, event: watcher::Result<Event<Raw<DistributedQueue>>>) {
        match event {
            Ok(Event::Apply(raw) | Event::InitApply(raw)) => {
                let readable = raw
                    .parse()
                    .ok()
                    .and_then(|queue| Some((QueueState::from_object(&queue).ok()?, queue)));
                let Some((state, queue)) = readable else {
                    // Its clients report the reason.
                    return forget(&mut self.queues, &raw);
                };
                let (namespace, name) = (queue.namespace().unwrap_or_default(), queue.name_any());
                let known = self.queues.remove(&state.uid);
                self.queues.insert(
                    state.uid.clone(),
                    SeenQueue {
                        namespace,
                        name,
                        state,
                        reported: known.map_or_default(|known| known.reported),
                        present: true,
                    },
                );
            }
            Ok(Event::Delete(queue)) => forget(&mut self.queues, &queue),
            Ok(Event::Init) => self
                .queues
                .values_mut()
                .for_each(|queue| queue.present = false),
            Ok(Event::InitDone) => self.queues.retain(|_, queue| queue.present),
            Err(error) => {
                let error = error_chain(&error);
                tracing::debug!(error, "the watch on queues was interrupted; trying again");
            }
        }
    }

    fn item(&mut self, event: watcher::Result<Event<Raw<QueueItem>>>) {
        match event {
            Ok(Event::Apply(item) | Event::InitApply(item)) => match item.parse() {
                Ok(item) => self.record(&item),
                Err(_) => forget(&mut self.items, &item),
            },
            Ok(Event::Delete(item)) => forget(&mut self.items, &item),
            Ok(Event::Init) => self
                .items
                .values_mut()
                .for_each(|item| item.present = false),
            Ok(Event::InitDone) => {
                self.items.retain(|_, item| item.present);
                self.listed = true;
            }
            Err(error) => {
                let error = error_chain(&error);
                tracing::debug!(error, "the watch on messages was interrupted; trying again");
            }
        }
    }

    fn record(&mut self, item: &QueueItem) {
        let Ok(Item { status, .. }) = Item::from_object(item);
        let uid = item.uid().unwrap_or_default();
        let same = self
            .items
            .get(&uid)
            .filter(|seen| seen.summary.status == status);
        let summary = ItemSummary {
            named: item.spec.name.is_some(),
            sequence: item.spec.sequence,
            bytes: Payload::of(&item.spec).stored_bytes(),
            changed: changed(&item.metadata),
            since: same.map_or_else(|| self.session.clock.now(), |seen| seen.summary.since),
            status,
        };
        let seen = SeenItem {
            name: item.name_any(),
            queue_uid: queue_uid(item.owner_references()),
            resource_version: item.resource_version(),
            summary,
            present: true,
        };
        self.items.insert(uid, seen);
    }

    async fn round(&self) {
        if !self.listed {
            return;
        }
        let server = match server_time(&self.client, LIMIT).await {
            Ok(time) => time,
            Err(error) => {
                return tracing::debug!("the time of the API server cannot be read: {error}");
            }
        };
        let mut of_queue: HashMap<&str, Vec<(&String, &ItemSummary)>> = HashMap::new();
        for (uid, item) in &self.items {
            of_queue
                .entry(&item.queue_uid)
                .or_default()
                .push((uid, &item.summary));
        }
        // Kubernetes itself deletes the items of a deleted queue.
        let mut of_namespace: HashMap<&str, Vec<_>> = HashMap::new();
        for (uid, queue) in &self.queues {
            let items = of_queue.remove(uid.as_str()).unwrap_or_default();
            of_namespace
                .entry(&queue.namespace)
                .or_default()
                .push((queue, items));
        }
        let mut namespaces = Vec::new();
        for mut queues in of_namespace.into_values() {
            // A round that is cut off must not leave out the same queues each time.
            queues.sort_by_cached_key(|_| self.session.random.bits());
            namespaces.push(async move {
                for (queue, items) in queues {
                    self.clean_queue(queue, &items, server).await;
                }
            });
        }
        let _ = timeout(LONGEST_ROUND, join_all(namespaces)).await;
    }

    async fn clean_queue(
        &self,
        queue: &SeenQueue,
        items: &[(&String, &ItemSummary)],
        server: Timestamp,
    ) {
        let QueueState { uid, spec, status } = &queue.state;
        let mut counts = counts(items.iter().map(|(_, summary)| *summary), status.sequence);
        counts.sent_bytes = status.sent_bytes;
        let namespace = self.cluster.sibling(&queue.namespace);
        if status.counts != Some(counts) {
            let register = KubeRegister::<QueueState>::new(&namespace, &queue.name, LIMIT);
            let driver = self.session.driver(LIMIT);
            let written = driver.run(&register, None, |at| at.state.with_counts(uid, counts));
            if let Err(error) = written.await {
                tracing::debug!(%error, "the counts of a queue cannot be written");
            }
        }
        if let Some(dead) = DeadLetters::among(items.iter().map(|(_, summary)| *summary)) {
            self.report(queue, dead, server).await;
        }
        let due = cleanup_tasks(
            spec,
            items.iter().copied(),
            server,
            self.session.clock.now(),
        );
        // Its calls wait together if the API server asks for that.
        let store = &KubeStore::new(&namespace, &queue.name, LIMIT);
        stream::iter(due)
            .take(PER_ROUND)
            .for_each_concurrent(AT_A_TIME, |due| self.run_task(store, queue, due))
            .await;
    }

    /// Emits an event if the queue has new dead letters. A later round repeats an unanswered call.
    async fn report(&self, queue: &SeenQueue, dead: DeadLetters, now: Timestamp) {
        if *queue.reported.lock() >= Some(dead) {
            return;
        }
        let regarding = ObjectReference {
            api_version: Some(DistributedQueue::api_version(&()).into_owned()),
            kind: Some(DistributedQueue::kind(&()).into_owned()),
            namespace: Some(queue.namespace.clone()),
            name: Some(queue.name.clone()),
            uid: Some(queue.state.uid.clone()),
            ..ObjectReference::default()
        };
        let event = dead.event(regarding, &self.session.identity, now);
        let events: Api<events::v1::Event> = Api::namespaced(self.client.clone(), &queue.namespace);
        match timed_call(
            LIMIT,
            "create",
            events.create(&PostParams::default(), &event),
        )
        .await
        {
            Ok(_) | Err(RegisterError::Conflict) => {}
            Err(RegisterError::Refused(why)) => tracing::warn!(
                queue = queue.name,
                namespace = queue.namespace,
                "the queue has dead letters, and their event was rejected: {why}"
            ),
            Err(_) => return,
        }
        *queue.reported.lock() = Some(dead);
    }

    /// Runs a task. A later round repeats a failed one.
    async fn run_task(
        &self,
        store: &KubeStore,
        queue: &SeenQueue,
        (uid, task): (String, CleanupTask),
    ) {
        let Some(item) = self.items.get(&uid) else {
            return;
        };
        let register = store.item(&item.name);
        let why = match task {
            CleanupTask::Delete => {
                let version = ObjectVersion::of(ObjectMeta {
                    uid: Some(uid),
                    resource_version: item.resource_version.clone(),
                    ..ObjectMeta::default()
                });
                match store.remove(&item.name, &version).await {
                    // Another client may have changed it first.
                    Ok(()) | Err(RegisterError::Conflict) => return,
                    Err(RegisterError::Refused(why)) if self.is_warning_due() => {
                        return tracing::warn!(
                            item = item.name,
                            namespace = queue.namespace,
                            "an expired message cannot be deleted, so its queue will fill up: {why}"
                        );
                    }
                    Err(failure) => failure.to_string(),
                }
            }
            CleanupTask::Expire(heartbeat) => {
                let max_attempts = queue.state.spec.max_attempts;
                let expire = |at: &Versioned<Item, _>| {
                    self.session
                        .stamped(&at.state, at.state.expire(&heartbeat, max_attempts))
                };
                match self
                    .session
                    .driver(LIMIT)
                    .run(&register, None, expire)
                    .await
                {
                    Ok(_) => return,
                    Err(error) => error.to_string(),
                }
            }
        };
        tracing::debug!(
            item = item.name,
            namespace = queue.namespace,
            "garbage collection of the message failed: {why}"
        );
    }

    /// Returns whether the last warning is long ago, and counts this as a new one.
    fn is_warning_due(&self) -> bool {
        let (now, mut next) = (self.session.clock.now(), self.next_warning.lock());
        let is_due = *next <= now;
        if is_due {
            *next = now + WARNING_INTERVAL;
        }
        is_due
    }
}

/// Returns when an object was last written, by the API server's clock.
fn changed(metadata: &ObjectMeta) -> Timestamp {
    let writes = metadata
        .managed_fields
        .iter()
        .flatten()
        .filter_map(|entry| entry.time.as_ref());
    let created = metadata.creation_timestamp.as_ref();
    writes
        .chain(created)
        .map(|time| time.0)
        .max()
        .unwrap_or(Timestamp::MIN)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crds::Span;

    fn seconds(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    fn summary(state: QueueItemState, named: bool, age: u64) -> ItemSummary {
        let receipt = (state == QueueItemState::Claimed).then(|| "1-r".to_owned());
        let status = QueueItemStatus {
            state,
            attempts: 1,
            receipt,
            visibility_seconds: Some(10),
            ..QueueItemStatus::default()
        };
        let changed = Timestamp::UNIX_EPOCH + seconds(1_000_000 - age);
        ItemSummary {
            named,
            bytes: 3,
            sequence: 1,
            status,
            changed,
            since: seconds(100),
        }
    }

    fn due(spec: &DistributedQueueSpec, item: &ItemSummary, now: u64) -> Option<CleanupTask> {
        let server = Timestamp::UNIX_EPOCH + seconds(1_000_000);
        let mut cleanup_tasks = cleanup_tasks(spec, [(&"a", item)], server, seconds(now));
        cleanup_tasks.pop().map(|(_, task)| task)
    }

    #[test]
    fn expired_items_are_deleted() {
        let keeps = DistributedQueueSpec {
            keep_dead: Some(Span::of_seconds(600)),
            ..DistributedQueueSpec::default()
        };
        let forever = DistributedQueueSpec::default();
        let (acknowledged, dead) = (QueueItemState::Acknowledged, QueueItemState::Dead);
        for (spec, state, named, age, goes) in [
            (&keeps, acknowledged, true, 3599, false),
            (&keeps, acknowledged, true, 3600, true),
            (&keeps, acknowledged, false, 119, false),
            (&keeps, acknowledged, false, 120, true),
            (&keeps, dead, true, 599, false),
            (&keeps, dead, true, 600, true),
            (&forever, dead, false, 1_000_000, false),
            (&keeps, QueueItemState::Ready, false, 1_000_000, false),
        ] {
            let found = due(spec, &summary(state, named, age), 100);
            assert_eq!(
                found,
                goes.then_some(CleanupTask::Delete),
                "{state:?} {named} {age}"
            );
        }
        // Another API server's clock may be ahead of this one's.
        let mut ahead = summary(acknowledged, false, 0);
        ahead.changed += seconds(3600);
        assert_eq!(due(&keeps, &ahead, 100), None);
    }

    #[test]
    fn gc_releases_claims_only_after_a_grace_period() {
        let (spec, claimed) = (
            DistributedQueueSpec::default(),
            summary(QueueItemState::Claimed, true, 0),
        );
        assert_eq!(due(&spec, &claimed, 115), None);
        let heartbeat = Heartbeat {
            receipt: "1-r".into(),
            extensions: 0,
        };
        assert_eq!(
            due(&spec, &claimed, 116),
            Some(CleanupTask::Expire(heartbeat))
        );
    }

    #[test]
    fn gc_deletes_the_oldest_surplus_acknowledged_items() {
        let items: Vec<(usize, ItemSummary)> = (0..MOST_ACKNOWLEDGED + 10)
            .map(|n| {
                (
                    n,
                    summary(
                        QueueItemState::Acknowledged,
                        true,
                        if n < 5 { 300 } else { 60 },
                    ),
                )
            })
            .collect();
        let server = Timestamp::UNIX_EPOCH + seconds(1_000_000);
        let all = items.iter().map(|(n, item)| (n, item));
        let mut gone: Vec<usize> =
            cleanup_tasks(&DistributedQueueSpec::default(), all, server, seconds(100))
                .into_iter()
                .map(|(n, _)| n)
                .collect();
        gone.sort_unstable();
        assert_eq!(
            gone,
            [0, 1, 2, 3, 4],
            "the others are younger than a late request may be"
        );
    }

    #[test]
    fn items_are_counted_by_state() {
        let states = [
            QueueItemState::Ready,
            QueueItemState::Ready,
            QueueItemState::Claimed,
            QueueItemState::Dead,
            QueueItemState::Acknowledged,
        ];
        let items = states.map(|state| summary(state, true, 0));
        let expected = QueueCounts {
            bytes: 3 * i64::try_from(items.len()).unwrap(),
            sent_bytes: 0,
            ready: 2,
            claimed: 1,
            dead: 1,
            acknowledged: 1,
            sequence: 9,
        };
        assert_eq!(counts(&items, 9), expected);
    }
}
