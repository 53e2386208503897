//! Gives a config a Canary over the pods of an adopted workload. Pure.

use quorate_crds::DistributedConfig;
use serde_json::{Value, json};

use crate::patch::PatchPlan;

/// The workload's selector, if it has one and the config says nothing of rollouts.
fn selector<'a>(config: &DistributedConfig, workload: &'a Value) -> Option<&'a Value> {
    let is_open = config.spec.rollout.is_none() && config.spec.selector.is_none();
    workload.pointer("/spec/selector").filter(|_| is_open)
}

/// Plans to add the Canary.
pub fn add(config: &DistributedConfig, workload: &Value) -> PatchPlan {
    selector(config, workload).map_or(PatchPlan::NoOp, |selector| {
        PatchPlan::Merge(json!({"spec": {"selector": selector, "rollout": {"strategy": "Canary"}}}))
    })
}

/// Says what `--canary` does here, or would do.
pub fn note(config: &DistributedConfig, workload: &Value, is_wanted: bool) -> Option<String> {
    match (selector(config, workload), is_wanted) {
        (Some(selector), true) => Some(format!(
            "--apply gives the config rollout: {{strategy: Canary}} and selector: {selector}"
        )),
        (Some(_), false) => Some(
            "each change will reach all pods at once: add --canary to try it on a few pods first"
                .into(),
        ),
        (None, true) => Some(
            "warning: --canary changes nothing, because the config has a rollout or a selector already, or the workload has no selector"
                .into(),
        ),
        (None, false) => None,
    }
}
