//! Whether a pod asks for a sidecar. In CEL: `quorate.injection.asksByAnnotation`.

use serde_json::{Value, json};

use crate::request::{LABEL, SIDECAR, list};

/// The annotations that ask for a sidecar.
pub(crate) const ANNOTATIONS: [&str; 2] = ["quorate.io/config", "quorate.io/api"];

/// Whether the pod asks for a sidecar. A label with any value but `true` declines it.
#[must_use]
pub fn is_requested(pod: &Value) -> bool {
    pod["metadata"]["labels"][LABEL] == "true" || asking_annotation(pod).is_some()
}

/// Returns the annotation by which a pod without the label asks for a sidecar.
#[must_use]
pub fn asking_annotation(pod: &Value) -> Option<&'static str> {
    let metadata = &pod["metadata"];
    if !metadata["labels"][LABEL].is_null() || has_own_sidecar(pod) {
        return None;
    }
    let is_set = |name: &&str| !metadata["annotations"][*name].is_null();
    ANNOTATIONS.into_iter().find(is_set)
}

/// A sidecar that was written by hand may have any name, and need not be an init container. With a
/// second one, two programs would write the same files.
fn has_own_sidecar(pod: &Value) -> bool {
    let lists = ["initContainers", "containers"].map(|key| list(&pod["spec"][key]));
    lists.into_iter().flatten().any(|container| {
        let image = container["image"].as_str().unwrap_or_default();
        let file = image.rsplit('/').next().unwrap_or_default();
        container["name"] == SIDECAR || file.split([':', '@']).next() == Some(SIDECAR)
    })
}

/// Returns the operation that adds the label to a pod without it. The operator, the validation and
/// Prometheus find injected pods by that label.
pub(crate) fn label_patch(pod: &Value) -> Option<Value> {
    let labels = &pod["metadata"]["labels"];
    labels[LABEL].is_null().then(|| {
        let mut labels = labels.as_object().cloned().unwrap_or_default();
        labels.insert(LABEL.to_owned(), "true".into());
        json!({"op": "add", "path": "/metadata/labels", "value": labels})
    })
}
