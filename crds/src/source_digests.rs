//! What a head records of the sources that other configs and workloads may read too.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The digest of what a config reads of each object of its edit, by kind, namespace and name.
pub type Digests = BTreeMap<String, String>;

/// The objects behind the published files of a config with the default steps.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct SourceDigests {
    /// Their digests. One is missing if its last edit was rolled back.
    pub digests: Digests,
    /// Those that the last published edit has changed.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub edited: BTreeSet<String>,
    /// The revision before that edit.
    pub before: i64,
    /// Whether canary pods have read that edit, and passed their steps.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub was_tried: bool,
    /// The sources with which a person has let this config go on, whatever other readers show.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alone_with: Option<Digests>,
}

impl SourceDigests {
    /// The objects whose present digests are others.
    #[must_use]
    pub fn changed(&self, present: &Digests) -> BTreeSet<String> {
        let differs = |name: &&String| self.digests.get(*name) != present.get(*name);
        let all = present.keys().chain(self.digests.keys());
        all.filter(differs).cloned().collect()
    }
}
