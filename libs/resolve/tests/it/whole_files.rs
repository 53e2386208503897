//! The refusal of a layer that would take a file as one string.

use crate::support::TestSources;

const LAYERS: &str = "layers: [{name: l, configMapRef: {name: m}}]";

fn sources() -> TestSources {
    TestSources::default().map("m", &[("app.yaml", b"port: 80\n"), ("log.json", b"true")])
}

#[test]
fn a_file_as_one_string_is_refused_with_advice_on_key() {
    for (key, text) in [
        ("a.yml", "a: hunter2"),
        ("a.JSON", r#"{"a":"hunter2"}"#),
        ("a.toml", "a = 'hunter2'"),
        ("a.properties", "a=hunter2"),
        (".env", "A=hunter2"),
    ] {
        let keys = [(key, text.as_bytes())];
        let sources = TestSources::default().map("m", &keys).secret("m", &keys);
        for field in ["configMapRef", "secretRef"] {
            let spec = LAYERS.replace("configMapRef", field);
            let found = sources.problem(&spec).to_string();
            assert!(
                found.contains(&format!("`key: {key}` in {field}")),
                "{found}"
            );
            assert!(!found.contains("hunter2"), "{found}");
        }
    }
}

#[test]
fn a_string_that_is_meant_is_accepted() {
    for (file, is_meant) in [
        ("{path: a.yaml, from: /app.yaml}", false),
        ("{path: a.yaml, from: /app.yaml, format: Text}", true),
        ("{path: a, configMapKeyRef: {name: m, key: app.yaml}}", true),
        (r#"{path: a, template: "{{ self['app.yaml'] }}"}"#, true),
        (
            "{path: a, template: '{% for k in self %}{% endfor %}'}",
            true,
        ),
    ] {
        let sources = sources().config("shop", "base", LAYERS);
        for layers in [LAYERS, "layers: [{name: r, configRef: {name: base}}]"] {
            let found = sources.resolve(&format!("{layers}\nfiles: [{file}]"));
            assert_eq!(found.is_ok(), is_meant, "{file}: {found:?}");
        }
    }
    for remedy in ["m, key: app.yaml}", "m}, keys: Literal"] {
        assert_eq!(sources().warnings(&LAYERS.replace("m}", remedy)), "");
    }
}
