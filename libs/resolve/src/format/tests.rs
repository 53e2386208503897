//! The exact bytes of files. `tests/it/readers` has the readers judge them.

use quorate_crds::{Dialect, Format, KeyCase};
use serde_json::json;

use super::{FormatError, FormatOptions, render, to_yaml};
use crate::{Syntax, Tree, Value, parse, tree::Origin};

fn written(value: impl Into<Value>, options: FormatOptions) -> Result<String, FormatError> {
    let tree = Tree::patch(value.into(), Origin::default());
    render(&tree, options).map(|bytes| String::from_utf8(bytes).unwrap())
}

fn env(dialect: Dialect) -> FormatOptions {
    FormatOptions {
        dialect,
        ..Format::Env.into()
    }
}

/// Asserts what a string is written as, below a key.
fn assert_string(text: &str, expected: &str, options: FormatOptions) {
    let file = written(json!({"a": text}), options).unwrap();
    assert_eq!(file, expected, "{text:?}");
}

#[test]
fn yaml_strings_are_strings_for_all_readers() {
    let short = [
        "a", "norway", "a b", "a:b", "a - b", "/", "/etc/app", "_a", "_no", "e-a1", "nan",
        "0.0.0.0", "1.2.3", "10.0/8", "500m", "1.5Gi", "30d",
    ];
    let long = [
        "http://a/b?c=d",
        "postgres://u:p%40ss@db:5432/x",
        "ok, so (it) is; $(POD_NAME)",
    ];
    for plain in short.into_iter().chain(long) {
        assert_string(plain, &format!("a: {plain}\n"), Format::Yaml.into());
    }
    let short = [
        "", " ", "no", "Yes", "ON", "off", "y", "N", "true", "False", "null", "NULL", "~", "=",
        "<<", "0", "01234", "1_000", "12:30", "1e400", "0x1F", "0o14", ".5", ".inf", "+1", "-",
        "--- a", "a:", "a: b", "a #b", "#a", " a", "a ", "- a", "? a", "*a", "&a", "!a", "%a",
        "@a", "`a`", "[a]", "{a}", "|", ">", "it's", "é", "ok 😀", "_", "_1", "1.0", "1.", "1..2",
        "1e3", "e1", "E-3", "0.5e1x", "1-1",
    ];
    let long = ["190:20:30", "2001-01-01", "2001-12-14t21:59:43.10-05:00"];
    for quoted in short.into_iter().chain(long) {
        assert_string(quoted, &format!("a: \"{quoted}\"\n"), Format::Yaml.into());
    }
    // Template engines read the file before YAML is read, so quotes have no escapes.
    for (text, quoted) in [
        ("\"\\", r#"'"\'"#),
        (
            "<%= ENV.fetch(\"PORT\") { 5 } %>",
            r#"'<%= ENV.fetch("PORT") { 5 } %>'"#,
        ),
        (
            "<%= ENV['HOST'] || \"a\" %>",
            "|-\n  <%= ENV['HOST'] || \"a\" %>",
        ),
    ] {
        assert_string(text, &format!("a: {quoted}\n"), Format::Yaml.into());
    }
    for (text, escaped) in [
        ("\t\r\n", r#""\t\r\n""#),
        ("\0\u{1b}\u{7f}\u{85}", r#""\u0000\u001b\u007f\u0085""#),
        ("\u{2028}\u{feff}\u{ffff}", r#""\u2028\ufeff\uffff""#),
    ] {
        assert_string(text, &format!("a: {escaped}\n"), Format::Yaml.into());
    }
}

#[test]
fn yaml_texts_of_lines_are_literal_blocks() {
    for (text, expected) in [
        ("a\nb", "|-\n  a\n  b"),
        ("a\n\nb\n", "|\n  a\n\n  b"),
        (
            "#!/bin/sh\nif a; then\n\tb \nfi\n",
            "|\n  #!/bin/sh\n  if a; then\n  \tb \n  fi",
        ),
        ("a\n", r#""a\n""#),
        ("a\nb\n\n", r#""a\nb\n\n""#),
        (" a\nb", r#"" a\nb""#),
        ("a\n ", r#""a\n ""#),
        ("a\r\nb", r#""a\r\nb""#),
        ("a\n\u{2028}b", r#""a\n\u2028b""#),
    ] {
        assert_string(text, &format!("a: {expected}\n"), Format::Yaml.into());
    }
    assert_eq!(
        written(json!("a\nb\n"), Format::Yaml.into()).unwrap(),
        "|\n  a\n  b\n"
    );
}

#[test]
fn yaml_numbers_are_numbers_for_all_readers() {
    for (number, expected) in [
        (json!(-1), "-1"),
        (json!(u64::MAX), "18446744073709551615"),
        (json!(1.0), "1.0"),
        (json!(-0.0), "-0.0"),
        (json!(1.5e-7), "1.5e-7"),
        (json!(1e16), "1.0e+16"),
        (json!(-1e300), "-1.0e+300"),
        (json!(5e-324), "5.0e-324"),
    ] {
        let file = written(number, Format::Yaml.into()).unwrap();
        assert_eq!(file, format!("{expected}\n"));
    }
}

#[test]
fn yaml_has_the_layout_of_kubectl() {
    let value = json!({
        "a": {"b": [1, {"c": "x", "d": [[2, "y"], {}]}, []], "e": null},
        "f": ["one\ntwo\n", {"g": "a\n\nb", "no": true}],
    });
    let file = "a:\n  b:\n  - 1\n  - c: x\n    d:\n    - - 2\n      - \"y\"\n    - {}\n  - []\n  \
                e: null\nf:\n- |\n  one\n  two\n- g: |-\n    a\n\n    b\n  \"no\": true\n";
    assert_eq!(to_yaml(&value.into()), file);
}

#[test]
fn yaml_keys_are_keys_for_all_readers() {
    let key = "k".repeat(1001);
    let value = json!({"a": {&key: {"b": 1}}, "c": [{&key: [2]}], "d": {"<<": {}, "=": 3}});
    let file = format!(
        "a:\n  ? {key}\n  :\n    b: 1\nc:\n- ? {key}\n  :\n  - 2\nd:\n  !!str \"<<\": {{}}\n  \"=\": 3\n"
    );
    assert_eq!(written(value, Format::Yaml.into()).unwrap(), file);
}

const DOCUMENT: &str = "\
z = 1979-05-27T07:32:00Z
b = 5e+22

[t]
w = \"no\"

[t.a]
x = 07:32:00

[[l]]
k = 1
";

#[test]
fn files_keep_the_order_and_dates_of_documents() {
    let value = parse(DOCUMENT.as_bytes(), Syntax::Toml).unwrap();
    let toml = DOCUMENT.replace("5e+22", "50000000000000000000000.0");
    let json = r#"{
  "z": "1979-05-27T07:32:00Z",
  "b": 5e+22,
  "t": {
    "w": "no",
    "a": {
      "x": "07:32:00"
    }
  },
  "l": [
    {
      "k": 1
    }
  ]
}
"#;
    let yaml = "z: \"1979-05-27T07:32:00Z\"\nb: 5.0e+22\nt:\n  w: \"no\"\n  a:\n    x: \"07:32:00\"\nl:\n\
                - k: 1\n";
    let properties = "z=1979-05-27T07:32:00Z\nb=5e+22\nt.w=no\nt.a.x=07:32:00\nl[0].k=1\n";
    let env = "Z='1979-05-27T07:32:00Z'\nB='5e+22'\nT_W='no'\nT_A_X='07:32:00'\nL_0_K='1'\n";
    for (format, expected) in [
        (Format::Toml, toml.as_str()),
        (Format::Json, json),
        (Format::Yaml, yaml),
        (Format::Properties, properties),
        (Format::Env, env),
    ] {
        assert_eq!(written(value.clone(), format.into()).unwrap(), expected);
    }
}

#[test]
fn toml_has_values_before_tables_and_seconds() {
    let value = parse(b"a.b = 1\nc = 07:32\nd = [{e = 1}, 2]\n", Syntax::Toml).unwrap();
    let expected = "c = 07:32:00\nd = [{ e = 1 }, 2]\n\n[a]\nb = 1\n";
    assert_eq!(written(value, Format::Toml.into()).unwrap(), expected);
}

#[test]
fn properties_are_ascii() {
    for (key, text, line) in [
        (
            "greeting",
            "Grüße, 世界 😀",
            r"greeting=Gr\u00FC\u00DFe, \u4E16\u754C \uD83D\uDE00",
        ),
        ("a b:c=d#e", " x =:#!\\ ", r"a\ b\:c\=d#e=\ x =:#!\\ "),
        ("#a", "#", r"\#a=#"),
        ("!a", "\t\r\n\u{c}\0\u{7f}", r"\!a=\t\r\n\f\u0000\u007F"),
        (".a", "", ".a="),
        ("a..b[0]", "", "a..b[0]="),
        ("", "", "="),
    ] {
        let file = written(json!({key: text}), Format::Properties.into()).unwrap();
        assert_eq!(file, format!("{line}\n"));
    }
}

#[test]
fn env_values_have_the_quotes_of_their_dialect() {
    let text = "p@$$w0rd\"x\\y`z # a\n $(b) ";
    assert_string(text, &format!("A='{text}'\n"), Format::Env.into());
    assert_string(text, &format!("A='{text}'\n"), env(Dialect::Shell));
    assert_string(
        "it's ${a}\\\\\r",
        "A='it'\\''s ${a}\\\\\r'\n",
        env(Dialect::Shell),
    );
    assert_string(" 'a' \"$b\" \\", "A= 'a' \"$b\" \\\n", env(Dialect::Docker));
}

#[test]
fn env_keys_keep_the_case_of_env_documents() {
    let mut tree = Tree::patch(
        json!({"http_proxy": "a", "Db": "b"}).into(),
        Origin::default(),
    );
    tree.mark_variables();
    tree.merge(Tree::patch(
        json!({"db": {"host": "c"}}).into(),
        Origin::default(),
    ));
    let written = |key_case| {
        let options = FormatOptions {
            key_case,
            ..Format::Env.into()
        };
        String::from_utf8(render(&tree, options).unwrap()).unwrap()
    };
    assert_eq!(written(None), "Db='b'\nhttp_proxy='a'\nDB_HOST='c'\n");
    assert_eq!(
        written(Some(KeyCase::Upper)),
        "DB='b'\nHTTP_PROXY='a'\nDB_HOST='c'\n"
    );
    assert_eq!(
        written(Some(KeyCase::Preserve)),
        "Db='b'\nhttp_proxy='a'\ndb_host='c'\n"
    );
}

/// Formats, values that they cannot represent, pointers of errors, and parts of their reasons.
const REJECTED: &str = r#"
Toml       | [1]                         |         | set `from`
Toml       | {"a/b": [1, null]}          | /a~1b/1 | write JSON or YAML
Toml       | {"a": [18446744073709551615]} | /a/0  | as a string
Toml       | {"a": [1, {"": 1}]}         | /a      | BurntSushi/toml
Text       | {"a": 1}                    |         | an object: set `from`
Properties | "a"                         |         | set `from`
Properties | ["a"]                       |         | set `from`
Properties | {"a": [null]}               | /a/0    | no null
Properties | {"a": {"b": 1}, "a.b": 2}   | /a.b    | this one and /a/b
Env        | {"a": {"b": 1}, "a_b": 2}   | /a_b    | `keyCase: Preserve`
Env        | {"a.b": 1}                  | /a.b    | `keys: Nested`
Env        | {"a-b": 1}                  | /a-b    | rename it
Env        | {"a.b/c": 1}                | /a.b~1c | rename it
Env        | {"straße": 1}               | /straße | rename it
Env        | {"random": 1}               | /random | `dialect: Docker`
Env        | {"a": "it's"}               | /a      | `dialect: Shell`
Env        | {"a": "\r"}                 | /a      | `dialect: Shell`
Env        | {"a": "${b}"}               | /a      | python-dotenv
Env        | {"a": "a\\\\b"}             | /a      | python-dotenv
Env        | {"a": "a\\"}                | /a      | python-dotenv
Shell      | {"a": "\u0000"}             | /a      | NUL
Shell      | {"uid": 1}                  | /uid    | bash sets UID
Docker     | {"a": "a\nb"}               | /a      | docker
"#;

#[test]
fn errors_name_the_pointer_and_a_way_out() {
    let assert_rejected = |value: serde_json::Value, options, pointer: &str, reason: &str| {
        let error = written(value, options).unwrap_err();
        assert_eq!(error.pointer, pointer, "{error}");
        assert!(error.reason.contains(reason), "{error}");
    };
    for row in REJECTED.trim().lines() {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let options = match cells[0] {
            "Toml" => Format::Toml.into(),
            "Text" => Format::Text.into(),
            "Properties" => Format::Properties.into(),
            "Shell" => env(Dialect::Shell),
            "Docker" => env(Dialect::Docker),
            _ => env(Dialect::Dotenv),
        };
        let value = serde_json::from_str(cells[1]).unwrap();
        assert_rejected(value, options, cells[2], cells[3]);
    }
    let deep = (0..51).fold(json!(1), |inner, _| json!({"a": inner}));
    assert_rejected(deep, Format::Yaml.into(), &"/a".repeat(51), "write JSON");
    let long = json!({"a": "x".repeat(65_532)});
    assert_rejected(long, Format::Env.into(), "/a", "kubelet");
}
