//! Writes the annotations of a counter or queue: its uid, and those that keep a used one from being
//! deleted by a deploy tool.

use std::{collections::BTreeMap, time::Duration};

use kube::{
    Resource, ResourceExt,
    api::{ObjectMeta, Patch, PatchParams},
};
use quorate_crds::names::{IN_USE, RECORDED_UID};
use serde_json::json;

use super::{Numbered, is_unrecorded, trace::Trace};
use crate::{KubeNamespace, RegisterError, register::kube_register::timed_call};

/// Returns the annotations of a used object that this one lacks. A value of its owner's stays.
fn missing(metadata: &ObjectMeta) -> impl Iterator<Item = (&'static str, &'static str)> {
    let annotations = metadata.annotations.as_ref();
    let is_set = move |key: &str| annotations.is_some_and(|all| all.contains_key(key));
    IN_USE.into_iter().filter(move |(key, _)| !is_set(key))
}

/// Returns whether [`complete`] may have something to do for this object.
pub(super) fn are_incomplete(metadata: &ObjectMeta) -> bool {
    is_unrecorded(metadata) || missing(metadata).next().is_some()
}

/// Gives an object the annotations that are due. A successor of a used counter gets that counter's
/// uid, and so waits like a restored one.
pub(super) async fn complete<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    limit: Duration,
) -> Result<(), RegisterError> {
    let api = namespace.api::<S::Object>();
    let Some(object) = timed_call(limit, "get", api.get_opt(name)).await? else {
        return Ok(());
    };
    let (uid, metadata) = (object.uid().unwrap_or_default(), object.meta());
    // An object has no state if it waits for a number, or counts in a ClusterQuorum.
    let state = S::from_object(&object).ok();
    let trace = Trace::of(namespace, name, limit);
    let mut annotations: BTreeMap<&str, &str> = BTreeMap::new();
    if is_unrecorded(metadata) {
        if S::LEAVES_TRACE
            && state.is_some()
            && let Some(predecessor) = trace.predecessor(&uid).await?
        {
            // The version keeps this from undoing a `resume` that has run since the read.
            let version = &metadata.resource_version;
            let changes =
                json!({"resourceVersion": version, "annotations": {RECORDED_UID: predecessor}});
            return patch::<S>(namespace, name, limit, changes).await;
        }
        annotations.insert(RECORDED_UID, uid.as_str());
    }
    if state.is_some_and(|state| state.is_used()) {
        if S::LEAVES_TRACE {
            trace.leave(&uid).await?;
        }
        for (key, value) in missing(metadata) {
            annotations.insert(key, value);
        }
    }
    if annotations.is_empty() {
        return Ok(());
    }
    let changes = json!({"uid": uid, "annotations": annotations});
    patch::<S>(namespace, name, limit, changes).await
}

/// Records the uid of the object that has it.
pub(super) async fn record<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    limit: Duration,
    uid: &str,
) -> Result<(), RegisterError> {
    let changes = json!({"uid": uid, "annotations": {RECORDED_UID: uid}});
    patch::<S>(namespace, name, limit, changes).await
}

/// A PUT would lose against the writes of a busy counter, and rewrite the spec. The API server
/// rejects a patch that names another uid or version.
async fn patch<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    limit: Duration,
    metadata: serde_json::Value,
) -> Result<(), RegisterError> {
    let (api, params) = (namespace.api::<S::Object>(), PatchParams::default());
    let patch = Patch::Merge(json!({"metadata": metadata}));
    timed_call(limit, "patch", api.patch(name, &params, &patch))
        .await
        .map(drop)
}
