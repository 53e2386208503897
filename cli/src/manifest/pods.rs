//! The pods and pod templates in manifests, and the configs that they name.

use std::collections::BTreeMap;

use quorate_injection::{
    request::{SIDECAR, list},
    workload::Places,
};
use quorate_resolve::{SourceKind, yaml::Node};
use serde_json::Value;

use super::objects::{Finding, Foreign};
use crate::options::Workload;
use crate::pointer;

/// The annotation that names the configs of a pod.
pub const CONFIGS: &str = "quorate.io/config";

/// Returns the annotation that names the volume which a config replaces.
#[must_use]
pub fn volume_annotation(config: &str) -> String {
    format!("quorate.io/volume.{config}")
}

/// Splits a list such as `web, db`.
pub fn names(value: &Value) -> impl Iterator<Item = &str> {
    let all = value.as_str().unwrap_or_default().split(',');
    all.map(str::trim).filter(|name| !name.is_empty())
}

/// Returns the ConfigMap or Secret of a volume, and the volume's settings for it.
#[must_use]
pub fn volume_source(volume: &Value) -> Option<(SourceKind, &str, &Value)> {
    let of = |kind, field: &str, name: &str| {
        let settings = &volume[field];
        Some((kind, settings[name].as_str()?, settings))
    };
    of(SourceKind::ConfigMap, "configMap", "name")
        .or_else(|| of(SourceKind::Secret, "secret", "secretName"))
}

/// Returns the service account of a pod or template.
#[must_use]
pub fn account(pod: &Value) -> &str {
    let named = ["serviceAccountName", "serviceAccount"].map(|field| pod["spec"][field].as_str());
    let mut named = named.into_iter().flatten();
    named.find(|name| !name.is_empty()).unwrap_or("default")
}

/// A pod, or a pod template of a workload.
pub struct Template<'m> {
    /// The pod or workload.
    pub owner: &'m Foreign,
    /// Metadata and spec of the pod.
    pub pod: Value,
    path: Vec<String>,
}

impl<'m> Template<'m> {
    /// Finds the templates of an object of any kind.
    #[must_use]
    pub fn all_of(owner: &'m Foreign) -> Vec<Self> {
        let object = owner.node.value();
        let template = |path: Vec<String>| {
            let pod = object.pointer(&pointer::of(&path))?.clone();
            Some(Self { owner, pod, path })
        };
        let paths = Places::of(&object).pods;
        paths.into_iter().filter_map(template).collect()
    }

    /// Returns the value of an annotation.
    #[must_use]
    pub fn annotation(&self, name: &str) -> &Value {
        &self.pod["metadata"]["annotations"][name]
    }

    /// Returns the labels of the pod.
    #[must_use]
    pub fn labels(&self) -> BTreeMap<String, String> {
        let all = self.pod["metadata"]["labels"].as_object();
        let texts = all.into_iter().flatten();
        texts
            .filter_map(|(key, value)| Some((key.clone(), value.as_str()?.to_owned())))
            .collect()
    }

    /// Returns the sidecar that the manifest has already.
    #[must_use]
    pub fn sidecar(&self) -> Option<&Value> {
        ["initContainers", "containers"]
            .into_iter()
            .flat_map(|key| list(&self.pod["spec"][key]))
            .find(|container| container["name"] == SIDECAR)
    }

    /// Returns the configs whose published Secrets are mounted, each with the index of its volume.
    #[must_use]
    pub fn mounted_heads(&self) -> Vec<(usize, &str)> {
        let mut heads = Vec::new();
        for (index, volume) in list(&self.pod["spec"]["volumes"]).iter().enumerate() {
            let projected = list(&volume["projected"]["sources"]).iter();
            let secrets = projected
                .map(|source| &source["secret"]["name"])
                .chain([&volume["secret"]["secretName"]]);
            let configs = secrets.filter_map(|name| name.as_str()?.strip_suffix(".quorate"));
            heads.extend(configs.map(|config| (index, config)));
        }
        heads
    }

    /// Creates a finding at a field of the pod, or at its nearest parent that exists.
    #[must_use]
    pub fn finding(&self, field: &[&str], reason: String) -> Finding {
        let own = self.path.iter().map(String::as_str);
        let path: Vec<&str> = own.chain(field.iter().copied()).collect();
        self.owner.finding(&path, reason)
    }

    /// Creates a finding at an annotation of the pod.
    #[must_use]
    pub fn at_annotation(&self, name: &str, reason: String) -> Finding {
        self.finding(&["metadata", "annotations", name], reason)
    }
}

impl Foreign {
    /// Returns the text at a path, or an empty one.
    #[must_use]
    pub fn text(&self, path: &[&str]) -> &str {
        text_at(&self.node, path)
    }

    /// Whether the object has this kind and name.
    #[must_use]
    pub fn is(&self, kind: &str, name: &str) -> bool {
        self.text(&["kind"]) == kind && self.text(&["metadata", "name"]) == name
    }

    /// Whether both objects may be in one namespace. `kubectl apply -n` chooses one that is left
    /// out.
    #[must_use]
    pub fn is_beside(&self, other: &Node) -> bool {
        let [own, other] = [&self.node, other].map(|of| text_at(of, &["metadata", "namespace"]));
        own == other || own.is_empty() || other.is_empty()
    }

    /// Creates a finding at a field of the object.
    #[must_use]
    pub fn finding(&self, path: &[&str], reason: String) -> Finding {
        let (kind, name) = (self.text(&["kind"]), self.text(&["metadata", "name"]));
        Finding {
            file: self.file,
            position: self.node.walk(path).0,
            object: Some(format!("{kind} {name}").trim_end().to_owned()),
            reason,
        }
    }
}

fn text_at<'n>(node: &'n Node, path: &[&str]) -> &'n str {
    let (_, found, exists) = node.walk(path);
    found.text().filter(|_| exists).unwrap_or_default()
}

/// Whether a pod with this owner comes from the workload. A `ReplicaSet` or Job between them has
/// the workload's name and a suffix.
#[must_use]
pub fn makes(workload: &Workload, owner: &Value) -> bool {
    let name = owner["name"].as_str().unwrap_or_default();
    let stem = name.rsplit_once('-').map_or("", |(stem, _)| stem);
    let (kind, name) = match owner["kind"].as_str().unwrap_or_default() {
        "ReplicaSet" => ("Deployment", stem),
        "Job" => ("CronJob", stem),
        kind => (kind, name),
    };
    workload.kind.name == kind && workload.name == name
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_pod_belongs_to_the_workload_of_its_owner() {
        for (workload, kind, name, expected) in [
            ("deploy/web", "ReplicaSet", "web-5d9c", true),
            ("deploy/web", "ReplicaSet", "web-worker-5d9c", false),
            ("deploy/web", "Job", "web-migrate", false),
            ("cj/web", "Job", "web-29000000", true),
            ("sts/web", "StatefulSet", "web", true),
            ("ds/web", "StatefulSet", "web", false),
        ] {
            let owner = json!({"kind": kind, "name": name});
            assert_eq!(
                makes(&workload.parse().unwrap(), &owner),
                expected,
                "{owner}"
            );
        }
        assert!(!makes(&"deploy/web".parse().unwrap(), &Value::Null));
    }
}
