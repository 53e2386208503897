//! What layers lose is named in a warning: empty keys, Spring's further profiles, and validation
//! that sees no value.

use serde_json::json;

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
fn an_empty_key_is_named_and_still_deletes() {
    let own = "route: {path: /cart, headers: }\nprices:\n#  currency: yen\n";
    let sources = sources("prices: {currency: euro}", own);
    assert_eq!(sources.value(LAYERS), json!({"route": {"path": "/cart"}}));
    for spec in [LAYERS, &LAYERS.replace("profiles: [prod]", "keys: Nested")] {
        assert_eq!(
            causes(&sources, spec),
            [
                "layer own, /prices: the key has no value, so it deletes what came before it",
                "layer own, /route/headers: the key has no value, so the files do not have it",
            ]
        );
    }
}

#[test]
fn only_an_empty_key_that_loses_something_is_named() {
    let profile = |name| format!("\n---\nspring.config.activate.on-profile: {name}\n");
    for (shared, own, count) in [
        ("a: 1", "a: null".to_owned(), 0),
        ("a: 1", "a: ~".into(), 0),
        ("a: x", "a: ''".into(), 0),
        ("a: 1", "a: [{b: }]".into(), 0),
        ("a:", "b: 1".into(), 0),
        ("a: 1", format!("b: 1{}a:", profile("test")), 0),
        ("a: 1", format!("b: 1{}b:", profile("prod")), 1),
        ("a: 1", format!("a:{}a: 2", profile("prod")), 0),
        ("a: {b: 1}", format!("a:{}a: {{c: 2}}", profile("prod")), 1),
        ("a: 1", "b: &none\na: *none".into(), 2),
    ] {
        let found = causes(&sources(shared, &own), LAYERS);
        assert_eq!(found.len(), count, "{shared} | {own}: {found:?}");
    }
}

#[test]
fn properties_lack_the_empty_keys_of_any_layer() {
    let spec = format!("{LAYERS}\nfiles: [{{path: application.properties}}]");
    assert_eq!(
        causes(&sources("a:", "b: 1"), &spec),
        ["layer shared, /a: the key has no value, so a .properties file does not have it"]
    );
}

#[test]
fn warnings_name_nothing_from_a_secret() {
    let text = b"spring.profiles.include: hidden\nhidden:";
    let sources = sources("", "a: 1").secret("s", &[("s.yml", text)]);
    let spec = format!("{LAYERS}\n  - {{name: keys, secretRef: {{name: s, key: s.yml}}}}");
    let warnings = sources.warnings(&spec);
    assert_eq!(warnings.lines().count(), 2, "{warnings}");
    assert!(
        warnings.contains("in line 2") && !warnings.contains("hidden"),
        "{warnings}"
    );
}

#[test]
fn a_profile_that_is_not_followed_is_named() {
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
        let sources = sources(shared, own);
        let expected = [format!(
            "layer shared: spring.profiles.{property} is not followed, so the files lack the documents of db"
        )];
        assert_eq!(causes(&sources, LAYERS), expected);
        assert_eq!(sources.value(LAYERS)["store"], "memory");
        let in_one_layer = LAYERS.replacen("[prod]", "[prod, db]", 1);
        assert_eq!(causes(&sources, &in_one_layer), expected);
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
