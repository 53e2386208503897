//! A namespace with the config `web`, and whole operators that watch it in virtual time.

use std::time::Duration;

use quorate_crds::{head::Head, names};
use quorate_operator::Settings;
use quorate_testing::api_server::ApiServer;
use serde_json::{Value, json};
use tokio::{net::TcpListener, task::JoinSet};

pub const CONFIGS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/distributedconfigs";
pub const PODS: &str = "/api/v1/namespaces/shop/pods";
pub const SECRETS: &str = "/api/v1/namespaces/shop/secrets";
pub const HEAD: &str = "/api/v1/namespaces/shop/secrets/web.quorate";
pub const REPLICAS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/configreplicas";

/// Lets virtual time pass.
pub async fn pass(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// The settings of an operator without coordination, whose timers would wake the whole operator in
/// each virtual second.
pub fn for_configs() -> Settings {
    Settings {
        disable_coordination: true,
        ..vec!["shop".to_owned()].into()
    }
}

pub struct Shop {
    pub api: ApiServer,
}

impl Shop {
    /// The config `web` with `x: 1` and a selector, and its pod `a`.
    pub fn new() -> Self {
        let shop = Self {
            api: ApiServer::default(),
        };
        shop.create("web", &json!({"x": 1}));
        shop.pod("a", "web");
        shop
    }

    /// Starts an operator for configs, which ends when the result is dropped.
    pub async fn operator(&self) -> JoinSet<anyhow::Result<()>> {
        self.operator_with(for_configs()).await
    }

    /// Starts an operator that also serves locks, counters, queues and ClusterQuorums.
    pub async fn whole_operator(&self) -> JoinSet<anyhow::Result<()>> {
        self.operator_with(vec!["shop".to_owned()].into()).await
    }

    pub async fn operator_with(&self, settings: Settings) -> JoinSet<anyhow::Result<()>> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut task = JoinSet::new();
        task.spawn(quorate_operator::run(
            self.api.client(),
            settings,
            listener,
            std::future::pending(),
        ));
        pass(3).await;
        task
    }

    pub fn create(&self, name: &str, values: &Value) {
        let config = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": name, "namespace": "shop", "generation": 1},
            "spec": {
                "layers": [{"name": "a", "inline": values}], "files": [{"path": "f.yaml"}],
                "selector": {"matchLabels": {"app": name}}, "rollout": {"strategy": "Immediate"}
            }
        });
        self.api.put(CONFIGS, config);
    }

    /// Changes a spec, and gives operators three seconds.
    pub async fn change(&self, name: &str, edit: impl FnOnce(&mut Value)) {
        self.api.edit(&format!("{CONFIGS}/{name}"), |config| {
            let generation = &mut config["metadata"]["generation"];
            *generation = json!(generation.as_i64().unwrap() + 1);
            edit(&mut config["spec"]);
        });
        pass(3).await;
    }

    pub async fn set(&self, x: i64) {
        self.change("web", |spec| spec["layers"][0]["inline"]["x"] = json!(x))
            .await;
    }

    /// Gives a rollout command.
    pub async fn command(&self, annotation: &str, value: &str) {
        self.api.edit(&format!("{CONFIGS}/web"), |config| {
            config["metadata"]["annotations"][annotation] = json!(value);
        });
        pass(3).await;
    }

    pub fn pod(&self, name: &str, app: &str) {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "spec": {"containers": []},
            "metadata": {"name": name, "uid": name, "namespace": "shop", "labels": {"app": app}},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
        });
        self.api.put(PODS, pod);
    }

    /// A pod reports the revision it runs, and its state for the candidate or else the head.
    pub async fn report(&self, pod: &str, running: i64, state: &str) {
        self.put_report(pod, running, state);
        pass(6).await;
    }

    pub fn put_report(&self, pod: &str, running: i64, state: &str) {
        let head = self.head();
        let (revision, hash, uid) = match head.rollout_state.rollout.map(|active| active.proposal) {
            Some(proposal) => (proposal.revision, proposal.hash, Some(proposal.uid)),
            None => (head.revision, head.hash, None),
        };
        let report = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "ConfigReplica",
            "metadata": {"name": format!("web.{pod}"), "namespace": "shop", "labels": {names::LABEL_CONFIG: "web"}},
            "spec": {"config": "web", "pod": pod, "podUID": pod, "runningRevision": running, "state": state,
                "revision": revision, "hash": hash, "proposal": uid, "since": "2026-01-01T00:00:00.000000Z"}
        });
        self.api.put(REPLICAS, report);
    }

    pub fn head(&self) -> Head {
        Head::from_secret(&serde_json::from_value(self.api.get(HEAD).unwrap()).unwrap()).unwrap()
    }

    /// The published revision and its file: `r2 x: 1`.
    pub fn published(&self) -> String {
        let head = self.head();
        let text = String::from_utf8_lossy(&head.bundle.files["f.yaml"].bytes);
        format!("r{} {}", head.revision, text.trim())
    }

    pub fn status(&self, name: &str) -> Value {
        self.api.get(&format!("{CONFIGS}/{name}")).unwrap()["status"].clone()
    }

    /// A condition as `STATUS REASON: MESSAGE`, or `absent`.
    pub fn condition(&self, name: &str, type_: &str) -> String {
        let status = self.status(name);
        let mut all = status["conditions"].as_array().into_iter().flatten();
        all.find(|c| c["type"] == type_)
            .map_or("absent".into(), |c| {
                let text = |field: &str| c[field].as_str().unwrap();
                format!("{} {}: {}", text("status"), text("reason"), text("message"))
            })
    }

    /// Asserts that a condition of `web` contains this text.
    #[track_caller]
    pub fn shows(&self, type_: &str, part: &str) {
        let condition = self.condition("web", type_);
        assert!(
            condition.contains(part),
            "{type_} lacks {part:?}: {condition}"
        );
    }
}
