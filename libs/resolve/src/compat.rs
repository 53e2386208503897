//! The merge rules of version 0.5.0, for the configs that it has published and that the current
//! rules refuse.
//!
//! Such a config must stay ready and get new passwords until its next edit. With
//! [`Sources::has_old_rules`], its layers give the files that they gave then: no string is
//! converted and no key is moved unasked, YAML keeps no spelling, and a file with a Secret's value
//! has mode 0440. The provenance of each revision says which rules have made it.

use quorate_crds::DistributedConfig;
use serde::{Deserialize, Serialize};

use crate::{Bundle, Sources, inputs};

/// The number of the current rules. Revisions that the old ones have made have none.
const CURRENT: u8 = 2;

/// The rules that have made some files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MergeRules {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    merge_rules: Option<u8>,
    /// The digest of the spec and the ConfigMaps for which this version has used the old rules.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    old_edit: Option<String>,
}

impl MergeRules {
    /// Reads them from the provenance of a revision.
    #[must_use]
    pub fn of(bundle: &Bundle) -> Self {
        serde_json::from_slice(&bundle.provenance).unwrap_or_default()
    }

    pub(crate) fn used_for(config: &DistributedConfig, sources: &Sources) -> Self {
        let is_old = sources.has_old_rules;
        Self {
            merge_rules: (!is_old).then_some(CURRENT),
            old_edit: is_old.then(|| inputs::digest_without_secrets(config, sources)),
        }
    }

    /// Whether they are the old ones.
    #[must_use]
    pub const fn are_old(&self) -> bool {
        self.merge_rules.is_none()
    }

    /// Whether the old rules have made both files from the same spec and ConfigMaps. It is `None`
    /// if these files do not say what they were made from.
    #[must_use]
    pub fn has_edit_of(&self, other: &Self) -> Option<bool> {
        (self.old_edit.as_ref()).map(|edit| other.old_edit.as_ref() == Some(edit))
    }
}
