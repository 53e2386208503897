//! Reads the few fields of a workload that restarts and pins need. Pure.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::{
    apis::meta::v1::{LabelSelector, Time},
    util::intstr::IntOrString,
};
use kube::core::Selector;
use quorate_crds::{WorkloadKind, names, rank};
use quorate_judge::observed::{
    Answer, Availability, Marks, Signal, Succession, Template, TemplateKind,
};
use quorate_protection::Settings;
use serde::Deserialize;

use super::variables;

#[derive(Default, Deserialize)]
#[serde(default)]
struct Object {
    metadata: Metadata,
    spec: Spec,
    status: Status,
    /// A `ControllerRevision` has a part of its workload here.
    data: Option<Box<Object>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Metadata {
    uid: String,
    resource_version: String,
    generation: i64,
    creation_timestamp: Option<Time>,
    annotations: BTreeMap<String, String>,
    owner_references: Vec<Owner>,
}

#[derive(Deserialize)]
struct Owner {
    uid: String,
    #[serde(default)]
    controller: bool,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Spec {
    replicas: Option<i64>,
    paused: bool,
    min_ready_seconds: i64,
    selector: Option<LabelSelector>,
    template: Option<PodTemplate>,
    #[serde(alias = "strategy")]
    update_strategy: UpdateStrategy,
    pod_management_policy: String,
    ordinals: Ordinals,
    /// With it, an Argo Rollout takes the template of a Deployment.
    workload_ref: Option<serde::de::IgnoredAny>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct PodTemplate {
    metadata: Metadata,
    spec: variables::PodSpec,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct UpdateStrategy {
    r#type: String,
    rolling_update: Option<RollingUpdate>,
}

impl UpdateStrategy {
    fn partition(&self) -> i64 {
        (self.rolling_update.as_ref()).map_or(0, |rolling| rolling.partition)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RollingUpdate {
    partition: i64,
    max_surge: Option<IntOrString>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Ordinals {
    start: i64,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Condition {
    last_transition_time: Option<Time>,
    r#type: String,
    status: String,
    reason: String,
    message: String,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Status {
    /// Argo writes it as a string.
    observed_generation: Option<IntOrString>,
    phase: String,
    #[serde(alias = "currentNumberScheduled")]
    replicas: i64,
    #[serde(alias = "updatedNumberScheduled")]
    updated_replicas: i64,
    #[serde(alias = "numberAvailable")]
    available_replicas: i64,
    #[serde(alias = "numberReady")]
    ready_replicas: i64,
    /// A StatefulSet's pods with the template of its last complete rollout.
    current_replicas: i64,
    desired_number_scheduled: Option<i64>,
    conditions: Option<Vec<Condition>>,
}

/// Reads an object. Returns `None` if it has no readable pod template, or is a version of a
/// template without the operator's annotations.
pub fn parse(kind: TemplateKind, json: &str) -> Option<Template> {
    let object: Object = serde_json::from_str(json).ok()?;
    let spec = &object.data.as_deref().unwrap_or(&object).spec;
    let pods = spec
        .template
        .as_ref()
        .filter(|_| spec.workload_ref.is_none())?;
    let numbers = |prefix| {
        let found = pods.metadata.annotations.iter().filter_map(|(key, value)| {
            let config = key.strip_prefix(prefix)?;
            Some((config.to_owned(), names::pinned_revision(value)?))
        });
        found.collect()
    };
    let metadata = &object.metadata;
    let mut template = Template {
        uid: metadata.uid.clone(),
        version: metadata.resource_version.parse().ok()?,
        // The API server accepts any text as the uid of an owner.
        owner: metadata
            .owner_references
            .first()
            .map(|of| format!("{:.36}", of.uid)),
        created_at: metadata.creation_timestamp.as_ref().map(|time| time.0),
        pins: numbers(names::PIN_PREFIX),
        remaps: numbers(names::REMAP_PREFIX),
        pods: (kind == TemplateKind::ReplicaSet).then_some(object.status.replicas),
        ..Template::default()
    };
    let TemplateKind::Workload(kind) = kind else {
        return Some(template).filter(|of| !of.pins.is_empty() || !of.remaps.is_empty());
    };
    if let Some(configs) = metadata.annotations.get(names::RESTART_ON) {
        template.restart_on = configs
            .split(',')
            .map(|name| name.trim().to_owned())
            .filter(|name| !name.is_empty())
            .collect();
    }
    template.availability = availability(kind, &object);
    template.progress = is_observed(&object).then(|| progress(&object.status));
    let selector = Selector::try_from(spec.selector.clone().unwrap_or_default());
    template.selector = selector.map_or_default(|selector| selector.to_string());
    template.desired = usize::try_from(desired_pods(&object)).unwrap_or_default();
    template.is_paused = spec.paused || spec.update_strategy.r#type == "OnDelete";
    template.succession = succession(kind, spec);
    template.ends_all_first = spec.update_strategy.r#type == "Recreate";
    template.lacks_pods = is_observed(&object) && lacks_pods(kind, &object);
    template.first_ordinal = spec.ordinals.start;
    template.is_uniform =
        is_observed(&object) && object.status.updated_replicas >= object.status.replicas;
    template.partition = spec.update_strategy.partition();
    template.remakes_old_pods = spec.update_strategy.r#type == "RollingUpdate"
        && spec.update_strategy.rolling_update.is_none();
    let old_members = object.status.current_replicas;
    template.remade_below = (template.remakes_old_pods && !template.is_uniform && old_members > 0)
        .then(|| spec.ordinals.start.saturating_add(old_members - 1));
    template.marks = marks(&object, &pods.metadata);
    template.configs = read_configs(
        pods.metadata
            .annotations
            .get(names::LABEL_CONFIG)
            .map(String::as_str),
    );
    template.sync_wave = names::sync_wave(
        metadata
            .annotations
            .get(names::SYNC_WAVE)
            .map(String::as_str),
    );
    template.variables = pods.spec.sources();
    let mut keys = pods.metadata.annotations.keys();
    template.checksum = keys
        .find(|key| key.to_ascii_lowercase().contains("checksum"))
        .map(|key| format!("{key:.100}"));
    Some(template)
}

/// The first configs in a pod template's annotation.
fn read_configs(listed: Option<&str>) -> Vec<String> {
    const MAX_CONFIGS: usize = 16;
    let names = listed.unwrap_or_default().split(',').map(str::trim);
    let names = names.filter(|name| !name.is_empty()).take(MAX_CONFIGS);
    names.map(|name| format!("{name:.63}")).collect()
}

/// Reads the marks of a workload that may not be stored yet.
pub fn marks_of(workload: &serde_json::Value) -> Marks {
    let object = Object::deserialize(workload).unwrap_or_default();
    let pods = object.spec.template.as_ref();
    pods.map_or_default(|pods| marks(&object, &pods.metadata))
}

fn marks(workload: &Object, pods: &Metadata) -> Marks {
    let Object {
        metadata,
        spec,
        status,
        ..
    } = workload;
    let settings = Settings::read(|name| {
        [metadata, pods].map(|holder| holder.annotations.get(name).map(String::as_str))
    });
    let condition = |name: &str| (status.conditions.iter().flatten()).find(|of| of.r#type == name);
    let verdict = condition(names::ACCEPTED_CONDITION);
    let signal = Answer::ALL.into_iter().find_map(|answer| {
        let own = condition(answer.condition()).filter(|of| of.reason == names::SIGNAL_REASON)?;
        let since = own.last_transition_time.as_ref()?.0;
        Some(Signal { answer, since })
    });
    let has_stamp = pods.annotations.contains_key(names::STAMP);
    Marks {
        protect: settings.level,
        settings: digest_of_settings(&settings.spec),
        keeps_its_pods: spec.update_strategy.r#type == "OnDelete",
        has_verdict: verdict.is_some() || signal.is_some(),
        signal,
        has_failed: verdict.is_some_and(|verdict| verdict.status == "False"),
        has_controller: metadata.owner_references.iter().any(|of| of.controller),
        may_wait: (has_stamp && spec.min_ready_seconds > 0)
            || metadata.annotations.contains_key(names::LOWERED),
        activity: has_stamp.then_some((metadata.generation, status.ready_replicas)),
    }
}

/// A digest that all versions of the operator compute alike; `None` for no settings.
pub fn digest_of_settings(spec: &serde_json::Value) -> Option<u64> {
    (!spec.is_null()).then(|| rank("settings", &spec.to_string()))
}

fn desired_pods(Object { spec, status, .. }: &Object) -> i64 {
    status
        .desired_number_scheduled
        .or(spec.replicas)
        .unwrap_or(1)
}

fn succession(kind: WorkloadKind, spec: &Spec) -> Succession {
    let strategy = &spec.update_strategy;
    let rolling = strategy.rolling_update.as_ref();
    let surges = match rolling.and_then(|rolling| rolling.max_surge.as_ref()) {
        Some(IntOrString::Int(pods)) => *pods > 0,
        Some(IntOrString::String(share)) => share != "0%",
        None => kind != WorkloadKind::DaemonSet,
    };
    match kind {
        WorkloadKind::StatefulSet if spec.pod_management_policy == "Parallel" => {
            Succession::Parallel
        }
        WorkloadKind::StatefulSet => Succession::Ordered,
        _ if strategy.r#type == "Recreate" => Succession::Recreate,
        _ if surges => Succession::Surge,
        _ => Succession::InPlace,
    }
}

/// Only a Deployment says that its pods are refused, and only its message tells a quota from other
/// refusals. The other controllers report a pod as missing after they have tried to create it.
fn lacks_pods(kind: WorkloadKind, object: &Object) -> bool {
    let Object { spec, status, .. } = object;
    let is_short = status.replicas < desired_pods(object);
    let is_refusal = |condition: &Condition| {
        (&*condition.r#type, &*condition.status) == ("ReplicaFailure", "True")
            && condition.reason == "FailedCreate"
            && !condition.message.contains(" quota: ")
    };
    match kind {
        WorkloadKind::Deployment => status.conditions.iter().flatten().any(is_refusal),
        WorkloadKind::StatefulSet if succession(kind, spec) == Succession::Ordered => {
            is_short && status.available_replicas >= status.replicas
        }
        WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => is_short,
        WorkloadKind::Rollout => false,
    }
}

fn is_observed(object: &Object) -> bool {
    let observed = match &object.status.observed_generation {
        Some(IntOrString::Int(number)) => Some(i64::from(*number)),
        Some(IntOrString::String(text)) => text.parse().ok(),
        None => None,
    };
    observed >= Some(object.metadata.generation)
}

fn progress(status: &Status) -> i64 {
    let old = status.replicas.saturating_sub(status.updated_replicas);
    let available = status.available_replicas.saturating_sub(old).max(0);
    status.updated_replicas.saturating_add(available)
}

/// Judges as `kubectl rollout status` does.
fn availability(kind: WorkloadKind, object: &Object) -> Availability {
    let Object { spec, status, .. } = object;
    let desired = desired_pods(object);
    let is_complete = if kind == WorkloadKind::Rollout {
        status.phase == "Healthy"
    } else {
        let left_out = spec.update_strategy.partition();
        status.updated_replicas.saturating_add(left_out) >= desired.max(status.replicas)
            && status.available_replicas >= desired
    };
    if !is_observed(object) {
        Availability::Progressing
    } else if is_complete {
        Availability::Available
    } else if spec.paused || status.phase == "Paused" || spec.update_strategy.r#type == "OnDelete" {
        Availability::Paused
    } else {
        Availability::Progressing
    }
}

#[cfg(test)]
mod tests {
    use super::{Availability::*, WorkloadKind::*, *};

    #[test]
    fn a_pinned_statefulset_that_remakes_old_pods_gets_a_warning() {
        use quorate_judge::{observed::Templates, status::restart_limits};
        use serde_json::{from_value, json};

        let spec = json!({"restart": {"workloads": [{"kind": "StatefulSet", "name": "db"}]}});
        let config = quorate_crds::DistributedConfig::new("db", from_value(spec).unwrap());
        let kind = TemplateKind::Workload(StatefulSet);
        for (parameters, expected) in [(json!(null), 1), (json!({"partition": 0}), 0)] {
            let strategy = json!({"type": "RollingUpdate", "rollingUpdate": parameters});
            let set = json!({"metadata": {"resourceVersion": "1"},
                "spec": {"template": {}, "updateStrategy": strategy}});
            let template = parse(kind, &set.to_string()).unwrap();
            let templates = Templates::from([((kind, "db".into()), template)]);
            assert_eq!(restart_limits(&config, Ok(templates)).len(), expected);
        }
    }

    #[test]
    fn a_statefulset_that_is_recreated_spares_no_pod() {
        for (strategy, policy, expected) in [
            ("Recreate", "OrderedReady", (Succession::Ordered, false)),
            ("Recreate", "Parallel", (Succession::Parallel, false)),
            ("RollingUpdate", "Parallel", (Succession::Parallel, true)),
        ] {
            let set = serde_json::json!({"metadata": {"resourceVersion": "1"}, "spec": {"template": {},
                "replicas": 3, "podManagementPolicy": policy, "updateStrategy": {"type": strategy}}});
            let set = parse(TemplateKind::Workload(StatefulSet), &set.to_string()).unwrap();
            assert_eq!((set.succession, set.can_spare_a_pod()), expected);
        }
    }

    #[test]
    fn long_owners_and_empty_names_are_not_kept() {
        let object = serde_json::json!({"spec": {"template": {}}, "metadata": {
            "resourceVersion": "1", "ownerReferences": [{"uid": "u".repeat(9999)}],
            "annotations": {names::RESTART_ON: ",, web,"}}});
        let template = parse(TemplateKind::Workload(Deployment), &object.to_string()).unwrap();
        assert_eq!(template.owner.unwrap().len(), 36);
        assert_eq!(template.restart_on, ["web"]);
    }

    #[test]
    fn only_pods_that_were_refused_are_lacking() {
        let failure = |message: &str| {
            format!(
                r#""conditions": [{{"type": "ReplicaFailure", "status": "True",
                "reason": "FailedCreate", "message": "{message}"}}]"#
            )
        };
        let (denied, full) = (failure("denied"), failure("exceeded quota: pods"));
        let parallel = r#", "podManagementPolicy": "Parallel""#;
        #[rustfmt::skip]
        let cases = [
            (Deployment, "", &*denied, true),
            (Deployment, "", &*full, false),
            (Deployment, "", r#""replicas": 1"#, false),
            (StatefulSet, "", r#""replicas": 1, "availableReplicas": 1"#, true),
            (StatefulSet, "", r#""replicas": 1"#, false),
            (StatefulSet, parallel, r#""replicas": 1"#, true),
            (StatefulSet, parallel, r#""replicas": 2"#, false),
            (DaemonSet, "", r#""desiredNumberScheduled": 2, "currentNumberScheduled": 1"#, true),
        ];
        for (kind, spec, status, expected) in cases {
            let json = format!(
                r#"{{"metadata": {{"generation": 2, "resourceVersion": "1"}},
                "spec": {{"replicas": 2, "template": {{}}{spec}}},
                "status": {{"observedGeneration": 2, {status}}}}}"#
            );
            let template = parse(TemplateKind::Workload(kind), &json).unwrap();
            assert_eq!(template.lacks_pods, expected, "{json}");
        }
    }

    #[test]
    fn each_kind_is_judged_by_its_own_status() {
        let one_of_two = r#"2, "replicas": 2, "updatedReplicas": 1, "availableReplicas": 2"#;
        let partition = r#", "updateStrategy": {"rollingUpdate": {"partition": 1}}"#;
        #[rustfmt::skip]
        let cases = [
            (Deployment, "", r#"2, "updatedReplicas": 2, "availableReplicas": 2"#, Available),
            (Deployment, "", r#"1, "updatedReplicas": 2, "availableReplicas": 2"#, Progressing),
            (Deployment, "", r#"2, "replicas": 3, "updatedReplicas": 2, "availableReplicas": 2"#, Progressing),
            (Deployment, r#", "paused": true"#, one_of_two, Paused),
            (StatefulSet, "", one_of_two, Progressing),
            (StatefulSet, partition, one_of_two, Available),
            (StatefulSet, r#", "updateStrategy": {"type": "OnDelete"}"#, one_of_two, Paused),
            (DaemonSet, "", r#"2, "desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberAvailable": 2"#, Progressing),
            (DaemonSet, "", r#"2, "desiredNumberScheduled": 3, "updatedNumberScheduled": 3, "numberAvailable": 3"#, Available),
            (Rollout, "", r#""1", "phase": "Healthy""#, Progressing),
            (Rollout, "", r#""2", "phase": "Healthy""#, Available),
            (Rollout, "", r#""2", "phase": "Paused""#, Paused),
        ];
        for (kind, spec, status, expected) in cases {
            let json = format!(
                r#"{{"metadata": {{"generation": 2, "resourceVersion": "1"}},
                "spec": {{"replicas": 2, "template": {{}}{spec}}},
                "status": {{"observedGeneration": {status}}}}}"#
            );
            let template = parse(TemplateKind::Workload(kind), &json).unwrap();
            assert_eq!(template.availability, expected, "{json}");
        }
    }
}
