//! What the programs do while they are monitored.

use std::process::Stdio;

use quorate_harness::{
    programs::{Program, path_of},
    test_env::TestEnv,
};
use serde_json::Value;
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
    let mut plugin = Command::new(path_of("kubectl-quorate").unwrap());
    plugin.env("KUBECONFIG", env.cluster.kubeconfig(0));
    plugin
        .args(["-n", &env.namespace])
        .args(arguments.split(' '));
    let output = plugin.output().await.unwrap();
    assert!(output.status.success(), "{output:?}");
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
