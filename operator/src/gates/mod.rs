//! Checks the gates of a rollout that ask somebody: an address, Prometheus, or the pods.
//!
//! Users choose the addresses. So the operator follows no redirect to another server, limits time
//! and size of a response, and reveals nothing of it except the status code, the pods' counts of
//! requests and, if allowed, the value of a query.
//!
//! Calls the addresses of gates, and the API server for their credentials.

mod call;
mod credentials;
mod metrics;
mod pod_tls;
mod pods;
mod prometheus;

use std::{path::Path, sync::Arc, time::Duration};

use http::{
    HeaderMap,
    header::{AUTHORIZATION, HOST},
    uri::Authority,
};
use hyper_rustls::{FixedServerNameResolver, HttpsConnectorBuilder};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use quorate_crds::Gate;
use quorate_judge::observed::{GateError, GateResult};
use rustls::{
    ClientConfig, RootCertStore,
    client::WebPkiServerVerifier,
    pki_types::{CertificateDer, ServerName, pem::PemObject},
};

use self::{
    call::{Caller, HttpClient},
    credentials::Credentials,
    pod_tls::{PodVerifier, Proof},
};
use crate::egress::{Allowlist, Connector, ProxyConnector};

pub use metrics::Readings;
pub use pods::{Pods, Subject};

/// The default time limit for a response.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The same for a command, which its pod ends after 45 s at the latest.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);

/// The cluster's certificate authority, as mounted in pods. It may have signed certificates of
/// Services.
const CLUSTER_CA_FILE: &str = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

/// One check of a gate.
#[derive(Clone, Copy)]
pub struct Check<'a> {
    /// The gate.
    pub gate: &'a Gate,
    /// The pods that it may ask, or ask about.
    pub pods: &'a Pods,
    /// What earlier checks have read.
    pub readings: &'a Readings,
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
    /// Why the gate fails or is inconclusive, for people.
    pub async fn check(
        &self,
        client: &kube::Client,
        namespace: &str,
        check: Check<'_>,
    ) -> GateResult {
        let Check { gate, pods, .. } = check;
        if gate.needs_pods() && pods.changed.is_empty() {
            return Err(GateError::NoPods);
        }
        if let Some(tcp) = &gate.tcp {
            let connector = Connector::new(&self.allowed, namespace);
            let way = (&connector, gate.timeout().unwrap_or(TIMEOUT));
            return pods::each(&pods.changed, |pod| pods::tcp(way, tcp, pod)).await;
        }
        let credentials = Credentials::read(client, namespace, gate).await?;
        let caller = &self.caller(namespace, gate, credentials)?;
        match (&gate.http, &gate.prometheus, &gate.metrics) {
            (Some(http), ..) if http.port.is_some() => {
                pods::each(&pods.changed, |pod| pods::http(caller, http, pod)).await
            }
            (Some(http), ..) => pods::expect(caller, http, &http.url).await.map(|()| None),
            (_, Some(query), _) => prometheus::check(caller, query, pods, self.reveal_values).await,
            (.., Some(rules)) => metrics::check(caller, (gate, rules), pods, check.readings).await,
            _ if gate.command.is_some() => {
                pods::each(&pods.changed, |pod| pods::command(caller, namespace, pod)).await
            }
            _ => Ok(None),
        }
    }

    /// Whether a pod's metrics have a counter for a gate `metrics`; `None` without an answer.
    pub async fn has_counter(
        &self,
        client: &kube::Client,
        namespace: &str,
        (gate, pod): (&Gate, &Subject),
    ) -> Option<bool> {
        let credentials = Credentials::read(client, namespace, gate).await.ok()?;
        let caller = self.caller(namespace, gate, credentials).ok()?;
        metrics::has_counter(&caller, gate.metrics.as_ref()?, pod).await
    }

    /// Finds what keeps a query from ever failing: a selector of the pods that matches no series.
    pub async fn blind_spot(
        &self,
        client: &kube::Client,
        namespace: &str,
        Check { gate, pods, .. }: Check<'_>,
    ) -> Option<String> {
        let query = gate.prometheus.as_ref()?;
        let credentials = Credentials::read(client, namespace, gate).await.ok()?;
        let caller = self.caller(namespace, gate, credentials).ok()?;
        prometheus::blind_spot(&caller, query, pods).await
    }

    /// Returns a client for an address that the administrator has chosen.
    pub(crate) fn plain_client(
        &self,
        proxy: Option<http::Uri>,
    ) -> Result<HttpClient<ProxyConnector>, GateError> {
        let tls = tls(Arc::clone(&self.trusted_roots), None)
            .map_err(|error| GateError::Tls(error.to_string()))?;
        let tcp = ProxyConnector::new(Connector::new(&self.allowed, ""), proxy);
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp);
        Ok(Client::builder(TokioExecutor::new())
            .pool_max_idle_per_host(0)
            .build(connector))
    }

    /// Returns a client for one check. Gates are checked too rarely to keep connections open.
    fn caller(
        &self,
        namespace: &str,
        gate: &Gate,
        Credentials {
            authorization,
            roots,
        }: Credentials,
    ) -> Result<Caller, GateError> {
        // `Rollout::problems` has refused the headers that do not parse.
        let own = gate.headers.iter().flatten();
        let mut headers: HeaderMap = own
            .filter_map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)))
            .collect();
        headers.extend(authorization.map(|value| (AUTHORIZATION, value)));
        let name = headers.get(HOST).and_then(|host| {
            let host = Authority::try_from(host.as_bytes()).ok()?;
            ServerName::try_from(host.host().to_owned()).ok()
        });
        let by_url = gate.http.as_ref().filter(|http| http.port.is_none());
        let proof = match (&roots, &name) {
            _ if by_url.is_some() || gate.prometheus.is_some() => None,
            (None, _) => Some(Proof::Nothing),
            (Some(_), None) => Some(Proof::Authority),
            (Some(_), Some(_)) => None,
        };
        let roots = roots.map_or_else(|| Arc::clone(&self.trusted_roots), Arc::new);
        let mut connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls(roots, proof).map_err(|error| GateError::Tls(error.to_string()))?)
            .https_or_http();
        if let Some(name) = name {
            connector = connector.with_server_name_resolver(FixedServerNameResolver::new(name));
        }
        // Guess after guess, a text would read out whatever the operator can reach.
        let allowed = if by_url.is_some_and(|http| http.contains.is_some()) {
            self.allowed.listed()
        } else {
            self.allowed.clone()
        };
        let connector = connector.enable_http1();
        let connector = connector.wrap_connector(Connector::new(&allowed, namespace));
        let usual = gate.command.as_ref().map_or(TIMEOUT, |_| COMMAND_TIMEOUT);
        Ok(Caller {
            client: Client::builder(TokioExecutor::new())
                .pool_max_idle_per_host(0)
                .build(connector),
            headers,
            timeout: gate.timeout().unwrap_or(usual),
        })
    }
}

/// Without `proof`, a certificate must be valid for the server's name.
fn tls(roots: Arc<RootCertStore>, proof: Option<Proof>) -> anyhow::Result<ClientConfig> {
    let provider = quorate_tls::provider();
    let strict =
        WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build()?;
    let config =
        ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let config = match proof {
        None => config.with_webpki_verifier(strict),
        Some(proof) => {
            let verifier = Arc::new(PodVerifier { strict, proof });
            config
                .dangerous()
                .with_custom_certificate_verifier(verifier)
        }
    };
    Ok(config.with_no_client_auth())
}

#[cfg(test)]
mod tests;
