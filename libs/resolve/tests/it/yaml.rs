//! The YAML parser, by the rules of kubectl for manifests, and by YAML 1.2 for documents.

use quorate_resolve::{
    Syntax, parse,
    yaml::{self, Node},
};
use serde_json::{Value, json};

fn one(text: &str) -> Node {
    let (mut documents, errors) = yaml::parse(text);
    assert_eq!(errors, [], "{text}");
    documents.remove(0)
}

fn errors(text: &str) -> Vec<String> {
    yaml::parse(text)
        .1
        .iter()
        .map(|f| format!("{}:{}: {}", f.position.line, f.position.column, f.reason))
        .collect()
}

#[test]
fn scalars_have_the_same_values_as_in_kubectl() {
    // The output of `kubectl label --local -o json` of Kubernetes 1.37.
    let text = "{a: y, b: yes, c: no, d: On, e: 0440, f: 0o17, g: 1_000, h: 0x1F, i: .5, j: 1e3, k: 2001-01-01, \
                l: ~, m: Null, o: \"y\", p: !!str 5, q: 0b11, r: +5, t: 1., u: 08, w: 1.0, x: -0o7, z: \"\", aa: , \
                ab: _1, ac: 1.5e-3, ad: 99999999999999999999, ae: -12, af: 0, ag: 1.2.3, ah: 12:30, ai: 1.5, \
                aj: 1e17, ak: -1234567890123456789.0, al: 1e400, am: 4e12981, an: +_72, ao: ._5}";
    assert_eq!(
        one(text).value(),
        json!({"a": true, "b": true, "c": false, "d": true, "e": 288, "f": 15, "g": 1000, "h": 31, "i": 0.5, "j": 1000,
            "k": "2001-01-01", "l": null, "m": null, "o": "y", "p": "5", "q": 3, "r": 5, "t": 1, "u": 8, "w": 1,
            "x": -7, "z": "", "aa": null, "ab": "_1", "ac": 0.0015, "ad": 1e20, "ae": -12, "af": 0, "ag": "1.2.3",
            "ah": "12:30", "ai": 1.5, "aj": 100_000_000_000_000_000_i64, "ak": -1_234_567_890_123_456_800_i64,
            "al": "1e400", "am": "4e12981", "an": 72, "ao": "._5"})
    );
}

#[test]
fn every_key_and_item_has_its_position() {
    let node = one("a:\n  b: 1\n  c:\n  - x\n  - {d: 2}\n");
    let position = |path: &[&str]| {
        let (position, _, whole) = node.walk(path);
        (position.line, position.column, whole)
    };
    assert_eq!(position(&["a", "b"]), (2, 3, true));
    assert_eq!(position(&["a", "c", "1", "d"]), (5, 6, true));
    assert_eq!(position(&["a", "c", "7"]), (3, 3, false));
    assert_eq!(position(&["a", "nope", "x"]), (1, 1, false));
}

#[test]
fn anchors_and_merge_keys_work_as_in_kubectl() {
    let node = one(
        "base: &b {x: 1, w: 2}\nuse: {<<: *b, w: 3}\nmany: {<<: [*b, {z: 4}]}\nquoted: {\"<<\": 1}\n",
    );
    assert_eq!(node.member("use").unwrap().value(), json!({"x": 1, "w": 3}));
    assert_eq!(
        node.member("many").unwrap().value(),
        json!({"x": 1, "w": 2, "z": 4})
    );
    assert_eq!(node.member("quoted").unwrap().value(), json!({"<<": 1}));
}

#[test]
fn errors_have_positions_and_parsing_continues() {
    let (documents, _) = yaml::parse("a: [1\nb: 2\n---\nc: 1\n---\n");
    assert_eq!(
        documents.iter().map(Node::value).collect::<Vec<_>>(),
        [json!({"c": 1})]
    );
    assert_eq!(
        errors("a: [1\nb: 2\n"),
        ["2:2: invalid YAML: illegal placement of ':' indicator"]
    );
    assert_eq!(
        errors("a: 1\nb: 2\na: 3\n"),
        ["3:1: duplicate key \"a\", first in line 1; kubectl uses the last one"]
    );
    assert_eq!(one("a: 1\n").value(), json!({"a": 1}));
    assert!(errors("a: .nan\n")[0].starts_with("1:4: the number is not finite"));
    assert!(errors("a: !x 1\n")[0].contains("tags"));
    assert!(errors("? [1]\n: 2\n")[0].contains("a key must be"));
    assert!(errors("<<: 1\n")[0].contains("<< takes a mapping"));
}

#[test]
fn nested_aliases_and_lists_are_limited() {
    let mut text = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned();
    for n in 1..12 {
        let item = format!("*a{}", n - 1);
        text += &format!("a{n}: &a{n} [{}]\n", [item.as_str(); 10].join(", "));
    }
    assert!(errors(&text)[0].contains("too large"));
    assert!(errors(&"[".repeat(5000))[0].contains("invalid YAML"));
    // Each anchor keeps a copy, so they count even without an alias.
    let long = "x".repeat(500_000);
    let open: String = (0..60).map(|level| format!("&a{level} [")).collect();
    let nested = format!("a: {open}{long}{}", "]".repeat(60));
    let error = parse(nested.as_bytes(), Syntax::Yaml).unwrap_err();
    assert!(error.reason.contains("too large"), "{error}");
}

/// The value of a document, or why it is rejected.
fn document(text: &str) -> Result<Value, String> {
    parse(text.as_bytes(), Syntax::Yaml)
        .map(|value| value.to_json())
        .map_err(|error| error.to_string())
}

#[test]
fn plain_scalars_of_documents_are_those_of_yaml_1_2() {
    for (text, expected) in [
        // Booleans, dates, times and separators of YAML 1.1 are strings.
        ("no", json!("no")),
        ("On", json!("On")),
        ("y", json!("y")),
        ("2001-01-01", json!("2001-01-01")),
        ("12:30:45", json!("12:30:45")),
        ("1_000", json!("1_000")),
        ("0b11", json!("0b11")),
        ("1.2.3", json!("1.2.3")),
        (".", json!(".")),
        ("-", json!([null])),
        ("=", json!("=")),
        ("<<", json!("<<")),
        ("+", json!("+")),
        ("-0x1F", json!("-0x1F")),
        ("1e", json!("1e")),
        ("TRUE", json!(true)),
        ("False", json!(false)),
        ("~", json!(null)),
        ("Null", json!(null)),
        ("-12", json!(-12)),
        ("+5", json!(5)),
        ("0o17", json!(15)),
        ("0x1f", json!(31)),
        ("18446744073709551615", json!(u64::MAX)),
        ("-9223372036854775808", json!(i64::MIN)),
        ("1.", json!(1.0)),
        (".5", json!(0.5)),
        ("-0.0", json!(-0.0)),
        ("1e3", json!(1000.0)),
        ("1e300", json!(1e300)),
        ("5e-324", json!(5e-324)),
        ("!!str 5", json!("5")),
        ("! 5", json!("5")),
        ("!!int \"5\"", json!(5)),
        ("!!float 5", json!(5.0)),
        ("!!seq [a]", json!(["a"])),
    ] {
        assert_eq!(
            document(&format!("- {text}\n")),
            Ok(json!([expected])),
            "{text}"
        );
    }
    for (text, expected) in [
        ("01234", "the leading zero"),
        ("-00", "the leading zero"),
        ("18446744073709551616", "beyond 64 bits"),
        ("0xFFFFFFFFFFFFFFFFF", "beyond 64 bits"),
        ("-1e400", "beyond the range of doubles"),
        ("-.INF", "not finite"),
        (".NaN", "not finite"),
        ("!!int x", "the type of its tag"),
        ("!!binary aGk=", "tags"),
        ("!!set {a}", "tags"),
        ("!x [a]", "tags"),
        ("*a", "unknown anchor"),
    ] {
        let error = document(&format!("- {text}\n")).unwrap_err();
        assert!(
            error.contains(expected) && error.starts_with("line 1 column"),
            "{text}: {error}"
        );
    }
}

#[test]
fn keys_of_documents_keep_their_text() {
    assert_eq!(
        document("1: a\ntrue: b\nNo: c\n0x1F: d\n01: e\n1.0: f\n!!str 5: g\n"),
        Ok(json!({"1": "a", "true": "b", "No": "c", "0x1F": "d", "01": "e", "1.0": "f", "5": "g"}))
    );
    for null in ["~: a", ": a", "null: a", "? {a: 1}\n: b"] {
        assert!(
            document(null)
                .unwrap_err()
                .contains("a key must be a string"),
            "{null}"
        );
    }
}

#[test]
fn merge_keys_of_documents_add_what_is_missing() {
    let rails = "default: &default\n  adapter: postgresql\n  pool: 5\nproduction:\n  <<: *default\n  database: shop\n  pool: 20\n";
    let value = parse(rails.as_bytes(), Syntax::Yaml).unwrap();
    assert_eq!(
        value.to_json()["production"],
        json!({"adapter": "postgresql", "database": "shop", "pool": 20})
    );
    let anchors = "a: &a {x: 1, y: 1}\nb: &b {y: 2, z: 2}\n";
    let merged =
        |mapping: &str| document(&format!("{anchors}c: {mapping}\n")).map(|v| v["c"].clone());
    // The first mapping of a list wins, wherever the `<<` is.
    assert_eq!(
        merged("{<<: [*a, *b]}"),
        Ok(json!({"x": 1, "y": 1, "z": 2}))
    );
    assert_eq!(
        merged("{z: 3, <<: [*b, *a]}"),
        Ok(json!({"x": 1, "y": 2, "z": 3}))
    );
    assert_eq!(merged("{\"<<\": *a}"), Ok(json!({"<<": {"x": 1, "y": 1}})));
    for (mapping, expected) in [
        ("{<<: *a, <<: *b}", "a second <<"),
        ("{<<: 1}", "<< takes a mapping"),
        ("{<<: [*a, 1]}", "<< takes a mapping"),
        ("{<<: *a, w: 1, w: 2}", "duplicate key \"w\""),
    ] {
        let error = merged(mapping).unwrap_err();
        assert!(
            error.starts_with("line 3") && error.contains(expected),
            "{mapping}: {error}"
        );
    }
}

#[test]
fn unusual_documents_are_read_as_they_are_meant() {
    for (text, expected) in [
        // libyaml ends the anchor at the colon, and takes the question mark for a key's sign.
        (
            "key: &an:chor value\nagain: *an:chor\n",
            json!({"key": "value", "again": "value"}),
        ),
        ("{ ?foo: bar }", json!({"?foo": "bar"})),
        ("{a: [\n1,\n]\n}", json!({"a": [1]})),
        ("a: |\n  text", json!({"a": "text"})),
        ("a: |\n  text\n", json!({"a": "text\n"})),
        ("a: 1\n...\n", json!({"a": 1})),
        // The line breaks of Windows and of old Macs, but not those of YAML 1.1.
        (
            "a: |\r\n  b\r\n  c\r\nd: e\r  f\r",
            json!({"a": "b\nc\n", "d": "e f"}),
        ),
        ("a: b\u{85}c\u{2028}d\n", json!({"a": "b\u{85}c\u{2028}d"})),
        ("a:\tb\t# c\n", json!({"a": "b"})),
        // JSON as Python writes it.
        (r#"{"a":"\ud83d\ude00\/"}"#, json!({"a": "😀/"})),
        ("%YAML 1.1\n---\na: no\n", json!({"a": "no"})),
        // Empty documents around the only one say nothing.
        ("---\n# comment\n---\na: 1\n---\n", json!({"a": 1})),
        ("", json!(null)),
    ] {
        assert_eq!(document(text), Ok(expected), "{text}");
    }
    let error = document("greeting: hello\n---\ngreeting: hi\n").unwrap_err();
    assert!(
        error.starts_with("line 2 column 1: a second document begins here"),
        "{error}"
    );
    assert!(error.contains("configMapKeyRef"), "{error}");
}
