//! What a way of delivery tells the list of rejections about its sources.

use quorate_crds::{PartSet, RejectedKind, Rejection};

/// The sources of a config or a workload, divided into parts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Split {
    /// The parts of the published content.
    pub published: PartSet,
    /// The parts that the sources have now.
    pub written: PartSet,
    /// Those of them that are Secrets, and can reach the pods without the other parts.
    pub secrets: PartSet,
}

impl Split {
    /// Those of a rejection's parts that the pods lack.
    #[must_use]
    pub fn new_parts(&self, rejection: &Rejection) -> PartSet {
        &rejection.parts - &self.published
    }

    /// Whether the sources still have the change of a rejection, and the pods lack it.
    #[must_use]
    pub fn has(&self, rejection: &Rejection) -> bool {
        let new = self.new_parts(rejection);
        !new.is_empty() && new.is_subset(&self.written)
    }

    /// The kind of a change with these parts.
    #[must_use]
    pub fn kind_of(&self, parts: &PartSet) -> RejectedKind {
        if parts.is_disjoint(&self.secrets) {
            RejectedKind::Settings
        } else if parts.is_subset(&self.secrets) {
            RejectedKind::Secrets
        } else {
            RejectedKind::Mixed
        }
    }
}
