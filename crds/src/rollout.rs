//! How a new revision reaches the pods: `spec.rollout`, `spec.freshness`, and the rollout commands
//! in annotations.

use std::{borrow::Cow, collections::BTreeMap, fmt};

use kube::KubeSchema;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::{
    CommandGate, IntOrPercent, MetricsGate, Scheme, Span, Step, TcpGate, field_path, names,
};

/// How a new revision reaches the pods. If too many pods reject a revision, the operator rolls it
/// back. It proposes the same content again only after the layers change or a retry is requested.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("!has(self.quorum) || self.strategy == 'Quorum'").message("quorum requires strategy Quorum"))]
#[x_kube(validation = Rule::new("!has(self.steps) || self.strategy == 'Canary'").message("steps require strategy Canary"))]
#[x_kube(validation = Rule::new("!has(self.stepBakeTime) || self.strategy == 'Canary' && !has(self.steps)").message("stepBakeTime is for a Canary without steps: give each step its own bakeTime"))]
#[x_kube(validation = Rule::new("!has(self.onChange) || self.strategy != 'Immediate'").message("onChange requires strategy Quorum or Canary"))]
pub struct Rollout {
    /// Canary (the default): a few pods, the canary pods, get a new revision first, in steps.
    /// Immediate: every pod gets it at once. Quorum: the pods check a candidate and vote, and no
    /// pod gets it before a quorum accepts it. Under each, pods that fail roll it back.
    #[serde(default)]
    pub strategy: Strategy,

    /// Quorum: how many pods must accept the candidate: Majority (the default), All, a percentage
    /// such as "75%", or a number.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quorum: Option<Quorum>,

    /// Canary: how many pods have the candidate in each step, in increasing order. After the last
    /// step, all pods get it. Without steps, one pod and then half of them run it for
    /// stepBakeTime each. Every step judges the health of its pods, and compares their error rates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 20), extend("x-kubernetes-list-type" = "atomic"))]
    pub steps: Vec<Step>,

    /// Canary: how long each of the default steps bakes. A duration such as 5m; by default 1m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_bake_time: Option<Span>,

    /// How long a revision is observed after it is published to all pods, and its workloads have
    /// restarted. A failing gate restores the last good content. The config is ready only after
    /// this time. A duration such as 10m; by default none, or 1m with spec.workload.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bake_time: Option<Span>,

    /// Conditions in addition to the pods' reports: for every step of a Canary, and for bakeTime.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 8), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub gates: Vec<Gate>,

    /// Lines that say nothing about a change when the logs of new and old pods are compared: those
    /// that contain one of these texts. `*` stands for any text, and alone turns the comparison
    /// off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 32), inner(length(min = 1, max = 256)), extend("x-kubernetes-list-type" = "atomic"))]
    pub ignore_logs: Vec<String>,

    /// How many pods may reject a revision or fail with it: a number, or a percentage of the pods
    /// that read this config, rounded down. By default 20% with Immediate, and otherwise 0. With
    /// Quorum, it applies after the publication, and votes do not count towards it. 100% keeps a
    /// change whatever the health of the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_rejected: Option<IntOrPercent>,

    /// The time limit for the pods, 10m by default. Immediate: rejections count for this long after
    /// the publication. Quorum: the quorum must be reached within it. Canary: each step must
    /// complete within it, after the step's bake time. Otherwise the candidate is rolled back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(alias = "deadline")]
    pub progress_deadline: Option<Span>,

    /// What newer content does to an active rollout. Supersede: it replaces the candidate at once.
    /// Finish: it waits for the end of the rollout. By default, newer content replaces the
    /// candidate, but after three replacements in a row the rollout finishes first, so that
    /// frequent edits still reach all pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on_change: Option<OnChange>,
}

/// What newer content does to an active rollout.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnChange {
    /// Replaces the candidate at once.
    Supersede,
    /// Waits for the end of the rollout.
    Finish,
}

impl Rollout {
    /// The name of the health gate that every config gets. The schema denies it to users.
    pub const DEFAULT_GATE: &str = "podsReady";

    /// The name of the gate that compares the logs of the pods. The schema denies it to users too.
    pub const LOG_GATE: &str = "podLogs";

    /// Whether this is a Canary without steps of its own.
    #[must_use]
    pub fn has_default_steps(&self) -> bool {
        self.strategy == Strategy::Canary && self.steps.is_empty()
    }

    /// Returns the rules that apply. They have a health gate, and a Canary has steps.
    #[must_use]
    pub fn with_defaults(&self) -> Cow<'_, Self> {
        let mut rules = Cow::Borrowed(self);
        if self.has_default_steps() {
            let step = |pods| Step {
                pods: Some(pods),
                bake_time: Some(self.step_bake_time.unwrap_or(Span::of_seconds(60))),
                ..Step::default()
            };
            rules.to_mut().steps = vec![
                step(IntOrPercent::Count(1)),
                step(IntOrPercent::Percent(50)),
            ];
        }
        if self.own_health_gate().is_none() {
            rules.to_mut().gates.push(Gate {
                name: Self::DEFAULT_GATE.to_owned(),
                pods_ready: Some(PodsReady {}),
                ..Gate::default()
            });
        }
        rules
    }

    /// Returns the rules that apply to a protected workload, whose first new pods are the canary.
    #[must_use]
    pub fn for_workload(&self) -> Self {
        let rules = Self {
            strategy: Strategy::Immediate,
            bake_time: self.bake_time.or(Some(Span::of_seconds(60))),
            max_rejected: self.max_rejected.or(Some(IntOrPercent::Count(0))),
            ..self.clone()
        };
        rules.with_defaults().into_owned()
    }

    /// The first `podsReady` gate that the user has written.
    #[must_use]
    pub fn own_health_gate(&self) -> Option<&Gate> {
        let mut own = self.own_gates();
        own.find(|gate| gate.pods_ready.is_some())
    }

    /// The gates that the user has written.
    pub fn own_gates(&self) -> impl Iterator<Item = &Gate> {
        (self.gates.iter()).filter(|gate| gate.name != Self::DEFAULT_GATE)
    }

    /// The name of the gate that judges the health of the pods.
    #[must_use]
    pub fn health_gate_name(&self) -> &str {
        self.own_health_gate()
            .map_or(Self::DEFAULT_GATE, |gate| &gate.name)
    }

    /// The progress deadline, or its default.
    #[must_use]
    pub fn progress_deadline(&self) -> Span {
        self.progress_deadline.unwrap_or(Span::of_seconds(600))
    }

    /// The maximum number of rejections, or the strategy's default.
    #[must_use]
    pub fn max_rejected(&self) -> IntOrPercent {
        self.max_rejected.unwrap_or(match self.strategy {
            Strategy::Immediate => IntOrPercent::Percent(20),
            Strategy::Quorum | Strategy::Canary => IntOrPercent::Count(0),
        })
    }

    /// Returns the problems that the schema cannot detect.
    #[must_use]
    pub fn problems(&self, has_selector: bool) -> Vec<RolloutProblem> {
        let mut problems = Vec::new();
        if self.strategy == Strategy::Quorum && !has_selector {
            let reason = format!(
                "{} needs spec.selector, which selects the pods that vote",
                self.strategy
            );
            problems.push(RolloutProblem::at(["strategy"], reason));
        }
        if !self.steps.is_empty() && self.steps.iter().all(|step| step.pause.is_some()) {
            let reason = "a Canary needs at least one step with pods";
            problems.push(RolloutProblem::at(["steps"], reason));
        }
        for (index, step) in self.steps.iter().enumerate() {
            for (field, reason) in step.problems(&self.steps[..index]) {
                problems.push(RolloutProblem::at(
                    ["steps", &index.to_string(), field],
                    reason,
                ));
            }
        }
        for (index, gate) in self.gates.iter().enumerate() {
            if let Some(reason) = gate.problem().or_else(|| gate.header_problem()) {
                problems.push(RolloutProblem::at(["gates", &index.to_string()], reason));
            }
        }
        problems
    }
}

/// A contradiction in `spec.rollout`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RolloutProblem {
    /// The keys and indices that lead to the field, from the config's root.
    pub path: Vec<String>,
    /// The problem of the field.
    pub reason: String,
}

impl RolloutProblem {
    pub(crate) fn at<const N: usize>(below_rollout: [&str; N], reason: impl Into<String>) -> Self {
        let path = ["spec", "rollout"].into_iter().chain(below_rollout);
        Self {
            path: path.map(str::to_owned).collect(),
            reason: reason.into(),
        }
    }
}

impl fmt::Display for RolloutProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", field_path(&self.path), self.reason)
    }
}

/// How a new revision reaches the pods.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Strategy {
    /// All pods at once.
    Immediate,
    /// After a vote of the pods.
    Quorum,
    /// The canary pods first, in steps.
    #[default]
    Canary,
}

impl fmt::Display for Strategy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// How many pods must accept a candidate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Quorum {
    /// More than half.
    #[default]
    Majority,
    /// All pods.
    All,
    /// A number or a percentage, rounded up; at least one.
    Of(IntOrPercent),
}

impl Quorum {
    /// Returns how many of `total` pods must accept.
    #[must_use]
    pub fn needed(self, total: usize) -> usize {
        match self {
            Self::Majority => total / 2 + 1,
            Self::All => total.max(1),
            Self::Of(amount) => amount.at_least(total).max(1),
        }
    }
}

impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Majority => f.write_str("Majority"),
            Self::All => f.write_str("All"),
            Self::Of(amount) => amount.fmt(f),
        }
    }
}

impl Serialize for Quorum {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Majority | Self::All => serializer.collect_str(self),
            Self::Of(amount) => amount.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Quorum {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Written {
            Number(u32),
            Text(String),
        }
        match Written::deserialize(deserializer)? {
            Written::Number(count) => Ok(Self::Of(IntOrPercent::Count(count))),
            Written::Text(text) => match text.as_str() {
                "Majority" => Ok(Self::Majority),
                "All" => Ok(Self::All),
                other => other.parse().map(Self::Of).map_err(|error| {
                    de::Error::custom(format!("quorum: {error}; or write Majority or All"))
                }),
            },
        }
    }
}

impl JsonSchema for Quorum {
    fn schema_name() -> Cow<'static, str> {
        "Quorum".into()
    }

    fn inline_schema() -> bool {
        true
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "x-kubernetes-int-or-string": true,
            "anyOf": [{"type": "integer"}, {"type": "string"}],
            "pattern": "^(Majority|All|[1-9][0-9]{0,5}|[1-9][0-9]?%|100%)$",
            "minimum": 1,
            "maximum": 999_999,
        })
    }
}

/// A condition for every step of a Canary, and for the bake time after a publication.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("[has(self.podsReady), has(self.http), has(self.prometheus), has(self.metrics), has(self.tcp), has(self.command)].filter(x, x).size() == 1").message("a gate has exactly one of podsReady, http, prometheus, metrics, tcp, command"))]
#[x_kube(validation = Rule::new("!has(self.secretRef) && !has(self.caRef) || has(self.http) && has(self.http.url) && self.http.url.startsWith('https://') || has(self.prometheus) && self.prometheus.url.startsWith('https://') || has(self.http) && has(self.http.scheme) && self.http.scheme == 'HTTPS' || has(self.metrics) && has(self.metrics.scheme) && self.metrics.scheme == 'HTTPS'").message("secretRef and caRef require an https:// url, or the scheme HTTPS"))]
pub struct Gate {
    /// The gate's name in messages; unique in the config.
    #[schemars(
        length(min = 1, max = 63),
        regex(pattern = r"^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")
    )]
    pub name: String,

    /// The pods that have the revision must stay healthy: a crash or a lasting loss of readiness
    /// fails the gate. Pods that were unhealthy before do not count.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pods_ready: Option<PodsReady>,

    /// A URL, or a port of each pod that has the revision, that must answer as expected. The
    /// operator requests it and follows no redirects.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpGate>,

    /// A Prometheus query whose values must all be within bounds. An empty or partial result is a
    /// failure, and so is NaN, unless the query names the pods that lack the revision.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prometheus: Option<PrometheusGate>,

    /// The pods that have the revision must not fail a larger share of their requests than the
    /// other pods, by their own metrics. Without enough data, the gate is inconclusive and passes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<MetricsGate>,

    /// A port of each pod that has the revision, which must accept a connection.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tcp: Option<TcpGate>,

    /// The command in the annotation quorate.io/gate-command of each pod that has the revision must
    /// succeed. Such pods get this gate by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command: Option<CommandGate>,

    /// The time limit of each answer, such as 300ms, and at most 60s. It is 5s by default, and for
    /// a command the pod's quorate.io/hook-timeout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(regex(pattern = r"^([1-9][0-9]{0,3}ms|([1-9]|[1-5][0-9]|60)s)$"))]
    pub timeout: Option<String>,

    /// Headers for the requests of http, prometheus or metrics, such as X-Scope-OrgID. Credentials
    /// belong in secretRef, and Host requires http.port or metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("maxProperties" = 16))]
    pub headers: Option<BTreeMap<String, String>>,

    /// A Secret with credentials for the URL: the key `token` is sent as a bearer token, or else
    /// `username` and `password` by basic authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<CredentialsRef>,

    /// A ConfigMap with the only certificate authorities (PEM) to trust for the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_ref: Option<CaRef>,

    /// How often the gate is checked while a step bakes; 10s by default, and at most 5s for
    /// metrics.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub interval: Option<Span>,

    /// How many checks in a row may fail before the candidate is rolled back; 0 by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 100))]
    pub failure_limit: Option<i32>,
}

impl Gate {
    /// The interval between checks.
    #[must_use]
    pub fn interval(&self) -> Span {
        self.interval
            .unwrap_or(Span::of_seconds(10))
            .max(Span::of_seconds(1))
    }

    /// Whether a check has to wait for a pod that has the revision.
    #[must_use]
    pub fn needs_pods(&self) -> bool {
        let names_pods = |gate: &PrometheusGate| gate.plain_query().contains(PrometheusGate::PODS);
        self.has_port()
            || self.tcp.is_some()
            || self.command.is_some()
            || self.prometheus.as_ref().is_some_and(names_pods)
    }

    fn has_port(&self) -> bool {
        self.http.as_ref().is_some_and(|http| http.port.is_some())
    }

    fn header_problem(&self) -> Option<String> {
        self.headers.iter().flatten().find_map(|(name, value)| {
            let problem = match name.to_ascii_lowercase().as_str() {
                _ if self.pods_ready.is_some() || self.tcp.is_some() || self.command.is_some() => {
                    "requires http, prometheus or metrics"
                }
                _ if name.parse::<http::HeaderName>().is_err() => "is not the name of a header",
                _ if value.len() > 1024 || value.parse::<http::HeaderValue>().is_err() => {
                    "needs one line of at most 1024 bytes"
                }
                "authorization" | "proxy-authorization" => "has credentials: use secretRef",
                // A proxy would route by it, to a host that the operator may not call.
                "host" if !self.has_port() && self.metrics.is_none() => "requires http.port",
                "connection" | "content-length" | "content-type" | "expect" | "te"
                | "transfer-encoding" | "upgrade" => "is the operator's to set: remove it",
                _ => return None,
            };
            Some(format!("header {name:?} {problem}"))
        })
    }

    fn problem(&self) -> Option<String> {
        let url = |url: &str| {
            let good = url.parse::<http::Uri>().is_ok_and(|uri| {
                uri.authority().is_some() && matches!(uri.scheme_str(), Some("http" | "https"))
            });
            (!good).then(|| format!("url {url:?} is not an http:// or https:// URL"))
        };
        let path = |path: &str| {
            let is_valid = path.starts_with('/') && path.parse::<http::uri::PathAndQuery>().is_ok();
            (!is_valid).then(|| format!("path {path:?} must begin with / and be URL-encoded"))
        };
        let kinds = [
            self.pods_ready.is_some(),
            self.http.is_some(),
            self.prometheus.is_some(),
            self.metrics.is_some(),
            self.tcp.is_some(),
            self.command.is_some(),
        ];
        match (&self.http, &self.prometheus, &self.metrics) {
            _ if kinds.iter().filter(|is_set| **is_set).count() != 1 => Some(
                "exactly one of podsReady, http, prometheus, metrics, tcp, command is needed"
                    .into(),
            ),
            (Some(http), ..) if http.port.is_some() => path(http.path.as_deref()?),
            (Some(http), ..) => url(&http.url),
            (_, Some(query), _) => url(&query.url).or_else(|| query.problem()),
            (.., Some(metrics)) => path(metrics.path.as_deref()?),
            _ => None,
        }
    }
}

/// A Secret in the config's namespace.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CredentialsRef {
    /// The Secret's name.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = crate::names::NAME_PATTERN)
    )]
    pub name: String,
}

/// A key of a ConfigMap in the config's namespace.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CaRef {
    /// The ConfigMap's name.
    #[schemars(
        length(min = 1, max = 253),
        regex(pattern = crate::names::NAME_PATTERN)
    )]
    pub name: String,

    /// The key with the certificates; `ca.crt` by default.
    #[serde(default = "ca_key")]
    #[schemars(length(min = 1, max = 253))]
    pub key: String,
}

fn ca_key() -> String {
    "ca.crt".to_owned()
}

/// Requires the pods that have the revision to stay healthy.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PodsReady {}

/// A URL, or a port of pods, that must answer as expected.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.url) != has(self.port)").message("an http gate has either url or port"))]
#[x_kube(validation = Rule::new("!has(self.path) || has(self.port)").message("path requires port"))]
#[x_kube(validation = Rule::new("!has(self.scheme) || has(self.port)").message("scheme requires port"))]
pub struct HttpGate {
    /// An http:// or https:// URL that the operator can reach.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 2048), regex(pattern = r"^https?://"))]
    pub url: String,

    /// The port on which each pod that has the revision is asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 65535))]
    pub port: Option<i32>,

    /// The path to request from the pods; / by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048), regex(pattern = r"^/"))]
    pub path: Option<String>,

    /// How the pods are asked: HTTP (the default) or HTTPS. Any certificate is accepted unless the
    /// gate has a caRef, and any name unless it also has the header Host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scheme: Option<Scheme>,

    /// The status codes that pass; by default 200 to 299.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(min = 1, max = 16), inner(range(min = 200, max = 599)), extend("x-kubernetes-list-type" = "atomic"))]
    pub status: Vec<i32>,

    /// A text that the body must contain. With url, the chart's operator.allowedDestinations must
    /// cover the address by another entry than "*".
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub contains: Option<String>,
}

/// A Prometheus query with bounds.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = Rule::new("has(self.max) || has(self.min)").message("min or max is needed"))]
pub struct PrometheusGate {
    /// The URL of Prometheus, without /api/v1/query. It may have parameters.
    #[schemars(length(min = 1, max = 2048), regex(pattern = r"^https?://"))]
    pub url: String,

    /// The query. It must return a scalar or a vector. The matcher `pod=~"$QUORATE_PODS"` selects
    /// the pods that have the revision, and `$QUORATE_BASELINE_PODS` the ready ones that lack it.
    #[schemars(length(min = 1, max = 4096))]
    pub query: String,

    /// The lowest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub min: Option<f64>,

    /// The highest allowed value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max: Option<f64>,
}

impl PrometheusGate {
    /// Stands in a query for a regular expression that matches the names of the pods.
    pub const PODS: &str = "$QUORATE_PODS";

    fn problem(&self) -> Option<String> {
        let (query, variables) = (self.plain_query(), [Self::PODS, Self::BASELINE_PODS]);
        if let Some(name) = variables.iter().find(|of| query.matches(**of).count() > 8) {
            return Some(format!("a query may have {name} at most 8 times"));
        }
        match (self.min, self.max) {
            (None, None) => Some("min or max is needed".into()),
            (Some(min), Some(max)) if min > max => Some(format!("min {min} is above max {max}")),
            _ => None,
        }
    }
}

/// The maximum age of a pod's configuration.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Freshness {
    /// How long ago a pod may have last confirmed that it has the latest revision. 5m by default,
    /// at least 3s.
    // A component of at least three seconds makes the sum large enough. CEL's durations are not
    // available everywhere.
    #[serde(default = "five_minutes")]
    #[x_kube(validation = Rule::new("self.matches('[3-9]s|[1-9][0-9]+s|[1-9][0-9]*[mh]')").message("must be at least 3s, because pods confirm their revision three times within it"))]
    pub max_age: Span,

    /// What a pod with an older configuration does, besides reporting it. Keep (the default): it
    /// continues with its files. Unready: its sidecar fails the readiness probe.
    #[serde(default)]
    pub on_stale: OnStale,
}

impl Freshness {
    /// The shortest `maxAge`, since pods read the head at most once a second.
    pub const SHORTEST: Span = Span::of_seconds(3);
}

const fn five_minutes() -> Span {
    Span::of_seconds(300)
}

impl Default for Freshness {
    fn default() -> Self {
        Self {
            max_age: five_minutes(),
            on_stale: OnStale::Keep,
        }
    }
}

/// What a stale pod does.
#[derive(JsonSchema, Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum OnStale {
    /// Continues with its files.
    #[default]
    Keep,
    /// Fails the sidecar's readiness probe.
    Unready,
}

/// The rollout commands in a config's annotations. Each command except `paused` names the revision
/// it is meant for, so that a command left behind does not affect later revisions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RolloutControl {
    /// Pause the rollout.
    pub paused: bool,
    /// Skip the remaining steps of this candidate.
    pub promote: Option<i64>,
    /// Publish this candidate, regardless of what pods report.
    pub force_promote: Option<i64>,
    /// Abort this candidate.
    pub abort: Option<i64>,
    /// Propose the content of this rolled back revision again.
    pub retry: Option<i64>,
    /// Continue this candidate after the pause step of this number, from 1.
    pub resume: Option<(i64, usize)>,
}

impl RolloutControl {
    /// The revisions that the commands name.
    pub fn revisions(self) -> impl Iterator<Item = i64> {
        let resume = self.resume.map(|(revision, _)| revision);
        [
            self.promote,
            self.force_promote,
            self.abort,
            self.retry,
            resume,
        ]
        .into_iter()
        .flatten()
    }

    /// Reads the commands. A malformed value counts as absent.
    #[must_use]
    pub fn from_annotations(annotations: &BTreeMap<String, String>) -> Self {
        let revision = |name: &str| {
            annotations
                .get(name)
                .and_then(|text| text.trim().parse().ok())
        };
        Self {
            paused: annotations
                .get(names::PAUSED)
                .is_some_and(|text| text.trim() == "true"),
            promote: revision(names::PROMOTE),
            force_promote: revision(names::FORCE_PROMOTE),
            abort: revision(names::ABORT),
            retry: revision(names::RETRY),
            resume: annotations.get(names::RESUME).and_then(|text| {
                let (revision, step) = text.trim().split_once('/')?;
                Some((revision.parse().ok()?, step.parse().ok()?))
            }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rollout(yaml: &str) -> Rollout {
        serde_yaml::from_str(yaml).unwrap()
    }

    #[test]
    fn a_quorum_is_more_than_half_all_or_a_share() {
        let needed = |text: &str, total| {
            rollout(&format!("{{strategy: Quorum, quorum: {text}}}"))
                .quorum
                .unwrap()
                .needed(total)
        };
        assert_eq!(
            [1, 2, 3, 4, 5].map(|total| needed("Majority", total)),
            [1, 2, 2, 3, 3]
        );
        assert_eq!(
            (
                needed("All", 4),
                needed("All", 0),
                needed("75%", 5),
                needed("3", 2)
            ),
            (4, 1, 4, 3)
        );
        assert!(serde_yaml::from_str::<Rollout>("{strategy: Quorum, quorum: most}").is_err());
    }

    #[test]
    fn contradictory_rollout_rules_are_reported() {
        let canary = |rest: &str| {
            let problems = rollout(&format!("{{strategy: Canary, {rest}}}")).problems(true);
            let texts: Vec<String> = problems.iter().map(ToString::to_string).collect();
            texts.join("; ")
        };
        assert_eq!(canary("steps: [{pods: 1}, {pods: 10%}, {pods: 50%}]"), "");
        assert!(
            canary("steps: [{pods: 50%}, {pods: 50%}]")
                .contains("steps[1].pods: step 2 must have more")
        );
        assert!(canary("steps: [{pods: 0}]").contains("must have at least one pod"));
        assert!(
            canary("steps: [{pods: 2}, {pause: {}}, {pods: 2}]").contains("step 3 must have more")
        );
        assert_eq!(
            canary("steps: [{pods: 2, zones: [a]}, {pods: 1, zones: [b]}]"),
            ""
        );
        assert!(canary("steps: [{pause: {}}]").contains("at least one step with pods"));
        let selector = "{matchExpressions: [{key: a, operator: Is}]}";
        assert!(
            canary(&format!("steps: [{{selector: {selector}}}]")).contains("steps[0].selector")
        );
        assert_eq!(canary("steps: []"), "");
        for (gate, problem) in [
            ("http: {port: 80, path: /a?b}, headers: {Host: a}", ""),
            ("http: {port: 80, path: /a b}", "URL-encoded"),
            ("http: {url: 'http://a'}, headers: {Host: b}", "http.port"),
            ("http: {port: 80}, headers: {Authorization: a}", "secretRef"),
            ("http: {port: 80}, headers: {a: \"b\\nc: d\"}", "one line"),
            ("http: {port: 80}, headers: {a b: c}", "not the name"),
        ] {
            let found = canary(&format!("gates: [{{name: g, {gate}}}]"));
            assert!(found.contains(problem), "{gate}: {found}");
            assert_eq!(found.is_empty(), problem.is_empty(), "{gate}: {found}");
        }
        assert!(
            canary("steps: [{pods: 1}], gates: [{name: a, http: {url: 'ftp://x'}}]")
                .contains("gates[0]: url")
        );
        assert!(canary("steps: [{pods: 1}], gates: [{name: a}]").contains("exactly one"));
        assert_eq!(
            rollout("{strategy: Quorum}").problems(false)[0].to_string(),
            "spec.rollout.strategy: Quorum needs spec.selector, which selects the pods that vote"
        );
    }
}
