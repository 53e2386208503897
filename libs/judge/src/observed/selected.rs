//! The ConfigMaps that a config selects by their labels.

use std::collections::BTreeMap;

use quorate_resolve::{SourceRef, files_from::Labelled};

use super::SourceChange;

/// What a key costs beside its bytes.
const KEY_WEIGHT: usize = 320;

/// The number of keys, and the bytes of their values.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    /// The keys.
    pub keys: usize,
    /// The bytes.
    pub bytes: usize,
}

impl Size {
    /// The memory that the keys take.
    #[must_use]
    pub const fn weight(self) -> usize {
        self.bytes + self.keys * KEY_WEIGHT
    }
}

/// A selected ConfigMap.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its uid and resourceVersion in the list.
    pub version: (String, String),
    /// Its labels and keys.
    pub labelled: Labelled,
    /// Its size, which stays known when the keys are dropped; zero if they were never read.
    pub size: Size,
    /// Its last change.
    pub changed: Option<SourceChange>,
}

impl Member {
    /// The memory that its keys take now.
    #[must_use]
    pub fn weight(&self) -> usize {
        self.labelled
            .keys
            .as_ref()
            .map_or(0, |_| self.size.weight())
    }
}

/// The ConfigMaps that a config selects.
pub type Members = BTreeMap<SourceRef, Member>;
