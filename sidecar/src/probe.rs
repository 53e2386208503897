//! The startup probe. kubelet shows the output of a program in the pod's events, but never the body
//! of an HTTP response.

use std::{
    io::{Read, Write},
    net::{SocketAddr, TcpStream},
    time::Duration,
};

use anyhow::{Context, Result};

const TIME_LIMIT: Duration = Duration::from_secs(5);
/// kubelet keeps 10 KiB of the output.
const MAX_BYTES: u64 = 10 << 10;

/// Returns what the sidecar at this address waits for; `None` if it is ready.
pub fn obstacle(address: SocketAddr) -> Result<Option<String>> {
    // Linux takes an unspecified address for this machine.
    let mut stream = TcpStream::connect_timeout(&address, TIME_LIMIT)
        .context("the sidecar does not listen yet")?;
    stream.set_read_timeout(Some(TIME_LIMIT))?;
    stream.write_all(b"GET /readyz HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\r\n")?;
    let mut response = Vec::new();
    let read = stream.take(MAX_BYTES).read_to_end(&mut response);
    read.context("the sidecar does not answer")?;
    let response = String::from_utf8_lossy(&response);
    let parts = response.split_once("\r\n\r\n");
    let (head, body) = parts.context("the sidecar does not answer")?;
    Ok((!head.starts_with("HTTP/1.1 200 ")).then(|| body.trim_end().to_owned()))
}
