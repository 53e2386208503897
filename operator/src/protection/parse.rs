//! Reads a protected workload and the versions of its pod template. Pure.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_client::Raw;
use quorate_crds::{WorkloadRef, head::hex, names};
use quorate_judge::observed::{
    LastWrite, ObservedWorkload, TemplateId, TemplateKind, TemplateVersion, Tool,
};
use quorate_protection::{
    Settings,
    pacing::{self, MANAGER},
    restart::{FirstBatch, RestartCost, keeps_data, shares_a_volume},
};
use quorate_resolve::workload::{field_changes, main_changes, references, uses_within};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::verdict;
use crate::{observe::deploy_tools, workloads::template};

/// The most differences that are named of a version.
const MAX_DIFFERENCES: usize = 8;

/// Reads a workload, without its versions.
pub fn workload(reference: &WorkloadRef, json: &str, now: Timestamp) -> Option<ObservedWorkload> {
    let pruned = Raw::<()>::new(json).ok()?;
    // Its field sets may be nested more deeply than the parser reads.
    let object: Value = serde_json::from_str(json)
        .or_else(|_| serde_json::from_str(pruned.json()))
        .ok()?;
    let pods = pod_template(&object);
    let state = template::parse(TemplateKind::Workload(reference.kind), pruned.json())?;
    let update_revision = object["status"]["updateRevision"].as_str();
    Some(ObservedWorkload {
        reference: reference.clone(),
        refused_since: state.lacks_pods.then_some(now),
        update_revision: update_revision.map(str::to_owned),
        state,
        generation: object["metadata"]["generation"]
            .as_i64()
            .unwrap_or_default(),
        template: identify(pods),
        template_seen_at: now,
        template_write: template_write(&object),
        uses: uses_within(pods, &object),
        shares_a_volume: shares_a_volume(pods),
        keeps_data: keeps_data(&object),
        max_unavailable: FirstBatch::of(reference.kind, &object).ended,
        restart_cost: RestartCost::of(reference.kind, &object),
        batch: pacing::batch([&object, &object]),
        managed_entry: pacing::managed_entry(&object),
        current_revision: object["status"]["currentRevision"]
            .as_str()
            .map(str::to_owned),
        wait: pacing::wait(reference.kind, &object),
        versions: Vec::new(),
        settings: Settings::of(&object),
        deployer: deploy_tools::deployer(&object["metadata"]),
        shown: verdict::shown(&object),
    })
}

fn template_write(workload: &Value) -> Option<LastWrite> {
    let entries = workload["metadata"]["managedFields"].as_array()?.iter();
    let writes = entries.filter_map(|entry| {
        entry["fieldsV1"]["f:spec"].get("f:template")?;
        let manager = entry["manager"]
            .as_str()
            .filter(|manager| *manager != MANAGER)?;
        Some(LastWrite {
            at: entry["time"].as_str()?.parse().ok()?,
            tool: Tool::of(manager),
            change_cause: None,
        })
    });
    let mut write = writes.max_by_key(|write| write.at)?;
    let metadata = serde::Deserialize::deserialize(&workload["metadata"]).unwrap_or_default();
    write.change_cause = quorate_judge::observed::change_cause(&metadata, write.at);
    Some(write)
}

/// Names what a workload's template has changed of that of a version.
pub fn differences(version: &Value, workload: &Value) -> Vec<String> {
    let changes = main_changes(field_changes(pod_template(version), pod_template(workload)));
    let names = changes.into_iter().map(|change| change.name);
    names.take(MAX_DIFFERENCES).collect()
}

/// Reads a ReplicaSet or ControllerRevision, without its content.
pub fn version(object: &Value) -> TemplateVersion {
    let text = |field: &str| {
        object["metadata"][field]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let annotated = object["metadata"]["annotations"]["deployment.kubernetes.io/revision"].as_str();
    let number = (object["revision"].as_i64()).or_else(|| annotated?.parse().ok());
    let has_none = |field: &str| object[field]["replicas"].as_i64() <= Some(0);
    TemplateVersion {
        number: number.unwrap_or_default(),
        is_scaled_down: object.get("data").is_none() && has_none("spec") && has_none("status"),
        absent: BTreeSet::new(),
        differences: Vec::new(),
        name: text("name"),
        uid: text("uid"),
        template: identify(pod_template(object)),
        content: None,
    }
}

/// The pod template of a workload or of a version. A ControllerRevision has it below `data`.
pub fn pod_template(object: &Value) -> &Value {
    &object.get("data").unwrap_or(object)["spec"]["template"]
}

/// The reference to the controller of an object; null without one.
pub fn controller(object: &Value) -> &Value {
    let mut owners = object["metadata"]["ownerReferences"]
        .as_array()
        .into_iter()
        .flatten();
    owners
        .find(|owner| owner["controller"] == true)
        .unwrap_or(&Value::Null)
}

/// Gives a workload's template and that of its version the same identity.
pub fn identify(pods: &Value) -> TemplateId {
    let without = |field: &str, key: &str| {
        let mut map = pods["metadata"][field]
            .as_object()
            .cloned()
            .unwrap_or_default();
        map.remove(key);
        map
    };
    let digest = |mut value: Value| {
        value.sort_all_objects();
        format!("{:.16}", hex(&Sha256::digest(value.to_string())))
    };
    let stamp = pods["metadata"]["annotations"][names::STAMP].as_str();
    TemplateId {
        stamp: stamp.map(|stamp| format!("{stamp:.64}")),
        metadata: digest(json!([
            without("labels", "pod-template-hash"),
            without("annotations", names::STAMP)
        ])),
        spec: digest(pods["spec"].clone()),
        code: digest(without_names(pods)["spec"].take()),
    }
}

/// A pod template in which each source is known only by its place.
fn without_names(pods: &Value) -> Value {
    let (mut nameless, mut sources) = (pods.clone(), Vec::new());
    for reference in references(pods) {
        let known = sources
            .iter()
            .position(|source| *source == reference.source);
        let place = known.unwrap_or(sources.len());
        sources.extend(known.is_none().then_some(reference.source));
        if let Some(name) = nameless.pointer_mut(&reference.pointer) {
            *name = place.into();
        }
    }
    nameless
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_template_and_its_versions_have_one_identity() {
        let template = |labels: Value, stamp, image| {
            json!({"metadata": {"labels": labels, "annotations": {names::STAMP: stamp}},
                   "spec": {"containers": [{"image": image}]}})
        };
        let own = identify(&template(json!({"app": "a"}), "1", "x"));
        let hashed = template(json!({"app": "a", "pod-template-hash": "h"}), "1", "x");
        let mut patch = template(json!({"app": "a"}), "1", "x");
        (patch["$patch"], patch["metadata"]["creationTimestamp"]) = (json!("replace"), Value::Null);
        assert_eq!(
            version(&json!({"spec": {"template": hashed}})).template,
            own
        );
        assert_eq!(
            version(&json!({"data": {"spec": {"template": patch}}})).template,
            own
        );

        let differs = |other: Value| {
            let other = identify(&other);
            [
                other.stamp != own.stamp,
                other.metadata != own.metadata,
                other.code != own.code,
            ]
        };
        assert_eq!(
            differs(template(json!({"app": "a"}), "2", "x")),
            [true, false, false]
        );
        assert_eq!(
            differs(template(json!({"app": "b"}), "1", "x")),
            [false, true, false]
        );
        assert_eq!(
            differs(template(json!({"app": "a"}), "1", "y")),
            [false, false, true]
        );
    }

    #[test]
    fn a_generated_name_is_no_new_code() {
        let with = |names: [&str; 2]| {
            let sources = names.map(|name| json!({"configMapRef": {"name": name}}));
            identify(&json!({"spec": {"containers": [{"envFrom": sources}]}}))
        };
        let (first, renamed) = (with(["app-1", "log"]), with(["app-2", "log"]));
        assert!(first.code == renamed.code && !first.is_like(&renamed));
        assert_ne!(first.code, with(["log", "log"]).code);
    }
}
