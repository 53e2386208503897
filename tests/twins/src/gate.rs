//! The server with which a played pod answers a gate. Each pod has a loopback address of its own.

use std::{
    net::Ipv4Addr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU16, Ordering::Relaxed},
    },
};

use anyhow::Result;
use quorate_harness::ports;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinHandle,
};

/// The addresses of all pods.
pub const NETWORK: &str = "127.77.0.0/16";

/// The port of all pods, which no other process has.
pub fn port() -> Result<u16> {
    static PORT: OnceLock<u16> = OnceLock::new();
    if let Some(port) = PORT.get() {
        return Ok(*port);
    }
    let reserved = ports::reserve(1)?[0];
    Ok(*PORT.get_or_init(|| reserved))
}

pub struct Endpoint {
    pub address: Ipv4Addr,
    passes: Arc<AtomicBool>,
    server: Option<JoinHandle<()>>,
}

impl Endpoint {
    /// An address at which nothing listens yet.
    pub fn new() -> Self {
        static NEXT: AtomicU16 = AtomicU16::new(1);
        let [high, low] = NEXT.fetch_add(1, Relaxed).to_be_bytes();
        Self {
            address: Ipv4Addr::new(127, 77, high, low),
            passes: Arc::default(),
            server: None,
        }
    }

    /// Answers each request with 200 from now on, or with 500.
    pub async fn answer(&mut self, passes: bool) -> Result<()> {
        self.passes.store(passes, Relaxed);
        if self.server.is_some() {
            return Ok(());
        }
        let (listener, passes) = (
            TcpListener::bind((self.address, port()?)).await?,
            Arc::clone(&self.passes),
        );
        self.server = Some(tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let status = if passes.load(Relaxed) {
                    "200 OK"
                } else {
                    "500 Error"
                };
                let response = format!("HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n");
                if stream.read(&mut [0; 1024]).await.is_ok() {
                    // The operator may have given up.
                    let _ = stream.write_all(response.as_bytes()).await;
                }
            }
        }));
        Ok(())
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        self.server.iter().for_each(JoinHandle::abort);
    }
}
