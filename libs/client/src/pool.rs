//! Keeps a retry away from dead connections.
//!
//! When a NAT or a load balancer forgets its connections, all idle ones of a pool are dead, and
//! nothing says so. Each retry would take the next one, and wait for its whole time limit. So when
//! a request gets no response, no connection that has been silent since then is used again.

use std::{
    collections::HashMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesUnordered};
use http::{Request, Response};
use hyper_util::client::legacy::connect::{CaptureConnection, HttpInfo, capture_connection};
use kube::Client;
use tokio::time::{Instant, timeout};
use tower::Service;

/// A request that is given up sooner was no longer needed, and says nothing about the network.
const SHORTEST_SILENCE: Duration = Duration::from_millis(100);
/// After this silence, unknown connections are searched for too, which costs requests.
const SILENCE_FOR_PROBES: Duration = Duration::from_millis(400);
/// How long each round of probes waits for a response.
const PROBE_TIME: Duration = Duration::from_millis(50);
/// How long a connection is remembered: longer than a watch and the idle time after it.
const MEMORY: Duration = Duration::from_secs(600);
/// The most connections that are remembered.
const MAX_CONNECTIONS: usize = 1024;

/// What is known about the connections of one client.
#[derive(Clone, Default)]
pub struct Pool(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    /// Each connection and the time of its last response, by local and remote address.
    connections: HashMap<[SocketAddr; 2], (CaptureConnection, Instant)>,
    needs_probes: bool,
}

/// A request that awaits its response. If it is dropped, the silent connections are retired.
pub struct Pending {
    pool: Pool,
    connection: Option<CaptureConnection>,
    since: Instant,
}

impl Pool {
    fn lock(&self) -> MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows a request that is about to be sent.
    pub fn begin<B>(&self, request: &mut Request<B>) -> Pending {
        Pending {
            pool: self.clone(),
            connection: Some(capture_connection(request)),
            since: Instant::now(),
        }
    }

    /// After a time-out, uses up the dead connections that other users of `client` have opened. A
    /// pool hands out its idle connections before it makes a new one, and closes that of a request
    /// that is dropped. So ever more probes are sent, until one needs a new connection or gets a
    /// response.
    pub async fn flush(&self, client: &Client) {
        if !std::mem::take(&mut self.lock().needs_probes) {
            return;
        }
        let (mut probes, mut connections) = (FuturesUnordered::new(), Vec::new());
        for count in [1, 2, 4, 8, 16, 32] {
            for _ in 0..count {
                let mut probe = Request::new(Vec::new());
                *probe.uri_mut() = http::Uri::from_static("/version");
                connections.push(capture_connection(&mut probe));
                probes.push(client.request_text(probe));
            }
            if timeout(PROBE_TIME, probes.next()).await.is_ok() || !connections.iter().all(is_open)
            {
                return;
            }
        }
    }
}

/// Whether the request got a connection, as far as this layer sees. Only the innermost one does.
fn is_open(connection: &CaptureConnection) -> bool {
    connection.connection_metadata().is_some()
}

impl Pending {
    /// Records that the request's connection is alive.
    pub fn answered<B>(mut self, response: &Response<B>) {
        let connection = self.connection.take().filter(is_open);
        let Some((connection, info)) = connection.zip(response.extensions().get::<HttpInfo>())
        else {
            return;
        };
        let (addresses, now) = ([info.local_addr(), info.remote_addr()], Instant::now());
        let all = &mut self.pool.lock().connections;
        if all.insert(addresses, (connection, now)).is_none() {
            all.retain(|_, (_, at)| now.duration_since(*at) < MEMORY);
            if all.len() > MAX_CONNECTIONS
                && let Some((&oldest, _)) = all.iter().min_by_key(|(_, (_, at))| *at)
            {
                all.remove(&oldest);
            }
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let silence = self.since.elapsed();
        if silence < SHORTEST_SILENCE || !self.connection.as_ref().is_some_and(is_open) {
            return;
        }
        let mut known = self.pool.lock();
        known.needs_probes |= silence >= SILENCE_FOR_PROBES;
        known.connections.retain(|_, (connection, answered_at)| {
            let is_alive = *answered_at > self.since;
            if !is_alive && let Some(connection) = &*connection.connection_metadata() {
                connection.poison();
            }
            is_alive
        });
    }
}

/// A service around hyper's client, with which the retry after a time-out uses a new connection.
/// [`crate::client`] and [`crate::wrap`] do the same.
#[derive(Clone)]
pub struct Reconnecting<S> {
    service: S,
    pool: Pool,
}

impl<S> Reconnecting<S> {
    /// Wraps a service. All of its requests must pass through the result.
    pub fn new(service: S) -> Self {
        Self {
            service,
            pool: Pool::default(),
        }
    }
}

impl<S, B, R> Service<Request<B>> for Reconnecting<S>
where
    S: Service<Request<B>, Response = Response<R>, Future: Send + 'static>,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<S::Response, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.service.poll_ready(context)
    }

    fn call(&mut self, mut request: Request<B>) -> Self::Future {
        let pending = self.pool.begin(&mut request);
        let response = self.service.call(request);
        response
            .map(|response| response.inspect(|response| pending.answered(response)))
            .boxed()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use futures::future::join_all;
    use kube::Config;
    use tokio::{
        io::{AsyncReadExt, AsyncWriteExt},
        net::TcpListener,
        sync::Barrier,
    };

    use super::*;
    use crate::{client, timed, wrap};

    const PARALLEL: usize = 8;

    /// Answers the first requests together, so that each has a connection of its own.
    #[derive(Default)]
    struct Server {
        accepted: AtomicUsize,
        /// The connections with lower numbers are silent.
        alive_from: AtomicUsize,
    }

    async fn serve() -> (Config, Arc<Server>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (server, together) = (Arc::<Server>::default(), Arc::new(Barrier::new(PARALLEL)));
        let state = Arc::clone(&server);
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let (state, together) = (Arc::clone(&state), Arc::clone(&together));
                let number = state.accepted.fetch_add(1, SeqCst);
                tokio::spawn(async move {
                    if number < PARALLEL {
                        together.wait().await;
                    }
                    while stream.read(&mut [0; 4096]).await.is_ok_and(|read| read > 0) {
                        if number >= state.alive_from.load(SeqCst) {
                            let response = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                            let _ = stream.write_all(response).await;
                        }
                    }
                });
            }
        });
        let mut config = Config::new(url.parse().unwrap());
        config.root_cert = Some(Vec::new());
        (config, server)
    }

    async fn responds(client: &Client, limit: Duration) -> bool {
        let request = Request::get("/a").body(Vec::new()).unwrap();
        timed(limit, client.request_text(request)).await.is_ok()
    }

    const LONG: Duration = Duration::from_secs(30);

    async fn fill_pool(client: &Client) {
        let responses = join_all([client; PARALLEL].map(|client| responds(client, LONG))).await;
        assert_eq!(responses, [true; PARALLEL]);
    }

    #[tokio::test]
    async fn the_retry_after_a_time_out_connects_again() {
        let cases = ["own", "own, wrapped", "wrapped", "shared", "control"];
        join_all(cases.map(|case| async move {
            let (config, server) = serve().await;
            let inner = match case {
                "own" | "own, wrapped" => client(config).unwrap(),
                _ => Client::try_from(config).unwrap(),
            };
            let caller = match case {
                "own" | "control" => inner.clone(),
                _ => wrap(inner.clone()),
            };
            fill_pool(if case == "shared" { &inner } else { &caller }).await;
            server.alive_from.store(PARALLEL, SeqCst);
            // After the shorter one there are no probes.
            let limit = match case {
                "shared" => SILENCE_FOR_PROBES * 3,
                _ => SHORTEST_SILENCE * 3,
            };
            assert!(!responds(&caller, limit).await, "{case}");
            let is_control = case == "control";
            let retried = responds(&caller, if is_control { limit } else { LONG }).await;
            assert_eq!(retried, !is_control, "{case}");
        }))
        .await;
    }

    #[tokio::test]
    async fn answered_requests_keep_their_connections() {
        let (config, server) = serve().await;
        let client = wrap(client(config).unwrap());
        fill_pool(&client).await;
        for _ in 0..PARALLEL * 2 {
            assert!(responds(&client, LONG).await);
        }
        assert_eq!(server.accepted.load(SeqCst), PARALLEL);
    }
}
