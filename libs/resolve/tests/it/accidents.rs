//! Changes of copied files that nobody means, each beside one that is meant.

use jiff::Timestamp;
use quorate_crds::head::BundleFile;
use quorate_resolve::{
    Bundle, ProblemKind,
    accidents::{Survey, Verdict, find},
};
use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};

use crate::support::{TestSources, config};

fn now() -> Timestamp {
    "2030-06-01T00:00:00Z".parse().unwrap()
}

fn survey(files: &[(&str, &str)]) -> Survey {
    let mut bundle = Bundle::default();
    for (path, text) in files {
        let file = BundleFile {
            mode: 0o444,
            secret: false,
            bytes: text.as_bytes().to_vec(),
        };
        bundle.files.insert((*path).to_owned(), file);
    }
    Survey::of(&bundle, None)
}

/// Asserts that a change has no accident, or one with this text: `grave REASON` or `slight REASON`.
#[track_caller]
fn expect(old: &[(&str, &str)], new: &[(&str, &str)], expected: &str) {
    let found = find(&config("{}").spec, [&survey(old), &survey(new)], now());
    let found: String = found
        .iter()
        .map(|one| {
            format!(
                "{} {}\n",
                ["slight", "grave"][usize::from(one.is_grave)],
                one.reason
            )
        })
        .collect();
    let (weight, text) = expected.split_once(' ').unwrap_or_default();
    assert!(
        found.starts_with(weight) && found.contains(text),
        "{new:?}: {found}"
    );
    assert_eq!(
        found.lines().count(),
        usize::from(!expected.is_empty()),
        "{new:?}: {found}"
    );
}

#[test]
fn a_file_that_parsed_must_still_parse() {
    let (long, longer) = ("- a\n".repeat(100), "- a\n".repeat(500));
    let commented = format!("// why\n[{}1]", "1,".repeat(100_000));
    for (path, old, new, expected) in [
        ("a.json", "{}", "{\n\"a\": \"sh", "grave cut off at line 2"),
        ("A.JSON", "\u{feff}{}\r\n", "{}{", "grave valid JSON"),
        ("a.json", "{}", "\n", "grave empty now"),
        ("a.json", "{}", "[1,]", "grave valid JSON"),
        ("a.json", "{}", "\u{feff}[1e999]\r\n", ""),
        ("a.json", "{} // why", "[1,] // why", ""),
        ("a.json", "{} // why", "// why\n[1", "grave valid JSON"),
        ("a.json", "{}", "{\n// why, not\n\"a\": 1 /* so */}", ""),
        ("a.json", "{}", &commented, "slight grown"),
        (
            "a.json",
            "{}",
            "{\"a\": {{VAR}}, \"b\": ${B}, \"c\": $C}",
            "",
        ),
        (
            "a.json",
            "{}",
            "{\"a\": {{VAR}}, \"b\": ",
            "grave valid JSON",
        ),
        (
            "a.json",
            "{\"a\": {{ .x }}}",
            "{\"a\": {{ .y",
            "grave valid JSON",
        ),
        ("a.json", "<a>", "<b", ""),
        ("a.yaml", "a: 1", "a: 1\nurl: {{VAR_HOST}}/status", ""),
        ("a.yaml", "a: 1", "{% if a %}\na: 1\n{% endif %}", ""),
        (
            "a.yaml",
            "a: 1",
            "url: {{VAR_HOST}}/status\nb: [",
            "grave valid YAML",
        ),
        ("a.toml", "a = 1", "a = ${A}", ""),
        ("a.yml", "a: 1", "a: [1", "grave valid YAML"),
        ("a.yaml", "a: 1", "a: 1\n\tb: 2", "grave valid YAML"),
        ("a.yaml", "a: 1", "a: 1\n---\na: !Ref b\na: 3", ""),
        ("a.yaml", "a: %{x}", "a: %{y}", ""),
        ("a.yaml", "", "a: %{y}", ""),
        ("a.yaml", "a: 1", " \n", "grave empty now"),
        ("a.yml", "a: 1", "\u{feff}\r\n", "grave empty now"),
        ("a.toml", "a = 1", "", "grave empty now"),
        ("a.yaml", "a: 1", "# nothing", ""),
        ("a.yaml", "a: [", "", "slight empty now"),
        ("a.conf", "a 1", "", "slight empty now"),
        ("a.yaml", &long, "- a", "slight shrunk"),
        ("a.yaml", &long, &longer, "slight grown"),
        ("a.yaml", &long, &long[100..], ""),
        ("a.toml", "a = 1", "a = 1\n[b", "grave line 2"),
        ("a.toml", "a = 1", "a = 1\na = 2", "grave valid TOML"),
        ("a.toml", "a = 1", "a = 2", ""),
        ("a.conf", "{}", "{", ""),
    ] {
        expect(&[(path, old)], &[(path, new)], expected);
    }
    expect(&[("a.json", "{}")], &[("b.json", "{")], "");
}

/// Returns a certificate for these years, and its key.
fn issue(name: &str, (from, until): (i32, i32), is_authority: bool) -> (String, String) {
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    params.not_before = date_time_ymd(from, 6, 5);
    params.not_after = date_time_ymd(until, 6, 5);
    if is_authority {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    let key = KeyPair::generate().unwrap();
    (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
}

#[test]
fn a_certificate_in_order_needs_such_a_successor() {
    const GOOD: (i32, i32) = (2020, 2040);
    // `openssl req -x509` marks the certificate of a server as an authority.
    for is_authority in [false, true] {
        let issue = |name, years| issue(name, years, is_authority);
        let (old, next) = (issue("a.shop", GOOD), issue("a.shop", GOOD));
        let expired = issue("a.shop", (2020, 2021));
        let encrypted = next.1.replace("PRIVATE", "ENCRYPTED PRIVATE");
        let changes = [
            (next.clone(), ""),
            ((next.0.replace('\n', "\r\n"), next.1.clone()), ""),
            (issue("*.shop", GOOD), ""),
            (issue("b.shop", GOOD), "slight lacks 1 of the names"),
            (expired.clone(), "grave expired at 2021-06-05"),
            (issue("a.shop", (2031, 2040)), "grave not valid before 2031"),
            ((next.0.clone(), old.1.clone()), "grave does not match"),
            ((old.0.clone(), next.1.clone()), "grave does not match"),
            ((old.0.clone(), old.1[..99].into()), "grave does not match"),
            ((old.0[..199].into(), old.1.clone()), "grave cut off"),
            ((next.0.clone(), encrypted), ""),
        ];
        for (new, expected) in &changes {
            for (certificate, key) in [("tls.crt", "tls.key"), ("chain.pem", "private.pem")] {
                let old = [(certificate, old.0.as_str()), (key, &old.1)];
                expect(&old, &[(certificate, &new.0), (key, &new.1)], expected);
            }
        }
        let joined = |pair: &(String, String)| format!("{}{}", pair.1, pair.0);
        let [sound, lapsed] = [&old, &expired].map(joined);
        expect(&[("a", &sound)], &[("a", &lapsed)], "grave expired");
        expect(&[("a", &lapsed)], &[("a", &lapsed)], "");
        // The former certificate stays trusted.
        let files = |pair| (("ca.crt", old.0.as_str()), pair);
        let [before, after] = [&old, &next].map(|pair| {
            let (authority, pair): (_, &(String, String)) = files(pair);
            [authority, ("tls.crt", &pair.0), ("tls.key", &pair.1)]
        });
        expect(&before, &after, "");
    }
    let [one, other] = [GOOD, (2000, 2001)].map(|years| issue("root", years, true).0);
    expect(&[("ca.crt", &one)], &[("ca.crt", &(other + &one))], "");
}

#[test]
fn served_certificates_say_when_they_expire() {
    let (sound, root) = (
        issue("a", (2020, 2040), false),
        issue("r", (2000, 2001), true),
    );
    for (pair, expected) in [
        (sound.clone(), (true, "")),
        (
            issue("a", (2020, 2030), false),
            (true, "expires at 2030-06-05T00:00:00Z"),
        ),
        (
            issue("a", (2020, 2021), false),
            (false, "expired at 2021-06-05T00:00:00Z"),
        ),
        (
            (sound.0, issue("a", (2020, 2040), false).1),
            (false, "does not match its key"),
        ),
    ] {
        let files = [
            ("ca.crt", root.0.as_str()),
            ("tls.crt", &pair.0),
            ("tls.key", &pair.1),
        ];
        let served: Vec<_> = survey(&files).certificates(now()).collect();
        let [only] = served.as_slice() else {
            panic!("{served:?}");
        };
        assert_eq!(
            (only.is_valid, only.problem.as_deref().unwrap_or_default()),
            expected
        );
    }
}

#[test]
fn only_warn_lets_an_accident_pass_and_no_secret_key_is_named() {
    let sources = TestSources::default()
        .map("m", &[("a.json", b"{")])
        .secret("s", &[("hunter2.json", b"{")]);
    let [old, new] = ["{}", "{"].map(|text| survey(&[("a.json", text), ("hunter2.json", text)]));
    let accidents = find(&config("{}").spec, [&old, &new], now());
    for (validation, counts) in [("{accidents: Warn}", (0, 2)), ("{}", (2, 0))] {
        let config = config(&format!(
            "{{filesFrom: [{{configMapRef: {{name: m}}}}, {{secretRef: {{name: s}}}}], validation: {validation}}}"
        ));
        let verdict = Verdict::of(&config, &sources.0, &accidents, true);
        assert_eq!((verdict.denials.len(), verdict.warnings.len()), counts);
        let text = format!("{verdict:?}");
        assert!(
            text.contains("a key of Secret shop/s") && !text.contains("hunter2"),
            "{text}"
        );
    }
}

#[test]
fn each_document_of_a_file_is_validated() {
    let spec = |rest: &str| {
        format!(
            "{{filesFrom: [{{configMapRef: {{name: m}}}}], validation: {{files: [{{path: a.yaml, {rest}}}]}}}}"
        )
    };
    let with = |text: &str| TestSources::default().map("m", &[("a.yaml", text.as_bytes())]);
    let (two, failed) = (
        with("port: 1\n---\nport: 2\n"),
        ProblemKind::ValidationFailed,
    );
    two.resolve(&spec("rules: [{rule: self.port > 0}]"))
        .unwrap();
    two.resolve(&spec("document: 1, rules: [{rule: self.port == 2}]"))
        .unwrap();
    two.assert_rejected(
        &spec("rules: [{rule: self.port == 1}]"),
        failed,
        &["document 1"],
    );
    two.assert_rejected(&spec("document: 2"), failed, &["has 2 documents"]);
    with("a: 1\n---\nb: 1\nb: 2\n").assert_rejected(
        &spec(""),
        failed,
        &["line 4", "duplicate key"],
    );
}

#[test]
fn an_emptied_document_is_held_only_if_it_is_copied_from_a_config_map() {
    let verdict = |file: &str, rest: &str| {
        let spec = format!(
            "{{layers: [{{name: m, configMapRef: {{name: m}}, keys: Literal}}], {file}, {rest}}}"
        );
        let sources = |text: &str| {
            let keys = [("a.yaml", text.as_bytes())];
            TestSources::default().map("m", &keys).secret("m", &keys)
        };
        let [old, new] =
            ["a: 1", ""].map(|text| Survey::of(&sources(text).resolve(&spec).unwrap(), None));
        let found = find(&config(&spec).spec, [&old, &new], now());
        let verdict = Verdict::of(&config(&spec), &sources("").0, &found, true);
        (verdict.denials.len(), verdict.warnings.len())
    };
    let whole = "files: [], filesFrom: [{configMapRef: {name: m}}]";
    assert_eq!(verdict(whole, ""), (1, 0));
    let single = "files: [{path: a.yaml, configMapKeyRef: {name: m, key: a.yaml}}]";
    assert_eq!(verdict(single, ""), (1, 0));
    assert_eq!(verdict(whole, "validation: {accidents: Warn}"), (0, 1));
    assert_eq!(
        verdict("files: [], filesFrom: [{secretRef: {name: m}}]", ""),
        (0, 1)
    );
    let template = r#"files: [{path: a.yaml, template: '{{ self["a.yaml"] }}'}]"#;
    assert_eq!(verdict(template, ""), (0, 0));
}
