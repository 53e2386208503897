//! Gives a config a Canary over the pods of an adopted workload. Pure.

use quorate_crds::{
    DistributedConfig,
    names::{PROTECT, PROTECT_RELEASES},
};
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
        (None, true) => Some(
            "warning: --canary changes nothing, because the config has a rollout or a selector already, or the workload has no selector"
                .into(),
        ),
        (_, false) => None,
    }
}

/// Suggests the annotation that stops a bad release, if a Deployment that gets a Canary lacks it.
pub fn release_advice(workload: &Value, is_wanted: bool) -> Option<String> {
    let is_deployment = workload.pointer("/spec/strategy/type") == Some(&json!("RollingUpdate"));
    let is_guarded = workload["metadata"]["annotations"][PROTECT] == PROTECT_RELEASES;
    (is_wanted && is_deployment && !is_guarded).then(|| {
        format!(
            "a change that comes with a new image reaches pods as fast as the rolling update does: \
             annotate the Deployment with `{PROTECT}: {PROTECT_RELEASES}` to stop a bad release at \
             its first pod"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployment_learns_how_to_stop_a_bad_release() {
        let mut workload = json!({"spec": {"strategy": {"type": "RollingUpdate"}}});
        let advice = release_advice(&workload, true).unwrap();
        assert!(
            advice.contains("`quorate.io/protect: releases`"),
            "{advice}"
        );
        assert_eq!(release_advice(&workload, false), None);
        workload["metadata"] = json!({"annotations": {"quorate.io/protect": "releases"}});
        assert_eq!(release_advice(&workload, true), None);
        let members = json!({"spec": {"updateStrategy": {"type": "RollingUpdate"}}});
        assert_eq!(release_advice(&members, true), None);
    }
}
