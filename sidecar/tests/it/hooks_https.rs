//! Which servers a hook trusts, and which get its credentials.

use std::{collections::BTreeSet, fs, process::Command, sync::Arc, time::Duration};

use parking_lot::Mutex;
use quorate_sidecar::hooks::{self, HookError, HookPayload};
use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair};
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

/// Linux connects this address to loopback, but the sidecar takes it for another host.
const ELSEWHERE: &str = "0.0.0.0";
const TOKEN: (&str, &str) = ("token", "made-up\n");

fn authority() -> (Certificate, Issuer<'static, KeyPair>) {
    let (key, mut params) = (KeyPair::generate().unwrap(), CertificateParams::default());
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    (params.self_signed(&key).unwrap(), Issuer::new(params, key))
}

/// An HTTPS server that requires the token, or the user `admin`.
struct Server {
    port: u16,
    requests: Arc<Mutex<usize>>,
}

impl Server {
    async fn named(name: &str, issuer: &Issuer<'_, KeyPair>) -> Self {
        let key = KeyPair::generate().unwrap();
        let params = CertificateParams::new([name.to_owned()]).unwrap();
        Self::with(&params.signed_by(&key, issuer).unwrap(), &key).await
    }

    async fn with(certificate: &Certificate, key: &KeyPair) -> Self {
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(quorate_tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![certificate.der().clone()], key);
        let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            port: listener.local_addr().unwrap().port(),
            requests: Arc::default(),
        };
        let requests = Arc::clone(&server.requests);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let Ok(mut stream) = acceptor.accept(stream).await else {
                    continue;
                };
                let mut request = String::new();
                while !request.ends_with('}') {
                    request.push(stream.read_u8().await.unwrap().into());
                }
                *requests.lock() += 1;
                let is_known = ["Bearer made-up", "Basic YWRtaW46bWFkZS11cA=="]
                    .iter()
                    .any(|value| request.contains(&format!("authorization: {value}\r\n")));
                let status = if is_known {
                    200
                } else if request.contains("Bearer") {
                    403
                } else {
                    401
                };
                let answer = format!("HTTP/1.1 {status} -\r\ncontent-length: 0\r\n\r\n");
                stream.write_all(answer.as_bytes()).await.unwrap();
                stream.shutdown().await.unwrap();
            }
        });
        server
    }

    /// Calls the server with these files as credentials. No failure may count against the content.
    async fn call(&self, origin: &str, files: &[(&str, &str)]) -> Result<(), String> {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let payload = HookPayload {
            config: "web",
            namespace: "shop",
            revision: 1,
            hash: "h",
            changed: &BTreeSet::new(),
            staged: None,
        };
        let uri = format!("{origin}:{}/-/reload", self.port).parse().unwrap();
        let posted = hooks::post(&uri, Some(folder.path()), &payload, Duration::from_secs(45));
        posted.await.map_err(|error| match error {
            HookError::Unavailable(reason) if !reason.contains("made-up") => reason,
            other => panic!("{other:?}"),
        })
    }
}

#[tokio::test]
async fn credentials_reach_trusted_servers_only() {
    let (certificate, issuer) = authority();
    let (ours, foreign) = (certificate.pem(), authority().0.pem());
    let service = Server::named("web.shop.svc", &issuer).await;
    let named = Server::named(ELSEWHERE, &issuer).await;
    let self_signed = Server::with(&certificate, issuer.key()).await;
    for (server, scheme, host, ca, error) in [
        (&service, "https", "localhost", None, ""),
        (&service, "https", "127.0.0.1", Some(&ours), ""),
        (
            &service,
            "https",
            "localhost",
            Some(&foreign),
            "invalid peer",
        ),
        (&self_signed, "https", "localhost", Some(&ours), ""),
        (
            &self_signed,
            "https",
            "localhost",
            Some(&foreign),
            "invalid peer",
        ),
        (&named, "https", ELSEWHERE, Some(&ours), ""),
        (
            &service,
            "https",
            ELSEWHERE,
            Some(&ours),
            "not valid for name",
        ),
        (&named, "https", ELSEWHERE, Some(&foreign), "invalid peer"),
        (&named, "https", ELSEWHERE, None, "needs a ca.crt"),
        (&named, "http", ELSEWHERE, None, "unencrypted"),
    ] {
        let mut files = vec![TOKEN];
        files.extend(ca.map(|ca| ("ca.crt", ca.as_str())));
        let result = server.call(&format!("{scheme}://{host}"), &files).await;
        let requests = std::mem::take(&mut *server.requests.lock());
        match result {
            Ok(()) => assert_eq!((error, requests), ("", 1), "{host}"),
            Err(reason) => assert!(
                !error.is_empty() && reason.contains(error) && requests == 0,
                "{reason}"
            ),
        }
    }
}

#[tokio::test]
async fn bad_credentials_are_named_and_reject_nothing() {
    let server = Server::named("localhost", &authority().1).await;
    let (origin, user) = ("https://localhost", ("username", "admin"));
    server
        .call(origin, &[user, ("password", "made-up\n")])
        .await
        .unwrap();
    let large = "x".repeat((1 << 20) + 1);
    for (files, error) in [
        (&[user, ("password", "other")][..], "401 Unauthorized"),
        (&[("token", "other")], "403 Forbidden"),
        (&[user], "username or password is missing"),
        (&[("token", "made-up\nx: y")], "one line"),
        (&[("token", &large)], "larger than 1 MiB"),
        (&[TOKEN, ("ca.crt", "made-up")], "has no certificate"),
        (&[("ca.pem", "")], "need the file ca.crt"),
    ] {
        let reason = server.call(origin, files).await.unwrap_err();
        assert!(reason.contains(error), "{reason}");
    }
}

#[test]
fn invalid_hooks_end_the_sidecar_at_its_start() {
    for (hook, error) in [
        ("--notify-http=https://a:made-up@b/", "credentials"),
        ("--check-http=https://a:made-up@b/", "credentials"),
        ("--notify-signal=wbe -> HUP:nginx", "the config wbe"),
        ("--notify-signal=web -> HUP:nginx", "cannot connect"),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_quorate-sidecar"))
            .env_clear()
            .env("KUBECONFIG", "/nonexistent")
            .args(["--config=web", "--namespace=shop", "--directory=/d", hook])
            .output();
        let text = String::from_utf8(output.unwrap().stderr).unwrap();
        assert!(text.contains(error) && !text.contains("made-up"), "{text}");
    }
}
