//! Calls servers that speak JSON: API servers, etcd, and the local API of sidecars.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use anyhow::Result;
use http::Request;
use kube::{Client, Config};
use quorate_client::{ApiError, call};
use serde_json::Value;
use tokio::time::{Instant, sleep};

const CALL_LIMIT: Duration = Duration::from_secs(10);
/// Longer than any outage of a round.
const RETRY_LIMIT: Duration = Duration::from_secs(180);

/// Equivalent servers, which are called in turns.
#[derive(Clone)]
pub struct JsonApi {
    clients: Vec<Client>,
    turn: Arc<AtomicUsize>,
}

/// Returns a client without TLS.
fn plain_client(url: &str) -> Result<Client> {
    let mut config = Config::new(url.parse()?);
    // Otherwise each client loads the system's certificates.
    config.root_cert = Some(Vec::new());
    Ok(quorate_client::client(config)?)
}

/// Returns a request. A PATCH is a merge patch.
pub fn request(method: &str, path: &str, body: &Value) -> Result<Request<Vec<u8>>> {
    let request = Request::builder().method(method).uri(path);
    if body.is_null() {
        return Ok(request.body(Vec::new())?);
    }
    let type_ = match method {
        "PATCH" => "application/merge-patch+json",
        _ => "application/json",
    };
    Ok(request
        .header("content-type", type_)
        .body(serde_json::to_vec(body)?)?)
}

/// Repeats an action until it succeeds.
pub async fn retry<T, F: Future<Output = Result<T>>>(mut action: impl FnMut() -> F) -> Result<T> {
    let began = Instant::now();
    loop {
        match action().await {
            Err(_) if began.elapsed() < RETRY_LIMIT => sleep(Duration::from_millis(200)).await,
            result => return result,
        }
    }
}

impl JsonApi {
    pub fn new(clients: Vec<Client>) -> Self {
        Self {
            clients,
            turn: Arc::default(),
        }
    }

    pub fn at(urls: &[String]) -> Result<Self> {
        let clients = urls.iter().map(|url| plain_client(url));
        Ok(Self::new(clients.collect::<Result<_>>()?))
    }

    pub fn next_client(&self) -> Client {
        self.clients[self.turn.fetch_add(1, Ordering::Relaxed) % self.clients.len()].clone()
    }

    pub async fn send(&self, request: Request<Vec<u8>>) -> Result<Value> {
        let name = format!("{} {}", request.method(), request.uri());
        let text = call(
            CALL_LIMIT,
            || name,
            self.next_client().request_text(request),
        )
        .await?;
        // Some responses have no body.
        Ok(serde_json::from_str(&text).unwrap_or_default())
    }

    pub async fn once(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        self.send(request(method, path, body)?).await
    }

    /// Repeats a call until it has its effect. Returns null if an object to create exists, or one
    /// to delete does not.
    pub async fn call(&self, method: &str, path: &str, body: &Value) -> Result<Value> {
        retry(|| async {
            self.once(method, path, body).await.or_else(|error| {
                match (method, error.downcast_ref().and_then(ApiError::code)) {
                    ("POST", Some(409)) | ("DELETE", Some(404)) => Ok(Value::Null),
                    _ => Err(error),
                }
            })
        })
        .await
    }

    pub async fn post(&self, path: &str, body: Value) -> Result<Value> {
        self.call("POST", path, &body).await
    }

    pub async fn patch(&self, path: &str, patch: Value) -> Result<()> {
        self.call("PATCH", path, &patch).await.map(drop)
    }

    pub async fn delete(&self, path: &str) -> Result<()> {
        self.call("DELETE", path, &Value::Null).await.map(drop)
    }
}

/// Returns the path of `RESOURCE`, or of `RESOURCE/NAME`, in a namespace.
pub fn path(namespace: &str, object: &str) -> String {
    let group = match object.split(['/', '?']).next() {
        Some("pods" | "secrets" | "configmaps" | "serviceaccounts") => "api/v1",
        Some("leases") => "apis/coordination.k8s.io/v1",
        Some("roles" | "rolebindings") => "apis/rbac.authorization.k8s.io/v1",
        _ => "apis/quorate.io/v1alpha1",
    };
    format!("/{group}/namespaces/{namespace}/{object}")
}
