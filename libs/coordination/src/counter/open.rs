//! Opens a counter where its spec places it: in its own cluster, or in a register over a
//! ClusterQuorum.

use std::time::Duration;

use futures::{StreamExt, stream::FuturesUnordered};
use jiff::Timestamp;
use quorate_crds::{
    DistributedCounter, DistributedCounterSpec,
    names::{self, RECORDED_UID},
};

use super::{Counter, CounterError, CounterState, KeyStore};
use crate::{
    KubeNamespace, RegisterError, Session,
    clusters::{CALL_TIMEOUT, ClusterQuorumError, NamedClient, members},
    lock::object_name,
    quorum::{OpenError, QuorumClient},
    register::kube_register::timed_call,
    restore,
    time::server_time::server_time,
};

/// Reasons why a counter cannot be opened.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CounterOpenError {
    /// Its name is invalid, or the API server rejects it.
    #[error(transparent)]
    Counter(#[from] CounterError),
    /// Its object cannot be read.
    #[error("DistributedCounter {counter}: {why}")]
    Unread {
        /// Namespace and name.
        counter: String,
        /// The reason.
        why: String,
    },
    /// Its ClusterQuorum cannot be used.
    #[error(transparent)]
    Set(#[from] ClusterQuorumError),
    /// Its register cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// It was restored from a backup, and its register may be lost.
    #[error(
        "DistributedCounter {counter} was restored from a backup or copied (annotation {RECORDED_UID} is not its uid), and its register was not found: {why}. If that is lost, create the counter again without this annotation, and with a spec.initial above all numbers that were used"
    )]
    Restored {
        /// Namespace and name.
        counter: String,
        /// The problem in each cluster.
        why: String,
    },
}

impl Counter {
    /// Opens this DistributedCounter. Its value is in its status, or with `spec.clusterQuorumRef`
    /// in a register over those clusters. The register starts with the spec that the counter has
    /// when it is first opened. See [`Counter::on_object`].
    ///
    /// # Errors
    /// See [`CounterOpenError`].
    pub async fn open(
        namespace: &KubeNamespace,
        name: &str,
        session: Session,
        limit: Duration,
    ) -> Result<Self, CounterOpenError> {
        object_name(name).map_err(CounterError::from)?;
        let unread = |why: String| CounterOpenError::Unread {
            counter: format!("{namespace}/{name}"),
            why,
        };
        let objects = namespace.api::<DistributedCounter>();
        let object = timed_call(limit, "get", objects.get_opt(name))
            .await
            .map_err(|failure| unread(failure.to_string()))?;
        let object =
            object.ok_or_else(|| unread("it does not exist: create it first".to_owned()))?;
        let Some(set) = object.spec.cluster_quorum_ref.clone() else {
            return Ok(Self::on_object(namespace, name, session, limit)?);
        };
        let members = members(namespace.client(), namespace.name(), &set.name).await?;
        let initial = CounterState::new(DistributedCounterSpec {
            cluster_quorum_ref: None,
            ..object.spec
        });
        let quorum = QuorumClient {
            clusters: &members,
            namespace: namespace.name(),
            cluster_quorum: &set.name,
            session: &session,
            limit: CALL_TIMEOUT,
        };
        let register = names::counter_register(name);
        let register = if restore::check::<CounterState>(&object.metadata).is_ok() {
            quorum.open(&register, initial).await?
        } else {
            // What destroyed the object may have destroyed both the register and its record.
            match quorum.open_existing(&register, initial).await {
                Err(OpenError::Unknown { known: 0, why, .. }) => {
                    let counter = format!("{namespace}/{name}");
                    return Err(CounterOpenError::Restored { counter, why });
                }
                opened => opened?,
            }
        };
        let keys = KeyStore::new(move || time_of_any(members.clone()));
        Ok(Self::with_keys(register, keys, session, limit))
    }
}

/// Returns the time of the member that answers first, since any minority may be down.
async fn time_of_any(members: Vec<NamedClient>) -> Result<Timestamp, RegisterError> {
    let mut times: FuturesUnordered<_> = members
        .iter()
        .map(|(_, client)| server_time(client, CALL_TIMEOUT))
        .collect();
    let mut time = Err(RegisterError::Refused("it has no members".to_owned()));
    while time.is_err()
        && let Some(next) = times.next().await
    {
        time = next;
    }
    time
}
