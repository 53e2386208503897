//! Configs of which a source is unknown: missing in manifests, or forbidden to the user.

use quorate_resolve::{Problems, Resolution, SourceKind, resolve_observed, shared::SharedRef};

use crate::support::{TestSources, config, config_in, reference};

const OWN: &str = "{name: own, inline: {mode: prod, pool: {size: 0}, db: {password: ''}}}";
const AT_DB: &str = "{name: login, at: /db, secretRef: {name: db}}";
const AT_ROOT: &str = "{name: login, secretRef: {name: db}}";
const POOL: &str = "{properties: {pool: {properties: {size: {minimum: 1}}}}}";
const PASSWORD: &str = "{properties: {db: {properties: {password: {minLength: 8}}}}}";
const USER: &str = "{required: [db], properties: {db: {required: [user]}}}";

#[derive(Debug, PartialEq)]
enum Outcome {
    Clean,
    Warning,
    Problem,
}
use Outcome::{Clean, Problem, Warning};

fn resolve(sources: &TestSources, spec: &str) -> Result<Resolution, Problems> {
    resolve_observed(&config(spec), &sources.0, None, &|_| {})
}

fn offline() -> TestSources {
    let mut sources = TestSources::default().map("empty", &[]);
    sources.0.unknown.allows_missing = true;
    sources
}

#[track_caller]
fn assert_outcome(sources: &TestSources, layers: &[&str], more: &str, expected: &Outcome) {
    let spec = format!("{{layers: [{}], {more}}}", layers.join(", "));
    let result = resolve(sources, &spec).map(|done| done.notes.warnings);
    let outcome = match &result {
        Ok(warnings) if warnings.is_empty() => Clean,
        Ok(_) => Warning,
        Err(_) => Problem,
    };
    assert_eq!(outcome, *expected, "{spec}\n{result:?}");
}

#[test]
fn a_violation_of_the_schema_is_a_warning_only_if_an_unknown_layer_could_cure_it() {
    let optional = "{name: login, secretRef: {name: db, optional: true}}";
    let shared = "{name: p, at: /db, configRef: {name: gone, file: a.yaml}}";
    let no_key = "{name: k, at: /db, configMapRef: {name: empty, key: a.yaml}}";
    let when = |condition: &str| format!("{{if: {condition}, then: {POOL}}}");
    let closed = "{properties: {mode: {}, db: {}}, additionalProperties: false}";
    let cases = [
        ([OWN, AT_DB], POOL.to_owned(), Problem),
        ([OWN, shared], POOL.into(), Problem),
        ([OWN, no_key], POOL.into(), Problem),
        ([AT_ROOT, OWN], POOL.into(), Problem),
        ([OWN, AT_ROOT], POOL.into(), Warning),
        ([OWN, optional], POOL.into(), Problem),
        ([OWN, optional], USER.into(), Warning),
        ([OWN, AT_DB], PASSWORD.into(), Warning),
        ([AT_DB, OWN], PASSWORD.into(), Problem),
        ([OWN, AT_DB], USER.into(), Warning),
        ([AT_DB, OWN], USER.into(), Warning),
        ([OWN, AT_DB], "{required: [cache]}".into(), Problem),
        ([OWN, AT_DB], closed.into(), Problem),
        ([AT_ROOT, OWN], closed.into(), Problem),
        (
            [OWN, AT_DB],
            format!("{{anyOf: [{POOL}, {USER}]}}"),
            Warning,
        ),
        (
            [OWN, AT_DB],
            format!("{{anyOf: [{POOL}, {{required: [a]}}]}}"),
            Problem,
        ),
        (
            [OWN, AT_DB],
            when("{properties: {mode: {const: prod}}}"),
            Problem,
        ),
        (
            [OWN, AT_DB],
            when("{properties: {db: {maxProperties: 1}}}"),
            Warning,
        ),
        ([OWN, AT_DB], "{type: nonsense}".into(), Problem),
        ([OWN, AT_DB], "{required: [pool]}".into(), Clean),
    ];
    for (layers, schema, expected) in &cases {
        let validation = format!("validation: {{schema: {schema}}}");
        assert_outcome(&offline(), layers, &validation, expected);
        let of_file = format!("validation: {{files: [{{path: all.json, schema: {schema}}}]}}");
        if layers[0] == OWN {
            assert_outcome(&offline(), layers, &of_file, expected);
        }
    }
}

#[test]
fn a_rule_fails_on_known_values_alone() {
    for (rule, expected) in [
        ("self.pool.size > 0", Problem),
        ("self['pool']['size'] > 0", Problem),
        ("self.pool.sise > 0", Problem),
        ("self.db.user != '' && self.pool.size > 0", Problem),
        ("self.db.user !=", Problem),
        ("self.db.user != '' || self.pool.size > 0", Warning),
        ("has(self.db.user) && self.mode == 'prod'", Warning),
        ("size(self) > 9", Warning),
        ("self.pool.size == 0", Clean),
    ] {
        let validation = format!("validation: {{rules: [{{rule: \"{rule}\"}}]}}");
        assert_outcome(&offline(), &[OWN, AT_DB], &validation, &expected);
    }
}

#[test]
fn a_file_fails_on_known_values_alone() {
    for (file, expected) in [
        ("template: '{{ db.user }} {{ pool.size }}'", Clean),
        ("template: '{{ db.port|int + 1 }}'", Clean),
        (
            "template: '{% for u in db.users %}{{ u.name }}{% endfor %}'",
            Clean,
        ),
        ("template: '{{ self.db.user }}'", Clean),
        ("template: '{{ db.user }} {{ pool.sise }}'", Problem),
        (
            "template: '{% for i in range(2) %}{{ pool.sise }}{% endfor %}'",
            Problem,
        ),
        ("template: '{{ db.user }'", Problem),
        ("from: /db/user", Clean),
        ("from: /pool/sise", Problem),
        ("secretKeyRef: {name: tls, key: a}", Clean),
    ] {
        let files = format!("files: [{{path: a.txt, {file}}}]");
        assert_outcome(&offline(), &[OWN, AT_DB], &files, &expected);
    }
    let copied =
        format!("filesFrom: [{{secretRef: {{name: tls}}}}], validation: {{schema: {POOL}}}");
    assert_outcome(&offline(), &[OWN], &copied, &Problem);
}

#[test]
fn in_a_cluster_only_a_forbidden_source_is_unknown() {
    let mut sources = TestSources::default();
    assert_outcome(&sources, &[OWN, AT_DB], "", &Problem);
    let secret = reference(SourceKind::Secret, "shop", "db");
    sources.0.unknown.unread.insert(secret.clone());
    let done = resolve(&sources, &format!("layers: [{OWN}, {AT_DB}]")).unwrap();
    assert_eq!(done.notes.unknown, [secret].into());
    let missing = "{name: m, configMapRef: {name: gone}}";
    assert_outcome(&sources, &[missing, AT_DB], "", &Problem);
}

#[test]
fn the_known_part_of_a_shared_config_is_checked_by_its_readers() {
    let spec = format!("layers: [{OWN}, {AT_DB}]");
    let mut sources = offline().config("shop", "base", &spec);
    let owner = config_in("shop", "base", &spec);
    let file = SharedRef {
        config: reference(SourceKind::DistributedConfig, "shop", "base"),
        file: "all.json".into(),
        waits: false,
    };
    let resolved = resolve_observed(&owner, &sources.0, None, &|_| {}).unwrap();
    let content = file.pick_resolved(&owner, &resolved);
    assert!(content.as_ref().unwrap().is_secret);
    sources.0.shared.insert(file, content);
    for target in ["{name: base}", "{name: base, file: all.json}"] {
        let layer = format!("{{name: p, configRef: {target}}}");
        for (schema, expected) in [(POOL, Problem), (PASSWORD, Warning), (USER, Warning)] {
            let validation = format!("validation: {{schema: {schema}}}");
            assert_outcome(&sources, &[&layer], &validation, &expected);
        }
    }
}
