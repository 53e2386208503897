use std::sync::Arc;

use quorate_crds::ObjectVersion;
use quorate_resolve::{Keys, Problem};
use serde_json::{Value, json};

use super::*;

const EDIT: &str = "DistributedConfig shop/web";
const MAP: &str = "ConfigMap shop/a";
const OTHER_MAP: &str = "ConfigMap shop/b";
const SECRET: &str = "Secret shop/db";

fn config(spec: Value, mut status: Value) -> DistributedConfig {
    status["observedGeneration"] = 1.into();
    status["observedSources"] = json!({MAP: "1", OTHER_MAP: "1", SECRET: "1"});
    let mut config = json!({"metadata": {"name": "web", "namespace": "shop", "generation": 1}});
    (config["spec"], config["status"]) = (spec, status);
    serde_json::from_value(config).unwrap()
}

fn sidecar(status: Value) -> DistributedConfig {
    config(json!({"layers": [], "files": []}), status)
}

fn protected(status: Value) -> DistributedConfig {
    config(
        json!({"workload": {"kind": "Deployment", "name": "web"}}),
        status,
    )
}

fn condition(type_: &str, status: &str, reason: &str, message: &str) -> Value {
    json!({"type": type_, "status": status, "reason": reason, "message": message,
        "lastTransitionTime": "2027-01-01T00:00:00Z"})
}

fn stalled(reason: &str, waiting: &[&str]) -> Value {
    json!({"conditions": [condition("Stalled", "True", reason, "")], "waitingSources": waiting})
}

/// The refusals of a run after these sources were written.
fn after(config: &DistributedConfig, written: &[&str]) -> Refusals {
    let mut sources = SourceSnapshot::default();
    let all = [
        (SourceKind::ConfigMap, "a"),
        (SourceKind::ConfigMap, "b"),
        (SourceKind::Secret, "db"),
    ];
    let view = all.map(|(kind, name)| {
        let source = SourceRef {
            kind,
            namespace: "shop".into(),
            name: name.into(),
        };
        let name = source.to_string();
        (sources.content.keys).insert(source, Some(Arc::new(Keys::default())));
        let version = if written.contains(&name.as_str()) {
            "2"
        } else {
            "1"
        };
        (name, ObjectVersion::new(None, None, Some(version)))
    });
    Refusals::of(config, &sources, &view.into_iter().collect())
}

fn held(config: &DistributedConfig, written: &[&str]) -> Vec<String> {
    let earlier = after(config, written).earlier.into_iter();
    earlier.map(|of| of.source).collect()
}

fn problems(kind: ProblemKind) -> Problems {
    Problems(vec![Problem::new(kind, "")])
}

#[test]
fn a_refused_edit_stays_away_until_any_part_of_it_is_written() {
    for waiting in [&[MAP][..], &[]] {
        let mut config = sidecar(stalled("ValidationFailed", waiting));
        assert_eq!(held(&config, &[]), [EDIT]);
        assert_eq!(held(&config, &[SECRET]), [EDIT]);
        assert!(held(&config, &[OTHER_MAP]).is_empty());
        config.metadata.generation = Some(2);
        assert!(held(&config, &[]).is_empty());
    }
}

#[test]
fn a_refused_secret_stays_away_until_it_or_its_edit_is_written() {
    let alone = sidecar(stalled("TransitionDenied", &[SECRET]));
    assert_eq!(held(&alone, &[MAP]), [SECRET]);
    assert!(held(&alone, &[SECRET]).is_empty());
    let together = sidecar(stalled("TransitionDenied", &[MAP, SECRET]));
    assert_eq!(held(&together, &[SECRET]), [EDIT]);
    assert!(held(&together, &[MAP]).is_empty());
}

#[test]
fn other_reasons_to_wait_are_no_refusal() {
    for reason in ["RolledBack", "RestartBlocked", "PinnedRevisionGone"] {
        assert!(held(&sidecar(stalled(reason, &[MAP])), &[]).is_empty());
        assert!(held(&protected(stalled(reason, &[MAP])), &[]).is_empty());
    }
}

#[test]
fn a_workload_keeps_only_its_held_source_away() {
    let message = "the changes are not published; \
        the pods lack the change of configmap/a since 2027-01-01T00:00:00Z, because it is held; \
        the pods lack the change of configmap/b since 2027-01-01T00:00:00Z";
    let waits = condition("SourcesPublished", "False", "ChangesWaiting", message);
    let config = protected(json!({"conditions": [waits], "waitingSources": [MAP, OTHER_MAP]}));
    assert_eq!(held(&config, &[OTHER_MAP]), [MAP]);
    assert!(held(&config, &[MAP]).is_empty());
}

#[test]
fn only_the_refusal_of_another_version_outlasts_its_cause() {
    let mut config = sidecar(stalled("ValidationFailed", &[MAP]));
    let invalid = problems(ProblemKind::ValidationFailed);
    let recorded = after(&config, &[]).recorded(&config, &Findings::default(), Some(&invalid));
    assert_eq!(recorded[0].by.as_deref(), Some(VERSION));
    config.status.as_mut().unwrap().refused_sources = recorded;
    assert!(held(&config, &[]).is_empty());
    config.status.as_mut().unwrap().refused_sources[0].by = Some("0.0.1".into());
    assert_eq!(held(&config, &[]), [EDIT]);
}

#[test]
fn neither_a_wait_nor_a_later_bad_password_ends_the_hold() {
    let mut config = sidecar(stalled("ValidationFailed", &[MAP]));
    let [invalid, missing] =
        [ProblemKind::ValidationFailed, ProblemKind::SourceMissing].map(problems);
    let first = after(&config, &[]);
    assert_eq!(first.remaining(Some(&missing), false), first.earlier);
    assert!(first.remaining(Some(&invalid), false).is_empty());
    config.status.as_mut().unwrap().refused_sources = first.remaining(None, true);
    let later = after(&config, &[SECRET]);
    assert_eq!(later.remaining(Some(&invalid), false).len(), 1);
    assert!(later.remaining(None, false).is_empty());
}

#[test]
fn only_a_change_of_layers_files_or_rules_is_an_edit_of_the_spec() {
    let mut config = sidecar(stalled("ValidationFailed", &[MAP]));
    config.status.as_mut().unwrap().refused_sources = after(&config, &[]).remaining(None, true);
    (config.metadata.generation, config.spec.suspend) = (Some(2), true);
    assert_eq!(held(&config, &[]), [EDIT]);
    config.spec.validation = Some(quorate_crds::Validation::default());
    assert!(held(&config, &[]).is_empty());
}
