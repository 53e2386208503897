//! Identifies what a config's files are made from.
//!
//! Another version of the operator may write the same values in another form: with other quotes, or
//! another order of keys. No pod may notice that. So content is stored with a hash of its inputs,
//! and content with the same inputs counts as the same ([`Desired::is_known_as`]).
//!
//! Every version must compute the same hash for the same inputs. A new optional field of the API
//! does not change it, since absent fields are not serialized.
//!
//! [`Desired::is_known_as`]: super::Desired::is_known_as

use std::collections::BTreeMap;

use quorate_crds::{DistributedConfig, DistributedConfigSpec, head::hex};
use quorate_resolve::{SourceKind, SourceRef, files_from, merged_configs, shared::SharedRef};
use serde::Serialize;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::Desired;
use crate::{Key, observed::SourceSnapshot};

/// The definition of the hash. Hashes of different definitions are never equal.
const DEFINITION: &str = "v1";

/// What the hash covers, in the order in which it is serialized.
#[derive(Serialize)]
struct Inputs {
    /// The layers of the config and of all configs that it reaches, by namespace and name.
    layers: BTreeMap<String, Value>,
    files: Value,
    /// The digest of each key that is read, by object. An object that does not exist has no entry.
    keys: BTreeMap<String, BTreeMap<String, String>>,
    /// The schemas from which layers take their types.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    schemas: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    files_from: Vec<Value>,
    /// The digest of each file of another config that is read.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    shared: Vec<Option<String>>,
}

/// The hash of the layers, files and referenced keys that determine a config's files.
#[must_use]
pub fn inputs_hash(config: &DistributedConfig, snapshot: &SourceSnapshot) -> String {
    let mut inputs = Inputs {
        layers: BTreeMap::new(),
        files: canonical(&config.spec.files),
        keys: BTreeMap::new(),
        schemas: BTreeMap::new(),
        shared: Vec::new(),
        files_from: config.spec.files_from.iter().map(canonical).collect(),
    };
    for source in files_from::named(config) {
        inputs.read(snapshot, &source, None);
    }
    for (source, key) in keys_of_files(config) {
        inputs.read(snapshot, &source, Some(key));
    }
    for config in merged_configs(config, &snapshot.content) {
        let layers = canonical(&config.spec.layers);
        inputs.layers.insert(Key::of(config).to_string(), layers);
        if config
            .spec
            .layers
            .iter()
            .any(|layer| layer.types == Some(quorate_crds::Types::Auto))
        {
            let schema = config.spec.validation.as_ref().map(|of| &of.schema);
            inputs
                .schemas
                .insert(Key::of(config).to_string(), canonical(&schema));
        }
        let files = config
            .spec
            .config_refs()
            .filter_map(|target| SharedRef::of(config, target));
        inputs
            .shared
            .extend(files.map(|file| shared_digest(snapshot, &file)));
        for (source, key) in keys_of_layers(config) {
            inputs.read(snapshot, &source, key);
        }
    }
    // Strings and JSON values: serializing them cannot fail.
    let text = serde_json::to_vec(&inputs).unwrap_or_default();
    format!("{DEFINITION}:{}", hex(&Sha256::digest(text)))
}

/// The digest of another config's file. A secret one is salted with the uid of its Secret.
#[must_use]
pub fn shared_digest(snapshot: &SourceSnapshot, reference: &SharedRef) -> Option<String> {
    let file = snapshot.content.shared.get(reference)?.as_ref().ok()?;
    let salt = if file.is_secret {
        &snapshot.publications.get(&reference.config)?.uid
    } else {
        ""
    };
    let salted = Sha256::new().chain_update(salt).chain_update(&file.text);
    Some(hex(&salted.finalize()[..16]))
}

/// A short hash of the Secrets among a config's sources, salted with their uids.
#[must_use]
pub fn secrets_hash(snapshot: &SourceSnapshot) -> String {
    let mut digest = Sha256::new();
    for (source, uid) in &snapshot.secret_uids {
        digest.update(uid);
        let content = snapshot.content.keys.get(source).into_iter().flatten();
        for (key, bytes) in content.flat_map(|content| &content.0) {
            digest.update(Sha256::digest(key));
            digest.update(Sha256::digest(bytes));
        }
    }
    for (reference, file) in &snapshot.content.shared {
        if file.as_ref().is_ok_and(|file| file.is_secret) {
            digest.update(shared_digest(snapshot, reference).unwrap_or_default());
        }
    }
    hex(&digest.finalize()[..8])
}

impl Desired {
    /// Appends a hash of the files that selectors gave to that of the inputs. The files are copies,
    /// so all versions agree on them.
    #[must_use]
    pub fn with_selected(mut self, spec: &DistributedConfigSpec) -> Self {
        if let Some(inputs) = &mut self.inputs
            && spec.files_from.iter().any(|of| of.config_maps.is_some())
        {
            let mut copies = self.bundle.manifest();
            copies
                .files
                .retain(|copy| !copy.secret && spec.files.iter().all(|of| of.path != copy.path));
            *inputs += &format!("+{}", hex(&Sha256::digest(copies.to_json())));
        }
        self
    }

    /// Returns the [`inputs_hash`] again. A config that takes in another one can compute only that,
    /// since it does not read what the other one selects.
    #[must_use]
    pub fn without_selected(inputs: &str) -> String {
        inputs.split('+').next().unwrap_or_default().to_owned()
    }
}

impl Inputs {
    /// Adds one key of an object, or all of them.
    fn read(&mut self, snapshot: &SourceSnapshot, source: &SourceRef, key: Option<&str>) {
        let Some(Some(content)) = snapshot.content.keys.get(source) else {
            return;
        };
        // The uid of a Secret is random, and known only to those who may read the Secret. So nobody
        // can guess a short password and compare hashes.
        let uid = snapshot.secret_uids.get(source);
        let digest = |bytes: &Vec<u8>| {
            let salted = Sha256::new().chain_update(uid.map_or("", String::as_str));
            hex(&salted.chain_update(bytes).finalize())
        };
        let used = content
            .0
            .iter()
            .filter(|(name, _)| key.is_none_or(|key| key == name.as_str()))
            .map(|(name, bytes)| (name.clone(), digest(bytes)));
        self.keys
            .entry(source.to_string())
            .or_default()
            .extend(used);
    }
}

/// The keys that the layers of a config read; `None` is all keys of the object.
fn keys_of_layers(config: &DistributedConfig) -> impl Iterator<Item = (SourceRef, Option<&str>)> {
    config.spec.layers.iter().flat_map(move |layer| {
        let objects = [
            (SourceKind::ConfigMap, &layer.config_map_ref),
            (SourceKind::Secret, &layer.secret_ref),
        ];
        objects.into_iter().filter_map(move |(kind, object)| {
            let object = object.as_ref()?;
            Some((source(config, kind, &object.name), object.key.as_deref()))
        })
    })
}

/// The keys that are copied to files.
fn keys_of_files(config: &DistributedConfig) -> impl Iterator<Item = (SourceRef, &str)> {
    config.spec.files.iter().flat_map(move |file| {
        let copied = [
            (SourceKind::ConfigMap, &file.config_map_key_ref),
            (SourceKind::Secret, &file.secret_key_ref),
        ];
        copied.into_iter().filter_map(move |(kind, copied)| {
            let copied = copied.as_ref()?;
            Some((source(config, kind, &copied.name), copied.key.as_str()))
        })
    })
}

fn source(config: &DistributedConfig, kind: SourceKind, name: &str) -> SourceRef {
    SourceRef {
        kind,
        namespace: Key::of(config).namespace,
        name: name.to_owned(),
    }
}

/// The part of a spec as JSON, with the keys of all objects sorted.
fn canonical(part: &impl Serialize) -> Value {
    // Objects with string keys: serializing them cannot fail.
    let mut value = serde_json::to_value(part).unwrap_or_default();
    value.sort_all_objects();
    value
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_resolve::Keys;
    use serde_json::json;

    use super::*;

    #[allow(
        clippy::needless_pass_by_value,
        reason = "literals read better unborrowed"
    )]
    fn config(name: &str, spec: Value) -> DistributedConfig {
        serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": name, "namespace": "shop"}, "spec": spec
        }))
        .unwrap()
    }

    fn web() -> DistributedConfig {
        let layers = json!([
            {"name": "a", "inline": {"port": 8080, "host": "no"}},
            {"name": "base", "configRef": {"name": "base"}},
            {"name": "db", "at": "/db", "secretRef": {"name": "db", "key": "db.yaml"}},
            {"name": "extra", "configMapRef": {"name": "extra", "optional": true}}
        ]);
        let files = json!([{"path": "a.yaml"}, {"path": "ca.pem", "configMapKeyRef": {"name": "ca", "key": "ca.pem"}}]);
        config("web", json!({"layers": layers, "files": files}))
    }

    #[allow(
        clippy::needless_pass_by_value,
        reason = "literals read better unborrowed"
    )]
    fn base(inline: Value, files: Value) -> DistributedConfig {
        let layers = json!([{"name": "b", "inline": inline}]);
        config("base", json!({"layers": layers, "files": files}))
    }

    /// The kind, name and content of an object.
    type Source<'a> = (SourceKind, &'a str, &'a [(&'a str, &'a str)]);

    /// The snapshot with these keys, and the config `base`.
    fn snapshot(keys: &[Source<'_>]) -> SourceSnapshot {
        let mut snapshot = SourceSnapshot::default();
        for (kind, name, content) in keys {
            let source = source(&web(), *kind, name);
            let content = content
                .iter()
                .map(|(key, text)| ((*key).to_owned(), text.as_bytes().to_vec()));
            if *kind == SourceKind::Secret {
                let uid = "6b1f9a52-0b5c-4e0c-9a52-1f0b5c4e0c9a".to_owned();
                snapshot.secret_uids.insert(source.clone(), uid);
            }
            let keys = Some(Arc::new(Keys(content.collect())));
            snapshot.content.keys.insert(source, keys);
        }
        with_base(snapshot, base(json!({"x": 1}), json!([{"path": "b"}])))
    }

    fn with_base(mut snapshot: SourceSnapshot, base: DistributedConfig) -> SourceSnapshot {
        let reference = source(&web(), SourceKind::DistributedConfig, "base");
        let base = Some(Arc::new(base));
        snapshot.content.configs.insert(reference, base);
        snapshot
    }

    const CA: (SourceKind, &str, &[(&str, &str)]) =
        (SourceKind::ConfigMap, "ca", &[("ca.pem", "PEM")]);
    const DB: (SourceKind, &str, &[(&str, &str)]) =
        (SourceKind::Secret, "db", &[("db.yaml", "pin: 1234")]);

    #[test]
    fn equal_inputs_have_the_same_hash_in_all_versions() {
        // If this fails, an upgrade publishes every config again. Do not adapt the number.
        assert_eq!(
            inputs_hash(&web(), &snapshot(&[CA, DB])),
            "v1:3440eb7e5fb2a6d8b879150149f29d5fa6e8288883f0ebe9a5b201f1929c5820"
        );
    }

    #[test]
    fn only_what_determines_the_files_changes_the_hash() {
        let first = inputs_hash(&web(), &snapshot(&[CA, DB]));
        let more_keys: &[(&str, &str)] = &[("db.yaml", "pin: 1234"), ("unused", "x")];
        let unused_key = snapshot(&[CA, (SourceKind::Secret, "db", more_keys)]);
        let other_files = base(json!({"x": 1}), json!([{"path": "c"}]));
        let same = [
            ("a key that is not read", unused_key),
            (
                "the files of a referenced config",
                with_base(snapshot(&[CA, DB]), other_files),
            ),
        ];
        for (what, snapshot) in same {
            assert_eq!(inputs_hash(&web(), &snapshot), first, "{what}");
        }
        let other_layers = base(json!({"x": 2}), json!([{"path": "b"}]));
        let changed = [
            (
                "a Secret",
                snapshot(&[CA, (SourceKind::Secret, "db", &[("db.yaml", "pin: 1235")])]),
            ),
            (
                "a copied file",
                snapshot(&[(SourceKind::ConfigMap, "ca", &[("ca.pem", "MEP")]), DB]),
            ),
            (
                "an optional object that appeared",
                snapshot(&[CA, DB, (SourceKind::ConfigMap, "extra", &[])]),
            ),
            (
                "the layers of a referenced config",
                with_base(snapshot(&[CA, DB]), other_layers),
            ),
        ];
        for (what, snapshot) in changed {
            assert_ne!(inputs_hash(&web(), &snapshot), first, "{what}");
        }
        let mut config = web();
        config.spec.files[0].mode = Some(0o400);
        assert_ne!(inputs_hash(&config, &snapshot(&[CA, DB])), first);
    }

    #[test]
    fn a_secrets_value_cannot_be_guessed_from_the_hash() {
        let stored = inputs_hash(&web(), &snapshot(&[CA, DB]));
        let mut guessed = snapshot(&[CA, DB]);
        // Somebody who guesses the value does not know the uid.
        guessed.secret_uids.clear();
        assert_ne!(inputs_hash(&web(), &guessed), stored);
    }
}
