//! Files that another cluster has made, checked by the validation of this one.

use std::sync::Arc;

use quorate_resolve::{Sources, resolve_observed};

use crate::support::{TestSources, config};

const SCHEMA: &str =
    "{schema: {required: [name], properties: {pool: {properties: {size: {maximum: 10}}}}}}";
const RULE: &str = "{rules: [{rule: 'self.pool.size <= 10'}]}";

fn spec(size: u32, files: &str) -> String {
    format!("layers: [{{name: a, inline: {{name: x, pool: {{size: {size}}}}}}}]\nfiles: {files}\n")
}

/// What a cluster with size 1 makes of these files of another one.
fn verdict(theirs: &str, files: &str, validation: &str) -> String {
    let sources = Sources {
        agreed: Some(Arc::new(TestSources::default().resolve(theirs).unwrap())),
        ..Sources::default()
    };
    let published = TestSources::default().resolve(&spec(1, files)).unwrap();
    let own = config(&format!("{}validation: {validation}", spec(1, files)));
    match resolve_observed(&own, &sources, Some(&published), &|_| {}) {
        Ok(done) if done.notes.warnings.is_empty() => "passes".to_owned(),
        Ok(_) => "unknown".to_owned(),
        Err(problems) => problems.0[0].kind.reason().to_owned(),
    }
}

#[test]
fn agreed_files_are_checked_by_their_value() {
    for files in [
        "[{path: a.json}]",
        "[{path: a.toml}]",
        "[{path: a.yaml, from: /pool}]",
        "[{path: a.json}, {path: b.env}, {path: c, template: '{{ pool.size }}'}]",
    ] {
        for validation in [SCHEMA, RULE] {
            let found = [10, 11].map(|size| verdict(&spec(size, files), files, validation));
            assert_eq!(found, ["passes", "ValidationFailed"], "{files}");
        }
    }
}

#[test]
fn agreed_files_that_hide_their_value_are_unknown() {
    for files in [
        "[{path: a.env}]",
        "[{path: c, template: '{{ pool.size }}'}]",
    ] {
        assert_eq!(verdict(&spec(11, files), files, SCHEMA), "unknown");
        assert_eq!(verdict(&spec(11, files), files, "{}"), "passes");
    }
    let renamed = spec(11, "[{path: b.json}]");
    assert_eq!(verdict(&renamed, "[{path: a.json}]", SCHEMA), "unknown");
}

#[test]
fn agreed_files_meet_file_rules_and_transitions() {
    let files = "[{path: a.json}]";
    for (validation, reason) in [
        (
            "{files: [{path: a.json, rules: [{rule: 'self.pool.size < 3'}]}]}",
            "ValidationFailed",
        ),
        (
            "{transitions: [{file: a.json, rule: 'self.pool.size <= 2 * oldSelf.pool.size'}]}",
            "TransitionDenied",
        ),
    ] {
        let found = [2, 3].map(|size| verdict(&spec(size, files), files, validation));
        assert_eq!(found, ["passes", reason]);
    }
}
