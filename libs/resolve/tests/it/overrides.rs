//! Overrides take effect, and no layer loses values by accident.

use quorate_resolve::{LAST_APPLIED, ProblemKind::SourceInvalid, resolve};
use serde_json::{Value, json};

use crate::support::{TestSources, config, stack};

const BASE: &str = "debug: true\npool: {size: 4}\nzip: '01'\nssl: off\ndb: {host: h}
receivers:\n- {name: mail}\n- {name: pager, timeout: 10, loud: true, http: {tls: true}}\n- {name: chat}\n";

/// The base below a ConfigMap with these keys.
fn flat(keys: &[(&str, &str)], fields: &str, rest: &str) -> (TestSources, String) {
    let keys: Vec<_> = keys.iter().map(|(k, v)| (*k, v.as_bytes())).collect();
    let sources = TestSources::default().map("base", &[("a.yaml", BASE.as_bytes())]);
    let spec = format!(
        "{{layers: [{{name: base, configMapRef: {{name: base, key: a.yaml}}}}, \
         {{name: own, configMapRef: {{name: own}}, {fields}}}], {rest}}}"
    );
    (sources.map("own", &keys), spec)
}

/// The base below this document.
fn over(key: &str, text: &str, fields: &str) -> (TestSources, String) {
    stack(&[("base.yaml", BASE, ""), (key, text, fields)], "")
}

fn value((sources, spec): (TestSources, String)) -> Value {
    sources.value(&spec)
}

fn refused((sources, spec): (TestSources, String), parts: &[&str]) {
    sources.assert_rejected(&spec, SourceInvalid, parts);
}

#[test]
fn a_string_of_a_source_without_types_takes_the_type_that_it_overrides() {
    let keys = [("debug", "false"), ("pool.size", "20"), ("zip", "02")];
    let (sources, spec) = flat(&keys, "", "");
    assert!(!sources.warnings(&spec).contains("own"));
    for merged in [
        sources.value(&spec),
        value(over("a.properties", "debug=no\npool.size=20\nzip=02", "")),
        value(over("a.env", "debug=0\npool.size=20\nzip=02", "")),
        value(over("a.ini", "debug=off\nzip=02\n[pool]\nsize=20\n", "")),
    ] {
        let found = [&merged["debug"], &merged["pool"], &merged["zip"]];
        assert_eq!(json!(found), json!([false, {"size": 20}, "02"]));
    }
    assert_eq!(value(over("one", "1", "at: /debug"))["debug"], true);
    assert_eq!(value(over("one", "12", "at: /zip"))["zip"], "12");
    assert_eq!(value(flat(&keys, "types: Keep", ""))["debug"], "false");
}

#[test]
fn a_placeholder_and_text_over_a_number_stay_text() {
    for text in [
        "${DEBUG}",
        "$DEBUG",
        "{{ debug }}",
        "$(DEBUG)",
        "<%= debug %>",
    ] {
        assert_eq!(value(flat(&[("debug", text)], "", ""))["debug"], text);
    }
    for text in ["50%", "007"] {
        let merged = value(flat(&[("pool.size", text)], "", ""));
        assert_eq!(merged["pool"]["size"], text);
    }
    assert_eq!(
        value(over("a.yaml", "pool: {size: '5'}", ""))["pool"]["size"],
        "5"
    );
}

#[test]
fn other_text_over_a_boolean_is_refused() {
    let parts = ["/debug", "types: Keep"];
    for text in ["flase", ""] {
        refused(flat(&[("debug", text)], "", ""), &parts);
    }
    for text in ["debug: 'false'", "debug: \"off\"", "debug: auto"] {
        refused(over("a.yaml", text, ""), &parts);
    }
    assert_eq!(
        value(over("a.yaml", "debug: auto", "types: Keep"))["debug"],
        "auto"
    );
    let (sources, spec) = over("secret", "hunter2", "at: /debug");
    assert!(!sources.problem(&spec).to_string().contains("hunter2"));
}

#[test]
fn the_words_of_yaml_count_as_booleans_beside_one() {
    for (word, expected) in [("off", false), ("No", false), ("on", true)] {
        assert_eq!(
            value(over("a.yaml", &format!("debug: {word}"), ""))["debug"],
            expected
        );
    }
    for (text, line) in [
        ("on", "ssl: on\n"),
        ("false", "ssl: false\n"),
        ("require", "ssl: require\n"),
    ] {
        let (sources, spec) = flat(&[("ssl", text)], "", "files: [{path: a.yaml}]");
        let file = sources.file(&spec, "a.yaml");
        assert!(file.contains(line), "{file}");
    }
}

#[test]
fn a_schema_gives_types_and_may_allow_text() {
    let schema =
        |properties: &str| format!("validation: {{schema: {{properties: {{{properties}}}}}}}");
    let typed = schema("new: {type: integer}, ssl: {type: boolean}");
    let merged = value(flat(&[("new", "5")], "", &typed));
    assert_eq!(json!([merged["new"], merged["ssl"]]), json!([5, false]));
    let auto = [("debug", "auto")];
    let allowing = schema("debug: {enum: [true, false, auto]}");
    assert_eq!(value(flat(&auto, "", &allowing))["debug"], "auto");
    refused(
        flat(&auto, "", &schema("other: {type: string}")),
        &["/debug"],
    );
}

#[test]
fn a_key_overrides_its_path_however_the_layers_write_it() {
    let forms = [
        ("a.yaml", "a: {b: {c: N}}"),
        ("b.yaml", "a.b.c: N"),
        ("c.yaml", "a.b: {c: N}"),
        ("d.yaml", "a: {b.c: N}"),
        ("e.properties", "a.b.c=N"),
    ];
    for (key, text) in forms {
        for (later_key, later) in forms {
            let (earlier, later_key) = (text.replace('N', "old"), format!("later-{later_key}"));
            let expected = value(stack(&[(key, &text.replace('N', "new"), "")], ""));
            let both = [
                (key, &*earlier, ""),
                (&later_key, &later.replace('N', "new"), ""),
            ];
            assert_eq!(value(stack(&both, "")), expected, "{later} over {text}");
        }
    }
}

#[test]
fn a_key_with_dots_that_names_no_path_stays_one_key() {
    let merged = value(over("a.yaml", "db.example.org: 1\npool.max: 2", ""));
    assert_eq!(
        json!([merged["db.example.org"], merged["pool.max"]]),
        json!([1, 2])
    );
    let keys = [
        ("pool.size", "20"),
        ("db.password", "x"),
        ("example.org", "y"),
    ];
    let merged = value(flat(&keys, "", ""));
    assert_eq!(merged["db"], json!({"host": "h", "password": "x"}));
    assert_eq!(merged["example.org"], "y");
    let merged = value(flat(&keys, "keys: Literal", ""));
    assert_eq!(
        json!([merged["pool"], merged["pool.size"]]),
        json!([{"size": 4}, "20"])
    );
    let (sources, spec) = flat(&keys, "", "files: [{path: key, from: /db.password}]");
    assert_eq!(sources.file(&spec, "key"), "x");
    let literal = [
        ("a.yaml", "a.b: 1", "keys: Literal"),
        ("b.yaml", "a: {b: 2}", ""),
    ];
    assert_eq!(value(stack(&literal, "")), json!({"a.b": 1, "a": {"b": 2}}));
    refused(
        over("a.yaml", "pool.size: 1\npool: {size: 2}", ""),
        &["/pool/size", "two keys"],
    );
}

#[test]
fn a_logger_of_quarkus_is_overridden_in_either_form() {
    let forms = [
        ("properties", "quarkus.log.category.\"org.example\".level=N"),
        (
            "yaml",
            "quarkus: {log: {category: {org.example: {level: N}}}}",
        ),
    ];
    for (kind, text) in forms {
        for (later_kind, later) in forms {
            let both = [
                (&*format!("a.{kind}"), &*text.replace('N', "INFO"), ""),
                (&format!("b.{later_kind}"), &later.replace('N', "DEBUG"), ""),
            ];
            let (sources, spec) = stack(&both, "files: [{path: a.properties}]");
            assert_eq!(
                sources.file(&spec, "a.properties"),
                "quarkus.log.category.\"org.example\".level=DEBUG\n",
                "{later} over {text}"
            );
        }
    }
    let others = [
        ("a.properties", "m.org.level=a", ""),
        ("b.properties", "m.\"org.example\".level=b", ""),
    ];
    let (sources, spec) = stack(&others, "files: [{path: a.properties}]");
    assert_eq!(
        sources.file(&spec, "a.properties"),
        "m.org.level=a\nm.\"org.example\".level=b\n"
    );
}

#[test]
fn a_number_in_a_path_names_an_item_of_a_list() {
    let expected = json!([
        {"name": "mail"},
        {"name": "pager", "timeout": 30, "loud": true, "http": {"tls": true}, "token": "t"},
        {"name": "chat"},
    ]);
    let dotted = [("receivers.1.timeout", "30"), ("receivers.1.token", "t")];
    for case in [
        flat(&[("timeout", "30"), ("token", "t")], "at: /receivers/1", ""),
        flat(&dotted, "", ""),
        flat(&dotted, "keys: Nested", ""),
        over(
            "a.properties",
            "receivers.1.timeout=30\nreceivers.1.token=t",
            "",
        ),
        over("a.yaml", "receivers.1: {timeout: 30, token: t}", ""),
        over("a.yaml", "{timeout: 30, token: t}", "at: /receivers/1"),
    ] {
        assert_eq!(value(case)["receivers"], expected);
    }
    let replaced = value(over("a.properties", "receivers[0].name=only", ""));
    assert_eq!(replaced["receivers"], json!([{"name": "only"}]));
    refused(
        over("a.properties", "receivers[1].name=x", ""),
        &["hosts.1.port"],
    );
}

#[test]
fn a_password_in_an_item_makes_its_list_secret() {
    let (sources, spec) = over("secret", "hunter2", "at: /receivers/1/token");
    let bundle = sources.resolve(&spec).unwrap();
    assert!(bundle.files["all.json"].secret);
    assert!(!String::from_utf8_lossy(&bundle.provenance).contains("hunter2"));
    assert_eq!(sources.value(&spec)["receivers"][1]["token"], "hunter2");
}

#[test]
fn a_path_that_would_discard_an_object_or_a_list_is_refused() {
    for (case, parts) in [
        (
            over("one", "x", "at: /receivers/0/hooks/0/key"),
            ["/receivers/0", "this item lacks"],
        ),
        (over("secret", "x", "at: /db"), ["/db", "an object"]),
        (over("a.yaml", "[1]", "at: /db"), ["/db", "a list"]),
        (
            over("a.yaml", "name: x", "at: /receivers"),
            ["/receivers", "number of an item"],
        ),
        (
            over("a.yaml", "name: x", "at: /receivers/3"),
            ["/receivers", "3 items"],
        ),
        (
            over("a.yaml", "name: x", "at: /receivers/pager"),
            ["/receivers", "3 items"],
        ),
        (
            over("one", "x", "at: /receivers/1"),
            ["/receivers/1", "an object"],
        ),
        (
            over("a.properties", "receivers.timeout=1", ""),
            ["/receivers", "3 items"],
        ),
        (
            flat(&[("receivers.7.name", "x")], "", ""),
            ["/receivers", "3 items"],
        ),
        (
            flat(&[("receivers.1.http", "x")], "", ""),
            ["/receivers/1/http", "an object"],
        ),
        (flat(&[("db", "x")], "", ""), ["/db", "an object"]),
    ] {
        refused(case, &parts);
    }
}

#[test]
fn a_value_that_a_document_writes_at_a_key_replaces_any_other() {
    let merged = value(over(
        "a.yaml",
        "{db: x, receivers: {'1': y}, pool: [1]}",
        "",
    ));
    let found = json!([merged["db"], merged["receivers"], merged["pool"]]);
    assert_eq!(found, json!(["x", {"1": "y"}, [1]]));
    let merged = value(over("a.yaml", "http: none", "at: /receivers/1"));
    assert_eq!(merged["receivers"][1]["http"], "none");
    assert_eq!(
        value(over("a.yaml", "[1]", "at: /receivers"))["receivers"],
        json!([1])
    );
    assert_eq!(
        value(over("a.yaml", "# none", "at: /receivers"))["receivers"][2]["name"],
        "chat"
    );
}

#[test]
fn a_key_without_a_value_deletes_nothing() {
    let both = [
        ("a.yaml", "db: {host: h}", ""),
        ("b.yaml", "db:\n#  host: x\nprocessors:\n  batch:\n", ""),
    ];
    let (sources, spec) = stack(&both, "files: [{path: a.yaml}]");
    assert_eq!(
        sources.file(&spec, "a.yaml"),
        "db:\n  host: h\nprocessors:\n  batch:\n"
    );
    assert_eq!(sources.warnings(&spec), "");
    refused(over("a.yaml", "zip:", ""), &["/zip", "null to delete"]);
    refused(
        over("a.yaml", "receivers:", "format: Yaml"),
        &["/receivers", "a list"],
    );
    for null in ["null", "~"] {
        assert_eq!(
            value(over("a.yaml", &format!("db: {null}"), "")).get("db"),
            None
        );
    }
    let spring = [("a.yaml", "a: b\nprefix:\n", "profiles: [prod]")];
    let (sources, spec) = stack(&spring, "files: [{path: a.properties}]");
    assert_eq!(sources.file(&spec, "a.properties"), "a=b\nprefix=\n");
}

#[test]
fn a_null_that_kubectl_has_dropped_is_refused_unless_the_annotation_is_stale() {
    let problems = |stored: &str, applied: Value| {
        let mut config = config(&format!(
            "layers: [{{name: base, inline: {{mock: true, port: 1}}}}, {{name: own, inline: {stored}}}]"
        ));
        let manifest = json!({"spec": {"layers": [{"name": "own", "inline": applied}]}});
        config.metadata.annotations = Some([(LAST_APPLIED.into(), manifest.to_string())].into());
        let result = resolve(&config, &TestSources::default().0);
        result.err().map(|problems| problems.to_string())
    };
    let refusal = problems("{port: 2}", json!({"port": 2, "mock": null})).unwrap();
    assert!(
        refusal.starts_with("layer own, /mock: `kubectl apply` has dropped"),
        "{refusal}"
    );
    assert_eq!(
        problems("{port: 3}", json!({"port": 2, "mock": null})),
        None
    );
    assert_eq!(
        problems("{port: 2, mock: null}", json!({"port": 2, "mock": null})),
        None
    );
    assert_eq!(
        problems("{port: 2}", json!({"port": 2, "other": null})),
        None
    );
}
