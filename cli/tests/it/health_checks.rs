//! The health checks of workloads that docs/guides/argo-cd-and-flux.md gives to Argo CD and Flux.

use std::collections::HashMap;

use cel::{Context, Env, Value as Cel};
use quorate_crds::names::ACCEPTED_CONDITION;
use serde_json::{Value, json};

const FLUX: &str = include_str!("../../../docs/examples/flux-health-workloads.yaml");
const MESSAGE: &str = "the change of configmap/web was rolled back";
const KINDS: [&str; 3] = ["Deployment", "StatefulSet", "DaemonSet"];

/// A change of a workload that is well, and what the built-in checks of Argo CD and Flux then say.
#[rustfmt::skip]
const BUILT_IN: &[(&str, &str, &str, &str)] = &[
    ("Deployment", "{}", "Healthy", "Current"),
    ("Deployment", "metadata: {generation: 3}", "Progressing", "InProgress"),
    ("Deployment", "status: {observedGeneration: ~, conditions: ~}", "Progressing", "InProgress"),
    ("Deployment", "spec: {paused: true}", "Suspended", "Current"),
    ("Deployment", "status: {updatedReplicas: 1}", "Progressing", "InProgress"),
    ("Deployment", "status: {replicas: 3}", "Progressing", "InProgress"),
    ("Deployment", "status: {availableReplicas: ~}", "Progressing", "InProgress"),
    ("Deployment", "status: {conditions: [{type: Available, status: 'True'}]}", "Healthy", "InProgress"),
    ("Deployment", "status: {conditions: [{type: Progressing, status: 'False', reason: ProgressDeadlineExceeded}]}", "Degraded", "Failed"),
    ("Deployment", "{spec: {replicas: 0}, status: {replicas: ~, updatedReplicas: ~, readyReplicas: ~, availableReplicas: ~}}", "Healthy", "Current"),
    ("StatefulSet", "{}", "Healthy", "Current"),
    ("StatefulSet", "status: {readyReplicas: 1}", "Progressing", "InProgress"),
    ("StatefulSet", "status: {updatedReplicas: 1}", "Progressing", "InProgress"),
    ("StatefulSet", "{spec: {updateStrategy: {rollingUpdate: {partition: 1}}}, status: {updatedReplicas: 1}}", "Healthy", "Current"),
    ("StatefulSet", "spec: {updateStrategy: {rollingUpdate: ~}}", "Healthy", "Current"),
    ("StatefulSet", "{spec: {updateStrategy: {rollingUpdate: ~}}, status: {updateRevision: b}}", "Progressing", "InProgress"),
    ("StatefulSet", "{spec: {updateStrategy: {type: OnDelete, rollingUpdate: ~}}, status: {updateRevision: b}}", "Healthy", "Current"),
    ("DaemonSet", "{}", "Healthy", "Current"),
    ("DaemonSet", "status: {updatedNumberScheduled: ~}", "Progressing", "InProgress"),
    ("DaemonSet", "status: {numberAvailable: 1}", "Progressing", "InProgress"),
    ("DaemonSet", "{spec: {updateStrategy: {type: OnDelete}}, status: {updatedNumberScheduled: 1}}", "Healthy", "InProgress"),
];

/// A workload with two ready pods, after a merge patch.
fn workload(kind: &str, patch: &str) -> Value {
    let (spec, status) = match kind {
        "Deployment" => (
            json!({"replicas": 2, "progressDeadlineSeconds": 600}),
            json!({"replicas": 2, "updatedReplicas": 2, "readyReplicas": 2, "availableReplicas": 2, "conditions": [
                {"type": "Available", "status": "True"},
                {"type": "Progressing", "status": "True", "reason": "NewReplicaSetAvailable"}]}),
        ),
        "StatefulSet" => (
            json!({"replicas": 2, "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0}}}),
            json!({"replicas": 2, "updatedReplicas": 2, "readyReplicas": 2, "currentReplicas": 2,
                "currentRevision": "a", "updateRevision": "a"}),
        ),
        _ => (
            json!({"updateStrategy": {"type": "RollingUpdate"}}),
            json!({"desiredNumberScheduled": 2, "currentNumberScheduled": 2, "updatedNumberScheduled": 2,
                "numberAvailable": 2, "numberReady": 2}),
        ),
    };
    let mut object =
        json!({"kind": kind, "metadata": {"generation": 2}, "spec": spec, "status": status});
    object["status"]["observedGeneration"] = 2.into();
    merge(&mut object, &serde_yaml::from_str(patch).unwrap());
    object
}

fn merge(object: &mut Value, patch: &Value) {
    for (key, value) in patch.as_object().unwrap() {
        match value {
            Value::Null => drop(object.as_object_mut().unwrap().remove(key)),
            Value::Object(_) => merge(&mut object[key], value),
            _ => object[key] = value.clone(),
        }
    }
}

/// Adds the condition of a workload whose change was taken back.
fn taken_back(workload: Value) -> Value {
    with_accepted(workload, "False")
}

fn with_accepted(mut workload: Value, status: &str) -> Value {
    let conditions = &mut workload["status"]["conditions"];
    let mut all = conditions.as_array().cloned().unwrap_or_default();
    all.push(json!({"type": ACCEPTED_CONDITION, "status": status, "reason": "RolledBack", "message": MESSAGE}));
    *conditions = all.into();
    workload
}

fn to_cel(value: &Value) -> Cel {
    match value {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(key, field)| (key.clone(), to_cel(field)));
            fields.collect::<HashMap<_, _>>().into()
        }
        Value::Array(items) => items.iter().map(to_cel).collect::<Vec<_>>().into(),
        Value::Number(number) => number.as_i64().unwrap().into(),
        other => cel::to_value(other).unwrap(),
    }
}

/// Evaluates the expressions in Flux's order, after its own comparison of the generations.
fn flux(workload: &Value) -> &'static str {
    let observed = &workload["status"]["observedGeneration"];
    if !observed.is_null() && *observed != workload["metadata"]["generation"] {
        return "InProgress";
    }
    let document: Value = serde_yaml::from_str(FLUX).unwrap();
    let mut checks = document["spec"]["healthCheckExprs"]
        .as_array()
        .unwrap()
        .iter();
    let check = checks
        .find(|check| check["kind"] == workload["kind"])
        .unwrap();
    let mut context = Context::default();
    for field in ["metadata", "spec", "status"] {
        context.add_variable_from_value(field, to_cel(&workload[field]));
    }
    let holds = |expression: &str| {
        Env::stdlib()
            .compile(expression)
            .unwrap()
            .execute(&context)
            .unwrap()
            == Cel::Bool(true)
    };
    let order = [
        ("inProgress", "InProgress"),
        ("failed", "Failed"),
        ("current", "Current"),
    ];
    let first = order
        .iter()
        .find(|(field, _)| check[field].as_str().is_some_and(holds));
    first.map_or("InProgress", |(_, health)| health)
}

#[test]
fn flux_judges_other_workloads_as_it_does_by_itself() {
    for (kind, patch, _, expected) in BUILT_IN {
        assert_eq!(flux(&workload(kind, patch)), *expected, "{kind} {patch}");
    }
}

#[test]
fn flux_waits_while_a_workload_is_not_accepted_and_fails_a_statefulset_at_once() {
    for (kind, patch, _, without) in BUILT_IN {
        let health = |status| flux(&with_accepted(workload(kind, patch), status));
        let waiting = without.replace("Current", "InProgress");
        let refused = if *kind == "StatefulSet" {
            "Failed"
        } else {
            &waiting
        };
        assert_eq!(
            ["True", "Unknown", "False"].map(health),
            [*without, &waiting, refused],
            "{kind} {patch}"
        );
    }
}

#[test]
fn the_components_have_the_checks_of_the_examples() {
    let root = quorate_harness::cluster::root();
    let checks = [
        ("argocd-health", &["quorate.io_DistributedConfig"][..]),
        (
            "argocd-health-coordination",
            &[
                "quorate.io_ClusterQuorum",
                "quorate.io_DistributedCounter",
                "quorate.io_DistributedQueue",
            ],
        ),
        (
            "argocd-health-workloads",
            &["apps_Deployment", "apps_StatefulSet", "apps_DaemonSet"],
        ),
    ];
    let mut data = json!({});
    for (file, kinds) in checks {
        let check =
            std::fs::read_to_string(root.join(format!("docs/examples/{file}.lua"))).unwrap();
        for kind in kinds {
            data[format!("resource.customizations.health.{kind}")] = check.clone().into();
        }
    }
    let flux: Value = serde_yaml::from_str(FLUX).unwrap();
    for (file, content) in [
        (
            "argocd/argocd-cm",
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "argocd-cm"}, "data": data}),
        ),
        ("argocd/values", json!({"configs": {"cm": data}})),
        (
            "flux/health",
            json!({"apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization", "metadata": {"name": "any"}, "spec": flux["spec"]}),
        ),
    ] {
        let path = root.join(format!("gitops/{file}.yaml"));
        let text = format!(
            "# Generated: see gitops/README.md.\n{}",
            serde_yaml::to_string(&content).unwrap()
        );
        if std::env::var_os("QUORATE_UPDATE").is_some() {
            std::fs::write(&path, &text).unwrap();
        }
        assert_eq!(
            std::fs::read_to_string(path).unwrap(),
            text,
            "run with QUORATE_UPDATE=1"
        );
    }
}

mod readers {
    use std::process::Command;

    use super::*;

    const CHECK: &str = include_str!("../../../docs/examples/argocd-health-workloads.lua");

    fn to_lua(value: &Value) -> String {
        let entries: Vec<_> = match value {
            Value::Object(fields) => (fields.iter())
                .map(|(key, field)| format!("[{key:?}]={}", to_lua(field)))
                .collect(),
            Value::Array(items) => items.iter().map(to_lua).collect(),
            other => return other.to_string(),
        };
        format!("{{{}}}", entries.join(","))
    }

    /// Returns the health and the message of each workload. Argo CD offers no string library.
    fn argo_cd(workloads: impl Iterator<Item = Value>) -> Vec<(String, String)> {
        let script = format!(
            "string = nil function check() {CHECK} end
            for _, each in ipairs({}) do obj = each print(check().status, check().message) end",
            to_lua(&workloads.collect())
        );
        let mut lua = Command::new(quorate_harness::tools::debian("lua5.1").unwrap());
        let output = lua.args(["-e", &script]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let answers = text.lines().map(|line| line.split_once('\t').unwrap());
        (answers.map(|(health, message)| (health.into(), message.into()))).collect()
    }

    #[test]
    fn argo_cd_judges_other_workloads_as_it_does_by_itself() {
        let answers = argo_cd(
            BUILT_IN
                .iter()
                .map(|(kind, patch, ..)| workload(kind, patch)),
        );
        assert_eq!(answers.len(), BUILT_IN.len());
        for ((kind, patch, expected, _), (health, _)) in BUILT_IN.iter().zip(answers) {
            assert_eq!(health, *expected, "{kind} {patch}");
        }
    }

    #[test]
    fn argo_cd_waits_for_a_pending_change_but_hides_no_failure() {
        let pending = BUILT_IN
            .iter()
            .map(|(kind, patch, ..)| with_accepted(workload(kind, patch), "Unknown"));
        for ((kind, patch, without, _), (health, _)) in BUILT_IN.iter().zip(argo_cd(pending)) {
            assert_eq!(
                health,
                without.replace("Healthy", "Progressing"),
                "{kind} {patch}"
            );
        }
    }

    #[test]
    fn argo_cd_shows_why_a_workload_is_not_accepted_until_it_changes() {
        let answers = |patch| argo_cd(KINDS.iter().map(|kind| taken_back(workload(kind, patch))));
        assert_eq!(answers("{}"), vec![("Degraded".into(), MESSAGE.into()); 3]);
        let corrected = answers("metadata: {generation: 3}").into_iter();
        let corrected: Vec<_> = corrected.map(|(health, _)| health).collect();
        assert_eq!(corrected, ["Progressing"; 3]);
    }
}
