//! A proxy between an API server and etcd that holds back the events of one resource. The API
//! server's watch cache then lags, while its reads by quorum and its writes work.
//!
//! etcd speaks gRPC over HTTP/2 without TLS here. A watch is a stream whose request names the
//! resource, and which the client does not end.

use std::{
    collections::HashSet,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    sync::Mutex,
    task::JoinSet,
};

/// The proxy. It ends when dropped.
pub struct Lag {
    /// The URL to use instead of etcd's.
    pub(crate) url: String,
    is_held: Arc<AtomicBool>,
    _task: JoinSet<()>,
}

impl Lag {
    pub(crate) async fn start(etcd: &str, resource: &str) -> io::Result<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let url = format!("http://{}", listener.local_addr()?);
        let etcd = etcd.trim_start_matches("http://").to_owned();
        let key = format!("/{resource}/");
        let is_held = Arc::new(AtomicBool::new(false));
        let (mut task, held) = (JoinSet::new(), Arc::clone(&is_held));
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, etcd.clone(), key.clone(), Arc::clone(&held)));
            }
        });
        Ok(Self {
            url,
            is_held,
            _task: task,
        })
    }

    /// Holds back all further events.
    pub fn hold_back(&self) {
        self.is_held.store(true, Ordering::SeqCst);
    }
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
