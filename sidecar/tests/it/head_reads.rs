//! What an idle sidecar asks of the API server.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use quorate_testing::api_server::ApiServer;
use tokio::time::sleep;

use crate::support::test_env::{Fault, Pod, Server, content};

#[tokio::test(start_paused = true)]
async fn freshness_is_confirmed_by_metadata_alone() {
    let server = Server::default();
    let whole = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&whole);
    ApiServer::inject_faults(&server, move |call| {
        if call.name == "list secrets" && !call.is_metadata_only {
            counted.fetch_add(1, Ordering::Relaxed);
        }
        call.is_watch().then_some(Fault::Stalled)
    });
    let mut pod = None;
    // The watch shows nothing, so the second revision is found by its metadata.
    for revision in [1_u8, 2] {
        server.publish(&content(revision.into()));
        let pod = pod.get_or_insert_with(|| Pod::start(&server, &[]));
        sleep(Duration::from_secs(3600)).await;
        let file = std::fs::read_to_string(pod.directory.path().join("web/f"));
        assert_eq!(file.unwrap(), revision.to_string());
        assert!(pod.shared.health.fresh_for("web").is_ok());
        assert_eq!(whole.load(Ordering::Relaxed), usize::from(revision));
    }
}

#[tokio::test(start_paused = true)]
async fn files_are_as_fresh_as_their_own_read() {
    let (server, held) = (Server::default(), AtomicUsize::new(0));
    // The metadata that show the second revision take eight seconds.
    ApiServer::inject_faults(&server, move |call| {
        if call.is_metadata_only && held.fetch_add(1, Ordering::Relaxed) < 8 {
            return Some(Fault::Held);
        }
        call.is_watch().then_some(Fault::Stalled)
    });
    server.publish(&content(1));
    let pod = Pod::start(&server, &[]);
    pod.wait_for_revision(1).await;
    server.publish(&content(2));
    while pod.text() != "2" {
        sleep(Duration::from_secs(1)).await;
    }
    assert!(pod.shared.health.age("web").unwrap() < Duration::from_secs(4));
}
