//! Names the sources, layers and keys in which a config's content has changed, and never a value.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, File, Layer};

use crate::{
    Bundle, Problems, Provenance, SourceKind, SourceRef, Sources, Tree, accidents,
    public_values::{PublicValues, within},
    render,
    secret_keys::has_label,
};

/// The changed keys, by their object and by the layer that reads it.
pub type ChangedKeys = BTreeMap<(SourceRef, Option<String>), BTreeSet<String>>;

/// A config with its present sources.
pub struct Origins<'a> {
    /// The config.
    pub config: &'a DistributedConfig,
    /// The objects that it refers to.
    pub sources: &'a Sources,
}

impl Origins<'_> {
    /// Compares two contents, as far as their public values and their copied files show.
    #[must_use]
    pub fn between(&self, old: &Bundle, new: &Bundle) -> ChangedKeys {
        let [before, after] = [old, new].map(|bundle| PublicValues::of(&self.config.spec, bundle));
        let mut changed = ChangedKeys::new();
        for leaf in changed_leaves(&before, &after) {
            if let Some(layer) = author(leaf, &before.provenance, &after.provenance) {
                self.add(&mut changed, layer, Some(leaf));
            }
        }
        for (path, (source, key)) in accidents::origins(self.config, self.sources) {
            if old.files.get(&path) != new.files.get(&path) {
                changed.entry((source, None)).or_default().insert(key);
            }
        }
        changed
    }

    /// The layers and keys that problems name, for a change that gives no content.
    #[must_use]
    pub fn of_problems(&self, problems: &Problems) -> ChangedKeys {
        let mut changed = ChangedKeys::new();
        for problem in &problems.0 {
            if let Some(layer) = problem.location.layer() {
                self.add(&mut changed, &layer, problem.pointer.as_deref());
            }
        }
        changed
    }

    /// The config's own layer that reads an object, if exactly one does.
    #[must_use]
    pub fn layer_of(&self, source: &SourceRef) -> Option<String> {
        let layers = self.config.spec.layers.iter();
        let mut readers =
            layers.filter(|layer| referenced(self.config, layer).as_ref() == Some(source));
        let only = readers.next().filter(|_| readers.next().is_none());
        only.map(|layer| layer.name.clone())
    }

    /// The object with the values of a layer. `platform/base` is the layer `base` of the config
    /// that `platform` refers to. An inline layer is in its config, and a removed one was.
    #[must_use]
    pub fn source_of(&self, path: &str) -> SourceRef {
        let mut config = self.config;
        for name in path.split('/') {
            let layer = config.spec.layers.iter().find(|layer| layer.name == name);
            let Some(source) = layer.and_then(|layer| referenced(config, layer)) else {
                break;
            };
            match self.sources.config(&source) {
                Some(inner) => config = inner,
                None => return source,
            }
        }
        let namespace = config.namespace().unwrap_or_default();
        SourceRef::new(
            SourceKind::DistributedConfig,
            &namespace,
            &config.name_any(),
        )
    }

    fn add(&self, changed: &mut ChangedKeys, layer: &str, pointer: Option<&str>) {
        let is_name = |pointer: &&str| pointer.len() > 1 && !has_label(pointer);
        let keys = changed.entry((self.source_of(layer), Some(layer.to_owned())));
        keys.or_default()
            .extend(pointer.filter(is_name).map(str::to_owned));
    }
}

/// The config without its rules, and then without its schema too. The first that resolves shows
/// what an invalid change would have given. The schema goes last, because layers take types from
/// it.
#[must_use]
pub fn unvalidated(config: &DistributedConfig) -> [DistributedConfig; 2] {
    let [mut with_schema, mut bare] = [config.clone(), config.clone()];
    if let Some(validation) = &mut with_schema.spec.validation {
        validation.rules.clear();
        validation.files.clear();
    }
    bare.spec.validation = None;
    [with_schema, bare]
}

/// The pointers of the values that a rendered file gets differently from two merged values. The
/// keys of a Secret's document are left out.
#[must_use]
pub fn keys_in_file(file: &File, trees: [&Tree; 2]) -> Vec<String> {
    let as_written = |leaf: &Tree| {
        if file.template.is_some() {
            return Some(leaf.to_json().to_string().into_bytes());
        }
        let alone = leaf.clone().nested_at(&["key".to_owned()], 0);
        let written = render(&alone, file.into()).or_else(|_| render(leaf, file.into()));
        written.ok()
    };
    let [old, new] = trees.map(|tree| {
        let mut leaves = BTreeMap::new();
        tree.visit_leaves(&mut |pointer, leaf| {
            if matches!(leaf, Tree::Leaf { .. }) && within(file, pointer).is_some() {
                leaves.insert(pointer.to_owned(), as_written(leaf));
            }
        });
        leaves
    });
    let all: BTreeSet<_> = old.keys().chain(new.keys()).collect();
    let differs = |key: &&String| old.get(*key) != new.get(*key) && !has_label(key);
    all.into_iter().filter(differs).cloned().collect()
}

pub(crate) fn referenced(config: &DistributedConfig, layer: &Layer) -> Option<SourceRef> {
    let own = config.metadata.namespace.as_deref().unwrap_or_default();
    let (kind, namespace, name) = match (&layer.config_map_ref, &layer.secret_ref) {
        (Some(map), _) => (SourceKind::ConfigMap, own, &map.name),
        (_, Some(secret)) => (SourceKind::Secret, own, &secret.name),
        (None, None) => {
            let other = layer.config_ref.as_ref()?;
            let namespace = other.namespace.as_deref().unwrap_or(own);
            (SourceKind::DistributedConfig, namespace, &other.name)
        }
    };
    Some(SourceRef::new(kind, namespace, name))
}

fn changed_leaves<'a>(old: &'a PublicValues, new: &'a PublicValues) -> BTreeSet<&'a String> {
    let lacks = |side: &PublicValues, leaf: &String| {
        // Large files may have left no room for a provenance.
        !side.provenance.leaves.is_empty() && !side.provenance.leaves.contains_key(leaf)
    };
    let differs = |leaf: &&String| match (old.values.get(*leaf), new.values.get(*leaf)) {
        (Some(before), Some(after)) => before != after,
        _ => lacks(old, leaf) || lacks(new, leaf),
    };
    // A secret key is known by its place, which changes with the keys before it.
    let shown = old.values.keys().chain(new.values.keys());
    shown
        .filter(|leaf| !has_label(leaf))
        .filter(differs)
        .collect()
}

/// The layer whose edit has changed a leaf: the one that has dropped it, or else the one that now
/// sets or deletes it.
fn author<'a>(leaf: &str, old: &'a Provenance, new: &'a Provenance) -> Option<&'a String> {
    let layers = |side: &'a Provenance| -> Vec<&'a String> {
        let indexes = side.leaves.get(leaf).or_else(|| side.deleted.get(leaf));
        let indexes = indexes.into_iter().flatten();
        indexes
            .filter_map(|index| side.layers.get(usize::from(*index)))
            .collect()
    };
    let (before, after) = (layers(old), layers(new));
    let has_new_winner = after.first().is_some_and(|winner| !before.contains(winner));
    let dropped = (before.first()).filter(|winner| !after.contains(winner) && !has_new_winner);
    dropped.or(after.first()).copied()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, from_value, json};

    use super::*;
    use crate::{Keys, resolve};

    const LOGIN: &str = "login: {token1234: hunter2}";

    fn shop(file: &Value, prod: &str, login: &str) -> (DistributedConfig, Sources, Bundle) {
        let config = json!({"metadata": {"name": "web", "namespace": "shop"}, "spec": {
            "layers": [
                {"name": "base", "inline": {"pool": {"size": 5, "idle": 1}, "unused": "private"}},
                {"name": "prod", "configMapRef": {"name": "prod", "key": "a.yaml"}},
                {"name": "login", "secretRef": {"name": "db", "key": "a.yaml"}},
            ],
            "files": [file],
        }});
        let mut sources = Sources::default();
        for (kind, name, text) in [
            (SourceKind::ConfigMap, "prod", prod),
            (SourceKind::Secret, "db", login),
        ] {
            let keys = Arc::new(Keys([("a.yaml".into(), text.into())].into()));
            sources
                .keys
                .insert(SourceRef::new(kind, "shop", name), Some(keys));
        }
        let config = from_value(config).unwrap();
        let bundle = resolve(&config, &sources).unwrap();
        (config, sources, bundle)
    }

    fn changed(file: &Value, prod: &str, login: &str) -> String {
        let (.., old) = shop(file, "pool: {size: 20}", LOGIN);
        let (config, sources, new) = &shop(file, prod, login);
        let all = Origins { config, sources }.between(&old, new).into_iter();
        let all = all.map(|((source, layer), keys)| {
            format!(
                "{} {} {}",
                source.name,
                layer.unwrap(),
                Vec::from_iter(keys).join(" ")
            )
        });
        all.collect::<Vec<_>>().join("; ")
    }

    fn files() -> Vec<Value> {
        let paths = [
            "a.yaml",
            "a.json",
            "a.toml",
            "a.properties",
            "a.env",
            "a.ini",
        ];
        let mut files = paths.map(|path| json!({"path": path})).to_vec();
        files.push(json!({"path": "a.yaml", "from": "/pool"}));
        files.push(json!({"path": "a.conf", "template": "size {{ pool.size }};"}));
        files
    }

    #[test]
    fn key_and_layer_are_found_in_every_format() {
        for file in &files() {
            assert_eq!(
                changed(file, "pool: {size: 0}", LOGIN),
                "prod prod /pool/size",
                "{file}"
            );
            assert_eq!(changed(file, "pool: {size: 20}", LOGIN), "", "{file}");
        }
    }

    #[test]
    fn the_edited_layer_is_named_and_not_the_one_that_wins_now() {
        for (prod, keys) in [
            ("pool: {}", "/pool/size"),
            ("pool: {size: null}", "/pool/size"),
            ("pool: {size: 20, idle: 2}", "/pool/idle"),
            ("pool: {sise: 20}", "/pool/sise /pool/size"),
        ] {
            assert_eq!(
                changed(&files()[0], prod, LOGIN),
                format!("prod prod {keys}")
            );
        }
    }

    #[test]
    fn neither_values_nor_keys_of_a_secrets_document_are_known() {
        for file in &files() {
            let (config, _, bundle) = shop(file, "{}", LOGIN);
            let known = format!("{:?}", PublicValues::of(&config.spec, &bundle));
            assert!(known.contains("Number(5)"), "{known}");
            assert!(
                !known.contains("hunter2") && !known.contains("1234"),
                "{known}"
            );
            assert_eq!(changed(file, "pool: {size: 20}", "login: {other: x}"), "");
        }
    }

    #[test]
    fn pods_learn_no_value_that_their_template_leaves_out() {
        let has_it = |template| {
            let (.., bundle) = shop(&json!({"path": "a", "template": template}), "{}", LOGIN);
            String::from_utf8(bundle.provenance)
                .unwrap()
                .contains("private")
        };
        assert!(has_it("{{ unused }}") && !has_it("{{ pool.size }}"));
    }
}
