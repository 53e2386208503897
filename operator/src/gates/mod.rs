//! Checks the external gates of a rollout: an HTTP address that must answer 2xx, or a Prometheus
//! query.
//!
//! Users choose the addresses. So the operator follows no redirects, limits time and size of a
//! response, and reveals nothing of it except the status code and, if allowed, a number.
//!
//! Calls the addresses of gates, and the API server for their credentials.

mod credentials;
mod prometheus;

use std::{path::Path, sync::Arc, time::Duration};

use http::{HeaderValue, Request, StatusCode, header::AUTHORIZATION};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::body::Bytes;
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use quorate_crds::Gate;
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

/// The cluster's certificate authority, as mounted in pods. It may have signed certificates of
/// Services.
const CLUSTER_CA_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

type HttpClient = Client<HttpsConnector<Connector>, Empty<Bytes>>;

/// The result of a check, with the value of its query if that may be revealed.
pub type GateResult = Result<Option<String>, GateError>;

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
        let Credentials {
            authorization,
            roots,
        } = Credentials::read(client, namespace, gate).await?;
        let client = self.client(namespace, roots)?;
        match (&gate.http, &gate.prometheus) {
            (Some(gate), _) => get(client, &gate.url, "", authorization)
                .await
                .map(|_| None),
            (None, Some(gate)) => {
                let query = prometheus::path_and_query(gate);
                let body = get(client, &gate.url, &query, authorization).await?;
                prometheus::check_bounds(gate, &body, self.reveal_values)
            }
            (None, None) => Ok(None),
        }
    }

    /// Returns a client for one request. Gates are checked too rarely to keep connections open.
    fn client(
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

/// Returns the body of a successful response. `query` is added to the URL, and stays out of
/// errors.
async fn get(
    client: HttpClient,
    url: &str,
    query: &str,
    authorization: Option<HeaderValue>,
) -> Result<Bytes, GateError> {
    let host = || url.split('?').next().unwrap_or_default().to_owned();
    let address = if query.is_empty() {
        url.to_owned()
    } else {
        format!("{}{query}", url.trim_end_matches('/'))
    };
    let mut request = Request::get(address)
        .header("user-agent", "quorate-operator")
        .body(Empty::new())
        .map_err(|_| GateError::Address { host: host() })?;
    if let Some(value) = authorization {
        request.headers_mut().insert(AUTHORIZATION, value);
    }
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
            url: url.to_owned(),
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
