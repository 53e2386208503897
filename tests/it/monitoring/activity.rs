//! What the programs do while they are monitored.

use std::{
    fs,
    process::{Output, Stdio},
};

use quorate_harness::{
    certificates::Authority,
    programs::{Program, path_of},
    test_env::TestEnv,
};
use serde_json::{Value, json};
use tokio::process::{Child, Command};

/// What the metrics say at the end.
pub const FACTS: &[&str] = &[
    "quorate_operator_config_pods{name='web',state='desired'} == 2",
    "quorate_operator_config_pods{name='web',state='applied'} == 1",
    "quorate_operator_rollout_pods{name='web',state='asked'} == 2",
    "quorate_operator_rollout_pods{name='web',state='accepted'} == 1",
    "quorate_operator_lock_claims{name='busy',state='holding'} == 2",
    "quorate_operator_lock_claims{name='busy',state='waiting'} == 1",
    "quorate_operator_counter_value{name='orders'} == 7",
    "quorate_operator_queue_messages{name='mails',state='ready'} == 2",
    "quorate_operator_queue_messages{name='mails',state='dead'} == 1",
    "quorate_sidecar_locks_lost_total == 1",
    "quorate_sidecar_request_duration_seconds_count{operation='addToCounter',code='409'} == 1",
    "quorate_config_condition{name='broken',type='Ready',status='False',reason='SourceMissing'} == 0",
    "quorate_config_condition{name='web',type='Reconciling'} == 1",
    "quorate_config_revision{name='web'} == 2",
    "quorate_clusterquorum_condition{name='world'}",
    "quorate_operator_config_certificate_expiry_timestamp_seconds{name='tls'} == 978307200",
];

const OBJECTS: &str = "
apiVersion: quorate.io/v1alpha1
kind: DistributedCounter
metadata: {name: orders}
spec: {max: 10}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedQueue
metadata: {name: mails}
spec: {maxAttempts: 1, maxLength: 3}
---
apiVersion: quorate.io/v1alpha1
kind: ClusterQuorum
metadata: {name: world}
spec: {members: [{name: eu, self: true}]}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: broken}
spec: {layers: [{name: a, configMapRef: {name: missing}}], files: [{path: a.yaml}]}
";

fn change(env: &TestEnv<'_>, value: u32, strategy: &str) {
    let spec = format!(
        "{{layers: [{{name: a, inline: {{x: {value}}}}}], files: [{{path: a.yaml}}], \
        selector: {{matchLabels: {{app: web}}}}, rollout: {{strategy: {strategy}}}}}"
    );
    env.apply(&env.config("web", &spec));
}

/// Creates the objects and two pods. Returns the sidecar of the only pod that has one.
pub async fn prepare(env: &TestEnv<'_>) -> Program {
    env.apply(OBJECTS);
    change(env, 1, "Immediate");
    let _ = env.pod("silent", "web");
    let sidecar = env
        .pod_with_sidecar("a", "web", &["--api", "127.0.0.1:0"])
        .await;
    sidecar.ready().await.unwrap();
    sidecar
}

fn curl(api: &str, path: &str, body: &str) -> Command {
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--json", body, &format!("http://{api}/v1/{path}")]);
    curl.stdout(Stdio::piped()).kill_on_drop(true);
    curl
}

async fn post(api: &str, path: &str, body: &str) -> Value {
    let output = curl(api, path, body).output().await.unwrap();
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// Uses a counter, a queue and a lock. Returns the client that waits for the lock.
pub async fn coordinate(api: &str) -> Child {
    let send = || post(api, "queues/mails/messages", r#"{"payload": "hi"}"#);
    send().await;
    let received = post(api, "queues/mails/receive", r#"{"wait": 60}"#).await;
    let receipt = received["messages"][0]["receipt"].as_str().unwrap();
    post(api, &format!("queues/mails/{receipt}/release"), "{}").await;
    for _ in 0..2 {
        send().await;
        post(api, "counters/orders/add", r#"{"by": 7}"#).await;
        post(api, "locks/busy", r#"{"mode": "shared", "ttl": 3600}"#).await;
    }
    curl(api, "locks/busy", r#"{"wait": 300}"#).spawn().unwrap()
}

async fn plugin(env: &TestEnv<'_>, arguments: &str) {
    let output = output_of(env, arguments).await;
    assert!(output.status.success(), "{output:?}");
}

async fn output_of(env: &TestEnv<'_>, arguments: &str) -> Output {
    let mut plugin = Command::new(path_of("kubectl-quorate").unwrap());
    plugin.env("KUBECONFIG", env.cluster.kubeconfig(0));
    plugin
        .args(["-n", &env.namespace])
        .args(arguments.split(' '));
    plugin.output().await.unwrap()
}

/// Takes a lock from the pod by force, and leaves the queue no room.
pub async fn cause_trouble(env: &TestEnv<'_>, api: &str) {
    post(api, "locks/lost", r#"{"ttl": 45}"#).await;
    plugin(env, "lock release lost --force").await;
    env.apply(&OBJECTS.replace("maxLength: 3", "maxLength: 2"));
}

/// Publishes one change, aborts the next, and leaves the third waiting for the silent pod.
pub async fn roll_out(env: &TestEnv<'_>) {
    change(env, 2, "Immediate");
    env.file("a/web/a.yaml", "x: 2\n").await;
    change(env, 3, "Quorum");
    env.reason("web", "RolloutProgressing").await;
    plugin(env, "abort web --wait").await;
    change(env, 4, "Quorum");
}

/// Publishes an expired certificate, and leaves its renewal waiting.
pub async fn withhold_renewal(env: &TestEnv<'_>) {
    let folder = tempfile::tempdir().unwrap();
    let authority = Authority::new(folder.path(), &[]).unwrap();
    authority.issue_expired("old").unwrap();
    authority.issue("new", "new", None).unwrap();
    let read = |name| fs::read_to_string(folder.path().join(name)).unwrap();
    env.map("tls", "tls.crt", &read("old.crt"));
    for (suspend, reason) in [(false, "Published"), (true, "Suspended")] {
        let spec = format!("{{filesFrom: [{{configMapRef: {{name: tls}}}}], suspend: {suspend}}}");
        env.apply(&env.config("tls", &spec));
        env.reason("tls", reason).await;
    }
    env.map("tls", "tls.crt", &read("new.crt"));
}

/// Tries queries about the pod `a` against Prometheus. One has a label that no series has.
pub async fn try_gates(env: &TestEnv<'_>, prometheus: &str) {
    let count = |label: &str, pods: &str| {
        format!("(count(quorate_build_info{{{label}=~'${{QUORATE_{pods}}}'}}) or vector(0))")
    };
    let difference = format!(
        "{} - {}",
        count("pod", "PODS"),
        count("pod", "BASELINE_PODS")
    );
    let gates = [
        ("right", count("pod", "PODS"), 9),
        ("blind", count("pod_name", "PODS"), 9),
        ("compared", difference, 1),
    ];
    let gates = gates.map(|(name, query, max)| {
        let url = format!("http://{prometheus}");
        json!({"name": name, "prometheus": {"url": url, "query": query, "max": max}})
    });
    let spec = json!({
        "layers": [{"name": "a", "inline": {}}], "files": [{"path": "a.yaml"}],
        "selector": {"matchLabels": {"app": "web"}}, "rollout": {"strategy": "Canary", "gates": gates},
    });
    env.apply(&env.config("asked", &spec.to_string()));
    let output = output_of(env, "gates asked").await;
    let text = String::from_utf8_lossy(&output.stdout);
    let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for expected in [
        "right Passed blind Inconclusive quorate_build_info{pod_name=~'$QUORATE_PODS'} matches no",
        "compared Failed the query returns a value above max 1",
        "podsReady Passed Tried with 2 ready pods",
    ] {
        assert!(text.contains(expected), "{output:?}");
    }
    assert_eq!(output.status.code(), Some(3));
    let is_clean = |config: &Value| config["status"]["gateTrial"].is_null();
    env.until("asked", "the end of the trial", is_clean).await;
}
