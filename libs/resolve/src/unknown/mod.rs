//! Resolves a config although some of its sources are unknown to the caller.
//!
//! An unknown layer leaves a [`Gap`]: it may supply or override any key below its `at`. Everything
//! else is merged, checked and rendered as usual. A violation that a gap could cure is a warning.
//! The operator knows all sources, so its results have no gaps.

pub(crate) mod files;
pub(crate) mod rules;
pub(crate) mod schema;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::{Merged, Problem, ProblemKind, SourceRef, Tree};

/// The sources whose content the caller does not know.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unknown {
    /// The objects that were not read. The name [`ALL_NAMES`](crate::files_from::ALL_NAMES) stands
    /// for the ConfigMaps that a selector matches in a namespace.
    pub unread: BTreeSet<SourceRef>,
    /// Whether a missing object or key may exist elsewhere, as one that is not in Git does.
    pub allows_missing: bool,
}

/// The place of an unknown layer in a merged value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Gap {
    /// The unknown object.
    pub source: SourceRef,
    /// The tokens of the pointer below which it has its values.
    pub at: Vec<String>,
    /// The index of the first layer that overrides it.
    pub(crate) next_layer: u16,
    /// Whether it is optional and was not found. The config must be valid without such a source,
    /// so it excuses only a missing key, and no bad value.
    pub(crate) is_absent: bool,
    /// Whether it puts a secret value at its place. A shared file with one is secret as a whole.
    pub(crate) is_secret: bool,
}

impl Gap {
    /// Whether it has values at, above or below a path.
    #[must_use]
    pub fn overlaps(&self, path: &[String]) -> bool {
        path.starts_with(&self.at) || self.at.starts_with(path)
    }

    /// Whether it may change or add anything at or below a path.
    #[must_use]
    pub fn may_change(&self, tree: &Tree, path: &[String]) -> bool {
        match tree.nearest(path) {
            leaf @ Tree::Leaf { .. } => self.overlaps(path) && self.overrides(leaf),
            _ => self.overlaps(path),
        }
    }

    /// Whether it may delete the part at a path, or give it another type.
    fn may_replace(&self, tree: &Tree, path: &[String]) -> bool {
        match tree.nearest(path) {
            Tree::Leaf { .. } => self.may_change(tree, path),
            object => path.starts_with(&self.at) && self.overrides(object),
        }
    }

    fn overrides(&self, part: &Tree) -> bool {
        let winner = part.layers().first();
        !self.is_absent && winner.is_none_or(|winner| *winner < self.next_layer)
    }

    /// The gap of a referenced config, as the layer with this index and this `at` brings it in.
    pub(crate) fn nested_at(&self, at: &[String], index: u16) -> Self {
        Self {
            at: [at, &self.at].concat(),
            next_layer: self.next_layer.saturating_add(index),
            ..self.clone()
        }
    }

    /// The gap within a file that has the values below `from`. A file is one layer, so the gap
    /// overrides all of it unless it was the first layer.
    pub(crate) fn within_file(&self, from: &[String]) -> Option<Self> {
        self.overlaps(from).then(|| Self {
            at: self.at.get(from.len()..).unwrap_or_default().to_vec(),
            next_layer: self.next_layer.min(1),
            // A Secret above `from` usually has nothing within the file.
            is_secret: self.is_secret && self.at.starts_with(from),
            ..self.clone()
        })
    }
}

/// Turns a violation into a warning, if an unknown layer could cure it.
pub(crate) fn excused(mut problem: Problem, cure: Option<&Gap>) -> Problem {
    if let Some(gap) = cure {
        problem.kind = ProblemKind::Warning;
        problem.reason += &format!("; {} is unknown, and may correct this", gap.source);
    }
    problem
}

impl Merged {
    /// The places of the unknown layers.
    #[must_use]
    pub fn gaps(&self) -> &[Gap] {
        &self.notes.gaps
    }

    /// An unknown layer that may change or add anything at or below a path.
    #[must_use]
    pub fn gap_at(&self, path: &[String]) -> Option<&Gap> {
        let mut gaps = self.gaps().iter();
        gaps.find(|gap| gap.may_change(&self.tree, path))
    }
}
