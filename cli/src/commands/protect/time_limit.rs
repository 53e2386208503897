//! How much longer a deploy tool waits for a protected Deployment. Pure.

use quorate_crds::{Span, WorkloadKind};
use quorate_injection::request::list;
use serde::Serialize;
use serde_json::Value;

use super::caveats::{Caveat, caveat};

const DEFAULT_SETTLE_TIME: Span = Span::of_seconds(5);
const DEFAULT_BAKE_TIME: Span = Span::of_seconds(60);
/// How far a slow readiness probe extends that default.
const LONGEST_DEFAULT_BAKE_TIME: Span = Span::of_seconds(120);
/// The default of Helm's `--timeout`, and of a `HelmRelease`'s `spec.timeout`.
const DEFAULT_TIME_LIMIT: Span = Span::of_seconds(300);
/// The least time that the limit should leave for the rollout itself.
const SHORT_ROLLOUT: Span = Span::of_seconds(60);

/// What protection adds to a good rollout.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AddedTime {
    settle_time: Span,
    bake_time: Span,
}

impl AddedTime {
    /// Returns `None` unless the rollout waits for its canary. `spec` is that of the config.
    pub fn of(kind: WorkloadKind, workload: &Value, spec: &Value) -> Option<Self> {
        let span = |value: &Value| value.as_str()?.parse::<Span>().ok();
        let containers = list(&workload["spec"]["template"]["spec"]["containers"]).iter();
        let notices = containers.map(|container| seconds_to_fail(&container["readinessProbe"]));
        let default = notices
            .fold(DEFAULT_BAKE_TIME.seconds(), u64::max)
            .min(LONGEST_DEFAULT_BAKE_TIME.seconds());
        let bake_seconds = span(&spec["rollout"]["bakeTime"]).map_or(default, Span::seconds);
        let is_rolling = workload["spec"]["strategy"]["type"] != "Recreate";
        (kind == WorkloadKind::Deployment && is_rolling).then(|| Self {
            settle_time: span(&spec["restart"]["settleTime"]).unwrap_or(DEFAULT_SETTLE_TIME),
            bake_time: Span::of_seconds(bake_seconds),
        })
    }

    const fn total(self) -> Span {
        Span::of_seconds(self.settle_time.seconds() + self.bake_time.seconds())
    }

    pub fn advice(self) -> String {
        format!(
            "add {} to Helm's --timeout and Flux's spec.timeout ({} to settle, and {} to bake)",
            self.total(),
            self.settle_time,
            self.bake_time
        )
    }

    pub fn caveat(self) -> Option<Caveat> {
        let total = self.total();
        let message = format!(
            "a good change takes {total} longer than its rollout, and Helm and a HelmRelease give up after {DEFAULT_TIME_LIMIT} by default: raise --timeout or spec.timeout"
        );
        let needed = total.seconds() + SHORT_ROLLOUT.seconds();
        (needed > DEFAULT_TIME_LIMIT.seconds()).then(|| caveat("TimeLimit", message))
    }
}

/// How long a probe with the API server's defaults needs to notice a failure; 0 without a probe.
fn seconds_to_fail(probe: &Value) -> u64 {
    let [period, timeout, threshold] = ["periodSeconds", "timeoutSeconds", "failureThreshold"]
        .map(|field| probe[field].as_u64().unwrap_or_default());
    period + threshold.saturating_sub(1) * period.max(timeout) + timeout
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_bake_outlasts_helms_default() {
        let added = |probe: Value, spec: Value| {
            let containers =
                json!([{"readinessProbe": probe, "livenessProbe": {"periodSeconds": 300}}]);
            let workload = json!({"spec": {"template": {"spec": {"containers": containers}}}});
            assert!(AddedTime::of(WorkloadKind::StatefulSet, &workload, &spec).is_none());
            let added = AddedTime::of(WorkloadKind::Deployment, &workload, &spec).unwrap();
            (added.total().seconds(), added.caveat().is_some())
        };
        assert_eq!(added(Value::Null, Value::Null), (65, false));
        let long = json!({"rollout": {"bakeTime": "3m30s"}, "restart": {"settleTime": "1m"}});
        assert_eq!(added(Value::Null, long), (270, true));
        let slow = json!({"periodSeconds": 60, "timeoutSeconds": 1, "failureThreshold": 5});
        assert_eq!(added(slow.clone(), Value::Null), (125, false));
        assert_eq!(
            added(slow, json!({"rollout": {"bakeTime": "15s"}})),
            (20, false)
        );
    }
}
