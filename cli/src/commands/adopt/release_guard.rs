//! Tells a workload that gets a sidecar how to stop a bad release. Pure.

use quorate_crds::names::{PROTECT, PROTECT_RELEASES};
use serde_json::{Value, json};

/// Suggests the annotation that stops a bad release, if a Deployment lacks it.
pub fn advice(workload: &Value) -> Option<String> {
    let is_deployment = workload.pointer("/spec/strategy/type") == Some(&json!("RollingUpdate"));
    let is_guarded = workload["metadata"]["annotations"][PROTECT] == PROTECT_RELEASES;
    (is_deployment && !is_guarded).then(|| {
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
        let text = advice(&workload).unwrap();
        assert!(text.contains("`quorate.io/protect: releases`"), "{text}");
        workload["metadata"] = json!({"annotations": {"quorate.io/protect": "releases"}});
        assert_eq!(advice(&workload), None);
        let members = json!({"spec": {"updateStrategy": {"type": "RollingUpdate"}}});
        assert_eq!(advice(&members), None);
    }
}
