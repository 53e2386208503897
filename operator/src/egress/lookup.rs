//! Resolves names, without letting the slow name server of one namespace delay another.
//!
//! A lookup blocks its thread, even after its caller has given up. So it does not use the threads
//! that resolve layers, and each namespace has its own limit.

use std::{
    collections::BTreeMap,
    net::{IpAddr, SocketAddr, ToSocketAddrs},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::{Semaphore, oneshot};

const THREADS_PER_NAMESPACE: usize = 4;

/// The free threads of each namespace that has a lookup.
static THREADS: Mutex<BTreeMap<String, Arc<Semaphore>>> = Mutex::new(BTreeMap::new());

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
    let threads = {
        let mut all = THREADS.lock();
        all.retain(|_, threads| Arc::strong_count(threads) > 1);
        let new = || Arc::new(Semaphore::new(THREADS_PER_NAMESPACE));
        Arc::clone(all.entry(namespace.to_owned()).or_insert_with(new))
    };
    let permit = threads.acquire_owned().await.ok()?;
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
        assert_eq!(THREADS.lock()["slow"].available_permits(), 0);
        assert!(resolve("other", "localhost").await.is_some());
    }
}
