//! Ends the records that no longer keep anything from the pods.

use quorate_crds::RejectedParts;

use super::RejectedChanges;
use crate::decide::facts::Desired;

impl RejectedChanges<'_> {
    /// Ends the last rollback, because other content is on its way. Its content stays on record.
    pub fn forget_last(&mut self) {
        self.state.rolled_back = None;
    }

    /// Ends all rollbacks, because the sources have the published content again. If somebody
    /// repeats a rejected edit, it is tried like a new one.
    pub fn forget_reverted(&mut self) {
        self.forget_last();
        self.forget_sources();
        self.state.health.returned = None;
        (self.state.health.rejected).retain(|rejected| rejected.standing.has_returned());
    }

    /// Ends the last rollback, because this content begins a trial. An earlier rejection of the
    /// content is forgotten too, unless the content has returned by itself.
    pub fn forget_for_trial(&mut self, hash: &str) {
        if let Some(own) = self
            .state
            .rolled_back
            .take()
            .filter(|last| last.hash == hash)
        {
            self.forget_parts(|rejected| rejected.rollback.revision == own.revision);
        }
        let all = &mut self.state.health.rejected;
        all.retain(|rejected| rejected.rollback.hash != hash || rejected.standing.has_returned());
        // A return may concern only a part of some content, which then has no record. So the first
        // trial after a return always counts as its try.
        let has_returned = self.state.rejected(hash).is_some();
        let highest = self.state.highest;
        (self.state.health.returned).take_if(|last| !has_returned && highest > last.after + 1);
    }

    /// The same for content that is published at once. The last rollback stays in force if the
    /// content leaves out the rejected sources.
    pub fn forget_for_publication(&mut self, desired: &Desired) {
        let standing = self.state.rolled_back.take_if(|_| desired.keeps_rollback);
        self.forget_for_trial(&desired.hash);
        self.state.rolled_back = standing;
        if !desired.keeps_rollback {
            self.release_sources(|_| true);
        }
    }

    /// Drops the record of this content.
    pub fn forget_content(&mut self, hash: &str) {
        (self.state.health.rejected).retain(|rejected| rejected.rollback.hash != hash);
    }

    /// Ends the rejection of these parts.
    pub fn forget_parts(&mut self, mut is_meant: impl FnMut(&RejectedParts) -> bool) {
        (self.state.health.rejected_parts).retain(|rejected| !is_meant(rejected));
    }

    /// Ends the rejection of all sources.
    pub fn forget_sources(&mut self) {
        self.state.health.rejected_sources.clear();
    }
}
