//! How much longer a deploy tool waits for a protected workload. Pure.

use quorate_crds::{Rollout, Span, WorkloadKind};
use quorate_protection::{
    bake::{self, DEFAULT_SETTLE_TIME},
    pacing,
    restart::{FirstBatch, strategy},
};
use serde::Serialize;
use serde_json::Value;

use super::{
    caveats::{Caveat, caveat},
    forecast::readiness_probes,
};

/// The default of Helm's `--timeout`, and of a `HelmRelease`'s `spec.timeout`.
const DEFAULT_TIME_LIMIT: Span = Span::of_seconds(300);
/// The least time that the limit should leave for the rollout itself.
const SHORT_ROLLOUT: Span = Span::of_seconds(60);

/// What protection adds to a good rollout.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AddedTime {
    settle_time: Span,
    pub bake_time: Span,
    /// The bake time that a short `progressDeadlineSeconds` does not allow.
    #[serde(skip)]
    cut_from: Option<Span>,
}

impl AddedTime {
    /// Returns `None` unless the rollout waits for its canary. `spec` is that of the config.
    pub fn of(kind: WorkloadKind, workload: &Value, spec: &Value) -> Option<Self> {
        let span = |value: &Value| value.as_str()?.parse::<Span>().ok();
        let own = span(&spec["rollout"]["bakeTime"]);
        let asked = own.or(Rollout::default().for_workload().bake_time);
        let wanted = bake::seconds(asked, own.is_some(), readiness_probes(workload).map(notice));
        let is_deployment = kind == WorkloadKind::Deployment;
        let longest = (pacing::wait(kind, workload).filter(|_| is_deployment))
            .map(|wait| wait.longest_trial().cast_unsigned());
        let bake_seconds = wanted.min(longest.unwrap_or(wanted));
        let is_rolling = strategy(workload)["type"] != "Recreate";
        let waits = (is_deployment && is_rolling) || FirstBatch::of(kind, workload).waits;
        waits.then(|| Self {
            settle_time: span(&spec["restart"]["settleTime"]).unwrap_or(DEFAULT_SETTLE_TIME),
            bake_time: Span::of_seconds(bake_seconds),
            cut_from: (bake_seconds < wanted).then(|| Span::of_seconds(wanted)),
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

    pub fn short_deadline(self) -> Option<Caveat> {
        let message = format!(
            "progressDeadlineSeconds cuts the bake time from {} to {}, so a later failure can reach all pods: raise it",
            self.cut_from?, self.bake_time
        );
        Some(caveat("ShortDeadline", message))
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

/// The seconds until the failure of a probe shows, which has the API server's defaults.
fn notice(probe: &Value) -> i64 {
    let [period, timeout, threshold] = ["periodSeconds", "timeoutSeconds", "failureThreshold"]
        .map(|field| probe[field].as_i64().unwrap_or(1));
    bake::seconds_to_fail(period, timeout, threshold) + bake::STATUS_DELAY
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
