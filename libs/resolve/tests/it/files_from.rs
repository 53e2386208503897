//! `spec.filesFrom`: whole objects, selected ConfigMaps, and compression.

use std::sync::Arc;

use quorate_resolve::{
    Bundle, Keys, ProblemKind, SourceKind, files_from::Labelled, resolve_observed,
};
use sha2::{Digest, Sha256};

use crate::support::{TestSources, config, reference};

const WHOLE: &str =
    "files: [], layers: [], filesFrom: [{configMapRef: {name: m}}, {secretRef: {name: s}}]";
const BOARDS: &str = "files: [], layers: [], filesFrom: [{configMaps: {selector: {matchLabels: {board: '1'}}, namespaces: ['*']}}]";

fn listing(bundle: &Bundle) -> Vec<String> {
    let files = bundle.files.iter();
    files
        .map(|(path, file)| format!("{path} {}", file.bytes.len()))
        .collect()
}

/// A JSON text of this size.
fn text(size: usize) -> Vec<u8> {
    format!("\"{}\"", "x".repeat(size - 2)).into_bytes()
}

/// Bytes that do not compress.
fn noise(size: usize) -> Vec<u8> {
    (0..size / 32)
        .flat_map(|n| Sha256::digest(n.to_le_bytes()))
        .collect()
}

/// Labelled ConfigMaps, and what was last published of them.
#[derive(Default)]
struct Teams(TestSources);

impl Teams {
    /// Sets the only key of a ConfigMap, as `NAMESPACE/NAME/KEY`.
    fn put(&mut self, path: &str, bytes: Vec<u8>) -> &mut Labelled {
        let parts: Vec<&str> = path.split('/').collect();
        let labelled = Labelled {
            labels: [("board".into(), "1".into())].into(),
            keys: Ok(Arc::new(Keys([(parts[2].into(), bytes)].into()))),
        };
        let source = reference(SourceKind::ConfigMap, parts[0], parts[1]);
        self.0
            .0
            .labelled
            .entry(source)
            .and_modify(|of| *of = labelled.clone())
            .or_insert(labelled)
    }

    /// Returns the files and the warnings. Publishing them must cause no further change.
    fn publish(&mut self, spec: &str) -> (Vec<String>, String) {
        let config = config(&format!("{{{spec}}}"));
        let first = resolve_observed(&config, &self.0.0, None, &|_| {}).unwrap();
        self.0.0.published = Some(Arc::new(first.bundle.clone()));
        let again = resolve_observed(&config, &self.0.0, None, &|_| {}).unwrap();
        assert_eq!(again.bundle.hash(), first.bundle.hash());
        let warnings = first
            .notes
            .warnings
            .iter()
            .map(|warning| format!("{warning}\n"));
        (listing(&first.bundle), warnings.collect())
    }
}

#[test]
fn all_keys_become_files_and_secrets_stay_secret() {
    let sources = TestSources::default()
        .map("m", &[("a.yaml", b"{{ not: yaml"), ("b.bin", &[0, 255])])
        .secret("s", &[("token", b"hunter2")]);
    let files = sources.resolve(&format!("{{{WHOLE}}}")).unwrap().files;
    let found: Vec<_> = files
        .iter()
        .map(|(path, of)| (path.as_str(), of.mode, of.secret, &of.bytes[..]))
        .collect();
    assert_eq!(
        found,
        [
            ("a.yaml", 0o444, false, &b"{{ not: yaml"[..]),
            ("b.bin", 0o444, false, &[0, 255]),
            ("token", 0o444, true, b"hunter2"),
        ]
    );
    let spec = "{files: [], filesFrom: [{configMapRef: {name: m}, mode: 493}, {secretRef: {name: x, optional: true}}]}";
    assert_eq!(sources.resolve(spec).unwrap().files["b.bin"].mode, 0o755);
    let required = spec.replace("true", "false");
    sources.assert_rejected(&required, ProblemKind::SourceMissing, &["Secret shop/x"]);
}

#[test]
fn only_a_key_that_the_config_reads_is_replaced() {
    let sources = TestSources::default()
        .map("m", &[("a.json", b"{\"x\": 1}")])
        .secret("s", &[("a.json", b"")]);
    let spec = |more: &str| format!("{{filesFrom: [{{configMapRef: {{name: m}}}}], {more}}}");
    let copy = spec("files: [{path: a.json, mode: 256, configMapKeyRef: {name: m, key: a.json}}]");
    assert_eq!(sources.resolve(&copy).unwrap().files["a.json"].mode, 0o400);
    let layer =
        spec("layers: [{name: l, configMapRef: {name: m, key: a.json}}], files: [{path: a.json}]");
    assert_eq!(sources.file(&layer, "a.json"), "{\n  \"x\": 1\n}\n");
    for clash in [
        spec("files: [{path: a.json}]"),
        spec("files: [{path: a.json/b.json}]"),
        format!("{{{WHOLE}}}"),
    ] {
        sources.assert_rejected(
            &clash,
            ProblemKind::PathInvalid,
            &["\"a.json\"", "ConfigMap shop/m"],
        );
    }
}

#[test]
fn no_problem_names_a_key_of_a_whole_secret() {
    let large = vec![0; 1 << 20];
    let sources = TestSources::default()
        .secret("s", &[("marker", &large)])
        .secret("t", &[("marker", b"")]);
    let problems = sources
        .problems("{files: [], filesFrom: [{secretRef: {name: s}}, {secretRef: {name: t}}]}");
    let kinds: Vec<_> = problems.iter().map(|problem| problem.kind).collect();
    assert_eq!(kinds, [ProblemKind::PathInvalid, ProblemKind::TooLarge]);
    assert!(!format!("{problems:?}").contains("marker"), "{problems:?}");
}

#[test]
fn rules_for_files_cover_copied_keys() {
    let sources = TestSources::default().map("m", &[("a.yaml", b"port: 80")]);
    let spec = |path: &str| {
        format!(
            "{{files: [], filesFrom: [{{configMapRef: {{name: m}}}}], validation: {{files: [{{path: {path}, rules: [{{rule: self.port > 80}}]}}]}}}}"
        )
    };
    sources.assert_rejected(
        &spec("a.yaml"),
        ProblemKind::ValidationFailed,
        &["file a.yaml"],
    );
    assert!(
        sources
            .warnings(&spec("b.yaml"))
            .contains("b.yaml, which the config lacks")
    );
}

#[test]
fn a_selector_takes_neither_strangers_nor_outputs() {
    let mut teams = Teams::default();
    teams.put("a/other/b.json", text(9)).labels.clear();
    teams
        .put("a/output/b.json", text(9))
        .labels
        .insert(quorate_crds::names::LABEL_KIND.into(), "output".into());
    teams.0.assert_rejected(
        &format!("{{{BOARDS}}}"),
        ProblemKind::SourceMissing,
        &["board=1"],
    );
    assert_eq!(
        teams
            .publish(&BOARDS.replace("namespaces", "optional: true, namespaces"))
            .0,
        [""; 0]
    );
    teams.put("a/m/b.json", text(2));
    teams.put("shop/m/b.json", text(3));
    assert_eq!(teams.publish(BOARDS).0, ["a_m_b.json 2", "shop_m_b.json 3"]);
    assert_eq!(
        teams.publish(&BOARDS.replace("['*']", "[]")).0,
        ["shop_m_b.json 3"]
    );
}

#[test]
fn a_bad_config_map_keeps_its_files_and_stops_none() {
    let long = format!("a/m/{}", "k".repeat(253));
    for (path, bytes, reason) in [
        (
            "a/m/b.json",
            b"{\"a\": 1,}".to_vec(),
            "line 1 is not valid JSON",
        ),
        (
            "a/m/b.yaml",
            b"a: 1\nb: ]".to_vec(),
            "line 2 is not valid YAML",
        ),
        ("a/m/b.json", text(600_000), "more than 524288 bytes"),
        (long.as_str(), text(2), "at most 255"),
        ("a/m/own.json", text(2), "another file of that name"),
    ] {
        let spec = BOARDS.replace("files: []", "files: [{path: a_m_own.json}]");
        let mut teams = Teams::default();
        teams.put("a/m/b.json", text(5));
        teams.put("b/m/b.json", text(6));
        assert_eq!(teams.publish(&spec).1, "");
        teams.put(path, bytes);
        teams.put("b/m/b.json", text(7));
        let (files, warnings) = teams.publish(&spec);
        assert_eq!(
            files,
            ["a_m_b.json 5", "a_m_own.json 3", "b_m_b.json 7"],
            "{reason}"
        );
        assert!(
            warnings.starts_with("ConfigMap a/m is held back") && warnings.contains(reason),
            "{warnings}"
        );
    }
}

#[test]
fn what_its_reader_may_accept_is_not_held_back() {
    let mut teams = Teams::default();
    teams.put("a/m/b.json", br#"{"a": 1, "a": 1e999}"#.to_vec());
    teams.put("a/n/b.yaml", b"a: !env X\n---\nb: 0123".to_vec());
    teams.put("a/o/b.lua", b"{{".to_vec());
    let (files, warnings) = teams.publish(BOARDS);
    assert_eq!((files.len(), warnings.as_str()), (3, ""));
}

#[test]
fn no_namespace_takes_the_room_of_the_others() {
    let mut teams = Teams::default();
    for n in 0..5 {
        teams.put(&format!("a/m{n}/b.json"), text(300_000));
    }
    let (files, warnings) = teams.publish(BOARDS);
    assert_eq!(files, ["a_m0_b.json 300000"]);
    assert!(
        warnings.contains("compression: Gzip") && warnings.contains("m2, m3, m4"),
        "{warnings}"
    );
    teams.put("b/m/b.json", text(500_000));
    teams.publish(BOARDS);
    // In a full config, what is published stays, and what still fits is added.
    teams.put("c/large/b.json", text(290_000));
    teams.put("c/small/b.json", text(9));
    let (files, warnings) = teams.publish(BOARDS);
    assert_eq!(
        files,
        [
            "a_m0_b.json 300000",
            "b_m_b.json 500000",
            "c_small_b.json 9"
        ]
    );
    assert!(
        warnings.contains("c/large is held back") && warnings.contains("no room"),
        "{warnings}"
    );

    let gzip = format!("{BOARDS}, compression: Gzip");
    assert_eq!(teams.publish(&gzip).0.len(), 8);
    teams.put("d/m/b.bin", noise(600_000));
    assert!(teams.publish(&gzip).1.contains("d/m is held back"));
    let raised = gzip.replace("namespaces", "maxBytesPerNamespace: 2000000, namespaces");
    assert_eq!(teams.publish(&raised).1, "");
}

#[test]
fn compression_allows_four_mebibytes_that_shrink() {
    let spec = "{files: [], filesFrom: [{configMapRef: {name: m}}], compression: Gzip}";
    let of = |bytes: &[u8]| TestSources::default().map("m", &[("a", bytes)]);
    let full = of(&text(4 << 20));
    let bundle = full.resolve(spec).unwrap();
    assert!(bundle.is_compressed() && !bundle.provenance.is_empty());
    full.assert_rejected(
        &spec.replace(", compression: Gzip", ""),
        ProblemKind::TooLarge,
        &["without `compression: Gzip`"],
    );
    of(&text((4 << 20) + 1)).assert_rejected(spec, ProblemKind::TooLarge, &["at most 4194304"]);
    of(&noise(1 << 20)).assert_rejected(spec, ProblemKind::TooLarge, &["after compression"]);
}
