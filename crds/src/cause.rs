//! The cause of a head: the versions of the objects that its last writer had read.
//! docs/adr/040-heads-know-their-cause.md explains how a writer uses it.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::head::hex;

/// The limit for the annotation, in bytes. Every pod receives it with each change.
const MAX_BYTES: usize = 16 * 1024;

/// The version of an object. The default stands for an object that does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectVersion {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    uid_hash: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    generation: Option<i64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    resource_version: Option<String>,
}

impl ObjectVersion {
    /// Returns a version with these fields of an object's metadata.
    #[must_use]
    pub fn new(uid: Option<&str>, generation: Option<i64>, resource_version: Option<&str>) -> Self {
        Self {
            // The uid of a Secret salts the hash of the inputs, so readers must not learn it.
            uid_hash: uid.map(|uid| hex(&Sha256::digest(uid)[..8])),
            generation,
            resource_version: resource_version.map(str::to_owned),
        }
    }

    /// The object's `metadata.resourceVersion`.
    #[must_use]
    pub fn resource_version(&self) -> Option<&str> {
        self.resource_version.as_deref()
    }

    fn is_at_least(&self, other: &Self) -> bool {
        let number = |of: &Self| of.resource_version.as_ref()?.parse::<u128>().ok();
        let numbers = number(self).zip(number(other));
        self.uid_hash == other.uid_hash
            && self.generation >= other.generation
            && (self.resource_version == other.resource_version
                || numbers.is_some_and(|(own, other)| own > other))
    }
}

/// The versions of a config, of the configs that it takes in, and of their sources, by kind,
/// namespace and name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cause(Arc<BTreeMap<String, ObjectVersion>>);

impl FromIterator<(String, ObjectVersion)> for Cause {
    fn from_iter<I: IntoIterator<Item = (String, ObjectVersion)>>(versions: I) -> Self {
        Self(Arc::new(versions.into_iter().collect()))
    }
}

impl Cause {
    /// Whether every object is provably as new as in `other`. Another uid, a version that cannot be
    /// compared, and an object that `other` does not name prove nothing.
    #[must_use]
    pub fn is_at_least(&self, other: &Self) -> bool {
        self.0.iter().all(|(name, own)| {
            other
                .0
                .get(name)
                .is_some_and(|other| own.is_at_least(other))
        })
    }

    /// Returns each object with its version as `status.observedSources` has it.
    pub fn versions(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().map(|(name, version)| {
            let generation = version.generation.map(|number| number.to_string());
            let version = version.resource_version.clone().or(generation);
            (name.clone(), version.unwrap_or_default())
        })
    }

    /// Returns the annotation. A cause that is too large is written as the empty one.
    pub(crate) fn to_text(&self) -> String {
        let text = serde_json::to_string(self).ok();
        text.filter(|text| text.len() <= MAX_BYTES)
            .unwrap_or_else(|| "{}".to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cause(uid: &str, generation: i64, resource_version: &str) -> Cause {
        let version = ObjectVersion::new(Some(uid), Some(generation), Some(resource_version));
        Cause::from_iter([("a".to_owned(), version)])
    }

    #[test]
    fn only_comparable_versions_prove_a_view_recent() {
        let head = cause("u", 2, "90");
        let absent = Cause::from_iter([("a".to_owned(), ObjectVersion::default())]);
        assert!(head.is_at_least(&head) && absent.is_at_least(&absent));
        assert!(cause("u", 3, "100").is_at_least(&head));
        assert!(!head.is_at_least(&absent) && !head.is_at_least(&Cause::default()));
        for view in [
            cause("u", 1, "90"),
            cause("u", 2, "89"),
            cause("v", 3, "100"),
            cause("u", 2, "9a"),
            absent,
        ] {
            assert!(!view.is_at_least(&head), "{view:?}");
        }
    }

    #[test]
    fn the_annotation_is_bounded_and_hides_uids() {
        assert!(!cause("the-salt", 1, "1").to_text().contains("the-salt"));
        let many = (0..12_000).map(|n| (n.to_string(), ObjectVersion::default()));
        assert_eq!(many.collect::<Cause>().to_text(), "{}");
    }
}
