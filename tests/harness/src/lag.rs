//! A proxy that holds back what it relays. In front of an API server, it delays all bytes like a
//! long network. In front of etcd, it holds back the events of one resource. The API server's watch
//! cache then lags, while its reads by quorum and its writes work.
//!
//! etcd speaks gRPC over HTTP/2 without TLS here. A watch is a stream whose request names the
//! resource, and which the client does not end.

use std::{
    collections::HashSet,
    io,
    net::SocketAddr,
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    runtime::{Builder, Runtime},
    sync::{Mutex, mpsc},
    task::JoinSet,
    time::{Instant, sleep_until},
};

/// Runs the proxies, because a shared cluster outlives the runtime of the test that has started it.
#[allow(clippy::unwrap_used)]
static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().unwrap()
});

/// The proxy. It ends when dropped.
pub struct Lag {
    /// The port to use instead of the server's.
    pub(crate) port: u16,
    is_held: Arc<AtomicBool>,
    _task: JoinSet<()>,
}

impl Lag {
    /// Starts a proxy in front of etcd, which can hold back the events of this resource.
    pub(crate) fn start(etcd: &str, resource: &str) -> io::Result<Self> {
        let etcd = etcd.trim_start_matches("http://").to_owned();
        let key = format!("/{resource}/");
        Self::serve("127.0.0.1", move |client, is_held| {
            relay(client, etcd.clone(), key.clone(), is_held)
        })
    }

    /// Starts a proxy on a server's own address, which adds this time to each round trip.
    pub(crate) fn with_latency(address: &str, port: u16, latency: Duration) -> io::Result<Self> {
        let server = format!("{address}:{port}");
        Self::serve(address, move |client, _| {
            relay_late(client, server.clone(), latency / 2)
        })
    }

    fn serve<F: Future<Output = io::Result<()>> + Send + 'static>(
        address: &str,
        relay: impl Fn(TcpStream, Arc<AtomicBool>) -> F + Send + 'static,
    ) -> io::Result<Self> {
        let _runtime = RUNTIME.enter();
        let socket = TcpSocket::new_v4()?;
        socket.bind(SocketAddr::new(
            address.parse().map_err(io::Error::other)?,
            0,
        ))?;
        // A crowd of clients connects at once.
        let listener = socket.listen(4096)?;
        let port = listener.local_addr()?.port();
        let is_held = Arc::new(AtomicBool::new(false));
        let (mut task, held) = (JoinSet::new(), Arc::clone(&is_held));
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                while connections.try_join_next().is_some() {}
                connections.spawn(relay(client, Arc::clone(&held)));
            }
        });
        Ok(Self {
            port,
            is_held,
            _task: task,
        })
    }

    /// Holds back all further events.
    pub fn hold_back(&self) {
        self.is_held.store(true, Ordering::SeqCst);
    }
}

async fn relay_late(mut client: TcpStream, server: String, delay: Duration) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::try_join!(
        copy_late(from_client, to_server, delay),
        copy_late(from_server, to_client, delay)
    )
    .map(drop)
}

/// Writes each part `delay` after its arrival, so that the delays of a stream do not add up.
async fn copy_late(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    delay: Duration,
) -> io::Result<()> {
    let (sender, mut parts) = mpsc::channel(1024);
    let read = async move {
        let mut bytes = vec![0; 1 << 16];
        while let Ok(count @ 1..) = from.read(&mut bytes).await {
            let part = (Instant::now() + delay, bytes[..count].to_vec());
            sender.send(part).await.map_err(io::Error::other)?;
        }
        Ok(())
    };
    let write = async {
        while let Some((due, part)) = parts.recv().await {
            sleep_until(due).await;
            to.write_all(&part).await?;
        }
        to.shutdown().await
    };
    tokio::try_join!(read, write).map(drop)
}

async fn relay(
    mut client: TcpStream,
    etcd: String,
    key: String,
    is_held: Arc<AtomicBool>,
) -> io::Result<()> {
    let mut etcd = TcpStream::connect(etcd).await?;
    client.set_nodelay(true)?;
    etcd.set_nodelay(true)?;
    let mut preface = [0; 24];
    client.read_exact(&mut preface).await?;
    etcd.write_all(&preface).await?;
    let ((mut from_client, mut to_client), (mut from_etcd, mut to_etcd)) =
        (client.split(), etcd.split());
    let watches = Mutex::new(HashSet::new());
    let requests = async {
        loop {
            let frame = Frame::read(&mut from_client).await?;
            if frame.is_data() && frame.ends_stream() {
                watches.lock().await.remove(&frame.stream());
            } else if frame.is_data() && String::from_utf8_lossy(&frame.0).contains(&key) {
                watches.lock().await.insert(frame.stream());
            }
            to_etcd.write_all(&frame.0).await?;
        }
    };
    let responses = async {
        loop {
            let frame = Frame::read(&mut from_etcd).await?;
            let is_event = frame.is_data() && watches.lock().await.contains(&frame.stream());
            if !(is_event && is_held.load(Ordering::SeqCst)) {
                to_client.write_all(&frame.0).await?;
            }
        }
    };
    tokio::select! {
        ended = requests => ended,
        ended = responses => ended,
    }
}

/// A frame with its header: RFC 9113, section 4.1.
struct Frame(Vec<u8>);

impl Frame {
    const HEADER: usize = 9;

    async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Self> {
        let mut bytes = vec![0; Self::HEADER];
        from.read_exact(&mut bytes).await?;
        let length = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]);
        bytes.resize(Self::HEADER + length as usize, 0);
        from.read_exact(&mut bytes[Self::HEADER..]).await?;
        Ok(Self(bytes))
    }

    fn is_data(&self) -> bool {
        self.0[3] == 0
    }

    fn ends_stream(&self) -> bool {
        self.0[4] & 1 == 1
    }

    fn stream(&self) -> u32 {
        u32::from_be_bytes([self.0[5], self.0[6], self.0[7], self.0[8]])
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_round_trip_takes_the_latency() {
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, latency) = (
            server.local_addr().unwrap().port(),
            Duration::from_millis(60),
        );
        let lag = Lag::with_latency("127.0.0.1", port, latency).unwrap();
        let mut client = TcpStream::connect(("127.0.0.1", lag.port)).await.unwrap();
        let (began, mut text) = (Instant::now(), String::new());
        client.write_all(b"ping ").await.unwrap();
        client.shutdown().await.unwrap();
        let (mut accepted, _) = server.accept().await.unwrap();
        accepted.read_to_string(&mut text).await.unwrap();
        accepted.write_all(b"pong").await.unwrap();
        drop(accepted);
        client.read_to_string(&mut text).await.unwrap();
        assert_eq!(
            (text.as_str(), began.elapsed() >= latency),
            ("ping pong", true)
        );
    }
}
