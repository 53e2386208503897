//! Rules for files, and for the change from the published ones.

use quorate_resolve::{ProblemKind::*, resolve_observed};

use crate::support::{TestSources, config};

const COPIED: &str = "files: [{path: f.json, secretKeyRef: {name: s, key: k, optional: true}}]\n";

fn with(text: Option<&str>) -> TestSources {
    TestSources::default().secret("s", text.map(|text| ("k", text.as_bytes())).as_slice())
}

fn denial(spec: &str, old: Option<&str>, new: Option<&str>) -> Option<String> {
    let published = with(old).resolve(spec).unwrap();
    let problems =
        resolve_observed(&config(spec), &with(new).0, Some(&published), &|_| {}).err()?;
    assert_eq!(problems.0[0].kind, TransitionDenied);
    Some(problems.to_string())
}

#[test]
fn transitions_compare_old_and_new_files() {
    let spec = format!(
        "{COPIED}validation: {{transitions: [{{file: f.json, rule: 'int(self[0]) == int(oldSelf[0])'}}]}}"
    );
    for (old, new, is_denied) in [
        (Some("[1]"), Some("[1, 2]"), false),
        (None, Some("[2]"), false),
        (Some("[1]"), Some("[2]"), true),
        (Some("[1]"), None, true),
        (Some("[1]"), Some("[hidden"), true),
        (Some("[\"hidden\"]"), Some("[1]"), true),
    ] {
        let denial = denial(&spec, old, new);
        assert_eq!(denial.is_some(), is_denied, "{old:?} {new:?}");
        assert!(!denial.unwrap_or_default().contains("hidden"));
    }
    let sizes = format!(
        "{COPIED}validation: {{transitions: [{{rule: 'files.all(f, files[f] < 2 * oldFiles[f])', message: doubled}}]}}"
    );
    assert_eq!(denial(&sizes, Some("12"), Some("123")), None);
    assert!(
        denial(&sizes, Some("12"), Some("1234"))
            .unwrap()
            .contains("transition 1: doubled")
    );
    with(None).assert_rejected(&spec.replace("==", "="), RuleInvalid, &["does not compile"]);
    with(None).assert_rejected(
        &spec.replace("file: f", "file: g"),
        RuleInvalid,
        &["g.json"],
    );
}

#[test]
fn an_emptied_document_publishes_no_defaults() {
    let spec = "layers: [{name: a, inline: {x: 1}}, {name: own, secretRef: {name: s, key: k}}]";
    for (old, new, is_denied) in [
        ("x: 2", "", true),
        ("x: null", "\n", true),
        ("x: 2", "# none", false),
        ("x: 2", "{}", false),
        ("", "", false),
    ] {
        assert_eq!(
            denial(spec, Some(old), Some(new)).is_some(),
            is_denied,
            "{old:?} {new:?}"
        );
    }
}

#[test]
fn copied_files_are_validated() {
    let spec = format!(
        "{COPIED}validation: {{files: [{{path: f.json, schema: {{type: array}}, rules: [{{rule: 'size(self) > 0'}}]}}]}}"
    );
    assert_eq!(with(Some("[ 1]")).file(&spec, "f.json"), "[ 1]");
    for (text, part) in [
        ("[", "not usable as JSON"),
        ("[]", "rule 1"),
        ("[1,]", "not strict JSON"),
        ("\"hidden\"", "value is not of type"),
    ] {
        with(Some(text)).assert_rejected(&spec, ValidationFailed, &["file f.json", part]);
    }
}
