//! The objects that a user applies for an application, with Quorate or without it.

use std::{
    collections::BTreeMap,
    fs,
    hash::{DefaultHasher, Hash, Hasher},
};

use quorate_harness::cluster::root;
use serde_json::{Value, json};

/// How the content of the sources reaches the pods.
#[derive(Clone, Copy)]
pub enum Way<'a> {
    /// The workload has the annotation.
    Annotation,
    /// A config names the workload, and has these further fields in its spec.
    Config(&'a Value),
    /// No Quorate. The name of each source ends in a hash of its content, as with Kustomize.
    HashedNames,
    /// No Quorate, and the sources keep their names.
    PlainNames,
}

/// The YAML of some sources and other objects, followed by that of their workload.
pub struct Manifest(String);

impl Manifest {
    pub fn of(application: &str) -> Self {
        let path = format!("tests/pods/drills/workloads/{application}.yaml");
        Self(fs::read_to_string(root().join(path)).unwrap())
    }

    pub fn contains(&self, text: &str) -> bool {
        self.0.contains(text)
    }

    pub fn replace(&mut self, replacements: &BTreeMap<String, String>) {
        for (old, new) in replacements {
            assert!(self.contains(old), "the manifest has no {old:?}");
            self.0 = self.0.replace(old, new);
        }
    }

    fn objects(&self) -> (Vec<Value>, Value) {
        let parse = |text| serde_yaml::from_str(text).unwrap();
        let mut sources: Vec<Value> = self.0.split("---\n").map(parse).collect();
        let workload = sources.pop().unwrap();
        (sources, workload)
    }

    /// The number of pods. A `DaemonSet` has one, on the only node.
    pub fn replicas(&self) -> usize {
        let replicas = self.objects().1["spec"]["replicas"].as_u64();
        replicas.unwrap_or(1).try_into().unwrap()
    }

    /// Returns a list for `kubectl apply`.
    pub fn list(&self, way: Way<'_>) -> Value {
        let (mut items, mut workload) = self.objects();
        if !matches!(way, Way::Annotation) {
            workload["metadata"]["annotations"] = json!({});
        }
        match way {
            Way::Config(spec) => {
                let (mut spec, name) = (spec.clone(), &workload["metadata"]["name"]);
                spec["workload"] = json!({"kind": workload["kind"], "name": name});
                items.push(json!({
                    "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
                    "metadata": {"name": name}, "spec": spec,
                }));
            }
            Way::HashedNames => {
                for source in items.iter_mut().filter(|item| is_source(item)) {
                    workload = with_hashed_name(source, &workload);
                }
            }
            Way::Annotation | Way::PlainNames => {}
        }
        items.push(workload);
        json!({"apiVersion": "v1", "kind": "List", "items": items})
    }
}

fn is_source(object: &Value) -> bool {
    object["kind"] == "ConfigMap" || object["kind"] == "Secret"
}

/// Renames a source, and returns the workload with the new name in its references.
fn with_hashed_name(source: &mut Value, workload: &Value) -> Value {
    let mut hasher = DefaultHasher::new();
    source.to_string().hash(&mut hasher);
    let old = source["metadata"]["name"].take();
    let new = json!(format!("{}-{:x}", old.as_str().unwrap(), hasher.finish()));
    let (from, to) = (old.to_string(), new.to_string());
    source["metadata"]["name"] = new;
    serde_json::from_str(&workload.to_string().replace(&from, &to)).unwrap()
}
