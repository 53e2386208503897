//! The pods of a check, and the requests that go to each of them.

use std::{
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use futures::future::try_join_all;
use http::{Request, StatusCode, Uri};
use http_body_util::Full;
use quorate_crds::{HttpGate, Scheme, TcpGate};
use quorate_judge::observed::{Endpoints, GateError, GateResult};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tower::ServiceExt;

use super::call::{Caller, get, unexpected, without_parameters};
use crate::egress::{Connector, describe_failure};

/// How many pods one check asks at the same time.
pub const PODS_AT_ONCE: usize = 4;

/// How much of a pod's answer over TCP is searched, in bytes.
const MAX_TCP_BYTES: u64 = 64 << 10;

/// The pods that a check is about.
#[derive(Clone, Debug, Default)]
pub struct Pods {
    /// Those that have the revision.
    pub changed: Vec<Subject>,
    /// The ready ones that lack it.
    pub baseline: Vec<Subject>,
    /// How long the errors of the former do not count, because they have just started.
    pub warm_up: Duration,
    /// Whether failing requests hold a change even if the baseline has never served.
    pub is_required: bool,
    /// Whether the changed pods have run without the revision, so that their counters stand in for
    /// a baseline that is missing.
    pub has_own_past: bool,
    /// Whether a redirect counts as a successful answer.
    pub accepts_redirects: bool,
}

/// A pod that gates ask.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The pod's name.
    pub name: String,
    /// The pod's address.
    pub address: Option<IpAddr>,
    /// What the pod offers to gates.
    pub endpoints: Endpoints,
}

impl Subject {
    fn failure(&self, problem: impl std::fmt::Display) -> GateError {
        GateError::Pod {
            name: self.name.clone(),
            problem: problem.to_string(),
        }
    }

    /// The same for the error of a request.
    fn failure_of(&self, error: &GateError) -> GateError {
        match error {
            GateError::Unreachable { .. } | GateError::TimeOut { .. } => GateError::Silent {
                name: self.name.clone(),
                problem: error.to_string(),
            },
            _ => self.failure(error),
        }
    }

    /// The URL of one of its ports.
    pub(super) fn url(&self, scheme: Scheme, port: i32, path: &str) -> Result<String, GateError> {
        let address = self.address.zip(u16::try_from(port).ok());
        let address = address.ok_or_else(|| self.failure("it has no IP address"))?;
        let scheme = match scheme {
            Scheme::Http => "http",
            Scheme::Https => "https",
        };
        Ok(format!("{scheme}://{}{path}", SocketAddr::from(address)))
    }
}

/// Asks each pod, until one fails.
pub async fn each<'p, F>(pods: &'p [Subject], ask: impl Fn(&'p Subject) -> F) -> GateResult
where
    F: Future<Output = Result<(), GateError>>,
{
    for some in pods.chunks(PODS_AT_ONCE) {
        let answers: Vec<F> = some.iter().map(&ask).collect();
        try_join_all(answers).await?;
    }
    Ok(None)
}

/// Requests a URL, and compares the answer with what the gate expects.
pub async fn expect(caller: &Caller, gate: &HttpGate, url: &str) -> Result<(), GateError> {
    let (status, body) = caller.fetch(url, get(url)).await?;
    let is_listed = gate.status.contains(&status.as_u16().into());
    if !(is_listed || gate.status.is_empty() && status.is_success()) {
        return Err(unexpected(url, status));
    }
    match &gate.contains {
        Some(text) if !String::from_utf8_lossy(&body).contains(text) => Err(GateError::Text {
            url: without_parameters(url),
        }),
        _ => Ok(()),
    }
}

pub async fn http(caller: &Caller, gate: &HttpGate, pod: &Subject) -> Result<(), GateError> {
    let (scheme, port) = (gate.scheme.unwrap_or_default(), gate.port.unwrap_or(80));
    let url = pod.url(scheme, port, gate.path.as_deref().unwrap_or("/"))?;
    let answer = expect(caller, gate, &url).await;
    answer.map_err(|error| pod.failure_of(&error))
}

pub async fn tcp(
    (connector, limit): (&Connector, Duration),
    gate: &TcpGate,
    pod: &Subject,
) -> Result<(), GateError> {
    let (host, url) = (
        format!("port {}", gate.port),
        pod.url(Scheme::Http, gate.port, "/")?,
    );
    let url: Uri = url.parse().map_err(|error| pod.failure(error))?;
    let exchange = async {
        let connected = connector.clone().oneshot(url).await;
        let connected = connected.map_err(|error| describe_failure(&*error))?;
        let mut stream = connected.into_inner();
        let request = gate.send.as_deref().unwrap_or_default();
        let sent = stream.write_all(request.as_bytes()).await;
        sent.map_err(|error| error.to_string())?;
        let (expected, mut answer) = (gate.contains.as_deref().unwrap_or_default(), Vec::new());
        let mut stream = stream.take(MAX_TCP_BYTES);
        while !String::from_utf8_lossy(&answer).contains(expected) {
            answer.reserve(4096);
            if !matches!(stream.read_buf(&mut answer).await, Ok(1..)) {
                return Ok(false);
            }
        }
        Ok::<_, String>(true)
    };
    Err(match tokio::time::timeout(limit, exchange).await {
        Ok(Ok(true)) => return Ok(()),
        Ok(Ok(false)) => pod.failure(GateError::Text { url: host }),
        Ok(Err(reason)) => pod.failure_of(&GateError::Unreachable { host, reason }),
        Err(_) if gate.contains.is_some() => pod.failure(format!(
            "{host} did not send the expected text within {} s",
            limit.as_secs_f64()
        )),
        Err(_) => pod.failure_of(&GateError::TimeOut { host, limit }),
    })
}

/// Has the pod's sidecar run the command that the pod names. The request names none.
pub async fn command(caller: &Caller, namespace: &str, pod: &Subject) -> Result<(), GateError> {
    let Some(port) = pod.endpoints.command else {
        return Err(pod.failure("it needs a sidecar, and the annotation quorate.io/gate-command"));
    };
    let url = pod.url(Scheme::Http, port.into(), "/gate")?;
    let answer = caller.fetch(&url, Request::post(&url).body(Full::default()));
    let how = match answer.await.map_err(|error| pod.failure(error))?.0 {
        StatusCode::OK => return Ok(()),
        StatusCode::FAILED_DEPENDENCY => "failed",
        StatusCode::GATEWAY_TIMEOUT => "crashed, or needs more time or memory",
        _ => "cannot be run",
    };
    Err(pod.failure(format!(
        "its gate command {how}, see `kubectl logs -n {namespace} {} -c quorate-check`",
        pod.name
    )))
}
