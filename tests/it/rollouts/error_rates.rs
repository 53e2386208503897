//! The gate `errorRate`, which a default Canary implies.

use std::{fs, path::PathBuf};

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use super::{annotate, pods, shared, spec, until_files_have};

const ROLLOUT: &str = "strategy: Canary, stepBakeTime: 30s";

/// Serves the metrics of an application that answers 50 requests between two scrapes. Its file
/// decides on their status.
async fn application(listener: TcpListener, file: PathBuf) {
    let mut counts = [("one", 200, 0), ("moved", 301, 0), ("closed", 403, 0)];
    while let Ok((mut stream, _)) = listener.accept().await {
        let _ = stream.read(&mut [0; 2048]).await;
        let setting = fs::read_to_string(&file).unwrap_or_default();
        let mut response = "HTTP/1.0 200 OK\r\n\r\n".to_owned();
        for (value, code, count) in &mut counts {
            if setting.contains(*value) {
                *count += 50;
            }
            response += &format!("http_requests_total{{code=\"{code}\"}} {count}\n");
        }
        let _ = stream.write_all(response.as_bytes()).await;
    }
}

async fn declare_metrics(env: &TestEnv<'_>, pod: &str) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    tokio::spawn(application(
        listener,
        env.path(&format!("{pod}/web/f.yaml")),
    ));
    let path = format!("/api/v1/namespaces/{}/pods/{pod}", env.namespace);
    let annotations = json!({"prometheus.io/scrape": "true", "prometheus.io/port": port});
    let metadata = json!({"metadata": {"annotations": annotations}});
    env.cluster.merge(&path, &metadata).unwrap();
    let status = json!({"status": {"podIP": "127.0.0.1", "podIPs": [{"ip": "127.0.0.1"}]}});
    env.cluster.merge(&(path + "/status"), &status).unwrap();
}

/// Waits until a gate has seen enough requests to pass the candidate.
async fn until_passed(env: &TestEnv<'_>, gate: &str) {
    let has_passed = |config: &Value| {
        let mut gates = config["status"]["gates"].as_array().into_iter().flatten();
        gates.any(|found| found["name"] == gate && found["value"].is_string())
    };
    env.until("web", "the gate to pass", has_passed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redirect_passes_and_a_refusal_gets_advice() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let _sidecars = pods(&env, 2, ROLLOUT, "never").await;
    declare_metrics(&env, "web-0").await;
    declare_metrics(&env, "web-1").await;

    env.apply(&env.config("web", &spec("moved", ROLLOUT)));
    until_passed(&env, "errorRate").await;
    annotate(&env, "quorate.io/promote=2");
    until_files_have(&env, 2, "x: moved\n").await;

    env.apply(&env.config("web", &spec("closed", ROLLOUT)));
    let message = env.reason("web", "RolledBack").await;
    assert!(message.contains("gate errorRate"), "{message}");
    until_files_have(&env, 2, "x: moved\n").await;

    let config = env.get("dcfg", "web");
    let next = config["status"]["account"]["next"].as_str().unwrap();
    let (_, advice) = next.split_once("meant to refuse").expect(next);
    let gate = advice.split('`').nth(1).unwrap();
    let rollout = format!("{ROLLOUT}, gates: [{gate}]");
    env.apply(&env.config("web", &spec("closed", &rollout)));
    annotate(&env, "quorate.io/retry=3");
    until_passed(&env, "errors").await;
}
