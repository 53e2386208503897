//! What a string from a ConfigMap's key, properties, `.env` or INI means in each kind of file.

use proptest::{prelude::*, sample::select};
use quorate_resolve::{ProblemKind::SourceInvalid, Syntax, masked::MaskedFiles, parse};
use serde_json::{Value, json};

use crate::support::{TestSources, stack};

/// A config with these defaults below a layer that has all keys of a ConfigMap or a Secret.
struct Overlay<'a> {
    base: &'a str,
    keys: &'a [(&'a str, &'a str)],
    reference: &'a str,
    /// Further fields of the layer, and of the spec.
    fields: &'a str,
    rest: &'a str,
}

const fn over<'a>(base: &'a str, keys: &'a [(&'a str, &'a str)]) -> Overlay<'a> {
    Overlay {
        base,
        keys,
        reference: "configMapRef",
        fields: "",
        rest: "",
    }
}

impl<'a> Overlay<'a> {
    const fn secret(mut self) -> Self {
        self.reference = "secretRef";
        self
    }

    const fn with(mut self, fields: &'a str) -> Self {
        self.fields = fields;
        self
    }

    const fn and(mut self, rest: &'a str) -> Self {
        self.rest = rest;
        self
    }

    fn parts(&self, file: &str) -> (TestSources, String) {
        let Self {
            base,
            reference,
            fields,
            rest,
            ..
        } = self;
        let keys: Vec<_> = (self.keys.iter())
            .map(|(k, v)| (*k, v.as_bytes()))
            .collect();
        let spec = format!(
            "{{layers: [{{name: base, inline: {base}}}, \
             {{name: own, {reference}: {{name: own}}, {fields}}}], files: [{file}], {rest}}}"
        );
        let sources = TestSources::default().map("own", &keys);
        (sources.secret("own", &keys), spec)
    }

    fn file(&self, path: &str) -> String {
        let (sources, spec) = self.parts(&format!("{{path: {path}}}"));
        sources.file(&spec, path)
    }

    fn value(&self) -> Value {
        serde_json::from_str(&self.file("a.json")).unwrap()
    }

    fn template(&self, template: &str) -> String {
        let (sources, spec) = self.parts(&format!("{{path: f, template: '{template}'}}"));
        sources.file(&spec, "f")
    }

    fn refused(&self, file: &str, parts: &[&str]) {
        let (sources, spec) = self.parts(file);
        sources.assert_rejected(&spec, SourceInvalid, parts);
    }
}

/// Texts that look like a value of some type, and others.
fn text() -> impl Strategy<Value = String> {
    prop_oneof![
        "-?(0|[1-9][0-9]{0,3})(\\.[0-9]{0,3}0)?([eE][+-]?[0-9])?",
        "[0-9]{1,22}(\\.[0-9]{18,22})?",
        "(?i:true|false|yes|no|on|off)".prop_filter("ASCII", |text| text.is_ascii()),
        "true|false|0|1",
        "\\[([1-9]\\.[0-9]0(, ?[1-9])?|\"[a-z]\")?\\]",
        "[a-z0-9.,%]{0,5}",
    ]
}

proptest! {
    #[test]
    fn a_string_comes_out_unchanged_in_env_properties_and_ini(
        text in text(),
        base in select(vec!["{}", "{k: 1}", "{k: 1.5}", "{k: true}", "{k: x}", "{k: [1]}", "{k: null}"]),
        key in select(vec!["", "secret", "a.properties", "a.env", "a.ini"]),
        schema in select(vec!["", "validation: {schema: {properties: {k: {type: [number, boolean, array]}}}}"]),
    ) {
        let files = "{path: a.env, keyCase: Preserve}, {path: a.properties}, {path: a.ini}";
        let keys = [("k", text.as_str())];
        let (sources, spec) = match key {
            "" => over(base, &keys).and(schema).parts(files),
            "secret" => over(base, &keys).and(schema).secret().parts(files),
            _ => {
                let line = if key == "a.env" { format!("k='{text}'") } else { format!("k={text}") };
                let documents = [("a.yaml", base, ""), (key, line.as_str(), "")];
                stack(&documents, &format!("files: [{files}], {schema}"))
            }
        };
        match sources.resolve(&spec) {
            Ok(bundle) => {
                for (path, file) in &bundle.files {
                    let read = parse(&file.bytes, Syntax::of(path)).unwrap().to_json();
                    prop_assert_eq!(read, json!({"k": text}), "{}", path);
                }
            }
            Err(problems) => prop_assert!(base == "{k: true}" || !schema.is_empty(), "{}", problems),
        }
    }
}

#[test]
fn a_password_over_a_number_keeps_its_spelling_and_stays_hidden() {
    let keys = [("password", "1.10"), ("version", "3.10")];
    let overlay = over("{password: 1234, user: shop, version: 3.9}", &keys).secret();
    assert_eq!(
        overlay.file("a.env"),
        "PASSWORD='1.10'\nUSER='shop'\nVERSION='3.10'\n"
    );
    for path in [
        "a.env",
        "a.properties",
        "a.ini",
        "a.yaml",
        "a.json",
        "a.toml",
    ] {
        let (sources, spec) = overlay.parts(&format!("{{path: {path}}}"));
        let bundle = sources.resolve(&spec).unwrap();
        assert!(MaskedFiles::of(&bundle).get(path).unwrap().contains("shop"));
        let public = String::from_utf8(bundle.provenance).unwrap();
        assert!(
            !public.contains("1.1") && !public.contains("3.1"),
            "{public}"
        );
    }
}

#[test]
fn a_number_keeps_its_digits_in_yaml_json_and_toml() {
    let keys = [
        ("a", "1.10"),
        ("b.c", "1E3"),
        ("l", "[3.9, 3.10]"),
        ("t.0.x", "2.50\n"),
    ];
    let overlay = over("{a: 1, b: {c: 1}, l: [], t: [{x: 1}]}", &keys);
    assert_eq!(
        overlay.file("a.yaml"),
        "a: 1.10\nb:\n  c: 1.0e+3\nl:\n- 3.9\n- 3.10\nt:\n- x: 2.50\n"
    );
    assert_eq!(
        overlay.file("a.json").replace([' ', '\n'], ""),
        r#"{"a":1.10,"b":{"c":1E3},"l":[3.9,3.10],"t":[{"x":2.50}]}"#
    );
    assert_eq!(
        overlay.file("a.toml"),
        "a = 1.10\nl = [3.9, 3.10]\n\n[b]\nc = 1E3\n\n[[t]]\nx = 2.50\n"
    );
}

#[test]
fn a_reference_and_a_text_file_get_the_string_too() {
    let documents = [
        ("a.yaml", "V: 1", ""),
        ("a.env", "V=1.10\nON=true", ""),
        ("b.env", "IMAGE=app:${V}", "variables: Expand"),
    ];
    let (sources, spec) = stack(
        &documents,
        "files: [{path: image, from: /IMAGE}, {path: flag, from: /ON}]",
    );
    assert_eq!(sources.file(&spec, "image"), "app:1.10");
    assert_eq!(sources.file(&spec, "flag"), "true");
}

#[test]
fn a_template_gets_typed_values_unless_the_layer_keeps_text() {
    let overlay = over("{v: 1}", &[("v", "1.10"), ("debug", "false")]);
    let template = "{{ v }} {% if debug %}on{% else %}off{% endif %}";
    assert_eq!(overlay.template(template), "1.1 off");
    assert_eq!(overlay.with("types: Keep").template(template), "1.10 on");
}

#[test]
fn true_and_false_are_booleans_without_an_earlier_value() {
    let keys = [
        ("debug", "false"),
        ("mock", "false"),
        ("a", "False"),
        ("b", "no"),
        ("c", "0"),
        ("n", "true"),
    ];
    assert_eq!(
        over("{debug: true, n: 5}", &keys).value(),
        json!({"debug": false, "mock": false, "a": "False", "b": "no", "c": "0", "n": true})
    );
    for (key, text, fields, expected) in [
        (
            "a.properties",
            "a.b=false\nl[0].on=true",
            "",
            json!({"a": {"b": false}, "l": [{"on": true}]}),
        ),
        ("a.env", "A=true", "", json!({"A": true})),
        (
            "a.ini",
            "[a]\nb = false\nc = \"true\"",
            "",
            json!({"a": {"b": false, "c": "\"true\""}}),
        ),
        ("flag", "false", "at: /a/b", json!({"a": {"b": false}})),
        ("a.yaml", "a: 'false'", "", json!({"a": "false"})),
    ] {
        let (sources, spec) = stack(&[(key, text, fields)], "");
        assert_eq!(sources.value(&spec), expected, "{key}");
    }
}

#[test]
fn a_schema_an_earlier_string_a_secret_and_keep_leave_them_text() {
    let keys = [("a", "false")];
    for overlay in [
        over("{}", &keys).and("validation: {schema: {properties: {a: {type: string}}}}"),
        over("{}", &keys)
            .and("validation: {schema: {additionalProperties: {enum: ['false', auto]}}}"),
        over("{}", &keys).and(
            "validation: {schema: {properties: {a: {anyOf: [{type: integer}, {type: string}]}}}}",
        ),
        over("{a: auto}", &keys),
        over("{}", &keys).secret(),
        over("{}", &keys).with("types: Keep"),
    ] {
        assert_eq!(
            overlay.value(),
            json!({"a": "false"}),
            "{}",
            overlay.parts("").1
        );
    }
    let schema = "validation: {schema: {properties: {a: {type: string}}}}";
    for (fields, rest) in [("types: Keep", ""), ("format: Text", ""), ("", schema)] {
        let (sources, spec) = stack(&[("flag", "false", &format!("at: /a, {fields}"))], rest);
        assert_eq!(sources.value(&spec), json!({"a": "false"}), "{spec}");
    }
    let (sources, inner) = over("{}", &keys).parts("");
    let outer = format!("{{layers: [{{name: l, configRef: {{name: inner}}}}], {schema}}}");
    let sources = sources.config("shop", "inner", &inner);
    assert_eq!(sources.value(&outer), json!({"a": "false"}));
}

#[test]
fn a_word_may_follow_false_where_both_stay_text() {
    let documents = [
        ("a.properties", "ssl=false", ""),
        ("b.properties", "ssl=true", ""),
        ("c.properties", "ssl=prefer", ""),
    ];
    let (sources, spec) = stack(&documents, "files: [{path: a.properties}]");
    assert_eq!(sources.file(&spec, "a.properties"), "ssl=prefer\n");
    let (sources, spec) = stack(&documents, "");
    sources.assert_rejected(&spec, SourceInvalid, &["/ssl", "overrides a boolean"]);
}

#[test]
fn a_list_of_json_replaces_a_list() {
    let (base, list) = ("{admins: [root]}", r#"["maria", "jonas"]"#);
    let (keys, expected) = ([("admins", list)], json!({"admins": ["maria", "jonas"]}));
    assert_eq!(over(base, &keys).value(), expected);
    assert_eq!(over(base, &keys).secret().value(), expected);
    assert_eq!(over(base, &keys).with("types: Auto").value(), expected);
    let (sources, spec) = stack(&[("a.yaml", base, ""), ("secret", list, "at: /admins")], "");
    assert_eq!(sources.value(&spec), expected);
    assert_eq!(
        over(base, &[("admins", "[]")]).value(),
        json!({"admins": []})
    );
    assert_eq!(over("{}", &keys).value(), json!({"admins": list}));
    let deep = "[".repeat(64) + &"]".repeat(64);
    over(base, &[("admins", &deep)]).refused("{path: a.json}", &["/admins"]);
}

#[test]
fn other_text_over_a_list_and_no_text_over_a_number_are_refused_where_types_count() {
    let base = "{admins: [root], port: 80, log: {level: info}}";
    for (key, text, problem) in [
        ("admins", "maria,jonas", "text overrides a list"),
        ("admins", "[maria]", "text overrides a list"),
        ("admins", "false", "text overrides a list"),
        ("admins", "", "text overrides a list"),
        ("port", "", "empty text overrides a number"),
    ] {
        let keys = [(key, text)];
        let overlay = over(base, &keys);
        let template = format!("{{path: f, template: '{{{{ {key} }}}}'}}");
        for file in [
            "{path: a.json}",
            "{path: a.yaml}",
            "{path: a.toml}",
            &template,
        ] {
            overlay.refused(file, &[key, problem, "types: Keep"]);
        }
        let others =
            "{path: a.properties}, {path: a.json, from: /log}, {path: f, template: '{{ log }}'}";
        let (sources, spec) = overlay.parts(others);
        let file = sources.file(&spec, "a.properties");
        assert!(file.contains(&format!("{key}={text}\n")), "{file}");
    }
    let (sources, spec) = over(base, &[("admins", "hunter2")])
        .secret()
        .parts("{path: a.json}");
    assert!(!sources.problem(&spec).to_string().contains("hunter2"));
}

#[test]
fn a_placeholder_a_schema_and_keep_leave_text_over_a_list() {
    let base = "{a: [root]}";
    let only_text = "validation: {schema: {properties: {a: {type: string}}}}";
    let both = "validation: {schema: {properties: {a: {type: [array, string]}}}}";
    for (text, fields, rest) in [
        ("${ADMINS}", "", ""),
        ("maria", "types: Keep", ""),
        ("[1]", "types: Keep", ""),
        ("maria", "", both),
        ("[1]", "", only_text),
    ] {
        let value = over(base, &[("a", text)]).with(fields).and(rest).value();
        assert_eq!(value, json!({"a": text}));
    }
    assert_eq!(
        over("{a: 1}", &[("a", "")]).and(only_text).value(),
        json!({"a": ""})
    );
    let silent = "validation: {schema: {required: [a]}}";
    over(base, &[("a", "maria")])
        .and(silent)
        .refused("{path: a.json}", &["overrides a list"]);
}
