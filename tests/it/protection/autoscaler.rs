//! Kubernetes' autoscaler beside a halt. The test plays the metrics server.

use std::sync::Arc;

use quorate_harness::test_env::condition;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsAcceptor;

use super::{releases::gated, *};

const API: &str = "metrics.k8s.io/v1beta1";
const REPLICAS: usize = 4;
/// The CPU time for each pod that the autoscaler aims at, in thousandths of a core.
const TARGET: usize = 50;

#[derive(Default)]
struct Metrics {
    pods: Vec<Value>,
    /// How often the autoscaler has read them.
    readings: usize,
}

type SharedMetrics = Arc<parking_lot::Mutex<Metrics>>;

async fn answer(tls: TlsAcceptor, stream: TcpStream, metrics: SharedMetrics) -> anyhow::Result<()> {
    let (mut stream, mut request) = (tls.accept(stream).await?, String::new());
    while !request.ends_with("\r\n\r\n") {
        request.push(stream.read_u8().await?.into());
    }
    let (code, body) = if request.starts_with(&format!("GET /apis/{API}/namespaces/")) {
        let mut metrics = metrics.lock();
        metrics.readings += 1;
        let list = json!({"kind": "PodMetricsList", "apiVersion": API, "items": metrics.pods});
        (200, list)
    } else if request.starts_with(&format!("GET /apis/{API}")) {
        let pods =
            json!({"name": "pods", "kind": "PodMetrics", "namespaced": true, "verbs": ["list"]});
        (
            200,
            json!({"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": API, "resources": [pods]}),
        )
    } else {
        (404, json!({}))
    };
    let response = format!("HTTP/1.0 {code} -\r\ncontent-type: application/json\r\n\r\n{body}");
    stream.write_all(response.as_bytes()).await?;
    Ok(stream.shutdown().await?)
}

async fn serve_metrics(env: &TestEnv<'_>) -> SharedMetrics {
    let made = rcgen::generate_simple_self_signed(["metrics".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let config = ServerConfig::builder_with_provider(quorate_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![made.cert.der().clone()], key);
    let tls = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    let metrics = SharedMetrics::default();
    let served = Arc::clone(&metrics);
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(answer(tls.clone(), stream, Arc::clone(&served)));
        }
    });
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "metrics"},
        "spec": {"type": "ExternalName", "externalName": "127.0.0.1"}});
    let api = json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService",
        "metadata": {"name": "v1beta1.metrics.k8s.io"},
        "spec": {"group": "metrics.k8s.io", "version": "v1beta1", "insecureSkipTLSVerify": true,
            "groupPriorityMinimum": 100, "versionPriority": 100,
            "service": {"namespace": env.namespace, "name": "metrics", "port": port}}});
    env.apply(&service.to_string());
    env.apply(&api.to_string());
    metrics
}

/// Starts the new pods, and spreads the load over those without a scheduling gate.
fn play_pods(env: &TestEnv<'_>, metrics: &SharedMetrics, load: usize) {
    let pods = env.cluster.list("pod", &env.namespace).unwrap();
    let serves = |pod: &Value| pod["spec"]["schedulingGates"].is_null();
    let now = format!("{:.0}", jiff::Timestamp::now());
    for pod in pods
        .iter()
        .filter(|pod| pod["status"]["phase"] == "Pending" && serves(pod))
    {
        let mut patch = status_of(pod, true);
        patch["status"]["startTime"] = json!(now);
        let path = format!("/api/v1/namespaces/{}/pods", env.namespace);
        // The pod may be gone.
        let _ = (env.cluster).merge(&format!("{path}/{}/status", name_of(pod)), &patch);
    }
    let share = load / pods.iter().filter(|pod| serves(pod)).count().max(1);
    let usage = |pod: &Value| {
        let cpu = format!("{share}m");
        json!({"metadata": {"name": name_of(pod), "labels": pod["metadata"]["labels"]},
            "timestamp": now, "window": "0s", "containers": [{"name": "app", "usage": {"cpu": cpu}}]})
    };
    metrics.lock().pods = pods.iter().filter(|pod| serves(pod)).map(usage).collect();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the autoscaler looks only every 15 s, so `make soak` runs it"]
async fn an_autoscaler_does_not_shrink_a_halted_deployment_under_load() {
    let fixture = fixture_alone().await;
    let env = with_sources(&fixture.cluster);
    let metrics = serve_metrics(&env).await;
    let until = async |load: usize, what: &str, holds: &dyn Fn(&Value) -> bool| {
        let played = wait_for(what, || async {
            play_pods(&env, &metrics, load);
            let web = env.get("deployment", "web");
            let replicas = &web["spec"]["replicas"];
            assert!(load < REPLICAS * TARGET || replicas.as_u64() >= Some(REPLICAS as u64));
            holds(&web).then_some(()).ok_or(web["status"].to_string())
        });
        played.await.unwrap();
    };
    let mut web = gated("good");
    web["spec"]["replicas"] = json!(REPLICAS);
    env.apply(&web.to_string());
    let load = REPLICAS * TARGET;
    until(load, "the pods", &|web| {
        web["status"]["readyReplicas"] == REPLICAS
    })
    .await;
    env.reason("deployment-web", "Published").await;
    let target = json!({"type": "AverageValue", "averageValue": format!("{TARGET}m")});
    let autoscaler = json!({"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
        "metadata": {"name": "web"},
        "spec": {"scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
            "maxReplicas": 8, "behavior": {"scaleDown": {"stabilizationWindowSeconds": 0}},
            "metrics": [{"type": "Resource", "resource": {"name": "cpu", "target": target}}]}});
    env.apply(&autoscaler.to_string());

    env.kubectl(&["set", "image", "deployment/web", "app=bad"])
        .unwrap();
    let is_halted = |web: &Value| {
        condition(web, ACCEPTED_CONDITION)["reason"] == "ReleaseFailed"
            && web["status"]["readyReplicas"] == REPLICAS - 1
    };
    until(load, "the halt", &is_halted).await;
    let enough = metrics.lock().readings + 3;
    until(load, "three readings", &|web| {
        is_halted(web) && metrics.lock().readings >= enough
    })
    .await;

    // The control: without the load, this autoscaler does shrink it.
    until(TARGET, "fewer replicas", &|web| {
        web["spec"]["replicas"].as_u64() < Some(REPLICAS as u64)
    })
    .await;
    env.kubectl(&["delete", "apiservice", "v1beta1.metrics.k8s.io"])
        .unwrap();
}
