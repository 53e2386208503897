//! What the survey keeps of a cluster's objects. Pure.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{DistributedConfig, WorkloadKind, WorkloadRef, names::PROTECT};
use quorate_protection::Level;
use quorate_resolve::workload::{Source, Use, uses_within};
use serde::Deserialize;
use serde_json::{Value, json};

use super::risks::{Starts, Writes};
use crate::{
    commands::protect::overlap,
    installation::Operator,
    protection::{Stored, controller},
};

pub struct Workload {
    pub reference: WorkloadRef,
    pub object: Value,
    pub uses: BTreeMap<Source, Use>,
    /// Its running pods.
    pub pods: Vec<Starts>,
}

#[derive(Default)]
pub struct Namespace {
    /// What its label asks for.
    pub label: Option<Level>,
    pub workloads: BTreeMap<(WorkloadKind, String), Workload>,
    /// The sources that workloads and their pods name; `None` for one that was not listed.
    pub sources: BTreeMap<Source, Option<(Stored, Writes)>>,
    pub shared_claims: BTreeSet<String>,
    /// The configs with `spec.workload`.
    pub configs: Vec<DistributedConfig>,
}

#[derive(Default)]
pub struct Snapshot {
    pub namespaces: BTreeMap<String, Namespace>,
    /// The objects that run pods and cannot be protected, by kind.
    pub uncovered: BTreeMap<String, BTreeSet<String>>,
    /// The kinds that the user may not list.
    pub unread: BTreeSet<String>,
    /// They are looked for only where a workload has been protected.
    pub operators: Option<Vec<Operator>>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn name(object: &Value) -> &str {
    text(&object["metadata"]["name"])
}

impl Namespace {
    pub fn stored(&self, source: &Source) -> Option<&Stored> {
        self.sources.get(source)?.as_ref().map(|(stored, _)| stored)
    }
}

impl Snapshot {
    fn around(&mut self, object: &Value) -> &mut Namespace {
        let namespace = text(&object["metadata"]["namespace"]);
        self.namespaces.entry(namespace.to_owned()).or_default()
    }

    /// Whether a source that was not listed does not exist.
    pub fn has_read(&self, source: &Source) -> bool {
        !self.unread.contains(if source.is_secret {
            "Secret"
        } else {
            "ConfigMap"
        })
    }

    pub fn add_workload(&mut self, kind: WorkloadKind, object: Value) {
        let (namespace, name) = (self.around(&object), name(&object).to_owned());
        let uses = uses_within(&object["spec"]["template"], &object);
        (namespace.sources).extend(uses.keys().map(|source| (source.clone(), None)));
        let reference = WorkloadRef {
            kind,
            name: name.clone(),
        };
        namespace.workloads.insert(
            (kind, name),
            Workload {
                reference,
                object,
                uses,
                pods: Vec::new(),
            },
        );
    }

    pub fn add_source(&mut self, is_secret: bool, object: &Value) {
        let source = Source {
            is_secret,
            name: name(object).to_owned(),
        };
        let Some(named) = self.around(object).sources.get_mut(&source) else {
            return;
        };
        // A time that cannot be read must not make the source look deleted.
        let metadata = json!({"ownerReferences": object["metadata"]["ownerReferences"]});
        let content = json!({"metadata": metadata, "data": object["data"], "binaryData": object["binaryData"]});
        let stored = if is_secret {
            serde_json::from_value(content).map(|secret| Stored::of_secret(&secret))
        } else {
            serde_json::from_value(content).map(|map| Stored::of_config_map(&map))
        };
        *named = Some((stored.unwrap_or_default(), Writes::of(object)));
    }

    pub fn add_pod(&mut self, pod: &Value) {
        let has_ended = ["Succeeded", "Failed"].contains(&text(&pod["status"]["phase"]));
        if has_ended || pod["metadata"]["deletionTimestamp"].is_string() {
            return;
        }
        let Some(owner) = controller(pod).filter(|owner| owner["kind"] != "Node") else {
            return self.count_uncovered("Pod", pod, name(pod));
        };
        let (kind, owner_name) = (text(&owner["kind"]), text(&owner["name"]));
        let before_hash = |label: &str| {
            let hash = pod["metadata"]["labels"][label].as_str()?;
            owner_name.strip_suffix(hash)?.strip_suffix('-')
        };
        let (kind, name) = match (text(&owner["apiVersion"]), kind) {
            ("apps/v1", "ReplicaSet") => match (
                before_hash("pod-template-hash"),
                before_hash("rollouts-pod-template-hash"),
            ) {
                (Some(deployment), _) => (WorkloadKind::Deployment, deployment),
                (_, Some(rollout)) => return self.count_uncovered("Rollout", pod, rollout),
                _ => return self.count_uncovered(kind, pod, owner_name),
            },
            ("apps/v1", "StatefulSet") => (WorkloadKind::StatefulSet, owner_name),
            ("apps/v1", "DaemonSet") => (WorkloadKind::DaemonSet, owner_name),
            ("batch/v1", _) => return,
            (version, _) => {
                let group = version
                    .split_once('/')
                    .map(|(group, _)| format!(".{group}"));
                return self.count_uncovered(
                    &format!("{kind}{}", group.unwrap_or_default()),
                    pod,
                    owner_name,
                );
            }
        };
        let namespace = self.around(pod);
        if let Some(workload) = namespace.workloads.get_mut(&(kind, name.to_owned())) {
            let starts = Starts::of(pod);
            for source in starts.sources() {
                namespace.sources.entry(source.clone()).or_default();
            }
            workload.pods.push(starts);
        }
    }

    pub fn add_claim(&mut self, claim: &Value) {
        if Deserialize::deserialize(claim).is_ok_and(|claim| overlap::is_shared(&claim)) {
            self.around(claim)
                .shared_claims
                .insert(name(claim).to_owned());
        }
    }

    pub fn add_config(&mut self, mut config: Value) {
        if config["spec"]["workload"].is_object() {
            (config["status"], config["metadata"]["managedFields"]) = (Value::Null, Value::Null);
            (self.around(&config).configs).extend(serde_json::from_value(config).ok());
        }
    }

    pub fn add_namespace(&mut self, object: &Value) {
        if let Some(namespace) = self.namespaces.get_mut(name(object)) {
            namespace.label = Level::parse(text(&object["metadata"]["labels"][PROTECT]));
        }
    }

    /// A Job counts only without a CronJob.
    pub fn add_uncovered(&mut self, kind: &str, object: &Value) {
        if controller(object).is_none_or(|owner| owner["kind"] != "CronJob") {
            self.count_uncovered(kind, object, name(object));
        }
    }

    fn count_uncovered(&mut self, kind: &str, neighbour: &Value, name: &str) {
        let name = format!("{}/{name}", text(&neighbour["metadata"]["namespace"]));
        self.uncovered
            .entry(kind.to_owned())
            .or_default()
            .insert(name);
    }
}
