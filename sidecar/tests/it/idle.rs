//! The calls of an idle sidecar, in virtual time. Its watches show bookmarks at most.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Bytes, Frame};
use kube::client::Body;
use parking_lot::Mutex;
use quorate_coordination::Virtual;
use quorate_sidecar::{ConfigContext, Shared, files::disk::RealDisk, start};
use serde_json::json;
use tempfile::TempDir;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use crate::support::test_env::{Fault, Pod, Server, content, options};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);

#[derive(Default)]
struct Calls {
    reads: Vec<Instant>,
    watches: usize,
    /// Each open watch holds a clone.
    open: Arc<()>,
}

struct Idle {
    server: Server,
    calls: Arc<Mutex<Calls>>,
    _running: (JoinSet<()>, TempDir),
}

impl Idle {
    fn start(bookmark_interval: Duration) -> Self {
        let (server, calls) = (Server::default(), Arc::<Mutex<Calls>>::default());
        server.publish(&content(1));
        let (client, noted) = (server.client(), Arc::clone(&calls));
        let service = tower::service_fn(move |request: Request<Body>| {
            let (client, calls) = (client.clone(), Arc::clone(&noted));
            let query = request.uri().query().unwrap();
            let seconds = query
                .split('&')
                .find_map(|pair| pair.strip_prefix("timeoutSeconds="));
            let length = seconds.map(|seconds| Duration::from_secs(seconds.parse().unwrap()));
            async move {
                let Some(length) = length else {
                    calls.lock().reads.push(Instant::now());
                    return Ok(client.send(request).await?.map(BodyExt::boxed_unsync));
                };
                calls.lock().watches += 1;
                let open = Arc::clone(&calls.lock().open);
                let bookmarks = stream::unfold(open, move |open| async move {
                    sleep(bookmark_interval).await;
                    let event = json!({"type": "BOOKMARK", "object":
                        {"apiVersion": "v1", "kind": "Secret", "metadata": {"resourceVersion": "1"}}});
                    Some((Ok(Frame::data(Bytes::from(format!("{event}\n")))), open))
                });
                let body = StreamBody::new(bookmarks.take_until(sleep(length)));
                Ok::<_, kube::Error>(Response::new(body.boxed_unsync()))
            }
        });
        let (mut tasks, directory) = (JoinSet::new(), tempfile::tempdir().unwrap());
        let shared = Shared::new(options(directory.path(), &[]), Arc::new(Virtual::default()));
        let context = ConfigContext {
            shared: Arc::new(shared),
            client: kube::Client::new(service, "shop"),
            config: "web".to_owned(),
        };
        start(context, RealDisk, &mut tasks);
        Self {
            server,
            calls,
            _running: (tasks, directory),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_renewed_watch_needs_no_read_of_its_own() {
    for (bookmark_interval, watches) in [(MINUTE, 4..=11), (HOUR, 40..=41)] {
        let idle = Idle::start(bookmark_interval);
        sleep(HOUR).await;
        let calls = std::mem::take(&mut *idle.calls.lock());
        assert!(watches.contains(&calls.watches), "{}", calls.watches);
        assert!(calls.reads.len() > 40);
        // After 90 s, the API server would close the connection.
        for pair in calls.reads.windows(2) {
            let gap = (pair[1] - pair[0]).as_secs();
            assert!((72..=88).contains(&gap), "{gap} s between two reads");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_misses_a_change_is_replaced() {
    let idle = Idle::start(MINUTE);
    sleep(3 * MINUTE).await;
    assert_eq!(idle.calls.lock().watches, 1);
    idle.server.publish(&content(2));
    sleep(2 * MINUTE).await;
    assert_eq!(idle.calls.lock().watches, 2);
}

#[tokio::test(start_paused = true)]
async fn a_watch_ends_with_the_right_to_read() {
    for (code, open) in [(401, 0), (403, 0), (500, 1)] {
        let idle = Idle::start(MINUTE);
        sleep(MINUTE).await;
        idle.server
            .inject_faults(move |_| Some(Fault::Status(code)));
        sleep(MINUTE).await;
        assert_eq!(Arc::strong_count(&idle.calls.lock().open) - 1, open);
    }
}

#[tokio::test(start_paused = true)]
async fn a_report_that_was_just_written_is_not_read() {
    let server = Server::default();
    let pod = Pod::web(&server, &[]);
    for revision in 1..=5 {
        server.publish(&content(revision));
        sleep(4 * MINUTE).await;
    }
    assert_eq!((&*pod.report(), server.calls("get ")), ("Applied 5", 1));
    sleep(2 * MINUTE).await;
    assert_eq!(server.calls("get "), 2);
}
