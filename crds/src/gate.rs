//! The gates that ask pods by other means than a GET, and the trial of a config's gates.

use std::time::Duration;

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::{Gate, GateStatus};

/// A metric's name, and labels that its series must have.
const SERIES_PATTERN: &str = r#"^[a-zA-Z_:][a-zA-Z0-9_:]*([{][a-zA-Z_][a-zA-Z0-9_]*="[^"\\\n]*"(, ?[a-zA-Z_][a-zA-Z0-9_]*="[^"\\\n]*")*[}])?$"#;

/// How pods are asked; HTTP by default. With HTTPS, any certificate is accepted unless the gate has
/// a caRef.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Scheme {
    /// Without TLS.
    #[default]
    Http,
    /// With TLS.
    Https,
}

/// Compares the share of failed requests in the pods' own metrics.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.errors) || has(self.requests)").message("errors requires requests"))]
pub struct MetricsGate {
    /// The port of the metrics; by default that of the pod's annotation prometheus.io/port.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,

    /// Their path; by default that of prometheus.io/path, or /metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048), regex(pattern = r"^/"))]
    pub path: Option<String>,

    /// HTTP or HTTPS; by default that of prometheus.io/scheme, or HTTP.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,

    /// The counter of all requests, such as `jobs_total` or `jobs_total{queue="mail"}`. By default,
    /// each counter with one of the usual names for HTTP or gRPC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512), regex(pattern = SERIES_PATTERN))]
    pub requests: Option<String>,

    /// The counters of failed requests, such as `jobs_total{result="error"}`. By default, the
    /// requests whose label of the status shows an error of the server.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), inner(length(min = 1, max = 512), regex(pattern = SERIES_PATTERN)), extend("x-kubernetes-list-type" = "atomic"))]
    pub errors: Vec<String>,

    /// By how many percentage points the share may exceed that of the other pods; 2 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub tolerance: Option<f64>,
}

/// A port of pods that must accept a connection.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.send) || has(self.contains)").message("send requires contains, which says what the answer must be"))]
pub struct TcpGate {
    /// The port.
    #[schemars(range(min = 1, max = 65535))]
    pub port: i32,

    /// A text to send, such as "PING\r\n". It is not secret.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub send: Option<String>,

    /// A text that the pod must send.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub contains: Option<String>,
}

/// Requires the command that each pod names to succeed.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandGate {}

/// What the gates have answered for the running pods, outside of a rollout.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct GateTrial {
    /// The value of the annotation that asked for it.
    pub id: String,
    /// How many pods were ready to be asked.
    pub pods: i32,
    /// The answers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 11), extend("x-kubernetes-list-type" = "atomic"))]
    pub gates: Vec<GateStatus>,
}

impl Gate {
    /// The time limit of an answer, if the gate sets one.
    #[must_use]
    pub fn timeout(&self) -> Option<Duration> {
        let number = self.timeout.as_ref()?.strip_suffix('s')?;
        Some(match number.strip_suffix('m') {
            Some(milliseconds) => Duration::from_millis(milliseconds.parse().ok()?),
            None => Duration::from_secs(number.parse().ok()?),
        })
    }

    /// Whether the gate compares the pods that have the revision with those that lack it.
    #[must_use]
    pub fn compares(&self) -> bool {
        let query = self.prometheus.as_ref();
        self.metrics.is_some() || query.is_some_and(crate::PrometheusGate::names_baseline)
    }
}
