//! Counts requests and failures in a page of Prometheus' text format or of `OpenMetrics`, as it
//! arrives. Pure.

use std::collections::BTreeMap;

use nom_openmetrics::{Family, Sample, parser::family};
use quorate_crds::MetricsGate;

use super::count::Count;

/// The longest line that is read, in bytes. Longer ones are skipped.
const MAX_LINE: usize = 8 << 10;

/// The most counters that are compared, and the longest name of one.
const MAX_COUNTERS: usize = 8;
const MAX_NAME: usize = 100;

/// A counter of served requests has one of these words, and none of the next ones.
const SERVED: [&str; 6] = [
    "request",
    "response",
    "http_server",
    "rpc_server",
    "grpc_server",
    "envoy_http_downstream_rq_xx",
];
const OTHER: [&str; 14] = [
    "client",
    "upstream",
    "backend",
    "outgoing",
    "outbound",
    "external",
    "haproxy_server",
    "promhttp_",
    "_size",
    "_bytes",
    "_active",
    "error",
    "exception",
    "fail",
];
const ENDINGS: [&str; 4] = ["_total", "_count", "_requests", "_rq_xx"];

const STATUS_LABELS: [&str; 10] = [
    "code",
    "status",
    "status_code",
    "statusCode",
    "http_status",
    "http_code",
    "http_status_code",
    "http_response_status_code",
    "response_code",
    "envoy_response_code_class",
];
const GRPC_LABELS: [&str; 5] = [
    "grpc_code",
    "grpc_status",
    "grpc_response_status",
    "rpc_grpc_status_code",
    "rpc_response_status_code",
];

/// The codes of gRPC that `OpenTelemetry` counts as errors of a server.
const GRPC_FAILURES: [(&str, &str); 6] = [
    ("2", "unknown"),
    ("4", "deadlineexceeded"),
    ("12", "unimplemented"),
    ("13", "internal"),
    ("14", "unavailable"),
    ("15", "dataloss"),
];

const PATH_LABELS: [&str; 8] = [
    "uri",
    "url",
    "path",
    "route",
    "handler",
    "endpoint",
    "http_route",
    "http_target",
];

/// How the paths of probes and scrapes end. Each pod gets as many of them, whatever its traffic.
const PROBES: [&str; 11] = [
    "health",
    "healthz",
    "healthy",
    "ready",
    "readyz",
    "readiness",
    "live",
    "livez",
    "liveness",
    "metrics",
    "prometheus",
];

/// How a request has ended, from good to bad.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Success,
    Redirect,
    Refusal,
    Error,
}

/// The totals of one pod, by the name of their counter.
pub type Totals = BTreeMap<String, Count>;

/// A page that is being read.
pub struct Page {
    requests: Option<Selector>,
    errors: Vec<Selector>,
    line: Vec<u8>,
    totals: Totals,
    /// Whether a series has matched one of `errors`.
    has_errors: bool,
}

/// A name, and labels that a series must have.
struct Selector {
    name: String,
    labels: Vec<(String, String)>,
}

impl Selector {
    /// The schema admits only what parses. Anything else would select nothing.
    fn of(text: &str) -> Self {
        let line = plain(&format!("{text} 0")).unwrap_or_default();
        let parsed = parse(&line);
        let sample = parsed.as_ref().and_then(|family| family.samples.first());
        let labels = sample.into_iter().flat_map(Sample::labels);
        Self {
            name: sample.map_or("?", Sample::name).to_owned(),
            labels: (labels.map(|of| (of.name.to_owned(), of.value.clone()))).collect(),
        }
    }

    fn matches(&self, sample: &Sample<'_>) -> bool {
        let has = |(name, value): &(String, String)| label(sample, &[name]) == Some(value);
        sample.name() == self.name && self.labels.iter().all(has)
    }
}

impl Page {
    pub fn new(gate: &MetricsGate) -> Self {
        Self {
            requests: gate.requests.as_deref().map(Selector::of),
            errors: gate.errors.iter().map(|text| Selector::of(text)).collect(),
            line: Vec::new(),
            totals: Totals::new(),
            has_errors: false,
        }
    }

    /// Reads the next bytes.
    pub fn feed(&mut self, bytes: &[u8]) {
        for part in bytes.split_inclusive(|byte| *byte == b'\n') {
            let room = MAX_LINE - self.line.len();
            self.line.extend_from_slice(&part[..part.len().min(room)]);
            if part.ends_with(b"\n") {
                self.end_line();
            }
        }
    }

    /// Returns the totals, and whether the gate names counters of errors and the page has none.
    pub fn finish(mut self) -> (Totals, bool) {
        self.end_line();
        (self.totals, !self.errors.is_empty() && !self.has_errors)
    }

    fn end_line(&mut self) {
        let mut line = std::mem::take(&mut self.line);
        if let Some(text) = str::from_utf8(&line).ok().filter(|_| line.len() < MAX_LINE) {
            self.read(text.trim());
        }
        line.clear();
        self.line = line;
    }

    fn read(&mut self, line: &str) {
        let name = line.split(['{', ' ', '\t']).next().unwrap_or_default();
        let is_wanted = match &self.requests {
            Some(requests) => requests.name == name || self.errors.iter().any(|of| of.name == name),
            None => is_usual(name),
        };
        let Some(line) = is_wanted.then(|| plain(line)).flatten() else {
            return;
        };
        for sample in parse(&line).iter().flat_map(|family| &family.samples) {
            let (is_request, outcome) = match &self.requests {
                Some(requests) if !self.errors.is_empty() => {
                    let is_error = self.errors.iter().any(|errors| errors.matches(sample));
                    (requests.matches(sample), is_error.then_some(Outcome::Error))
                }
                Some(requests) if !requests.matches(sample) => continue,
                None if is_overhead(sample) => continue,
                _ => match outcome(sample) {
                    Some(outcome) => (true, Some(outcome)),
                    None => continue,
                },
            };
            let is_error = outcome == Some(Outcome::Error);
            let name = self.requests.as_ref().map_or(name, |of| of.name.as_str());
            let has_room = self.totals.len() < MAX_COUNTERS || self.totals.contains_key(name);
            if (is_request || is_error) && has_room && sample.number().is_finite() {
                let total = self.totals.entry(name.to_owned()).or_default();
                total.requests += if is_request { sample.number() } else { 0.0 };
                match outcome {
                    Some(Outcome::Error) => total.errors += sample.number(),
                    Some(Outcome::Refusal) => total.refusals += sample.number(),
                    Some(Outcome::Redirect) => total.redirects += sample.number(),
                    Some(Outcome::Success) | None => {}
                }
                self.has_errors |= is_error;
            }
        }
    }
}

fn parse(line: &str) -> Option<Family<'_>> {
    Some(family(line).ok()?.1)
}

/// Rewrites a line in the strict form that the parser knows: without spaces or a last comma among
/// the labels, and without a time or an exemplar after the value. No counter is negative.
fn plain(line: &str) -> Option<String> {
    let (name, rest) = line.split_at(line.find(['{', ' ', '\t'])?);
    let (mut plain, mut rest) = (name.to_owned(), rest.trim_start().chars());
    if rest.as_str().starts_with('{') {
        let mut is_quoted = false;
        loop {
            match rest.next()? {
                '\\' if is_quoted => plain.extend(['\\', rest.next()?]),
                ' ' | '\t' if !is_quoted => {}
                '}' if !is_quoted => break,
                other => {
                    is_quoted ^= other == '"';
                    plain.push(other);
                }
            }
        }
        plain.truncate(plain.trim_end_matches(',').len());
        plain.push('}');
    }
    let value = rest.as_str().split_whitespace().next()?;
    (value.starts_with(|c: char| c.is_ascii_digit())).then(|| format!("{plain} {value}\n"))
}

fn is_usual(name: &str) -> bool {
    name.len() <= MAX_NAME
        && ENDINGS.iter().any(|ending| name.ends_with(ending))
        && SERVED.iter().any(|word| name.contains(word))
        && !OTHER.iter().any(|word| name.contains(word))
}

fn label<'s>(sample: &'s Sample<'_>, names: &[&str]) -> Option<&'s String> {
    let mut all = sample.labels().iter();
    Some(&all.find(|label| names.contains(&label.name))?.value)
}

/// Whether a series counts probes, scrapes, or the requests that a proxy sends.
fn is_overhead(sample: &Sample<'_>) -> bool {
    let has = |name, value| label(sample, &[name]).is_some_and(|own| own == value);
    let is_probe = |path: &str| {
        let last = path.trim_end_matches('/').rsplit('/').next();
        path.starts_with("/actuator") || last.is_some_and(|last| PROBES.contains(&last))
    };
    let mut labels = sample.labels().iter();
    labels.any(|of| {
        PATH_LABELS.contains(&of.name) && is_probe(&of.value)
            || of.value.starts_with("grpc.health.v1.")
    }) || has("envoy_http_conn_manager_prefix", "admin")
        || has("reporter", "source")
        || has("direction", "outbound")
}

/// How the requests of a series have ended; `None` if it has no status.
fn outcome(sample: &Sample<'_>) -> Option<Outcome> {
    let grpc = label(sample, &GRPC_LABELS).map(|code| of_grpc(code));
    let statuses = sample.labels().iter();
    let mut statuses = statuses.filter(|label| STATUS_LABELS.contains(&label.name));
    let http = statuses.find_map(|label| match label.value.as_bytes() {
        // The client has the answer already.
        b"304" => Some(Outcome::Success),
        [class @ b'1'..=b'5', _, _] => Some(of_class(*class)),
        [class] if label.name.ends_with("_class") => Some(of_class(*class)),
        _ if sample.name().contains("rpc") => Some(of_grpc(&label.value)),
        // Proxies count in this way what has got no answer.
        b"0" | b"000" => Some(Outcome::Refusal),
        _ => None,
    });
    // gRPC answers its errors with the HTTP status 200.
    http.max(grpc)
}

const fn of_class(class: u8) -> Outcome {
    match class {
        b'5' => Outcome::Error,
        b'4' => Outcome::Refusal,
        b'3' => Outcome::Redirect,
        _ => Outcome::Success,
    }
}

fn of_grpc(code: &str) -> Outcome {
    let code = code.replace('_', "").to_ascii_lowercase();
    let mut failures = GRPC_FAILURES.iter();
    if failures.any(|(number, name)| code == *number || code == *name) {
        Outcome::Error
    } else if ["", "0", "ok"].contains(&code.as_str()) {
        Outcome::Success
    } else {
        Outcome::Refusal
    }
}
