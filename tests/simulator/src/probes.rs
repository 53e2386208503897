//! Asks a sidecar each second whether it is ready and fresh, and watches its reads of the head.

use std::{
    sync::{Arc, Mutex},
    time::Duration,
};

use kube::{Client, client::Body};
use quorate_sidecar::Shared;
use quorate_sim_kernel::{now, since_boot};
use tokio::time::sleep;

use crate::{checks::freshness::Probe, cluster::NAMESPACE, link::Link};

/// The last successful read of the head: when it was sent, and when it was answered. The times are
/// those of the sidecar's clock.
#[derive(Clone, Default)]
pub struct LastRead(Arc<Mutex<Option<(Duration, Duration)>>>);

impl LastRead {
    /// Returns a client that records its reads here.
    pub fn client(&self, link: &Link) -> Client {
        let (client, last) = (link.client(0), self.clone());
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let (client, last, sent) = (client.clone(), last.clone(), since_boot());
            let uri = request.uri();
            let is_read = uri.path().ends_with("/secrets") && !quorate_client::is_watch(uri);
            async move {
                let response = client.send(request).await?;
                if is_read && response.status().is_success() {
                    *last.0.lock().unwrap() = Some((sent, since_boot()));
                }
                Ok::<_, kube::Error>(response)
            }
        });
        Client::new(service, NAMESPACE)
    }
}

pub async fn run(link: Link, shared: Arc<Shared>, last_read: LastRead) {
    let (started, mut was_ready) = (now(), false);
    loop {
        sleep(Duration::from_secs(1)).await;
        let is_ready = shared.health.unready().is_empty();
        was_ready |= is_ready;
        // The sidecar may not have looked yet at an answer of this very moment.
        let read = last_read
            .0
            .lock()
            .unwrap()
            .filter(|read| read.1 < since_boot());
        let Some((sent, _)) = read.filter(|_| was_ready) else {
            continue;
        };
        let probe = Probe {
            pod: link.name().to_owned(),
            at: now(),
            started,
            age: since_boot().saturating_sub(sent),
            is_stale: shared.health.ages().iter().any(|(.., is_stale)| *is_stale),
            is_ready,
        };
        link.tell(move |world| {
            if probe.is_stale {
                world.trace.count("probes of stale pods");
                world.trace.log(format_args!("{} is stale", probe.pod));
            }
            world.trace.probes.push(probe);
        });
    }
}
