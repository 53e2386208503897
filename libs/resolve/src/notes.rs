//! What resolving finds out beside the files.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::{
    Problem, ProblemKind, SourceRef, document::profiles::Profiles, limits::MAX_WARNINGS,
    unknown::Gap,
};

/// Findings that do not keep files from being made. Layers are named as in the provenance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notes {
    /// What is valid, but probably not meant.
    pub warnings: Vec<Problem>,
    /// What the documents of a config say about profiles, while its layers are merged.
    #[serde(skip)]
    pub(crate) profiles: Profiles,
    /// The optional layers whose source is missing.
    pub absent: Vec<String>,
    /// The layers whose document has nothing but white space.
    pub blank: Vec<String>,
    /// The optional objects of `spec.filesFrom` that are missing.
    pub absent_objects: Vec<SourceRef>,
    /// Whether a selected ConfigMap is held back, so that the result depends on
    /// [`Sources::published`](crate::Sources::published).
    pub holds_back: bool,
    /// The layers with `waitForRollout` that another one overrides with the same defaults.
    pub bypassed: Vec<String>,
    /// The [unknown](crate::unknown) sources that the result lacks.
    pub unknown: BTreeSet<SourceRef>,
    /// The rendered files that lack the values of unknown layers, with the places of these layers.
    pub partial_files: BTreeMap<String, Vec<Gap>>,
    /// The places of the unknown layers in the merged value.
    #[serde(skip)]
    pub(crate) gaps: Vec<Gap>,
}

impl Notes {
    pub(crate) fn warn(&mut self, warning: Problem) {
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&warning) {
            self.warnings.push(warning);
        }
    }

    /// Adds the notes of the config that a layer refers to.
    pub(crate) fn include(&mut self, layer: &str, inner: &Self) {
        for warning in &inner.warnings {
            self.warn(warning.clone().layer(layer));
        }
        let below = |name| format!("{layer}/{name}");
        self.absent.extend(inner.absent.iter().map(below));
        self.blank.extend(inner.blank.iter().map(below));
    }
}

pub fn warning(reason: impl AsRef<str>) -> Problem {
    Problem::new(ProblemKind::Warning, reason)
}
