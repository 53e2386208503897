//! The variables and files that the containers of a workload get from its pod template and its
//! ConfigMaps. Pure. No result depends on the content of a Secret.

use std::collections::BTreeMap;

use quorate_injection::request::list;
use quorate_resolve::{
    Keys,
    workload::{Source, uses},
};
use serde_json::Value;

use crate::pointer;

/// A variable or a file in one container.
#[derive(Clone, Debug, PartialEq)]
pub struct Item {
    /// The variable's or file's name as a path. It begins with `container/NAME/` in any container
    /// but the first.
    pub name: String,
    pub bytes: Vec<u8>,
    /// The ConfigMap. Absent if the value stands in the pod template.
    pub source: Option<Source>,
    /// Where the file is mounted. Absent for a variable.
    pub path: Option<String>,
    /// Whether a running container keeps what it has started with.
    pub is_read_once: bool,
    /// Whether a Secret in a later `envFrom` may override it.
    pub is_unconfirmed: bool,
}

/// What all containers get.
#[derive(Debug, Default)]
pub struct Contents {
    pub items: Vec<Item>,
    /// The pointers of the variables that are taken from a Secret.
    pub secret_variables: Vec<String>,
    /// The beginnings of the pointers of variables that a Secret may supply.
    pub secret_prefixes: Vec<String>,
}

/// Returns the keys of a ConfigMap, if it is known and exists.
pub type Lookup<'a> = &'a dyn Fn(&Source) -> Option<&'a Keys>;

impl Contents {
    pub fn of(template: &Value, lookup: Lookup<'_>) -> Self {
        let mut all = Self::default();
        let spec = &template["spec"];
        let containers = list(&spec["containers"]).iter();
        for (index, container) in containers.chain(list(&spec["initContainers"])).enumerate() {
            let scope = match index {
                0 => String::new(),
                _ => format!("container/{}/", text(&container["name"])),
            };
            all.add_variables(container, &scope, lookup);
            for mount in list(&container["volumeMounts"]) {
                all.add_files(template, mount, &scope, lookup);
            }
        }
        all
    }

    /// A later `envFrom` overrides an earlier one, and `env` overrides them all.
    fn add_variables(&mut self, container: &Value, scope: &str, lookup: Lookup<'_>) {
        let mut variables = BTreeMap::<String, Item>::new();
        let variable = |name: &str, bytes: &[u8], source| Item {
            name: format!("{scope}{}", pointer::escaped(name)),
            bytes: bytes.to_vec(),
            source,
            path: None,
            is_read_once: true,
            is_unconfirmed: false,
        };
        for entry in list(&container["envFrom"]) {
            let prefix = text(&entry["prefix"]);
            let Some(source) = config_map(&entry["configMapRef"]) else {
                for (name, earlier) in &mut variables {
                    earlier.is_unconfirmed |= name.starts_with(prefix);
                }
                self.secret_prefixes.push(format!("/{scope}{prefix}"));
                continue;
            };
            for (key, bytes) in lookup(&source).iter().flat_map(|keys| &keys.0) {
                let name = format!("{prefix}{key}");
                variables.insert(name.clone(), variable(&name, bytes, Some(source.clone())));
            }
        }
        for entry in list(&container["env"]) {
            let (name, from) = (text(&entry["name"]), &entry["valueFrom"]);
            let item = if let Some(source) = config_map(&from["configMapKeyRef"]) {
                let key = text(&from["configMapKeyRef"]["key"]);
                let Some(bytes) = lookup(&source).and_then(|keys| keys.0.get(key)) else {
                    continue;
                };
                variable(name, bytes, Some(source))
            } else if from["secretKeyRef"].is_object() {
                variables.remove(name);
                (self.secret_variables).push(format!("/{scope}{}", pointer::escaped(name)));
                continue;
            } else if from.is_object() {
                variable(name, field_of(from).as_bytes(), None)
            } else {
                let (value, is_unconfirmed) = expanded(text(&entry["value"]), &variables);
                Item {
                    is_unconfirmed,
                    ..variable(name, value.as_bytes(), None)
                }
            };
            variables.insert(name.to_owned(), item);
        }
        self.items.extend(variables.into_values());
    }

    fn add_files(&mut self, template: &Value, mount: &Value, scope: &str, lookup: Lookup<'_>) {
        let mut volumes = list(&template["spec"]["volumes"]).iter();
        let Some(volume) = volumes.find(|volume| volume["name"] == mount["name"]) else {
            return;
        };
        let (used, mut files) = (uses(template), BTreeMap::new());
        for part in list(&volume["projected"]["sources"]).iter().chain([volume]) {
            let is_read = |source: &Source| used.get(source).is_some_and(|of| !of.is_replaced);
            let Some(source) = config_map(&part["configMap"]).filter(is_read) else {
                continue;
            };
            let items = list(&part["configMap"]["items"]);
            for (key, bytes) in lookup(&source).iter().flat_map(|keys| &keys.0) {
                let own = items.iter().filter(|item| item["key"] == *key);
                let paths = own.map(|item| text(&item["path"]));
                for path in paths.chain(items.is_empty().then_some(key.as_str())) {
                    files.insert(path.to_owned(), (key, bytes, source.clone()));
                }
            }
        }
        for (within, (key, bytes, source)) in files {
            let Some(path) = mounted_path(mount, &within) else {
                continue;
            };
            // A key is found by its own name, unless that would be ambiguous.
            let short = format!("{scope}{key}");
            let is_taken = self.items.iter().any(|earlier| earlier.name == short);
            self.items.push(Item {
                name: if is_taken {
                    format!("{scope}{}", path.trim_start_matches('/'))
                } else {
                    short
                },
                bytes: bytes.clone(),
                source: Some(source),
                path: Some(path),
                is_read_once: !text(&mount["subPath"]).is_empty(),
                is_unconfirmed: false,
            });
        }
    }
}

/// Replaces each `$(NAME)` of an earlier variable, as kubelet does. Also returns whether a Secret
/// may override such a variable.
fn expanded(mut rest: &str, earlier: &BTreeMap<String, Item>) -> (String, bool) {
    let (mut value, mut is_unconfirmed) = (String::new(), false);
    while let Some((before, after)) = rest.split_once('$') {
        value += before;
        let reference = after.strip_prefix('(').and_then(|of| of.split_once(')'));
        if let Some((item, after)) =
            reference.and_then(|(name, after)| Some((earlier.get(name)?, after)))
        {
            value += &String::from_utf8_lossy(&item.bytes);
            (rest, is_unconfirmed) = (after, is_unconfirmed || item.is_unconfirmed);
        } else {
            value.push('$');
            rest = after.strip_prefix('$').unwrap_or(after);
        }
    }
    (value + rest, is_unconfirmed)
}

/// Names the field of the pod that a variable is taken from.
fn field_of(from: &Value) -> String {
    let names = [
        &from["fieldRef"]["fieldPath"],
        &from["resourceFieldRef"]["resource"],
    ];
    let name = names.into_iter().find_map(Value::as_str);
    format!("({})", name.map_or_else(|| from.to_string(), str::to_owned))
}

/// Where a file of a volume is in the container. Returns `None` if a `subPath` hides it.
fn mounted_path(mount: &Value, within: &str) -> Option<String> {
    let at = text(&mount["mountPath"]).trim_end_matches('/');
    match text(&mount["subPath"]).trim_end_matches('/') {
        "" | "." => Some(format!("{at}/{within}")),
        part if part == within => Some(at.to_owned()),
        part => Some(format!(
            "{at}/{}",
            within.strip_prefix(part)?.strip_prefix('/')?
        )),
    }
}

fn config_map(reference: &Value) -> Option<Source> {
    Some(Source {
        is_secret: false,
        name: reference["name"].as_str()?.to_owned(),
    })
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
