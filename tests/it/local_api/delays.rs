//! Delays between the plugin and a sidecar, by the clock of a real API server.

use std::time::{Duration, Instant};

use quorate_harness::{programs, wait::wait_for};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{make, new_env, pod, shared};

#[tokio::test(flavor = "multi_thread")]
async fn plugin_and_sidecar_keep_each_others_delays() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    make(
        &env,
        "DistributedQueue",
        "mails",
        &json!({"backoff": {"initial": "1h", "max": "9h"}}),
    );
    let plugin = async |line: &str| {
        let mut command = Command::new(programs::path_of("kubectl-quorate").unwrap());
        command.env("KUBECONFIG", cluster.kubeconfig(0));
        command
            .args(["-n", &env.namespace, "queue"])
            .args(line.split(' '));
        let output = command.output().await.unwrap();
        let is_done = output.status.success();
        let text = String::from_utf8(if is_done {
            output.stdout
        } else {
            output.stderr
        })
        .unwrap();
        if is_done { Ok(text) } else { Err(text) }
    };
    let pod = pod(&env, "web-1").await;
    let rejected = plugin("send mails x --delay 169h").await.unwrap_err();
    assert!(rejected.contains("at most 7 days"), "{rejected}");

    // Each of these commands is too short to count the delay by itself.
    let began = Instant::now();
    plugin("send mails x --name a --delay 2s").await.unwrap();
    let first = wait_for("the message", || plugin("receive mails -o json"))
        .await
        .unwrap();
    assert!(began.elapsed() >= Duration::from_secs(2));
    let first: Value = serde_json::from_str(&first).unwrap();

    let (began, receipt) = (Instant::now(), first["receipt"].as_str().unwrap());
    plugin(&format!("release mails mails.a {receipt} --delay 2s"))
        .await
        .unwrap();
    let received = pod
        .post("/v1/queues/mails/receive", &json!({"wait": 50}))
        .await;
    let second = received.is(200).json()["messages"][0].take();
    assert!(began.elapsed() >= Duration::from_secs(2));
    assert_eq!(second["backoff"], 7200.0);

    let release = format!(
        "/v1/queues/mails/{}/release",
        second["receipt"].as_str().unwrap()
    );
    pod.post(&release, &json!({})).await.is(204);
    let delay = env.get("qi", "mails.a")["status"]["delay"].take();
    assert_eq!(delay["seconds"], 7200);
    let (shown, until) = (
        plugin("peek mails").await.unwrap(),
        delay["until"].as_str().unwrap(),
    );
    assert!(shown.contains(&format!("Ready from {until}")), "{shown}");
    let none = plugin("receive mails").await.unwrap_err();
    assert!(none.contains("no message is ready"), "{none}");
}
