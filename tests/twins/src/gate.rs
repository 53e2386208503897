//! The server with which a played pod answers a gate. Each pod has a loopback address of its own.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicU16, Ordering::Relaxed},
    },
};

use anyhow::Result;
use parking_lot::Mutex;
use quorate_harness::ports;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinHandle,
};

/// The addresses of all pods.
pub const NETWORK: &str = "127.77.0.0/16";
pub const METRICS_PATH: &str = "/metrics";
/// That is about twenty requests a second for each ready pod.
const REQUESTS_PER_STEP: u64 = 5;

/// The port of all pods, which no other process has.
pub fn port() -> Result<u16> {
    static PORT: OnceLock<u16> = OnceLock::new();
    if let Some(port) = PORT.get() {
        return Ok(*port);
    }
    let reserved = ports::reserve(1)?[0];
    Ok(*PORT.get_or_init(|| reserved))
}

/// What an endpoint answers.
#[derive(Clone, Copy, Default)]
struct Answers {
    passes: bool,
    served: u64,
    failed: u64,
}

impl Answers {
    fn response_to(self, request: &[u8]) -> String {
        let (status, body) = if request.starts_with(format!("GET {METRICS_PATH} ").as_bytes()) {
            let line = |code, count| format!("http_requests_total{{code=\"{code}\"}} {count}\n");
            let (served, failed) = (line(200, self.served), line(500, self.failed));
            (
                "200 OK",
                format!("# TYPE http_requests_total counter\n{served}{failed}"),
            )
        } else if self.passes {
            ("200 OK", String::new())
        } else {
            ("500 Error", String::new())
        };
        let length = body.len();
        format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}")
    }
}

pub struct Endpoint {
    pub address: Ipv4Addr,
    answers: Arc<Mutex<Answers>>,
    server: Option<JoinHandle<()>>,
}

impl Endpoint {
    /// An address at which nothing listens yet.
    pub fn new() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(1);
        let [high, low] = NEXT.fetch_add(1, Relaxed).to_be_bytes();
        Self {
            address: Ipv4Addr::new(127, 77, high, low),
            answers: Arc::default(),
            server: None,
        }
    }

    /// Answers each request with 200 from now on, or with 500. Its metrics are always served.
    pub async fn answer(&mut self, passes: bool) -> Result<()> {
        self.answers.lock().passes = passes;
        if self.server.is_some() {
            return Ok(());
        }
        let (listener, answers) = (
            TcpListener::bind((self.address, port()?)).await?,
            Arc::clone(&self.answers),
        );
        self.server = Some(tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let mut request = [0; 1024];
                if stream.read(&mut request).await.is_ok() {
                    let response = answers.lock().response_to(&request);
                    // The operator may have given up.
                    let _ = stream.write_all(response.as_bytes()).await;
                }
            }
        }));
        Ok(())
    }

    /// Counts the requests that users make in one step of the played kubelet.
    pub fn count_requests(&self) {
        let mut answers = self.answers.lock();
        if answers.passes {
            answers.served += REQUESTS_PER_STEP;
        } else {
            answers.failed += REQUESTS_PER_STEP;
        }
    }

    /// Refuses connections and forgets the counts, as a process that has ended does.
    pub fn close(&mut self) {
        self.server.take().iter().for_each(JoinHandle::abort);
        *self.answers.lock() = Answers::default();
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.close();
    }
}
