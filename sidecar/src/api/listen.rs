//! The address of the local API: a loopback address or a Unix socket.

use std::{
    fs,
    net::SocketAddr,
    os::unix::fs::{FileTypeExt, PermissionsExt},
    path::PathBuf,
};

use anyhow::Context;
use quorate_http_server::Listener;
use tokio::net::{TcpListener, UnixListener, UnixStream};

/// An address of the local API: `127.0.0.1:8082`, or `unix:/run/quorate/api.sock`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Address {
    /// A loopback address.
    Tcp(SocketAddr),
    /// The path of a Unix socket.
    Unix(PathBuf),
}

impl std::str::FromStr for Address {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(path) = text.strip_prefix("unix:") {
            let path = PathBuf::from(path);
            return if path.is_absolute() {
                Ok(Self::Unix(path))
            } else {
                Err("write unix:/an/absolute/path".into())
            };
        }
        let address: SocketAddr = text
            .parse()
            .map_err(|_| "write 127.0.0.1:8082 or unix:/run/quorate/api.sock")?;
        if address.ip().is_loopback() {
            Ok(Self::Tcp(address))
        } else {
            Err(
                "it is not a loopback address: every client can take the pod's locks and read its \
                 files"
                    .into(),
            )
        }
    }
}

/// Binds an address.
///
/// # Errors
/// When the address is in use, or may not be used.
pub async fn bind(address: &Address) -> anyhow::Result<Listener> {
    match address {
        Address::Tcp(address) => {
            let listener = TcpListener::bind(address).await;
            let listener = listener
                .with_context(|| format!("--api {address}: cannot listen on this address"))?;
            tracing::info!(api = %listener.local_addr()?, "serving the local API");
            Ok(Listener::Tcp(listener))
        }
        Address::Unix(path) => {
            let shown = path.display();
            let failed = || format!("--api unix:{shown}: cannot listen on this socket");
            // Removes a socket that an earlier container left behind, and nothing else.
            if fs::symlink_metadata(path).is_ok_and(|found| found.file_type().is_socket())
                && UnixStream::connect(path).await.is_err()
            {
                fs::remove_file(path).with_context(failed)?;
            }
            let listener = UnixListener::bind(path).with_context(failed)?;
            // Containers run as different users. The socket's folder decides who has access.
            fs::set_permissions(path, fs::Permissions::from_mode(0o666)).with_context(failed)?;
            tracing::info!(api = %format!("unix:{shown}"), "serving the local API");
            Ok(Listener::Unix(listener))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_and_sockets_are_allowed() {
        for good in [
            "127.0.0.1:8082",
            "[::1]:8082",
            "127.9.9.9:0",
            "unix:/run/api.sock",
        ] {
            assert!(good.parse::<Address>().is_ok(), "{good}");
        }
        for bad in [
            "0.0.0.0:8082",
            "[::]:8082",
            "10.0.0.1:8082",
            "localhost:8082",
            "8082",
            "unix:api.sock",
            "",
        ] {
            assert!(bad.parse::<Address>().is_err(), "{bad}");
        }
    }
}
