//! The admission webhooks: one injects sidecars, for clusters without mutating admission policies,
//! one leads the pods of protected workloads to their copies, one warns, and one holds a deploy
//! tool until a config's status is current. Every replica serves them.
//!
//! `rotation`, `protection` and `current_status` call the API server. An injection depends only on
//! its request.

mod certificates;
mod current_status;
mod protection;
mod review;
mod rotation;
mod shared_reads;
mod throttling;
mod warnings;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use anyhow::Context;
use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::State,
    response::IntoResponse,
    routing::{get, post},
};
use http::StatusCode;
use kube::Client;
use quorate_crds::WorkloadRef;
use quorate_http_server::{MAX_BODY_BYTES, Server, Socket};
use quorate_injection::Parameters;
use quorate_judge::{Key, observed::is_generated};
use quorate_protection::Level;
use rustls::ServerConfig;
use tokio::{
    net::TcpListener,
    sync::{Mutex, Semaphore, SemaphorePermit},
    task::spawn_blocking,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use self::{review::review_neighbours, rotation::Rotation};
use crate::Operator;

pub use review::review;

/// How long a client may take to send a request's body.
const BODY_TIMEOUT: Duration = Duration::from_secs(5);
/// Reviews up to this size never wait behind clients that stall their uploads.
const USUAL_REVIEW_BYTES: u64 = 64 * 1024;
/// The most bytes of requests that wait for their review.
const MAX_WAITING_BYTES: usize = 8 << 20;

/// The settings of the webhook.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Its Service and its Secret. Its configuration has the same name.
    pub objects: Key,
    /// The address that it listens on.
    pub listen: SocketAddr,
    /// Image and defaults of sidecars.
    pub parameters: Parameters,
}

/// The webhook of one replica.
pub struct Webhook {
    server: Server,
    rotation: Arc<Rotation>,
}

impl Webhook {
    /// Opens the port.
    ///
    /// # Errors
    /// The address cannot be used.
    pub async fn bind(
        settings: Settings,
        operator: &Arc<Operator>,
        client: &Client,
    ) -> anyhow::Result<Self> {
        let Settings {
            objects,
            listen,
            parameters,
        } = settings;
        let listener = TcpListener::bind(listen)
            .await
            .with_context(|| format!("--webhook-listen {listen}: cannot listen there"))?;
        let installation = warnings::Installation {
            namespace: objects.namespace.clone(),
            protected: operator.store.protections.kinds.clone(),
        };
        let rotation = Arc::new(Rotation::new(objects, &operator.health));
        let tls = ServerConfig::builder_with_provider(quorate_tls::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(rotation.clone());
        let tls = TlsAcceptor::from(Arc::new(tls));
        let of_store = Arc::clone(operator);
        let other_protection = move |namespace: &str, workload: &WorkloadRef| {
            let store = &of_store.store;
            let configs = store.protections.configs_of(namespace, workload);
            let mut configs = configs.iter().filter_map(|key| store.config(key));
            (
                store.protections.label(namespace).unwrap_or(Level::Off),
                configs.any(|config| !is_generated(&config)),
            )
        };
        let mut routes = routes(parameters, installation, other_protection)
            .merge(current_status::routes(Arc::clone(operator), client.clone()));
        if operator.store.protections.is_enabled {
            routes = routes.merge(protection::routes(Arc::clone(operator), client.clone()));
        }
        let server = Server::new(listener, routes)
            .with_small_bodies(USUAL_REVIEW_BYTES)
            .with_handshake(move |socket| {
                let accepted = tls.accept(socket);
                Box::pin(async { Ok(Box::new(accepted.await?) as Box<dyn Socket>) })
            });
        Ok(Self { server, rotation })
    }

    /// Serves requests and maintains the certificates, forever.
    pub async fn run(&self, client: &Client, operator: &Operator) {
        tokio::join!(self.server.run(), self.rotation.run(client, operator));
    }

    /// Waits shortly for responses in progress.
    pub async fn end(&self) {
        self.server.end().await;
    }
}

struct Reviewer {
    /// The lock allows one review at a time, so that a flood takes one thread.
    parameters: Arc<Mutex<Parameters>>,
    waiting_bytes: Semaphore,
}

fn routes(
    parameters: Parameters,
    installation: warnings::Installation,
    other_protection: impl Fn(&str, &WorkloadRef) -> (Level, bool) + Clone + Send + Sync + 'static,
) -> Router {
    let installation = Arc::new(installation);
    let warn = move |body: &[u8], parameters: &Parameters| {
        warnings::review(body, parameters, &installation, &other_protection)
    };
    Router::new()
        .route(
            "/warn",
            post(async move |state, body| inject(warn, state, body).await),
        )
        .route(
            "/inject",
            post(async |state, body| inject(review, state, body).await),
        )
        // In an upgrade, the replicas of two releases serve the same webhooks, so paths must stay.
        .route(
            "/inject-annotated",
            post(async |state, body| inject(review, state, body).await),
        )
        .route(
            "/neighbours",
            post(async |state, body| inject(review_neighbours, state, body).await),
        )
        // Without a certificate, no probe gets this far.
        .route("/readyz", get(async || "ok\n"))
        .with_state(Arc::new(Reviewer {
            parameters: Arc::new(Mutex::new(parameters)),
            waiting_bytes: Semaphore::new(MAX_WAITING_BYTES),
        }))
}

async fn inject(
    review: impl FnOnce(&[u8], &Parameters) -> Result<serde_json::Value, StatusCode> + Send + 'static,
    State(reviewer): State<Arc<Reviewer>>,
    body: Body,
) -> Result<impl IntoResponse, StatusCode> {
    let (body, _waiting) = read_body(body, &reviewer.waiting_bytes).await?;
    let parameters = Arc::clone(&reviewer.parameters).lock_owned().await;
    let response = spawn_blocking(move || review(&body, &parameters))
        .await
        .map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)??;
    Ok(respond(&response))
}

/// Reads a request, and takes its size from the bytes that may wait.
async fn read_body(
    body: Body,
    waiting_bytes: &Semaphore,
) -> Result<(Bytes, SemaphorePermit<'_>), StatusCode> {
    let body = timeout(BODY_TIMEOUT, to_bytes(body, MAX_BODY_BYTES))
        .await
        .map_err(|_| StatusCode::REQUEST_TIMEOUT)?
        .map_err(|_| StatusCode::PAYLOAD_TOO_LARGE)?;
    let waiting = waiting_bytes
        .try_acquire_many(body.len().try_into().unwrap_or(u32::MAX))
        .map_err(|_| StatusCode::TOO_MANY_REQUESTS)?;
    Ok((body, waiting))
}

fn respond(review: &serde_json::Value) -> impl IntoResponse + use<> {
    // An API server would keep using an open connection to a replica that ends, or whose node is
    // gone, and it repeats no call.
    let headers = [
        ("content-type", "application/json"),
        ("connection", "close"),
    ];
    (headers, review.to_string())
}

#[cfg(test)]
mod tests {
    use tower::ServiceExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn slow_and_large_bodies_are_refused() {
        let endless = futures::stream::pending::<std::io::Result<Vec<u8>>>();
        for (body, status) in [
            (Body::from_stream(endless), 408),
            (Body::from(vec![b' '; MAX_BODY_BYTES + 1]), 413),
            (Body::from("{}"), 400),
            (Body::from(r#"{"request": {"uid": "1"}}"#), 200),
        ] {
            let request = http::Request::post("/inject").body(body).unwrap();
            let response = routes(
                Parameters::default(),
                warnings::Installation::default(),
                |_, _| (Level::Off, false),
            )
            .oneshot(request)
            .await;
            assert_eq!(response.unwrap().status(), status);
        }
    }
}
