//! What layers say is kept, or rejected with the place and the way out.

use quorate_resolve::{
    Merged, ProblemKind::*, Provenance, Syntax, entries, keys::join, merge, parse, position_of,
};
use serde_json::{Value, json};

use crate::support::{TestSources, config};

fn merged(sources: &TestSources, spec: &str) -> Merged {
    merge(&config(spec), &sources.0).unwrap_or_else(|problems| panic!("{problems}"))
}

/// ConfigMaps `m0`, `m1` … with these keys and texts, and a layer for each.
fn layered(documents: &[(&str, &str)]) -> (TestSources, String) {
    let mut sources = TestSources::default();
    let mut layers = Vec::new();
    for (index, (key, text)) in documents.iter().enumerate() {
        let name = format!("m{index}");
        sources = sources.map(&name, &[(key, text.as_bytes())]);
        layers.push(format!(
            "{{name: l{index}, configMapRef: {{name: {name}, key: {key}}}}}"
        ));
    }
    (sources, format!("layers: [{}]", layers.join(", ")))
}

/// The merged value as the lines of a flat file.
fn lines(merged: &Merged) -> Vec<String> {
    entries(&merged.tree)
        .iter()
        .map(|entry| match entry.value.to_json() {
            Value::String(text) => format!("{}={text}", join(&entry.path)),
            other => format!("{}={other}", join(&entry.path)),
        })
        .collect()
}

#[track_caller]
fn assert_lines(documents: &[(&str, &str)], expected: &[&str]) {
    let (sources, spec) = layered(documents);
    assert_eq!(lines(&merged(&sources, &spec)), expected);
}

#[test]
fn keys_keep_the_order_of_their_documents() {
    let routes = "zuul:\n  vip: /vip/**\n  all: /**\nbeta: 1\n";
    assert_lines(
        &[
            ("a.yaml", routes),
            ("b.yaml", "alpha: 1\nzuul: {all: /all, new: /new}\n"),
        ],
        &[
            "zuul.vip=/vip/**",
            "zuul.all=/all",
            "zuul.new=/new",
            "beta=1",
            "alpha=1",
        ],
    );
    assert_lines(
        &[("a.json", "{\"z\": 1, \"a\": {\"y\": 1, \"b\": 1}}")],
        &["z=1", "a.y=1", "a.b=1"],
    );
    assert_lines(
        &[(
            "a.toml",
            "z = 1\na = 1\n[y]\nk = 1\nb = {d = 1, c = 1}\n[b]\nk = 1\n",
        )],
        &["z=1", "a=1", "y.k=1", "y.b.d=1", "y.b.c=1", "b.k=1"],
    );
    assert_lines(
        &[("a.properties", "z=1\na.y=1\na.b=1\n")],
        &["z=1", "a.y=1", "a.b=1"],
    );
    assert_lines(&[("a.env", "Z=1\nA=1\n")], &["Z=1", "A=1"]);
}

#[test]
fn a_key_of_properties_has_a_value_and_keys_below() {
    let log4j = "log4j.rootLogger=INFO, out\nlog4j.appender.out=Console\nlog4j.appender.out.layout=Pattern\n\
                 log4j.appender.out.layout.Conversion=%m%n\n";
    let all = [
        "log4j.rootLogger=INFO, out",
        "log4j.appender.out=Console",
        "log4j.appender.out.layout=Pattern",
        "log4j.appender.out.layout.Conversion=%m%n",
    ];
    assert_lines(&[("a.properties", log4j)], &all);
    // A scalar replaces the value alone, a null all, and an object adds keys.
    let over = |document: &str| {
        let (sources, spec) = layered(&[("a.properties", log4j), ("b.yaml", document)]);
        lines(&merged(&sources, &spec))
    };
    let mut expected = all;
    expected[1] = "log4j.appender.out=File";
    assert_eq!(over("log4j: {appender: {out: File}}"), expected);
    assert_eq!(
        over("log4j: {appender: {out: null}}"),
        [all[0], "log4j.appender={}"]
    );
    assert_eq!(
        over("log4j: {appender: {out: {layout: {Conversion: null}}}}"),
        all[..3]
    );
    assert_eq!(
        over("log4j: {appender: {out: {file: x}}}")[4],
        "log4j.appender.out.file=x"
    );
}

#[test]
fn only_flat_documents_keep_both() {
    let both = ["a=1", "a.b=2"];
    assert_lines(&[("a.properties", "a=1"), ("b.properties", "a.b=2")], &both);
    assert_lines(&[("a.properties", "a.b=2"), ("b.properties", "a=1")], &both);
    // The key stays flat when another layer overrides its value.
    assert_lines(
        &[
            ("a.properties", "a=0"),
            ("b.yaml", "a: 1"),
            ("c.properties", "a.b=2"),
        ],
        &both,
    );
    // Everything else is RFC 7396.
    assert_lines(
        &[("a.yaml", "a: {b: 2}"), ("b.properties", "a=1")],
        &["a=1"],
    );
    assert_lines(
        &[("a.properties", "a=1"), ("b.yaml", "a: {b: 2}")],
        &["a.b=2"],
    );
    assert_lines(
        &[
            ("a.properties", "a[0]=1\na[1]=2"),
            ("b.properties", "a[0]=3"),
        ],
        &["a[0]=3"],
    );
}

#[test]
fn provenance_tells_a_value_from_the_keys_below() {
    let (sources, spec) = layered(&[
        ("a.properties", "a=1\na.b=2\na.c=3"),
        ("b.yaml", "a: 4"),
        ("c.properties", "a.b=5"),
        ("d.yaml", "a: {c: null}"),
    ]);
    let merged = merged(&sources, &spec);
    let provenance = Provenance::of(&merged);
    let leaves: Vec<_> = provenance
        .leaves
        .iter()
        .map(|(key, layers)| (key.as_str(), layers.clone()))
        .collect();
    assert_eq!(leaves, [("/a", vec![1, 0]), ("/a/b", vec![2, 0])]);
    assert_eq!(provenance.deleted["/a/c"], [3, 0]);
    // Schemas and rules find the value below the empty key, documents with nesting have no place.
    assert_eq!(merged.tree.to_json(), json!({"a": {"": 4, "b": "5"}}));
    assert_eq!(merged.tree.value().unwrap_err().pointer, "/a");
}

#[test]
fn a_layer_chooses_how_its_keys_are_read() {
    let sources = TestSources::default()
        .map(
            "m",
            &[
                ("spring.datasource.url", b"jdbc"),
                ("hosts[1]", b"b"),
                ("hosts[0]", b"a"),
            ],
        )
        .map("p", &[("f.properties", b"a.b=1\na[0]=2\na=3\n")]);
    let value = |layer: &str| {
        merged(&sources, &format!("layers: [{{name: l, {layer}}}]"))
            .tree
            .to_json()
    };
    assert_eq!(
        value("keys: Nested, configMapRef: {name: m}")["spring"],
        json!({"datasource": {"url": "jdbc"}})
    );
    assert_eq!(
        value("keys: Nested, configMapRef: {name: m}")["hosts"],
        json!(["a", "b"])
    );
    assert_eq!(value("configMapRef: {name: m}")["hosts[1]"], json!("b"));
    assert_eq!(
        value("keys: Literal, configMapRef: {name: p, key: f.properties}"),
        json!({"a.b": "1", "a[0]": "2", "a": "3"})
    );
    assert_eq!(
        value("keys: Nested, inline: {a.b: 1, a: {c.d: [{e.f: null}]}, x.y: null}"),
        json!({"a": {"b": 1, "c": {"d": [{"e": {"f": null}}]}}, "x": {"y": null}})
    );
    let target = TestSources::default().config("shop", "c", "{}");
    target.assert_rejected(
        "layers: [{name: l, keys: Nested, configRef: {name: c}}]",
        SourceInvalid,
        &["layer l: keys has no effect on a configRef"],
    );
}

#[test]
fn keys_that_form_no_value_are_rejected() {
    for (text, line, pointer, expected) in [
        ("x=1\na[0]=1\na[2]=2", 2, "/a", "no item 1"),
        ("x=1\na[1]=1", 2, "/a", "no item 0"),
        ("a.b[0]=1\na.b.c=2", 1, "/a/b", "two kinds of value"),
        ("x=1\na[0]=1\na=2", 2, "/a", "two kinds of value"),
        ("a[0]=1\na[0].b=2", 1, "/a/0", "two kinds of value"),
    ] {
        let sources = TestSources::default().map("m", &[("f.properties", text.as_bytes())]);
        let spec = "layers: [{name: l, at: /at, configMapRef: {name: m, key: f.properties}}]";
        let problem = sources.problem(spec);
        assert_eq!(
            problem.pointer.as_deref(),
            Some(format!("/at{pointer}").as_str()),
            "{problem}"
        );
        assert_eq!(
            problem.position.map(|position| position.line),
            Some(line),
            "{problem}"
        );
        for part in [
            expected,
            "`keys: Literal`",
            &format!("at line {line} column 1"),
        ] {
            assert!(problem.reason.contains(part), "{part} is not in: {problem}");
        }
    }
}

#[test]
fn nulls_of_the_first_document_are_values() {
    let sources = TestSources::default().map(
        "m",
        &[
            (
                "collector.yaml",
                b"receivers: {otlp: {grpc: , http: }}\nbatch:\n",
            ),
            (
                "over.yaml",
                b"receivers: {otlp: {http: null}}\nabsent: null\n",
            ),
        ],
    );
    let layer = |name: &str, at: &str, key: &str| {
        format!("{{name: {name}, at: {at}, configMapRef: {{name: m, key: {key}, optional: true}}}}")
    };
    let value = |layers: &[String]| sources.value(&format!("layers: [{}]", layers.join(", ")));
    let document = json!({"receivers": {"otlp": {"grpc": null, "http": null}}, "batch": null});
    assert_eq!(value(&[layer("a", "/", "collector.yaml")]), document);
    // Later nulls delete, whether or not there is something to delete.
    let over = layer("b", "/", "over.yaml");
    assert_eq!(
        value(&[layer("a", "/", "collector.yaml"), over.clone()]),
        json!({"receivers": {"otlp": {"grpc": null}}, "batch": null})
    );
    assert_eq!(
        value(&[layer("a", "/", "missing.yaml"), over]),
        json!({"receivers": {"otlp": {}}})
    );
    // Each place has its first document.
    let [one, two] = ["/one", "/two"].map(|at| layer(&at[1..], at, "collector.yaml"));
    assert_eq!(
        value(&[one, two]),
        json!({"one": document, "two": document})
    );
    // A layer above matters only if it has values there.
    for (above, expected) in [
        (
            "region: eu",
            json!({"receivers": {"otlp": {"http": null}}, "absent": null}),
        ),
        ("one: {absent: 1}", json!({"receivers": {"otlp": {}}})),
    ] {
        let above = format!("{{name: all, inline: {{{above}}}}}");
        let one = layer("a", "/one", "over.yaml");
        assert_eq!(value(&[above, one])["one"], expected);
    }
    assert_eq!(
        value(&[
            layer("a", "/one/x", "over.yaml"),
            layer("b", "/one", "over.yaml")
        ])["one"],
        json!({"x": {"receivers": {"otlp": {"http": null}}, "absent": null}, "receivers": {"otlp": {}}})
    );
}

#[test]
fn variables_are_known_to_be_names() {
    let sources = TestSources::default()
        .map("m", &[("p.env", b"http_proxy=a\nHTTP_PROXY=b\nuser=c\n")])
        .map("over", &[("http_proxy", b"d")]);
    let names = |spec: &str, from: &[String]| -> Vec<(String, bool)> {
        let merged = merged(&sources, spec);
        let part = merged.tree.at(from).unwrap();
        let entries = entries(&part);
        entries
            .iter()
            .map(|entry| (join(&entry.path), entry.is_variable))
            .collect()
    };
    let spec = "layers: [{name: env, configMapRef: {name: m, key: p.env}}, {name: over, configMapRef: {name: over}}, \
                {name: in, inline: {user: null, db: {host: h}}}, {name: again, inline: {user: x}}]";
    let expected = [
        ("http_proxy", true),
        ("HTTP_PROXY", true),
        ("user", false),
        ("db.host", false),
    ];
    assert_eq!(
        names(spec, &[]),
        expected.map(|(name, is_variable)| (name.to_owned(), is_variable))
    );
    // Below `at`, they are a part of longer names.
    let spec = "layers: [{name: env, at: /proxy, configMapRef: {name: m, key: p.env}}]";
    assert!(names(spec, &[]).iter().all(|(_, is_variable)| !is_variable));
    assert!(
        names(spec, &["proxy".to_owned()])
            .iter()
            .all(|(_, is_variable)| *is_variable)
    );
}

#[test]
fn numbers_are_exact_or_rejected() {
    for (key, text, expected) in [
        (
            "v.json",
            "{\"a\": [1e300, 18446744073709551615, -9223372036854775808, 1E19]}",
            json!([1e300, u64::MAX, i64::MIN, 1e19]),
        ),
        (
            "v.toml",
            "a = [5e+22, 18446744073709551615, 0xff, 1_000, 0.1]",
            json!([5e22, u64::MAX, 255, 1000, 0.1]),
        ),
        (
            "v.yaml",
            "a: [1e300, 18446744073709551615, 9007199254740993]",
            json!([1e300, u64::MAX, 9_007_199_254_740_993_u64]),
        ),
    ] {
        let (sources, spec) = layered(&[(key, text)]);
        assert_eq!(
            merged(&sources, &spec).tree.to_json()["a"],
            expected,
            "{text}"
        );
    }
    // TOML has no integers beyond 63 bits, so such a file cannot be written.
    let sources = TestSources::default().map("m", &[("v.json", b"{\"a\": 18446744073709551615}")]);
    let spec =
        "{layers: [{name: l, configMapRef: {name: m, key: v.json}}], files: [{path: a.toml}]}";
    sources.assert_rejected(spec, FormatFailed, &["file a.toml", "/a"]);
    for (key, text, column, expected) in [
        (
            "v.json",
            "{\"db\": {\"x\": \"9e99\\\" 1\", \"y\": 1e19, \"limit\": 18446744073709551616}}",
            65,
            "beyond 64 bits",
        ),
        (
            "v.json",
            "{\"db\": {\"limit\": -9223372036854775809}}",
            37,
            "beyond 64 bits",
        ),
        (
            "v.json",
            "{\"db\": {\"limit\": 1e400}}",
            22,
            "beyond the range of doubles",
        ),
        (
            "v.toml",
            "db = {limit = 18446744073709551616}",
            15,
            "beyond 64 bits",
        ),
        (
            "v.toml",
            "db.limit = 1e400",
            12,
            "beyond the range of doubles",
        ),
        ("v.toml", "db.limit = nan", 12, "not finite"),
        (
            "v.yaml",
            "db: {limit: 18446744073709551616}",
            13,
            "beyond 64 bits",
        ),
        (
            "v.yaml",
            "db: {limit: 1e400}",
            13,
            "beyond the range of doubles",
        ),
        ("v.yaml", "db: {limit: .inf}", 13, "not finite"),
    ] {
        let (sources, spec) = layered(&[(key, text)]);
        let problem = sources.problem(&spec);
        assert_eq!(problem.pointer.as_deref(), Some("/db/limit"), "{problem}");
        let place = format!("at line 1 column {column}: ");
        for part in [expected, place.as_str(), "as a string"] {
            assert!(problem.reason.contains(part), "{part} is not in: {problem}");
        }
    }
}

#[test]
fn inline_integers_beyond_63_bits_are_rejected() {
    // 9223372036854775809 and its negative as the API server stores them, and as manifests have
    // them.
    for number in [
        "9223372036854775808",
        "9223372036854775809",
        "1.8446744073709552e19",
        "-9223372036854775808",
        "-9.223372036854775808e18",
        "1e38",
    ] {
        let spec = format!(
            "{{\"layers\": [{{\"name\": \"l\", \"at\": \"/x\", \"inline\": {{\"a\": [{number}]}}}}]}}"
        );
        TestSources::default().assert_rejected(
            &spec,
            SourceInvalid,
            &[
                "layer l, /x/a/0: the API server rounds integers",
                "as a string",
            ],
        );
    }
    // One error names them all.
    let spec = "{\"layers\": [{\"name\": \"l\", \"at\": \"/x\", \"inline\": {\"a\": 1e19, \"b\": [1, 1e20], \"c\": 1e21}}]}";
    TestSources::default().assert_rejected(
        spec,
        SourceInvalid,
        &["layer l, /x/a: ", "the same is true for /x/b/1, /x/c"],
    );
    let spec = "{\"layers\": [{\"name\": \"l\", \"inline\": {\"a\": [9007199254740993, -9223372036854775807, 1e39, 0.5]}}]}";
    assert_eq!(
        merged(&TestSources::default(), spec).tree.to_json(),
        json!({"a": [9_007_199_254_740_993_i64, -i64::MAX, 1e39, 0.5]})
    );
}

#[test]
fn dates_of_toml_stay_dates() {
    let value = parse(b"d = 2026-01-02\nt = [07:32:00]\n", Syntax::Toml).unwrap();
    let found = value.find(&|part| matches!(part, quorate_resolve::Value::DateTime(_)));
    assert_eq!(found, Some(vec!["d".to_owned()]));
    assert_eq!(
        value.to_json(),
        json!({"d": "2026-01-02", "t": ["07:32:00"]})
    );
}

#[test]
fn lines_of_properties_are_those_of_java() {
    // java.util.Properties.load gives the same pairs.
    let text = "a = b\\\r\n   c\n! x\n\tk\\:1\\ 2:v = w\n==x\nempty\ntabs\t\tz\\tq\\z\nu\\u0041=\\ud83d\\ude00\rnext=1\\\n";
    assert_eq!(
        parse(text.as_bytes(), Syntax::Properties)
            .unwrap()
            .to_json(),
        json!({"a": "bc", "k:1 2": "v = w", "": "=x", "empty": "", "tabs": "z\tqz", "uA": "😀", "next": "1"})
    );
    for text in ["a=\\u+123", "a=\\ud83d"] {
        assert!(
            parse(text.as_bytes(), Syntax::Properties).is_err(),
            "{text}"
        );
    }
}

#[test]
fn spring_documents_in_properties_are_rejected() {
    let parsed = |text: &str| parse(text.as_bytes(), Syntax::Properties);
    for text in ["a=1\n#---\nb=2", "a=1\n\n!--- \n\nb=2", "a=1\n!\n#---\nb=2"] {
        let error = parsed(text).unwrap_err();
        assert!(error.reason.contains("a second document"), "{error}");
        assert_eq!(
            text.lines().position(|line| line.contains("---")),
            Some(error.position.line - 1)
        );
    }
    // To Spring Boot, too, these are comments.
    for text in [
        "#---\na=1\nb=2\n#---\n",
        "a=1\n#----\nb=2",
        "a=1\n #---\nb=2",
        "a=1\n# b\n#---\nb=2",
        "a=1\n#---\n# b\nb=2",
        "a=1\n#---\n# b\n#---\nb=2",
    ] {
        assert_eq!(parsed(text).unwrap().to_json(), json!({"a": "1", "b": "2"}));
    }
}

#[test]
fn lines_of_env_are_those_of_shells() {
    let text = "A='it'\\''s'\r\nB= # none\nC=a#b \nexport D=\"x\\$y\"\nE='# no'   # yes\nF='two\nlines'\nG=1\n";
    assert_eq!(
        parse(text.as_bytes(), Syntax::Env).unwrap().to_json(),
        json!({"A": "it's", "B": "", "C": "a#b", "D": "x$y", "E": "# no", "F": "two\nlines", "G": "1"})
    );
    let text = "A=1\nB=a$b$$\nC='$A' # $A\nD=\"\\$A\"\nE=$AA # $A\nserver.port=80\n";
    assert_eq!(
        parse(text.as_bytes(), Syntax::Env).unwrap().to_json(),
        json!({"A": "1", "B": "a$b$$", "C": "$A", "D": "$A", "E": "$AA", "server.port": "80"})
    );
    let text = "export\tA=1\nexport=2\n";
    assert_eq!(
        parse(text.as_bytes(), Syntax::Env).unwrap().to_json(),
        json!({"A": "1", "export": "2"})
    );
    for (text, line) in [("A='a'#b", 1), ("A='x\ny'\nB='z", 3), ("A=1\n\nB\nC=2", 3)] {
        let error = parse(text.as_bytes(), Syntax::Env).unwrap_err();
        assert_eq!(error.position.line, line, "{error}");
    }
}

#[test]
fn values_have_a_position_in_every_syntax() {
    let documents = [
        (Syntax::Yaml, "x: 1\na:\n  b: [1, 2]\n", (3, 10)),
        (
            Syntax::Json,
            "{\"x\": 1,\n \"a\": {\n \"b\": [1, 2]}}",
            (3, 11),
        ),
        (Syntax::Toml, "x = 1\n[a]\nb = [1, 2]\n", (3, 9)),
        (Syntax::Properties, "x=1\na.b[0]=1\n a.b[1]=2\n", (3, 2)),
    ];
    for (syntax, text, expected) in documents {
        let path = ["a", "b", "1"].map(str::to_owned);
        let position = position_of(text.as_bytes(), syntax, &path);
        assert_eq!((position.line, position.column), expected, "{syntax:?}");
    }
    let position = position_of(b"# c\n\nA=1\n", Syntax::Env, &["A".to_owned()]);
    assert_eq!((position.line, position.column), (3, 1));
}
