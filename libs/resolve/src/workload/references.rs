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
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Use {
    /// Whether the pod cannot start without it.
    pub is_required: bool,
    /// The keys without which the pod cannot start.
    pub required_keys: BTreeSet<String>,
    /// Whether kubelet does not update it in a running container: variables, and `subPath` mounts.
    pub is_read_once: bool,
    /// Whether it is only in volumes that a sidecar replaces.
    pub is_replaced: bool,
    /// The keys that a container gets; `None` if it gets all.
    pub only_keys: Option<BTreeSet<String>>,
    /// Whether only kubelet would bring a change to the pod, because the source is mounted and the
    /// workload replaces no pod by itself.
    pub needs_updates: bool,
}

impl Use {
    /// Whether a container gets this key.
    #[must_use]
    pub fn sees(&self, key: &str) -> bool {
        self.only_keys.as_ref().is_none_or(|all| all.contains(key))
    }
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

/// The pod template of a workload, a Job or a CronJob. Any other object stands for itself.
#[must_use]
pub fn pod_of(object: &Value) -> &Value {
    let paths = ["/spec/template", "/spec/jobTemplate/spec/template"];
    let template = paths.into_iter().find_map(|path| object.pointer(path));
    template.unwrap_or(object)
}

/// The sources of a pod or a pod template, and how it uses each.
#[must_use]
pub fn uses(pod: &Value) -> BTreeMap<Source, Use> {
    uses_within(pod, &Value::Null)
}

/// The same for a pod template of this workload, whose strategy may replace no pod.
#[must_use]
pub fn uses_within(pod: &Value, workload: &Value) -> BTreeMap<Source, Use> {
    let keeps_its_pods = workload["spec"]["updateStrategy"]["type"] == "OnDelete";
    let mut all: BTreeMap<Source, Use> = BTreeMap::new();
    for reference in references(pod) {
        let (source, mut usage) = (reference.source, reference.usage);
        usage.needs_updates = keeps_its_pods && !usage.is_read_once;
        match all.get_mut(&source) {
            Some(_) if usage.is_replaced => {}
            Some(known) if !known.is_replaced => {
                known.is_required |= usage.is_required;
                known.is_read_once |= usage.is_read_once;
                known.needs_updates |= usage.needs_updates;
                known.required_keys.extend(usage.required_keys);
                let both = known.only_keys.take().zip(usage.only_keys);
                known.only_keys = both.map(|(earlier, more)| &earlier | &more);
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
    // `inner` is the object with the name, and `place` says how its surroundings use the source.
    let mut add = |pointer: String, inner: &Value, is_secret, place: &Use| {
        let field = if inner.get("secretName").is_some() {
            "secretName"
        } else {
            "name"
        };
        let Some(name) = inner[field].as_str().filter(|name| is_name(name)) else {
            return;
        };
        let is_required = inner["optional"] != true && place.is_required;
        let keys = items(&inner["items"]).map(|(_, item)| item).chain([inner]);
        let keys = keys.filter_map(|item| item["key"].as_str());
        let keys: BTreeSet<_> = keys.map(str::to_owned).collect();
        found.push(Reference {
            pointer: format!("{pointer}/{field}"),
            source: Source {
                is_secret,
                name: name.to_owned(),
            },
            usage: Use {
                is_required,
                required_keys: keys.iter().filter(|_| is_required).cloned().collect(),
                only_keys: (Some(keys).filter(|keys| !keys.is_empty()))
                    .or_else(|| place.only_keys.clone()),
                ..place.clone()
            },
        });
    };
    let variables = Use {
        is_required: true,
        is_read_once: true,
        ..Use::default()
    };
    let mut mounts = Vec::new();
    for list in ["initContainers", "containers"] {
        for (index, container) in items(&pod["spec"][list]) {
            let at = format!("/spec/{list}/{index}");
            for (number, item) in items(&container["envFrom"]) {
                for (field, is_secret) in [("configMapRef", false), ("secretRef", true)] {
                    let pointer = format!("{at}/envFrom/{number}/{field}");
                    add(pointer, &item[field], is_secret, &variables);
                }
            }
            for (number, item) in items(&container["env"]) {
                for (field, is_secret) in [("configMapKeyRef", false), ("secretKeyRef", true)] {
                    let pointer = format!("{at}/env/{number}/valueFrom/{field}");
                    add(pointer, &item["valueFrom"][field], is_secret, &variables);
                }
            }
            mounts.extend(items(&container["volumeMounts"]).map(|(_, mount)| mount));
        }
    }
    let replaced = replaced_volumes(pod);
    for (index, volume) in items(&pod["spec"]["volumes"]) {
        let name = volume["name"].as_str().unwrap_or_default();
        let own: Vec<_> = mounts
            .iter()
            .filter(|mount| mount["name"] == name)
            .collect();
        let is_partial =
            |mount: &&&Value| mount["subPath"].is_string() || mount["subPathExpr"].is_string();
        let place = Use {
            // Kubelet sets up only the volumes that a container mounts.
            is_required: !own.is_empty() && !replaced.contains(name),
            is_read_once: own.iter().any(is_partial),
            is_replaced: replaced.contains(name),
            // A container that admission adds later may mount a volume that none of these does.
            only_keys: (own.iter().map(|mount| mounted_key(mount)))
                .collect::<Option<_>>()
                .filter(|_| !own.is_empty()),
            ..Use::default()
        };
        let at = format!("/spec/volumes/{index}");
        let projected = items(&volume["projected"]["sources"])
            .map(|(number, part)| (format!("{at}/projected/sources/{number}"), part));
        for (at, part) in projected.chain([(at.clone(), volume)]) {
            for (field, is_secret) in [("configMap", false), ("secret", true)] {
                add(format!("{at}/{field}"), &part[field], is_secret, &place);
            }
        }
    }
    found
}

/// The only key that a mount shows.
fn mounted_key(mount: &Value) -> Option<String> {
    let path = mount["subPath"].as_str()?;
    let is_key = !["", "."].contains(&path) && !path.starts_with("..") && !path.contains('/');
    is_key.then(|| path.to_owned())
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
