//! Runs the plugin on a real API server, with objects as the operator would store them.

mod account;
mod protect;
mod renderer;
mod survey;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{
    Api, Client, ResourceExt,
    api::{Patch, PatchParams, PostParams},
};
use quorate_crds::{
    ConfigReplica, ConfigReplicaSpec, DistributedConfig, ReplicaState, RolledBack, RolloutControl,
    RolloutState,
    head::{Bundle, Head},
    names,
};
use quorate_harness::{Cluster, cluster, shared};
use quorate_resolve::{Keys, SourceKind, SourceRef, Sources, resolve};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStdout, Command},
};

struct TestEnv {
    cluster: Arc<Cluster>,
    namespace: &'static str,
    /// The administrator's, with the test's namespace.
    kubeconfig: PathBuf,
    client: Client,
    config: DistributedConfig,
}

/// The output and exit code of the plugin.
#[derive(Debug)]
struct CommandOutput {
    code: i32,
    out: String,
    err: String,
}

const SPEC: &str = r#"{
    "layers": [
        {"name": "base", "inline": {"server": {"host": "0.0.0.0", "port": 8080}}},
        {"name": "region", "configMapRef": {"name": "web-eu", "key": "values.yaml"}},
        {"name": "creds", "at": "/db", "secretRef": {"name": "web-db"}}
    ],
    "files": [{"path": "app.yaml", "from": "/server"}, {"path": "db.env", "from": "/db"}],
    "selector": {"matchLabels": {"app": "web"}},
    "rollout": {"strategy": "Canary", "steps": [{"pods": 1, "bakeTime": "1m"}, {"pods": "50%", "bakeTime": "1m"}]}
}"#;

impl TestEnv {
    /// Creates this namespace, and in it config `web` with its sources and three revisions.
    /// According to its head, revision 4 was rolled back.
    async fn start(namespace: &'static str) -> Self {
        let cluster = shared::cluster().await;
        let object = json!({"metadata": {"name": namespace}}).to_string();
        cluster.create("/api/v1/namespaces", &object).unwrap();
        let kubeconfig = in_namespace(&cluster.kubeconfig(0), namespace);
        let client = cluster::client(&kubeconfig).await.unwrap();
        let config: DistributedConfig = serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"},
            "spec": serde_json::from_str::<Value>(SPEC).unwrap()
        }))
        .unwrap();
        let configs: Api<DistributedConfig> = Api::default_namespaced(client.clone());
        let config = configs
            .create(&PostParams::default(), &config)
            .await
            .unwrap();
        let env = Self {
            cluster,
            namespace,
            kubeconfig,
            client,
            config,
        };
        let map = json!({"metadata": {"name": "web-eu"}, "data": {"values.yaml": "server: {port: 8443}"}});
        env.create::<ConfigMap>(serde_json::from_value(map).unwrap())
            .await;
        let secret = json!({"metadata": {"name": "web-db"}, "stringData": {"password": "hunter2"}});
        env.create::<Secret>(serde_json::from_value(secret).unwrap())
            .await;
        env.publish().await;
        env
    }

    async fn create<K>(&self, object: K)
    where
        K: kube::Resource<Scope = k8s_openapi::NamespaceResourceScope, DynamicType = ()>
            + Clone
            + std::fmt::Debug
            + serde::Serialize
            + serde::de::DeserializeOwned,
    {
        Api::<K>::default_namespaced(self.client.clone())
            .create(&PostParams::default(), &object)
            .await
            .unwrap();
    }

    /// Resolves the layers with this port and password.
    fn resolve_bundle(&self, port: u16, password: &str) -> Bundle {
        let mut sources = Sources::default();
        let mut put = |kind, name: &str, key: &str, value: String| {
            let reference = SourceRef {
                kind,
                namespace: self.namespace.into(),
                name: name.into(),
            };
            let keys = Keys([(key.to_owned(), value.into_bytes())].into());
            sources.keys.insert(reference, Some(Arc::new(keys)));
        };
        put(
            SourceKind::ConfigMap,
            "web-eu",
            "values.yaml",
            format!("server: {{port: {port}}}"),
        );
        put(
            SourceKind::Secret,
            "web-db",
            "password",
            password.to_owned(),
        );
        resolve(&self.config, &sources).unwrap()
    }

    /// Stores revisions, head and status as the operator does.
    async fn publish(&self) {
        let now = "2026-01-01T00:00:00Z".parse().unwrap();
        let first = Head::next(None, 1, self.resolve_bundle(8080, "hunter1"), now);
        let second = Head::next(Some(&first), 2, self.resolve_bundle(9000, "hunter2"), now);
        let mut third = Head::next(Some(&second), 3, self.resolve_bundle(8443, "hunter2"), now);
        third.last_good = Some(2);
        third.changed_by = Some(format!("ConfigMap {}/web-eu by bob", self.namespace));
        let reason = "2 of 10 pods rejected it".to_owned();
        third.rollout_state.rolled_back = Some(RolledBack {
            revision: 4,
            hash: "sha256:4444".into(),
            inputs: None,
            reason,
            at: now,
        });
        for head in [&first, &second, &third] {
            self.create(head.to_log_secret(&self.config)).await;
        }
        self.create(third.to_head_secret(&self.config)).await;
        let history: Vec<Value> = [&third, &second, &first]
            .iter()
            .map(|head| {
                json!({"revision": head.revision, "hash": head.hash, "time": head.decided_at.to_string(), "changedBy": head.changed_by})
            })
            .collect();
        self.patch_status(json!({"revision": 3, "hash": third.hash, "history": history}))
            .await;
        self.set_phase("Published", true).await;
        let spec: ConfigReplicaSpec = serde_json::from_value(json!({
            "config": "web", "pod": "web-a", "podUID": "u", "node": "n1", "runningRevision": 3, "state": ReplicaState::Rejected, "revision": 4,
            "message": "nginx -t says no", "since": "2026-01-01T00:00:00.000000Z"
        }))
        .unwrap();
        self.create(ConfigReplica::of_pod(self.namespace, spec))
            .await;
    }

    async fn patch_status(&self, status: Value) {
        let configs: Api<DistributedConfig> = Api::default_namespaced(self.client.clone());
        let patch = Patch::Merge(json!({"status": status}));
        configs
            .patch_status("web", &PatchParams::default(), &patch)
            .await
            .unwrap();
    }

    /// Sets phase and conditions for the current generation, without a candidate.
    async fn set_phase(&self, phase: &str, ready: bool) {
        let generation = self.read_config().await.metadata.generation;
        let condition = |type_: &str, holds: bool| {
            json!({"type": type_, "status": if holds { "True" } else { "False" }, "reason": phase, "message": format!("it is {phase}"),
                "lastTransitionTime": "2026-01-01T00:00:00Z"})
        };
        let conditions = [
            condition("Ready", ready),
            condition("Reconciling", false),
            condition("Stalled", !ready),
        ];
        self.patch_status(
            json!({"observedGeneration": generation, "phase": phase, "conditions": conditions, "candidate": null}),
        )
        .await;
    }

    async fn set_candidate(&self, strategy: &str, accepted: i32) {
        let candidate = json!({"revision": 5, "hash": "sha256:5555", "uid": "c5", "strategy": strategy, "step": 1, "steps": 2,
            "since": "2026-01-01T00:00:00Z", "total": 10, "accepted": accepted, "rejected": 0, "message": format!("{accepted} of 10")});
        self.patch_status(
            json!({"phase": "Progressing", "candidate": candidate, "rolledBack": null}),
        )
        .await;
    }

    async fn patch_spec(&self, spec: Value) {
        let configs: Api<DistributedConfig> = Api::default_namespaced(self.client.clone());
        configs
            .patch(
                "web",
                &PatchParams::default(),
                &Patch::Merge(json!({"spec": spec})),
            )
            .await
            .unwrap();
    }

    /// Sets the revision that was rolled back last, in the head.
    async fn set_rolled_back(&self, rolled_back: Option<RolledBack>) {
        let rollout_state = serde_json::to_string(&RolloutState {
            rolled_back,
            ..RolloutState::default()
        })
        .unwrap();
        let patch =
            Patch::Merge(json!({"metadata": {"annotations": {names::ROLLOUT: rollout_state}}}));
        let secrets: Api<Secret> = Api::default_namespaced(self.client.clone());
        secrets
            .patch(&names::head_name("web"), &PatchParams::default(), &patch)
            .await
            .unwrap();
    }

    async fn read_config(&self) -> DistributedConfig {
        Api::default_namespaced(self.client.clone())
            .get("web")
            .await
            .unwrap()
    }

    async fn control_annotations(&self) -> RolloutControl {
        RolloutControl::from_annotations(self.read_config().await.annotations())
    }

    fn kubectl(&self, arguments: &str) {
        let arguments: Vec<_> = arguments.split(' ').collect();
        cluster::kubectl(&self.cluster.kubectl_path(), &self.kubeconfig, &arguments).unwrap();
    }

    /// Returns the kubeconfig of a service account in the test's namespace.
    fn kubeconfig_of(&self, account: &str) -> PathBuf {
        let account = format!("{}:{account}", self.namespace);
        in_namespace(
            &self.cluster.kubeconfig_of(&account).unwrap(),
            self.namespace,
        )
    }

    async fn run_as(&self, kubeconfig: &Path, arguments: &str) -> CommandOutput {
        let output = command(kubeconfig, arguments).output().await.unwrap();
        let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
        CommandOutput {
            code: output.status.code().unwrap(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }

    async fn run(&self, arguments: &str) -> CommandOutput {
        self.run_as(&self.kubeconfig, arguments).await
    }

    /// Starts a command that follows a config. Returns it and its output lines.
    fn follow(&self, arguments: &str) -> (Child, Lines<BufReader<ChildStdout>>) {
        let mut command = command(&self.kubeconfig, arguments);
        let mut child = command
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        (child, lines)
    }
}

/// Returns a copy of a kubeconfig with this namespace.
fn in_namespace(kubeconfig: &Path, namespace: &str) -> PathBuf {
    let text = fs::read_to_string(kubeconfig).unwrap();
    let text = text.replace("namespace: default", &format!("namespace: {namespace}"));
    let copy = kubeconfig.with_extension(namespace);
    fs::write(&copy, text).unwrap();
    copy
}

/// The plugin with these arguments.
fn command(kubeconfig: &Path, arguments: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
    command
        .args(arguments.split(' '))
        .env("KUBECONFIG", kubeconfig)
        .kill_on_drop(true);
    command
}

/// Reads lines until one contains this text.
async fn read_until(lines: &mut Lines<BufReader<ChildStdout>>, part: &str) {
    let found = async {
        while let Some(line) = lines.next_line().await.unwrap() {
            if line.contains(part) {
                return;
            }
        }
        panic!("no line with {part:?}");
    };
    tokio::time::timeout(quorate_harness::wait::DEADLINE, found)
        .await
        .expect(part);
}

async fn code(mut child: Child) -> i32 {
    tokio::time::timeout(quorate_harness::wait::DEADLINE, child.wait())
        .await
        .unwrap()
        .unwrap()
        .code()
        .unwrap()
}

fn assert_contains(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in:\n{text}");
    }
}

#[tokio::test]
async fn stored_revisions_are_shown() {
    let env = TestEnv::start("shown").await;

    let output = env.run("status").await;
    assert_contains(
        &output.out,
        &["NAME   READY", "web    True    3", "Published"],
    );
    let output = env.run("status web --exit-code").await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_contains(
        &output.out,
        &[
            "Rolled back: revision 4",
            "2 of 10 pods rejected it",
            "web-a",
            "Rejected",
            "nginx -t says no",
        ],
    );
    let json: Value = serde_json::from_str(&env.run("status web -o json").await.out).unwrap();
    assert_eq!(
        (&json["outcome"], &json["replicas"][0]["pod"]),
        (&json!("Ready"), &json!("web-a"))
    );
    let output = env.run("status nope").await;
    assert_eq!(
        (output.code, output.err.trim()),
        (2, "error: DistributedConfig shown/nope does not exist")
    );

    let output = env.run("explain web").await;
    assert_contains(
        &output.out,
        &[
            "/server/port   8443         region   base",
            "/db/password   «redacted»   creds",
            "ConfigMap shown/web-eu",
        ],
    );
    assert!(!output.out.contains("hunter2"));
    assert_eq!(env.run("explain web server.nope").await.code, 2);

    let output = env.run("history web").await;
    assert_contains(
        &output.out,
        &[
            "ConfigMap shown/web-eu by bob   current",
            "good",
            "Rolled back: revision 4",
        ],
    );

    let output = env.run("diff web --exit-code").await;
    assert_eq!(output.code, 5, "{output:?}");
    assert_contains(
        &output.out,
        &["-port: 9000\n+port: 8443\n", "db.env: unchanged"],
    );
    let output = env.run("diff web --from 1").await;
    assert_eq!(output.code, 0);
    assert_contains(
        &output.out,
        &[
            "-port: 8080",
            "db.env: changed (values from a Secret are not shown)",
        ],
    );
    assert!(!output.out.contains("hunter"));
    assert_eq!(env.run("diff web --from 3 --exit-code").await.code, 0);
    let output = env.run("diff web --to candidate").await;
    assert_eq!(output.code, 2);
    assert_contains(&output.err, &["has no candidate"]);
    let candidate = Head::next(
        None,
        5,
        env.resolve_bundle(7000, "hunter2"),
        jiff::Timestamp::UNIX_EPOCH,
    );
    env.create(candidate.to_candidate_secret(&env.config, ""))
        .await;
    assert_contains(
        &env.run("diff web --to candidate").await.out,
        &["-port: 8443\n+port: 7000\n"],
    );

    // Shells complete names by kubectl_complete-quorate.
    assert_eq!(env.run("__complete status w").await.out, "web\n:4\n");
    assert_eq!(env.run("stauts").await.code, 1);
}

#[tokio::test]
async fn missing_permissions_are_reported() {
    let env = TestEnv::start("rights").await;
    for arguments in [
        "create serviceaccount reader",
        "create role reader --verb=get,list --resource=distributedconfigs.quorate.io",
        "create rolebinding reader --role=reader --serviceaccount=rights:reader",
        "create serviceaccount head-reader",
        "create role head-reader --verb=get --resource=secrets --resource-name=web.quorate",
        "create rolebinding head-reader --role=head-reader --serviceaccount=rights:head-reader",
        "create rolebinding head-reader-too --role=reader --serviceaccount=rights:head-reader",
    ] {
        env.kubectl(arguments);
    }
    let reader = env.kubeconfig_of("reader");
    let output = env.run_as(&reader, "status web").await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_contains(
        &output.err,
        &[
            "pods are not shown",
            "rolled back revisions are not shown",
            "forbidden",
        ],
    );
    let output = env.run_as(&reader, "explain web").await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_contains(
        &output.out,
        &["8080 (?)", "UNKNOWN", "ConfigMap rights/web-eu"],
    );
    let output = env.run_as(&reader, "pause web").await;
    assert_eq!(output.code, 1);
    assert_contains(
        &output.err,
        &["patch DistributedConfig rights/web", "forbidden"],
    );

    let head_reader = env.kubeconfig_of("head-reader");
    let output = env.run_as(&head_reader, "explain web /server/port").await;
    assert_eq!(output.code, 0, "{output:?}");
    assert_contains(&output.out, &["/server/port   8443    region   base"]);
    assert_contains(
        &output.err,
        &["the values of the published revision", "you may not read"],
    );
}

#[tokio::test]
async fn actions_are_written_for_the_revision_seen() {
    let env = TestEnv::start("actions").await;
    let output = env.run("promote web").await;
    assert_eq!(output.code, 2);
    assert_contains(
        &output.err,
        &["has no candidate: no rollout is in progress"],
    );

    env.set_candidate("Quorum", 4).await;
    let output = env.run("promote web").await;
    assert_eq!(
        (output.code, env.control_annotations().await),
        (1, RolloutControl::default())
    );
    assert_contains(&output.err, &["4 of 10 accepted", "--force"]);
    assert_eq!(env.run("promote web --force").await.code, 0);
    assert_eq!(env.control_annotations().await.force_promote, Some(5));

    env.set_candidate("Canary", 4).await;
    for arguments in ["promote web", "abort web", "retry web", "pause web"] {
        let output = env.run(arguments).await;
        assert_eq!(output.code, 0, "{arguments}: {output:?}");
    }
    let expected = RolloutControl {
        paused: true,
        promote: Some(5),
        force_promote: Some(5),
        abort: Some(5),
        retry: Some(4),
        resume: None,
    };
    assert_eq!(env.control_annotations().await, expected);
    assert_contains(
        &env.run("pause web").await.out,
        &["the config already has this setting"],
    );
    assert_contains(
        &env.run("promote web").await.out,
        &["this waits for `resume`, since the rollout is paused"],
    );
    let output = env.run("resume web -o json").await;
    assert_eq!(
        serde_json::from_str::<Value>(&output.out).unwrap()["changed"],
        true
    );
    assert!(!env.control_annotations().await.paused);

    assert_eq!(env.run("rollback web --to 9").await.code, 2);
    let output = env.run("rollback web").await;
    assert_contains(&output.out, &["pinned to revision 2", "unpin web"]);
    assert_eq!(env.read_config().await.spec.pin.unwrap().revision, 2);
    let managers: Vec<_> = env
        .read_config()
        .await
        .managed_fields()
        .iter()
        .filter_map(|f| f.manager.clone())
        .collect();
    assert!(
        managers.contains(&"quorate-plugin".to_owned()),
        "{managers:?}"
    );
    // The operator has not observed the change yet.
    assert_eq!(env.run("status web --exit-code").await.code, 4);
    assert_eq!(env.run("rollback web --to 1").await.code, 0);
    assert_eq!(env.run("unpin web").await.code, 0);
    assert_eq!(env.read_config().await.spec.pin, None);
    let output = env.run("unpin web -o json").await;
    assert_eq!(
        serde_json::from_str::<Value>(&output.out).unwrap()["changed"],
        false,
        "{output:?}"
    );

    env.patch_spec(json!({"suspend": true})).await;
    assert_contains(
        &env.run("abort web").await.out,
        &["this waits for the end of the suspension"],
    );
}

#[tokio::test]
async fn a_pause_without_effect_fails() {
    let env = TestEnv::start("pause").await;
    env.patch_spec(json!({"rollout": null, "selector": null}))
        .await;
    env.patch_spec(json!({"rollout": {"strategy": "Immediate"}}))
        .await;
    let output = env.run("pause web").await;
    assert_eq!(
        (output.code, env.control_annotations().await.paused),
        (1, false),
        "{output:?}"
    );
    assert_contains(
        &output.err,
        &[
            "pause/web cannot be paused: with strategy Immediate",
            "spec.suspend: true",
        ],
    );
    // The annotation can still be set without the plugin.
    env.kubectl("annotate distributedconfig web quorate.io/paused=true");
    assert_contains(
        &env.run("status web").await.out,
        &["the pause has no effect"],
    );
    let json: Value = serde_json::from_str(&env.run("status web -o json").await.out).unwrap();
    assert_eq!(json["paused"], false);
}

#[tokio::test]
async fn a_rollout_is_followed_to_its_end() {
    let env = TestEnv::start("follow").await;
    assert_eq!(env.run("watch nope").await.code, 2);
    assert_eq!(env.run("watch web").await.code, 0);

    env.set_candidate("Canary", 1).await;
    let output = env.run("watch web --timeout 1s").await;
    assert_eq!(output.code, 4, "{output:?}");
    assert_contains(&output.err, &["still in progress after 1s"]);

    let (child, mut lines) = env.follow("watch web");
    read_until(&mut lines, "Canary step 1 of 2: 1 of 10 accepted").await;
    env.set_candidate("Canary", 7).await;
    read_until(&mut lines, "7 of 10 accepted").await;
    env.set_phase("Published", true).await;
    read_until(&mut lines, "it is Published").await;
    assert_eq!(code(child).await, 0);

    // Rolled back.
    env.set_candidate("Canary", 1).await;
    let (child, mut lines) = env.follow("promote web --wait -o json");
    read_until(&mut lines, r#""outcome":"InProgress""#).await;
    env.set_phase("RolledBack", false).await;
    read_until(&mut lines, r#""outcome":"Failed""#).await;
    assert_eq!(code(child).await, 3);
    assert_eq!(env.run("status web --exit-code").await.code, 3);

    // Aborted, as requested.
    env.set_candidate("Canary", 1).await;
    let (child, mut lines) = env.follow("abort web --wait");
    read_until(&mut lines, "1 of 10 accepted").await;
    env.set_phase("RolledBack", false).await;
    assert_eq!(code(child).await, 0);

    // A retry does not end with the old rejection that the status still has, even if the head has
    // been updated already.
    env.patch_status(json!({"rolledBack": 4})).await;
    let (child, mut lines) = env.follow("retry web --wait");
    read_until(&mut lines, "it is RolledBack").await;
    env.set_rolled_back(None).await;
    let pods = json!({"desired": 10, "applied": 10, "rejected": 0, "stale": 0, "summary": "10/10"});
    env.patch_status(json!({"pods": pods})).await;
    read_until(&mut lines, "10/10 applied").await;
    env.set_candidate("Canary", 2).await;
    read_until(&mut lines, "2 of 10 accepted").await;
    env.set_phase("Published", true).await;
    assert_eq!(code(child).await, 0);

    // Published before the abort arrived, and replaced by another revision since.
    env.set_candidate("Canary", 1).await;
    let (child, mut lines) = env.follow("abort web --wait");
    read_until(&mut lines, "1 of 10 accepted").await;
    let entry = |revision: i64| json!({"revision": revision, "hash": "sha256:5555", "time": "2026-01-01T00:00:00Z"});
    env.patch_status(json!({"candidate": null, "revision": 6, "history": [entry(6), entry(5)]}))
        .await;
    assert_eq!(code(child).await, 3);

    // Deleted.
    env.set_candidate("Canary", 1).await;
    let (child, mut lines) = env.follow("watch web");
    read_until(&mut lines, "1 of 10").await;
    env.kubectl("delete distributedconfig web");
    assert_eq!(code(child).await, 2);
}

#[tokio::test]
async fn watch_waits_for_sources_and_pods() {
    let env = TestEnv::start("sources").await;
    assert_eq!(
        env.config.status.as_ref().unwrap().observed_generation,
        Some(-1),
        "kstatus would pass a new config"
    );
    let maps: Api<ConfigMap> = Api::default_namespaced(env.client.clone());
    let observe = async |pending: i32| {
        let version = maps.get("web-eu").await.unwrap().resource_version();
        env.patch_status(json!({
            "observedSources": {"ConfigMap sources/web-eu": version, "Secret sources/none": ""},
            "pods": {"desired": 1, "applied": 0, "rejected": 0, "stale": 0, "pending": pending,
                "summary": format!("{pending} to go")},
        }))
        .await;
    };
    observe(0).await;
    assert_eq!(env.run("watch web").await.code, 0);
    env.kubectl("label configmap web-eu changed=yes");
    let (child, mut lines) = env.follow("watch web");
    read_until(&mut lines, "has yet to see the last change of ConfigMap").await;
    observe(1).await;
    read_until(&mut lines, "1 to go").await;
    env.set_phase("RolledBack", false).await;
    assert_eq!(code(child).await, 3);
}

#[tokio::test]
async fn unhealthy_pods_fail_the_status() {
    let env = TestEnv::start("unhealthy").await;
    let ready = env.read_config().await.status.unwrap().conditions.remove(0);
    for (reason, code) in [("PodsCrashing", 3), ("AlreadyUnhealthy", 0)] {
        let health = json!({"type": "PodsHealthy", "status": "False", "reason": reason,
            "message": "web-a crashed", "lastTransitionTime": "2026-01-01T00:00:00Z"});
        env.patch_status(json!({"conditions": [ready, health]}))
            .await;
        let output = env.run("status --exit-code").await;
        assert_eq!(output.code, code, "{output:?}");
        assert_contains(&output.out, &["web-a crashed"]);
    }
}
