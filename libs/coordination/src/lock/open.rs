//! Opens a lock in a register over the clusters of a ClusterQuorum.

use std::time::Duration;

use quorate_crds::names;

use super::{Lock, LockError, LockState, lease_name};
use crate::{
    KubeNamespace, Session,
    clusters::{CALL_TIMEOUT, ClusterQuorumError, NamedClient, members},
    quorum::{KubeQuorum, OpenError, QuorumClient},
};

/// Reasons why the lock of a ClusterQuorum cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum LockOpenError {
    /// A parameter is invalid.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// The ClusterQuorum cannot be used.
    #[error(transparent)]
    ClusterQuorum(#[from] ClusterQuorumError),
    /// The register cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl LockOpenError {
    /// Returns whether clusters are out of reach, so that a later attempt may succeed.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Lock(_) => false,
            Self::ClusterQuorum(error) => error.is_outage(),
            Self::Open(error) => error.is_outage(),
        }
    }
}

/// Names a lock that the clusters of a ClusterQuorum hold together.
#[derive(Clone, Copy)]
pub struct QuorumLock<'a> {
    /// The namespace of the ClusterQuorum.
    pub namespace: &'a KubeNamespace,
    /// The ClusterQuorum.
    pub cluster_quorum: &'a str,
    /// The lock's name, which may be any text.
    pub name: &'a str,
}

impl QuorumLock<'_> {
    /// Opens the lock. Its first use creates it, which needs all members. See [`Lock::on_lease`]
    /// for `ttl`.
    ///
    /// # Errors
    /// See [`LockOpenError`].
    pub async fn open(
        &self,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<KubeQuorum<LockState>>, LockOpenError> {
        let (register, clusters) = (self.register()?, self.members().await?);
        let client = self.client(&clusters, &session);
        let register = Box::pin(client.open(&register, LockState::default())).await?;
        self.handle(register, session, ttl)
    }

    /// Opens the lock like [`QuorumLock::open`], but returns `None` if it was never used.
    ///
    /// # Errors
    /// See [`LockOpenError`].
    pub async fn find(
        &self,
        session: Session,
        ttl: Duration,
    ) -> Result<Option<Lock<KubeQuorum<LockState>>>, LockOpenError> {
        let (register, clusters) = (self.register()?, self.members().await?);
        let client = self.client(&clusters, &session);
        let found = Box::pin(client.find(&register, LockState::default())).await?;
        found
            .map(|register| self.handle(register, session, ttl))
            .transpose()
    }

    fn register(&self) -> Result<String, LockError> {
        Ok(names::lock_register(&lease_name(self.name)?))
    }

    async fn members(&self) -> Result<Vec<NamedClient>, ClusterQuorumError> {
        let (client, namespace) = (self.namespace.client(), self.namespace.name());
        Box::pin(members(client, namespace, self.cluster_quorum)).await
    }

    fn client<'a>(&'a self, clusters: &'a [NamedClient], session: &'a Session) -> QuorumClient<'a> {
        QuorumClient {
            clusters,
            namespace: self.namespace.name(),
            cluster_quorum: self.cluster_quorum,
            session,
            limit: CALL_TIMEOUT,
        }
    }

    fn handle(
        &self,
        register: KubeQuorum<LockState>,
        session: Session,
        ttl: Duration,
    ) -> Result<Lock<KubeQuorum<LockState>>, LockOpenError> {
        Ok(Lock::new(register, session, self.name, ttl)?.with_clock_of(self.namespace))
    }
}
