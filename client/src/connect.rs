//! Connections to API servers.

use std::time::Duration;

use kube::{Client, Config, client::ClientBuilder, config::InferConfigError};
use tower::util::MapResponseLayer;

use crate::retry_after;

/// The API server sends a bookmark in every watch each minute, so a connection that is silent for
/// longer is dead. The sidecar notices a silent watch before, after 90 s, and counts it.
pub const MAX_SILENCE: Duration = Duration::from_secs(100);

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// There is neither a kubeconfig nor a service account.
    #[error(transparent)]
    Config(#[from] InferConfigError),
    /// TLS or the credentials cannot be set up.
    #[error(transparent)]
    Client(#[from] kube::Error),
}

/// Returns a client for the API server of `KUBECONFIG` or, in a pod, for that of its cluster.
///
/// # Errors
/// See [`ConnectError`]. An API server that cannot be reached is not an error yet.
pub async fn connect() -> Result<Client, ConnectError> {
    let mut config = Config::infer().await?;
    // Compressing each watch event costs more than it saves within a cluster.
    config.disable_compression = true;
    Ok(client(config)?)
}

/// Returns a client with this configuration, without hidden retries, and with a limit for silent
/// connections.
///
/// A hidden retry would repeat a write without the knowledge of the code that must find out whether
/// the first one succeeded.
///
/// # Errors
/// TLS or the credentials cannot be set up.
pub fn client(mut config: Config) -> kube::Result<Client> {
    config.default_retry = false;
    config.read_timeout = Some(MAX_SILENCE);
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&MapResponseLayer::new(retry_after::keep))
        .build())
}
