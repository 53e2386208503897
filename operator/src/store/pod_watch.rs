//! Holds the pods of a protected workload while they are judged.
//!
//! Each consistent list begins a new watch, so no event is older than a list that a decision has
//! seen. A watch that breaks is not resumed: the next run lists again.

use std::{
    collections::BTreeMap,
    fmt,
    sync::{Arc, OnceLock},
};

use futures::{StreamExt, stream::BoxStream};
use parking_lot::Mutex;
use quorate_judge::observed::{Pod, health::Lifetime};
use tokio::{task::AbortHandle, time::Instant};

/// The changes after a list: the name of a pod, and the pod unless it has ended.
pub type PodEvents = BoxStream<'static, (String, Option<Pod>)>;

/// A list of pods, and the watch that continues it. Dropping it ends the watch.
pub struct PodWatch {
    /// The label selector.
    pub selector: String,
    /// The pods by name, and when the API server last told of one.
    known: Mutex<(BTreeMap<String, Pod>, Instant)>,
    /// The events, until the watch starts.
    events: Mutex<Option<PodEvents>>,
    task: OnceLock<AbortHandle>,
}

impl PodWatch {
    /// A list whose watch costs nothing until it is started.
    #[must_use]
    pub fn new(selector: String, pods: BTreeMap<String, Pod>, events: PodEvents) -> Self {
        Self {
            selector,
            known: Mutex::new((pods, Instant::now())),
            events: Mutex::new(Some(events)),
            task: OnceLock::new(),
        }
    }

    /// Starts the watch, unless it has been started. After each event it calls `notify`, with the
    /// pod if that has failed.
    pub fn start(self: &Arc<Self>, notify: impl Fn(Option<Pod>) + Send + 'static) {
        let (Some(mut events), watch) = (self.events.lock().take(), Arc::downgrade(self)) else {
            return;
        };
        let follow = async move {
            while let Some((name, pod)) = events.next().await
                && let Some(watch) = watch.upgrade()
            {
                let has_failed = |pod: &&Pod| pod.health.lifetime == Lifetime::Failed;
                let failed = pod.as_ref().filter(has_failed).cloned();
                watch.record(name, pod);
                notify(failed);
            }
        };
        self.task
            .get_or_init(|| tokio::spawn(follow).abort_handle());
    }

    fn record(&self, name: String, pod: Option<Pod>) {
        let (pods, heard_at) = &mut *self.known.lock();
        *heard_at = Instant::now();
        match pod {
            Some(pod) => pods.insert(name, pod),
            None => pods.remove(&name),
        };
    }

    /// When the API server last told of a pod.
    #[must_use]
    pub fn heard_at(&self) -> Instant {
        self.known.lock().1
    }

    /// What a list at this Unix second would show; `None` if only a list can tell.
    #[must_use]
    pub fn pods(&self, now: i64) -> Option<Vec<Pod>> {
        self.task.get().filter(|task| !task.is_finished())?;
        let as_of_now = |pod: &Pod| {
            let mut pod = pod.clone();
            pod.health.listed_at = now;
            // A failed pod stops counting after a while, without any event.
            (pod.health.lifetime != Lifetime::Failed).then_some(pod)
        };
        self.known.lock().0.values().map(as_of_now).collect()
    }
}

impl Drop for PodWatch {
    fn drop(&mut self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}

impl fmt::Debug for PodWatch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "PodWatch({})", self.selector)
    }
}
