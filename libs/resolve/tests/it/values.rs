//! The files that valid input gives.

use k8s_openapi::api::core::v1::Secret;
use quorate_resolve::{Keys, has_same_values};
use serde_json::json;

use crate::support::{TestSources, config};

const KEYED: &str = "layers: [{name: l, configMapRef: {name: m, key: KEY}}]";

fn parsed(key: &str, text: &str) -> serde_json::Value {
    TestSources::default()
        .map("m", &[(key, text.as_bytes())])
        .value(&KEYED.replace("KEY", key))
}

#[test]
fn the_extension_selects_the_syntax() {
    assert_eq!(
        parsed(
            "v.yaml",
            "a: no\nb: 0x1F\nc: ~\nd: 1.0\ne: off\n2: two\ntrue: x\n"
        ),
        json!({"a": "no", "b": 31, "c": null, "d": 1.0, "e": "off", "2": "two", "true": "x"}),
    );
    assert_eq!(
        parsed("v", "{\"a\": [1, null, {\"b\": null}]}"),
        json!({"a": [1, null, {"b": null}]})
    );
    assert_eq!(
        parsed("v.json", "{\"a\": 18446744073709551615, \"b\": 0.1}"),
        json!({"a": u64::MAX, "b": 0.1})
    );
    assert_eq!(
        parsed("v.toml", "d = 2026-01-02T03:04:05Z\n[s]\nx = [1]\n"),
        json!({"d": "2026-01-02T03:04:05Z", "s": {"x": [1]}})
    );
    assert_eq!(
        parsed(
            "v.properties",
            "# c\n! c\na.b = 1\na.c:two\\\n   more\nd\\ e x\\u0041\\n\n"
        ),
        json!({"a": {"b": "1", "c": "twomore"}, "d e": "xA\n"}),
    );
    assert_eq!(
        parsed(
            "v.env",
            "# c\nexport A=1 # c\nB='x $y'\nC=\"a\\nb\nc \\$d\" # c\nD=\nE=a#b\n"
        ),
        json!({"A": "1", "B": "x $y", "C": "a\nb\nc $d", "D": "", "E": "a#b"}),
    );
    for empty in ["v.yaml", "v.json", "v.toml", "v.properties", "v.env"] {
        assert_eq!(parsed(empty, ""), json!({}), "{empty}");
    }
}

#[test]
fn keys_become_strings_below_the_layers_pointer() {
    let test_sources = TestSources::default().map("m", &[("port", b"80"), ("x.txt", b"a: 1")]);
    assert_eq!(
        test_sources.value("layers: [{name: l, at: /a~1b/c, configMapRef: {name: m}}]"),
        json!({"a/b": {"c": {"port": "80", "x.txt": "a: 1"}}}),
    );
    let list = TestSources::default().map("m", &[("l.yaml", b"[1, 2]")]);
    assert_eq!(
        list.value("layers: [{name: l, at: /l, configMapRef: {name: m, key: l.yaml}}]"),
        json!({"l": [1, 2]})
    );
}

#[test]
fn files_with_secret_values_are_marked() {
    let test_sources = TestSources::default()
        .secret("s", &[("password", b"hunter2")])
        .config(
            "shop",
            "creds",
            "layers: [{name: l, at: /deep, secretRef: {name: s}}]",
        );
    let spec = "{layers: [{name: base, inline: {server: {port: 80}, db: {host: h}, gone: {password: x}}}, \
                {name: s, at: /db, secretRef: {name: s}}, {name: t, at: /gone, secretRef: {name: s}}, \
                {name: over, inline: {gone: {password: y}}}, {name: c, configRef: {name: creds}}], files: [\
                {path: all.json}, {path: server.json, from: /server}, {path: db.json, from: /db}, \
                {path: host, from: /db/host}, {path: gone.json, from: /gone}, {path: deep.json, from: /deep}, \
                {path: mode.json, mode: 0o600}, {path: t1, template: 'p {{ server.port }} {{ db.host }}'}, \
                {path: t2, template: 'p {{ db.password }}'}, {path: t3, template: '{{ db }}'}, \
                {path: t4, template: '{% for k, v in db|items %}{{ k }}{% endfor %}'}, \
                {path: t5, template: '{% if db.password %}x{% endif %}'}, \
                {path: copy, secretKeyRef: {name: s, key: password}}]}";
    let bundle = test_sources
        .resolve(spec)
        .unwrap_or_else(|problems| panic!("{problems}"));
    let secret: Vec<_> = bundle
        .files
        .iter()
        .filter(|(_, f)| f.secret)
        .map(|(path, _)| path.as_str())
        .collect();
    assert_eq!(
        secret,
        [
            "all.json",
            "copy",
            "db.json",
            "deep.json",
            "mode.json",
            "t2",
            "t3",
            "t4",
            "t5"
        ]
    );
    for (path, file) in &bundle.files {
        let expected = if path == "mode.json" { 0o600 } else { 0o444 };
        assert_eq!(file.mode, expected, "{path}");
        assert!(
            file.secret || !String::from_utf8_lossy(&file.bytes).contains("hunter2"),
            "{path}"
        );
    }
    assert_eq!(bundle.files["t2"].bytes, b"p hunter2");
}

#[test]
fn provenance_names_winner_and_overridden() {
    let test_sources = TestSources::default().config(
        "shop",
        "defaults",
        "layers: [{name: base, inline: {a: 1, b: 1, x: 1, y: 1}}, {name: more, inline: {a: 2, x: null}}]",
    );
    let spec = "layers: [{name: base, inline: {a: 0, o: {p: 1, q: 1}, x: 0}}, {name: platform, configRef: {name: defaults}}, \
                {name: last, inline: {o: 5, y: null, e: {}, z: null}}, {name: after, inline: {o: {n: 1}}}]";
    let bundle = test_sources.resolve(spec).unwrap();
    assert_eq!(
        String::from_utf8(bundle.provenance).unwrap(),
        "{\"layers\":[\"base\",\"platform/base\",\"platform/more\",\"last\",\"after\"],\"leaves\":{\"/a\":[2,1,0],\
         \"/b\":[1],\"/e\":[3],\"/o/n\":[4,3,0],\"/x\":[0]},\"deleted\":{\"/y\":[3,1]},\"mergeRules\":3}",
    );
}

#[test]
fn env_values_are_quoted_for_a_shell() {
    let spec = "{layers: [{name: l, inline: {db: {url: 'a\"b $c `d` \\e', n: 1, l: [x, true]}}}], files: [{path: a.env}]}";
    let text = TestSources::default().file(spec, "a.env");
    assert_eq!(
        text,
        "DB_L_0='x'\nDB_L_1='true'\nDB_N='1'\nDB_URL='a\"b $c `d` \\e'\n"
    );
    // The shell itself must read the value back.
    let script = format!("{text}printf %s \"$DB_URL\"");
    let output = std::process::Command::new("sh")
        .arg("-c")
        .arg(script)
        .output()
        .unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), "a\"b $c `d` \\e");
}

#[test]
fn a_template_is_rendered_as_written() {
    let spec = "{layers: [{name: l, inline: {server: {port: 80, hosts: [a, b]}}}], files: [{path: nginx.conf, template: \
                \"listen {{ server.port }};\\n{% for h in server.hosts %}{{ h }}<{% endfor %}\\n\"}]}";
    assert_eq!(
        TestSources::default().file(spec, "nginx.conf"),
        "listen 80;\na<b<\n"
    );
}

#[test]
fn files_in_another_form_have_the_same_values() {
    let spec = "{layers: [{name: l, inline: {a: [1, 'x$'], b: 'no'}}], files: [{path: f.yaml}, {path: f.json}, \
                {path: f.toml}, {path: f.properties}, {path: f.env}, {path: t.yaml, template: 'a: no'}]}";
    let bundle = TestSources::default().resolve(spec).unwrap();
    let is_same = |path: &str, text: &str| {
        let mut other = bundle.clone();
        other.files.get_mut(path).unwrap().bytes = text.into();
        has_same_values(&config(spec).spec.files, &other, &bundle)
    };
    for (path, text) in [
        ("f.yaml", "b: no\na: [1, x$]\n"),
        ("f.json", r#"{"b": "no", "a": [1, "x$"]}"#),
        ("f.toml", "b = 'no'\na = [1, 'x$']\n"),
        ("f.properties", "b: no\na[0]: 1\na[1]: x$\n"),
        ("f.env", "A_0=\"1\"\nA_1=\"x\\$\"\nB=\"no\"\n"),
    ] {
        assert!(is_same(path, text), "{path}");
        assert!(!is_same(path, &text.replace("no", "on")), "{path}");
    }
    // The form of templates and copies is meant.
    assert!(!is_same("t.yaml", "a: \"no\""));
}

#[test]
fn keys_hold_all_data_and_hide_values() {
    let map: k8s_openapi::api::core::v1::ConfigMap = serde_json::from_value(
        json!({"metadata": {}, "data": {"a": "x"}, "binaryData": {"b": "/w=="}}),
    )
    .unwrap();
    let keys = Keys::from(&map);
    assert_eq!(
        keys.0.into_iter().collect::<Vec<_>>(),
        [
            ("a".to_owned(), b"x".to_vec()),
            ("b".to_owned(), vec![0xff])
        ]
    );
    let secret: Secret =
        serde_json::from_value(json!({"metadata": {}, "data": {"a": "aHVudGVyMg=="}})).unwrap();
    let keys = Keys::from(&secret);
    assert_eq!(keys.0["a"], b"hunter2");
    assert_eq!(format!("{keys:?}"), "{\"a\"}");
}
