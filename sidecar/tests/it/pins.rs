//! A pod that is pinned to a revision.

use std::{fs, sync::Arc, time::Duration};

use quorate_coordination::Virtual;
use quorate_sidecar::{ConfigContext, Shared, files::disk::RealDisk, start};
use tokio::{task::JoinSet, time::sleep};

use crate::support::test_env::{Server, config, content, options};

#[tokio::test(start_paused = true)]
async fn a_pinned_pod_neither_moves_nor_reports() {
    // Revision 9 is not in the log. The pod without a pin is the control.
    for (pin, file, reports) in [
        (Some(1), Some("1"), 0),
        (Some(9), None, 0),
        (None, Some("3"), 1),
    ] {
        let (server, directory) = (Server::default(), tempfile::tempdir().unwrap());
        server.put_secret(content(1).to_log_secret(&config()));
        // The sidecar crashes after each publication.
        for revision in [2, 3] {
            let mut options = options(directory.path(), &["--pod-name=p", "--pod-uid=p"]);
            options.pins.extend(pin.map(|pin| ("web".to_owned(), pin)));
            let shared = Arc::new(Shared::new(options, Arc::new(Virtual::default())));
            let context = ConfigContext {
                shared: Arc::clone(&shared),
                client: server.client(),
                config: "web".to_owned(),
            };
            let mut tasks = JoinSet::new();
            start(context, RealDisk, &mut tasks);
            sleep(Duration::from_secs(10)).await;
            server.publish(&content(revision));
            sleep(Duration::from_secs(600)).await;
            assert_eq!(shared.health.unready().is_empty(), file.is_some());
        }
        let found = fs::read_to_string(directory.path().join("web/f")).ok();
        assert_eq!((found.as_deref(), server.replicas().len()), (file, reports));
    }
}
