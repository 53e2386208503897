//! Reads and writes the fields by which a workload waits with a small canary. Pure.

use quorate_crds::{
    IntOrPercent, WorkloadKind,
    names::{LOWERED, STAMP},
};
use serde_json::{Value, json};

use super::{
    batch::{Batch, Limit},
    restart::{desired_pods, strategy},
};

/// The field manager of the operator's changes to protected workloads.
pub const MANAGER: &str = "quorate-protection";

const FIELDS: [&str; 2] = ["maxSurge", "maxUnavailable"];

/// The default of both.
const DEFAULT: &str = "25%";

/// How long a workload waits for each new pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The present time, in seconds.
    pub seconds: i64,
    /// The longest time that its strategy and its deadline allow, in seconds. A StatefulSet or
    /// DaemonSet has no deadline, and so waits beyond this for a longer bake time.
    pub limit: i64,
}

impl Wait {
    /// The time that the operator needs to act before the limit is reached.
    fn margin(self) -> i64 {
        (self.limit / 20).max(3)
    }

    /// How long a pod may be ready before the operator must end it to keep a halt.
    #[must_use]
    pub fn last_moment(self) -> i64 {
        self.limit - self.margin()
    }

    /// The longest bake time for which the Deployment can wait.
    #[must_use]
    pub fn longest_trial(self) -> i64 {
        (self.last_moment() - self.margin()).max(1)
    }
}

fn entries(workload: &Value) -> impl Iterator<Item = &Value> {
    workload["metadata"]["managedFields"]
        .as_array()
        .into_iter()
        .flatten()
}

fn owns(entry: &Value, path: &str) -> bool {
    entry["fieldsV1"]
        .pointer(&path.replace('/', "/f:"))
        .is_some()
}

/// Whether the manifest of a client-side `kubectl apply` has a field.
fn was_applied(workload: &Value, field: &str) -> bool {
    let applied =
        workload["metadata"]["annotations"]["kubectl.kubernetes.io/last-applied-configuration"]
            .as_str();
    applied.is_some_and(|text| text.contains(&format!("\"{field}\"")))
}

/// The operator's entry in `managedFields`, if it owns a field that a manifest may set.
#[must_use]
pub fn managed_entry(workload: &Value) -> Option<usize> {
    entries(workload).position(|entry| {
        entry["manager"] == MANAGER
            && (owns(entry, "/spec/minReadySeconds") || owns(entry, "/spec/strategy"))
    })
}

/// Who keeps the operator from setting `minReadySeconds`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherOwner<'a> {
    /// The field manager of this name.
    Manager(&'a str),
    /// The manifest of a client-side `kubectl apply`.
    Manifest,
    /// `managedFields` is incomplete.
    Unknown,
}

/// Returns `None` if the operator may set `minReadySeconds`. A literal 0 in a chart is missing from
/// the object, so only the records of its appliers show it.
#[must_use]
pub fn other_owner(workload: &Value) -> Option<OtherOwner<'_>> {
    let is_other =
        |entry: &&Value| owns(entry, "/spec/minReadySeconds") && entry["manager"] != MANAGER;
    if let Some(entry) = entries(workload).find(is_other) {
        Some(
            entry["manager"]
                .as_str()
                .map_or(OtherOwner::Unknown, OtherOwner::Manager),
        )
    } else if was_applied(workload, "minReadySeconds") {
        Some(OtherOwner::Manifest)
    } else {
        let is_complete = entries(workload).any(|entry| owns(entry, "/spec/selector"));
        (!is_complete).then_some(OtherOwner::Unknown)
    }
}

/// Returns `None` if somebody else manages `minReadySeconds`.
#[must_use]
pub fn wait(kind: WorkloadKind, workload: &Value) -> Option<Wait> {
    let spec = &workload["spec"];
    let deadline = spec["progressDeadlineSeconds"].as_i64().unwrap_or(600);
    let limit = match strategy(workload)["type"].as_str() {
        Some("Recreate" | "OnDelete") => 0,
        _ if kind != WorkloadKind::Deployment && desired_pods(kind, workload) < 2 => 0,
        _ => (deadline - (deadline / 10).clamp(2, 30)).max(0),
    };
    other_owner(workload).is_none().then(|| Wait {
        seconds: spec["minReadySeconds"].as_i64().unwrap_or_default(),
        limit,
    })
}

/// Reads the strategy of a write. The annotation of `stored` counts too, because `kubectl replace`
/// drops it, and `kubectl rollout undo` brings an old one back.
#[must_use]
pub fn batch([deployment, stored]: [&Value; 2]) -> Batch {
    let marked = |workload: &Value| {
        workload["metadata"]["annotations"][LOWERED]
            .as_str()
            .map(str::to_owned)
    };
    let text = |field: &str| match &deployment["spec"]["strategy"]["rollingUpdate"][field] {
        Value::String(share) => share.clone(),
        count => count.to_string(),
    };
    let lowered = [stored, deployment]
        .map(|workload| marked(workload).unwrap_or_default())
        .join(",");
    let [surge, unavailable] = FIELDS.map(|field| {
        let (value, path) = (text(field), format!("/spec/strategy/rollingUpdate/{field}"));
        // Any other operation also owns the defaults.
        let applies_it = |entry: &Value| entry["operation"] == "Apply" && owns(entry, &path);
        match value {
            _ if was_applied(deployment, field) || entries(deployment).any(applies_it) => {
                Limit::Own
            }
            value if value == DEFAULT => Limit::Default,
            value
                if lowered
                    .split(',')
                    .any(|item| item == format!("{field}={value}")) =>
            {
                Limit::Lowered(value)
            }
            _ => Limit::Own,
        }
    });
    let replicas =
        usize::try_from(deployment["spec"]["replicas"].as_u64().unwrap_or(1)).unwrap_or_default();
    let allowed = if unavailable == Limit::Own {
        text("maxUnavailable")
    } else {
        DEFAULT.to_owned()
    };
    let allowed = allowed
        .parse()
        .map_or(0, |allowed: IntOrPercent| allowed.at_most(replicas));
    let mut batch = Batch {
        surge,
        unavailable,
        min_available: replicas.saturating_sub(allowed),
        has_stale_mark: false,
    };
    batch.has_stale_mark = marked(deployment) != mark(&batch);
    batch
}

fn limits(batch: &Batch) -> impl Iterator<Item = (&'static str, &Limit)> {
    FIELDS.into_iter().zip([&batch.surge, &batch.unavailable])
}

fn mark(batch: &Batch) -> Option<String> {
    let lowered = limits(batch).filter_map(|(field, limit)| match limit {
        Limit::Lowered(value) => Some(format!("{field}={value}")),
        Limit::Own | Limit::Default => None,
    });
    lowered.reduce(|first, second| format!("{first},{second}"))
}

/// The merge patch that writes a stamp, a wait and a batch; null without any.
#[must_use]
pub fn patch(stamp: Option<&str>, wait: Option<i64>, batch: Option<&Batch>) -> Value {
    let mut patch = Value::Null;
    if let Some(stamp) = stamp {
        patch["spec"]["template"]["metadata"]["annotations"][STAMP] = stamp.into();
    }
    if let Some(seconds) = wait {
        patch["spec"]["minReadySeconds"] = json!((seconds > 0).then_some(seconds));
    }
    if let Some(batch) = batch {
        patch["metadata"]["annotations"][LOWERED] = json!(mark(batch));
    }
    for (field, limit) in batch.into_iter().flat_map(limits) {
        patch["spec"]["strategy"]["rollingUpdate"][field] = match limit {
            Limit::Own => continue,
            Limit::Default => DEFAULT.into(),
            Limit::Lowered(value) => value
                .parse::<u8>()
                .map_or_else(|_| json!(value), Value::from),
        };
    }
    patch
}

#[cfg(test)]
mod tests;
