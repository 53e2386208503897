//! The request and the response of a Prometheus query. Pure.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use quorate_crds::PrometheusGate;
use serde_json::Value;

use super::GateError;

/// Returns what is appended to the URL of Prometheus.
pub fn path_and_query(gate: &PrometheusGate) -> String {
    format!(
        "/api/v1/query?query={}",
        utf8_percent_encode(&gate.query, NON_ALPHANUMERIC)
    )
}

/// Checks a Prometheus response. No data is a failure, or a broken exporter would let bad content
/// pass.
pub fn check_bounds(
    gate: &PrometheusGate,
    body: &[u8],
    reveal_value: bool,
) -> Result<(), GateError> {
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
    if samples.is_empty() {
        return Err(GateError::Result("no data".into()));
    }
    for sample in samples {
        let value = sample[1]
            .as_str()
            .and_then(|text| text.parse::<f64>().ok())
            .filter(|value| !value.is_nan());
        let Some(value) = value else {
            return Err(GateError::Result("a value that is not a number".into()));
        };
        let below = gate.min.filter(|min| value < *min);
        let above = gate.max.filter(|max| value > *max);
        let bound = below
            .map(|min| format!("below min {min}"))
            .or_else(|| above.map(|max| format!("above max {max}")));
        if let Some(bound) = bound {
            let value = if reveal_value {
                format!("{value},")
            } else {
                "a value".to_owned()
            };
            return Err(GateError::OutOfBounds { value, bound });
        }
    }
    Ok(())
}
