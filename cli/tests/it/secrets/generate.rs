//! Random configs whose Secrets have markers as keys and values. Few other keys make layers
//! collide.

use quorate_coordination::Random;
use quorate_harness::seed;
use serde_json::{Value, json};

const MARKER: &str = "s3cr3t";

pub fn has_marker(text: &str) -> bool {
    text.to_lowercase().contains(MARKER)
}

/// Turns the Secrets of manifests into ConfigMaps.
pub fn without_secrets(manifests: &str) -> String {
    manifests
        .replace("\"Secret\"", "\"ConfigMap\"")
        .replace("stringData", "data")
        .replace("secretRef", "configMapRef")
}

pub struct Generator(Random);

impl Generator {
    pub fn new() -> Self {
        Self(seed::random("markers in Secrets"))
    }

    fn below(&self, limit: usize) -> usize {
        usize::try_from(self.0.bits() % limit as u64).unwrap()
    }

    fn one_of<T: Clone>(&self, all: &[T]) -> T {
        all[self.below(all.len())].clone()
    }

    fn key(&self, is_secret: bool) -> String {
        if is_secret && self.below(2) == 0 {
            return self
                .one_of(&["@", "@", "@/x", "BASH@", "a.@", "a_@"])
                .replace('@', MARKER);
        }
        self.one_of(&["a", "a", "a", "b", "b", "a.b", ""])
            .to_owned()
    }

    fn value(&self, is_secret: bool, depth: usize) -> Value {
        match self.below(if depth == 0 { 4 } else { 9 }) {
            0 => Value::Null,
            1 => json!({}),
            2 | 3 if is_secret => json!(MARKER.to_owned() + self.one_of(&["", "", "'"])),
            2 | 3 => json!(1),
            4 => json!([
                self.value(is_secret, depth - 1),
                self.value(is_secret, depth - 1)
            ]),
            _ => self.object(is_secret, depth - 1),
        }
    }

    fn object(&self, is_secret: bool, depth: usize) -> Value {
        (0..=self.below(2))
            .map(|_| (self.key(is_secret), self.value(is_secret, depth)))
            .collect()
    }

    fn document(&self, is_secret: bool) -> (&'static str, String) {
        let (key, value) = (self.key(is_secret), if is_secret { MARKER } else { "1" });
        match self.below(12) {
            0..3 => (
                "v.properties",
                format!("{key}={value}\n{key}.{}={value}", self.key(is_secret)),
            ),
            3 => ("v.env", format!("{key}={value}")),
            4 => ("v.toml", format!("[a]\n'{key}'='{value}'")),
            5 | 6 => ("v.yaml", format!("a: {{'{key}': null}}")),
            _ => (
                self.one_of(&["v.json", "v.yaml"]),
                self.object(is_secret, 2).to_string(),
            ),
        }
    }

    fn file(&self) -> Value {
        if self.below(2) == 0 {
            let format = self.one_of(&["Json", "Yaml", "Toml", "Properties", "Env", "Env"]);
            return json!({"path": "f", "format": format, "from": self.one_of(&["/", "/", "/a", "/a/b"])});
        }
        let template = self.one_of(&[
            "{{ @ }}",
            "{{ @ }}",
            "{% for k in @ %}{{ k }}{% endfor %}",
            "{{ @|pprint }}",
            "{{ @|first }}",
            "{{ @|reverse|list }}",
            "{{ @|toyaml }}",
            "{{ @|join }}",
            "{{ @|first|int }}",
            "{{ @|urlencode }}",
            "{{ '%s'|format(@) }}",
            "{{ @|dictsort }}",
            "{{ 1|tojson(**@) }}",
            "{{ {}[@|first].x }}",
            "{{ [1]|map(@|first)|list }}",
            "{{ @|attr(@|first)|attr(@|first)|upper }}",
            "{{ [{}]|map(attribute=(@|first) ~ '.x.y')|list }}",
            "{{ @.missing }}",
        ]);
        json!({"path": "f", "template": template.replace('@', self.one_of(&["a", "a", "a", "a.b", "a['']"]))})
    }

    fn validation(&self) -> Value {
        if self.below(3) == 0 {
            let rule = self.one_of(&[
                "self.all(k, int(k) > 0)",
                "self.a.all(k, {}[k])",
                "self.a + 1",
                "self.all(k, self[k].x)",
                "self.a.f()",
            ]);
            return json!({"rules": [{"rule": rule}]});
        }
        let inner = self.one_of(&[
            json!({"type": "integer"}),
            json!({"format": "ipv4"}),
            json!({"additionalProperties": false}),
            json!({"properties": {"a": {}}, "additionalProperties": false}),
            json!({"unevaluatedProperties": false}),
            json!({"propertyNames": {"maxLength": 1}}),
            json!({"propertyNames": {"format": "ipv4"}}),
            json!({"unevaluatedItems": false}),
        ]);
        let schema = (0..self.below(4)).fold(
            inner,
            |inner, _| json!({"additionalProperties": inner, "items": inner}),
        );
        json!({"schema": schema})
    }

    /// Returns the manifests of a config and of all that it refers to, one on each line.
    pub fn manifests(&self, name: &str) -> String {
        let (mut objects, mut layers) = (Vec::new(), Vec::new());
        let config = |name: &str, spec: Value| json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": name}, "spec": spec});
        for index in 0..=self.below(3) {
            let (source, is_secret) = (format!("{name}-{index}"), self.below(4) > index);
            let (kind, data, field) = if is_secret {
                ("Secret", "stringData", "secretRef")
            } else {
                ("ConfigMap", "data", "configMapRef")
            };
            let (key, text) = self.document(is_secret);
            let cause = if is_secret { MARKER } else { "public" };
            objects.push(json!({"apiVersion": "v1", "kind": kind, "metadata": {"annotations": {"kubernetes.io/change-cause": cause}, "name": source}, data: {key: text}}));
            let mut layer = json!({"name": source, "at": self.one_of(&["/", "/", "/a"]), field: {"name": source, "key": key}});
            match self.below(10) {
                0 | 1 => layer["keys"] = json!("Nested"),
                2 => layer[field] = json!({"name": source}),
                _ => {}
            }
            layers.push(layer);
            if self.below(8) == 0 {
                objects.push(config(&source, json!({"layers": layers})));
                layers = vec![json!({"name": source, "configRef": {"name": source}})];
            }
        }
        let outputs = json!([{"kind": "ConfigMap", "name": name, "files": [{"path": "f"}]}]);
        let mut spec = json!({"layers": layers, "files": [self.file()], "outputs": outputs});
        if self.below(3) == 0 {
            spec["validation"] = self.validation();
        }
        objects.push(config(name, spec));
        objects
            .iter()
            .fold(String::new(), |all, object| format!("{all}---\n{object}\n"))
    }
}
