//! A pod that is pinned to a revision.

use std::{fs, path::Path, sync::Arc, time::Duration};

use quorate_coordination::Virtual;
use quorate_sidecar::{ConfigContext, Shared, files::disk::RealDisk, hooks::HookError, start};
use tokio::{task::JoinSet, time::sleep};

use crate::support::test_env::{Fault, Server, config, content, options, with_text};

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

/// Starts a pod that is pinned to revision 1. Its check rejects `bad`, and crashes on `crash`.
fn checking(server: &Server, directory: &Path) -> (Arc<Shared>, JoinSet<()>) {
    let mut options = options(directory, &["--pod-name=p", "--pod-uid=p"]);
    options.pins.insert("web".to_owned(), 1);
    let mut shared = Shared::new(options, Arc::new(Virtual::default()));
    shared.check = Some(Box::new(|payload| {
        let text = fs::read_to_string(payload.staged.unwrap().join("f")).unwrap();
        let result = match text.as_str() {
            "bad" => Err(HookError::Rejected("it is bad".into())),
            "crash" => Err(HookError::NoAnswer("it crashed".into())),
            _ => Ok(()),
        };
        Box::pin(async { result })
    }));
    let (shared, mut tasks) = (Arc::new(shared), JoinSet::new());
    let context = ConfigContext {
        shared: Arc::clone(&shared),
        client: server.client(),
        config: "web".to_owned(),
    };
    start(context, RealDisk, &mut tasks);
    (shared, tasks)
}

/// The report after a minute, such as `Staged 2`.
async fn verdict(server: &Server) -> String {
    sleep(Duration::from_secs(60)).await;
    let spec = server.replica().unwrap().spec;
    // An operator that knows nothing of verdicts must neither count nor delete this report.
    assert_eq!(
        (spec.config.as_str(), spec.running_revision),
        ("web.quorate", None)
    );
    assert!(spec.features.contains(&"pinned".to_owned()));
    format!("{:?} {}", spec.state, spec.revision.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_pinned_pod_checks_what_it_does_not_take() {
    let (server, directory) = (Server::default(), tempfile::tempdir().unwrap());
    server.put_secret(content(1).to_log_secret(&config()));
    server.publish(&content(1));
    let (shared, _tasks) = checking(&server, directory.path());
    assert_eq!(verdict(&server).await, "Applied 1");
    let entries = || {
        fs::read_dir(directory.path().join("..store.web"))
            .unwrap()
            .count()
    };
    let before = entries();
    for (head, expected) in [
        (content(2), "Staged 2"),
        (with_text(3, "bad"), "Rejected 3"),
        (with_text(4, "bad"), "Rejected 4"),
        (with_text(5, "crash"), "Rejected 5"),
        (content(6), "Staged 6"),
        (with_text(7, "1"), "Applied 1"),
    ] {
        server.publish(&head);
        assert_eq!(verdict(&server).await, expected);
        let text = fs::read_to_string(directory.path().join("web/f")).unwrap();
        assert_eq!((text.as_str(), entries()), ("1", before), "{expected}");
        assert_eq!(shared.strong_reads.expected("web").unwrap().revision, 1);
        assert_eq!(shared.health.problem("web"), None);
    }
    let writes = server.writes();
    sleep(Duration::from_secs(3600)).await;
    assert_eq!(server.writes(), writes);
}

#[tokio::test(start_paused = true)]
async fn a_new_pinned_pod_reports_its_refusal() {
    for (text, expected) in [("bad", "Rejected 1"), ("good", "Applied 1")] {
        let (server, directory) = (Server::default(), tempfile::tempdir().unwrap());
        server.put_secret(with_text(1, text).to_log_secret(&config()));
        server.publish(&with_text(1, text));
        let (shared, _tasks) = checking(&server, directory.path());
        assert_eq!(verdict(&server).await, expected);
        assert_eq!(shared.health.unready().is_empty(), text == "good");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pinned_pod_needs_no_right_to_the_head() {
    let (server, directory) = (Server::default(), tempfile::tempdir().unwrap());
    server.put_secret(content(1).to_log_secret(&config()));
    server.publish(&content(2));
    // The rule of `Server` gets only the names of calls.
    (*server)
        .inject_faults(|call| (!call.query.contains("quorate-r1")).then_some(Fault::Status(403)));
    let (shared, _tasks) = checking(&server, directory.path());
    sleep(Duration::from_secs(3600)).await;
    assert!(shared.health.unready().is_empty() && shared.health.fresh_for("web").is_ok());
    assert_eq!(server.writes(), 0);
    server.clear_faults();
    assert_eq!(verdict(&server).await, "Staged 2");
}
