//! The storage of locks, counters and queues: the API server, or memory.

use std::{future::ready, time::Duration};

use quorate_coordination::{
    Counter, CounterError, KubeNamespace, KubeRegister, Lock, LockError, LockState, Queue,
    QueueError, Register, Session,
    counter::CounterOpenError,
    lock::QuorumLock,
    queue::{KubeStore, Store},
    quorum::KubeQuorum,
};

use crate::Problem;

/// The time limit of an operation on a counter or a queue.
const OPERATION_LIMIT: Duration = Duration::from_secs(10);

/// The time limit for opening something of a ClusterQuorum. Several attempts may each wait for a
/// silent member, and the last one has the reason.
pub(crate) const OPEN_LIMIT: Duration = Duration::from_secs(12);

/// A request for a lock of a ClusterQuorum.
#[derive(Clone, Copy)]
pub struct QuorumLockRequest<'a> {
    /// The ClusterQuorum.
    pub cluster_quorum: &'a str,
    /// The lock's name.
    pub name: &'a str,
    /// See [`Backend::lock`].
    pub ttl: Duration,
    /// Whether to create a lock that was never used.
    pub may_create: bool,
}

/// Opens locks, counters and queues by name.
pub trait Backend: Clone + Send + Sync + 'static {
    /// The register that stores a lock.
    type Lock: Register<State = LockState>;
    /// The register that stores a lock of a ClusterQuorum.
    type QuorumLock: Register<State = LockState>;
    /// The store of a queue.
    type Queue: Store;

    /// Opens a lock. Its holders lose it after `ttl` without a renewal.
    ///
    /// # Errors
    /// When the name or the time is invalid.
    fn lock(
        &self,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<Self::Lock>, LockError>;

    /// Opens a lock of a ClusterQuorum. Returns `None` if it was never used and is not created.
    fn quorum_lock(
        &self,
        request: QuorumLockRequest<'_>,
        session: Session,
    ) -> impl Future<Output = Result<Option<Lock<Self::QuorumLock>>, Problem>> + Send;

    /// Opens a counter of one cluster.
    ///
    /// # Errors
    /// When the name is invalid.
    fn counter(&self, name: &str, session: Session) -> Result<Counter, CounterError>;

    /// Opens a counter wherever its spec says. Returns `None` if that cannot be read.
    fn counter_by_spec(
        &self,
        _name: &str,
        _session: Session,
    ) -> impl Future<Output = Result<Option<Counter>, Problem>> + Send {
        ready(Ok(None))
    }

    /// Opens a queue.
    ///
    /// # Errors
    /// When the name is invalid.
    fn queue(&self, name: &str, session: Session) -> Result<Queue<Self::Queue>, QueueError>;
}

/// Stores everything as objects on the API server, in one namespace.
#[derive(Clone)]
pub struct KubeBackend {
    /// The namespace.
    pub namespace: KubeNamespace,
}

impl Backend for KubeBackend {
    type Lock = KubeRegister<LockState>;
    type QuorumLock = KubeQuorum<LockState>;
    type Queue = KubeStore;

    fn lock(
        &self,
        name: &str,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<Self::Lock>, LockError> {
        Lock::on_lease(&self.namespace, name, session, ttl)
    }

    fn counter(&self, name: &str, session: Session) -> Result<Counter, CounterError> {
        Counter::on_object(&self.namespace, name, session, OPERATION_LIMIT)
    }

    async fn quorum_lock(
        &self,
        request: QuorumLockRequest<'_>,
        session: Session,
    ) -> Result<Option<Lock<Self::QuorumLock>>, Problem> {
        let lock = QuorumLock {
            namespace: &self.namespace,
            cluster_quorum: request.cluster_quorum,
            name: request.name,
        };
        Ok(if request.may_create {
            Some(lock.open(session, request.ttl).await?)
        } else {
            lock.find(session, request.ttl).await?
        })
    }

    async fn counter_by_spec(
        &self,
        name: &str,
        session: Session,
    ) -> Result<Option<Counter>, Problem> {
        match Counter::open(&self.namespace, name, session, OPERATION_LIMIT).await {
            Ok(counter) => Ok(Some(counter)),
            Err(CounterOpenError::Unread { .. }) => Ok(None),
            Err(CounterOpenError::Counter(error)) => Err(error.into()),
            Err(CounterOpenError::Set(error)) => Err(error.into()),
            Err(CounterOpenError::Open(error)) => Err(error.into()),
            Err(error @ CounterOpenError::Restored { .. }) => {
                Err(Problem::rejected(error.to_string()))
            }
        }
    }

    fn queue(&self, name: &str, session: Session) -> Result<Queue<Self::Queue>, QueueError> {
        Queue::on_object(&self.namespace, name, session, OPERATION_LIMIT)
    }
}
