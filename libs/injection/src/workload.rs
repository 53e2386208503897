//! Finds the pod templates of an object by their shape, so that every kind of workload works.

use serde_json::Value;

use super::{
    request::{LABEL, list},
    wish::ANNOTATIONS,
};

/// Fields whose labels ask for no sidecar.
const IGNORED: [&str; 4] = ["status", "selector", "matchLabels", "volumeClaimTemplates"];

/// Places in an object, each as a path of keys and indices.
#[derive(Debug, Default)]
pub struct Places {
    /// The pods and pod templates.
    pub pods: Vec<Vec<String>>,
    /// The labels and annotations that ask for a sidecar where no pod template is. A controller
    /// builds such pods from fields of its own.
    pub unsupported: Vec<Vec<String>>,
}

impl Places {
    /// Searches an object, or a list as `kubectl get -o yaml` writes it.
    #[must_use]
    pub fn of(object: &Value) -> Self {
        let mut places = Self::default();
        places.search_object(object, &[]);
        places
    }

    fn search_object(&mut self, object: &Value, path: &[String]) {
        let kind = object["kind"].as_str().unwrap_or_default();
        if object["apiVersion"] == "v1" && kind == "Pod" {
            self.pods.push(path.to_vec());
        } else if kind.ends_with("List") && object["items"].is_array() {
            for (index, item) in list(&object["items"]).iter().enumerate() {
                self.search_object(item, &below(&below(path, "items"), &index.to_string()));
            }
        } else if kind != "DistributedConfig" {
            // The layers of a config are an application's data, whatever their shape.
            self.search_members(object, path);
        }
    }

    fn search(&mut self, value: &Value, path: &[String]) {
        let is_labels = |key: &String| key == "labels" || key.ends_with("Labels");
        if value["spec"]["containers"].is_array() {
            self.pods.push(path.to_vec());
        } else if value[LABEL] == "true" && path.last().is_some_and(is_labels) {
            self.unsupported.push(below(path, LABEL));
        } else {
            let before = self.pods.len();
            self.search_members(value, path);
            // Tools such as kustomize also label what encloses a template: the Job of a CronJob.
            if let Some(metadata) = value.get("metadata").filter(|_| self.pods.len() == before) {
                self.search(metadata, &below(path, "metadata"));
            }
        }
    }

    /// Searches the items of a list, or the fields of an object other than its metadata.
    fn search_members(&mut self, value: &Value, path: &[String]) {
        for (index, item) in list(value).iter().enumerate() {
            self.search(item, &below(path, &index.to_string()));
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            if let Some(name) = annotation_in_field(value, key) {
                self.unsupported.push(below(&below(path, key), name));
            } else if key != "metadata" && !IGNORED.contains(&key.as_str()) {
                self.search(field, &below(path, key));
            }
        }
    }
}

/// Returns the annotation in a field such as `podAnnotations` that asks for a sidecar, unless the
/// label decides in the field beside it, such as `podLabels`.
fn annotation_in_field(holder: &Value, key: &str) -> Option<&'static str> {
    let labels = match key {
        "annotations" => "labels".to_owned(),
        _ => format!("{}Labels", key.strip_suffix("Annotations")?),
    };
    if !holder[&labels][LABEL].is_null() {
        return None;
    }
    let is_set = |name: &&str| holder[key][*name].is_string();
    ANNOTATIONS.into_iter().find(is_set)
}

fn below(path: &[String], token: &str) -> Vec<String> {
    [path, &[token.to_owned()]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_resolve::yaml;

    /// Returns the pods and the unsupported labels of an object that has the label itself.
    fn places(kind: &str, fields: &str) -> [String; 2] {
        let text = format!("{{apiVersion: v1, kind: {kind}, META, {fields}}}")
            .replace("POD", "{META, spec: {containers: [{}]}}")
            .replace("META", "metadata: {labels: LABELS}")
            .replace("LABELS", "{quorate.io/inject: 'true'}");
        let found = Places::of(&yaml::parse(&text).0[0].value());
        [found.pods, found.unsupported].map(|paths| {
            let paths: Vec<_> = paths
                .iter()
                .map(|path| format!(".{}", path.join(".")))
                .collect();
            paths.join(" ")
        })
    }

    #[test]
    fn each_workload_kind_has_its_pod_path() {
        for (kind, fields, expected) in [
            ("Pod", "spec: {}", "."),
            ("PodTemplate", "template: POD", ".template"),
            ("Rollout", "spec: {template: POD}", ".spec.template"),
            (
                "StatefulSet",
                "spec: {template: POD, volumeClaimTemplates: [{META}]}",
                ".spec.template",
            ),
            (
                "CronJob",
                "spec: {jobTemplate: {META, spec: {template: POD}}}",
                ".spec.jobTemplate.spec.template",
            ),
            (
                "RayCluster",
                "spec: {head: {template: POD}, workers: [{template: POD}]}",
                ".spec.head.template .spec.workers.0.template",
            ),
            ("Service", "spec: {selector: LABELS}", ""),
            (
                "NetworkPolicy",
                "spec: {podSelector: {matchLabels: LABELS}}",
                "",
            ),
            ("Prometheus", "spec: {containers: [{}]}", ""),
            ("DistributedConfig", "spec: {layers: [{inline: POD}]}", ""),
        ] {
            assert_eq!(places(kind, fields), [expected, ""], "{kind}");
        }
    }

    #[test]
    fn labels_without_a_template_are_unsupported() {
        for (kind, fields, expected) in [
            (
                "Workflow",
                "spec: {templates: [{META, container: {}}]}",
                ".spec.templates.0.metadata.labels",
            ),
            (
                "SparkApplication",
                "spec: {driver: {template: POD}, executor: {labels: LABELS}}",
                ".spec.executor.labels",
            ),
            (
                "HelmRelease",
                "spec: {values: {podLabels: LABELS}}",
                ".spec.values.podLabels",
            ),
        ] {
            assert_eq!(places(kind, fields)[1], format!("{expected}.{LABEL}"));
        }
    }

    #[test]
    fn annotations_without_a_template_are_unsupported_unless_a_label_decides() {
        for (labels, expected) in [
            ("{}", ".spec.podAnnotations.quorate.io/config"),
            ("LABELS", ".spec.podLabels.quorate.io/inject"),
            ("{quorate.io/inject: 'false'}", ""),
        ] {
            let fields =
                format!("spec: {{podAnnotations: {{quorate.io/config: a}}, podLabels: {labels}}}");
            assert_eq!(places("Kafka", &fields)[1], expected);
        }
    }

    #[test]
    fn the_items_of_a_list_are_searched() {
        let items = "items: [{kind: Secret, META}, {kind: Deployment, spec: {template: POD}}]";
        assert_eq!(places("List", items), [".items.1.spec.template", ""]);
    }
}
