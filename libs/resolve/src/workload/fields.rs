//! Names what differs between two pod templates, as their owner would: an image, a variable, a
//! limit.
//!
//! Guarantees that a name has no value of a variable, an argument or an annotation, since those may
//! be passwords.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{WorkloadChange, names::STAMP};
use serde::Serialize;
use serde_json::Value;

use super::references;

/// The annotation that `kubectl rollout restart` sets.
const RESTARTED_AT: &str = "kubectl.kubernetes.io/restartedAt";

/// The most characters of a name.
const MAX_NAME: usize = 120;

/// One difference between two pod templates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct FieldChange {
    /// What differs, such as `image web:1.8` or `variable MODE`.
    pub name: String,
    /// The same without the new value, where `name` has it.
    pub field: String,
    /// The old and the new value, unless either has a structure of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<[String; 2]>,
    /// Whether it is a label or an annotation.
    #[serde(skip)]
    pub is_metadata: bool,
}

/// Compares two pod templates. Images come first, and labels and annotations last.
#[must_use]
pub fn field_changes(old: &Value, new: &Value) -> Vec<FieldChange> {
    let [old, new] = [old, new].map(without_source_names);
    let mut changes = Changes::default();
    let specs = [&old["spec"], &new["spec"]];
    let containers = ["containers", "initContainers"];
    let count = |list: &&str| specs[1][*list].as_array().map_or(0, Vec::len);
    let has_several = containers.iter().map(count).sum::<usize>() > 1;
    for list in containers {
        for (name, pair) in differing_items(specs.map(|spec| &spec[list])) {
            changes.add_container(name, pair, has_several);
        }
    }
    for (key, pair) in differing_members(specs) {
        match key {
            "containers" | "initContainers" | "serviceAccount" => {}
            "volumes" => {
                for (name, volumes) in differing_items(pair) {
                    changes.add(format!("volume {name}"), volumes);
                }
            }
            _ => changes.add(key.to_owned(), pair),
        }
    }
    let of_spec = changes.0.len();
    for (map, noun) in [("annotations", "annotation"), ("labels", "label")] {
        for (key, pair) in differing_members([&old, &new].map(|pods| &pods["metadata"][map])) {
            match key {
                STAMP | "pod-template-hash" => {}
                RESTARTED_AT => changes.add_unvalued(WorkloadChange::RESTART.to_owned()),
                _ => changes.add(format!("{noun} {key}"), pair),
            }
        }
    }
    for change in changes.0.iter_mut().skip(of_spec) {
        change.is_metadata = true;
    }
    changes.0
}

/// The changes that say most. A chart changes labels and checksums with each release, and the time
/// of a restart differs from that of any earlier template.
#[must_use]
pub fn main_changes(mut all: Vec<FieldChange>) -> Vec<FieldChange> {
    let rank = |change: &FieldChange| (change.is_metadata, change.name == WorkloadChange::RESTART);
    let best = all.iter().map(rank).min();
    all.retain(|change| Some(rank(change)) == best);
    all
}

#[derive(Default)]
struct Changes(Vec<FieldChange>);

impl Changes {
    fn add_container(&mut self, name: &str, pair: [&Value; 2], has_several: bool) {
        if pair.iter().any(|container| container.is_null()) {
            return self.add_unvalued(format!("container {name}"));
        }
        let place = if has_several {
            format!(" in {name}")
        } else {
            String::new()
        };
        let mut members = differing_members(pair);
        members.sort_by_key(|(key, _)| *key != "image");
        for (key, pair) in members {
            match key {
                "image" => self.add_image(pair),
                "env" => {
                    for (variable, pair) in differing_items(pair) {
                        let values =
                            pair.map(|item| item.get("valueFrom").unwrap_or(&item["value"]));
                        self.add(format!("variable {variable}{place}"), values);
                    }
                }
                "resources" => {
                    for (list, noun) in [("limits", "limit"), ("requests", "request")] {
                        for (resource, pair) in differing_members(pair.map(|all| &all[list])) {
                            self.add(format!("{resource} {noun}{place}"), pair);
                        }
                    }
                }
                _ => self.add(format!("{}{place}", word_for(key)), pair),
            }
        }
    }

    /// The name has the image without its registry, and a digest only where there is no tag.
    fn add_image(&mut self, pair: [&Value; 2]) {
        let image = pair[1].as_str().unwrap_or_default();
        let image = image.rsplit('/').next().unwrap_or_default();
        let short = match image.split_once('@') {
            Some((tagged, _)) if tagged.contains(':') => tagged.to_owned(),
            Some((name, digest)) => format!("{name}@{digest:.19}"),
            None => image.to_owned(),
        };
        self.0.push(FieldChange {
            name: format!("image {short:.MAX_NAME$}"),
            field: "image".to_owned(),
            values: values(pair),
            is_metadata: false,
        });
    }

    fn add(&mut self, name: String, pair: [&Value; 2]) {
        self.add_unvalued(name);
        if let Some(added) = self.0.last_mut() {
            added.values = values(pair);
        }
    }

    fn add_unvalued(&mut self, mut name: String) {
        name.truncate(name.floor_char_boundary(MAX_NAME));
        self.0.push(FieldChange {
            field: name.clone(),
            name,
            values: None,
            is_metadata: false,
        });
    }
}

fn word_for(key: &str) -> &str {
    match key {
        "args" => "arguments",
        "livenessProbe" => "liveness probe",
        "readinessProbe" => "readiness probe",
        "startupProbe" => "startup probe",
        "volumeMounts" => "volume mounts",
        other => other,
    }
}

fn values([old, new]: [&Value; 2]) -> Option<[String; 2]> {
    let text = |value: &Value| match value {
        Value::Null => Some("(none)".to_owned()),
        Value::String(text) => Some(text.clone()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Array(words) => {
            let words: Option<Vec<_>> = words.iter().map(Value::as_str).collect();
            Some(words?.join(" "))
        }
        Value::Object(_) => None,
    };
    Some([text(old)?, text(new)?])
}

/// The members in which two objects differ. A missing one is null.
fn differing_members(pair: [&Value; 2]) -> Vec<(&str, [&Value; 2])> {
    let objects = pair.into_iter().filter_map(Value::as_object);
    let keys: BTreeSet<_> = objects.flat_map(|object| object.keys()).collect();
    let members = keys
        .into_iter()
        .map(|key| (&**key, pair.map(|side| &side[key])));
    members.filter(|(_, [old, new])| old != new).collect()
}

/// The same for two lists of objects with names.
fn differing_items(pair: [&Value; 2]) -> Vec<(&str, [&Value; 2])> {
    let [old, new] = pair.map(|list| {
        let items = list.as_array().into_iter().flatten();
        let named = items.map(|item| (item["name"].as_str().unwrap_or_default(), item));
        named.collect::<BTreeMap<_, _>>()
    });
    let names: BTreeSet<_> = old.keys().chain(new.keys()).copied().collect();
    let items = names.into_iter().map(|name| {
        let sides = [&old, &new].map(|side| side.get(name).copied().unwrap_or(&Value::Null));
        (name, sides)
    });
    items.filter(|(_, [old, new])| old != new).collect()
}

/// A generator renames a source with each change of its content, which is no change of a field.
fn without_source_names(pods: &Value) -> Value {
    let mut nameless = pods.clone();
    for reference in references(pods) {
        if let Some(name) = nameless.pointer_mut(&reference.pointer) {
            *name = Value::Null;
        }
    }
    nameless
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn web() -> Value {
        json!({"metadata": {"labels": {"app": "web"}, "annotations": {}}, "spec": {
            "containers": [{"name": "app", "image": "example.com/shop/web:1.7", "args": ["--token=old"],
                "env": [{"name": "MODE", "value": "ok"}], "envFrom": [{"configMapRef": {"name": "web-a1"}}],
                "resources": {"limits": {"memory": "1Gi"}}}],
        }})
    }

    fn changed(pointer: &str, value: Value) -> Vec<FieldChange> {
        let (mut new, (parent, key)) = (web(), pointer.rsplit_once('/').unwrap());
        new.pointer_mut(parent).unwrap()[key.replace("~1", "/")] = value;
        field_changes(&web(), &new)
    }

    #[test]
    fn fields_have_their_owners_names() {
        let digest = format!("sha256:{}", "ab".repeat(32));
        #[rustfmt::skip]
        let cases = [
            ("/spec/containers/0/image", json!("example.com/shop/web:1.8"), "image web:1.8"),
            ("/spec/containers/0/image", json!(format!("web:1.8@{digest}")), "image web:1.8"),
            ("/spec/containers/0/image", json!(format!("web@{digest}")), "image web@sha256:abababababab"),
            ("/spec/containers/0/env/0/value", json!("hunter2"), "variable MODE"),
            ("/spec/containers/0/env", json!([{"name": "NEW", "value": "hunter2"}]), "variable MODE, variable NEW"),
            ("/spec/containers/0/args", json!(["--token=hunter2"]), "arguments"),
            ("/spec/containers/0/resources/limits/memory", json!("64Mi"), "memory limit"),
            ("/spec/containers/0/readinessProbe", json!({"tcpSocket": {"port": 80}}), "readiness probe"),
            ("/spec/initContainers", json!([{"name": "migrate"}]), "container migrate"),
            ("/spec/volumes", json!([{"name": "data", "emptyDir": {}}]), "volume data"),
            ("/spec/nodeSelector", json!({"disk": "ssd"}), "nodeSelector"),
            ("/metadata/annotations/checksum~1config", json!("hunter2"), "annotation checksum/config"),
            ("/metadata/annotations/kubectl.kubernetes.io~1restartedAt", json!("now"), "restart"),
            ("/metadata/annotations/quorate.io~1stamp", json!("2"), ""),
            ("/metadata/labels/pod-template-hash", json!("5d6b"), ""),
            ("/spec/containers/0/envFrom/0/configMapRef/name", json!("web-b2"), ""),
        ];
        for (pointer, value, expected) in cases {
            let names: Vec<_> = (changed(pointer, value).into_iter())
                .map(|change| change.name)
                .collect();
            assert_eq!(names.join(", "), expected, "{pointer}");
        }
    }

    #[test]
    fn values_stand_beside_the_name() {
        let values = |pointer, value| changed(pointer, value).remove(0).values;
        assert_eq!(
            values("/spec/containers/0/env/0/value", json!("leak")),
            Some(["ok".into(), "leak".into()])
        );
        assert_eq!(
            values("/spec/containers/0/env", json!([])),
            Some(["ok".into(), "(none)".into()])
        );
        assert_eq!(values("/spec/nodeSelector", json!({"a": "b"})), None);
    }

    #[test]
    fn the_spec_outweighs_metadata_and_that_a_restart() {
        let mut new = web();
        let mut main = |pointer: &str, value: Value| {
            *new.pointer_mut(pointer).unwrap() = value;
            let all = main_changes(field_changes(&web(), &new)).into_iter();
            all.map(|change| change.name).collect::<Vec<_>>()
        };
        assert_eq!(
            main("/metadata/annotations", json!({RESTARTED_AT: "now"})),
            ["restart"]
        );
        assert_eq!(main("/metadata/labels/app", json!("shop")), ["label app"]);
        assert_eq!(
            main("/spec/containers/0/image", json!("web:2")),
            ["image web:2"]
        );
    }

    #[test]
    fn a_container_is_named_if_there_are_several() {
        let mut old = web();
        old["spec"]["initContainers"] = json!([{"name": "migrate", "command": ["up"]}]);
        let mut new = old.clone();
        new["spec"]["initContainers"][0]["command"] = json!(["down"]);
        assert_eq!(field_changes(&old, &new)[0].name, "command in migrate");
    }
}
