//! Bad input is rejected with a message that names layer, pointer and reason.

use std::collections::BTreeSet;

use quorate_resolve::{ProblemKind::*, SourceKind, Sources, references, required, resolve};

use crate::support::{TestSources, config, reference};

/// A layer from key `key` of ConfigMap `m`.
fn keyed(key: &str) -> String {
    format!("layers: [{{name: region, configMapRef: {{name: m, key: {key}}}}}]")
}

fn document(key: &str, text: &str) -> TestSources {
    TestSources::default().map("m", &[(key, text.as_bytes())])
}

#[test]
fn all_missing_sources_are_named() {
    let test_sources = TestSources::default().map("there", &[("a", b"1")]);
    let problems = test_sources.problems(
        "{layers: [{name: a, configMapRef: {name: x}}, {name: b, secretRef: {name: y}}, \
         {name: c, configRef: {name: z}}, {name: d, configMapRef: {name: there, key: k}}], \
         files: [{path: f, secretKeyRef: {name: y, key: k}}, {path: g, configMapKeyRef: {name: there, key: k}}]}",
    );
    let messages: Vec<_> = problems.iter().map(ToString::to_string).collect();
    assert!(
        problems.iter().all(|p| p.kind == SourceMissing),
        "{messages:?}"
    );
    for (text, expected) in messages.iter().zip([
        "layer a: ConfigMap shop/x does not exist",
        "layer b: Secret shop/y does not exist",
        "layer c: DistributedConfig shop/z does not exist",
        "layer d: ConfigMap shop/there has no key \"k\"",
        "file f: Secret shop/y does not exist",
        "file g: ConfigMap shop/there has no key \"k\"",
    ]) {
        assert!(text.starts_with(expected), "{text}");
    }
    assert_eq!(messages.len(), 6);
}

#[test]
fn optional_sources_may_be_missing() {
    let test_sources = TestSources::default().map("there", &[("a", b"1")]);
    let bundle = test_sources
        .resolve(
            "{layers: [{name: a, configMapRef: {name: x, optional: true}}, {name: d, at: /d, configMapRef: \
             {name: there, key: k, optional: true}}, {name: c, configRef: {name: z, optional: true}}], files: [{path: \
             all.json}, {path: f, secretKeyRef: {name: y, key: k, optional: true}}]}",
        )
        .unwrap();
    assert_eq!(bundle.files.keys().collect::<Vec<_>>(), ["all.json"]);
    assert_eq!(bundle.files["all.json"].bytes, b"{}\n");
}

#[test]
fn unusable_documents_are_rejected() {
    let deep = |open: &str, close: &str| format!("a: {}{}", open.repeat(70), close.repeat(70));
    let table = [
        ("v.yaml", "a: [1".to_owned(), "YAML at line"),
        ("v.yaml", "a: 1\na: 2".into(), "duplicate key \"a\""),
        (
            "v.yaml",
            "a: {b: {c: 1, c: 2}}".into(),
            "duplicate key \"c\"",
        ),
        ("v.yaml", "a: [{c: 1, c: 2}]".into(), "duplicate key \"c\""),
        ("v.yaml", "1: a\n\"1\": b".into(), "duplicate key \"1\""),
        ("v.yaml", "a: 1\n---\nb: 2".into(), "second document"),
        ("v.yaml", "a: !thing 1".into(), "tags"),
        ("v.yaml", "a: .nan".into(), "not finite"),
        ("v.yaml", "a: -.inf".into(), "not finite"),
        ("v.yaml", "a: 18446744073709551616".into(), "beyond 64 bits"),
        (
            "v.yaml",
            "a: 340282366920938463463374607431768211456".into(),
            "beyond 64 bits",
        ),
        ("v.yaml", "a: -9223372036854775809".into(), "beyond 64 bits"),
        (
            "v.yaml",
            "{x: &x 1, a: {<<: *x}}".into(),
            "<< takes a mapping",
        ),
        ("v.yaml", "? [a]\n: 1".into(), "a key must be a string"),
        ("v.yaml", deep("[", "]"), "nested deeper than 64"),
        (
            "v.yaml",
            "[1, 2]".into(),
            "not an object; place it below one with `at`",
        ),
        ("v.json", "{\"a\": 1,".into(), "JSON at line 1 column"),
        (
            "v.json",
            "{\"a\": 1, \"a\": 2}".into(),
            "duplicate key \"a\"",
        ),
        (
            "v.json",
            "{\"a\": {\"b\": 1, \"b\": 2}}".into(),
            "duplicate key \"b\"",
        ),
        ("v.json", "{} {}".into(), "trailing"),
        (
            "v.json",
            "{\"a\": 18446744073709551616}".into(),
            "beyond 64 bits",
        ),
        (
            "v.json",
            "{\"a\": -9223372036854775809}".into(),
            "beyond 64 bits",
        ),
        (
            "v.json",
            format!("{{\"a\": {}{}}}", "[".repeat(70), "]".repeat(70)),
            "nested deeper than 64",
        ),
        ("v.toml", "a = ".into(), "TOML at line 1 column"),
        ("v.toml", "a = 1\na = 2".into(), "duplicate key"),
        ("v.toml", "a = inf".into(), "not finite"),
        ("v.toml", "a = 18446744073709551616".into(), "TOML"),
        (
            "v.toml",
            deep("[", "]").replace(": ", " = "),
            "nested deeper than 64",
        ),
        (
            "v.properties",
            format!("{}a=1", "a.".repeat(70)),
            "nested deeper than 64",
        ),
        (
            "v.properties",
            "a=1\na=2".into(),
            "line 2 column 1: duplicate key \"a\"",
        ),
        ("v.properties", "a=1\na[0]=2".into(), "two kinds of value"),
        ("v.properties", "a=\\u12".into(), "four hexadecimal digits"),
        (
            "v.env",
            "A=1\nA=2".into(),
            "line 2 column 1: duplicate key \"A\"",
        ),
        ("v.env", "A".into(), "no \"=\""),
        ("v.env", "A+B=1".into(), "key \"A+B\""),
        (
            "v.env",
            "A=1\nB=\"http://${A}:80\"".into(),
            "line 2 column 1: the value refers to A,",
        ),
        ("v.env", "A=\"x".into(), "not closed"),
    ];
    for (key, text, expected) in table {
        let problem = document(key, &text).problem(&keyed(key));
        let messages = problem.to_string();
        assert_eq!(problem.kind, SourceInvalid, "{messages}");
        assert!(
            messages.starts_with("layer region") && messages.contains(expected),
            "{expected:?} is not in: {messages}"
        );
    }
}

#[test]
fn text_must_be_utf8() {
    let test_sources = TestSources::default().map("m", &[("v.yaml", b"a: \xff"), ("ok", b"x")]);
    test_sources.assert_rejected(
        &keyed("v.yaml"),
        SourceInvalid,
        &[
            "layer region",
            "\"v.yaml\" of ConfigMap shop/m",
            "not UTF-8",
        ],
    );
    let warnings = test_sources.warnings("layers: [{name: all, configMapRef: {name: m}}]");
    assert!(
        warnings.contains("\"v.yaml\" of ConfigMap shop/m is not UTF-8"),
        "{warnings}"
    );
    // Copied files may have any bytes.
    let bundle = test_sources
        .resolve("files: [{path: k.bin, configMapKeyRef: {name: m, key: v.yaml}}]")
        .unwrap();
    assert_eq!(bundle.files["k.bin"].bytes, b"a: \xff");
}

#[test]
fn alias_bombs_are_rejected_cheaply() {
    let mut laughs = "a0: &a0 [lol, lol, lol, lol, lol, lol, lol, lol, lol]\n".to_owned();
    for level in 1..12 {
        let alias = format!("*a{}", level - 1);
        laughs += &format!("a{level}: &a{level} [{}]\n", [alias.as_str(); 9].join(", "));
    }
    let problem = document("v.yaml", &laughs).problem(&keyed("v.yaml"));
    assert_eq!(problem.kind, SourceInvalid);
    assert!(
        problem.reason.contains("too large") || problem.reason.contains("repetition limit"),
        "{problem}"
    );
    // One long text, many times.
    let long = format!(
        "a: &a \"{}\"\nb: [{}]",
        "x".repeat(100_000),
        vec!["*a"; 1000].join(", ")
    );
    document("v.yaml", &long).assert_rejected(&keyed("v.yaml"), SourceInvalid, &["too large"]);
    // Aliases themselves are allowed.
    assert_eq!(
        document("v.yaml", "a: &a [1]\nb: *a").value(&keyed("v.yaml")),
        serde_json::json!({"a": [1], "b": [1]})
    );
}

#[test]
fn nesting_includes_the_layers_pointer() {
    let at = "/x".repeat(60);
    let spec = |depth: usize| {
        let inline = format!("{}1{}", "{a: ".repeat(depth), "}".repeat(depth));
        format!("layers: [{{name: l, at: {at}, inline: {inline}}}]")
    };
    TestSources::default().assert_rejected(
        &spec(5),
        SourceInvalid,
        &["layer l", "/x/x", "nested deeper"],
    );
    TestSources::default().resolve(&spec(4)).unwrap();
    TestSources::default().assert_rejected(
        &format!(
            "layers: [{{name: l, at: {}, inline: {{a: 1}}}}]",
            "/x".repeat(500)
        ),
        SourceInvalid,
        &["layer l", "nested deeper"],
    );
    TestSources::default().assert_rejected(
        "layers: [{name: l, at: x, inline: {}}]",
        SourceInvalid,
        &["layer l", "not a JSON pointer"],
    );
}

#[test]
fn unsafe_paths_are_rejected() {
    let long = "é".repeat(128);
    let longer = vec!["d"; 600].join("/");
    let table = [
        ("/etc/passwd", "absolute"),
        ("../x", "leaves"),
        ("a/../../x", "leaves"),
        ("..data", "reserved"),
        ("..x/y", "reserved"),
        ("a//b", "empty"),
        ("a/./b", "empty"),
        ("a/", "empty"),
        ("", "empty"),
        ("a\\b", "backslash"),
        ("a\u{7}b", "control"),
        (&long, "256 bytes"),
        (&longer, "1199 bytes"),
    ];
    for (path, expected) in table {
        let spec = format!(
            "files: [{{path: {}, format: Json}}]",
            serde_json::to_string(path).unwrap()
        );
        TestSources::default().assert_rejected(&spec, PathInvalid, &[expected]);
    }
    TestSources::default().assert_rejected(
        "files: [{path: a, format: Json}, {path: a, format: Json}]",
        PathInvalid,
        &["file a", "two files"],
    );
    TestSources::default().assert_rejected(
        "files: [{path: a/b, format: Json}, {path: a, format: Json}]",
        PathInvalid,
        &["file a/b", "\"a\" would be both a file and a directory"],
    );
    for fine in ["a..b", "a/..b", ".hidden", "a/b/c", "ä ö"] {
        TestSources::default()
            .resolve(&format!("files: [{{path: {fine:?}, format: Json}}]"))
            .unwrap();
    }
    let both = TestSources::default()
        .problems("files: [{path: /a, format: Json}, {path: ../b, format: Json}]");
    assert_eq!(both.len(), 2);
}

#[test]
fn an_oversized_bundle_names_its_largest_files() {
    let big = "x".repeat(600_000);
    let test_sources = TestSources::default().map(
        "m",
        &[("a", big.as_bytes()), ("b", big.as_bytes()), ("c", b"1")],
    );
    let spec = "files: [{path: a.bin, configMapKeyRef: {name: m, key: a}}, {path: b.bin, configMapKeyRef: {name: m, \
                key: b}}, {path: c.bin, configMapKeyRef: {name: m, key: c}}]";
    test_sources.assert_rejected(
        spec,
        TooLarge,
        &[
            "1048576",
            "120",
            "a.bin (600000), b.bin (600000), c.bin (1)",
        ],
    );
}

#[test]
fn oversized_provenance_is_dropped() {
    let keys: String = (0..12_000).map(|i| format!("k{i:05}: {i}\n")).collect();
    let bundle = document("v.yaml", &keys).resolve(&keyed("v.yaml")).unwrap();
    assert!(!bundle.provenance.is_empty());
    let keys: String = (0..40_000).map(|i| format!("k{i:05}: {i}\n")).collect();
    let bundle = document("v.yaml", &keys).resolve(&keyed("v.yaml")).unwrap();
    assert_eq!(bundle.provenance, br#"{"mergeRules":3}"#);
    assert!(bundle.size() < 1 << 20);
}

const SHARED: &str = "{sharedWith: [shop], layers: [{name: base, inline: {a: 1}}, {name: creds, secretRef: {name: s}}]}";

#[test]
fn each_reference_needs_consent_of_its_target() {
    let spec = "layers: [{name: platform, configRef: {name: defaults, namespace: infra}}]";
    let denied = TestSources::default().config(
        "infra",
        "defaults",
        "layers: [{name: base, inline: {a: 1}}]",
    );
    denied.assert_rejected(
        spec,
        ReferenceDenied,
        &[
            "layer platform",
            "infra/defaults",
            "namespace shop",
            "spec.sharedWith",
        ],
    );
    let shared = TestSources::default().config(
        "infra",
        "defaults",
        "{sharedWith: ['*'], layers: [{name: b, inline: {a: 1}}]}",
    );
    assert_eq!(shared.value(spec), serde_json::json!({"a": 1}));
    // The second reference must be shared with infra, not with shop.
    let hop = "{sharedWith: [shop], layers: [{name: up, configRef: {name: top, namespace: root}}]}";
    let top = "{sharedWith: [shop], layers: [{name: base, inline: {a: 1}}]}";
    let test_sources = TestSources::default()
        .config("infra", "defaults", hop)
        .config("root", "top", top);
    test_sources.assert_rejected(
        spec,
        ReferenceDenied,
        &["layer platform/up", "root/top", "namespace infra"],
    );
    // The references of a config that is not shared are not followed.
    let asked = references(&config(spec), &denied.0);
    assert_eq!(
        asked,
        BTreeSet::from([reference(
            SourceKind::DistributedConfig,
            "infra",
            "defaults"
        )])
    );
    let denied = TestSources::default().config(
        "infra",
        "defaults",
        "layers: [{name: base, secretRef: {name: s}}]",
    );
    assert_eq!(references(&config(spec), &denied.0).len(), 1);
    let shared = TestSources::default().config("infra", "defaults", SHARED);
    assert!(references(&config(spec), &shared.0).contains(&reference(
        SourceKind::Secret,
        "infra",
        "s"
    )));
}

#[test]
fn cycles_and_long_chains_are_rejected() {
    let to = |name: &str| format!("layers: [{{name: up, configRef: {{name: {name}}}}}]");
    let cycle =
        TestSources::default()
            .config("shop", "a", &to("b"))
            .config("shop", "b", &to("web"));
    cycle.assert_rejected(
        &to("a"),
        ReferenceCycle,
        &["layer up/up/up", "shop/web -> shop/a -> shop/b -> shop/web"],
    );
    TestSources::default().assert_rejected(&to("web"), ReferenceCycle, &["shop/web -> shop/web"]);
    let chain = |hops: usize| {
        (1..=hops).fold(TestSources::default(), |test_sources, hop| {
            let spec = if hop == hops {
                "layers: [{name: end, inline: {a: 1}}]".into()
            } else {
                to(&format!("c{}", hop + 1))
            };
            test_sources.config("shop", &format!("c{hop}"), &spec)
        })
    };
    assert_eq!(chain(8).value(&to("c1")), serde_json::json!({"a": 1}));
    assert_eq!(chain(9).problem(&to("c1")).kind, ReferenceTooDeep);
    // The config is reached by a short chain and, already merged, by one that is too long.
    let both = chain(8).config("shop", "d", &to("c1"));
    let spec = "layers: [{name: x, configRef: {name: c1}}, {name: y, configRef: {name: d}}]";
    assert_eq!(both.problem(spec).kind, ReferenceTooDeep);
}

#[test]
fn diamond_references_are_resolved_once() {
    let twice = |name: &str| {
        format!(
            "layers: [{{name: l, at: /l, configRef: {{name: {name}}}}}, {{name: r, at: /r, configRef: {{name: {name}}}}}]"
        )
    };
    let layers: Vec<_> = (0..30)
        .map(|i| format!("{{name: l{i}, at: /l{i}, configRef: {{name: b}}}}"))
        .collect();
    let layers = format!("layers: [{}]", layers.join(", "));
    let wide = TestSources::default()
        .config("shop", "a", &layers)
        .config("shop", "b", &layers.replace("name: b}", "name: c}"))
        .config("shop", "c", "layers: [{name: base, inline: {a: 1}}]");
    assert!(
        wide.problems(&layers.replace("name: b}", "name: a}"))
            .iter()
            .all(|p| p.kind == SourceInvalid)
    );
    let test_sources = TestSources::default()
        .config("shop", "a", &twice("b"))
        .config("shop", "b", &twice("c"))
        .config("shop", "c", "layers: [{name: base, inline: {a: 1}}]");
    assert_eq!(test_sources.value(&twice("a"))["l"]["r"]["l"]["a"], 1);
}

#[test]
fn the_number_of_referenced_configs_is_limited() {
    let layers = |from: usize, to: usize| {
        let layers: Vec<_> = (from..to)
            .map(|i| format!("{{name: l{i}, configRef: {{name: c{i}}}}}"))
            .collect();
        format!("layers: [{}]", layers.join(", "))
    };
    let spec = layers(0, 100);
    assert_eq!(required(&config(&spec), &Sources::default()).len(), 65);
    TestSources::default().assert_rejected(&spec, ReferenceTooDeep, &["more than 64 configs"]);
}

#[test]
fn required_sources_shrink_to_nothing() {
    let spec = "layers: [{name: platform, configRef: {name: defaults, namespace: infra}}, {name: m, configMapRef: {name: m}}]";
    let root = config(spec);
    let mut sources = Sources::default();
    let first = required(&root, &sources);
    assert_eq!(
        first.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["DistributedConfig infra/defaults", "ConfigMap shop/m"]
    );
    sources.configs = TestSources::default()
        .config("infra", "defaults", SHARED)
        .0
        .configs;
    sources
        .keys
        .insert(reference(SourceKind::ConfigMap, "shop", "m"), None);
    let second = required(&root, &sources);
    assert_eq!(
        second.iter().map(ToString::to_string).collect::<Vec<_>>(),
        ["Secret infra/s"]
    );
    sources
        .keys
        .insert(reference(SourceKind::Secret, "infra", "s"), None);
    assert!(required(&root, &sources).is_empty());
    let problems = resolve(&root, &sources).unwrap_err();
    assert_eq!(problems.0.len(), 2, "{problems}");
    assert_eq!(
        problems.0[0].location.layer().as_deref(),
        Some("platform/creds")
    );
}

#[test]
fn a_referenced_config_is_validated() {
    let target = "{layers: [{name: base, inline: {a: 1}}], validation: {rules: [{rule: self.a > 1, message: a is small}]}}";
    let test_sources = TestSources::default().config("shop", "defaults", target);
    let spec =
        "layers: [{name: platform, configRef: {name: defaults}}, {name: fix, inline: {a: 2}}]";
    test_sources.assert_rejected(spec, ValidationFailed, &["layer platform", "a is small"]);
}

#[test]
fn formats_name_what_they_cannot_represent() {
    let table = [
        ("a.toml", "{a: [null]}", "/a/0: TOML has no null"),
        (
            "a.properties",
            "{a: [null]}",
            "/a/0: .properties files have no null",
        ),
        (
            "a.properties",
            "{a.b: 1, a: {b: 2}}",
            "two values would have the key \"a.b\"",
        ),
        (
            "a.env",
            "{a-b: 1}",
            "\"A-B\" is not a valid name of a variable",
        ),
        (
            "a.env",
            "{ab: 1, AB: 2}",
            "two values would have the key \"AB\"",
        ),
        (
            "a.env",
            "{a_b: 1, a: {b: 2}}",
            "two values would have the key \"A_B\"",
        ),
        (
            "a.env",
            "{1a: 1}",
            "\"1A\" is not a valid name of a variable",
        ),
        (
            "a.conf",
            "{a: 1}",
            "text needs a string, but the value is an object",
        ),
    ];
    for (path, inline, expected) in table {
        let spec =
            format!("{{layers: [{{name: l, inline: {inline}}}], files: [{{path: {path}}}]}}");
        TestSources::default().assert_rejected(
            &spec,
            FormatFailed,
            &[&format!("file {path}"), expected],
        );
    }
    TestSources::default().assert_rejected(
        "files: [{path: a.json, from: /x/y}]",
        FormatFailed,
        &["file a.json, /x/y", "nothing at"],
    );
    TestSources::default().assert_rejected(
        "files: [{path: a.json, mode: 512}]",
        FormatFailed,
        &["file a.json", "mode 512"],
    );
}

#[test]
fn many_problems_are_counted() {
    let files: Vec<_> = (0..100)
        .map(|i| format!("{{path: ../{i}, format: Json}}"))
        .collect();
    let problems = TestSources::default().problems(&format!("files: [{}]", files.join(", ")));
    assert_eq!(problems.len(), 33);
    assert_eq!(
        (problems[32].kind, problems[32].reason.as_str()),
        (Omitted, "and more")
    );
}

#[test]
fn the_total_size_of_layers_is_limited() {
    let text = "x".repeat(1_000_000);
    let layers = |count: usize| {
        let layers: Vec<_> = (0..count)
            .map(|i| format!("{{name: l{i}, at: /l{i}, configMapRef: {{name: m}}}}"))
            .collect();
        format!(
            "{{layers: [{}], files: [{{path: a, template: x}}]}}",
            layers.join(", ")
        )
    };
    let test_sources = TestSources::default().map("m", &[("k", text.as_bytes())]);
    test_sources.resolve(&layers(30)).unwrap();
    assert!(
        test_sources
            .problems(&layers(40))
            .iter()
            .all(|p| p.kind == SourceInvalid && p.reason.contains("too large"))
    );
}

#[test]
fn long_keys_count_for_each_value_below() {
    // Provenance alone would have 15 GB.
    let members: String = (0..30_000).map(|i| format!("  c{i}: 1\n")).collect();
    let text = format!("? {}\n:\n{members}", "k".repeat(500_000));
    document("v.yaml", &text).assert_rejected(&keyed("v.yaml"), SourceInvalid, &["too large"]);
}

#[test]
fn a_chain_beyond_the_limit_names_the_limit() {
    let chain = |hops: usize, fields: &str| {
        let spec = |n: usize| match n {
            0 => "{}".to_owned(),
            _ => format!(
                "layers: [{{name: a, configRef: {{name: c{}, {fields}}}}}]",
                n - 1
            ),
        };
        let all = (0..hops).fold(TestSources::default(), |all, n| {
            all.config("shop", &format!("c{n}"), &spec(n))
        });
        // As in the operator and the plugin, the snapshot has only what was asked for.
        let (root, mut fetched) = (crate::support::config(&spec(hops)), TestSources::default());
        while let Some(next) = quorate_resolve::required(&root, &fetched.0).pop_first() {
            let config = all.0.configs[&next].clone();
            fetched.0.configs.insert(next, config);
        }
        (fetched, spec(hops))
    };
    for fields in ["", "optional: true"] {
        let (sources, spec) = chain(8, fields);
        assert!(sources.resolve(&spec).is_ok());
        let (sources, spec) = chain(9, fields);
        sources.assert_rejected(&spec, ReferenceTooDeep, &["9 hops", "at most 8"]);
    }
}

#[test]
fn a_rule_that_cannot_be_evaluated_dumps_no_value() {
    for rule in [
        "self.text > self.n",
        "self.text + self.map == 1",
        "self.n / 0 == 1",
        "self.n % 0 == 1",
        "self.n * 9223372036854775807 > 0",
        "self.list[5] == 1",
        "self.list[self.map] == 1",
        "self.map[self.list] == 1",
        "self.n.startsWith('a')",
        "size(self.n) == 1",
        "int(self.map) == 1",
        "int(self.text) == 1",
        "self.n.all(x, x)",
        "{self.map: 1} == {}",
        "{self.n: 1, self.n: 2} == {}",
        "self.n && true",
        "-self.text == 1",
        "self.text in self.n",
        "self.list.x == 1",
        "max(self.text, self.n) == 1",
    ] {
        let spec = format!(
            "{{layers: [{{name: l, inline: {{text: a, n: 5, list: [1], map: {{k: v}}}}}}], \
             validation: {{rules: [{{rule: {rule:?}}}]}}}}"
        );
        let problem = TestSources::default().problem(&spec).to_string();
        for dump in ["String(", "Int(", "Map(", "List(", "Map {"] {
            assert!(!problem.contains(dump), "{rule}: {problem}");
        }
    }
}
