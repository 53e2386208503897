//! The request and the response of a Prometheus query. Pure.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_crds::PrometheusGate;
use serde_json::Value;

use super::{GateError, GateResult};

/// Returns what is appended to the URL of Prometheus.
pub fn path_and_query(gate: &PrometheusGate) -> String {
    format!(
        "/api/v1/query?query={}",
        utf8_percent_encode(&gate.query, NON_ALPHANUMERIC)
    )
}

/// Checks a Prometheus response. No data is a failure, or a broken exporter would let bad content
/// pass.
pub fn check_bounds(gate: &PrometheusGate, body: &[u8], reveal_value: bool) -> GateResult {
    let response: Value = serde_json::from_slice(body).map_err(|_| GateError::NotJson {
        url: gate.url.clone(),
    })?;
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
    let values = values.ok_or_else(|| GateError::Result("a value that is not a number".into()))?;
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
