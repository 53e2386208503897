//! The key that identifies a config.

use kube_core::{ObjectMeta, ResourceExt};

/// The namespace and name of a `DistributedConfig`, or of another namespaced object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The object's namespace.
    pub namespace: String,
    /// The object's name.
    pub name: String,
}

/// The end of the key under which the reports of pinned pods are held: the head's suffix, and a
/// character that no config's name has.
const OF_PINNED: &str = ".quorate/pinned";

impl Key {
    /// The key of a report with this `spec.config` and these `spec.features`. That of a pinned pod
    /// names the head, and stays apart from those of the pods that follow a config.
    #[must_use]
    pub fn of_report(namespace: String, mut name: String, features: &[String]) -> Self {
        if features.iter().any(|feature| feature == "pinned") {
            name += "/pinned";
        }
        Self { namespace, name }
    }

    /// The key of the reports of this config's pinned pods.
    #[must_use]
    pub fn of_pinned(mut self) -> Self {
        self.name += OF_PINNED;
        self
    }

    /// The reverse of [`Self::of_pinned`].
    #[must_use]
    pub fn pinned_config(&self) -> Option<Self> {
        let name = self.name.strip_suffix(OF_PINNED)?.to_owned();
        let namespace = self.namespace.clone();
        Some(Self { namespace, name })
    }

    /// The key that sorts before all others of a namespace.
    #[must_use]
    pub fn first_of(namespace: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: String::new(),
        }
    }

    /// The key of a namespaced object.
    pub fn of(object: &impl ResourceExt) -> Self {
        object.meta().into()
    }

    /// The key of the config whose object this is, if its name ends with the suffix.
    #[must_use]
    pub fn without_suffix(mut self, suffix: &str) -> Option<Self> {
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
