use super::prometheus::check_bounds;
use super::*;
use quorate_crds::PrometheusGate;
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
    gates
        .check(&kube::Client::new(api_server, "shop"), "shop", &gate)
        .await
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
        let error = get(gates.client("shop", None).unwrap(), &url, "", None)
            .await
            .unwrap_err();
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
    let tls =
        ServerConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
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
    let pods: Vec<_> = names
        .iter()
        .map(|name| Subject {
            name: (*name).to_owned(),
            address: Some(address.ip()),
        })
        .collect();
    let client = quorate_testing::api_server::ApiServer::default().client();
    let result = tokio::select! {
        result = gates.check_pods(&client, "shop", (&gate, &pods)) => result,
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
