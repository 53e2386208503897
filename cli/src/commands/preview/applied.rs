//! The objects as they would be after `kubectl apply`, which keeps what another command has added.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::api::{Api, ApiResource, DynamicObject};
use quorate_crds::DistributedConfig;
use quorate_injection::request::list;
use quorate_resolve::{LAST_APPLIED, SourceKind, SourceRef, Sources, files_from::Labelled};
use serde_json::{Map, Value, json};

use crate::{
    cluster::{Cluster, call},
    exit::Result,
    manifest::objects::{Manifests, Object},
    values::listing::unless_forbidden,
};

/// The beginnings of the names of the field managers that deploy manifests.
const DEPLOY_TOOLS: [&str; 3] = ["helm", "argocd", "kustomize-controller"];

/// The fields of a config's spec whose removal changes a file.
const FIELDS_OF_FILES: [&str; 5] = ["layers", "files", "filesFrom", "profiles", "outputs"];

/// The objects of the manifests.
pub struct Applied {
    pub sources: Sources,
    /// The labels that each ConfigMap has in the cluster now.
    pub live_labels: Vec<(SourceRef, quorate_resolve::files_from::Labels)>,
    /// The objects that the user may not read, so that their other keys are not known.
    pub unread: Vec<SourceRef>,
    /// The keys or fields of each object that its manifest lacks, and that the deploy may remove.
    pub doubtful: BTreeMap<SourceRef, Vec<String>>,
}

pub async fn read(cluster: &Cluster, manifests: &Manifests) -> Result<Applied> {
    let mut applied = Applied {
        sources: manifests.sources().0,
        live_labels: Vec::new(),
        unread: Vec::new(),
        doubtful: BTreeMap::new(),
    };
    for object in &manifests.objects {
        let reference = &object.reference;
        let resource = match reference.kind {
            SourceKind::ConfigMap => ApiResource::erase::<ConfigMap>(&()),
            SourceKind::Secret => ApiResource::erase::<Secret>(&()),
            SourceKind::DistributedConfig => ApiResource::erase::<DistributedConfig>(&()),
        };
        let api: Api<DynamicObject> =
            Api::namespaced_with(cluster.client.clone(), &reference.namespace, &resource);
        let live = call(&format!("get {reference}"), api.get_opt(&reference.name)).await;
        match unless_forbidden(live)? {
            Some(Some(live)) => applied.update(object, &json!(live)),
            Some(None) => {}
            None => applied.unread.push(reference.clone()),
        }
    }
    Ok(applied)
}

impl Applied {
    /// Replaces the object of a manifest by the result of applying it. If that cannot be decoded,
    /// the manifest stands for it.
    fn update(&mut self, object: &Object, live: &Value) {
        let reference = object.reference.clone();
        let manifest = object.node.value();
        let result = apply(&manifest, live);
        let kept = kept_keys(&manifest, &result);
        if !kept.is_empty() && !records_its_last_deploy(live) {
            self.doubtful.insert(reference.clone(), kept);
        }
        if reference.kind == SourceKind::DistributedConfig {
            if let Ok(config) = serde_json::from_value(result) {
                self.sources
                    .configs
                    .insert(reference, Some(Arc::new(config)));
            }
            return;
        }
        let labels = |of: &Value| {
            serde_json::from_value(of["metadata"]["labels"].clone()).unwrap_or_default()
        };
        let new_labels = labels(&result);
        let Ok(keys) = object.keys_in(result).map(Arc::new) else {
            return;
        };
        if reference.kind == SourceKind::ConfigMap {
            self.live_labels.push((reference.clone(), labels(live)));
            let labelled = Labelled {
                labels: new_labels,
                keys: Ok(Arc::clone(&keys)),
            };
            self.sources.labelled.insert(reference.clone(), labelled);
        }
        self.sources.keys.insert(reference, Some(keys));
    }
}

/// Applies a manifest to an object. A field that the manifest lacks is removed only if an earlier
/// manifest has set it.
fn apply(manifest: &Value, live: &Value) -> Value {
    let last_applied = live["metadata"]["annotations"][LAST_APPLIED].as_str();
    let earlier = last_applied.and_then(|text| serde_json::from_str(text).ok());
    // The annotation stays when another tool takes the object over, so both records count.
    let by_annotation = merge(manifest, &earlier.unwrap_or_default(), live);
    let mut result = merge(manifest, &deployed_fields(manifest, live), &by_annotation);
    // Only server-side apply stores `KEY:` as an empty value. Any other tool removes the key.
    let mut entries = live["metadata"]["managedFields"]
        .as_array()
        .into_iter()
        .flatten();
    if last_applied.is_none() && entries.any(|entry| entry["operation"] == "Apply") {
        let keys = manifest["data"].as_object().into_iter().flatten();
        for (key, _) in keys.filter(|(_, value)| value.is_null()) {
            result["data"][key] = "".into();
        }
    }
    // A manifest need not have its namespace, and its status is ignored.
    for field in ["namespace", "uid"] {
        result["metadata"][field] = live["metadata"][field].clone();
    }
    if let Some(status) = live.get("status") {
        result["status"] = status.clone();
    }
    result
}

/// The keys, and the fields that make files, which the result has although the manifest lacks them.
fn kept_keys(manifest: &Value, result: &Value) -> Vec<String> {
    let keys = |part: &str| result[part].as_object().into_iter().flat_map(Map::keys);
    let makes_files = |key: &&String| FIELDS_OF_FILES.contains(&key.as_str());
    let all = keys("data")
        .chain(keys("binaryData"))
        .chain(keys("spec").filter(makes_files));
    let is_lacking = |key: &&String| {
        let mut parts = ["data", "binaryData", "stringData", "spec"].into_iter();
        parts.all(|part| manifest[part].get(key).is_none())
    };
    all.filter(is_lacking).cloned().collect()
}

/// Whether the object tells which keys its next deploy removes. Helm's client-side apply keeps its
/// last manifest elsewhere, and Flux and `kubectl replace` also remove what others have added.
fn records_its_last_deploy(live: &Value) -> bool {
    let (metadata, entries) = (&live["metadata"], list(&live["metadata"]["managedFields"]));
    let has = |tool: &str, operation: &str| {
        let is_of_tool = |entry: &&Value| {
            entry["manager"]
                .as_str()
                .is_some_and(|of| of.starts_with(tool))
        };
        entries
            .iter()
            .filter(is_of_tool)
            .any(|entry| entry["operation"] == operation)
    };
    let is_of_helm = metadata["annotations"][quorate_crds::names::HELM_RELEASE].is_string()
        || has("helm", "Update");
    if is_of_helm {
        return has("helm", "Apply") && !has("helm", "Update");
    }
    let is_applied = metadata["annotations"][LAST_APPLIED].is_string() || has("", "Apply");
    let removes_all = has("kustomize-controller", "Apply") || has("kubectl-replace", "Update");
    (is_applied || has("kubectl-create", "Update")) && !removes_all
}

fn merge(manifest: &Value, earlier: &Value, live: &Value) -> Value {
    let is_atomic = *earlier == Value::Bool(true);
    let (Value::Object(new), Value::Object(old), false) = (manifest, live, is_atomic) else {
        return manifest.clone();
    };
    let mut result = old.clone();
    result.retain(|key, _| new.contains_key(key) || earlier.get(key).is_none());
    for (key, value) in new {
        if value.is_null() {
            result.remove(key);
        } else {
            result.insert(key.clone(), merge(value, &earlier[key], &live[key]));
        }
    }
    Value::Object(result)
}

/// The fields that server-side apply or a deploy tool has set, which that tool would remove again.
/// Each leaf is `true`.
fn deployed_fields(manifest: &Value, live: &Value) -> Value {
    let mut all = json!({});
    let entries = live["metadata"]["managedFields"]
        .as_array()
        .into_iter()
        .flatten();
    for entry in entries.filter(|entry| entry["subresource"].is_null()) {
        let manager = entry["manager"].as_str().unwrap_or_default();
        let fields = &entry["fieldsV1"];
        // Whoever applies only other keys is not the tool that deploys this manifest.
        let sets_the_same = ["data", "binaryData", "spec"].iter().any(|part| {
            let mut keys = manifest[part].as_object().into_iter().flat_map(Map::keys);
            keys.any(|key| fields[format!("f:{part}")][format!("f:{key}")].is_object())
        });
        let is_applier = entry["operation"] == "Apply" && (manager == "kubectl" || sets_the_same);
        if is_applier || DEPLOY_TOOLS.iter().any(|tool| manager.starts_with(tool)) {
            add_fields(fields, &mut all);
        }
    }
    all
}

fn add_fields(fields: &Value, all: &mut Value) {
    let members = fields.as_object().into_iter().flatten();
    for (name, inner) in members.filter_map(|(name, of)| Some((name.strip_prefix("f:")?, of))) {
        if !all.is_object() {
            *all = json!({});
        }
        let known = &mut all[name];
        if known.is_null() {
            *known = if inner.get(".").is_some() {
                json!({})
            } else {
                true.into()
            };
        }
        add_fields(inner, known);
    }
}
