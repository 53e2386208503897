//! The merge rules of earlier releases, which a config keeps until its next edit.
//!
//! [`Sources::rules`] chooses them, and the provenance of each revision says which have made it.

use quorate_crds::DistributedConfig;
use serde::{Deserialize, Serialize};

use crate::{Bundle, Sources, inputs};

/// The merge rules, by the release that has brought them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Rules {
    /// No string is converted and no key is moved unasked, YAML keeps no spelling, and a file with
    /// a Secret's value has mode 0440.
    V0_5 = 1,
    /// An override is fitted to the path and the type of the value before it.
    V0_6 = 2,
    /// A converted string keeps its spelling, `true` and `false` need no earlier value, and text
    /// does not replace a list unnoticed.
    #[default]
    V0_7 = 3,
}

impl Rules {
    /// The rules for a new config, and for an edit.
    pub const CURRENT: Self = Self::V0_7;
    /// All others, newest first.
    pub const EARLIER: [Self; 2] = [Self::V0_6, Self::V0_5];
}

/// What the provenance says about the rules that have made some files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct MergeRules {
    /// The number of the rules. The first ones were not recorded.
    #[serde(rename = "mergeRules")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    number: Option<u8>,
    /// The digest of the spec and the ConfigMaps for which earlier rules were used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    old_edit: Option<String>,
    /// Whether the files have left no room for a provenance.
    #[serde(skip)]
    is_missing: bool,
}

impl MergeRules {
    /// Reads them from the provenance of a revision.
    #[must_use]
    pub fn of(bundle: &Bundle) -> Self {
        Self {
            is_missing: bundle.provenance.is_empty(),
            ..serde_json::from_slice(&bundle.provenance).unwrap_or_default()
        }
    }

    pub(crate) fn used_for(config: &DistributedConfig, sources: &Sources) -> Self {
        let is_old = sources.rules < Rules::CURRENT;
        Self {
            number: (sources.rules > Rules::V0_5).then_some(sources.rules as u8),
            old_edit: is_old.then(|| inputs::digest_without_secrets(config, sources)),
            is_missing: false,
        }
    }

    /// The earlier rules that may have made the files, newest first. There are none for the current
    /// rules, and several only if the provenance is missing.
    #[must_use]
    pub fn earlier(&self) -> Vec<Rules> {
        let number = self.number.unwrap_or(Rules::V0_5 as u8);
        let may_be_meant = |rules: &Rules| self.is_missing || *rules as u8 == number;
        Rules::EARLIER.into_iter().filter(may_be_meant).collect()
    }

    /// Whether they are those of an earlier release.
    #[must_use]
    pub fn are_old(&self) -> bool {
        !self.earlier().is_empty()
    }

    /// Whether the files were made from the spec and the ConfigMaps that a config has now. It is
    /// `None` if they do not say what they were made from.
    #[must_use]
    pub fn has_edit_of(&self, config: &DistributedConfig, sources: &Sources) -> Option<bool> {
        let recorded = self.old_edit.as_ref()?;
        Some(*recorded == inputs::digest_without_secrets(config, sources))
    }
}
