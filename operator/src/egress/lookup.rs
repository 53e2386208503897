//! Resolves names, without letting the slow name server of one namespace delay another.
//!
//! A lookup blocks its thread, even after its caller has given up. So it does not use the threads
//! that resolve layers, and each namespace has its own limit.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs};

use tokio::sync::oneshot;

use crate::NamespaceLimit;

const THREADS_PER_NAMESPACE: usize = 4;

/// The free threads of each namespace that has a lookup.
static THREADS: NamespaceLimit<THREADS_PER_NAMESPACE> = NamespaceLimit::new();

/// Returns addresses with port 0, for which the HTTP connector takes the URL's port.
pub async fn resolve(namespace: &str, host: &str) -> Option<Vec<SocketAddr>> {
    if let Ok(address) = host.parse::<IpAddr>() {
        return Some(vec![(address, 0).into()]);
    }
    let name = (host.to_owned(), 0);
    Some(
        in_thread(namespace, move || name.to_socket_addrs())
            .await?
            .ok()?
            .collect(),
    )
}

async fn in_thread<T: Send + 'static>(
    namespace: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    let permit = THREADS.take(namespace).await;
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().spawn(move || {
        let _ = sender.send(work());
        drop(permit);
    });
    thread.ok()?;
    result.await.ok()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn hanging_lookups_delay_only_their_namespace() {
        let _hanging = [(); THREADS_PER_NAMESPACE].map(|()| {
            let (sender, response) = std::sync::mpsc::channel::<()>();
            assert!(
                in_thread("slow", move || response.recv())
                    .now_or_never()
                    .is_none()
            );
            sender
        });
        assert!(THREADS.try_take("slow", 1).is_none());
        assert!(resolve("other", "localhost").await.is_some());
    }
}
