//! Locks, counters and queues in the in-memory stores of `quorate_coordination`.

use std::{collections::BTreeMap, future::ready, sync::Arc, time::Duration};

use jiff::Timestamp;
use parking_lot::Mutex;
use quorate_coordination::{
    Counter, CounterError, CounterState, Lock, LockError, LockState, OperationError, Queue,
    QueueError, Register, Session, SimRegister,
    queue::{QueueState, SimStore, Store},
};
use quorate_crds::{DistributedCounterSpec, DistributedQueueSpec};
use quorate_local_api::{
    Problem,
    backend::{Backend, QuorumLockRequest},
};

/// The time limit of an operation on a counter or a queue.
const OPERATION_LIMIT: Duration = Duration::from_secs(10);
/// The most names of locks. None is forgotten, since its tokens would begin again.
const MAX_LOCKS: usize = 100_000;

/// Clones share the stores.
#[derive(Clone, Default)]
pub struct Memory(Arc<Mutex<Stores>>);

#[derive(Default)]
struct Stores {
    /// By ClusterQuorum, which is empty for this cluster, and name.
    locks: BTreeMap<(String, String), SimRegister<LockState>>,
    counters: BTreeMap<String, SimRegister<CounterState>>,
    queues: BTreeMap<String, SimStore>,
}

impl Memory {
    /// Creates these counters and queues, or gives them their new spec.
    pub async fn declare(
        &self,
        counters: Vec<(String, DistributedCounterSpec)>,
        queues: Vec<(String, DistributedQueueSpec)>,
    ) {
        for (name, mut spec) in counters {
            spec.cluster_quorum_ref = None;
            let new = SimRegister::new(CounterState::new(spec.clone()));
            let counter = self.0.lock().counters.entry(name).or_insert(new).clone();
            change(&counter, |state| state.spec.clone_from(&spec)).await;
        }
        for (name, spec) in queues {
            let new = SimStore::new(QueueState {
                uid: name.clone(),
                ..QueueState::default()
            });
            let new = new.starting_at(Timestamp::now());
            let store = self.0.lock().queues.entry(name).or_insert(new).clone();
            change(store.queue(), |state| state.spec.clone_from(&spec)).await;
        }
    }

    /// Does the operator's work on the queues.
    pub fn collect_garbage(&self) {
        for store in self.0.lock().queues.values() {
            store.collect_garbage();
        }
    }

    fn open_lock(
        &self,
        (cluster_quorum, name): (&str, &str),
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<SimRegister<LockState>>, LockError> {
        let key = (cluster_quorum.to_owned(), name.to_owned());
        let locks = &mut self.0.lock().locks;
        if locks.len() >= MAX_LOCKS && !locks.contains_key(&key) {
            return Err(LockError::Operation(OperationError::Refused {
                register: format!("lock {name}"),
                why: format!("dev keeps {MAX_LOCKS} locks, the maximum: start it again"),
            }));
        }
        let new = || SimRegister::new(LockState::default());
        let register = locks.entry(key).or_insert_with(new).clone();
        Lock::new(register, session, name, ttl)
    }
}

/// Changes a register that others may write at the same time.
async fn change<R: Register>(register: &R, edit: impl Fn(&mut R::State)) {
    while let Ok(mut read) = register.read().await {
        edit(&mut read.state);
        let written = register.compare_and_swap(&read.version, &read.state).await;
        if written.is_ok() {
            return;
        }
    }
}

fn undeclared(kind: &str, name: &str) -> OperationError {
    OperationError::Missing {
        register: format!("{kind} {name} in the manifests of kubectl quorate dev"),
    }
}

impl Backend for Memory {
    type Lock = SimRegister<LockState>;
    type QuorumLock = SimRegister<LockState>;
    type Queue = SimStore;

    fn lock(
        &self,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<Self::Lock>, LockError> {
        self.open_lock(("", name), session, ttl)
    }

    fn quorum_lock(
        &self,
        request: QuorumLockRequest<'_>,
        session: Session,
    ) -> impl Future<Output = Result<Option<Lock<Self::QuorumLock>>, Problem>> + Send {
        let names = (request.cluster_quorum, request.name);
        let lock = self.open_lock(names, session, request.ttl);
        ready(lock.map(Some).map_err(Problem::from))
    }

    fn counter(&self, name: &str, session: Session) -> Result<Counter, CounterError> {
        let register = self.0.lock().counters.get(name).cloned();
        let register = register.ok_or_else(|| undeclared("DistributedCounter", name))?;
        Ok(Counter::new(register, session, OPERATION_LIMIT))
    }

    fn queue(&self, name: &str, session: Session) -> Result<Queue<SimStore>, QueueError> {
        let store = self.0.lock().queues.get(name).cloned();
        let store = store.ok_or_else(|| undeclared("DistributedQueue", name))?;
        Queue::new(store, name, session, OPERATION_LIMIT)
    }
}
