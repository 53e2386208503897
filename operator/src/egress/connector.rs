//! Opens TCP connections to allowed addresses only.

use std::{
    error::Error,
    future::ready,
    io,
    net::SocketAddr,
    task::{Context, Poll},
};

use futures::future::BoxFuture;
use http::Uri;
use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt, service_fn};

use super::{Allowlist, lookup};

/// Resolves a name for each connection, and connects to exactly the addresses that it has checked.
/// So a name whose address changes after the check (DNS rebinding) gains nothing.
#[derive(Clone, Debug)]
pub struct Connector {
    allowed: Allowlist,
    pub(super) namespace: String,
}

/// Why no connection was tried.
#[derive(Debug, thiserror::Error)]
pub enum DestinationError {
    #[error(
        "its address is not allowed: ask for it to be added to the operator's --allowed-destinations (chart: operator.allowedDestinations)"
    )]
    NotAllowed,
    #[error("its name cannot be resolved")]
    Unresolved,
}

impl Connector {
    /// Returns a connector for the addresses that the users of a namespace have chosen.
    #[must_use]
    pub fn new(allowed: &Allowlist, namespace: &str) -> Self {
        Self {
            allowed: allowed.clone(),
            namespace: namespace.to_owned(),
        }
    }

    /// Returns the allowed addresses of a URL's host.
    pub(super) async fn addresses(&self, url: &Uri) -> Result<Vec<SocketAddr>, DestinationError> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let mut addresses = lookup::resolve(&self.namespace, host)
            .await
            .unwrap_or_default();
        if addresses.is_empty() && self.allowed.allows_name(host) {
            return Err(DestinationError::Unresolved);
        }
        addresses.retain(|address| self.allowed.allows(host, address.ip()));
        if addresses.is_empty() {
            return Err(DestinationError::NotAllowed);
        }
        Ok(addresses)
    }
}

impl Service<Uri> for Connector {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        let connector = self.clone();
        Box::pin(async move {
            let addresses = connector.addresses(&url).await?;
            let checked = service_fn(move |_| ready(io::Result::Ok(addresses.clone().into_iter())));
            let mut tcp = HttpConnector::new_with_resolver(checked);
            tcp.enforce_http(false);
            tcp.set_nodelay(true);
            Ok(tcp.oneshot(url).await?)
        })
    }
}

/// Describes why a request failed, without text that the server chose, such as the names in its
/// certificate.
#[must_use]
pub fn describe_failure(error: &(dyn Error + 'static)) -> String {
    // The source of an I/O error skips the error that it wraps.
    let cause = match error.downcast_ref::<io::Error>() {
        Some(io) => io.get_ref().map(|inner| inner as &(dyn Error + 'static)),
        None => error.source(),
    };
    match (error.downcast_ref::<rustls::Error>(), cause) {
        (Some(rustls::Error::InvalidCertificate(_)), _) => {
            "its certificate is expired, for another name, or of an unknown authority".to_owned()
        }
        (Some(_), _) => "the TLS handshake failed".to_owned(),
        (None, Some(cause)) => describe_failure(cause),
        (None, None) => error.to_string(),
    }
}
