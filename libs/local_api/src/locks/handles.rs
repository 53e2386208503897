//! The handles of locks, which the requests of a container share.

use std::time::Duration;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_coordination::{Lock, lock::lease_name};
use serde::Deserialize;
use tokio::time::timeout;

use super::leases::no_answer;
use crate::{
    Api, Problem,
    backend::{Backend, OPEN_LIMIT, QuorumLockRequest},
    extract::{Container, valid_name},
};

/// What is escaped in a segment of a path.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.');

/// The parameters in the path of a lock, or of one of its leases.
#[derive(Deserialize)]
pub struct LockPath {
    pub quorum: Option<String>,
    pub name: String,
    #[serde(default)]
    pub lease: String,
}

impl LockPath {
    pub fn check(&self) -> Result<(), Problem> {
        lease_name(&self.name).map_err(|error| Problem::invalid(error.to_string()))?;
        self.quorum.as_deref().map(valid_name).transpose()?;
        Ok(())
    }

    /// Returns the path of a lease of this lock.
    pub fn of_lease(&self, lease: &str) -> String {
        let name = utf8_percent_encode(&self.name, ESCAPED);
        match &self.quorum {
            Some(quorum) => format!("/v1/clusterquorums/{quorum}/locks/{name}/{lease}"),
            None => format!("/v1/locks/{name}/{lease}"),
        }
    }
}

/// The handle of a lock.
pub enum Handle<B: Backend> {
    /// A lock of this cluster.
    Own(Lock<B::Lock>),
    /// A lock of a ClusterQuorum.
    OfQuorum(Lock<B::QuorumLock>),
}

impl<B: Backend> Clone for Handle<B> {
    fn clone(&self) -> Self {
        match self {
            Self::Own(lock) => Self::Own(lock.clone()),
            Self::OfQuorum(lock) => Self::OfQuorum(lock.clone()),
        }
    }
}

impl<B: Backend> Handle<B> {
    /// See [`Lock::drained`].
    pub async fn drained(&self) {
        match self {
            Self::Own(lock) => lock.drained().await,
            Self::OfQuorum(lock) => lock.drained().await,
        }
    }
}

/// Finds the handle of one request.
pub struct Opener<'a, B: Backend> {
    pub api: &'a Api<B>,
    pub path: &'a LockPath,
    pub container: Container,
    pub ttl: Duration,
}

impl<B: Backend> Opener<'_, B> {
    /// Opens a handle of its own. Returns `None` for a lock of a ClusterQuorum that was never used,
    /// unless it `may_create` that.
    pub async fn open(&self, may_create: bool) -> Result<Option<Handle<B>>, Problem> {
        let (backend, name, ttl) = (&self.api.backend, self.path.name.as_str(), self.ttl);
        let session = self.api.session_of(self.container.clone());
        let Some(cluster_quorum) = &self.path.quorum else {
            return Ok(Some(Handle::Own(backend.lock(name, session, ttl)?)));
        };
        let request = QuorumLockRequest {
            cluster_quorum,
            name,
            ttl,
            may_create,
        };
        let opened = timeout(OPEN_LIMIT, Box::pin(backend.quorum_lock(request, session))).await;
        let opened = opened.map_err(|_| no_answer(name, "try again"))??;
        Ok(opened.map(Handle::OfQuorum))
    }

    /// Like [`Self::open`], but returns the handle that the container's requests share.
    pub async fn shared(&self, may_create: bool) -> Result<Option<Handle<B>>, Problem> {
        let (handles, key) = (&self.api.lock_handles, self.key());
        if let Some(known) = handles.find(&key) {
            return Ok(Some(known));
        }
        let opened = self.open(may_create).await?;
        opened.map(|new| handles.get(&key, || Ok(new))).transpose()
    }

    /// Forgets the handle of a ClusterQuorum that has failed, since the kubeconfigs of its members
    /// may have changed.
    pub fn check<T>(&self, result: Result<T, Problem>) -> Result<T, Problem> {
        if self.path.quorum.is_some() && result.as_ref().is_err_and(Problem::is_of_server) {
            self.api.lock_handles.remove(&self.key());
        }
        result
    }

    fn key(&self) -> String {
        let (LockPath { quorum, name, .. }, container) = (self.path, &self.container);
        let key = (quorum, name, self.ttl, &container.name, &container.instance);
        format!("{key:?}")
    }
}
