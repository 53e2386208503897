//! The request and the response of a Prometheus query.

use http::{Request, header::CONTENT_TYPE};
use http_body_util::Full;
use hyper::body::Bytes;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_crds::PrometheusGate;
use quorate_judge::observed::{GateError, GateResult};
use serde_json::Value;

use super::{
    Pods, Subject,
    call::{Caller, unexpected, without_parameters},
};

/// The longest query in a URL, in bytes. Proxies commonly refuse request lines above 8 KiB.
const MAX_IN_URL: usize = 6 * 1024;

/// Runs the query. One that compares with the baseline is inconclusive without data, and one whose
/// variable matches no pod never passes.
pub async fn check(
    caller: &Caller,
    gate: &PrometheusGate,
    pods: &Pods,
    reveal_value: bool,
) -> GateResult {
    let compares = gate.names_baseline();
    if compares && pods.baseline.is_empty() {
        let reason = "no ready pod lacks the change, so the query has no baseline";
        return Err(GateError::Inconclusive(reason.into()));
    }
    let body = ask(caller, &gate.url, &form(&gate.plain_query(), pods)).await;
    let result = body.and_then(|body| check_bounds(gate, &body, reveal_value));
    match (result, gate.doubt()) {
        (Ok(_), Some(doubt)) => Err(GateError::Inconclusive(doubt)),
        (Err(error), _) if compares && is_lack_of_data(&error) => {
            Err(GateError::Inconclusive(error.to_string()))
        }
        (result, _) => result,
    }
}

fn is_lack_of_data(error: &GateError) -> bool {
    match error {
        GateError::Unreachable { .. } | GateError::TimeOut { .. } | GateError::Result(_) => true,
        GateError::Status { status, .. } => status.is_server_error(),
        _ => false,
    }
}

async fn ask(caller: &Caller, url: &str, form: &str) -> Result<Vec<u8>, GateError> {
    match caller.fetch(url, request(url, form)).await? {
        (status, body) if status.is_success() => Ok(body),
        (status, _) => Err(unexpected(url, status)),
    }
}

/// Describes a query whose selectors of the pods all match no series, which `or vector(0)` hides.
pub async fn blind_spot(caller: &Caller, gate: &PrometheusGate, pods: &Pods) -> Option<String> {
    let query = gate.plain_query();
    let selectors = query.match_indices(PrometheusGate::PODS).map(|(at, _)| {
        let (open, close) = (query[..at].rfind('{')?, at + query[at..].find('}')?);
        let is_of_name = |c: char| c.is_ascii_alphanumeric() || "_:".contains(c);
        let start = query[..open].trim_end().trim_end_matches(is_of_name).len();
        query.get(start..=close)
    });
    let selectors = selectors.collect::<Option<Vec<_>>>()?;
    let first = selectors.first()?;
    let count = format!("count({})", selectors.join(" or "));
    let body = ask(caller, &gate.url, &form(&count, pods)).await.ok()?;
    let response: Value = serde_json::from_slice(&body).ok()?;
    (response["data"]["result"].as_array()?.is_empty())
        .then(|| format!("{first:.300} matches no series now, so check its name and its labels"))
}

/// Returns a query as a form, with the names of the pods.
fn form(query: &str, pods: &Pods) -> String {
    // Without backslashes and quotes, the expression means the same in every kind of string.
    let pattern = |pod: &Subject| {
        let is_foreign = |c: char| !c.is_ascii_alphanumeric() && !"-.".contains(c);
        pod.name.replace(is_foreign, "_").replace('.', "[.]")
    };
    let any_of = |pods: &[Subject]| {
        let names: Vec<String> = pods.iter().map(pattern).collect();
        format!("(?:{})", names.join("|"))
    };
    let query = query
        .replace(PrometheusGate::PODS, &any_of(&pods.changed))
        .replace(PrometheusGate::BASELINE_PODS, &any_of(&pods.baseline));
    format!("query={}", utf8_percent_encode(&query, NON_ALPHANUMERIC))
}

/// Returns the request for a form, which keeps the parameters of the URL.
pub fn request(url: &str, form: &str) -> http::Result<Request<Full<Bytes>>> {
    let url = url.split('#').next().unwrap_or_default();
    let (base, parameters) = url.split_once('?').unwrap_or((url, ""));
    let url = format!("{}/api/v1/query?{parameters}", base.trim_end_matches('/'));
    if form.len() > MAX_IN_URL {
        let request = Request::post(url).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        return request.body(form.to_owned().into());
    }
    let separator = if parameters.is_empty() { "" } else { "&" };
    Request::get(format!("{url}{separator}{form}")).body(Full::default())
}

/// Whether data may be missing. Most servers say so in a warning, and some in `isPartial`.
fn is_partial(response: &Value) -> bool {
    // Prometheus 2 puts its advice on a query among the warnings.
    let is_advice = |text: &Value| {
        text.as_str()
            .is_some_and(|text| text.starts_with("PromQL info"))
    };
    let mut warnings = response["warnings"].as_array().into_iter().flatten();
    !warnings.all(is_advice) || response["isPartial"] == true || response["status"] == "error"
}

/// Checks a Prometheus response. No data is a failure, or a broken exporter would let bad content
/// pass.
pub fn check_bounds(gate: &PrometheusGate, body: &[u8], reveal_value: bool) -> GateResult {
    let response: Value = serde_json::from_slice(body).map_err(|_| GateError::NotJson {
        url: without_parameters(&gate.url),
    })?;
    if is_partial(&response) {
        return Err(GateError::Result(
            "a partial result, or one with warnings".into(),
        ));
    }
    let data = &response["data"];
    let samples: Vec<&Value> = match data["resultType"].as_str() {
        Some("scalar") => vec![&data["result"]],
        Some("vector") => data["result"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|sample| &sample["value"])
            .collect(),
        _ => return Err(GateError::Result("neither a scalar nor a vector".into())),
    };
    let number = |sample: &Value| {
        sample[1]
            .as_str()?
            .parse::<f64>()
            .ok()
            .filter(|value| !value.is_nan())
    };
    let values: Option<Vec<f64>> = samples.into_iter().map(number).collect();
    let values = values.ok_or_else(|| {
        GateError::Result(
            "a value that is not a number; `(QUERY) >= 0` drops series with 0/0".into(),
        )
    })?;
    let margin = |value: &f64| {
        let margins = [
            gate.min.map(|min| value - min),
            gate.max.map(|max| max - value),
        ];
        margins.into_iter().flatten().fold(f64::INFINITY, f64::min)
    };
    let worst = values
        .into_iter()
        .min_by(|a, b| margin(a).total_cmp(&margin(b)));
    let worst = worst.ok_or_else(|| GateError::Result("no data".into()))?;
    let value = reveal_value.then(|| worst.to_string());
    let bound = match (gate.min, gate.max) {
        (Some(min), _) if worst < min => format!("below min {min}"),
        (_, Some(max)) if worst > max => format!("above max {max}"),
        _ => return Ok(value),
    };
    Err(GateError::OutOfBounds { value, bound })
}
