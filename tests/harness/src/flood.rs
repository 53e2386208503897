//! Floods a port on loopback with requests that never become complete.

use std::time::Duration;

use anyhow::Result;
use tokio::{io::AsyncWriteExt, net::TcpStream, time::timeout};

/// The connections of a flood.
pub const CONNECTIONS: usize = 300;

/// Returns what the connections of each kind of flood send: nothing, a head within the limit, a
/// head of 400 KB, and a body without its last byte.
#[must_use]
pub fn unfinished_requests() -> [String; 4] {
    let head = |bytes| format!("GET / HTTP/1.1\r\nx: {}", "x".repeat(bytes));
    let post = "POST /v1/locks/a HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n";
    let body = format!(
        "{post}content-length: 380001\r\n\r\n{}",
        " ".repeat(380_000)
    );
    [String::new(), head(8000), head(400_000), body]
}

/// Opens a connection, and sends as much of a text as the server takes.
///
/// # Errors
/// When the server does not listen.
pub async fn open(address: &str, text: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address).await?;
    // The server may close the connection, or stop reading.
    let _ = timeout(Duration::from_millis(5), stream.write_all(text.as_bytes())).await;
    Ok(stream)
}
