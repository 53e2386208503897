use super::prometheus::check_bounds;
use super::*;
use http::Request;
use quorate_crds::PrometheusGate;
use quorate_judge::observed::Endpoints;
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

fn prometheus(body: &str) -> GateResult {
    let gate = PrometheusGate {
        max: Some(0.5),
        min: Some(0.0),
        ..PrometheusGate::default()
    };
    check_bounds(&gate, body.as_bytes(), false)
}

#[test]
fn a_query_without_data_or_out_of_bounds_fails() {
    let vector = |values: &[&str]| {
        let samples: Vec<String> = values
            .iter()
            .map(|v| format!(r#"{{"metric":{{}},"value":[1,"{v}"]}}"#))
            .collect();
        format!(
            r#"{{"data":{{"resultType":"vector","result":[{}]}}}}"#,
            samples.join(",")
        )
    };
    assert_eq!(prometheus(&vector(&["0.1", "0.5"])), Ok(None));
    assert_eq!(
        prometheus(r#"{"data":{"resultType":"scalar","result":[1,"0.2"]}}"#),
        Ok(None)
    );
    for (response, why) in [
        (vector(&["0.1", "0.6"]), "above max"),
        (vector(&["-1"]), "below min"),
        (vector(&["NaN"]), "not a number"),
        (vector(&[]), "no data"),
        (
            r#"{"data":{"resultType":"matrix","result":[]}}"#.to_owned(),
            "neither a scalar nor a vector",
        ),
        ("<html>".to_owned(), "with JSON"),
    ] {
        let error = prometheus(&response).unwrap_err().to_string();
        assert!(error.contains(why), "{error}");
    }
}

async fn serve(mut stream: impl AsyncRead + AsyncWrite + Unpin, response: &str) {
    let mut request = [0; 1024];
    let _ = stream.read(&mut request).await;
    stream.write_all(response.as_bytes()).await.unwrap();
    let _ = stream.flush().await;
    // Keeps the connection open, like a gate that hangs.
    let _ = stream.read(&mut request).await;
}

#[test]
fn responses_are_only_revealed_if_allowed() {
    let gate = PrometheusGate {
        max: Some(0.5),
        ..PrometheusGate::default()
    };
    let error = |body: &str, reveal| {
        check_bounds(&gate, body.as_bytes(), reveal)
            .unwrap_err()
            .to_string()
    };
    let high = r#"{"data":{"resultType":"scalar","result":[1,"4711"]}}"#;
    assert_eq!(
        error(high, false),
        "the query returns a value above max 0.5"
    );
    assert_eq!(error(high, true), "the query returns 4711, above max 0.5");
    assert!(!error(r#"{"data":{"resultType":"hunter2"}}"#, true).contains("hunter2"));
}

/// Checks a gate on loopback. `data` has the data of Secrets and ConfigMaps by their names.
async fn check(mut gate: Value, data: Value) -> GateResult {
    let api_server = tower::service_fn(move |request: Request<kube::client::Body>| {
        let name = request.uri().path().rsplit('/').next().unwrap();
        let object = json!({"data": data[name]}).to_string();
        async { http::Response::builder().body(kube::client::Body::from(object.into_bytes())) }
    });
    gate["name"] = "g".into();
    let gate = serde_json::from_value(gate).unwrap();
    let gates = GateClient::new("127.0.0.1".parse().unwrap(), false);
    let check = Check {
        gate: &gate,
        pods: &on_this_host(&["a"]),
        readings: &Readings::default(),
    };
    gates
        .check(&kube::Client::new(api_server, "shop"), "shop", check)
        .await
}

/// Pods on loopback. Those whose name begins with `old` lack the revision.
fn on_this_host(names: &[&str]) -> Pods {
    let pods = names.iter().map(|name| Subject {
        name: (*name).to_owned(),
        address: Some([127, 0, 0, 1].into()),
        endpoints: Endpoints::default(),
    });
    let (baseline, changed) = pods.partition(|pod| pod.name.starts_with("old"));
    Pods {
        changed,
        baseline,
        ..Pods::default()
    }
}

#[tokio::test]
async fn loopback_is_refused_under_every_name() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let port = listener.local_addr().unwrap().port();
    let gates = GateClient::default();
    for host in [
        "127.0.0.1",
        "localhost",
        "2130706433",
        "0x7f.1",
        "0.0.0.0",
        "[::ffff:7f00:1]",
        "a@127.0.0.1",
    ] {
        let url = format!("http://{host}:{port}");
        let caller = gates.caller("shop", &Gate::default(), Credentials::default());
        let answer = caller.unwrap().fetch(&url, call::get(&url)).await;
        let error = answer.unwrap_err();
        assert!(error.to_string().contains("is not allowed"), "{error}");
    }
    assert!(listener.accept().is_err());
}

#[tokio::test]
async fn an_endless_response_ends_at_the_limit() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        let mut stream = listener.accept().await.unwrap().0;
        let _ = stream.read(&mut [0; 1024]).await;
        let mut endless = b"HTTP/1.1 200 OK\r\n\r\n".chain(tokio::io::repeat(b' '));
        let _ = tokio::io::copy(&mut endless, &mut stream).await;
    });
    let gate = json!({"prometheus": {"url": url, "query": "up", "min": 1}});
    let error = check(gate, json!({})).await.unwrap_err().to_string();
    assert!(error.contains("longer than"), "{error}");
}

async fn check_response(response: &'static str) -> GateResult {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/health", listener.local_addr().unwrap());
    let server =
        tokio::spawn(async move { serve(listener.accept().await.unwrap().0, response).await });
    let result = check(json!({"http": {"url": url}}), json!({})).await;
    server.abort();
    result
}

#[tokio::test]
async fn an_http_gate_needs_a_prompt_2xx_without_redirect() {
    assert_eq!(
        check_response("HTTP/1.1 204 No Content\r\n\r\n").await,
        Ok(None)
    );
    let error =
        check_response("HTTP/1.1 302 Found\r\nlocation: /health\r\ncontent-length: 0\r\n\r\n")
            .await
            .unwrap_err()
            .to_string();
    assert!(
        error.contains("302") && error.contains("redirects are not followed"),
        "{error}"
    );
    let error = check_response("HTTP/1.1 500 Oh\r\ncontent-length: 0\r\n\r\n")
        .await
        .unwrap_err()
        .to_string();
    assert!(error.contains("500"), "{error}");
    let error = check_response("").await.unwrap_err().to_string();
    assert!(error.contains("did not answer within 5 s"), "{error}");
}

/// Starts a server for `localhost` that only accepts requests which contain `required`. Returns its
/// URL, and the certificate of its authority.
async fn https_server(required: &'static str) -> (String, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let authority = params.self_signed(&key).unwrap().pem();
    let issuer = Issuer::new(params, key);
    let key = KeyPair::generate().unwrap();
    let certificate = CertificateParams::new(["localhost".to_owned()])
        .unwrap()
        .signed_by(&key, &issuer)
        .unwrap();
    let tls = ServerConfig::builder_with_provider(quorate_tls::provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![certificate.der().clone()],
            PrivateKeyDer::try_from(key.serialize_der()).unwrap(),
        )
        .unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!(
        "https://localhost:{}/health",
        listener.local_addr().unwrap().port()
    );
    tokio::spawn(async move {
        let acceptor = TlsAcceptor::from(Arc::new(tls));
        loop {
            // A client without this certificate authority aborts the handshake.
            if let Ok(mut stream) = acceptor.accept(listener.accept().await.unwrap().0).await {
                let mut request = [0; 1024];
                let _ = stream.read(&mut request).await;
                let is_accepted = String::from_utf8_lossy(&request).contains(required);
                let status = if is_accepted { 200 } else { 401 };
                let response = format!("HTTP/1.1 {status} X\r\ncontent-length: 0\r\n\r\n");
                let _ = stream.write_all(response.as_bytes()).await;
                let _ = stream.shutdown().await;
            }
        }
    });
    (url, authority)
}

#[tokio::test]
async fn an_https_gate_needs_a_trusted_certificate() {
    let (url, authority) = https_server("").await;
    let data = json!({"ca": {"ca.crt": authority}});
    let gate = |url: &str| json!({"http": {"url": url}, "caRef": {"name": "ca"}});
    assert_eq!(check(gate(&url), data.clone()).await, Ok(None));
    let error = check(json!({"http": {"url": url}}), json!({}))
        .await
        .unwrap_err();
    assert!(error.to_string().contains("its certificate"), "{error}");
    // The error does not reveal the names in the certificate.
    let other_name = gate(&url.replace("localhost", "127.0.0.1"));
    let error = check(other_name, data).await.unwrap_err().to_string();
    assert!(
        error.contains("its certificate") && !error.contains("localhost"),
        "{error}"
    );
}

#[tokio::test]
async fn a_gate_sends_the_credentials_of_its_secret() {
    // The second one is the example of RFC 7617.
    let basic = json!({"username": "QWxhZGRpbg==", "password": "b3BlbiBzZXNhbWU="});
    for (secret, header) in [
        (
            json!({"token": "c2VzYW1lCg=="}),
            "authorization: Bearer sesame\r\n",
        ),
        (
            basic,
            "authorization: Basic QWxhZGRpbjpvcGVuIHNlc2FtZQ==\r\n",
        ),
    ] {
        let (url, authority) = https_server(header).await;
        let data =
            json!({"ca": {"ca.crt": authority}, "right": secret, "wrong": {"token": "eA=="}});
        let with = |name: &str| {
            let gate =
                json!({"http": {"url": url}, "caRef": {"name": "ca"}, "secretRef": {"name": name}});
            check(gate, data.clone())
        };
        assert_eq!(with("right").await, Ok(None));
        for (name, expected) in [
            ("wrong", "answered 401"),
            ("empty", "Secret empty needs the key token"),
        ] {
            let error = with(name).await.unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }
}

#[test]
fn public_certificate_authorities_are_trusted() {
    let all = trusted_roots();
    assert!(
        webpki_roots::TLS_SERVER_ROOTS
            .iter()
            .all(|root| all.roots.contains(root))
    );
    assert!(all.len() > 50, "{}", all.len());
}

#[test]
fn partial_results_do_not_pass() {
    for (field, passes) in [
        (r#""warnings":["store hunter2 is down"]"#, false),
        (r#""isPartial":true"#, false),
        (r#""status":"error""#, false),
        (r#""isPartial":false,"warnings":[]"#, true),
        (r#""warnings":["PromQL info: no counter"]"#, true),
    ] {
        let result = prometheus(&format!(
            r#"{{{field},"data":{{"resultType":"scalar","result":[1,"0"]}}}}"#
        ));
        assert_eq!(result.is_ok(), passes, "{field}");
        assert!(!format!("{result:?}").contains("hunter2"));
    }
}

/// Checks a gate for pods on loopback. Its server accepts the first `good` requests, and `PORT`
/// stands for its port. Also returns the decoded requests.
async fn check_pods(
    gates: GateClient,
    gate: &str,
    names: &[&str],
    good: usize,
) -> (GateResult, Vec<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, mut requests) = (listener.local_addr().unwrap(), Vec::new());
    let server = async {
        loop {
            let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
            while !request.ends_with(b"\r\n\r\n") {
                request.push(stream.read_u8().await.unwrap());
            }
            let code = if requests.len() < good { 200 } else { 500 };
            requests.push(
                percent_encoding::percent_decode(&request)
                    .decode_utf8_lossy()
                    .into_owned(),
            );
            let body = r#"{"data":{"resultType":"scalar","result":[1,"0"]}}"#;
            stream
                .write_all(format!("HTTP/1.0 {code} X\r\n\r\n{body}").as_bytes())
                .await
                .unwrap();
        }
    };
    let gate = serde_json::from_str(&gate.replace("PORT", &address.port().to_string())).unwrap();
    let check = Check {
        gate: &gate,
        pods: &on_this_host(names),
        readings: &Readings::default(),
    };
    let client = quorate_testing::api_server::ApiServer::default().client();
    let result = tokio::select! {
        result = gates.check(&client, "shop", check) => result,
        never = server => never,
    };
    (result, requests)
}

fn on_loopback() -> GateClient {
    GateClient::new("127.0.0.1".parse().unwrap(), false)
}

#[tokio::test]
async fn each_pod_is_asked_through_the_guard() {
    let gate = r#"{"name": "g", "http": {"port": PORT, "path": "/a?b"}, "headers": {"Host": "x"}}"#;
    let pods = ["a", "b", "c", "d", "e"];
    let (result, requests) = check_pods(on_loopback(), gate, &pods, 5).await;
    assert_eq!((result, requests.len()), (Ok(None), 5));
    assert!(requests[0].starts_with("GET /a?b ") && requests[0].contains("host: x\r"));
    let error = check_pods(on_loopback(), gate, &pods, 4)
        .await
        .0
        .unwrap_err()
        .to_string();
    assert!(
        error.starts_with("pod e: ") && error.contains("/a answered 500"),
        "{error}"
    );
    assert_eq!(
        check_pods(on_loopback(), gate, &[], 5).await.0,
        Err(GateError::NoPods)
    );
    let (result, requests) = check_pods(GateClient::default(), gate, &pods, 5).await;
    assert!(result.unwrap_err().to_string().contains("is not allowed") && requests.is_empty());
}

#[tokio::test]
async fn a_query_has_pods_parameters_and_tenant() {
    let gate = r#"{"name": "g", "headers": {"X-Scope-OrgID": "shop"}, "prometheus": {"max": 1,
        "url": "http://127.0.0.1:PORT/p/?dedup=true", "query": "e{pod=~'$QUORATE_PODS'}"}}"#;
    let (result, requests) = check_pods(on_loopback(), gate, &["a-1", "b.c", "'}|\\"], 1).await;
    assert_eq!(result, Ok(None));
    let line = "GET /p/api/v1/query?dedup=true&query=e{pod=~'(?:a-1|b[.]c|____)'} ";
    assert!(requests[0].starts_with(line), "{requests:?}");
    assert!(requests[0].contains("x-scope-orgid: shop\r"));
    let long = prometheus::request("http://p?dedup=true", &"x".repeat(9000)).unwrap();
    assert_eq!(
        format!("{} {}", long.method(), long.uri()),
        "POST http://p/api/v1/query?dedup=true"
    );
}

/// Asserts that a check passes, or has an error with this text.
#[track_caller]
fn assert_says(result: &GateResult, expected: &str) {
    let error = result
        .as_ref()
        .err()
        .map(|error| format!("{error:?} {error}"));
    assert!(
        error
            .as_ref()
            .map_or(expected.is_empty(), |error| !expected.is_empty()
                && error.contains(expected)),
        "{expected}: {error:?}"
    );
}

#[tokio::test]
async fn an_answer_is_held_to_status_text_and_time() {
    let answer = "HTTP/1.1 404 X\r\ncontent-length: 9\r\n\r\nno basket";
    let cut = "HTTP/1.1 200 X\r\ncontent-length: 9\r\n\r\nno";
    for (gate, response, expected) in [
        (
            r#"{"http": {"port": P, "status": [404], "contains": "basket"}}"#,
            answer,
            "",
        ),
        (
            r#"{"http": {"port": P, "status": [200, 302]}}"#,
            answer,
            "answered 404",
        ),
        (
            r#"{"http": {"port": P, "status": [404], "contains": "cart"}}"#,
            answer,
            "without the",
        ),
        (
            r#"{"http": {"port": P}, "timeout": "50ms"}"#,
            cut,
            "within 0.05 s",
        ),
        (r#"{"tcp": {"port": P}}"#, "", ""),
        (
            r#"{"tcp": {"port": P, "send": "a", "contains": "+OK"}}"#,
            "+OK\r\n",
            "",
        ),
        (
            r#"{"tcp": {"port": P, "send": "a", "contains": "+OK"}, "timeout": "50ms"}"#,
            "-OOM",
            "did not send",
        ),
        (r#"{"command": {}}"#, "", "quorate.io/gate-command"),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let gate = gate.replace('P', &listener.local_addr().unwrap().port().to_string());
        let server =
            tokio::spawn(async move { serve(listener.accept().await.unwrap().0, response).await });
        assert_says(
            &check(serde_json::from_str(&gate).unwrap(), json!({})).await,
            expected,
        );
        server.abort();
    }
    // A socket that is bound and does not listen refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let port = closed.local_addr().unwrap().port();
    assert_says(
        &check(json!({"tcp": {"port": port}}), json!({})).await,
        "cannot be reached",
    );
    assert_says(
        &check(json!({"metrics": {"port": port}}), json!({})).await,
        "Inconclusive(\"pod a:",
    );
    let gate = r#"{"name": "g", "tcp": {"port": PORT}}"#;
    assert_says(
        &check_pods(GateClient::default(), gate, &["a"], 1).await.0,
        "is not allowed",
    );
}

#[test]
fn a_star_lets_nobody_search_an_answer() {
    let allowed: Allowlist = "*,shop.svc".parse().unwrap();
    let named = ["shop.svc", "vault.svc"].map(|name| allowed.listed().allows_name(name));
    assert_eq!(named, [true, false]);
}

#[tokio::test]
async fn a_pod_proves_as_much_as_its_gate_asks() {
    let ((url, own), (_, other)) = (https_server("").await, https_server("").await);
    let port = url.parse::<http::Uri>().unwrap().port_u16();
    let data = json!({"own": {"ca.crt": own}, "other": {"ca.crt": other}});
    for (authority, host, expected) in [
        (None, None, ""),
        (Some("own"), None, ""),
        (Some("own"), Some("localhost:443"), ""),
        (Some("own"), Some("shop.example"), "its certificate"),
        (Some("other"), None, "its certificate"),
    ] {
        let gate = json!({"http": {"port": port, "scheme": "HTTPS"},
            "caRef": authority.map(|name| json!({"name": name})),
            "headers": host.map(|host| json!({"Host": host}))});
        assert_says(&check(gate, data.clone()).await, expected);
    }
}

#[tokio::test]
async fn a_comparison_without_data_is_inconclusive() {
    let gate = |query: &str, max: i32| {
        let query = json!({"url": "http://127.0.0.1:PORT", "query": query, "max": max});
        json!({"name": "g", "prometheus": query}).to_string()
    };
    let both = "e{p=~'${QUORATE_PODS}'}-e{p=~'$QUORATE_BASELINE_PODS'}";
    let (result, requests) = check_pods(on_loopback(), &gate(both, 0), &["a", "old"], 1).await;
    assert_says(&result, "");
    assert!(
        requests[0].contains("=e{p=~'(?:a)'}-e{p=~'(?:old)'} "),
        "{requests:?}"
    );
    for (gate, pods, good, expected) in [
        (gate(both, -1), &["a", "old"][..], 1, "OutOfBounds"),
        (
            gate(both, 0),
            &["a"],
            1,
            "Inconclusive(\"no ready pod lacks",
        ),
        (gate(both, 0), &["a", "old"], 0, "Inconclusive(\"http"),
        (gate("e", 0), &["a"], 0, "Status {"),
        (
            gate("e{p='$QUORATE_PODS'}", 0),
            &["a"],
            1,
            "Inconclusive(\"$QUORATE_PODS is",
        ),
    ] {
        assert_says(
            &check_pods(on_loopback(), &gate, pods, good).await.0,
            expected,
        );
    }
}

#[tokio::test]
async fn a_redirect_of_metrics_is_followed_within_its_server() {
    for (location, expected, requests) in [
        ("/metrics/", "http_requests_total has no baseline", 2),
        ("http://127.0.0.1:PORT/metrics/", "has no baseline", 2),
        ("http://localhost:PORT/metrics/", "/metrics answered 307", 1),
        ("/metrics", "only 3 redirects", 4),
    ] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (port, mut asked) = (listener.local_addr().unwrap().port(), 0);
        let location = location.replace("PORT", &port.to_string());
        let server = async {
            loop {
                let (mut stream, mut request) = (listener.accept().await.unwrap().0, Vec::new());
                while !request.ends_with(b"\r\n\r\n") {
                    request.push(stream.read_u8().await.unwrap());
                }
                asked += 1;
                let response = if request.starts_with(b"GET /metrics/ ") {
                    "HTTP/1.0 200 OK\r\n\r\nhttp_requests_total{code=\"200\"} 1".to_owned()
                } else {
                    format!("HTTP/1.0 307 X\r\nLocation: {location}\r\n\r\n")
                };
                stream.write_all(response.as_bytes()).await.unwrap();
            }
        };
        let result = tokio::select! {
            result = check(json!({"metrics": {"port": port}}), json!({})) => result,
            never = server => never,
        };
        assert_says(&result, expected);
        assert_eq!(asked, requests, "{location}");
    }
}
