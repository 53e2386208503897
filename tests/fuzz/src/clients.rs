//! The targets that run a client in virtual time, on an API server that responds with the input.

use std::{future::pending, sync::Arc, time::Duration};

use clap::Parser;
use http::{Method, Request, Response};
use k8s_openapi::ByteString;
use kube::{Api, Client, api::ListParams, client::Body};
use quorate_coordination::{
    Counter, KubeNamespace, Lock, Mode, Random, Session, Virtual, clusters,
};
use quorate_crds::{ConfigReplica, names::RECORDED_UID};
use quorate_local_api::backend::KubeBackend;
use quorate_sidecar::{Shared, options::Options};
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};
use tower::{ServiceExt, service_fn};

use crate::first_line;

const TTL: Duration = Duration::from_secs(15);

fn run<T>(work: impl Future<Output = Option<T>>) -> Option<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async { timeout(2 * TTL, work).await.ok()?.map(drop) })
}

/// Returns a client that reads and replaces `stored`. Its watches are silent, and it refuses the
/// trace of a counter.
fn api_server(stored: impl Into<Vec<u8>>) -> Client {
    let stored = Arc::new(tokio::sync::Mutex::new(stored.into()));
    let respond = move |request: Request<Body>| {
        let stored = Arc::clone(&stored);
        async move {
            // Lets virtual time pass in a loop of calls.
            sleep(Duration::from_millis(200)).await;
            if request.uri().to_string().contains("watch=true") {
                return pending().await;
            }
            let path = request.uri().path();
            let is_about_the_name = path.contains(".used") || path.ends_with("/counterkeybuckets");
            if is_about_the_name {
                return Response::builder().status(403).body(Body::empty());
            }
            let mut stored = stored.lock().await;
            if request.method() != Method::GET {
                let mut object = json(&request.into_body().collect_bytes().await.unwrap()).unwrap();
                let version = &mut object["metadata"]["resourceVersion"];
                let last = version.as_str().map_or(7, |last| last.parse().unwrap());
                *version = (last + 1_u64).to_string().into();
                *stored = object.to_string().into();
            }
            Response::builder()
                .header("date", "Thu, 01 Jan 2026 00:00:00 GMT")
                .body(Body::from(stored.clone()))
        }
    };
    Client::new(service_fn(respond), "shop")
}

fn namespace_with(mut object: Value) -> KubeNamespace {
    for (field, value) in [("name", "x"), ("uid", "u"), ("resourceVersion", "7")] {
        object["metadata"][field] = value.into();
    }
    object["metadata"]["annotations"][RECORDED_UID] = "u".into();
    KubeNamespace::new(api_server(object.to_string()), "shop")
}

fn session() -> Session {
    Session::with(
        "fuzz",
        Arc::new(Virtual::default()),
        Arc::new(Random::from_seed("fuzz")),
    )
}

fn json(text: &[u8]) -> Option<Value> {
    serde_json::from_slice(text).ok()
}

/// The spec of a Lease, and below it the annotation with the lock's state.
pub fn lease(input: &[u8]) -> Option<()> {
    let (spec, state) = first_line(input)?;
    let lease = json!({"metadata": {"annotations": {"quorate.io/lock": str::from_utf8(state).ok()?}}, "spec": json(spec.as_bytes())?});
    run(async {
        let lock = Lock::on_lease(&namespace_with(lease), "x", session(), TTL).ok()?;
        lock.acquire(Mode::Shared, None)
            .await
            .ok()?
            .release()
            .await
            .ok()
    })
}

/// The spec of a counter, and below it its status.
pub fn counter(input: &[u8]) -> Option<()> {
    let (spec, status) = first_line(input)?;
    let counter = json!({"spec": json(spec.as_bytes())?, "status": json(status)?});
    run(async {
        let counter = Counter::on_object(&namespace_with(counter), "x", session(), TTL).ok()?;
        counter.add(1).await.ok()
    })
}

/// A list of ConfigReplicas, as an API server sends it.
pub fn reports(input: &[u8]) -> Option<()> {
    run(async {
        let reports: Api<ConfigReplica> = Api::all(api_server(input));
        let mut last = None;
        quorate_client::list(&reports, &ListParams::default(), |raw| {
            last = raw.parse().ok();
        })
        .await
        .ok()?;
        last
    })
}

/// The kubeconfig of a member. One that is accepted must verify TLS, and use no file or program.
pub fn kubeconfig(input: &[u8]) -> Option<()> {
    let secret = json!({"data": {"kubeconfig": ByteString(input.to_vec())}});
    let quorum = json!({"metadata": {}, "spec": {"members": [{"name": "a", "kubeconfigSecretRef": {"name": "a"}}]}});
    let accepted = std::sync::OnceLock::new();
    let connect = |config: kube::Config| {
        let user = &config.auth_info;
        assert!(user.exec.is_none() && user.token_file.is_none() && user.client_key.is_none());
        assert!(config.cluster_url.scheme_str() == Some("https") && !config.accept_invalid_certs);
        accepted.get_or_init(|| ());
        Ok(api_server(""))
    };
    run(async {
        let quorum = serde_json::from_value(quorum).ok()?;
        clusters::clients(&api_server(secret.to_string()), "shop", &quorum, &connect).await;
        accepted.get()
    })
}

/// A request to the local API: method and path, headers, an empty line, and the body.
pub fn request(input: &[u8]) -> Option<()> {
    let (line, mut rest) = first_line(input)?;
    let (method, path) = line.split_once(' ')?;
    let mut request = Request::builder().method(method).uri(path);
    while let Some((line, after)) = first_line(rest) {
        rest = after;
        let Some((name, value)) = line.split_once(": ") else {
            break;
        };
        request = request.header(name, value);
    }
    let request = request.body(axum::body::Body::from(rest.to_vec())).ok()?;
    run(async {
        let options = Options::parse_from([
            "sidecar",
            "--config=web",
            "--namespace=shop",
            "--directory=/nonexistent",
        ]);
        let shared = Arc::new(Shared::new(options, Arc::new(Virtual::default())));
        let backend = KubeBackend {
            namespace: namespace_with(json!({"spec": {}})),
        };
        let response = quorate_local_api::Api::new(shared, backend, session())
            .router()
            .oneshot(request)
            .await
            .ok()?;
        assert_ne!(response.status(), 500);
        response.status().is_success().then_some(())
    })
}
