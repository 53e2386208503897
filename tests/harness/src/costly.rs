//! Small configs that would take hours, gigabytes or the whole stack.

use serde_json::{Value, json};

/// A costly config, and how it is refused.
pub struct Costly {
    /// The name of the config and of its ConfigMap.
    pub name: &'static str,
    /// The config's spec.
    pub spec: Value,
    /// The data of the ConfigMap; null if the config needs none.
    pub data: Value,
    /// A part of the refusal.
    pub refusal: &'static str,
}

impl Costly {
    /// Returns the manifests of ConfigMap and config.
    #[must_use]
    pub fn manifests(&self) -> String {
        let metadata = json!({"name": self.name});
        let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": self.data});
        let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": metadata, "spec": self.spec});
        format!("---\n{map}\n---\n{config}\n")
    }
}

/// Returns a config for each way to be costly. The first one reaches the limit of CPU time.
#[must_use]
pub fn all() -> Vec<Costly> {
    let inline = |name, field: &str, value, refusal| {
        let mut spec = json!({"layers": [{"name": "l", "inline": {"l": vec![json!({}); 1500]}}], "files": [{"path": "f.json"}]});
        spec[field] = value;
        Costly {
            name,
            spec,
            data: Value::Null,
            refusal,
        }
    };
    let rule = |name, rule: &str, refusal| {
        inline(
            name,
            "validation",
            json!({"rules": [{"rule": "true"}, {"rule": rule}]}),
            refusal,
        )
    };
    let schema = |name, schema: Value, refusal| {
        inline(name, "validation", json!({"schema": schema}), refusal)
    };
    let document = |name, (key, text): (&str, String), (layers, files), refusal| {
        let layers: Value = (0..layers).map(|n| json!({"name": format!("l{n}"), "at": format!("/{n}"), "configMapRef": {"name": name, "key": key}})).collect();
        let files: Value = (0..files)
            .map(|n| json!({"path": format!("f{n}.json")}))
            .collect();
        Costly {
            name,
            spec: json!({"layers": layers, "files": files}),
            data: json!({key: text}),
            refusal,
        }
    };
    let aliases = |item: &str, times: usize| {
        let [a, b, c] = [item, "*a", "*b"].map(|item| vec![item; times].join(","));
        ("v.yaml", format!("a: &a [{a}]\nb: &b [{b}]\nc: [{c}]\n"))
    };
    let mut levels = vec![json!({"type": "string"})];
    levels.extend(
        (0..14).map(|n| json!({"allOf": vec![json!({"$ref": format!("#/examples/{n}")}); 8]})),
    );
    let keys: Value = (0..1500).map(|n| format!("k{n}")).collect();
    let template = "{% for a in l %}{% for b in l %}{{ a ~ l }}{% endfor %}{% endfor %}";
    vec![
        rule(
            "loops",
            "self.l.all(a, self.l.all(b, self.l.all(c, self.l.all(d, true))))",
            "rule 2 needs more than the limit of 2 s of CPU time",
        ),
        rule(
            "doubling",
            &format!(
                "size(['{}']{}) > 0",
                "x".repeat(999),
                ".map(x, x + x)".repeat(24)
            ),
            "rule 2 needs more than the limit of 128 MiB of memory",
        ),
        schema(
            "references",
            json!({"examples": levels, "$ref": "#/examples/14"}),
            "validation.schema needs more than the limit of",
        ),
        schema(
            "violations",
            json!({"properties": {"l": {"items": {"required": keys}}}}),
            "\"k1\" is a required property",
        ),
        inline(
            "template",
            "files",
            json!([{"path": "f", "template": template}]),
            "file f: ",
        ),
        document(
            "aliases",
            aliases("{k: 1}", 50),
            (7, 1),
            "reading it needs more than the limit of",
        ),
        document(
            "dots",
            ("v.properties", "a.".repeat(100_000) + "a=1"),
            (1, 1),
            "nested deeper than 64 levels",
        ),
        document(
            "files",
            aliases(&"x".repeat(3000), 10),
            (1, 128),
            "the first 1 of 128 files",
        ),
    ]
}
