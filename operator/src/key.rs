//! The key that identifies a config.

use kube::{ResourceExt, api::ObjectMeta};

/// The namespace and name of a `DistributedConfig`, or of another namespaced object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The object's namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
}

impl Key {
    /// The key of a namespaced object.
    pub fn of(object: &impl ResourceExt) -> Self {
        object.meta().into()
    }

    /// The key of the config whose object this is, if its name ends with the suffix.
    pub(crate) fn without_suffix(mut self, suffix: &str) -> Option<Self> {
        self.name.truncate(self.name.strip_suffix(suffix)?.len());
        Some(self)
    }
}

impl From<&ObjectMeta> for Key {
    fn from(metadata: &ObjectMeta) -> Self {
        Self {
            namespace: metadata.namespace.clone().unwrap_or_default(),
            name: metadata.name.clone().unwrap_or_default(),
        }
    }
}

impl std::fmt::Display for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}
