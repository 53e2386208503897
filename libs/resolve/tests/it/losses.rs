//! What layers lose is named in a warning: Spring's further profiles, and validation that sees no
//! value.

use quorate_resolve::ProblemKind::SourceInvalid;

use crate::support::TestSources;

const LAYERS: &str = "layers:
  - {name: shared, configMapRef: {name: m, key: shared.yml}, profiles: [prod]}
  - {name: own, configMapRef: {name: m, key: own.yml}, profiles: [prod]}";

fn sources(shared: &str, own: &str) -> TestSources {
    let keys = [
        ("shared.yml", shared.as_bytes()),
        ("own.yml", own.as_bytes()),
    ];
    TestSources::default().map("m", &keys)
}

/// The warnings without their advice.
fn causes(sources: &TestSources, spec: &str) -> Vec<String> {
    let warnings = sources.warnings(spec);
    let causes = warnings.lines().map(|line| line.split(';').next().unwrap());
    causes.map(str::to_owned).collect()
}

#[test]
fn warnings_name_nothing_from_a_secret() {
    let text = b"spring.profiles.include: hidden";
    let sources = sources("", "a: 1").secret("s", &[("s.yml", text)]);
    let spec = format!("{LAYERS}\n  - {{name: keys, secretRef: {{name: s, key: s.yml}}}}");
    let warnings = sources.warnings(&spec);
    assert_eq!(warnings.lines().count(), 1, "{warnings}");
    assert!(
        warnings.contains("other profiles") && !warnings.contains("hidden"),
        "{warnings}"
    );
}

#[test]
fn a_profile_that_is_not_followed_is_refused_if_it_has_a_document() {
    let own = "store: memory\n---\nspring.config.activate.on-profile: db\nstore: postgres";
    for (shared, property) in [
        ("spring.profiles.group.prod: [db]", "group.prod"),
        (
            "spring: {profiles: {group: {prod: 'prod, db'}}}",
            "group.prod",
        ),
        ("spring.profiles.group.prod[0]: db", "group.prod"),
        ("spring: {profiles.include: db}", "include"),
    ] {
        let (without, sources) = (sources(shared, "store: memory"), sources(shared, own));
        let expected = [format!(
            "layer shared: spring.profiles.{property} is not followed, so the files lack the documents of db"
        )];
        assert_eq!(causes(&without, LAYERS), expected);
        for spec in [LAYERS, &LAYERS.replacen("[prod]", "[prod, db]", 1)] {
            sources.assert_rejected(spec, SourceInvalid, &[&expected[0]]);
        }
        assert_eq!(
            sources.warnings(&LAYERS.replace("[prod]", "[prod, db]")),
            ""
        );
    }
    for inactive in [
        "spring.profiles.group.test: [db]",
        "spring.profiles.group.production: [db]",
        "spring.config.activate.on-profile: test\nspring.profiles.include: db",
    ] {
        assert_eq!(sources(inactive, own).warnings(LAYERS), "", "{inactive}");
    }
}

#[test]
fn validation_that_sees_no_value_is_named() {
    let sources = sources("a: 1", "b: 2");
    for (layers, validation, expected) in [
        (
            "[]",
            "schema: {type: object}",
            Some("validation.schema checks nothing"),
        ),
        (
            "[]",
            "rules: [{rule: '!has(self.a)'}]",
            Some("validation.rules check nothing"),
        ),
        (
            "[]",
            "files: [{path: own.yml, schema: {type: object}}]",
            None,
        ),
        (
            "[{name: l, inline: {a: 1}}]",
            "schema: {type: object}",
            None,
        ),
    ] {
        let spec = format!(
            "{{layers: {layers}, files: [], filesFrom: [{{configMapRef: {{name: m}}}}], \
             validation: {{{validation}}}}}"
        );
        let warnings = sources.warnings(&spec);
        assert_eq!(warnings.split_once(',').map(|(start, _)| start), expected);
    }
}
