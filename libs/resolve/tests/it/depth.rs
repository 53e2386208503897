//! Depth and size are refused before they are built.

use quorate_resolve::{ProblemKind::*, yaml};

use crate::support::TestSources;

fn alias_chain(links: usize) -> String {
    let (open, close) = ("[".repeat(60), "]".repeat(60));
    let chain: String = (1..=links)
        .map(|n| format!("a{n}: &a{n} {open}*a{}{close}\n", n - 1))
        .collect();
    format!("a0: &a0 1\n{chain}")
}

#[test]
fn every_way_to_nest_ends_at_the_limit() {
    let dots = |parts| vec!["a"; parts].join(".");
    let documents = |n: usize| {
        let tables = n.min(15);
        [
            ("v.properties", format!("{}=1", dots(n * 60))),
            ("v.properties", format!("a{}=1", "[0]".repeat(n * 60))),
            ("v.json", format!(r#"{{"{}": 1}}"#, dots(n * 60))),
            ("v.yaml", format!("a: [{{? {} : 1}}]", dots(n * 60))),
            ("v.yaml", alias_chain(n)),
            (
                "v.toml",
                format!(
                    "a={}1{}",
                    format!("{{{}=", dots(60)).repeat(tables),
                    "}".repeat(tables)
                ),
            ),
        ]
    };
    for ((key, shallow), (_, deep)) in documents(1).into_iter().zip(documents(2000)) {
        let spec =
            format!("layers: [{{name: l, keys: Nested, configMapRef: {{name: m, key: {key}}}}}]");
        let with = |text: &str| TestSources::default().map("m", &[(key, text.as_bytes())]);
        with(&shallow).resolve(&spec).unwrap();
        with(&deep).assert_rejected(&spec, SourceInvalid, &["nested deeper than 64 levels"]);
    }
    let spec = format!(
        "layers: [{{name: l, at: {}, configMapRef: {{name: m, key: k}}}}]",
        "/a".repeat(100_000)
    );
    TestSources::default()
        .map("m", &[("k", b"1")])
        .assert_rejected(&spec, SourceInvalid, &["nested deeper"]);
}

#[test]
fn aliases_of_a_manifest_end_at_the_limit() {
    assert_eq!(yaml::parse(&alias_chain(1)).1, []);
    assert!(
        yaml::parse(&alias_chain(200)).1[0]
            .reason
            .contains("nested deeper")
    );
}

#[test]
fn rendering_stops_when_nothing_more_fits() {
    let files: String = (0..128).map(|n| format!("{{path: f{n}.json}},")).collect();
    let spec = format!("{{layers: [{{name: l, configMapRef: {{name: m}}}}], files: [{files}]}}");
    TestSources::default()
        .map("m", &[("k", &vec![b'x'; 800_000])])
        .assert_rejected(&spec, TooLarge, &["the first 3 of 128 files"]);
}
