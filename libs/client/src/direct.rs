//! Connections without a proxy, which send at once.
//!
//! kube's builder leaves Nagle's algorithm on, and takes no connector. A request that follows the
//! TLS handshake then waits 40 ms for the server's delayed acknowledgement (docs/design/scale.md).

use http::Response;
use http_body_util::BodyExt;
use hyper_timeout::TimeoutConnector;
use hyper_util::{
    client::legacy::{self, connect::HttpConnector},
    rt::TokioExecutor,
};
use kube::{
    Client, Config,
    client::{ConfigExt, DynBody},
};
use tower::{BoxError, ServiceBuilder, ServiceExt};

use crate::{Reconnecting, retry_after};

/// The largest buffer of a connection. By default, an idle one keeps 400 KiB after a long list.
const BUFFER_BYTES: usize = 64 << 10;

pub fn client(config: Config) -> kube::Result<Client> {
    let mut connector = TimeoutConnector::new(config.rustls_https_connector_with_connector(tcp())?);
    connector.set_connect_timeout(config.connect_timeout);
    connector.set_read_timeout(config.read_timeout);
    connector.set_write_timeout(config.write_timeout);
    connector.set_reset_reader_on_write(config.reset_reader_on_write);
    let http = legacy::Client::builder(TokioExecutor::new())
        .http1_max_buf_size(BUFFER_BYTES)
        .build(connector);
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        .map_err(BoxError::from)
        .service(Reconnecting::new(http))
        .map_response(|response: Response<_>| {
            retry_after::keep(
                response
                    .map(|body| Box::new(BodyExt::map_err(body, BoxError::from)) as Box<DynBody>),
            )
        });
    Ok(Client::new(service, config.default_namespace))
}

fn tcp() -> HttpConnector {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn connections_send_without_delay() {
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", server.local_addr().unwrap());
        // The second connector is kube's, as the control.
        for (connector, expected) in [(tcp(), true), (HttpConnector::new(), false)] {
            let connection = connector.oneshot(url.parse().unwrap()).await.unwrap();
            assert_eq!(connection.inner().nodelay().unwrap(), expected);
        }
    }
}
