//! Keeps a rollback in force when the content that has the rejected change gets another identity.

use std::collections::BTreeSet;

use quorate_crds::{ContentStanding, RejectedContent, RolledBack};

use super::{RejectedChanges, of_revision};

impl RejectedChanges<'_> {
    /// Moves the rollback of a revision to other content, which has the same rejected sources
    /// together with later changes. That content is then reported and retried as the first content
    /// would be.
    pub fn carry_over(&mut self, revision: i64, hash: &str) {
        let first = of_revision(self.state, revision).cloned();
        let last = self.state.rolled_back.take();
        let rollback = (last.clone().filter(|last| last.revision == revision))
            .or_else(|| Some(first.as_ref()?.rollback.clone()))
            .or(last);
        let moved = |rollback: RolledBack| RolledBack {
            inputs: rollback.inputs.filter(|_| rollback.hash == hash),
            hash: hash.to_owned(),
            ..rollback
        };
        self.state.rolled_back = rollback.map(moved);
        let Some(first) = first.filter(|first| first.rollback.hash != hash) else {
            return;
        };
        let is_earlier_copy =
            |other: &RejectedContent| other.rollback.revision == revision && *other != first;
        (self.state.health.rejected).retain(|other| !is_earlier_copy(other));
        let rollback = moved(first.rollback.clone());
        self.insert(RejectedContent { rollback, ..first });
    }

    /// The same for content that has newer values. The pods go on to those values, so
    /// their health no longer shows whether the rollback was right, and the blame becomes final.
    pub fn carry_over_values(&mut self, rollback: &RolledBack, hash: &str) {
        self.reject_again(rollback);
        self.carry_over(rollback.revision, hash);
        for rejected in self.contents_of(rollback.revision) {
            if rejected.standing == ContentStanding::Blamed && rollback.hash != hash {
                rejected.standing = ContentStanding::Final;
                rejected.alternative = None;
            }
        }
    }

    /// Moves the blame from an edit that has another digest now to these parts.
    pub fn carry_over_parts(&mut self, earlier: &str, present: &BTreeSet<String>) {
        for rejected in &mut self.state.health.rejected_parts {
            if rejected.parts.contains(earlier) {
                rejected.parts.clone_from(present);
            }
        }
    }

    /// Records the present inputs of the last rollback. The next version of the operator may render
    /// the same inputs to other files, and would take those files for a new change.
    pub fn carry_over_inputs(&mut self, inputs: Option<&String>) {
        if let Some(rollback) = &mut self.state.rolled_back {
            rollback.inputs = inputs.cloned();
        }
    }

    /// Adds the present digest of a pod spec to the verdicts that have its earlier one.
    pub fn carry_over_judge(&mut self, earlier: &str, present: &str) {
        for rejected in &mut self.state.health.rejected {
            if rejected.judges.remove(earlier) {
                rejected.judges.insert(present.to_owned());
            }
        }
    }

    /// Replaces the digest of a pod spec that an earlier version of the operator has computed.
    pub fn carry_over_code(&mut self, earlier: &str, present: &str) {
        for rejected in &mut self.state.health.rejected {
            if rejected.code.as_deref() == Some(earlier) {
                rejected.code = Some(present.to_owned());
            }
        }
    }
}
