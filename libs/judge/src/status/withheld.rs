//! The status of a config whose spec the operator does not hold. It is computed as JSON, so that
//! what this version cannot read stays as it is.

use jiff::Timestamp;
use quorate_crds::{Phase, WorkloadState};
use serde_json::{Map, Value, json};

use super::whole_seconds;
use crate::{
    Reason,
    observed::{Withheld, WithheldReason},
};

/// The status to write, or `None` if it is unchanged. `limit` is the memory in bytes that the
/// config or its namespace would exceed.
#[must_use]
pub fn withheld(
    old: Map<String, Value>,
    withheld: &Withheld,
    limit: usize,
    now: Timestamp,
) -> Option<Value> {
    let problem = match &withheld.reason {
        WithheldReason::Unsupported(unknown) => {
            format!("this operator does not know {unknown}: upgrade the operator, or remove it")
        }
        WithheldReason::OverBudget(_) => format!(
            "the configs of this namespace would take more than {} MiB of the operator's memory: \
             delete or shrink some, or raise its --namespace-budget-mib",
            limit >> 20
        ),
        WithheldReason::TooLarge => format!(
            "this config would take more than {} MiB of the operator's memory: move values from \
             inline layers to ConfigMaps",
            limit >> 20
        ),
        WithheldReason::Unreadable => "this config has a value that the operator cannot read: \
             check it with kubectl quorate lint, and the times in its metadata.managedFields"
            .to_owned(),
    };
    let (old, generation) = (Value::Object(old), withheld.identity.generation);
    let mut conditions = old["conditions"].as_array().cloned().unwrap_or_default();
    // A newer operator may have published this generation, or may still do so.
    let is_unknown = matches!(withheld.reason, WithheldReason::Unsupported(_));
    for (type_, value) in [
        ("Ready", if is_unknown { "Unknown" } else { "False" }),
        ("Reconciling", "False"),
        ("Stalled", "True"),
    ] {
        let mut new = json!({
            "type": type_, "status": value, "reason": Reason::from(&withheld.reason).as_str(),
            "message": format!("{problem}; what is published stays"),
            "observedGeneration": generation, "lastTransitionTime": whole_seconds(now).to_string(),
        });
        let Some(known) = conditions.iter_mut().find(|known| known["type"] == type_) else {
            conditions.push(new);
            continue;
        };
        if known["status"] == value {
            new["lastTransitionTime"] = known["lastTransitionTime"].take();
        }
        *known = new;
    }
    let mut status = old.clone();
    status["conditions"] = conditions.into();
    if !is_unknown {
        status["observedGeneration"] = generation.into();
    }
    status["phase"] = json!(Phase::Failed);
    // The plugin then shows the conditions in place of the rest of the account.
    if let Some(account) = status.get_mut("account").filter(|of| of.is_object()) {
        account["state"] = json!(WorkloadState::Unknown);
        account["summary"] = "state unknown".into();
    }
    (status != old).then_some(status)
}
