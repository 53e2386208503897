//! The Secret that keeps the inputs of some content.

use std::{collections::BTreeMap, sync::Arc};

use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{
    Compression, DistributedConfig, DistributedConfigSpec, File, FilesFrom, Layer, Validation,
    head::{MAX_BYTES, owner},
    names, unknown_field,
};
use serde::{Deserialize, Serialize};

use super::{Input, Parts, digest, pair};
use crate::{
    Keys, SourceRef, Sources,
    files_from::{Labelled, Labels},
    shared::{SharedFile, SharedRef},
};

/// The data key of the [`Index`]. The others are numbers, and hold the bytes of the sources' keys.
const INDEX_KEY: &str = "inputs.json";

/// The annotation with a digest of all data.
const DIGEST: &str = "quorate.io/digest";

/// The annotation of inputs beside which a Secret may pass an edit without being independent.
const SECRETS_PASS: &str = "quorate.io/secrets-pass";

/// The fields of a spec that make and check its files.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Rendering {
    layers: Vec<Layer>,
    files: Vec<File>,
    files_from: Vec<FilesFrom>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    validation: Option<Validation>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    compression: Option<Compression>,
}

impl Rendering {
    pub fn of(spec: &DistributedConfigSpec) -> Self {
        Self {
            layers: spec.layers.clone(),
            files: spec.files.clone(),
            files_from: spec.files_from.clone(),
            validation: spec.validation.clone(),
            compression: spec.compression,
        }
    }
}

/// The data key of each key of an object.
type Places = BTreeMap<String, String>;

#[derive(Serialize, Deserialize)]
struct Index {
    salt: String,
    namespace: String,
    spec: Rendering,
    objects: Vec<(SourceRef, Places)>,
    selected: Vec<(SourceRef, Labels, Result<Places, String>)>,
    shared: Vec<(SharedRef, SharedFile)>,
}

/// All that some content was made from.
pub struct StoredInputs {
    /// The salt of the [`Parts`]. Each content inherits it, so digests hold in a restored cluster.
    pub salt: String,
    /// The keys and files that were read, and no others.
    pub sources: Sources,
    rendering: Rendering,
}

impl StoredInputs {
    /// Takes what a config reads of these sources.
    #[must_use]
    pub fn of(config: &DistributedConfig, all: &Sources, salt: &str) -> Self {
        let mut sources = Sources::default();
        for input in Input::all(config) {
            input.copy(all, &mut sources);
        }
        Self {
            salt: salt.to_owned(),
            sources,
            rendering: Rendering::of(&config.spec),
        }
    }

    /// The config with the layers, files and rules that it had then.
    #[must_use]
    pub fn config(&self, present: &DistributedConfig) -> DistributedConfig {
        let Rendering {
            layers,
            files,
            files_from,
            validation,
            compression,
        } = self.rendering.clone();
        let mut config = present.clone();
        config.spec = DistributedConfigSpec {
            layers,
            files,
            files_from,
            compression,
            validation,
            ..config.spec
        };
        config
    }

    /// Their parts.
    #[must_use]
    pub fn parts(&self, present: &DistributedConfig) -> Parts {
        Parts::of(&self.config(present), &self.sources, &self.salt)
    }

    /// The Secret for the content with this hash, which is to get this revision or has an earlier
    /// one. Returns `None` if the inputs do not fit.
    #[must_use]
    pub fn to_secret(
        &self,
        config: &DistributedConfig,
        hash: &str,
        revision: i64,
    ) -> Option<Secret> {
        let mut data = BTreeMap::new();
        let mut store = |keys: &Keys| -> Places {
            let place = |(key, bytes): (&String, &Vec<u8>)| {
                let place = data.len().to_string();
                data.insert(place.clone(), ByteString(bytes.clone()));
                (key.clone(), place)
            };
            keys.0.iter().map(place).collect()
        };
        let Sources {
            keys,
            labelled,
            shared,
            ..
        } = &self.sources;
        let index = Index {
            salt: self.salt.clone(),
            namespace: config.namespace().unwrap_or_default(),
            spec: self.rendering.clone(),
            objects: (keys.iter())
                .filter_map(|(source, keys)| Some((source.clone(), store(keys.as_ref()?))))
                .collect(),
            selected: (labelled.iter())
                .map(|(source, map)| {
                    let places = map.keys.clone().map(|keys| store(&keys));
                    (source.clone(), map.labels.clone(), places)
                })
                .collect(),
            shared: (shared.iter())
                .filter_map(|(reference, file)| {
                    Some((reference.clone(), file.as_deref().ok()?.clone()))
                })
                .collect(),
        };
        data.insert(
            INDEX_KEY.into(),
            ByteString(serde_json::to_vec(&index).ok()?),
        );
        let name = config.name_any();
        let metadata = ObjectMeta {
            name: Some(names::inputs_name(&name, hash)),
            namespace: config.namespace(),
            labels: Some(BTreeMap::from([
                ("app.kubernetes.io/managed-by".into(), "quorate".into()),
                (names::LABEL_CONFIG.into(), name),
                (names::LABEL_KIND.into(), names::KIND_INPUTS.into()),
            ])),
            annotations: Some(BTreeMap::from([
                (names::HASH.into(), hash.to_owned()),
                (names::REVISION.into(), revision.to_string()),
                (DIGEST.into(), digest_of(&data, hash)),
                (SECRETS_PASS.into(), "true".into()),
            ])),
            owner_references: owner(config).map(|owner| vec![owner]),
            ..ObjectMeta::default()
        };
        let size: usize = data.values().map(|bytes| bytes.0.len()).sum();
        (size <= MAX_BYTES).then(|| Secret {
            metadata,
            type_: Some(names::INPUTS_TYPE.into()),
            immutable: Some(true),
            data: Some(data),
            ..Secret::default()
        })
    }

    /// The digest of such a Secret's data, as its metadata has it.
    #[must_use]
    pub fn digest_in(secret: &impl ResourceExt) -> Option<&String> {
        secret.annotations().get(DIGEST)
    }

    /// Whether Secrets may pass an edit beside these inputs. A Secret that has waited under an
    /// earlier version of the operator must not be published by the upgrade, so the inputs of such
    /// a version do not allow that.
    #[must_use]
    pub fn lets_secrets_pass(secret: &Secret) -> bool {
        secret.annotations().contains_key(SECRETS_PASS)
    }

    /// Reads a Secret. Returns `None` if it is damaged, or has a field of a newer version, without
    /// which its files would be rendered differently.
    #[must_use]
    pub fn from_secret(secret: &Secret) -> Option<Self> {
        let (data, hash) = (
            secret.data.as_ref()?,
            secret.annotations().get(names::HASH)?,
        );
        let name = names::inputs_name(secret.labels().get(names::LABEL_CONFIG)?, hash);
        let text = &data.get(INDEX_KEY)?.0;
        let index: Index = serde_json::from_slice(text).ok()?;
        let is_whole = secret.name_any() == name
            && *Self::digest_in(secret)? == digest_of(data, hash)
            && unknown_field(serde_json::from_slice(text).ok()?, &index).is_none();
        let load = |places: Places| {
            let keys = places
                .into_iter()
                .map(|(key, place)| Some((key, data.get(&place)?.0.clone())));
            Some(Arc::new(Keys(keys.collect::<Option<_>>()?)))
        };
        // A backup may be restored into another namespace.
        let moved = |mut source: SourceRef| {
            if let Some(namespace) = secret
                .namespace()
                .filter(|_| source.namespace == index.namespace)
            {
                source.namespace = namespace;
            }
            source
        };
        let mut sources = Sources::default();
        for (source, places) in index.objects {
            sources.keys.insert(moved(source), Some(load(places)?));
        }
        for (source, labels, places) in index.selected {
            let keys = match places {
                Ok(places) => Ok(load(places)?),
                Err(reason) => Err(reason),
            };
            sources
                .labelled
                .insert(moved(source), Labelled { labels, keys });
        }
        for (mut reference, file) in index.shared {
            reference.config = moved(reference.config);
            sources.shared.insert(reference, Ok(Arc::new(file)));
        }
        is_whole.then_some(Self {
            salt: index.salt,
            sources,
            rendering: index.spec,
        })
    }
}

fn digest_of(data: &BTreeMap<String, ByteString>, hash: &str) -> String {
    digest(
        hash,
        data.iter().flat_map(|(key, bytes)| pair((key, &bytes.0))),
    )
}
