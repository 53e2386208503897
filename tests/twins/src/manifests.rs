//! The objects of a scenario, and how a played kubelet reads them.

use anyhow::Result;
use k8s_openapi::api::core::v1::Secret;
use quorate_crds::names::{PROTECT, PROTECT_RELEASES};
use serde_json::{Value, json};

use crate::{
    configs, gate,
    scenario::{
        Content, Defect, Delivery, Event, Flaw, Gate, Keys, Kind, Scenario, SourceUse, Spelling,
        Strategy,
    },
    time::{BAKE_TIME, FAILURE_THRESHOLD, PROBE_PERIOD, PROGRESS_DEADLINE, SETTLE_TIME, span},
};

/// The name of the workload, its config, its service account and its container.
pub const APP: &str = "app";
pub const SETTINGS: &str = "settings";
pub const LOGIN: &str = "login";
pub const NODES: [&str; 3] = ["node-0", "node-1", "node-2"];
pub const OVERRIDES: &str = "overrides";
const BROKEN_IMAGE: &str = "app:broken";
const MODE: &str = "MODE";

/// What events change in a workload.
#[derive(Clone, Copy, Debug, Default)]
pub struct Version {
    pub replicas: usize,
    pub release: u32,
    /// The key that its program needs.
    pub key: u32,
    pub defect: Option<Defect>,
    /// The number of the settings that a checksum or a generated name stands for.
    pub settings: u32,
}

/// The names of the sources that a pod's container gets. With a sidecar, it gets none.
#[derive(Default)]
pub struct SourceNames {
    pub settings: String,
    pub login: String,
    pub optional: Option<String>,
}

pub const fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Deployment(_) => "Deployment",
        Kind::StatefulSet { .. } => "StatefulSet",
        Kind::DaemonSet { .. } => "DaemonSet",
    }
}

/// The name of the ConfigMap that has these settings.
pub fn settings_name(delivery: Delivery, settings: u32) -> String {
    match delivery {
        Delivery::GeneratedNames => format!("{SETTINGS}-{settings}"),
        Delivery::OptionalSource if settings > 0 => OVERRIDES.to_owned(),
        _ => SETTINGS.to_owned(),
    }
}

/// The name of the ConfigMap that the pods of a version require.
pub fn required_name(delivery: Delivery, version: Version) -> String {
    match delivery {
        Delivery::GeneratedNames => settings_name(delivery, version.settings),
        _ => SETTINGS.to_owned(),
    }
}

pub fn settings(name: &str, content: Content) -> Value {
    let flaw = content.flaw.map(|flaw| format!("{flaw:?}"));
    let Keys { first, last } = content.keys;
    json!({"metadata": {"name": name}, "data": {"SERIAL": content.settings.to_string(),
        "FLAW": flaw.unwrap_or("none".into()), "KEYS": format!("{first}-{last}")}})
}

pub fn login(content: Content) -> Value {
    json!({"metadata": {"name": LOGIN}, "stringData": {"PASSWORD": content.password.to_string()}})
}

/// Reads the content of a ConfigMap and a Secret, or of their copies.
pub fn content(settings: &Value, login: Value) -> Option<Content> {
    let login: Secret = serde_json::from_value(login).ok()?;
    let password = String::from_utf8(login.data?.remove("PASSWORD")?.0).ok()?;
    parse_content(&settings["data"], &password)
}

/// Reads the keys of the settings, and a password.
pub fn parse_content(data: &Value, password: &str) -> Option<Content> {
    let mut flaws = Flaw::ALL.into_iter();
    let keys = || {
        let (first, last) = data["KEYS"].as_str()?.split_once('-')?;
        Some(Keys {
            first: first.parse().ok()?,
            last: last.parse().ok()?,
        })
    };
    Some(Content {
        settings: data["SERIAL"].as_str()?.parse().ok()?,
        flaw: flaws.find(|flaw| data["FLAW"] == format!("{flaw:?}")),
        password: password.parse().ok()?,
        keys: keys().unwrap_or_default(),
    })
}

/// Returns the sources of a pod. Like kubelet, it ignores volumes that are not mounted.
pub fn source_names(spec: &Value, sources: SourceUse) -> Option<SourceNames> {
    let container = &spec["containers"][0];
    let mounted = |name: &str| {
        items(&container["volumeMounts"]).find(|mount| mount["name"] == name)?;
        items(&spec["volumes"]).find(|volume| volume["name"] == name)
    };
    let (settings, login) = match sources {
        SourceUse::EnvFrom => (
            &container["envFrom"][0]["configMapRef"]["name"],
            &container["envFrom"][1]["secretRef"]["name"],
        ),
        SourceUse::Variables => (
            &container["env"][0]["valueFrom"]["configMapKeyRef"]["name"],
            &container["env"][2]["valueFrom"]["secretKeyRef"]["name"],
        ),
        SourceUse::Volumes | SourceUse::SubPaths => (
            &mounted(SETTINGS)?["configMap"]["name"],
            &mounted(LOGIN)?["secret"]["secretName"],
        ),
    };
    let mut maps = items(&container["envFrom"]).map(|entry| &entry["configMapRef"]);
    let optional = maps.find(|map| map["optional"] == true);
    Some(SourceNames {
        settings: settings.as_str()?.to_owned(),
        login: login.as_str()?.to_owned(),
        optional: optional.and_then(|map| Some(map["name"].as_str()?.to_owned())),
    })
}

const fn mode(defect: Option<Defect>) -> &'static str {
    match defect {
        Some(Defect::Variable) => "bad",
        Some(Defect::Requests) => "errors",
        Some(Defect::Image) | None => "good",
    }
}

pub fn defect(spec: &Value) -> Option<Defect> {
    let container = &spec["containers"][0];
    let has = |defect: &Defect| {
        items(&container["env"])
            .any(|variable| variable["name"] == MODE && variable["value"] == mode(Some(*defect)))
    };
    let variable = [Defect::Variable, Defect::Requests].into_iter().find(has);
    ((container["image"] == BROKEN_IMAGE).then_some(Defect::Image)).or(variable)
}

/// Whether a readiness gate keeps a pod from being ready.
pub fn is_gated(pod: &Value) -> bool {
    items(&pod["spec"]["readinessGates"]).any(|gate| {
        let mut conditions = items(&pod["status"]["conditions"]);
        !conditions.any(|met| met["type"] == gate["conditionType"] && met["status"] == "True")
    })
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub fn image(version: Version) -> String {
    match version.defect {
        Some(Defect::Image) => BROKEN_IMAGE.to_owned(),
        _ if version.key > 0 => format!("app:{}-key{}", version.release, version.key),
        _ => format!("app:{}", version.release),
    }
}

/// The key that the program in an image needs.
pub fn needed_key(image: &str) -> u32 {
    let key = image
        .split_once("-key")
        .and_then(|(_, key)| key.parse().ok());
    key.unwrap_or_default()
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

pub fn config(scenario: &Scenario) -> Result<Value> {
    let spec = match scenario.config {
        Some(config) => configs::manifests::spec(config, scenario.workload.releases.gate)?,
        None => protection(scenario)?,
    };
    Ok(
        json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": APP}, "spec": spec}),
    )
}

/// The spec of a protected workload's config.
fn protection(scenario: &Scenario) -> Result<Value> {
    let [settle, bake, deadline] = [SETTLE_TIME, BAKE_TIME, PROGRESS_DEADLINE].map(span);
    let mut workload = json!({"kind": kind_name(scenario.workload.kind), "name": APP});
    if scenario.workload.releases.are_guarded {
        workload["releases"] = true.into();
    }
    let gates = gate(scenario.workload.releases.gate)?.map(|gate| [gate]);
    Ok(json!({
        "workload": workload,
        "restart": {"settleTime": settle},
        "rollout": {"bakeTime": bake, "progressDeadline": deadline, "gates": gates},
    }))
}

/// The entry of `rollout.gates`, if the gate is listed.
pub fn gate(gate: Gate) -> Result<Option<Value>> {
    Ok(match gate {
        Gate::Absent | Gate::DeclaredMetrics => None,
        Gate::Answered | Gate::Unreachable => {
            Some(json!({"name": "site", "http": {"port": gate::port()?}, "interval": "2s"}))
        }
        Gate::ErrorRates => Some(json!({"name": "errors", "metrics": {}, "interval": "2s"})),
    })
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
            "volumeClaimTemplates": scenario.has(Event::UncleanState).then(claims),
            "ordinals": (first_ordinal > 0).then(|| json!({"start": first_ordinal})),
        }),
        Kind::DaemonSet { max_unavailable } => {
            json!({"updateStrategy": {"rollingUpdate": {"maxUnavailable": max_unavailable}}})
        }
    };
    spec["selector"] = json!({"matchLabels": labels});
    spec["template"] = template(scenario, version);
    if let Some(config) = scenario.config.filter(|_| is_protected) {
        let gate = scenario.workload.releases.gate;
        configs::manifests::ask_for_sidecar(&mut spec["template"], config, gate);
    }
    let level = if scenario.workload.releases.are_guarded {
        PROTECT_RELEASES
    } else {
        "true"
    };
    let annotations = (is_protected && scenario.config.is_none()).then(|| json!({PROTECT: level}));
    json!({"metadata": {"name": APP, "annotations": annotations}, "spec": spec})
}

/// As a patch, it keeps the annotations that others have written.
pub fn template(scenario: &Scenario, version: Version) -> Value {
    let mut metadata = json!({"labels": {"app": APP}});
    if scenario.workload.releases.settings == Delivery::Checksum {
        metadata["annotations"] = json!({"checksum/settings": version.settings.to_string()});
    }
    json!({"metadata": metadata, "spec": pod(scenario, version)})
}

/// The volume of a member that has data to recover.
fn claims() -> Value {
    json!([{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}}}}])
}

fn deployment_strategy(strategy: Strategy) -> Value {
    match strategy {
        Strategy::Surge => json!({"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}),
        Strategy::NoSurge { max_unavailable } => {
            json!({"rollingUpdate": {"maxSurge": 0, "maxUnavailable": max_unavailable}})
        }
        Strategy::Default => Value::Null,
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
    let releases = scenario.workload.releases;
    let settings = &required_name(releases.settings, version);
    let mut container = json!({"name": APP, "image": image(version)});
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
            json!([{"configMapRef": {"name": settings}}, {"secretRef": {"name": LOGIN}}]),
        ),
        SourceUse::Variables => (
            "env",
            json!([
                variable("configMapKeyRef", settings, "SERIAL"),
                variable("configMapKeyRef", settings, "FLAW"),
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
    let mut append = |list: &str, entry: Value| {
        container[list] = items(&container[list]).cloned().chain([entry]).collect();
    };
    if releases.settings == Delivery::OptionalSource {
        let optional = json!({"name": OVERRIDES, "optional": true});
        append(
            "envFrom",
            json!({"prefix": "OVERRIDE_", "configMapRef": optional}),
        );
    }
    if releases.are_guarded {
        append("env", json!({"name": MODE, "value": mode(version.defect)}));
    }
    let volumes = (field == "volumeMounts").then(|| {
        json!([{"name": SETTINGS, "configMap": {"name": settings}},
            {"name": LOGIN, "secret": {"secretName": LOGIN}}])
    });
    json!({"containers": [container], "volumes": volumes, "serviceAccountName": APP,
        "automountServiceAccountToken": false, "tolerations": [{"operator": "Exists"}]})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::invariants::tests::scenario;

    #[test]
    fn kubelet_reads_only_what_the_container_gets() {
        let mut scenario = scenario(Strategy::Surge);
        scenario.workload.sources = SourceUse::Volumes;
        let mut spec = pod(&scenario, Version::default());
        let unmounted = json!({"name": "quorate-source-0", "configMap": {"name": "other"}});
        (spec["volumes"].as_array_mut().unwrap()).insert(0, unmounted);
        let names = source_names(&spec, SourceUse::Volumes).unwrap();
        assert_eq!((&*names.settings, names.optional), (SETTINGS, None));
        scenario.workload.releases.settings = Delivery::OptionalSource;
        let names = source_names(&pod(&scenario, Version::default()), SourceUse::Volumes);
        assert_eq!(names.unwrap().optional.unwrap(), OVERRIDES);
    }

    #[test]
    fn a_pod_has_the_defect_of_its_version() {
        let mut scenario = scenario(Strategy::Surge);
        scenario.workload.releases.are_guarded = true;
        for given in [None, Some(Defect::Image), Some(Defect::Variable)] {
            let version = Version {
                defect: given,
                ..Version::default()
            };
            assert_eq!(defect(&pod(&scenario, version)), given);
        }
    }

    #[test]
    fn a_readiness_gate_needs_its_condition() {
        let mut pod = json!({});
        assert!(!is_gated(&pod));
        pod["spec"]["readinessGates"] = json!([{"conditionType": "gate"}]);
        assert!(is_gated(&pod));
        pod["status"]["conditions"] = json!([{"type": "gate", "status": "True"}]);
        assert!(!is_gated(&pod));
    }
}
