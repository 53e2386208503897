//! Checks the external gates of a rollout: an HTTP address that must answer 2xx, or a Prometheus
//! query.
//!
//! Users choose the addresses. So the operator follows no redirects, limits time and size of a
//! response, and reveals nothing of it except the status code and, if allowed, a number.
//!
//! Calls the addresses of gates, and the API server for their credentials.

mod credentials;
mod prometheus;

use std::{
    net::{IpAddr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use futures::future::try_join_all;
use http::{
    HeaderMap, HeaderValue, Request, StatusCode,
    header::{AUTHORIZATION, USER_AGENT},
};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use quorate_crds::{Gate, HttpGate};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};

use crate::egress::{Allowlist, Connector, describe_failure};
use credentials::Credentials;

/// The time limit for a response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The size limit for a response.
const MAX_RESPONSE_BYTES: usize = 1 << 20;

/// How many pods one check asks at the same time.
const PODS_AT_ONCE: usize = 4;

/// The cluster's certificate authority, as mounted in pods. It may have signed certificates of
/// Services.
const CLUSTER_CA_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

type HttpClient = Client<HttpsConnector<Connector>, Full<Bytes>>;

/// The result of a check, with the value of its query if that may be revealed.
pub type GateResult = Result<Option<String>, GateError>;

/// A pod that has the revision.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The pod's name.
    pub name: String,
    /// The pod's address.
    pub address: Option<IpAddr>,
}

/// Why a gate failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GateError {
    /// The operator cannot use TLS.
    #[error("TLS cannot be set up: {0}")]
    Tls(String),
    /// The object of `secretRef` or `caRef` cannot be used.
    #[error("{object} {problem}")]
    Reference {
        /// Kind and name.
        object: String,
        /// What is wrong with the object.
        problem: String,
    },
    /// The URL is not one of HTTP or HTTPS.
    #[error("{host} is not an http:// or https:// address")]
    Address {
        /// The URL without its query.
        host: String,
    },
    /// There was no response.
    #[error("{host} cannot be reached: {reason}")]
    Unreachable {
        /// The URL without its query.
        host: String,
        /// The error with its causes.
        reason: String,
    },
    /// There was no response in time.
    #[error("{host} did not answer within {} s", TIMEOUT.as_secs())]
    TimeOut {
        /// The URL without its query.
        host: String,
    },
    /// The response is not 2xx.
    #[error("{url} answered {status}{hint}")]
    Status {
        /// The gate's URL.
        url: String,
        /// The response's status.
        status: StatusCode,
        /// What to know about this status.
        hint: &'static str,
    },
    /// The response is not one of Prometheus.
    #[error("{url} did not answer with JSON")]
    NotJson {
        /// The gate's URL.
        url: String,
    },
    /// The query returns something that cannot be compared with the bounds.
    #[error("the query returns {0}")]
    Result(String),
    /// The query returns a value out of bounds.
    #[error("the query returns {} {bound}", .value.as_ref().map_or("a value".into(), |value| format!("{value},")))]
    OutOfBounds {
        /// The value if it may be revealed.
        value: Option<String>,
        /// The bound: `above max 0.5`.
        bound: String,
    },
    /// The gate is about pods, and there are none.
    #[error("no pod has the revision")]
    NoPods,
    /// A pod did not answer with 2xx.
    #[error("pod {name}: {problem}")]
    Pod {
        /// The pod's name.
        name: String,
        /// What the request met.
        problem: String,
    },
}

/// An HTTP client for gates.
pub struct GateClient {
    allowed: Allowlist,
    trusted_roots: Arc<RootCertStore>,
    reveal_values: bool,
}

impl Default for GateClient {
    fn default() -> Self {
        Self::new(Allowlist::default(), false)
    }
}

/// The trusted certificate authorities: the public ones, which are compiled in since the image has
/// none; those of the system or in `SSL_CERT_FILE`; and in a pod, that of the cluster.
fn trusted_roots() -> RootCertStore {
    let mut all = RootCertStore {
        roots: webpki_roots::TLS_SERVER_ROOTS.to_vec(),
    };
    let own = rustls_native_certs::load_native_certs();
    // Only HTTPS gates with such a certificate are affected.
    for error in own.errors {
        tracing::warn!(%error, "some system certificates cannot be read (SSL_CERT_FILE?); gates do not trust them");
    }
    all.add_parsable_certificates(own.certs);
    let cluster = CertificateDer::pem_file_iter(Path::new(CLUSTER_CA_FILE))
        .into_iter()
        .flatten()
        .filter_map(Result::ok);
    all.add_parsable_certificates(cluster);
    all
}

impl GateClient {
    /// Creates a client for these destinations. With `reveal_values`, results have the value of a
    /// query.
    #[must_use]
    pub fn new(allowed: Allowlist, reveal_values: bool) -> Self {
        Self {
            allowed,
            trusted_roots: Arc::new(trusted_roots()),
            reveal_values,
        }
    }

    /// Checks a gate of a config in `namespace`.
    ///
    /// # Errors
    /// Why the gate fails, for people.
    pub async fn check(&self, client: &kube::Client, namespace: &str, gate: &Gate) -> GateResult {
        self.check_pods(client, namespace, (gate, &[])).await
    }

    /// Checks a gate that may ask these pods, or ask about them.
    ///
    /// # Errors
    /// Why the gate fails, for people.
    pub async fn check_pods(
        &self,
        client: &kube::Client,
        namespace: &str,
        (gate, pods): (&Gate, &[Subject]),
    ) -> GateResult {
        if gate.needs_pods() && pods.is_empty() {
            return Err(GateError::NoPods);
        }
        let Credentials {
            authorization,
            roots,
        } = Credentials::read(client, namespace, gate).await?;
        let client = self.client(namespace, roots)?;
        // `Rollout::problems` has refused the headers that do not parse.
        let own = gate.headers.iter().flatten();
        let mut headers: HeaderMap = own
            .filter_map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)))
            .collect();
        headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
        match (&gate.http, &gate.prometheus) {
            (Some(gate), _) if gate.port.is_some() => {
                for some in pods.chunks(PODS_AT_ONCE) {
                    try_join_all(some.iter().map(|pod| ask(&client, gate, pod, &headers))).await?;
                }
                Ok(None)
            }
            (Some(gate), _) => get(client, &gate.url, "", Some(headers))
                .await
                .map(|_| None),
            (None, Some(gate)) => {
                let form = prometheus::form(gate, pods);
                let body = get(client, &gate.url, &form, Some(headers)).await?;
                prometheus::check_bounds(gate, &body, self.reveal_values)
            }
            (None, None) => Ok(None),
        }
    }

    /// Returns a client for one request. Gates are checked too rarely to keep connections open.
    pub(crate) fn client(
        &self,
        namespace: &str,
        roots: Option<RootCertStore>,
    ) -> Result<HttpClient, GateError> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let tls = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| GateError::Tls(error.to_string()))?
            .with_root_certificates(roots.map_or_else(|| Arc::clone(&self.trusted_roots), Arc::new))
            .with_no_client_auth();
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(Connector::new(&self.allowed, namespace));
        Ok(Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(0)
            .build(connector))
    }
}

/// Asks one pod.
async fn ask(
    client: &HttpClient,
    gate: &HttpGate,
    pod: &Subject,
    headers: &HeaderMap,
) -> Result<(), GateError> {
    let failed = |problem| GateError::Pod {
        name: pod.name.clone(),
        problem,
    };
    let port = gate.port.and_then(|port| u16::try_from(port).ok());
    let address = pod.address.zip(port).map(SocketAddr::from);
    let address = address.ok_or_else(|| failed("it has no IP address".into()))?;
    let url = format!("http://{address}{}", gate.path.as_deref().unwrap_or("/"));
    let response = get(client.clone(), &url, "", Some(headers.clone())).await;
    response
        .map(drop)
        .map_err(|error| failed(error.to_string()))
}

/// A URL for messages. Its parameters may have credentials.
fn without_parameters(url: &str) -> String {
    url.split('?').next().unwrap_or_default().to_owned()
}

/// Returns the body of a successful response. With the `form` of a query, `url` is that of
/// Prometheus.
async fn get(
    client: HttpClient,
    url: &str,
    form: &str,
    headers: Option<HeaderMap>,
) -> Result<Bytes, GateError> {
    let host = || without_parameters(url);
    let request = if form.is_empty() {
        Request::get(url).body(Full::default())
    } else {
        prometheus::request(url, form)
    };
    let mut request = request.map_err(|_| GateError::Address { host: host() })?;
    request
        .headers_mut()
        .insert(USER_AGENT, HeaderValue::from_static("quorate-operator"));
    request.headers_mut().extend(headers.unwrap_or_default());
    let response = async {
        let response = client
            .request(request)
            .await
            .map_err(|error| describe_failure(&error))?;
        let status = response.status();
        let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES)
            .collect()
            .await;
        let body = body.map_err(|_| {
            format!("the response is interrupted or longer than {MAX_RESPONSE_BYTES} bytes")
        })?;
        Ok::<_, String>((status, body.to_bytes()))
    };
    match tokio::time::timeout(TIMEOUT, response).await {
        Ok(Ok((status, body))) if status.is_success() => Ok(body),
        Ok(Ok((status, _))) => Err(GateError::Status {
            url: host(),
            status,
            hint: hint(status),
        }),
        Ok(Err(reason)) => Err(GateError::Unreachable {
            host: host(),
            reason,
        }),
        Err(_) => Err(GateError::TimeOut { host: host() }),
    }
}

fn hint(status: StatusCode) -> &'static str {
    if status.is_redirection() {
        " (redirects are not followed)"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests;
