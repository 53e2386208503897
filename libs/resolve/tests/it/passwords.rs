//! A password is text, and stays in its namespace.

use proptest::{prelude::*, test_runner::RngSeed};
use quorate_resolve::ProblemKind::{ReferenceDenied, SourceInvalid};
use serde_json::{Value, json};

use crate::support::{TestSources, config_in, stack};

fn placed(key: &str, text: &str, fields: &str) -> Value {
    let (sources, spec) = stack(&[(key, text, &format!("at: /p, {fields}"))], "");
    assert_eq!(sources.warnings(&spec), "", "{text:?}");
    sources.value(&spec)["p"].take()
}

#[test]
fn a_key_of_a_secret_arrives_byte_for_byte() {
    let pem = "-----BEGIN KEY-----\nProc-Type: 4,ENCRYPTED\n\nabc\n-----END KEY-----\n";
    for text in [
        "*k3",
        "@k3",
        "!k3",
        "%k3",
        "&k3",
        "[k3",
        "{k3}",
        "83920174",
        "'k3'",
        "a: b",
        "true",
        "null",
        "",
        " k3 ",
        "k3\n",
        "k3\r\n",
        "#k3",
        "- k3",
        "\u{feff}k3",
        "a:$1\nb:$2\n",
        pem,
    ] {
        assert_eq!(placed("secret", text, ""), text);
    }
}

#[test]
fn a_name_a_format_or_several_lines_make_a_document() {
    assert_eq!(placed("secret.json", "{\"a\": 1}", ""), json!({"a": 1}));
    assert_eq!(placed("secret", "8080", "format: Yaml"), 8080);
    assert_eq!(
        placed("secret", "a: 1\nb: 2\n", ""),
        json!({"a": 1, "b": 2})
    );
    assert_eq!(placed("secret", "- a\n- b\n", ""), json!(["a", "b"]));
    let (sources, spec) = stack(&[("secret", "a: 1\nb: [2\n", "at: /p")], "");
    sources.assert_rejected(&spec, SourceInvalid, &["not usable as YAML"]);
}

#[test]
fn the_text_takes_the_type_that_it_overrides() {
    let both = [("a.yaml", "port: 1", ""), ("secret", "5432\n", "at: /port")];
    let (sources, spec) = stack(&both, "");
    assert_eq!(sources.value(&spec), json!({"port": 5432}));
}

#[test]
fn php_gets_a_password_in_quotes_and_an_expression_without() {
    let render = |password: &str, path: &str| {
        let all = [
            ("level", "E_ALL & ~E_NOTICE", "at: /db/level"),
            ("secret", password, "at: /db/pw"),
        ];
        let (sources, spec) = stack(&all, &format!("files: [{{path: {path}}}]"));
        let bundle = sources
            .resolve(&spec)
            .map_err(|problems| problems.to_string())?;
        Ok::<_, String>(String::from_utf8_lossy(&bundle.files[path].bytes).into_owned())
    };
    for (password, path, written) in [
        ("a&3==", "php.ini", "'a&3=='"),
        ("none", "php.ini", "'none'"),
        ("'a'b", "php.ini", r#""'"'a'"'"'b'"#),
        ("abc1", "php.ini", "abc1"),
        ("a&3==", "my.cnf", "a&3=="),
    ] {
        let expected = format!("[db]\nlevel = E_ALL & ~E_NOTICE\npw = {written}\n");
        assert_eq!(render(password, path), Ok(expected));
    }
    assert!(
        render("abc\n", "php.ini")
            .unwrap_err()
            .contains("ends with a line break")
    );
}

#[test]
fn a_file_with_a_password_is_as_readable_as_in_a_secret_volume() {
    let (sources, spec) = stack(
        &[("secret", "k3", "at: /p")],
        "filesFrom: [{secretRef: {name: all}}]",
    );
    let bundle = sources.resolve(&spec).unwrap();
    let modes: Vec<_> = bundle
        .files
        .values()
        .map(|file| (file.mode, file.secret))
        .collect();
    assert_eq!(modes, [(0o444, true); 2]);
}

#[test]
fn a_reference_without_a_file_brings_no_password_into_another_namespace() {
    let owner = |layer: &str| {
        let spec =
            format!("{{sharedWith: [team], layers: [{{name: a, inline: {{a: 1}}}}, {layer}]}}");
        let sources = TestSources::default().secret("db", &[("password", b"hunter2")]);
        sources.config("shop", "base", &spec)
    };
    let resolve = |sources: &TestSources, namespace| {
        let user = "layers: [{name: a, configRef: {name: base, namespace: shop}}]";
        quorate_resolve::resolve(&config_in(namespace, "web", user), &sources.0)
    };
    let with_password = owner("{name: b, secretRef: {name: db}}");
    let problem = resolve(&with_password, "team").unwrap_err().0.remove(0);
    assert_eq!(problem.kind, ReferenceDenied);
    assert!(problem.reason.contains("set `file`"), "{problem}");
    assert!(resolve(&with_password, "shop").is_ok());
    assert!(resolve(&owner("{name: b, inline: {b: 2}}"), "team").is_ok());
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn every_password_of_one_line_arrives(password in "[ -~]{1,32}") {
        prop_assert_eq!(placed("secret", &password, ""), password);
    }
}
