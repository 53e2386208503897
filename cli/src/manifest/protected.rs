//! Checks `quorate.io/protect`, and what the manifests have of a protected workload's sources.

use quorate_crds::{ProtectedWorkload, WorkloadKind, WorkloadRef, names::PROTECT};
use quorate_protection::{Level, Settings};
use quorate_resolve::{
    Sources,
    accidents::Survey,
    workload::{Content, Found, origin, uses_within},
};
use serde_json::Value;
use similar::TextDiff;

use super::{
    objects::{Foreign, Manifests},
    pod_checks::PodFindings,
};

const ON_WORKLOAD: &[&str] = &["metadata", "annotations", PROTECT];
const ON_TEMPLATE: &[&str] = &["spec", "template", "metadata", "annotations", PROTECT];
const AS_LABEL: &[&str] = &["metadata", "labels", PROTECT];

/// Adds the findings about protection. Returns how many workloads and namespaces ask for it.
pub fn check(manifests: &Manifests, namespace: &str, found: &mut PodFindings) -> usize {
    let (sources, mut count) = (manifests.sources().0, 0);
    for object in &manifests.others {
        let kind = object.text(&["kind"]);
        let (places, other_places) = match kind {
            "Deployment" | "StatefulSet" | "DaemonSet" => {
                (&[ON_WORKLOAD, ON_TEMPLATE][..], &[AS_LABEL][..])
            }
            "Namespace" => (&[AS_LABEL][..], &[ON_WORKLOAD][..]),
            _ => (&[][..], &[ON_WORKLOAD, ON_TEMPLATE][..]),
        };
        for place in places {
            let Some(value) = value_at(object, place) else {
                continue;
            };
            if value.as_str().and_then(Level::parse).is_none() {
                let reason = format!(
                    r#"{PROTECT} is {value}, so nothing is protected: write "true", "releases" or "false", in quotes"#
                );
                found.problems.push(object.finding(place, reason));
            }
        }
        for place in other_places
            .iter()
            .filter(|place| value_at(object, place).is_some())
        {
            let reason = format!(
                "{PROTECT} has no effect here: it is an annotation of a Deployment, StatefulSet or DaemonSet, and a label of a namespace"
            );
            found.warnings.push(object.finding(place, reason));
        }
        let asks = places.iter().any(|place| value_at(object, place).is_some());
        for place in places.iter().filter(|_| !asks) {
            let (parent, _) = place.split_at(place.len() - 1);
            if let Some(key) = misspelt_key(&value_at(object, parent).unwrap_or_default()) {
                let reason = format!("{key} protects nothing: write {PROTECT}");
                found.problems.push(object.finding(parent, reason));
            }
        }
        count += usize::from(asks);
        if let Ok(kind) = kind.parse() {
            Workload {
                object,
                kind,
                namespace,
            }
            .check_sources(manifests, &sources, found);
        }
    }
    count
}

/// A key that differs from `quorate.io/protect` in a letter or two.
fn misspelt_key(annotations: &Value) -> Option<String> {
    let is_close = |key: &&String| TextDiff::from_chars(key.as_str(), PROTECT).ratio() > 0.9;
    annotations.as_object()?.keys().find(is_close).cloned()
}

fn value_at(object: &Foreign, path: &[&str]) -> Option<Value> {
    let (_, node, exists) = object.node.walk(path);
    exists.then(|| node.value())
}

struct Workload<'a> {
    object: &'a Foreign,
    kind: WorkloadKind,
    /// The namespace of objects that name none.
    namespace: &'a str,
}

/// The label of a namespace, if the manifests have it.
fn label_of(manifests: &Manifests, namespace: &str) -> Option<Level> {
    let is_it = |object: &&Foreign| {
        object.text(&["kind"]) == "Namespace" && object.text(&["metadata", "name"]) == namespace
    };
    Level::parse(manifests.others.iter().find(is_it)?.text(AS_LABEL))
}

impl Workload<'_> {
    /// What a config of the manifests chooses for the workload.
    fn own_config(&self, manifests: &Manifests, own: &WorkloadRef) -> Option<ProtectedWorkload> {
        let beside = manifests
            .configs()
            .filter(|config| self.object.is_beside(&config.node));
        let mut all = beside.filter_map(|config| config.config().ok()?.spec.workload);
        all.find(|workload| workload.reference() == *own)
    }

    /// A source that the manifests lack is no mistake, since Secrets rarely are in a repository.
    fn check_sources(&self, manifests: &Manifests, sources: &Sources, found: &mut PodFindings) {
        let workload = self.object.node.value();
        let settings = Settings::of(&workload);
        let namespace = workload["metadata"]["namespace"]
            .as_str()
            .unwrap_or(self.namespace);
        let reference = WorkloadRef {
            kind: self.kind,
            name: self.object.text(&["metadata", "name"]).to_owned(),
        };
        let level = settings.level.or_else(|| label_of(manifests, namespace));
        let of_annotations = (level.filter(|level| *level != Level::Off))
            .map(|level| settings.choices(&reference, level));
        let Some(choices) = self.own_config(manifests, &reference).or(of_annotations) else {
            return;
        };
        let mut uses = uses_within(&workload["spec"]["template"], &workload);
        uses.retain(|source, _| sources.keys.contains_key(&source.within(namespace)));
        let content = Content::of(&choices, &uses, |source| {
            let keys = sources.keys.get(&source.within(namespace))?.as_deref()?;
            Some(Found { keys, owner: None })
        });
        // Another writer may add the key in the cluster.
        let lacks = content.problems.iter().map(ToString::to_string);
        (found.warnings)
            .extend(lacks.map(|reason| self.object.finding(&["spec", "template"], reason)));
        for (path, line) in Survey::of(&content.bundle, None).malformed() {
            let Some((source, Some(key))) = origin(path) else {
                continue;
            };
            if let Some(object) = manifests.find(&source.within(namespace)) {
                let position = object.key(key).unwrap_or(&object.node).position;
                let reason = format!(
                    "key {key:?} is malformed at its line {line}, so {} {} will not get it in the place of a valid file",
                    self.object.text(&["kind"]),
                    self.object.text(&["metadata", "name"]),
                );
                found.warnings.push(object.finding(position, reason));
            }
        }
    }
}
