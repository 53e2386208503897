//! A merged value, and its provenance: the layers that gave each part of it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::tree::Tree;

/// The merged value of a config, not yet validated, and the names of its layers.
#[derive(Clone, Debug, PartialEq)]
pub struct Merged {
    /// The value, which is always an object.
    pub tree: Tree,
    /// The layers by the index that the tree uses, lowest precedence first.
    pub layers: Vec<String>,
    /// The hops of the longest chain of configRefs below.
    pub(crate) hops: usize,
    pub(crate) notes: crate::Notes,
    /// What each layer has by itself, by its index. Only
    /// [`merge_with_patches`](crate::merge_with_patches) keeps that.
    pub patches: Vec<Tree>,
}

impl Merged {
    /// The name of the layer that gave a part of the tree.
    #[must_use]
    pub fn winner(&self, part: &Tree) -> Option<&str> {
        let newest = part.layers().first()?;
        self.layers.get(usize::from(*newest)).map(String::as_str)
    }
}

/// The provenance of a merged value, as it is stored beside the files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// The layers, lowest precedence first. `platform/base` is the layer `base` of the config that
    /// the layer `platform` references.
    pub layers: Vec<String>,
    /// For the pointer of each leaf (a scalar, a list or an empty object): the index of the layer
    /// that gave it, followed by those it overrode, newest first.
    pub leaves: BTreeMap<String, Vec<u16>>,
    /// For the pointer of each value that a null deleted: the layer with the null, followed by
    /// those it overrode.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub deleted: BTreeMap<String, Vec<u16>>,
}

impl Provenance {
    /// Returns the provenance of a merged value.
    #[must_use]
    pub fn of(merged: &Merged) -> Self {
        let mut provenance = Self {
            layers: merged.layers.clone(),
            ..Self::default()
        };
        merged.tree.visit_leaves(&mut |pointer, leaf| {
            let list = match leaf {
                Tree::Deleted { .. } => &mut provenance.deleted,
                Tree::Leaf { .. } | Tree::Object { .. } => &mut provenance.leaves,
            };
            list.insert(pointer.to_owned(), leaf.layers().to_vec());
        });
        provenance
    }

    /// Encodes the provenance as compact JSON.
    #[must_use]
    pub fn to_json(&self) -> Vec<u8> {
        // Strings and integers always serialize.
        serde_json::to_vec(self).unwrap_or_default()
    }
}
