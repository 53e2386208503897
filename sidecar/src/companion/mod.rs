//! The companion: this program in a container with the application's image, where it runs checks
//! and reload hooks for the sidecar.
//!
//! A checker such as `nginx -t` can load code that the files name, so it never runs beside the
//! sidecar's token. Neither side trusts the other: a request names no command, and a reply has no
//! text that could carry a secret into a report.

pub(crate) mod client;
pub(crate) mod gate;
pub(crate) mod install;
mod process;
pub(crate) mod server;
mod view;

use std::{collections::BTreeMap, io, path::PathBuf, time::Duration};

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
};

/// The longest request or reply, in bytes.
const MAX_MESSAGE: u64 = 1 << 17;

#[derive(Debug, Serialize, Deserialize)]
struct Request {
    /// The index of a reload hook among the companion's; `None` runs the checks.
    hook: Option<usize>,
    /// Whether the gate command runs instead, which is about no single config.
    #[serde(default)]
    is_gate: bool,
    config: String,
    revision: i64,
    /// For each config, the name of the folder with the set that the command sees.
    sets: BTreeMap<String, PathBuf>,
    time_limit: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Reply {
    Exited(i32),
    Crashed,
    TimedOut,
    OutOfMemory,
    /// The reason is in the companion's log.
    NotRun,
}

/// Sends the only message of this side of a connection.
async fn send(stream: &mut UnixStream, message: &(impl Serialize + Sync)) -> io::Result<()> {
    stream.write_all(&serde_json::to_vec(message)?).await?;
    stream.shutdown().await
}

async fn receive<T: DeserializeOwned>(stream: &mut UnixStream) -> io::Result<T> {
    let mut bytes = Vec::new();
    stream.take(MAX_MESSAGE).read_to_end(&mut bytes).await?;
    // The parser's error would quote the message.
    serde_json::from_slice(&bytes).map_err(|_| io::ErrorKind::InvalidData.into())
}
