//! Files as people have them. Each remedy that a message names is followed.

use quorate_resolve::ProblemKind::*;
use serde_json::json;

use crate::support::TestSources;

fn with(key: &str, text: &str) -> TestSources {
    TestSources::default().map("m", &[(key, text.as_bytes())])
}

fn layer(key: &str, fields: &str) -> String {
    format!("layers:\n- {{name: l, configMapRef: {{name: m, key: {key}}}, {fields}}}\n")
}

#[test]
fn a_single_value_keeps_its_characters() {
    let (plain, as_text) = (layer("k", "at: /v"), layer("k", "at: /v, format: Text"));
    for text in [
        "#k3",
        "blue #42",
        "12e4",
        "1.10",
        "0x1F",
        "True",
        "null",
        "~",
        "",
        " a ",
        "&a b",
        "|",
        "---A\nB\n",
    ] {
        assert_eq!(with("k", text).value(&plain), json!({"v": text}));
    }
    assert_eq!(with("k", "8080").value(&plain), json!({"v": 8080}));
    for text in ["a: b", "[a]", "'a'", "a\n", "*a", "0123", "@a", "{a"] {
        let sources = with("k", text);
        let message = sources.resolve(&plain).map_or_else(
            |problems| problems.to_string(),
            |_| sources.warnings(&plain),
        );
        assert!(message.contains("`format"), "{text}: {message}");
        assert_eq!(
            (sources.value(&as_text), sources.warnings(&as_text)),
            (json!({"v": text}), String::new())
        );
    }
    let over = "layers: [{name: a, inline: {v: {x: 1}}}, {name: l, at: /v, configMapRef: {name: m, key: k}}]";
    assert_eq!(with("k", "# none\n").value(over), json!({"v": {"x": 1}}));
}

#[test]
fn format_names_the_syntax_of_any_key() {
    for (format, text) in [
        ("Toml", "# c\na = 'b'\n"),
        ("Env", "# c\na=b\n"),
        ("Ini", "; c\na = b\n"),
        ("Properties", "# c\na b\n"),
        ("Json", "// ü\n{\"a\": /* c */ \"b\",\n}"),
    ] {
        with("x.conf", text).assert_rejected(&layer("x.conf", ""), SourceInvalid, &["`format`"]);
        // TOML forbids a lone carriage return.
        for end in ["\n", "\r\n", "\r"]
            .into_iter()
            .filter(|end| (format, *end) != ("Toml", "\r"))
        {
            assert_eq!(
                with("x.conf", &text.replace('\n', end))
                    .value(&layer("x.conf", &format!("format: {format}"))),
                json!({"a": "b"})
            );
        }
    }
    for broken in [
        "{\"a\": 1,",
        "{\"a\": 1 /* }",
        "/* {\"a\": 1}",
        "{\"a\": [1,,2]}",
    ] {
        assert_eq!(
            with("v.json", broken).problem(&layer("v.json", "")).kind,
            SourceInvalid,
            "{broken}"
        );
    }
}

#[test]
fn binary_data_becomes_a_file_and_blocks_no_key() {
    let sources = TestSources::default().secret("s", &[("store", b"\xfe\xed"), ("text", b"/u0=")]);
    let spec = |file: &str| {
        format!("{{layers: [{{name: s, secretRef: {{name: s}}}}], files: [{{path: f, {file}}}]}}")
    };
    let (decoded, copied) = (
        spec(r#"template: "{{ text|b64decode }}\n""#),
        spec("secretKeyRef: {name: s, key: store}"),
    );
    for spec in [&decoded, &copied] {
        let file = &sources.resolve(spec).unwrap().files["f"];
        assert_eq!((&file.bytes[..], file.secret), (&b"\xfe\xed"[..], true));
    }
    assert!(sources.warnings(&decoded).contains("secretKeyRef"));
    assert_eq!(sources.warnings(&copied), "");
    for mixed in ["a{{ text|b64decode }}", "{{ text|b64decode|upper }}"] {
        sources.assert_rejected(
            &spec(&format!("template: '{mixed}'")),
            TemplateFailed,
            &["not text"],
        );
    }
}

#[test]
fn ini_keeps_what_its_reader_needs() {
    let text = "mode = a\n\n[db]\nport = 1\nskip-dns\nkey = \"a#b\" ; c\nuse = x\nuse = y\nlist =\n  p\n!include /x\n\n[peer]\n* = host=a\n\n[peer]\n* = host=b\n";
    let spec = |inline: &str| {
        layer("my.cnf", "") + &format!("- {{name: o, inline: {inline}}}\nfiles: [{{path: my.cnf}}]")
    };
    let sources = with("my.cnf", text);
    assert_eq!(
        sources.file(&spec("{db: {port: 2}}"), "my.cnf"),
        text.replace('1', "2")
    );
    for unsafe_value in [
        "{db: {key: 'a#b'}}",
        r#"{db: {key: "a\nb=c"}}"#,
        "{db: {'[x]': 1}}",
    ] {
        sources.assert_rejected(&spec(unsafe_value), FormatFailed, &["needs quotes"]);
    }
    sources.assert_rejected(
        &spec("{a: {b: {c: 1}}}"),
        FormatFailed,
        &["a name with dots"],
    );
    assert!(
        sources
            .file(&spec("{a.b: {c: 1}}"), "my.cnf")
            .ends_with("[a.b]\nc = 1\n")
    );
}

#[test]
fn documents_are_chosen_by_index_or_profile() {
    let yaml =
        "a: x\n---\nspring.config: {activate: {on-profile: [test, 'prod & !(eu | ch)']}}\na: z\n";
    let properties = "a=x\n#---\nspring.config.activate.on-profile=test, prod & !(eu | ch)\na=z\n";
    for (key, text) in [("v.yaml", yaml), ("v.properties", properties)] {
        let sources = with(key, text);
        sources.assert_rejected(
            &layer(key, ""),
            SourceInvalid,
            &["`document`", "`profiles`"],
        );
        sources.assert_rejected(
            &layer(key, "document: 2"),
            SourceInvalid,
            &["has 2 documents"],
        );
        for (fields, a) in [
            ("document: 0", "x"),
            ("profiles: [default]", "x"),
            ("profiles: [prod]", "z"),
            ("profiles: [prod, ch]", "x"),
            ("profiles: [test]", "z"),
        ] {
            assert_eq!(
                sources.value(&layer(key, fields)),
                json!({"a": a}),
                "{fields}"
            );
        }
    }
}

#[test]
fn references_are_alike_within_and_across_layers() {
    let line = "URL=//$HOST:${PORT:-80}\n";
    let (within, across) = (
        with("v.env", &format!("HOST=h\n{line}")),
        with("v.env", line).secret("s", &[("HOST", b"h")]),
    );
    let layers = |fields| {
        layer("v.env", fields).replace(
            "layers:",
            "layers:\n- {name: s, secretRef: {name: s, optional: true}}",
        )
    };
    within.assert_rejected(&layers(""), SourceInvalid, &["`variables: Expand`"]);
    assert!(across.warnings(&layers("")).contains("`variables: Expand`"));
    for (sources, is_secret) in [(within, false), (across, true)] {
        let file = |fields| sources.file(&(layers(fields) + "files: [{path: .env}]"), ".env");
        assert_eq!(file("variables: Expand"), "HOST='h'\nURL='//h:80'\n");
        assert_eq!(
            file("variables: Keep"),
            "HOST='h'\nURL=\"//$HOST:${PORT:-80}\"\n"
        );
        let url = layers("variables: Expand") + "files: [{path: f, from: /URL}]";
        assert_eq!(sources.resolve(&url).unwrap().files["f"].secret, is_secret);
    }
    with("v.env", line).assert_rejected(
        &layers("variables: Expand"),
        SourceInvalid,
        &["a value for HOST"],
    );
    with("v.env", "A=$B$(id)").assert_rejected(
        &layers("variables: Keep"),
        SourceInvalid,
        &["simple references"],
    );
    assert_eq!(
        with("v.env", "A='$B'\nC=\"\\$B\"").value(&layers("variables: Expand")),
        json!({"A": "$B", "C": "$B"})
    );
}

#[test]
fn docker_takes_names_with_dots() {
    let (sources, layer) = (with("v.env", "discovery.type=x\n"), layer("v.env", ""));
    sources.assert_rejected(
        &format!("{layer}files: [{{path: .env}}]"),
        FormatFailed,
        &["`dialect: Docker`"],
    );
    assert_eq!(
        sources.file(&(layer + "files: [{path: .env, dialect: Docker}]"), ".env"),
        "discovery.type=x\n"
    );
}

#[test]
fn off_becomes_no_string_silently() {
    let sources = with("v.yaml", "on: 'no'\nb: [off, n, 1_000]");
    assert!(
        sources
            .warnings(&layer("v.yaml", ""))
            .contains("/b: a word such as off")
    );
    for (format, b) in [
        ("format: Yaml", json!(["off", "n", "1_000"])),
        ("format: Yaml11", json!([false, "n", 1000])),
    ] {
        assert_eq!(
            sources.value(&layer("v.yaml", format)),
            json!({"on": "no", "b": b})
        );
        assert_eq!(sources.warnings(&layer("v.yaml", format)), "");
    }
}

#[test]
fn ini_syntax_reaches_no_other_format_silently() {
    let json = "{path: f.json}";
    for (line, file, warns) in [
        ("name = \"orders\"", json, true),
        ("name = 1 ; usual", json, true),
        ("name: orders", json, true),
        ("name = orders", json, false),
        ("name = 'a'", "{path: f, from: /db/name}", true),
        ("name = 'a'", "{path: f, from: /db/port}", false),
        ("name = 'a'", "{path: f, template: '{{ db.name }}'}", true),
        ("name = 'a'", "{path: f, template: '{{ db.port }}'}", false),
        ("name = 'a'", "{path: f.ini}", false),
    ] {
        let sources = with("v.ini", &format!("[db]\nport = 1\n{line}\n"));
        let warnings =
            |fields| sources.warnings(&format!("{}files: [{file}]", layer("v.ini", fields)));
        assert_eq!(warnings("").contains("/db/name"), warns, "{line} {file}");
        assert_eq!(warnings("types: Keep"), "");
    }
}

#[test]
fn flat_files_keep_empty_lists_and_brackets() {
    let to = |key, path| format!("{}files: [{{path: {path}}}]", layer(key, ""));
    let nested = with("v.yaml", "app: {hosts: [], limits: {'[a.b]': 1}}");
    assert_eq!(
        nested.file(&to("v.yaml", "f.properties"), "f.properties"),
        "app.hosts=\napp.limits[a.b]=1\n"
    );
    let warnings = with("v.yaml", "hosts: []").warnings(&to("v.yaml", ".env"));
    assert!(warnings.contains("empty list"), "{warnings}");
    let (key, text) = ("v.properties", "a[b.c].d=1\ne.[f.g]=2\n");
    assert_eq!(with(key, text).file(&to(key, key), key), text);
    assert_eq!(
        with(key, text).value(&layer(key, "")),
        json!({"a[b.c]": {"d": "1"}, "e": {"[f.g]": "2"}})
    );
}

#[test]
fn json_loses_nothing_to_blanks_and_comments() {
    let spec = layer("v.json", "");
    assert!(with("v.json", " \n").warnings(&spec).contains("is empty"));
    assert_eq!(with("v.json", "{}").warnings(&spec), "");
    let commented = with("v.json", "{ // c\r\"a\": 1,\n\"b\": 2}");
    assert_eq!(commented.value(&spec), json!({"a": 1, "b": 2}));
}

#[test]
fn a_refusal_names_a_no_break_space() {
    for (key, text) in [
        ("v.json", "{\"a\":\u{a0}1}"),
        ("v.toml", "a\u{a0}= 1"),
        ("v.env", "A\u{a0}=1"),
        ("v.yaml", "a:\u{a0}1"),
        ("v.yaml", "a: 1\nb:\u{a0}2\nc: 3"),
    ] {
        let parts = ["a no-break space (U+00A0)"];
        with(key, text).assert_rejected(&layer(key, ""), SourceInvalid, &parts);
    }
}

#[test]
fn an_ini_override_loses_no_line_silently() {
    let spec =
        layer("v.ini", "") + "- {name: o, inline: {a: {x: 2, flag: null}}}\nfiles: [{path: v.ini}]";
    let quoted = "k = \"\"\"A\n\n#\nQQ==\nZ\"\"\"\n";
    let sources = with("v.ini", &format!("[a]\nflag # c\n{quoted}[a]\nx=1"));
    assert_eq!(
        sources.file(&spec, "v.ini"),
        format!("[a]\n{quoted}x = 2\n")
    );
    assert_eq!(sources.warnings(&spec), "");
    for text in ["[a]\nx=1\n  y=1", "[a]\ny=1\n[a]\ny=2"] {
        assert!(
            with("v.ini", text)
                .warnings(&spec)
                .contains("the override replaces")
        );
    }
    with("v.ini", "y=1\n%include f\ny=2").assert_rejected(&spec, SourceInvalid, &["duplicate key"]);
}

#[test]
fn a_kept_reference_must_find_its_value() {
    let spec = |fields| {
        layer("v.env", fields).replace("layers:", "layers:\n- {name: b, inline: {U: a, host: h}}")
            + "files: [{path: .env}]"
    };
    for text in ["Z=z\nU=$Z", "U=${U}b", "V=$host"] {
        with("v.env", text).assert_rejected(
            &spec("variables: Keep"),
            FormatFailed,
            &["`variables: Expand`"],
        );
        assert!(
            !with("v.env", text)
                .file(&spec("variables: Expand"), ".env")
                .contains('$')
        );
    }
    assert!(
        with("v.env", "PATH=$PATH:$U")
            .file(&spec("variables: Keep"), ".env")
            .ends_with("PATH=\"$PATH:$U\"\n")
    );
}
