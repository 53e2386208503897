//! The snapshot of referenced objects, which the caller fills.

use std::{collections::BTreeMap, fmt, sync::Arc};

use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use quorate_crds::{DistributedConfig, head::Bundle};

use crate::{
    Problem,
    compat::Rules,
    files_from::Labelled,
    shared::{SharedFile, SharedRef},
    unknown::Unknown,
};

/// The kind of a referenced object.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub enum SourceKind {
    /// Another config.
    DistributedConfig,
    /// A ConfigMap.
    ConfigMap,
    /// A Secret.
    Secret,
}

impl fmt::Display for SourceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::DistributedConfig => "DistributedConfig",
            Self::ConfigMap => "ConfigMap",
            Self::Secret => "Secret",
        })
    }
}

/// A reference to an object.
#[derive(
    Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct SourceRef {
    /// The object's kind.
    pub kind: SourceKind,
    /// The object's namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
}

impl SourceRef {
    pub(crate) fn new(kind: SourceKind, namespace: &str, name: &str) -> Self {
        Self {
            kind,
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for SourceRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

/// All keys of a ConfigMap (`data` and `binaryData`) or Secret, with their bytes.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Keys(pub BTreeMap<String, Vec<u8>>);

impl fmt::Debug for Keys {
    // The values are left out, as they may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.0.keys()).finish()
    }
}

impl From<&ConfigMap> for Keys {
    fn from(map: &ConfigMap) -> Self {
        let text = map
            .data
            .iter()
            .flatten()
            .map(|(k, v)| (k.clone(), v.clone().into_bytes()));
        let binary = map
            .binary_data
            .iter()
            .flatten()
            .map(|(k, v)| (k.clone(), v.0.clone()));
        Self(text.chain(binary).collect())
    }
}

impl From<&Secret> for Keys {
    fn from(secret: &Secret) -> Self {
        Self(
            secret
                .data
                .iter()
                .flatten()
                .map(|(k, v)| (k.clone(), v.0.clone()))
                .collect(),
        )
    }
}

/// A snapshot of referenced objects. An object without an entry was not fetched yet, and `None`
/// means that it does not exist.
#[derive(Clone, Debug, Default)]
pub struct Sources {
    /// Configs.
    pub configs: BTreeMap<SourceRef, Option<Arc<DistributedConfig>>>,
    /// ConfigMaps and Secrets.
    pub keys: BTreeMap<SourceRef, Option<Arc<Keys>>>,
    /// ConfigMaps with their labels. All that the config's selectors match must be among them.
    pub labelled: BTreeMap<SourceRef, Labelled>,
    /// The files of other configs that layers read, or why they cannot be read.
    pub shared: BTreeMap<SharedRef, Result<Arc<SharedFile>, Problem>>,
    /// The published files, which a selected ConfigMap keeps while it is held back.
    pub published: Option<Arc<Bundle>>,
    /// Files that another cluster has made. They are only validated, and no others are rendered.
    pub agreed: Option<Arc<Bundle>>,
    /// The sources that resolving goes on without.
    pub unknown: Unknown,
    /// The rules by which the layers are merged.
    pub rules: Rules,
}

impl Sources {
    /// The mode of a file whose config names none.
    pub(crate) fn default_mode(&self, is_secret: bool) -> u32 {
        if is_secret && self.rules == Rules::V0_5 {
            0o440
        } else {
            crate::files::DEFAULT_MODE
        }
    }

    pub(crate) fn knows(&self, reference: &SourceRef) -> bool {
        self.configs.contains_key(reference) || self.keys.contains_key(reference)
    }

    pub(crate) fn config(&self, reference: &SourceRef) -> Option<&Arc<DistributedConfig>> {
        self.configs.get(reference)?.as_ref()
    }

    pub(crate) fn keys(&self, reference: &SourceRef) -> Option<&Keys> {
        self.keys.get(reference)?.as_deref()
    }
}
