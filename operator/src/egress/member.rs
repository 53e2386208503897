//! The client for the API server of a ClusterQuorum's member.

use http::{Response, StatusCode, header::CONTENT_TYPE};
use http_body_util::{Either, Full};
use hyper::body::{Bytes, Incoming};
use hyper_util::{client::legacy, rt::TokioExecutor};
use kube::{Client, Config, client::ConfigExt};
use serde_json::json;
use tokio::time::timeout;
use tower::{BoxError, ServiceBuilder, ServiceExt, service_fn};

use super::{Connector, ProxyConnector, buffers::charged_to, describe_failure};
use crate::api::CALL_LIMIT;

/// The buffer of a connection, and so the longest head of a response.
const BUFFER_BYTES: usize = 16 << 10;

/// Returns a client that only connects to allowed addresses, and whose errors have no text of the
/// server. kube's own builder takes no connector.
///
/// # Errors
/// TLS or the credentials cannot be set up.
pub fn member_client(connector: &Connector, config: Config) -> kube::Result<Client> {
    let namespace = &connector.namespace;
    let connector = ProxyConnector::new(connector.clone(), config.proxy_url.clone());
    let tcp = service_fn(move |url| in_time(connector.clone().oneshot(url)));
    let tls = config.rustls_https_connector_with_connector(tcp)?;
    let service = ServiceBuilder::new()
        .layer(config.base_uri_layer())
        .option_layer(config.auth_layer()?)
        .layer(config.extra_headers_layer()?)
        // A watch has no time limit of its caller.
        .map_future(in_time)
        .map_response(without_error_text)
        .map_err(|error: legacy::Error| BoxError::from(describe_failure(&error)))
        .service(quorate_client::Reconnecting::new(
            legacy::Client::builder(TokioExecutor::new())
                .http1_max_buf_size(BUFFER_BYTES)
                .build(tls),
        ));
    let client = Client::new(service, config.default_namespace);
    Ok(quorate_client::wrap(charged_to(namespace, client)))
}

async fn in_time<T>(step: impl Future<Output = Result<T, BoxError>>) -> Result<T, BoxError> {
    timeout(CALL_LIMIT, step).await?
}

/// Replaces the body of an error by a `Status` that only has its code.
fn without_error_text(mut response: Response<Incoming>) -> Response<Either<Incoming, Full<Bytes>>> {
    let code = response.status();
    if code.is_success() {
        return response.map(Either::Left);
    }
    // kube would parse the body of a redirect as the object that it asked for.
    if !code.is_client_error() && !code.is_server_error() {
        *response.status_mut() = StatusCode::BAD_GATEWAY;
    }
    // Without this header, the client takes the delay from `Retry-After`.
    response.headers_mut().remove(CONTENT_TYPE);
    let message = code.canonical_reason().unwrap_or("an error");
    let status = json!({"status": "Failure", "code": code.as_u16(), "message": message, "reason": message.replace(' ', "")});
    response.map(|_| Either::Right(status.to_string().into()))
}

#[cfg(test)]
mod tests {
    use quorate_client::describe;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
    };

    use super::*;

    /// Returns the URL of a server that is no API server, and responds with a secret. It also
    /// accepts `CONNECT` with the password `p@ss`, and then responds itself.
    async fn stranger(code: u16) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                if String::from_utf8_lossy(&request).contains("Basic dTpwQHNz") {
                    let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await;
                    let _ = stream.read(&mut request).await;
                }
                let response = format!("HTTP/1.1 {code} hunter2\r\n\r\n\"hunter2\"");
                let _ = stream.write_all(response.as_bytes()).await;
            }
        });
        url
    }

    async fn error(allowed: &str, server: &str, proxy: Option<&str>) -> String {
        let mut config = Config::new(server.parse().unwrap());
        config.proxy_url = proxy.map(|url| url.parse().unwrap());
        config.root_cert = Some(Vec::new());
        let client =
            member_client(&Connector::new(&allowed.parse().unwrap(), "shop"), config).unwrap();
        describe(&client.apiserver_version().await.unwrap_err())
    }

    #[tokio::test]
    async fn a_member_and_its_proxy_need_allowed_addresses() {
        let here = stranger(403).await;
        let proxy = here.replace("//", "//u:p%40ss@");
        for (allowed, server, proxy, expected) in [
            ("*", &*here, None, "is not allowed"),
            ("127.0.0.1", &here, None, "(403)"),
            (
                "127.0.0.2",
                "http://127.0.0.2",
                Some(&*proxy),
                "is not allowed",
            ),
            (
                "127.0.0.1",
                "http://127.0.0.2",
                Some(&proxy),
                "is not allowed",
            ),
            ("127.0.0.0/8", "http://127.0.0.2", Some(&proxy), "(403)"),
        ] {
            let error = error(allowed, server, proxy).await;
            assert!(error.contains(expected), "{allowed} {server}: {error}");
        }
    }

    #[tokio::test]
    async fn errors_have_no_text_of_a_members_server() {
        for code in [200, 302, 404, 500] {
            let error = error("127.0.0.1", &stranger(code).await, None).await;
            assert!(!error.contains("hunter2"), "{error}");
        }
        // Negative control.
        let plain = Client::try_from(Config::new(stranger(500).await.parse().unwrap())).unwrap();
        let error = describe(&plain.apiserver_version().await.unwrap_err());
        assert!(error.contains("hunter2"), "{error}");
    }
}
