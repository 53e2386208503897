//! The deprecated functions that are methods of [`QuorumClient`] now.
#![allow(clippy::too_many_arguments, reason = "these signatures are released")]

use std::time::Duration;

use serde::{Serialize, de::DeserializeOwned};

use crate::{
    Session,
    clusters::NamedClient,
    quorum::{ForgetError, KubeQuorum, OpenError, QuorumClient, Value},
};

/// The former form of [`QuorumClient::open`].
#[deprecated(note = "use `QuorumClient::open`")]
pub async fn open<S: Value + Serialize + DeserializeOwned>(
    clusters: &[NamedClient],
    namespace: &str,
    cluster_quorum: &str,
    name: &str,
    initial: S,
    session: &Session,
    limit: Duration,
) -> Result<KubeQuorum<S>, OpenError> {
    let client = QuorumClient {
        clusters,
        namespace,
        cluster_quorum,
        session,
        limit,
    };
    client.open(name, initial).await
}

/// The former form of [`QuorumClient::open_existing`].
#[deprecated(note = "use `QuorumClient::open_existing`")]
pub async fn open_made<S: Value + Serialize + DeserializeOwned>(
    clusters: &[NamedClient],
    namespace: &str,
    name: &str,
    initial: S,
    session: &Session,
    limit: Duration,
) -> Result<KubeQuorum<S>, OpenError> {
    let client = QuorumClient {
        clusters,
        namespace,
        // Only the creation of a register needs it.
        cluster_quorum: "",
        session,
        limit,
    };
    client.open_existing(name, initial).await
}

/// The former form of [`QuorumClient::forget`].
#[deprecated(note = "use `QuorumClient::forget`")]
pub async fn forget(
    clusters: &[NamedClient],
    namespace: &str,
    cluster_quorum: &str,
    name: &str,
    session: &Session,
    limit: Duration,
) -> Result<bool, ForgetError> {
    let client = QuorumClient {
        clusters,
        namespace,
        cluster_quorum,
        session,
        limit,
    };
    client.forget(name).await
}
