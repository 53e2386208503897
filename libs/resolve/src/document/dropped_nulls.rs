//! Finds the nulls that `kubectl apply` has dropped from an inline layer.
//!
//! The stored layer lacks them, so the values that they should delete would be published. Only the
//! annotation with the last applied manifest still has them.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, Layer};
use serde_json::Value as Json;

use super::Reader;
use crate::{Problem, Value, compat::Rules, keys, limits::MAX_PROBLEMS, pointer, problem::invalid};

/// The annotation in which `kubectl apply` and Argo CD keep the manifest.
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

/// Returns the config's last applied manifest, if that may have a null.
#[must_use]
pub fn manifest_with_nulls(config: &DistributedConfig) -> Option<&String> {
    let manifest = config.annotations().get(LAST_APPLIED)?;
    manifest.contains(":null").then_some(manifest)
}

impl Reader<'_> {
    /// Refuses the layer if it lacks a null that should delete an earlier value.
    pub(super) fn check_dropped_nulls(&self) -> Result<(), Problem> {
        let Some(earlier) = self.earlier.filter(|_| self.sources.rules >= Rules::V0_6) else {
            return Ok(());
        };
        let deletes = |path: &&Vec<String>| {
            let split: Vec<_> = path.iter().flat_map(|key| keys::tokens(key)).collect();
            earlier.at(path).or_else(|| earlier.at(&split)).is_some()
        };
        let dropped = dropped(self.config, self.layer).unwrap_or_default();
        let deleting = dropped.iter().filter(deletes).take(MAX_PROBLEMS);
        let pointers: Vec<_> = deleting.map(|path| self.pointer(path)).collect();
        let Some((first, others)) = pointers.split_first() else {
            return Ok(());
        };
        let mut reason =
            "`kubectl apply` has dropped the null of this inline layer, so the earlier \
                          value would stay; write the null in a YAML document of a ConfigMap, and \
                          read that by configMapRef"
                .to_owned();
        if !others.is_empty() {
            reason += &format!("; the same is true for {}", others.join(", "));
        }
        Err(invalid(reason).pointer(first))
    }
}

/// Returns the paths of the nulls that the manifest has and the layer lacks. The annotation may be
/// left over from an older manifest, so it counts only if nothing else differs.
fn dropped(config: &DistributedConfig, layer: &Layer) -> Option<Vec<Vec<String>>> {
    let manifest: Json = serde_json::from_str(manifest_with_nulls(config)?).ok()?;
    let mut layers = manifest.pointer("/spec/layers")?.as_array()?.iter();
    let applied = layers.find(|applied| applied["name"] == layer.name.as_str())?;
    let (written, stored) = (&applied["inline"], Json::Object(layer.inline.clone()?));
    let without_nulls = |json: &Json| {
        let mut value = Value::from(json.clone());
        value.remove_null_members();
        value
    };
    if without_nulls(written) != without_nulls(&stored) {
        return None;
    }
    let mut found = Vec::new();
    nulls(written, &mut Vec::new(), &mut found);
    found.retain(|path| stored.pointer(&pointer::of(path)).is_none());
    Some(found)
}

/// Collects the paths of the nulls outside of lists.
fn nulls(part: &Json, path: &mut Vec<String>, found: &mut Vec<Vec<String>>) {
    if part.is_null() {
        found.push(path.clone());
    }
    for (key, member) in part.as_object().into_iter().flatten() {
        path.push(key.clone());
        nulls(member, path, found);
        path.pop();
    }
}
