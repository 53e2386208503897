//! Records a rollback, and what is learned about it afterwards.

use jiff::Timestamp;
use quorate_crds::{
    Doubt, RejectedContent, RejectedParts, RejectedSource, ReturnReason, RollbackCause, RolledBack,
};

use super::{Occasion, RejectedChanges, budgets::last_offer_at, may_return, of_revision};
use crate::decide::facts::Times;

impl RejectedChanges<'_> {
    /// Makes this rollback the last one, and remembers its content.
    pub fn reject(&mut self, rollback: RolledBack, record: RejectedContent) {
        self.insert(record);
        self.state.rolled_back = Some(rollback);
        self.state.health.returned = None;
    }

    /// Makes an earlier rollback count again, because its content is desired again.
    pub fn reject_again(&mut self, earlier: &RolledBack) {
        self.state.rolled_back = Some(earlier.clone());
    }

    /// Blames a rollback on these parts of a config's inputs.
    pub fn reject_parts(&mut self, rejected: RejectedParts) {
        let all = &mut self.state.health.rejected_parts;
        all.retain(|known| known.parts != rejected.parts);
        all.insert(0, rejected);
    }

    /// Blames the rollbacks of a protected workload on these sources, and on no others.
    pub fn reject_sources(&mut self, all: Vec<RejectedSource>) {
        self.state.health.rejected_sources = all;
    }

    /// Notes why the change of a revision may not have been the cause, if the reason that this
    /// doubt leads to could bring the change back.
    pub fn doubt(&mut self, revision: i64, doubt: Doubt, reason: ReturnReason) {
        let record = of_revision(self.state, revision);
        let occasion = Occasion::Evidence(Times::default());
        if record.is_some_and(|record| may_return(self.state, &record.rollback, reason, occasion)) {
            for rejected in self.contents_of(revision) {
                rejected.doubt = Some(doubt);
            }
        }
    }

    /// Plans the next offer after the rollback of content that differs only in independent values.
    /// The pauses double, and the last offer comes an hour after the first rollback.
    pub fn plan_offer(&mut self, rollback: &RolledBack, times: Times) {
        let occasion = Occasion::Evidence(times);
        let may_offer = may_return(self.state, rollback, ReturnReason::Offer, occasion);
        let is_aborted = self.state.rollback_cause(rollback) == RollbackCause::Aborted;
        let mut all = self.state.health.rejected.iter_mut();
        let Some(rejected) = all.find(|rejected| rejected.rollback.hash == rollback.hash) else {
            return;
        };
        if is_aborted {
            rejected.offered_since = None;
        }
        if may_offer {
            let first = *rejected.offered_since.get_or_insert(rollback.at);
            let next = rollback.at.as_second() + times.offer_pause(rejected.retries);
            rejected.retry_at = Timestamp::from_second(next.min(last_offer_at(first, times))).ok();
        }
    }

    /// Notes that a still older revision has been restored, after which no alternative is left.
    pub fn use_up_alternatives(&mut self) {
        for rejected in &mut self.state.health.rejected {
            rejected.alternative = None;
        }
    }
}
