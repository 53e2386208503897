//! Strings where numbers and booleans are expected.

use quorate_resolve::ProblemKind::*;
use serde_json::json;

use crate::support::TestSources;

fn spec(base: &str, fields: &str) -> String {
    format!(
        "layers: [{{name: base, inline: {base}}}, {{name: l, configMapRef: {{name: m}}, {fields}}}]\n"
    )
}

fn sources() -> TestSources {
    TestSources::default().map(
        "m",
        &[("debug", b"false"), ("port", b"80"), ("zip-code", b"123")],
    )
}

#[test]
fn strings_take_the_type_that_they_override() {
    let base = "{debug: true, port: 1, zip-code: x}";
    assert_eq!(sources().warnings(&spec(base, "types: Keep")), "");
    assert_eq!(
        sources().value(&spec(base, "types: Auto")),
        json!({"debug": false, "port": 80, "zip-code": "123"})
    );
    sources().assert_rejected(
        &spec("{debug: 1}", "types: Auto"),
        SourceInvalid,
        &["/debug", "`types: Keep`"],
    );
}

#[test]
fn strings_take_the_type_of_the_schema() {
    let schema = "validation: {schema: {$defs: {p: {type: integer}}, properties: {port: {$ref: '#/$defs/p'}, own: {type: integer}, \
                  debug: {anyOf: [{type: 'null'}, {type: boolean}]}, zip-code: {type: [integer, string]}}}}";
    sources().assert_rejected(
        &(spec("{own: '1'}", "") + schema),
        ValidationFailed,
        &["layer base, /own", "`types: Auto`"],
    );
    assert_eq!(
        sources().value(&(spec("{}", "types: Auto") + schema)),
        json!({"debug": false, "port": 80, "zip-code": "123"})
    );
    sources().assert_rejected(
        &(spec("{own: '1'}", "types: Auto") + schema),
        ValidationFailed,
        &["layer base, /own"],
    );
}

#[test]
fn templates_convert_strings_and_reach_every_key() {
    let with =
        |template: &str| spec("{}", "") + &format!("files: [{{path: f, template: '{template}'}}]");
    assert_eq!(
        sources().file(&with(r#"{{ debug|bool }} {{ self["zip-code"] }}"#), "f"),
        "false 123"
    );
    sources().assert_rejected(&with("{{ port|bool }}"), TemplateFailed, &["none of true"]);
    sources().assert_rejected(
        &with("{{ zip-code }}"),
        TemplateFailed,
        &[r#"write self["zip-code"]"#],
    );
}
