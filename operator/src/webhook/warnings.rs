//! Tells whoever applies a workload what will not work as they expect. Pure.
//!
//! Where the operator serves no webhook, the chart's policies `injection-warnings.yaml` and
//! `protection-warnings.yaml` say the same. The API server begins their warnings with "Validation
//! failed", although it admits the object.

use std::collections::BTreeSet;

use http::StatusCode;
use quorate_crds::{Rollout, WorkloadKind, WorkloadRef, names::PROTECT};
use quorate_injection::{LABEL, Parameters, misspelling, wish};
use quorate_judge::{observed::Acceptance, status::short_deadline};
use quorate_protection::{Level, OPERATOR_VERSION, Settings, pacing};
use quorate_resolve::workload::pod_of;
use serde_json::{Value, json};

use super::review::{answer, check_size, parse};
use crate::{protection::shown, workloads::template::marks_of};

const CHECK_COMMAND: &str = "quorate.io/check-command";

const MAX_PROBLEMS: usize = 10;

/// What the warnings depend on, besides the defaults of sidecars.
#[derive(Default)]
pub struct Installation {
    /// The operator's own namespace.
    pub namespace: String,
    /// The kinds that the operator protects.
    pub protected: Vec<WorkloadKind>,
}

/// What protects a workload of a namespace besides its annotation: the namespace's label, and
/// whether a config that a user has written names it.
pub type OtherProtection<'a> = &'a dyn Fn(&str, &WorkloadRef) -> (Level, bool);

/// Returns the review that admits the request's object, with its warnings.
pub fn review(
    body: &[u8],
    parameters: &Parameters,
    installation: &Installation,
    other_protection: OtherProtection<'_>,
) -> Result<Value, StatusCode> {
    let (request, uid) = parse(body)?;
    let [new, old] = [&request["object"], &request["oldObject"]];
    let (namespace, protected) = (&request["namespace"], &installation.protected);
    let needs_label = namespace == "kube-system" || *namespace == installation.namespace;
    let mut warnings = of_protection(new, protected);
    if needs_label && let Some(name) = wish::asking_annotation(pod_of(new)) {
        warnings.push(format!(
            "{name} has no effect, because pods in this namespace also need the label \
             {LABEL}: \"true\""
        ));
    } else {
        warnings.extend(of_injection(pod_of(new), parameters));
    }
    warnings.extend(of_canary(new).filter(|_| protected.contains(&WorkloadKind::Deployment)));
    warnings.extend(of_new_check(new, old));
    warnings.extend(of_ended_protection(&request, other_protection));
    Ok(answer(&uid, json!({"allowed": true, "warnings": warnings})))
}

fn annotation<'v>(object: &'v Value, name: &str) -> Option<&'v str> {
    object["metadata"]["annotations"][name].as_str()
}

fn of_protection(object: &Value, protected: &[WorkloadKind]) -> Vec<String> {
    let values: Vec<&str> = [object, pod_of(object)]
        .into_iter()
        .filter_map(|holder| annotation(holder, PROTECT).filter(|value| !value.is_empty()))
        .collect();
    let is_on = |value: &str| Level::parse(value).is_some_and(|level| level != Level::Off);
    let is_labelled = object["metadata"]["labels"][PROTECT]
        .as_str()
        .is_some_and(is_on);
    let is_namespace = object["kind"] == "Namespace";
    let (asks, is_misplaced) = if is_namespace {
        (is_labelled, !values.is_empty())
    } else {
        let labels_pods = !pod_of(object)["metadata"]["labels"][PROTECT].is_null();
        (
            values.first().is_some_and(|value| is_on(value)),
            is_labelled || labels_pods,
        )
    };
    let kinds: Vec<String> = protected.iter().map(|kind| format!("{kind:?}")).collect();
    let mut reasons = Vec::new();
    if asks && kinds.is_empty() {
        reasons.push("until Quorate's chart has the value protection.enabled=true".to_owned());
    } else if asks && !is_namespace && !kinds.iter().any(|kind| object["kind"] == **kind) {
        reasons.push(format!("on this kind. It protects {}", kinds.join(", ")));
    }
    if values.iter().any(|value| Level::parse(value).is_none()) {
        reasons.push(r#"unless it is "true", "releases" or "false""#.to_owned());
    }
    if is_misplaced {
        reasons.push("here. It is an annotation of a workload, and a label of a namespace".into());
    }
    let warning = |reason| format!("{PROTECT} has no effect {reason}");
    let holders = [object, pod_of(object)].into_iter();
    let annotations = holders.filter_map(|holder| holder["metadata"]["annotations"].as_object());
    let keys: BTreeSet<_> = annotations.flat_map(|all| all.keys()).collect();
    let keys = keys.into_iter().filter(|key| *key != OPERATOR_VERSION);
    let misspelt = keys.filter_map(|key| misspelling(key)).take(MAX_PROBLEMS);
    let warnings = reasons.into_iter().map(warning).chain(misspelt);
    warnings.chain(Settings::of(object).warnings).collect()
}

/// Warns if a write ends the protection that keeps a failed change from the pods.
fn of_ended_protection(request: &Value, other_protection: OtherProtection<'_>) -> Option<String> {
    let [new, old] = [&request["object"], &request["oldObject"]];
    let verdict = shown(old).filter(|shown| shown.acceptance == Acceptance::Refused)?;
    let workload = WorkloadRef {
        kind: new["kind"].as_str()?.parse().ok()?,
        name: new["metadata"]["name"].as_str()?.to_owned(),
    };
    let (label, has_own_config) = other_protection(request["namespace"].as_str()?, &workload);
    let ends = marks_of(old).asks(label) && !marks_of(new).asks(label) && !has_own_config;
    ends.then(|| {
        format!(
            "without {PROTECT}, the next pods get the change that Quorate has kept from them ({}). \
             Correct that change, or put the annotation back",
            verdict.reason
        )
    })
}

/// What keeps a protected Deployment from waiting with its canary.
fn of_canary(workload: &Value) -> Option<String> {
    let settings = Settings::of(workload);
    settings
        .level
        .filter(|level| *level != Level::Off && workload["kind"] == "Deployment")?;
    let rules: Rollout =
        serde_json::from_value(settings.spec["rollout"].clone()).unwrap_or_default();
    short_deadline(
        pacing::wait(WorkloadKind::Deployment, workload)?,
        rules.for_workload().bake_time?,
    )
}

fn of_injection(pod: &Value, parameters: &Parameters) -> Vec<String> {
    if !wish::is_requested(pod) || pod["kind"] == "Namespace" || check_size(pod).is_err() {
        return Vec::new();
    }
    // Otherwise only the events of a ReplicaSet would say so.
    if let Err(problems) = quorate_injection::patch(pod, parameters) {
        let rejected = |problem| format!("its pods will be rejected: {problem}");
        return problems.iter().take(MAX_PROBLEMS).map(rejected).collect();
    }
    // A pod has its sidecar by now.
    let mut plain = pod.clone();
    for list in ["/spec/initContainers", "/spec/containers"] {
        if let Some(containers) = plain.pointer_mut(list).and_then(Value::as_array_mut) {
            containers.retain(|one| {
                !(one["name"].as_str()).is_some_and(|name| name.starts_with("quorate-"))
            });
        }
    }
    let warnings = quorate_injection::warnings(&plain, parameters);
    warnings.iter().map(ToString::to_string).collect()
}

fn of_new_check(new: &Value, old: &Value) -> Option<String> {
    let command = annotation(pod_of(new), CHECK_COMMAND)?;
    let is_new = old.is_object() && annotation(pod_of(old), CHECK_COMMAND) != Some(command);
    (is_new && new["spec"]["strategy"]["type"] == "Recreate").then(|| {
        format!(
            "{CHECK_COMMAND} is new, and the strategy Recreate ends the old pods first: no pod \
             runs until this check accepts the current files. Try the command with kubectl exec \
             beforehand"
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn nothing_else(_: &str, _: &WorkloadRef) -> (Level, bool) {
        (Level::Off, false)
    }

    #[test]
    fn the_end_of_protection_is_warned_of_while_a_change_is_kept_away() {
        let web = |protect: Option<&str>, accepted| {
            let condition =
                json!({"type": "quorate.io/Accepted", "status": accepted, "reason": "RolledBack"});
            let annotations = protect.map_or_else(|| json!({}), |value| json!({PROTECT: value}));
            json!({"kind": "Deployment", "metadata": {"name": "web", "annotations": annotations},
                "spec": {"template": {}}, "status": {"conditions": [condition]}})
        };
        for (protect, accepted, other, is_warned) in [
            (None, "False", (Level::Off, false), true),
            (Some("false"), "False", (Level::Sources, false), true),
            (Some("true"), "False", (Level::Off, false), false),
            (None, "Unknown", (Level::Off, false), false),
            (None, "False", (Level::Sources, false), false),
            (None, "False", (Level::Off, true), false),
        ] {
            let request = json!({"namespace": "shop", "object": web(protect, accepted),
                "oldObject": web(Some("true"), accepted)});
            let warning = of_ended_protection(&request, &|_, _| other);
            assert_eq!(
                warning.is_some(),
                is_warned,
                "{protect:?} {accepted} {other:?}"
            );
        }
    }

    fn warnings(object: &Value, protected: &[WorkloadKind]) -> String {
        let body = json!({"request": {"uid": "1", "object": object}}).to_string();
        let installation = Installation {
            namespace: "quorate-system".into(),
            protected: protected.to_vec(),
        };
        let review = review(
            body.as_bytes(),
            &Parameters::default(),
            &installation,
            &nothing_else,
        )
        .unwrap();
        assert_eq!(review["response"]["allowed"], true);
        review["response"]["warnings"].to_string()
    }

    #[test]
    fn a_mark_without_effect_is_named() {
        let marked =
            |kind, place: &str, value| json!({"kind": kind, "metadata": {place: {PROTECT: value}}});
        let kinds = [WorkloadKind::Deployment];
        for (kind, place, value, expected) in [
            ("Deployment", "annotations", "true", "[]"),
            ("Job", "annotations", "false", "[]"),
            ("Namespace", "labels", "true", "[]"),
            ("DaemonSet", "annotations", "true", "It protects Deployment"),
            ("Deployment", "annotations", "True", "unless it is"),
            ("Deployment", "labels", "true", "no effect here"),
            ("Namespace", "annotations", "true", "no effect here"),
        ] {
            let found = warnings(&marked(kind, place, value), &kinds);
            assert!(found.contains(expected), "{kind} {place}: {found}");
        }
        for (metadata, expected) in [
            (json!({"labels": {PROTECT: "true"}}), "no effect here"),
            (
                json!({"annotations": {"quorate.io/protected": "true"}}),
                "did you mean quorate.io/protect?",
            ),
        ] {
            let object =
                json!({"kind": "Deployment", "spec": {"template": {"metadata": metadata}}});
            assert!(warnings(&object, &kinds).contains(expected), "{metadata}");
        }
        let found = warnings(&marked("Deployment", "annotations", "true"), &[]);
        assert!(found.contains("protection.enabled=true"), "{found}");
    }

    #[test]
    fn a_pod_is_judged_without_its_sidecar() {
        let fixed = json!({"limits": {"cpu": "100m", "memory": "64Mi"}});
        let mut pod = json!({
            "kind": "Pod",
            "metadata": {"labels": {LABEL: "true"}, "annotations": {"quorate.io/config": "web"}},
            "spec": {"initContainers": [{"name": "quorate-sidecar"}],
                     "containers": [{"name": "app", "resources": fixed}]},
        });
        assert!(warnings(&pod, &[]).contains("Burstable"));
        pod["metadata"]["labels"] = json!({LABEL: "false"});
        assert_eq!(warnings(&pod, &[]), "[]");
    }

    #[test]
    fn a_workload_hears_that_its_pods_will_be_rejected() {
        let annotations =
            json!({"quorate.io/config": "web", "quorate.io/notify-signal": "HUP:app"});
        let mut object = json!({"kind": "Deployment", "spec": {"template": {
            "metadata": {"labels": {LABEL: "true"}, "annotations": annotations},
            "spec": {"containers": [{"name": "app", "securityContext": {"runAsUser": 65532}}]},
        }}});
        assert!(warnings(&object, &[]).contains("will be rejected"));
        object["spec"]["template"]["spec"]["shareProcessNamespace"] = json!(true);
        assert_eq!(warnings(&object, &[]), "[]");
    }

    #[test]
    fn a_label_without_a_config_is_warned_of() {
        for (label, is_warned) in [("true", true), ("false", false)] {
            let job = json!({"spec": {"template": {
                "metadata": {"labels": {LABEL: label}}, "spec": {"containers": [{"name": "app"}]},
            }}});
            for object in [json!({"spec": {"jobTemplate": job}}), job] {
                let found = warnings(&object, &[]);
                assert_eq!(found.contains("config is missing"), is_warned, "{found}");
            }
        }
    }

    #[test]
    fn the_label_is_missed_only_in_two_namespaces() {
        let pod = json!({"metadata": {"annotations": {"quorate.io/config": "web"}},
            "spec": {"containers": [{"name": "app"}]}});
        let installation = Installation {
            namespace: "own".into(),
            protected: Vec::new(),
        };
        for (namespace, is_warned) in [("kube-system", true), ("own", true), ("shop", false)] {
            let body = json!({"request": {"uid": "1", "namespace": namespace, "object": pod}});
            let found = review(
                body.to_string().as_bytes(),
                &Parameters::default(),
                &installation,
                &nothing_else,
            );
            let found = found.unwrap().to_string();
            assert_eq!(found.contains("need the label"), is_warned, "{found}");
        }
    }

    #[test]
    fn objects_of_any_shape_are_admitted() {
        let metadata = json!({"annotations": {"quorate.io/config": "web"}});
        for (spec, expected) in [
            (json!(1), "the pod's spec cannot be read"),
            (json!({"template": "x"}), "[]"),
            (json!({"containers": 1}), "the pod's spec cannot be read"),
        ] {
            let object = json!({"metadata": metadata, "spec": spec});
            let found = warnings(&object, &[]);
            assert!(found.contains(expected), "{found}");
        }
    }
}
