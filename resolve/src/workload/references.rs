//! Finds the ConfigMaps and Secrets that a pod or a pod template refers to.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use serde_json::Value;

use crate::{SourceKind, SourceRef};

/// The start of the annotations that name the volumes which a sidecar replaces.
const REPLACED: &str = "quorate.io/volume.";

/// A ConfigMap or Secret in the namespace of a workload, shown as `configmap/web`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Source {
    /// Whether it is a Secret.
    pub is_secret: bool,
    /// Its name.
    pub name: String,
}

impl Source {
    /// The object in this namespace.
    #[must_use]
    pub fn within(&self, namespace: &str) -> SourceRef {
        let kind = if self.is_secret {
            SourceKind::Secret
        } else {
            SourceKind::ConfigMap
        };
        SourceRef::new(kind, namespace, &self.name)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = if self.is_secret {
            "secret"
        } else {
            "configmap"
        };
        write!(f, "{kind}/{}", self.name)
    }
}

/// How a pod uses a source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Use {
    /// Whether the pod cannot start without it.
    pub is_required: bool,
    /// The keys without which the pod cannot start.
    pub required_keys: BTreeSet<String>,
    /// Whether kubelet does not update it in a running container: variables, and `subPath` mounts.
    pub is_read_once: bool,
    /// Whether it is only in volumes that a sidecar replaces.
    pub is_replaced: bool,
}

/// One place that names a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reference {
    /// The JSON pointer of the name.
    pub pointer: String,
    /// The source.
    pub source: Source,
    /// How this place uses it.
    pub usage: Use,
}

/// The sources of a pod or a pod template, and how it uses each.
#[must_use]
pub fn uses(pod: &Value) -> BTreeMap<Source, Use> {
    let mut all: BTreeMap<Source, Use> = BTreeMap::new();
    for Reference { source, usage, .. } in references(pod) {
        match all.get_mut(&source) {
            Some(_) if usage.is_replaced => {}
            Some(known) if !known.is_replaced => {
                known.is_required |= usage.is_required;
                known.is_read_once |= usage.is_read_once;
                known.required_keys.extend(usage.required_keys);
            }
            _ => drop(all.insert(source, usage)),
        }
    }
    all
}

/// All places of a pod or a pod template that name a source: volumes, projected volumes, `envFrom`
/// and `valueFrom`, also of init containers.
#[must_use]
pub fn references(pod: &Value) -> Vec<Reference> {
    let mut found = Vec::new();
    // `inner` is the object with the name, and `once` and `replaced` are as in `Use`.
    let mut add = |pointer: String, inner: &Value, is_secret, (once, replaced): (bool, bool)| {
        let field = if inner.get("secretName").is_some() {
            "secretName"
        } else {
            "name"
        };
        let Some(name) = inner[field].as_str().filter(|name| is_name(name)) else {
            return;
        };
        let is_required = inner["optional"] != true && !replaced;
        let keys = items(&inner["items"]).map(|(_, item)| item).chain([inner]);
        let keys = keys.filter_map(|item| item["key"].as_str().filter(|_| is_required));
        found.push(Reference {
            pointer: format!("{pointer}/{field}"),
            source: Source {
                is_secret,
                name: name.to_owned(),
            },
            usage: Use {
                is_required,
                required_keys: keys.map(str::to_owned).collect(),
                is_read_once: once,
                is_replaced: replaced,
            },
        });
    };
    let mut by_sub_path = BTreeSet::new();
    for list in ["initContainers", "containers"] {
        for (index, container) in items(&pod["spec"][list]) {
            let at = format!("/spec/{list}/{index}");
            for (number, item) in items(&container["envFrom"]) {
                for (field, is_secret) in [("configMapRef", false), ("secretRef", true)] {
                    let pointer = format!("{at}/envFrom/{number}/{field}");
                    add(pointer, &item[field], is_secret, (true, false));
                }
            }
            for (number, item) in items(&container["env"]) {
                for (field, is_secret) in [("configMapKeyRef", false), ("secretKeyRef", true)] {
                    let pointer = format!("{at}/env/{number}/valueFrom/{field}");
                    add(pointer, &item["valueFrom"][field], is_secret, (true, false));
                }
            }
            let mounts = items(&container["volumeMounts"]).map(|(_, mount)| mount);
            let partial =
                mounts.filter(|of| of["subPath"].is_string() || of["subPathExpr"].is_string());
            by_sub_path.extend(partial.filter_map(|mount| mount["name"].as_str()));
        }
    }
    let replaced = replaced_volumes(pod);
    for (index, volume) in items(&pod["spec"]["volumes"]) {
        let name = volume["name"].as_str().unwrap_or_default();
        let how = (by_sub_path.contains(name), replaced.contains(name));
        let at = format!("/spec/volumes/{index}");
        let projected = items(&volume["projected"]["sources"])
            .map(|(number, part)| (format!("{at}/projected/sources/{number}"), part));
        for (at, part) in projected.chain([(at.clone(), volume)]) {
            for (field, is_secret) in [("configMap", false), ("secret", true)] {
                add(format!("{at}/{field}"), &part[field], is_secret, how);
            }
        }
    }
    found
}

fn items(list: &Value) -> impl Iterator<Item = (usize, &Value)> {
    list.as_array().into_iter().flatten().enumerate()
}

fn replaced_volumes(pod: &Value) -> BTreeSet<&str> {
    let annotations = pod["metadata"]["annotations"].as_object().into_iter();
    let lists = annotations
        .flatten()
        .filter(|(key, _)| key.starts_with(REPLACED));
    let names = lists.filter_map(|(_, list)| list.as_str());
    names
        .flat_map(|list| list.split(',').map(str::trim))
        .collect()
}

/// Whether a text can be the name of an object. Names become part of URLs, and the API server
/// accepts any text as the source of a volume.
#[must_use]
pub fn is_name(name: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    name.len() <= 253
        && name.starts_with(is_plain)
        && name.chars().all(|c| is_plain(c) || "-.".contains(c))
}
