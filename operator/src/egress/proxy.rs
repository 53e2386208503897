//! Connects through a proxy, if there is one. Both it and the destination must be allowed.

use std::task::{Context, Poll};

use base64::{Engine, engine::general_purpose::STANDARD};
use futures::future::BoxFuture;
use http::{HeaderValue, Uri};
use hyper_util::{
    client::legacy::connect::proxy::{SocksV5, Tunnel},
    rt::TokioIo,
};
use percent_encoding::percent_decode_str;
use tokio::net::TcpStream;
use tower::{BoxError, Service, ServiceExt};

use super::{Connector, connector::DestinationError, describe_failure};

/// A [`Connector`] with an optional proxy. It has no `Debug`, which would show the password.
#[derive(Clone)]
pub struct ProxyConnector {
    direct: Connector,
    proxy: Option<Uri>,
}

impl ProxyConnector {
    /// Returns a connector that uses this proxy, or else connects directly.
    #[must_use]
    pub const fn new(direct: Connector, proxy: Option<Uri>) -> Self {
        Self { direct, proxy }
    }

    async fn connect(self, url: Uri) -> Result<TokioIo<TcpStream>, BoxError> {
        let Some(proxy) = self.proxy else {
            return self.direct.oneshot(url).await;
        };
        // The proxy may know names that cannot be resolved here.
        if let Err(refused @ DestinationError::NotAllowed) = self.direct.addresses(&url).await {
            return Err(refused.into());
        }
        let url = with_port(url)?;
        match proxy.scheme_str() {
            Some("http") => {
                let authorization = authorization(&proxy);
                let mut tunnel = Tunnel::new(proxy, self.direct);
                if let Some(authorization) = authorization {
                    tunnel = tunnel.with_auth(authorization);
                }
                Ok(tunnel.oneshot(url).await.map_err(|error| {
                    format!("its proxy cannot be used: {}", describe_failure(&error))
                })?)
            }
            Some("socks5") => Ok(SocksV5::new(proxy, self.direct)
                .oneshot(url)
                .await
                .map_err(|_| "its proxy is not allowed, or cannot connect to it")?),
            _ => Err("its proxy needs an address with http:// or socks5://".into()),
        }
    }
}

impl Service<Uri> for ProxyConnector {
    type Response = TokioIo<TcpStream>;
    type Error = BoxError;
    type Future = BoxFuture<'static, Result<Self::Response, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, url: Uri) -> Self::Future {
        Box::pin(self.clone().connect(url))
    }
}

/// A tunnel's default port is 443, whatever the scheme.
fn with_port(url: Uri) -> Result<Uri, http::uri::InvalidUri> {
    match (url.scheme_str(), url.host(), url.port_u16()) {
        (Some("http"), Some(host), None) => format!("http://{host}:80").parse(),
        _ => Ok(url),
    }
}

fn authorization(proxy: &Uri) -> Option<HeaderValue> {
    let (user, _) = proxy.authority()?.as_str().rsplit_once('@')?;
    let user: Vec<u8> = percent_decode_str(user).collect();
    format!("Basic {}", STANDARD.encode(user)).parse().ok()
}
