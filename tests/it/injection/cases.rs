//! Expands the expected results in `tests/injection`, whose README has their format. The tests of
//! the crate `injection` use this file too.

use serde_json::{Value, json};

/// Returns the whole result for a pod. `written` is the second document of its case, and `plain`
/// that of `plain.yaml`.
pub fn expected(pod: &Value, written: &Value, plain: &Value) -> Value {
    if written == "unchanged" {
        return pod.clone();
    }
    if !written.is_array() {
        return written.clone();
    }
    let mut pod = pod.clone();
    let (spec, plain) = (&mut pod["spec"], &plain["spec"]);
    for list in ["containers", "initContainers"] {
        let containers = spec.get_mut(list).and_then(Value::as_array_mut);
        for container in containers.into_iter().flatten() {
            prepend(container, &plain["containers"][0], "volumeMounts");
        }
    }
    prepend(spec, plain, "initContainers");
    prepend(spec, plain, "volumes");
    let context = &mut spec["securityContext"];
    if context["fsGroup"].is_null() {
        prepend(context, &plain["securityContext"], "supplementalGroups");
    }
    let patch: json_patch::Patch = serde_json::from_value(written.clone()).unwrap();
    json_patch::patch(&mut pod, &patch).unwrap();
    pod
}

fn prepend(to: &mut Value, from: &Value, list: &str) {
    let lists = [&from[list], &to[list]].into_iter();
    let items: Vec<_> = lists.filter_map(Value::as_array).flatten().collect();
    to[list] = json!(items);
}
