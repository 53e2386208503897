//! The objects of a scenario, and how a played kubelet reads them.

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::names::PROTECT;
use serde_json::{Value, json};

use crate::{
    scenario::{Content, Flaw, Kind, Scenario, SourceUse, Spelling, Strategy},
    time::{BAKE_TIME, FAILURE_THRESHOLD, PROBE_PERIOD, PROGRESS_DEADLINE, SETTLE_TIME},
};

/// The name of the workload, its config, its service account and its container.
pub const APP: &str = "app";
pub const SETTINGS: &str = "settings";
pub const LOGIN: &str = "login";
pub const NODES: [&str; 3] = ["node-0", "node-1", "node-2"];
pub const BROKEN_IMAGE: &str = "app:broken";

/// What events change in a workload.
#[derive(Clone, Copy)]
pub struct Version {
    pub replicas: usize,
    pub release: u32,
}

impl Version {
    pub fn image(self) -> String {
        format!("app:{}", self.release)
    }
}

pub const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Deployment(_) => "Deployment",
        Kind::StatefulSet { .. } => "StatefulSet",
        Kind::DaemonSet { .. } => "DaemonSet",
    }
}

pub fn settings(content: Content) -> Value {
    let flaw = content.flaw.map(|flaw| format!("{flaw:?}"));
    json!({"metadata": {"name": SETTINGS},
        "data": {"SERIAL": content.settings.to_string(), "FLAW": flaw.unwrap_or("none".into())}})
}

pub fn login(content: Content) -> Value {
    json!({"metadata": {"name": LOGIN}, "stringData": {"PASSWORD": content.password.to_string()}})
}

/// Reads the content of a ConfigMap and a Secret, or of their copies.
pub fn content(settings: &Value, login: Value) -> Option<Content> {
    let login: Secret = serde_json::from_value(login).ok()?;
    let password = String::from_utf8(login.data?.remove("PASSWORD")?.0).ok()?;
    let data = &settings["data"];
    let mut flaws = Flaw::ALL.into_iter();
    Some(Content {
        settings: data["SERIAL"].as_str()?.parse().ok()?,
        flaw: flaws.find(|flaw| data["FLAW"] == format!("{flaw:?}")),
        password: password.parse().ok()?,
    })
}

/// Returns the names of the ConfigMap and the Secret that a pod uses.
pub fn source_names(spec: &Value, sources: SourceUse) -> Option<(String, String)> {
    let (settings, login) = match sources {
        SourceUse::EnvFrom => (
            "/containers/0/envFrom/0/configMapRef/name",
            "/containers/0/envFrom/1/secretRef/name",
        ),
        SourceUse::Variables => (
            "/containers/0/env/0/valueFrom/configMapKeyRef/name",
            "/containers/0/env/2/valueFrom/secretKeyRef/name",
        ),
        SourceUse::Volumes | SourceUse::SubPaths => {
            ("/volumes/0/configMap/name", "/volumes/1/secret/secretName")
        }
    };
    let name = |path| Some(spec.pointer(path)?.as_str()?.to_owned());
    name(settings).zip(name(login))
}

pub fn service_account(scenario: &Scenario) -> Value {
    let is_enforced = scenario.workload.refuses_copies.to_string();
    json!({"secrets": [{"name": LOGIN}], "metadata": {"name": APP,
        "annotations": {"kubernetes.io/enforce-mountable-secrets": is_enforced}}})
}

pub fn budget(scenario: &Scenario) -> Value {
    let mut spec = json!({"selector": {"matchLabels": {"app": APP}}});
    match scenario.workload.kind {
        // A DaemonSet has no scale from which the controller could subtract.
        Kind::DaemonSet { .. } => spec["minAvailable"] = json!(NODES.len() - 1),
        _ => spec["maxUnavailable"] = json!(1),
    }
    json!({"metadata": {"name": APP}, "spec": spec})
}

pub fn config(scenario: &Scenario) -> Value {
    let [settle, bake, deadline] =
        [SETTLE_TIME, BAKE_TIME, PROGRESS_DEADLINE].map(|span| format!("{}s", span.as_secs()));
    json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
    "metadata": {"name": APP},
    "spec": {
        "workload": {"kind": kind_name(scenario.workload.kind), "name": APP},
        "restart": {"settleTime": settle},
        "rollout": {"bakeTime": bake, "progressDeadline": deadline},
    }})
}

/// With the annotation, admission stamps the workload before it has pods.
pub fn workload(scenario: &Scenario, version: Version, is_protected: bool) -> Value {
    let labels = json!({"app": APP});
    let mut spec = match scenario.workload.kind {
        Kind::Deployment(strategy) => {
            json!({"replicas": version.replicas, "strategy": deployment_strategy(strategy)})
        }
        Kind::StatefulSet {
            spelling,
            is_parallel,
            first_ordinal,
        } => json!({
            "replicas": version.replicas, "serviceName": APP,
            "updateStrategy": stateful_strategy(spelling),
            "podManagementPolicy": if is_parallel { "Parallel" } else { "OrderedReady" },
            "ordinals": (first_ordinal > 0).then(|| json!({"start": first_ordinal})),
        }),
        Kind::DaemonSet { max_unavailable } => {
            json!({"updateStrategy": {"rollingUpdate": {"maxUnavailable": max_unavailable}}})
        }
    };
    spec["selector"] = json!({"matchLabels": labels});
    spec["template"] = json!({"metadata": {"labels": labels}, "spec": pod(scenario, version)});
    let annotations = is_protected.then(|| json!({PROTECT: "true"}));
    json!({"metadata": {"name": APP, "annotations": annotations}, "spec": spec})
}

fn deployment_strategy(strategy: Strategy) -> Value {
    match strategy {
        Strategy::Surge => json!({"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}),
        Strategy::NoSurge { max_unavailable } => {
            json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": max_unavailable}})
        }
        Strategy::Recreate => json!({"type": "Recreate"}),
    }
}

fn stateful_strategy(spelling: Spelling) -> Value {
    match spelling {
        Spelling::Absent => Value::Null,
        Spelling::TypeOnly => json!({"type": "RollingUpdate"}),
        Spelling::PartitionZero => {
            json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 0}})
        }
    }
}

fn pod(scenario: &Scenario, version: Version) -> Value {
    let mut container = json!({"name": APP, "image": version.image()});
    if scenario.application.has_probe() {
        container["readinessProbe"] = json!({"exec": {"command": ["ready"]},
            "periodSeconds": PROBE_PERIOD.as_secs(), "failureThreshold": FAILURE_THRESHOLD});
    }
    let variable = |reference: &str, name: &str, key: &str| json!({"name": key, "valueFrom": {reference: {"name": name, "key": key}}});
    let file = |name: &str, key: &str| json!({"name": name, "mountPath": format!("/{key}"), "subPath": key});
    let folder = |name: &str| json!({"name": name, "mountPath": format!("/{name}")});
    let (field, references) = match scenario.workload.sources {
        SourceUse::EnvFrom => (
            "envFrom",
            json!([{"configMapRef": {"name": SETTINGS}}, {"secretRef": {"name": LOGIN}}]),
        ),
        SourceUse::Variables => (
            "env",
            json!([
                variable("configMapKeyRef", SETTINGS, "SERIAL"),
                variable("configMapKeyRef", SETTINGS, "FLAW"),
                variable("secretKeyRef", LOGIN, "PASSWORD"),
            ]),
        ),
        SourceUse::Volumes => ("volumeMounts", json!([folder(SETTINGS), folder(LOGIN)])),
        SourceUse::SubPaths => (
            "volumeMounts",
            json!([
                file(SETTINGS, "SERIAL"),
                file(SETTINGS, "FLAW"),
                file(LOGIN, "PASSWORD")
            ]),
        ),
    };
    container[field] = references;
    let volumes = (field == "volumeMounts").then(|| {
        json!([{"name": SETTINGS, "configMap": {"name": SETTINGS}},
            {"name": LOGIN, "secret": {"secretName": LOGIN}}])
    });
    json!({"containers": [container], "volumes": volumes, "serviceAccountName": APP,
        "automountServiceAccountToken": false, "tolerations": [{"operator": "Exists"}]})
}
