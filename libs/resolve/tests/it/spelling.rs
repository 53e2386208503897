//! From YAML to YAML, what no layer changes comes out as it went in.

use std::sync::Arc;

use proptest::{prelude::*, test_runner::RngSeed};
use quorate_resolve::{Syntax, parse, shared::SharedRef};

use crate::support::{TestSources, config, stack};

const DOCUMENT: &str = r#"pages:
  404: missing.html
  "500": broken.html
  on: push
:queues:
- :default
- 'it''s'
- 0x1F
-
port: ${PORT}
name: "${NAME}"
host: <%= ENV["HOST"] %>
oid: 1.360
big: 1e3
flags:
- off
- True
- ~
- "yes"
day: 2024-01-31
time: 12:30
batch:
script: |
  one line
items:
- 1: 1.10
  key: 1_000
"#;

const FILE: &str = "files: [{path: a.yaml}]";

fn rendered(documents: &[(&str, &str, &str)]) -> String {
    let (sources, spec) = stack(documents, FILE);
    sources.file(&spec, "a.yaml")
}

#[test]
fn scalars_and_keys_keep_their_spelling_beside_a_password() {
    let both = [
        ("a.yaml", DOCUMENT, ""),
        ("secret", "0x1F", "at: /items/0/password"),
    ];
    let (sources, spec) = stack(&both, FILE);
    assert_eq!(
        sources.file(&spec, "a.yaml"),
        format!("{DOCUMENT}  password: \"0x1F\"\n")
    );
    assert_eq!(sources.warnings(&spec), "");
}

#[test]
fn an_override_has_its_own_spelling_under_the_earlier_key() {
    let base = ("a.yaml", "404: off\nb: 1.50\n", "");
    let json = ("b.json", r#"{"404": "off", "b": 1.50}"#, "");
    assert_eq!(rendered(&[base, json]), "404: \"off\"\nb: 1.5\n");
    assert_eq!(
        rendered(&[base, ("b.yaml", "'404': ${A}", "")]),
        "404: ${A}\nb: 1.50\n"
    );
}

#[test]
fn a_layer_that_names_its_version_of_yaml_gives_only_values() {
    let text = "404: off\nport: ${PORT}\noid: 1.360\n";
    let rest = "port: \"${PORT}\"\noid: 1.36\n";
    assert_eq!(
        rendered(&[("a.yaml", text, "format: Yaml")]),
        format!("\"404\": \"off\"\n{rest}")
    );
    assert_eq!(
        rendered(&[("a.yaml", text, "format: Yaml11")]),
        format!("\"404\": false\n{rest}")
    );
}

#[test]
fn the_spelling_passes_through_a_reference_with_or_without_a_file() {
    let (sources, owner) = stack(&[("a.yaml", DOCUMENT, "")], FILE);
    let published = sources.resolve(&owner).unwrap();
    let mut sources = sources.config("shop", "base", &owner);
    for file in ["", "file: a.yaml"] {
        let spec = format!("{{layers: [{{name: a, configRef: {{name: base, {file}}}}}], {FILE}}}");
        let user = config(&spec);
        let target = user.spec.config_refs().next().unwrap();
        if let Some(reference) = SharedRef::of(&user, target) {
            let owner = Arc::clone(sources.0.configs[&reference.config].as_ref().unwrap());
            let file = reference.pick(&owner, &published);
            sources.0.shared.insert(reference, file);
        }
        assert_eq!(sources.file(&spec, "a.yaml"), DOCUMENT, "{file}");
    }
}

#[test]
fn a_word_gets_a_warning_only_where_it_becomes_a_string() {
    for (file, warns) in [("a.yaml", false), ("a.properties", false), ("a.json", true)] {
        let (sources, spec) = stack(
            &[("a.yaml", "debug: off", "")],
            &format!("files: [{{path: {file}}}]"),
        );
        assert_eq!(sources.warnings(&spec).contains("/debug"), warns, "{file}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    /// A scalar may move out of brackets, and to the first column.
    #[test]
    fn a_kept_spelling_has_the_same_value(
        text in "[-?:.a1 \\n#'\"|>~\\\\\\t%]{0,6}",
        form in prop::sample::select(vec!["a: [X]", "a: {X: X}", "a:\n  X: 1", "a: X", "a: 'X'", "a: \"X\"", "a: |\n  X", "a: >-\n  X"]),
    ) {
        let document = form.replace('X', &text);
        let (sources, spec): (TestSources, _) =
            stack(&[("a.yaml", &document, "")], "files: [{path: a.yaml, from: /a}, {path: a.json, from: /a}]");
        if let Ok(bundle) = sources.resolve(&spec) {
            let read = |path: &str, syntax| parse(&bundle.files[path].bytes, syntax).ok();
            prop_assert_eq!(read("a.yaml", Syntax::Yaml), read("a.json", Syntax::Json));
        }
    }
}
