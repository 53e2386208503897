//! Sidecars in virtual time, and their fake API server.

use std::{
    fs,
    ops::Deref,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::CommandFactory;
use http::Method;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use quorate_coordination::Virtual;
use quorate_crds::{
    ActiveRollout, ConfigReplica, ContentRef, DistributedConfig, RolloutMode,
    head::{Bundle, BundleFile, Head},
    names,
};
use quorate_sidecar::{ConfigContext, Shared, files::disk::RealDisk, options::Options, start};
use quorate_testing::api_server::ApiServer;
pub use quorate_testing::api_server::Fault;
use serde_json::json;
use tokio::{task::JoinSet, time::sleep};

const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
const REPLICAS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/configreplicas";

/// A fake API server with the Secrets and ConfigReplicas of config shop/web.
#[derive(Clone)]
pub struct Server(ApiServer);

impl Default for Server {
    fn default() -> Self {
        let server = Self(ApiServer::default());
        server.clear_faults();
        server
    }
}

impl Deref for Server {
    type Target = ApiServer;

    fn deref(&self) -> &ApiServer {
        &self.0
    }
}

impl Server {
    /// Injects faults by this rule instead of the previous one. It gets the names of calls. An
    /// update must name the version and uid that it replaces.
    pub fn inject_faults(&self, rule: impl Fn(&str) -> Option<Fault> + Send + 'static) {
        self.0.inject_faults(move |call| {
            if call.method == Method::PUT {
                let replaced = &call.body["metadata"];
                assert!(replaced["resourceVersion"].is_string() && replaced["uid"].is_string());
            }
            rule(&call.name)
        });
    }

    pub fn clear_faults(&self) {
        self.inject_faults(|_| None);
    }

    /// The number of writes of ConfigReplicas.
    pub fn writes(&self) -> usize {
        self.calls("post ") + self.calls("put ")
    }

    pub fn replicas(&self) -> Vec<ConfigReplica> {
        let replicas = self.under(REPLICAS).into_iter();
        replicas
            .map(|replica| serde_json::from_value(replica).unwrap())
            .collect()
    }

    /// The only ConfigReplica.
    pub fn replica(&self) -> Option<ConfigReplica> {
        let replicas = self.replicas();
        assert!(replicas.len() <= 1);
        replicas.into_iter().next()
    }

    pub fn change_replica(&self, change: impl FnOnce(&mut ConfigReplica)) {
        let mut replica = self.replica().unwrap();
        change(&mut replica);
        self.put(REPLICAS, json!(replica));
    }

    #[allow(
        clippy::needless_pass_by_value,
        reason = "literals read better unborrowed"
    )]
    pub fn put_secret(&self, secret: Secret) -> Secret {
        serde_json::from_value(self.put(SECRETS, json!(secret))).unwrap()
    }

    pub fn delete_secret(&self, name: &str) {
        let path = format!("{SECRETS}/{name}");
        if self.get(&path).is_some() {
            self.remove(&path);
        }
    }

    /// Sends a watch event without a change.
    pub fn replay(&self, secret: &Secret) {
        let path = format!("{SECRETS}/{}", secret.name_any());
        self.0.replay(&path, &json!(secret));
    }
}

/// The content of a revision: one file that contains the number.
pub fn content(revision: i64) -> Head {
    with_text(revision, &revision.to_string())
}

pub fn with_text(revision: i64, text: &str) -> Head {
    let file = BundleFile {
        mode: 0o444,
        secret: false,
        bytes: text.into(),
    };
    let bundle = Bundle {
        salt: None,
        files: [("f".to_owned(), file)].into(),
        provenance: b"{}".to_vec(),
    };
    Head {
        lamport: 10 * revision,
        ..Head::next(None, revision, bundle, Timestamp::UNIX_EPOCH)
    }
}

pub fn config() -> DistributedConfig {
    serde_json::from_value(json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": {"layers": [], "files": []}
    }))
    .unwrap()
}

impl Server {
    pub fn publish(&self, head: &Head) -> Secret {
        self.put_secret(head.to_head_secret(&config()))
    }

    /// Creates a candidate, which the head does not name yet.
    pub fn propose(&self, head: &Head) -> ContentRef {
        self.delete_secret(&names::candidate_name("web"));
        let uid = self
            .put_secret(head.to_candidate_secret(&config(), ""))
            .uid()
            .unwrap();
        ContentRef {
            uid,
            revision: head.revision,
            hash: head.hash.clone(),
        }
    }
}

/// Adds a rollout to a head.
pub fn with_rollout(head: Head, proposal: &ContentRef, ask: RolloutMode) -> Head {
    let mut head = head;
    let since = Timestamp::UNIX_EPOCH;
    head.rollout_state.rollout = Some(ActiveRollout {
        proposal: proposal.clone(),
        mode: ask,
        plan: String::new(),
        since,
        inputs: None,
        paused: false,
    });
    head
}

/// The options of a sidecar that mirrors config shop/web to this directory.
pub fn options(directory: &Path, arguments: &[&str]) -> Options {
    let directory = format!("--directory={}", directory.display());
    let fixed = [
        "quorate-sidecar",
        "--config=web",
        "--namespace=shop",
        &directory,
    ];
    let matches = Options::command().get_matches_from([&fixed[..], arguments].concat());
    Options::of_matches(&matches).unwrap()
}

/// A running sidecar and its directory, which outlives it.
pub struct Pod {
    pub shared: Arc<Shared>,
    pub server: Server,
    pub directory: Arc<tempfile::TempDir>,
    arguments: Vec<String>,
    tasks: JoinSet<()>,
}

impl Pod {
    pub fn start(server: &Server, arguments: &[&str]) -> Self {
        let arguments = arguments
            .iter()
            .map(|argument| (*argument).to_owned())
            .collect();
        Self::begin(server, Arc::new(tempfile::tempdir().unwrap()), arguments)
    }

    fn begin(server: &Server, directory: Arc<tempfile::TempDir>, arguments: Vec<String>) -> Self {
        let given: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let mut options = options(directory.path(), &given);
        options.watches_files = given.contains(&"--pod-annotations=watches-files");
        let shared = Arc::new(Shared::new(options, Arc::new(Virtual::default())));
        let mut tasks = JoinSet::new();
        let context = ConfigContext {
            shared: Arc::clone(&shared),
            client: server.client(),
            config: "web".to_owned(),
        };
        start(context, RealDisk, &mut tasks);
        Self {
            shared,
            server: server.clone(),
            directory,
            arguments,
            tasks,
        }
    }

    /// Starts the pod web-1, which reports.
    pub fn web(server: &Server, arguments: &[&str]) -> Self {
        Self::start(
            server,
            &[
                &["--pod-name", "web-1", "--pod-uid", "p", "--node-name", "n"],
                arguments,
            ]
            .concat(),
        )
    }

    /// Restarts the container.
    pub fn restart(mut self) -> Self {
        self.tasks.abort_all();
        Self::begin(&self.server, Arc::clone(&self.directory), self.arguments)
    }

    pub fn path(&self) -> PathBuf {
        self.directory.path().join("web/f")
    }

    pub fn text(&self) -> String {
        fs::read_to_string(self.path()).unwrap_or_default()
    }

    /// Waits at most ten minutes of virtual time. The watch loop must never count as stuck.
    pub async fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        for _ in 0..60_000 {
            if condition() {
                return;
            }
            assert!(self.shared.health.stuck().is_empty());
            sleep(Duration::from_millis(10)).await;
        }
        let (unready, calls) = (self.shared.health.unready(), self.server.log());
        panic!(
            "{what}: never; {unready:?} {:?} {calls:?}",
            self.server.replicas()
        );
    }

    pub async fn wait_for_revision(&self, revision: i64) {
        self.wait_until(&format!("revision {revision}"), || {
            self.text() == revision.to_string()
        })
        .await;
    }

    /// Waits for the report, such as `Applied 4`.
    pub async fn wait_for_report(&self, what: &str) {
        self.wait_until(what, || self.report() == what).await;
    }

    pub fn report(&self) -> String {
        let Some(replica) = self.server.replica() else {
            return String::new();
        };
        format!(
            "{:?} {}",
            replica.spec.state,
            replica.spec.revision.unwrap_or_default()
        )
    }

    /// Waits until calls in progress and some more reads have ended.
    pub async fn settle(&self) {
        let calls = self.server.calls("list");
        self.wait_until("more readings", || self.server.calls("list") >= calls + 2)
            .await;
        sleep(Duration::from_secs(1)).await;
    }

    /// Has the head read twice more, and waits for the effects. For tests in real time, in which
    /// regular reads are minutes apart.
    pub async fn read_again(&self) {
        for _ in 0..2 {
            let read = self.shared.strong_reads.request("web").unwrap();
            let _ = read.await;
        }
        sleep(Duration::from_secs(1)).await;
    }

    pub fn metric(&self, line: &str) -> bool {
        self.shared.metrics().lines().any(|found| found == line)
    }
}
