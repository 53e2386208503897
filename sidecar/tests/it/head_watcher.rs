//! The head watcher against a scripted API server, in virtual time.

use std::{
    collections::VecDeque,
    convert::Infallible,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, stream};
use http::{Request, Response};
use http_body_util::{BodyExt, Full, StreamBody, combinators::UnsyncBoxBody};
use hyper::body::{Bytes, Frame};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::client::Body;
use quorate_coordination::Virtual;
use quorate_crds::{
    ContentRef, DistributedConfig,
    head::{Bundle, BundleFile, Head},
};
use quorate_sidecar::{
    ConfigContext, Shared,
    files::{
        atomic_writer::AtomicWriter,
        content::ContentManager,
        disk::{Disk, RealDisk},
    },
    start,
};
use serde_json::{Value, json};
use tokio::{sync::watch, task::JoinSet, time::sleep};

use crate::support::test_env::options;

/// The answers of the API server. The last list is repeated, and watches beyond the script are
/// silent.
#[derive(Default)]
struct Script {
    lists: VecDeque<Result<Option<i64>, u16>>,
    watches: VecDeque<Vec<Value>>,
    listed: usize,
}

fn secret(revision: i64) -> Secret {
    let config: DistributedConfig = serde_json::from_value(json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": {"layers": [], "files": []}
    }))
    .unwrap();
    let file = BundleFile {
        mode: 0o444,
        secret: false,
        bytes: revision.to_string().into_bytes(),
    };
    let bundle = Bundle {
        salt: None,
        files: [("f".to_owned(), file)].into(),
        provenance: b"{}".to_vec(),
    };
    let mut secret =
        Head::next(None, revision, bundle, Timestamp::UNIX_EPOCH).to_head_secret(&config);
    secret.metadata.resource_version = Some(revision.to_string());
    secret
}

fn event(kind: &str, revision: i64) -> Value {
    json!({"type": kind, "object": secret(revision)})
}

fn gone() -> Value {
    json!({"type": "ERROR", "object": {"kind": "Status", "status": "Failure", "code": 410, "reason": "Expired", "message": "too old"}})
}

type Answer = UnsyncBoxBody<Bytes, Infallible>;

fn whole(json: &Value) -> Answer {
    Full::new(Bytes::from(json.to_string())).boxed_unsync()
}

fn answer(script: &Mutex<Script>, request: &Request<Body>) -> Response<Answer> {
    let mut script = script.lock().unwrap();
    if request
        .uri()
        .query()
        .unwrap_or_default()
        .contains("watch=true")
    {
        let events = script.watches.pop_front();
        let silent = events.is_none();
        let lines = events
            .unwrap_or_default()
            .into_iter()
            .map(|event| Bytes::from(format!("{event}\n")));
        let frames = stream::iter(
            lines
                .map(|line| Ok::<_, Infallible>(Frame::data(line)))
                .collect::<Vec<_>>(),
        );
        return Response::new(if silent {
            StreamBody::new(frames.chain(stream::pending())).boxed_unsync()
        } else {
            StreamBody::new(frames).boxed_unsync()
        });
    }
    script.listed += 1;
    let next = if script.lists.len() > 1 {
        script.lists.pop_front()
    } else {
        script.lists.front().copied()
    };
    match next.unwrap() {
        Ok(revision) => {
            let items: Vec<Secret> = revision.map(secret).into_iter().collect();
            let list = json!({"apiVersion": "v1", "kind": "SecretList", "metadata": {"resourceVersion": "5"}, "items": items});
            Response::new(whole(&list))
        }
        Err(code) => {
            let status = json!({"kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                "message": "scripted", "reason": "Scripted", "code": code,
                "details": {"retryAfterSeconds": if code == 429 { 32 } else { 0 }}});
            Response::builder()
                .status(code)
                .body(whole(&status))
                .unwrap()
        }
    }
}

struct TestEnv {
    shared: Arc<Shared>,
    script: Arc<Mutex<Script>>,
    directory: tempfile::TempDir,
    _tasks: JoinSet<()>,
}

impl TestEnv {
    fn start(lists: &[Result<Option<i64>, u16>], watches: Vec<Vec<Value>>) -> Self {
        Self::on(RealDisk, lists, watches)
    }

    fn on(
        disk: impl Disk + Send + Sync + 'static,
        lists: &[Result<Option<i64>, u16>],
        watches: Vec<Vec<Value>>,
    ) -> Self {
        let script = Script {
            lists: lists.iter().copied().collect(),
            watches: watches.into(),
            listed: 0,
        };
        let script = Arc::new(Mutex::new(script));
        let scripted = Arc::clone(&script);
        let service = tower::service_fn(move |request: Request<Body>| {
            let answer = answer(&scripted, &request);
            async move { Ok::<_, Infallible>(answer) }
        });
        let directory = tempfile::tempdir().unwrap();
        let options = options(directory.path(), &[]);
        let shared = Arc::new(Shared::new(options, Arc::new(Virtual::default())));
        let mut tasks = JoinSet::new();
        let context = ConfigContext {
            shared: Arc::clone(&shared),
            client: kube::Client::new(service, "shop"),
            config: "web".to_owned(),
        };
        start(context, disk, &mut tasks);
        Self {
            shared,
            script,
            directory,
            _tasks: tasks,
        }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("web/f")
    }

    /// Waits at most ten minutes of virtual time. The watch loop must never count as stuck.
    async fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        for _ in 0..60_000 {
            if condition() {
                return;
            }
            assert!(self.shared.health.stuck().is_empty());
            sleep(Duration::from_millis(10)).await;
        }
        panic!("{what}: never");
    }

    async fn wait_for_revision(&self, revision: i64) {
        let condition =
            || fs::read_to_string(self.path()).is_ok_and(|text| text == revision.to_string());
        self.wait_until(&format!("revision {revision}"), condition)
            .await;
    }

    async fn listed(&self, times: usize) {
        self.wait_until(&format!("{times} lists"), || {
            self.script.lock().unwrap().listed >= times
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_silent_watch_is_reconnected() {
    let env = TestEnv::start(&[Ok(Some(1)), Ok(Some(2))], vec![]);
    env.wait_for_revision(1).await;
    env.wait_for_revision(2).await;
    // A quiet API server is as silent as a dead connection.
    let none = "errors_total{category=\"api_watch\"} 0\n";
    assert!(env.shared.metrics().contains(none));
}

#[tokio::test(start_paused = true)]
async fn an_ended_or_expired_watch_is_reconnected() {
    let env = TestEnv::start(
        &[Ok(Some(1)), Ok(Some(2)), Ok(Some(3))],
        vec![vec![gone()], vec![]],
    );
    env.wait_for_revision(3).await;
    assert!(env.script.lock().unwrap().listed >= 3);
}

#[tokio::test(start_paused = true)]
async fn a_long_retry_after_is_honoured() {
    let overloaded = json!({"type": "ERROR",
        "object": {"code": 429, "details": {"retryAfterSeconds": 32}}});
    for (first, watches, seconds) in [
        (Err(429), vec![], 32..34),
        (Ok(Some(1)), vec![vec![overloaded]], 32..34),
        (Err(500), vec![], 0..2),
    ] {
        let env = TestEnv::start(&[first, Ok(Some(2))], watches);
        let began = tokio::time::Instant::now();
        env.listed(2).await;
        let waited = began.elapsed().as_secs();
        assert!(seconds.contains(&waited), "{first:?}: {waited} s");
    }
}

#[tokio::test(start_paused = true)]
async fn a_forbidden_head_names_the_permission() {
    let env = TestEnv::start(&[Err(403), Err(403), Err(500), Ok(Some(1))], vec![]);
    env.wait_until("the reason", || {
        env.shared
            .health
            .unready()
            .join("")
            .contains("spec.access.serviceAccounts names the pod's service account, which needs list and watch")
    })
    .await;
    env.wait_for_revision(1).await;
    assert!(env.shared.health.unready().is_empty());
}

#[tokio::test(start_paused = true)]
async fn files_stay_when_the_head_is_deleted_or_forbidden() {
    let lists = [Ok(Some(1)), Ok(None), Err(403), Err(404), Err(403)];
    let env = TestEnv::start(&lists, vec![vec![event("DELETED", 1)], vec![], vec![]]);
    env.wait_for_revision(1).await;
    env.listed(8).await;
    assert_eq!(fs::read_to_string(env.path()).unwrap(), "1");
}

#[tokio::test(start_paused = true)]
async fn a_missing_head_is_awaited() {
    let env = TestEnv::start(&[Ok(None)], vec![vec![event("ADDED", 1)]]);
    env.wait_for_revision(1).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_revision_needs_a_quorum_read() {
    // A stale API server replays revision 1, which the quorum read corrects.
    let env = TestEnv::start(&[Ok(Some(2))], vec![vec![event("MODIFIED", 1)]]);
    env.wait_for_revision(2).await;
    env.listed(3).await;
    assert_eq!(fs::read_to_string(env.path()).unwrap(), "2");
    // After a restore of etcd, the quorum read itself returns the older revision.
    env.script.lock().unwrap().lists = [Ok(Some(1))].into();
    env.wait_for_revision(1).await;
}

/// A disk that is full until there is room.
#[derive(Clone, Default)]
struct FullDisk(Arc<AtomicBool>);

impl FullDisk {
    fn has_room(&self) -> io::Result<()> {
        let full = io::Error::from_raw_os_error(rustix::io::Errno::NOSPC.raw_os_error());
        if self.0.load(Ordering::Relaxed) {
            Ok(())
        } else {
            Err(full)
        }
    }
}

impl Disk for FullDisk {
    fn create(&self, path: &Path) -> io::Result<File> {
        self.has_room()?;
        RealDisk.create(path)
    }
    fn link(&self, target: &Path, path: &Path) -> io::Result<()> {
        self.has_room()?;
        RealDisk.link(target, path)
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_is_reported_and_retried() {
    let disk = FullDisk::default();
    let env = TestEnv::on(disk.clone(), &[Ok(Some(1))], vec![]);
    env.wait_until("the reason", || {
        env.shared
            .health
            .unready()
            .join("")
            .contains("No space left")
    })
    .await;
    env.listed(5).await;
    disk.0.store(true, Ordering::Relaxed);
    env.wait_for_revision(1).await;
    assert!(env.shared.health.unready().is_empty());
}

/// Creating links fails until there is room. The rename that activates the set succeeds.
#[derive(Clone, Default)]
struct Unlinkable(FullDisk);

impl Disk for Unlinkable {
    fn link(&self, target: &Path, path: &Path) -> io::Result<()> {
        let is_switch = path.ends_with("..data_tmp");
        if !is_switch {
            self.0.has_room()?;
        }
        RealDisk.link(target, path)
    }
}

#[tokio::test(start_paused = true)]
async fn a_set_without_its_links_is_not_ready() {
    let disk = Unlinkable::default();
    let env = TestEnv::on(disk.clone(), &[Ok(Some(1))], vec![]);
    env.wait_until("the reason", || {
        env.shared.health.unready().join("").contains("symlink")
    })
    .await;
    assert!(env.directory.path().join("web/..data/f").exists() && !env.path().exists());
    env.listed(4).await;
    assert_eq!(env.shared.health.unready().len(), 1);
    disk.0.0.store(true, Ordering::Relaxed);
    env.wait_for_revision(1).await;
    assert!(env.shared.health.unready().is_empty());
}

#[tokio::test]
async fn a_set_that_a_recovery_removed_is_staged_again() {
    let (disk, directory) = (Unlinkable::default(), tempfile::tempdir().unwrap());
    let shared = Shared::new(options(directory.path(), &[]), Arc::new(Virtual::default()));
    let writer = Arc::new(AtomicWriter::new(
        disk.clone(),
        directory.path().join("web"),
    ));
    let active = watch::Sender::new(None);
    let mut files = ContentManager::new(Arc::new(shared), "web".into(), writer, active);
    let [(one, first), (two, second)] = [1, 2].map(|revision| {
        let head = Head::from_secret(&secret(revision)).unwrap();
        let (uid, hash) = (String::new(), head.hash.clone());
        (
            ContentRef {
                uid,
                revision,
                hash,
            },
            Arc::new(head),
        )
    });
    files.apply(&one, &first, None).await.unwrap_err();
    files.prepare(&two, &second, None).await.unwrap();
    disk.0.0.store(true, Ordering::Relaxed);
    files.apply(&two, &second, None).await.unwrap();
    assert_eq!(fs::read(directory.path().join("web/f")).unwrap(), b"2");
}
