//! Finds what would break a workload at its next restart, today. Pure.
//!
//! Kubernetes keeps no history of a source. `managedFields` has the time of each manager's last
//! write, but not which of that manager's fields the write has changed.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_injection::request::list;
use quorate_resolve::workload::{Source, Use, references};
use serde::Serialize;
use serde_json::Value;

use super::snapshot::{Namespace, Workload};
use crate::{
    format::{age, some_of},
    protection::Stored,
};

#[derive(Debug, Serialize)]
pub struct Risk {
    reason: &'static str,
    pub source: String,
    /// Whether the content may be the same after all.
    pub guess: bool,
    pub message: String,
}

fn time(value: &Value) -> Option<Timestamp> {
    value.as_str()?.parse().ok()
}

fn version(object: &Value) -> Option<u64> {
    object["metadata"]["resourceVersion"].as_str()?.parse().ok()
}

/// For each source of a pod, the earliest start among the present containers that use it. A
/// container that restarts reads its sources anew, and one with copies does not use the sources.
pub struct Starts {
    by_source: BTreeMap<Source, Timestamp>,
    /// The pod's resourceVersion.
    version: Option<u64>,
}

impl Starts {
    pub fn sources(&self) -> impl Iterator<Item = &Source> {
        self.by_source.keys()
    }

    pub fn of(pod: &Value) -> Self {
        let (mut starts, references) = (BTreeMap::new(), references(pod));
        for (field, statuses) in [
            ("initContainers", "initContainerStatuses"),
            ("containers", "containerStatuses"),
        ] {
            for (index, container) in list(&pod["spec"][field]).iter().enumerate() {
                let mut statuses = list(&pod["status"][statuses]).iter();
                let status = statuses.find(|status| status["name"] == container["name"]);
                let state = status.map_or(&Value::Null, |status| &status["state"]);
                let Some(start) = time(&state["running"]["startedAt"])
                    .or_else(|| time(&state["terminated"]["startedAt"]))
                else {
                    continue;
                };
                let mut places = mounted_volumes(pod, container);
                places.push(format!("/spec/{field}/{index}/"));
                for reference in &references {
                    if places
                        .iter()
                        .any(|place| reference.pointer.starts_with(place))
                    {
                        let earliest = starts.entry(reference.source.clone()).or_insert(start);
                        *earliest = start.min(*earliest);
                    }
                }
            }
        }
        Self {
            by_source: starts,
            version: version(pod),
        }
    }
}

/// The JSON pointers of the volumes that a container mounts.
fn mounted_volumes(pod: &Value, container: &Value) -> Vec<String> {
    let is_mounted = |volume: &Value| {
        (list(&container["volumeMounts"]).iter()).any(|mount| mount["name"] == volume["name"])
    };
    let volumes = list(&pod["spec"]["volumes"]).iter().enumerate();
    let mounted = volumes.filter(|(_, volume)| is_mounted(volume));
    mounted
        .map(|(index, _)| format!("/spec/volumes/{index}/"))
        .collect()
}

/// The last write of one field manager.
struct Write {
    at: Timestamp,
    /// The keys that the manager owns.
    keys: BTreeSet<String>,
    /// Whether it also owns labels, annotations or owners.
    has_metadata: bool,
}

/// What is known of a source's changes.
pub struct Writes {
    created_at: Option<Timestamp>,
    version: Option<u64>,
    all: Vec<Write>,
}

impl Writes {
    pub fn of(source: &Value) -> Self {
        let write = |entry: &Value| {
            let fields = &entry["fieldsV1"];
            let maps =
                ["f:data", "f:binaryData", "f:stringData"].map(|name| fields[name].as_object());
            let keys = maps.into_iter().flatten().flat_map(|map| map.keys());
            Some(Write {
                at: time(&entry["time"])?,
                keys: keys
                    .filter_map(|key| Some(key.strip_prefix("f:")?.to_owned()))
                    .collect(),
                has_metadata: !fields["f:metadata"].is_null(),
            })
        };
        let entries = list(&source["metadata"]["managedFields"]).iter();
        Self {
            created_at: time(&source["metadata"]["creationTimestamp"]),
            version: version(source),
            all: entries
                .filter(|_| source["immutable"] != true)
                .filter_map(write)
                .collect(),
        }
    }

    /// The times at which pods may have got other content, each with the reason for doubt.
    fn changes(&self, usage: &Use) -> Vec<(Timestamp, Option<&'static str>)> {
        let later = self
            .all
            .iter()
            .filter(|write| Some(write.at) > self.created_at);
        let relevant = later.filter(|write| write.keys.iter().any(|key| usage.sees(key)));
        let with_doubt = |write: &Write| {
            let doubt = if write.has_metadata {
                Some("only a label or an annotation may have changed")
            } else {
                (write.keys.iter().any(|key| !usage.sees(key)))
                    .then_some("only an unused key may have changed")
            };
            (write.at, doubt)
        };
        let creation = (self.created_at).map(|at| {
            (
                at,
                Some("it may have been created again with the same content"),
            )
        });
        relevant.map(with_doubt).chain(creation).collect()
    }
}

/// Names the pods that would restart on content which they have never started on. A change that is
/// certain goes before a later one that is not.
pub fn untried(
    workload: &Workload,
    source: &Source,
    writes: &Writes,
    now: Timestamp,
) -> Option<Risk> {
    let usage = workload.uses.get(source)?;
    let starts = || {
        workload
            .pods
            .iter()
            .filter_map(|pod| pod.by_source.get(source))
    };
    let older_than = |at: Timestamp| starts().filter(|start| **start < at).count();
    let missed = (writes.changes(usage).into_iter()).filter(|(at, _)| older_than(*at) > 0);
    let Some((at, doubt)) = missed.max_by_key(|(at, doubt)| (doubt.is_none(), *at)) else {
        return reduced(workload, source, writes);
    };
    let mut message = format!(
        "{} of {} pods started before {source} was written {} ago",
        older_than(at),
        workload.pods.len(),
        age(at, now)
    );
    if !usage.is_read_once {
        message += ", though they may have reloaded its files";
    }
    if let Some(doubt) = doubt {
        message += &format!(" (a guess: {doubt})");
    }
    Some(Risk {
        reason: "ChangedSinceStart",
        source: source.to_string(),
        guess: doubt.is_some(),
        message,
    })
}

/// A removal leaves no time. It shows in a resourceVersion that is newer than a pod's, although the
/// pod has started after the last write on record.
fn reduced(workload: &Workload, source: &Source, writes: &Writes) -> Option<Risk> {
    let recorded_at = writes.all.iter().map(|write| write.at).max()?;
    let version = writes.version?;
    let has_missed_it = |pod: &&Starts| {
        pod.version.is_some_and(|own| own < version)
            && pod
                .by_source
                .get(source)
                .is_some_and(|start| *start >= recorded_at)
    };
    let (earlier, all) = (
        workload.pods.iter().filter(has_missed_it).count(),
        workload.pods.len(),
    );
    (earlier > 0).then(|| Risk {
        reason: "ChangedSinceStart",
        source: source.to_string(),
        guess: true,
        message: format!(
            "{earlier} of {all} pods started before something was removed from {source} \
             (a guess: it may have been a label or an unused key)"
        ),
    })
}

/// Names the pods whose copy differs from its source. Without protection, their successors get that
/// source, even if it was rejected.
pub fn left_on_copies(workload: &Workload, source: &Source, namespace: &Namespace) -> Option<Risk> {
    let (usage, present) = (
        workload.uses.get(source)?,
        &namespace.stored(source)?.keys.0,
    );
    let is_copy = |named: &&Source| {
        named.is_secret == source.is_secret
            && (named.name.rsplit_once(".q-")).is_some_and(|(original, _)| original == source.name)
    };
    let differs = |copy: &Stored| {
        let mut keys = copy.keys.0.keys().chain(present.keys());
        keys.any(|key| usage.sees(key) && copy.keys.0.get(key) != present.get(key))
    };
    let copies =
        (workload.pods.iter()).filter_map(|pod| namespace.stored(pod.sources().find(is_copy)?));
    let outdated = copies.filter(|copy| differs(copy)).count();
    (outdated > 0).then(|| Risk {
        reason: "ChangedSinceStart",
        source: source.to_string(),
        guess: false,
        message: format!("{outdated} of {} pods run on an earlier copy of {source}, which their successors will not get", workload.pods.len()),
    })
}

/// Names a source, or its keys, that the pod template requires and that are gone.
pub fn missing(workload: &Workload, source: &Source, stored: Option<&Stored>) -> Option<Risk> {
    workload
        .uses
        .get(source)
        .filter(|usage| usage.is_required)?;
    let risk = |reason, message| Risk {
        reason,
        source: source.to_string(),
        guess: false,
        message,
    };
    let Some(stored) = stored else {
        return Some(risk(
            "SourceMissing",
            format!("{source} does not exist, and the pods require it"),
        ));
    };
    let mut gone = BTreeSet::new();
    let own = references(&workload.object["spec"]["template"]).into_iter();
    for reference in
        own.filter(|reference| reference.source == *source && reference.usage.is_required)
    {
        // The key of a `subPath` becomes an empty folder, unless another projected source has it.
        let is_alone = !reference.pointer.contains("/projected/");
        let is_variable = reference.pointer.contains("/env/");
        let keys = reference
            .usage
            .only_keys
            .filter(|_| is_alone)
            .unwrap_or(reference.usage.required_keys);
        let is_gone = |key: &String| {
            !stored.keys.0.contains_key(key) || (is_variable && stored.binary_keys.contains(key))
        };
        gone.extend(keys.into_iter().filter(is_gone));
    }
    let keys = some_of(&Vec::from_iter(&gone));
    (!gone.is_empty()).then(|| {
        risk(
            "KeyMissing",
            format!("{source} has no key {keys}, which the pods require"),
        )
    })
}
