//! The HTTP/1.1 server of operator and sidecar. It limits connections, the size of a request, and
//! the time for its head, so that no client can exhaust the process.

mod connection;

use std::{io, pin::Pin, sync::Arc, time::Duration};

use axum::Router;
use tokio::{
    io::AsyncWriteExt,
    net::TcpListener,
    sync::{Semaphore, watch},
    task::{AbortHandle, yield_now},
    time::{sleep, timeout},
};

use self::connection::{Connection, HEADER_TIMEOUT, MAX_UPLOADS, SMALL_BODY_BYTES};
pub use self::connection::{MAX_BODY_BYTES, Socket};

/// The most connections of a server at once, streams included, unless it sets another limit.
pub const MAX_CONNECTIONS: u16 = 128;
/// The delay after a failed `accept`, most often for lack of file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(200);
/// How long responses in progress may delay the end. Streams may never end by themselves.
const END_LIMIT: Duration = Duration::from_secs(1);

/// The place where a server accepts connections.
pub enum Listener {
    /// On an address.
    Tcp(TcpListener),
    /// On a Unix socket.
    #[cfg(unix)]
    Unix(tokio::net::UnixListener),
}

impl From<TcpListener> for Listener {
    fn from(listener: TcpListener) -> Self {
        Self::Tcp(listener)
    }
}

impl Listener {
    async fn accept(&self) -> io::Result<Box<dyn Socket>> {
        Ok(match self {
            Self::Tcp(listener) => {
                let (stream, _) = listener.accept().await?;
                // The parts of a stream are small and must arrive at once.
                let _ = stream.set_nodelay(true);
                Box::new(stream)
            }
            #[cfg(unix)]
            Self::Unix(listener) => Box::new(listener.accept().await?.0),
        })
    }
}

/// The response to connections beyond the limit, beside its status 503.
struct Refusal {
    media_type: &'static str,
    body: String,
}

/// What a connection does before HTTP, such as the handshake of TLS.
pub type Handshake = Pin<Box<dyn Future<Output = io::Result<Box<dyn Socket>>> + Send>>;

/// A server.
pub struct Server {
    listener: Listener,
    router: Router,
    small_body_bytes: u64,
    handshake: Box<dyn Fn(Box<dyn Socket>) -> Handshake + Send + Sync>,
    /// Without it, the oldest connection makes room for a new one.
    refusal: Option<Refusal>,
    max_connections: u16,
    /// One for each connection.
    slots: Arc<Semaphore>,
    ending: watch::Sender<bool>,
}

impl Server {
    /// Creates a server that serves these routes once it runs. At the limit, a new connection ends
    /// the one that has waited longest for a complete request, or else the oldest one. So no client
    /// keeps the kubelet from its probes.
    #[must_use]
    pub fn new(listener: impl Into<Listener>, router: Router) -> Self {
        Self {
            listener: listener.into(),
            router,
            small_body_bytes: SMALL_BODY_BYTES,
            handshake: Box::new(|socket| Box::pin(async { Ok(socket) })),
            refusal: None,
            max_connections: MAX_CONNECTIONS,
            slots: Arc::new(Semaphore::new(MAX_CONNECTIONS.into())),
            ending: watch::Sender::new(false),
        }
    }

    /// Receives bodies up to this size at once, even while clients stall larger ones. Each
    /// connection may hold one.
    #[must_use]
    pub fn with_small_bodies(mut self, bytes: u64) -> Self {
        self.small_body_bytes = bytes;
        self
    }

    /// Begins each connection with a handshake, during which it counts as waiting for a request.
    #[must_use]
    pub fn with_handshake(
        self,
        handshake: impl Fn(Box<dyn Socket>) -> Handshake + Send + Sync + 'static,
    ) -> Self {
        Self {
            handshake: Box::new(handshake),
            ..self
        }
    }

    /// Sets the most connections at once.
    #[must_use]
    pub fn with_max_connections(self, max_connections: u16) -> Self {
        Self {
            max_connections,
            slots: Arc::new(Semaphore::new(max_connections.into())),
            ..self
        }
    }

    /// Keeps every connection that has a complete request. If all have one, responds to those
    /// beyond the limit with 503 and this body.
    #[must_use]
    pub fn with_refusal(self, media_type: &'static str, body: String) -> Self {
        Self {
            refusal: Some(Refusal { media_type, body }),
            ..self
        }
    }

    /// Accepts and serves connections until the future is dropped.
    pub async fn run(&self) {
        let uploads = Arc::new(Semaphore::new(MAX_UPLOADS));
        // Oldest first.
        let mut open: Vec<(Arc<Connection>, AbortHandle)> = Vec::new();
        loop {
            let socket = match self.listener.accept().await {
                Ok(socket) => socket,
                Err(error) => {
                    tracing::warn!("the HTTP server cannot accept a connection: {error}");
                    sleep(ACCEPT_RETRY).await;
                    continue;
                }
            };
            // Requests that have arrived are read first, and a flood leaves time for other work.
            yield_now().await;
            open.retain(|(_, task)| !task.is_finished());
            if open.len() >= self.max_connections.max(1).into() {
                let waiting = open
                    .iter()
                    .enumerate()
                    .filter_map(|(index, (connection, _))| {
                        Some((connection.waiting_since()?, index))
                    });
                let evicted = match (waiting.min(), &self.refusal) {
                    (Some((_, index)), _) => index,
                    (None, None) => 0,
                    (None, Some(refusal)) => {
                        refuse(socket, refusal).await;
                        continue;
                    }
                };
                open.remove(evicted).1.abort();
            }
            // The semaphore is never closed.
            let Ok(slot) = Arc::clone(&self.slots).acquire_owned().await else {
                return;
            };
            let connection = Connection::new(
                self.router.clone(),
                Arc::clone(&uploads),
                self.small_body_bytes,
            );
            let (served, ending) = (Arc::clone(&connection), self.ending.subscribe());
            let handshake = (self.handshake)(socket);
            let task = tokio::spawn(async move {
                if let Ok(Ok(socket)) = timeout(HEADER_TIMEOUT, handshake).await {
                    served.serve(socket, ending).await;
                }
                drop(slot);
            });
            open.push((connection, task.abort_handle()));
        }
    }

    /// Closes idle connections, and waits until responses in progress are sent, but at most a
    /// second. Call it when [`Server::run`] has ended.
    pub async fn end(&self) {
        self.ending.send_replace(true);
        let all = self.slots.acquire_many(self.max_connections.into());
        // Longer responses are cut when the process ends.
        let _ = timeout(END_LIMIT, all).await;
    }
}

async fn refuse(mut connection: Box<dyn Socket>, Refusal { media_type, body }: &Refusal) {
    let response = format!(
        "HTTP/1.1 503 Service Unavailable\r\ncontent-type: {media_type}\r\n\
         content-length: {}\r\nretry-after: 1\r\nconnection: close\r\n\r\n{body}",
        body.len()
    );
    // The response fits into the empty send buffer. A client that does not take it at once does
    // not get it.
    let _ = timeout(ACCEPT_RETRY, async {
        connection.write_all(response.as_bytes()).await?;
        connection.shutdown().await
    })
    .await;
}

#[cfg(test)]
mod tests {
    use axum::routing::{get, post};
    use hyper::body::Bytes;
    use tokio::{io::AsyncReadExt, net::TcpStream, sync::Notify, time::Instant};

    use super::{connection::MAX_HEADER_BYTES, *};

    async fn start(router: Router) -> (Arc<Server>, String) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let server = Arc::new(Server::new(listener, router));
        let running = Arc::clone(&server);
        tokio::spawn(async move { running.run().await });
        (server, address)
    }

    async fn open(address: &str, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    async fn response(mut stream: TcpStream) -> String {
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    #[tokio::test]
    async fn the_end_waits_for_responses_not_for_clients() {
        let (asked, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (begun, wait) = (Arc::clone(&asked), Arc::clone(&go));
        let slow = move || async move {
            begun.notify_one();
            wait.notified().await;
            "done"
        };
        let (server, address) = start(Router::new().route("/", get(slow))).await;
        let idle = open(&address, "").await;
        let busy = open(&address, "GET / HTTP/1.1\r\nhost: x\r\n\r\n").await;
        asked.notified().await;
        let start = Instant::now();
        tokio::join!(server.end(), async { go.notify_one() });
        assert!(response(busy).await.ends_with("\r\n\r\ndone"));
        assert_eq!(response(idle).await, "");
        assert!(start.elapsed() < HEADER_TIMEOUT, "the end closes idle ones");
    }

    #[tokio::test]
    async fn idle_clients_do_not_keep_others_out() {
        let (_server, address) = start(Router::new().route("/", get(|| async { "ok" }))).await;
        let mut idle = Vec::new();
        for _ in 0..MAX_CONNECTIONS {
            idle.push(open(&address, "").await);
        }
        let request = "GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
        let probe = response(open(&address, request).await).await;
        assert!(probe.ends_with("\r\n\r\nok"), "{probe}");
    }

    #[tokio::test]
    async fn a_flood_does_not_end_a_complete_request() {
        let (asked, go) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
        let (begun, wait) = (Arc::clone(&asked), Arc::clone(&go));
        let slow = move || async move {
            begun.notify_one();
            wait.notified().await;
            "done"
        };
        let (_server, address) = start(Router::new().route("/", get(slow).post(size))).await;
        let oldest = open(&address, "GET / HTTP/1.0\r\n\r\n").await;
        asked.notified().await;
        let floods = [
            "",
            "GET / HT",
            "POST / HTTP/1.1\r\ncontent-length: 9\r\n\r\nx",
            "GET /idle HTTP/1.1\r\n\r\n",
        ];
        for start in floods {
            let mut flood = Vec::new();
            for _ in 0..MAX_CONNECTIONS {
                flood.push(open(&address, start).await);
            }
            // It ends by a reset if the server has not read everything.
            let _ = flood[0].read_to_end(&mut Vec::new()).await;
        }
        go.notify_one();
        assert!(response(oldest).await.ends_with("done"));
    }

    /// Sends the start of a request over a connection in memory, which works in virtual time.
    async fn in_memory(uploads: &Arc<Semaphore>, start: &str) -> tokio::io::DuplexStream {
        let (mut client, socket) = tokio::io::duplex(1 << 16);
        let connection = Connection::new(
            Router::new().route("/", post(size)),
            Arc::clone(uploads),
            SMALL_BODY_BYTES,
        );
        tokio::spawn(async move {
            let (_never, ending) = watch::channel(false);
            connection.serve(Box::new(socket), ending).await;
        });
        client.write_all(start.as_bytes()).await.unwrap();
        client
    }

    #[tokio::test(start_paused = true)]
    async fn a_head_that_trickles_in_is_cut_off() {
        let mut client = in_memory(&Arc::new(Semaphore::new(1)), "GET / HTTP/1.1\r\nx: ").await;
        let start = Instant::now();
        while client.write_all(b"x").await.is_ok() {
            sleep(Duration::from_secs(1)).await;
        }
        assert!(start.elapsed().abs_diff(HEADER_TIMEOUT).as_secs() <= 1);
    }

    #[tokio::test(start_paused = true)]
    async fn large_bodies_take_turns_and_small_ones_pass() {
        let uploads = Arc::new(Semaphore::new(1));
        let post = |size| {
            format!(
                "POST / HTTP/1.1\r\ncontent-length: {size}\r\n\r\n{}",
                "x".repeat(size)
            )
        };
        let unfinished = in_memory(&uploads, &post(9000)[..100]).await;
        let mut large = in_memory(&uploads, &post(9000)).await;
        let mut small = in_memory(&uploads, &post(9)).await;
        assert!(timeout(END_LIMIT, small.read_u8()).await.is_ok());
        assert!(timeout(END_LIMIT, large.read_u8()).await.is_err());
        drop(unfinished);
        assert!(timeout(END_LIMIT, large.read_u8()).await.is_ok());
    }

    async fn size(body: Bytes) -> String {
        body.len().to_string()
    }

    #[tokio::test]
    async fn heads_and_bodies_are_limited() {
        let (_server, address) = start(Router::new().route("/", post(size))).await;
        let post = |size: usize| {
            let head = "POST / HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length:";
            format!("{head} {size}\r\n\r\n{}", "x".repeat(size))
        };
        let longest = open(&address, &post(MAX_BODY_BYTES)).await;
        assert!(response(longest).await.ends_with("\r\n\r\n1048576"));
        let too_long = open(&address, &post(MAX_BODY_BYTES + 1)).await;
        assert!(response(too_long).await.starts_with("HTTP/1.1 413 "));
        let head = format!("{:x<MAX_HEADER_BYTES$}", "GET / HTTP/1.1\r\nx: ");
        let endless = open(&address, &head).await;
        assert!(response(endless).await.starts_with("HTTP/1.1 431 "));
    }
}
