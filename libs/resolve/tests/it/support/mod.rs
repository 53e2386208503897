//! Configs and sources, written as YAML.

use std::{collections::BTreeMap, sync::Arc};

use quorate_crds::DistributedConfig;
use quorate_resolve::{
    Bundle, Keys, Problem, ProblemKind, Problems, SourceKind, SourceRef, Sources, resolve,
};
use serde_json::{Value, json};

/// Config `name` in `namespace` with this spec in YAML. By default, it has one file with the whole
/// value as JSON.
pub fn config_in(namespace: &str, name: &str, spec: &str) -> DistributedConfig {
    let mut spec: Value = serde_yaml::from_str(spec).unwrap();
    let fields = spec.as_object_mut().unwrap();
    fields
        .entry("files")
        .or_insert(json!([{"path": "all.json"}]));
    fields
        .entry("layers")
        .or_insert(json!([{"name": "base", "inline": {}}]));
    let metadata = json!({"name": name, "namespace": namespace});
    serde_json::from_value(json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": metadata, "spec": spec
    }))
    .unwrap()
}

pub fn config(spec: &str) -> DistributedConfig {
    config_in("shop", "web", spec)
}

pub fn reference(kind: SourceKind, namespace: &str, name: &str) -> SourceRef {
    SourceRef {
        kind,
        namespace: namespace.into(),
        name: name.into(),
    }
}

/// A snapshot in which all other objects are known to be missing.
#[derive(Default, Clone)]
pub struct TestSources(pub Sources);

/// A config whose layers read these documents of one ConfigMap in order. Each has a key, a text,
/// and further fields of its layer. A key that begins with `secret.` is in a Secret.
pub fn stack(documents: &[(&str, &str, &str)], rest: &str) -> (TestSources, String) {
    let keys: Vec<_> = (documents.iter())
        .map(|(key, text, _)| (*key, text.as_bytes()))
        .collect();
    let layers = documents.iter().enumerate().map(|(n, (key, _, fields))| {
        let field = if key.starts_with("secret") {
            "secretRef"
        } else {
            "configMapRef"
        };
        format!("{{name: l{n}, {field}: {{name: all, key: {key}}}, {fields}}}")
    });
    let layers = layers.collect::<Vec<_>>().join(", ");
    let sources = TestSources::default()
        .map("all", &keys)
        .secret("all", &keys);
    (sources, format!("{{layers: [{layers}], {rest}}}"))
}

impl TestSources {
    pub fn keys(mut self, kind: SourceKind, name: &str, keys: &[(&str, &[u8])]) -> Self {
        let keys: BTreeMap<_, _> = keys
            .iter()
            .map(|(k, v)| ((*k).to_owned(), v.to_vec()))
            .collect();
        self.0
            .keys
            .insert(reference(kind, "shop", name), Some(Arc::new(Keys(keys))));
        self
    }

    pub fn map(self, name: &str, keys: &[(&str, &[u8])]) -> Self {
        self.keys(SourceKind::ConfigMap, name, keys)
    }

    pub fn secret(self, name: &str, keys: &[(&str, &[u8])]) -> Self {
        self.keys(SourceKind::Secret, name, keys)
    }

    pub fn config(mut self, namespace: &str, name: &str, spec: &str) -> Self {
        let config = Arc::new(config_in(namespace, name, spec));
        self.0.configs.insert(
            reference(SourceKind::DistributedConfig, namespace, name),
            Some(config),
        );
        self
    }

    pub fn resolve(&self, spec: &str) -> Result<Bundle, Problems> {
        resolve(&config(spec), &self.0)
    }

    /// All warnings, a line for each.
    pub fn warnings(&self, spec: &str) -> String {
        let resolution =
            quorate_resolve::resolve_observed(&config(spec), &self.0, None, &|_| {}).unwrap();
        resolution
            .notes
            .warnings
            .iter()
            .map(|warning| format!("{warning}\n"))
            .collect()
    }

    /// The text of file `path`.
    pub fn file(&self, spec: &str, path: &str) -> String {
        let bundle = self
            .resolve(spec)
            .unwrap_or_else(|problems| panic!("{problems}"));
        String::from_utf8(bundle.files[path].bytes.clone()).unwrap()
    }

    /// The merged value, read from the JSON file.
    pub fn value(&self, spec: &str) -> Value {
        serde_json::from_str(&self.file(spec, "all.json")).unwrap()
    }

    pub fn problems(&self, spec: &str) -> Vec<Problem> {
        self.resolve(spec).expect_err("it should be refused").0
    }

    /// The only problem.
    pub fn problem(&self, spec: &str) -> Problem {
        let mut problems = self.problems(spec);
        assert_eq!(problems.len(), 1, "{problems:?}");
        problems.remove(0)
    }

    /// Asserts that there is one problem of this kind, and that its text has all of `parts`.
    pub fn assert_rejected(&self, spec: &str, kind: ProblemKind, parts: &[&str]) {
        let problem = self.problem(spec);
        let text = problem.to_string();
        assert_eq!(problem.kind, kind, "{text}");
        for part in parts {
            assert!(text.contains(part), "{part:?} is not in: {text}");
        }
    }
}
