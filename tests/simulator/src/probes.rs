//! Asks a sidecar each second whether it is ready and fresh, and watches its reads of the head.

use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use http::header::ACCEPT;
use kube::{Client, client::Body};
use quorate_sidecar::Shared;
use quorate_sim_kernel::{now, since_boot};
use tokio::time::sleep;

use crate::{checks::freshness::Probe, cluster::NAMESPACE, link::Link};

/// A successful read of the head. The times are those of the sidecar's clock.
#[derive(Clone, Copy)]
struct Read {
    sent: Duration,
    answered: Duration,
    has_files: bool,
}

/// The reads that have confirmed the head.
#[derive(Clone, Default)]
pub struct Reads(Arc<Mutex<Vec<Read>>>);

impl Reads {
    /// Returns a client that records its reads here.
    pub fn client(&self, link: &Link) -> Client {
        let (client, reads) = (link.client(0), self.clone());
        let service = tower::service_fn(move |request: http::Request<Body>| {
            let (client, reads, sent) = (client.clone(), reads.clone(), since_boot());
            let (uri, accept) = (request.uri(), request.headers().get(ACCEPT));
            let is_read = uri.path().ends_with("/secrets") && !quorate_client::is_watch(uri);
            let has_files = accept.is_none_or(|text| !text.to_str().unwrap().contains("Metadata"));
            if is_read && has_files {
                // Metadata that make the sidecar ask for the files have shown another head.
                let mut reads = reads.0.lock().unwrap();
                reads.pop_if(|last| !last.has_files && last.answered == sent);
            }
            async move {
                let response = client.send(request).await?;
                if is_read && response.status().is_success() {
                    let answered = since_boot();
                    reads.0.lock().unwrap().push(Read {
                        sent,
                        answered,
                        has_files,
                    });
                }
                Ok::<_, kube::Error>(response)
            }
        });
        Client::new(service, NAMESPACE)
    }

    /// Returns when the last one was sent, unless the sidecar may not have seen its answer yet.
    fn last(&self) -> Option<Duration> {
        let last = *self.0.lock().unwrap().last()?;
        (last.answered < since_boot()).then_some(last.sent)
    }
}

pub async fn run(link: Link, config: String, shared: Arc<Shared>, reads: Reads) {
    let (started, mut was_ready) = (now(), false);
    loop {
        sleep(Duration::from_secs(1)).await;
        let is_ready = shared.health.unready().is_empty();
        was_ready |= is_ready;
        // An application opens its files by their links, and not in `..data`.
        let mut files = ["app.json", "app.env"]
            .map(|file| format!("{link:?}/{config}/{file}"))
            .into_iter();
        if let Some(missing) = files.find(|file| is_ready && !Path::new(file).exists()) {
            let wrong = Err(format!("ready without {missing} at {:?}", now()));
            link.tell(|world| world.trace.expect("ready-with-files", wrong));
        }
        let Some(sent) = reads.last().filter(|_| was_ready) else {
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
