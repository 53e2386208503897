//! Serves the logs of played pods in place of a kubelet: an access log in which all requests
//! succeed.

use std::{collections::BTreeMap, sync::Arc};

use anyhow::Result;
use axum::{Router, extract::Query, routing::get};
use http::Request;
use jiff::{SignedDuration, Timestamp};
use quorate_harness::certificates::Authority;
use quorate_http_server::{Server, Socket};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use serde_json::json;
use tokio::{net::TcpListener, task::JoinHandle};
use tokio_rustls::TlsAcceptor;

use crate::{manifests::NODES, site::Site};

/// With its timestamp and its line break, this has 130 bytes.
const LINE: &str = r#"10.0.0.1 - - [08/Jan/2027:10:00:00 +0000] "GET /api/items/123456 HTTP/1.1" 200 3 "-" "shop/1.4.10""#;

/// The server, which runs until this is dropped.
pub struct Logs(JoinHandle<()>);

impl Logs {
    /// Has every container log so many lines in a second.
    pub async fn serve(site: &Site, rate: u32) -> Result<Self> {
        let folder = tempfile::tempdir()?;
        Authority::new(folder.path(), &[])?.issue("kubelet", "kubelet", None)?;
        let certificate = CertificateDer::from_pem_file(folder.path().join("kubelet.crt"))?;
        let key = PrivateKeyDer::from_pem_file(folder.path().join("kubelet.key"))?;
        let tls = ServerConfig::builder_with_provider(quorate_tls::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)?;
        let tls = TlsAcceptor::from(Arc::new(tls));

        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let status = json!({"status": {
            "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
            "daemonEndpoints": {"kubeletEndpoint": {"Port": listener.local_addr()?.port()}},
        }});
        for node in NODES {
            let patch = Request::patch(format!("/api/v1/nodes/{node}/status"))
                .header("content-type", "application/merge-patch+json")
                .body(status.to_string().into_bytes())?;
            site.client.request_text(patch).await?;
        }
        let answer = move |Query(query)| async move { answer(&query, rate, Timestamp::now()) };
        let routes = Router::new().route("/containerLogs/{*container}", get(answer));
        let server = Server::new(listener, routes).with_handshake(move |socket| {
            let accepted = tls.accept(socket);
            Box::pin(async { Ok(Box::new(accepted.await?) as Box<dyn Socket>) })
        });
        Ok(Self(tokio::spawn(async move { server.run().await })))
    }
}

impl Drop for Logs {
    fn drop(&mut self) {
        self.0.abort();
    }
}

fn answer(query: &BTreeMap<String, String>, rate: u32, now: Timestamp) -> String {
    let number = |name: &str| query.get(name)?.parse::<u32>().ok();
    let pause = SignedDuration::from_secs(1) / rate.cast_signed();
    let since = query.get("sinceTime").and_then(|time| time.parse().ok());
    let of_tail = number("tailLines").map(|lines| now - pause * lines.cast_signed());
    let (mut time, mut log) = (since.max(of_tail).unwrap_or(now), String::new());
    let limit = number("limitBytes").unwrap_or(1 << 20) as usize;
    while time < now && log.len() < limit {
        log += &format!("{time:.9} {LINE}\n");
        time += pause;
    }
    log.truncate(limit);
    log
}
