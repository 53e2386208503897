//! Takes, renews and releases one lock through the local API.

use std::time::Duration;

use anyhow::{Result, anyhow, bail};
use http::{Method, Request};
use http_body_util::{BodyExt, Full, Limited};
use hyper::{body::Bytes, client::conn::http1};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpStream, UnixStream},
    sync::watch,
    time::{Instant, sleep, timeout},
};

use crate::api::listen::Address;

/// The longest wait that one request may ask for, in seconds.
const LONGEST_WAIT: u64 = 300;
/// The time that the sidecar may need beyond a wait.
const PATIENCE: Duration = Duration::from_secs(20);
/// The time between two requests for the lock.
const PAUSE: Duration = Duration::from_millis(500);
const MAX_RESPONSE: usize = 1 << 16;

#[derive(Debug, clap::Args)]
pub struct Lock {
    /// Address of the local API.
    #[arg(long)]
    api: Address,
    /// Name of the lock.
    #[arg(long)]
    pub name: String,
    /// Name of this container, which is shown with the lock's holders.
    #[arg(long)]
    container: String,
    /// Seconds that others wait if this container or its pod disappears.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u16).range(1..=3600))]
    ttl: u16,
}

#[derive(Deserialize)]
pub struct Lease {
    #[serde(rename = "lease")]
    id: String,
    pub token: u64,
}

enum Call<'l> {
    Acquire { wait: u64 },
    Renew(&'l Lease),
    Release(&'l Lease),
}

impl Lock {
    pub fn ttl(&self) -> Duration {
        Duration::from_secs(self.ttl.into())
    }

    /// Waits for the lock, through outages too. Fails if the request can never succeed.
    pub async fn acquire(&self) -> Result<Lease> {
        // The first answer comes at once, and tells the log who holds the lock.
        let (mut wait, mut has_rights) = (0, false);
        loop {
            let reason = match self.call(Call::Acquire { wait }).await {
                Ok((201, lease)) => return Ok(serde_json::from_value(lease)?),
                Ok((409, problem)) => {
                    has_rights = true;
                    detail(&problem)
                }
                Ok((410 | 429 | 503 | 504, problem)) => detail(&problem),
                // An API server that is starting rejects every request for a moment.
                Ok((502, problem)) if has_rights => detail(&problem),
                Ok((_, problem)) => bail!("lock {}: {}", self.name, detail(&problem)),
                Err(error) => format!("the sidecar does not answer: {error}"),
            };
            eprintln!("waiting for lock {}: {reason}", self.name);
            wait = LONGEST_WAIT;
            sleep(PAUSE).await;
        }
    }

    /// Renews a lease and moves its expiry. Returns the reason when the lock is lost.
    pub async fn keep(&self, lease: &Lease, expiry: &watch::Sender<Instant>) -> String {
        loop {
            let sent = Instant::now();
            match self.call(Call::Renew(lease)).await {
                Ok((200, renewed)) => {
                    let seconds = renewed["validFor"].as_f64().unwrap_or_default();
                    let valid_for = Duration::try_from_secs_f64(seconds).unwrap_or_default();
                    expiry.send_replace(sent + valid_for.min(self.ttl()));
                }
                Ok((404 | 410, problem)) => return detail(&problem),
                _ => {}
            }
            sleep(self.ttl() / 20).await;
        }
    }

    /// A lease that cannot be released lapses.
    pub async fn release(&self, lease: &Lease) {
        let _ = self.call(Call::Release(lease)).await;
    }

    async fn call(&self, call: Call<'_>) -> Result<(u16, Value)> {
        let (method, lease, body, limit) = match call {
            Call::Acquire { wait } => {
                let body = json!({"ttl": self.ttl, "wait": wait}).to_string();
                (
                    Method::POST,
                    None,
                    body,
                    Duration::from_secs(wait) + PATIENCE,
                )
            }
            Call::Renew(lease) => (Method::PUT, Some(lease), String::new(), self.ttl() / 4),
            Call::Release(lease) => (Method::DELETE, Some(lease), String::new(), self.ttl() / 4),
        };
        let mut path = "/v1/locks/".to_owned();
        for byte in self.name.bytes() {
            path += &format!("%{byte:02X}");
        }
        path.extend(lease.map(|lease| format!("/{}", lease.id)));
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("host", "localhost")
            .header("content-type", "application/json")
            .header("quorate-container", &self.container)
            .body(Full::new(Bytes::from(body)))?;
        let response = async {
            match &self.api {
                Address::Tcp(to) => exchange(TcpStream::connect(to).await?, request).await,
                Address::Unix(to) => exchange(UnixStream::connect(to).await?, request).await,
            }
        };
        timeout(limit, response).await?
    }
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Full<Bytes>>,
) -> Result<(u16, Value)> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    // The connection ends when the sender is dropped.
    let response = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, MAX_RESPONSE).collect().await;
        let bytes = body.map_err(|error| anyhow!(error))?.to_bytes();
        let body = serde_json::from_slice(&bytes).unwrap_or_default();
        Ok((head.status.as_u16(), body))
    };
    tokio::join!(response, connection).0
}

fn detail(problem: &Value) -> String {
    problem["detail"].as_str().unwrap_or("no reason").to_owned()
}
