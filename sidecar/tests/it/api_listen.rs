//! The local API on real sockets: the limit of connections, and clients that hang up.

use std::{os::unix::fs::FileTypeExt, time::Duration};

use quorate_http_server::Listener;
use quorate_sidecar::api::listen::{self, Address};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader},
    net::{TcpStream, UnixStream},
    time::{sleep, timeout},
};

use crate::support::local_api::LocalApi;

const MAX_CONNECTIONS: u16 = 20;
const LIMIT: Duration = Duration::from_secs(20);

async fn serve(local: &LocalApi, address: &Address) -> String {
    let listener = listen::bind(address).await.unwrap();
    let address = match &listener {
        Listener::Tcp(listener) => listener.local_addr().unwrap().to_string(),
        Listener::Unix(_) => String::new(),
    };
    let server = quorate_local_api::server(listener, local.router.clone(), MAX_CONNECTIONS);
    tokio::spawn(async move { server.run().await });
    address
}

fn request(method: &str, path: &str) -> String {
    format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: 0\r\n\r\n")
}

async fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let waited = timeout(LIMIT, async {
        while !condition() {
            sleep(Duration::from_millis(2)).await;
        }
    });
    waited.await.unwrap_or_else(|_| panic!("{what}: never"));
}

#[tokio::test]
async fn closed_connections_release_locks_and_claims() {
    let local = LocalApi::new(&[]).await;
    let address = serve(&local, &"127.0.0.1:0".parse().unwrap()).await;
    let mut holder = BufReader::new(TcpStream::connect(&address).await.unwrap());
    holder
        .write_all(request("POST", "/v1/locks/job/hold").as_bytes())
        .await
        .unwrap();
    let mut line = String::new();
    while !line.contains("granted") {
        line.clear();
        assert!(
            timeout(LIMIT, holder.read_line(&mut line))
                .await
                .unwrap()
                .unwrap()
                > 0
        );
    }
    let body = r#"{"wait": 60}"#;
    let mut waiter = TcpStream::connect(&address).await.unwrap();
    let head =
        "POST /v1/locks/job HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    waiter
        .write_all(format!("{head}content-length: {}\r\n\r\n{body}", body.len()).as_bytes())
        .await
        .unwrap();
    wait_until("a claim waits", || {
        local.lock_state("job").waiters.len() == 1
    })
    .await;
    drop(waiter);
    wait_until("the claim is withdrawn", || {
        local.lock_state("job").waiters.is_empty()
    })
    .await;
    assert!(!local.lock_state("job").is_free());
    drop(holder);
    wait_until("the lock is released", || local.lock_state("job").is_free()).await;
}

#[tokio::test]
async fn connections_beyond_the_limit_get_503() {
    let local = LocalApi::new(&[]).await;
    let address = serve(&local, &"127.0.0.1:0".parse().unwrap()).await;
    let mut open = Vec::new();
    for _ in 0..MAX_CONNECTIONS {
        let mut stream = TcpStream::connect(&address).await.unwrap();
        stream
            .write_all(request("GET", "/v1/events").as_bytes())
            .await
            .unwrap();
        let mut answer = [0; 12];
        timeout(LIMIT, stream.read_exact(&mut answer))
            .await
            .unwrap()
            .unwrap();
        assert_eq!(&answer, b"HTTP/1.1 200");
        open.push(stream);
    }
    let mut rejected = TcpStream::connect(&address).await.unwrap();
    let mut answer = String::new();
    timeout(LIMIT, rejected.read_to_string(&mut answer))
        .await
        .unwrap()
        .unwrap();
    assert!(
        answer.starts_with("HTTP/1.1 503") && answer.contains("application/problem+json"),
        "{answer}"
    );
    assert!(answer.contains("20 connections"), "{answer}");
    open.pop();
    let served = async {
        loop {
            let mut stream = TcpStream::connect(&address).await.unwrap();
            stream
                .write_all(request("GET", "/v1/configs").as_bytes())
                .await
                .unwrap();
            let mut answer = [0; 12];
            if stream.read_exact(&mut answer).await.is_ok() && &answer == b"HTTP/1.1 200" {
                return;
            }
        }
    };
    timeout(LIMIT, served).await.unwrap();
}

#[tokio::test]
async fn only_stale_unix_sockets_are_replaced() {
    let local = LocalApi::new(&[]).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("api.sock");
    let address: Address = format!("unix:{}", path.display()).parse().unwrap();
    drop(std::os::unix::net::UnixListener::bind(&path).unwrap());
    serve(&local, &address).await;
    let mut stream = UnixStream::connect(&path).await.unwrap();
    stream
        .write_all(request("GET", "/v1/configs").as_bytes())
        .await
        .unwrap();
    let mut answer = [0; 12];
    timeout(LIMIT, stream.read_exact(&mut answer))
        .await
        .unwrap()
        .unwrap();
    assert_eq!(&answer, b"HTTP/1.1 200");
    assert!(std::fs::metadata(&path).unwrap().file_type().is_socket());
    assert!(
        listen::bind(&address).await.is_err(),
        "the socket is in use"
    );
    let file = folder.path().join("file");
    std::fs::write(&file, "mine").unwrap();
    assert!(listen::bind(&Address::Unix(file.clone())).await.is_err());
    assert_eq!(std::fs::read_to_string(&file).unwrap(), "mine");
}

async fn status(mut stream: impl AsyncRead + AsyncWrite + Unpin, host: &str) -> u16 {
    let request = request("GET", "/v1/configs").replace("localhost", host);
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = [0; 12];
    let read = timeout(LIMIT, stream.read_exact(&mut answer)).await;
    read.unwrap().unwrap();
    String::from_utf8_lossy(&answer[9..]).parse().unwrap()
}

#[tokio::test]
async fn only_the_socket_accepts_made_up_hosts() {
    let local = LocalApi::new(&[]).await;
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("api.sock");
    serve(&local, &Address::Unix(path.clone())).await;
    let port = serve(&local, &"127.0.0.1:0".parse().unwrap()).await;
    for (host, expected) in [
        ("localhost", (200, 200)),
        ("unix", (200, 421)),
        ("Sidecar:80", (200, 421)),
        ("site.example", (421, 421)),
        ("unix\r\norigin: http://unix", (403, 421)),
    ] {
        let on_socket = status(UnixStream::connect(&path).await.unwrap(), host).await;
        let on_port = status(TcpStream::connect(&port).await.unwrap(), host).await;
        assert_eq!((on_socket, on_port), expected, "{host}");
    }
}
