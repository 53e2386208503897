//! The inputs of some content, which let a Secret or an independent source change beside older
//! values of the others.
//!
//! Inputs have *parts*: the *value* of each Secret and of each independent source, and the *edit*,
//! which is all the rest, including the spec.

mod stored;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, head::hex};
use serde::Serialize;
use sha2::{Digest, Sha256};

use crate::{
    SourceKind, SourceRef, Sources,
    files_from::{self, Labelled, Selection, selections},
    shared::SharedRef,
};

pub use stored::StoredInputs;

/// What a layer, a file or an item of `filesFrom` reads.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Read {
    /// One key of an object, or all.
    Keys(SourceRef, Option<String>),
    Shared(SharedRef),
    Selected(Selection),
}

/// One source of a config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Input {
    read: Read,
    /// Whether it has `independent: true`.
    pub is_independent: bool,
    /// The layer that reads it, if one does.
    pub layer: Option<String>,
}

impl Input {
    /// The sources of a config, except the configs whose layers it merges.
    #[must_use]
    pub fn all(config: &DistributedConfig) -> Vec<Self> {
        use SourceKind::{ConfigMap, Secret};
        let (spec, namespace) = (&config.spec, config.namespace().unwrap_or_default());
        let keys = |kind, name: &str, key: Option<&String>| {
            Read::Keys(SourceRef::new(kind, &namespace, name), key.cloned())
        };
        let of_layers = spec.layers.iter().filter_map(|layer| {
            let read = match (&layer.config_map_ref, &layer.secret_ref) {
                (Some(map), _) => keys(ConfigMap, &map.name, map.key.as_ref()),
                (_, Some(secret)) => keys(Secret, &secret.name, secret.key.as_ref()),
                (None, None) => Read::Shared(SharedRef::of(config, layer.config_ref.as_ref()?)?),
            };
            Some(Self {
                read,
                is_independent: layer.independent,
                layer: Some(layer.name.clone()),
            })
        });
        let of_files = spec.files.iter().filter_map(|file| {
            match (&file.config_map_key_ref, &file.secret_key_ref) {
                (Some(copied), _) => {
                    Some((keys(ConfigMap, &copied.name, Some(&copied.key)), false))
                }
                (_, Some(copied)) => Some((keys(Secret, &copied.name, Some(&copied.key)), false)),
                (None, None) => None,
            }
        });
        let named = files_from::items(config)
            .map(|(source, item, _)| (Read::Keys(source, None), item.independent));
        let selecting = spec
            .files_from
            .iter()
            .filter(|item| item.config_maps.is_some());
        let selected = (selections(config)
            .unwrap_or_default()
            .into_iter()
            .zip(selecting))
        .map(|(selection, item)| (Read::Selected(selection), item.independent));
        let copies = (of_files.chain(named).chain(selected)).map(|(read, is_independent)| Self {
            read,
            is_independent,
            layer: None,
        });
        of_layers.chain(copies).collect()
    }

    /// The object that it reads, unless labels select that.
    #[must_use]
    pub const fn object(&self) -> Option<&SourceRef> {
        match &self.read {
            Read::Keys(source, _) => Some(source),
            Read::Shared(reference) => Some(&reference.config),
            Read::Selected(_) => None,
        }
    }

    /// All objects that it reads now, including those that labels select.
    #[must_use]
    pub fn objects<'a>(&'a self, sources: &'a Sources) -> Vec<&'a SourceRef> {
        match &self.read {
            Read::Selected(selection) => members(selection, sources).map(|(of, _)| of).collect(),
            _ => self.object().into_iter().collect(),
        }
    }

    /// The key or the shared file that it reads, unless it reads all.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        match &self.read {
            Read::Keys(_, key) => key.as_deref(),
            Read::Shared(reference) => Some(&reference.file),
            Read::Selected(_) => None,
        }
    }

    /// Whether it reads a Secret.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        (self.object()).is_some_and(|object| object.kind == SourceKind::Secret)
    }

    /// Whether it is a part of the edit, and so has no value of its own among the [`Parts`].
    #[must_use]
    pub fn belongs_to_edit(&self) -> bool {
        !self.is_independent && !self.is_secret()
    }

    /// Names what it reads, for people and among the [`Parts`].
    #[must_use]
    pub fn name(&self) -> String {
        let kubectl =
            |source: &SourceRef| format!("{}/{}", source.kind, source.name).to_lowercase();
        match &self.read {
            Read::Keys(source, None) => kubectl(source),
            Read::Keys(source, Some(key)) => format!("{} ({key})", kubectl(source)),
            Read::Shared(SharedRef { config, file, .. }) => {
                format!("dcfg/{} -n {} ({file})", config.name, config.namespace)
            }
            Read::Selected(Selection {
                selector,
                namespaces,
                ..
            }) => {
                let places = namespaces
                    .as_ref()
                    .map_or("any namespace".into(), |all| all.join(", "));
                format!("the ConfigMaps with {selector} in {places}")
            }
        }
    }

    /// Gives `to` the value that this source has in `from`.
    pub fn copy(&self, from: &Sources, to: &mut Sources) {
        match &self.read {
            Read::Keys(source, None) => {
                to.keys
                    .insert(source.clone(), from.keys.get(source).cloned().flatten());
            }
            Read::Keys(source, Some(key)) => {
                let object = to.keys.entry(source.clone()).or_default();
                if let Some(bytes) = from.keys(source).and_then(|keys| keys.0.get(key)) {
                    Arc::make_mut(object.get_or_insert_default())
                        .0
                        .insert(key.clone(), bytes.clone());
                } else if let Some(keys) = object {
                    Arc::make_mut(keys).0.remove(key);
                }
            }
            Read::Shared(reference) => {
                to.shared.remove(reference);
                to.shared.extend(
                    from.shared
                        .get(reference)
                        .map(|file| (reference.clone(), file.clone())),
                );
            }
            Read::Selected(selection) => {
                to.labelled
                    .retain(|source, map| !selection.selects(source, &map.labels));
                let members = members(selection, from);
                to.labelled
                    .extend(members.map(|(source, map)| (source.clone(), map.clone())));
            }
        }
    }

    /// The digest of its name and its value, unless it has no value.
    fn digest(&self, sources: &Sources, salt: &str) -> Option<String> {
        let name = self.name();
        let mut texts = vec![name.as_bytes()];
        match &self.read {
            Read::Keys(source, Some(key)) => texts.push(sources.keys(source)?.0.get(key)?),
            Read::Keys(source, None) => texts.extend(sources.keys(source)?.0.iter().flat_map(pair)),
            Read::Shared(reference) => texts.push(
                sources
                    .shared
                    .get(reference)?
                    .as_ref()
                    .ok()?
                    .text
                    .as_bytes(),
            ),
            Read::Selected(selection) => {
                members(selection, sources).next()?;
                for (source, map) in members(selection, sources) {
                    texts.extend([source.namespace.as_bytes(), source.name.as_bytes()]);
                    texts.extend(map.keys.iter().flat_map(|keys| &keys.0).flat_map(pair));
                }
            }
        }
        Some(digest(salt, texts))
    }
}

fn members<'a>(
    selection: &Selection,
    sources: &'a Sources,
) -> impl Iterator<Item = (&'a SourceRef, &'a Labelled)> {
    (sources.labelled.iter()).filter(|(source, map)| selection.selects(source, &map.labels))
}

fn pair<'a>((key, bytes): (&'a String, &'a Vec<u8>)) -> [&'a [u8]; 2] {
    [key.as_bytes(), bytes]
}

fn digest<'a>(salt: &str, texts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let salted = Sha256::new().chain_update(salt);
    let all = (texts.into_iter()).fold(salted, |all, text| all.chain_update(Sha256::digest(text)));
    hex(&all.finalize()[..8])
}

fn canonical(value: &impl Serialize) -> String {
    // Objects with string keys always serialize.
    let mut value = serde_json::to_value(value).unwrap_or_default();
    value.sort_all_objects();
    value.to_string()
}

/// The digest of each object that has a share in the edit. The config itself stands for its spec.
#[must_use]
pub fn edit_by_object<'s>(
    config: &DistributedConfig,
    sources: &Sources,
    salt_of: impl Fn(&SourceRef) -> &'s str,
) -> BTreeMap<SourceRef, String> {
    let (namespace, name) = (config.namespace().unwrap_or_default(), config.name_any());
    let own = SourceRef::new(SourceKind::DistributedConfig, &namespace, &name);
    let mut texts = BTreeMap::from([(own, canonical(&stored::Rendering::of(&config.spec)))]);
    for input in Input::all(config).iter().filter(|of| of.belongs_to_edit()) {
        if let Read::Selected(selection) = &input.read {
            for (source, map) in members(selection, sources) {
                let keys = map.keys.iter().flat_map(|keys| &keys.0).flat_map(pair);
                *texts.entry(source.clone()).or_default() += &digest("", keys);
            }
        } else if let Some(object) = input.object() {
            let value = input.digest(sources, "").unwrap_or_default();
            *texts.entry(object.clone()).or_default() += &value;
        }
    }
    for (object, text) in &mut texts {
        *text = digest(salt_of(object), [text.as_bytes()]);
    }
    texts
}

/// The digest of all that makes a config's files except the values of Secrets. Unlike the edit
/// among the [`Parts`], it covers the configs whose layers are merged.
pub(crate) fn digest_without_secrets(root: &DistributedConfig, sources: &Sources) -> String {
    let is_public = |input: &Input| match &input.read {
        Read::Shared(reference) => {
            !matches!(sources.shared.get(reference), Some(Ok(file)) if file.is_secret)
        }
        _ => !input.is_secret(),
    };
    let mut texts = vec![canonical(&stored::Rendering::of(&root.spec))];
    for (index, config) in crate::merged_configs(root, sources).into_iter().enumerate() {
        texts.push(canonical(&config.spec.layers));
        let mut read = Input::all(config);
        read.retain(|input| is_public(input) && (index == 0 || input.layer.is_some()));
        texts.extend(read.iter().filter_map(|input| input.digest(sources, "")));
    }
    digest("", texts.iter().map(String::as_bytes))
}

/// The digests of the parts of some inputs. Heads store them, so every version must compute the
/// same ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Parts {
    /// The digest of the edit.
    pub edit: String,
    /// That of each value, by [`Input::name`]. A source without a value has none.
    pub values: BTreeMap<String, Option<String>>,
    /// The names of the values that are independent.
    pub independent: BTreeSet<String>,
    /// One digest of everything but the independent values, which is what a pin keeps back.
    pub dependent: String,
    /// The edit, as [`edit_by_object`] divides it.
    pub objects: BTreeMap<SourceRef, String>,
}

impl Parts {
    /// Computes them. Readers of a head do not know the salt, so they cannot guess a password.
    #[must_use]
    pub fn of(config: &DistributedConfig, sources: &Sources, salt: &str) -> Self {
        let (independent, others): (Vec<_>, Vec<_>) = Input::all(config)
            .into_iter()
            .partition(|input| input.is_independent);
        // Another layer or a file may read the same key, whose rotation is still no edit.
        let mut rest = sources.clone();
        for input in &independent {
            input.copy(&Sources::default(), &mut rest);
        }
        let (mut of_edit, mut of_all, mut values) = (Vec::new(), Vec::new(), BTreeMap::new());
        for input in &others {
            let value = input.digest(&rest, salt);
            of_all.push(value.clone());
            if input.is_secret() {
                values.insert(input.name(), value);
            } else {
                of_edit.push(value);
            }
        }
        for input in &independent {
            values.insert(input.name(), input.digest(sources, salt));
        }
        let with_spec = |digests: Vec<Option<String>>| {
            let text = canonical(&(stored::Rendering::of(&config.spec), digests));
            digest(salt, [text.as_bytes()])
        };
        Self {
            edit: with_spec(of_edit),
            values,
            independent: independent.iter().map(Input::name).collect(),
            dependent: with_spec(of_all),
            objects: edit_by_object(config, &rest, |_| salt),
        }
    }

    /// The names and digests of the values that are not independent. All are those of Secrets.
    pub fn dependent_values(&self) -> impl Iterator<Item = (&String, &String)> {
        let all = self.values.iter();
        all.filter(|(name, _)| !self.independent.contains(*name))
            .filter_map(|(name, part)| Some((name, part.as_ref()?)))
    }

    /// All digests.
    #[must_use]
    pub fn all(&self) -> BTreeSet<String> {
        self.values
            .values()
            .flatten()
            .chain([&self.edit])
            .cloned()
            .collect()
    }
}
