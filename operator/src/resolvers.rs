//! The pool of worker processes that resolve configs: whose turn it is, and what they refused.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_judge::Key;
use quorate_resolve::Problems;
use quorate_resolver::{Limits, Worker};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::Instant,
};

/// A job with this much CPU time is costly, as is one past a limit.
const COSTLY: Duration = Duration::from_millis(500);

/// How long a namespace waits behind the others after a costly job.
const PROBATION: Duration = Duration::from_secs(600);

/// The size of the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PoolSize {
    /// The number of workers.
    pub workers: u8,
    /// The limits of each.
    pub limits: Limits,
}

impl PoolSize {
    /// Lowers the workers' memory to half of the container's, since running out of that would kill
    /// the operator too.
    #[must_use]
    pub fn within(mut self, container_mib: u32) -> Self {
        let share = container_mib / 2 / u32::from(self.workers.max(1));
        self.limits.memory_mib = self.limits.memory_mib.min(share);
        self
    }
}

/// The pool.
pub struct Resolvers {
    limits: Limits,
    /// The last one is used next, so a quiet operator has a single process.
    idle: Mutex<Vec<Worker>>,
    turns: Arc<Semaphore>,
    /// All namespaces on probation share one turn, which leaves the other workers free.
    slow_lane: Arc<Semaphore>,
    probation: Mutex<BTreeMap<String, Instant>>,
    refusals: Mutex<BTreeMap<Key, Refusal>>,
}

/// An input that went past a limit.
#[derive(Clone)]
pub struct Refusal {
    /// The digest of its job.
    pub digest: [u8; 32],
    /// The limit, and where it was reached.
    pub problems: Problems,
}

/// The right to use a worker.
pub struct Turn {
    /// The worker.
    pub worker: Worker,
    _permits: [Option<OwnedSemaphorePermit>; 2],
}

impl Resolvers {
    /// Creates a pool. Its processes start when they are needed.
    #[must_use]
    pub fn new(size: PoolSize) -> Self {
        Self {
            limits: size.limits,
            idle: Mutex::default(),
            turns: Arc::new(Semaphore::new(size.workers.into())),
            slow_lane: Arc::new(Semaphore::new(1)),
            probation: Mutex::default(),
            refusals: Mutex::default(),
        }
    }

    /// Waits for a worker.
    pub async fn take(&self, namespace: &str) -> Turn {
        let until = self.probation.lock().get(namespace).copied();
        // Nothing closes these semaphores.
        let lane = match until {
            Some(until) if Instant::now() < until => {
                Arc::clone(&self.slow_lane).acquire_owned().await.ok()
            }
            _ => None,
        };
        let turn = Arc::clone(&self.turns).acquire_owned().await.ok();
        let worker = self.idle.lock().pop().unwrap_or(Worker::new(self.limits));
        Turn {
            worker,
            _permits: [turn, lane],
        }
    }

    /// Ends a turn. A job that did not finish has no CPU time.
    pub fn give_back(&self, turn: Turn, namespace: &str, cpu_time: Option<Duration>) {
        self.idle.lock().push(turn.worker);
        if cpu_time.is_none_or(|time| time >= COSTLY) {
            let (mut probation, now) = (self.probation.lock(), Instant::now());
            probation.retain(|_, until| now < *until);
            probation.insert(namespace.to_owned(), now + PROBATION);
        }
    }

    /// The last refusal of a config.
    pub fn refusal(&self, key: &Key) -> Option<Refusal> {
        self.refusals.lock().get(key).cloned()
    }

    /// Remembers a refusal, and forgets those of configs that no longer exist.
    pub fn remember(&self, key: Key, refusal: Refusal, exists: impl Fn(&Key) -> bool) {
        let mut refusals = self.refusals.lock();
        refusals.retain(|key, _| exists(key));
        refusals.insert(key, refusal);
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    const SIZE: PoolSize = PoolSize {
        workers: 2,
        limits: Limits::DEFAULT,
    };

    #[tokio::test(start_paused = true)]
    async fn costly_namespaces_share_one_worker() {
        let pool = Resolvers::new(SIZE);
        for (namespace, cpu_time) in [("a", None), ("b", Some(COSTLY)), ("good", Some(COSTLY / 2))]
        {
            pool.give_back(pool.take(namespace).await, namespace, cpu_time);
        }
        let _first = pool.take("a").await;
        assert!(pool.take("b").now_or_never().is_none());
        let second = pool.take("good").now_or_never().unwrap();
        assert!(pool.take("third").now_or_never().is_none());
        drop(second);
        tokio::time::advance(PROBATION).await;
        assert!(pool.take("b").now_or_never().is_some());
    }

    #[test]
    fn workers_get_at_most_half_of_the_container() {
        assert_eq!(
            [256, 512, 4096].map(|mib| SIZE.within(mib).limits.memory_mib),
            [64, 128, 128]
        );
    }
}
