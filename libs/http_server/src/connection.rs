//! Serves one connection, and knows whether it has a complete request.

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use axum::Router;
use http_body_util::{BodyExt, Limited};
use hyper::{
    Request, Response,
    body::{Body, Bytes, Incoming},
    server::conn::http1,
    service::service_fn,
};
use hyper_util::rt::{TokioIo, TokioTimer};
use parking_lot::Mutex;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{Semaphore, watch},
    time::Instant,
};
use tower::{BoxError, ServiceExt};

/// The most bytes of a body that a handler can read. A handler may have a lower limit.
pub const MAX_BODY_BYTES: usize = 1 << 20;
/// How long a client may take to send a request's head. Idle connections end after this time, too.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// The size of a connection's read buffer, which limits a request's head.
pub const MAX_HEADER_BYTES: usize = 8 * 1024;
/// The most large bodies that a server receives at once. Further ones wait.
pub const MAX_UPLOADS: usize = 16;
/// The default size up to which a body is not large.
pub const SMALL_BODY_BYTES: u64 = 8 * 1024;

/// The bytes of a connection.
pub trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// The state of a connection.
pub struct Connection {
    router: Router,
    uploads: Arc<Semaphore>,
    small_body_bytes: u64,
    waiting_since: Mutex<Option<Instant>>,
}

impl Connection {
    pub fn new(router: Router, uploads: Arc<Semaphore>, small_body_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            router,
            uploads,
            small_body_bytes,
            waiting_since: Mutex::new(Some(Instant::now())),
        })
    }

    /// Since when the connection waits for a complete request; `None` while one is served.
    pub fn waiting_since(&self) -> Option<Instant> {
        *self.waiting_since.lock()
    }

    /// Serves requests until the client closes the connection or the server ends.
    pub async fn serve(
        self: Arc<Self>,
        socket: Box<dyn Socket>,
        mut ending: watch::Receiver<bool>,
    ) {
        let service = service_fn(move |request| Arc::clone(&self).respond(request));
        let served = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(HEADER_TIMEOUT)
            .max_buf_size(MAX_HEADER_BYTES)
            .serve_connection(TokioIo::new(socket), service);
        let mut served = pin!(served);
        let ends = async { drop(ending.wait_for(|ending| *ending).await) };
        tokio::select! {
            // Clients may hang up at any time.
            _ = served.as_mut() => return,
            () = ends => served.as_mut().graceful_shutdown(),
        }
        let _ = served.await;
    }

    async fn respond(
        self: Arc<Self>,
        request: Request<Incoming>,
    ) -> Result<Response<axum::body::Body>, Infallible> {
        let upload = match request.body().size_hint().upper() {
            Some(bytes) if bytes <= self.small_body_bytes => None,
            _ => Arc::clone(&self.uploads).acquire_owned().await.ok(),
        };
        let connection = Arc::clone(&self);
        // A handler drops the body when it has read it, or has no use for it.
        let received = OnDrop(move || *connection.waiting_since.lock() = None);
        let request =
            request.map(|body| holding(Limited::new(body, MAX_BODY_BYTES), (received, upload)));
        let response = self.router.clone().oneshot(request).await?;
        let sent = OnDrop(move || *self.waiting_since.lock() = Some(Instant::now()));
        Ok(response.map(|body| holding(body, sent)))
    }
}

/// Returns the same body, which keeps `guard` until it is dropped.
fn holding<B>(body: B, guard: impl Send + 'static) -> axum::body::Body
where
    B: Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
{
    axum::body::Body::new(body.map_err(move |error| {
        let _held = &guard;
        error
    }))
}

struct OnDrop<F: FnMut()>(F);

impl<F: FnMut()> Drop for OnDrop<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}
