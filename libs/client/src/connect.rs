//! Connections to API servers.

use std::time::Duration;

use kube::{
    Client, Config,
    client::ClientBuilder,
    config::{AuthInfo, InClusterError, Kubeconfig, KubeconfigError},
};
use tower::{layer::layer_fn, util::MapResponseLayer};

use crate::{InvalidProxy, Reconnecting, config_of, retry_after};

/// A watch that is silent for this long is renewed, since its connection may be dead. That is no
/// error: the API server sends a bookmark each minute only if its cache has a newer version than
/// the watch began with. With etcd's defaults, that takes up to ten minutes.
pub const WATCH_SILENCE: Duration = Duration::from_secs(90);

/// A response that is silent for this long fails. So does a watch that is not renewed before.
pub const MAX_SILENCE: Duration = Duration::from_secs(100);

/// Where kubelet puts the token of a pod.
const POD_TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// Why there is no client.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// There is neither a kubeconfig nor a service account.
    #[error("no usable kubeconfig ({kubeconfig}), and no service account of a pod ({in_cluster})")]
    NoConfig {
        /// Why there is no kubeconfig.
        kubeconfig: Box<KubeconfigError>,
        /// Why there is no service account.
        in_cluster: InClusterError,
    },
    /// The kubeconfig cannot be used.
    #[error(transparent)]
    Kubeconfig(#[from] KubeconfigError),
    /// The proxy cannot be used.
    #[error(transparent)]
    Proxy(#[from] InvalidProxy),
    /// TLS or the credentials cannot be set up.
    #[error(transparent)]
    Client(#[from] kube::Error),
}

/// Returns a client for the API server of `KUBECONFIG` or, in a pod, for that of its cluster.
///
/// # Errors
/// See [`ConnectError`]. An API server that cannot be reached is not an error yet.
pub async fn connect() -> Result<Client, ConnectError> {
    let mut config = infer_config()?;
    // Compressing each watch event costs more than it saves within a cluster.
    config.disable_compression = true;
    Ok(client(config)?)
}

/// Returns the configuration of `KUBECONFIG`, or else that of the pod's service account, which uses
/// no proxy.
///
/// # Errors
/// See [`ConnectError`].
pub fn infer_config() -> Result<Config, ConnectError> {
    let kubeconfig = Kubeconfig::read().map_err(ConnectError::from);
    match kubeconfig.and_then(|kubeconfig| config_of(&kubeconfig, None)) {
        Err(ConnectError::Kubeconfig(error)) => {
            Config::incluster().map_err(|in_cluster| ConnectError::NoConfig {
                kubeconfig: Box::new(error),
                in_cluster,
            })
        }
        config => config,
    }
}

/// Returns whether these are the credentials of the pod itself. The pod of a CI job often has those
/// of another account or cluster.
#[must_use]
pub fn has_pod_token(user: &AuthInfo) -> bool {
    user.token_file.as_deref() == Some(POD_TOKEN)
        && user.token.is_none()
        && user.impersonate.is_none()
}

/// Returns whether [`connect`] uses the credentials of the pod itself.
#[must_use]
pub fn connects_as_pod() -> bool {
    infer_config().is_ok_and(|config| has_pod_token(&config.auth_info))
}

/// Returns a client with this configuration, without hidden retries, and with a limit for silent
/// connections. After a time-out, the next call gets a new connection.
///
/// A hidden retry would repeat a write without the knowledge of the code that must find out whether
/// the first one succeeded.
///
/// # Errors
/// TLS or the credentials cannot be set up.
pub fn client(mut config: Config) -> kube::Result<Client> {
    config.default_retry = false;
    config.read_timeout = Some(MAX_SILENCE);
    #[cfg(feature = "rustls-tls")]
    if config.proxy_url.is_none() {
        return crate::direct::client(config);
    }
    Ok(ClientBuilder::try_from(config)?
        .with_layer(&layer_fn(Reconnecting::new))
        .with_layer(&MapResponseLayer::new(retry_after::keep))
        .build())
}
