//! Gives a rejected change another try.

use jiff::Timestamp;
use quorate_crds::{ContentStanding, RejectedContent, ReturnReason, Returned, RolledBack};

use super::{
    Occasion, RejectedChanges, ReturnRule, is_secret, latest_withheld, may_return, of_revision,
    sources::withheld_secrets,
};
use crate::decide::facts::RolloutInputs;

/// One return of a rejected change.
#[derive(Clone, Copy, Debug)]
pub struct Comeback<'a> {
    /// What brings the change back.
    pub reason: ReturnReason,
    /// What its budget must know.
    pub occasion: Occasion<'a>,
    /// The digest of a protected workload's present pod spec.
    pub code: Option<&'a String>,
    /// The current time.
    pub at: Timestamp,
}

impl<'a> Comeback<'a> {
    /// A return now, for what pods and gates have shown since the rollback.
    #[must_use]
    pub fn after_evidence(reason: ReturnReason, inputs: &'a RolloutInputs) -> Self {
        Self::on(Occasion::Evidence(inputs.times), reason, inputs)
    }

    /// A return now, on this occasion.
    #[must_use]
    pub fn on(occasion: Occasion<'a>, reason: ReturnReason, inputs: &'a RolloutInputs) -> Self {
        Self {
            reason,
            occasion,
            code: inputs.code(),
            at: inputs.now,
        }
    }
}

impl RejectedChanges<'_> {
    /// Ends a rollback, so that its content is tried again. Changes nothing, and returns false, if
    /// the reason [may not](may_return) do that.
    pub fn bring_back(&mut self, rollback: &RolledBack, comeback: Comeback<'_>) -> bool {
        let allows = |reason| may_return(self.state, rollback, reason, comeback.occasion);
        let reason = comeback.reason;
        if !allows(reason) {
            return false;
        }
        if reason == ReturnReason::OldContentFails && allows(ReturnReason::SecretsFirst) {
            self.release_secrets_first();
            self.record_return(rollback, ReturnReason::SecretsFirst, comeback.at);
            return true;
        }
        self.record_return(rollback, reason, comeback.at);
        self.forget_last();
        // The values of an offer stay rejected, so that no other change brings them to all pods.
        if reason != ReturnReason::Offer {
            self.forget_parts(|rejected| rejected.rollback.revision == rollback.revision);
        }
        self.count(rollback, comeback);
        // Both concern all sources, which are released when no rollback is left.
        if !matches!(
            reason,
            ReturnReason::OldContentFails | ReturnReason::NewPodSpec
        ) {
            self.release_only(rollback.revision);
        }
        true
    }

    /// Ends the last rollback for the trial of sources that have just been released together, as
    /// the content with this hash. Each source keeps its own rollback, and together they are a new
    /// change.
    pub fn begin_joint_trial(&mut self, last: &RolledBack, hash: &str, now: Timestamp) {
        self.record_return(last, ReturnReason::JointTrial, now);
        self.forget_last();
        self.forget_content(hash);
    }

    fn record_return(&mut self, rollback: &RolledBack, reason: ReturnReason, at: Timestamp) {
        self.state.health.returned = Some(Returned {
            revision: rollback.revision,
            reason,
            at,
            after: self.state.highest,
        });
    }

    /// Marks the content as returned, and charges the try to its budget.
    fn count(&mut self, rollback: &RolledBack, comeback: Comeback<'_>) {
        let Some(record) = self.state.rejected(&rollback.hash) else {
            return;
        };
        for rejected in self.contents_of(record.rollback.revision) {
            count(rejected, comeback);
        }
    }

    /// Releases the sources of one rollback. The evidence for a retry says nothing about an earlier
    /// rollback, whose sources stay held.
    fn release_only(&mut self, revision: i64) {
        self.release_sources(|source| source.revision == revision);
        let earlier =
            latest_withheld(self.state).and_then(|latest| of_revision(self.state, latest));
        self.state.rolled_back = earlier.map(|rejected| rejected.rollback.clone());
    }

    /// When pods fail on the old content, a password may have been revoked. So the newest Secrets
    /// are tried once without the ConfigMaps that were rejected.
    ///
    /// A ConfigMap that was rejected after those Secrets has failed together with the revoked
    /// password, so the ConfigMap gets another try.
    fn release_secrets_first(&mut self) {
        let health = &mut self.state.health;
        let digests = withheld_secrets(&health.rejected_sources);
        let (mut secrets, mut maps): (Vec<_>, Vec<_>) = (health.rejected_sources.iter_mut())
            .filter(|rejected| !rejected.is_released)
            .partition(|rejected| is_secret(rejected));
        for secret in &mut secrets {
            secret.is_released = true;
        }
        for map in &mut maps {
            map.tried_without.clone_from(&digests);
        }
        let last_secret = secrets.iter().map(|secret| secret.revision).max();
        for rejected in &mut health.rejected {
            let came_later = Some(rejected.rollback.revision) > last_secret;
            if rejected.standing == ContentStanding::Blamed && came_later {
                rejected.standing = ContentStanding::Withdrawn;
            }
        }
    }
}

fn count(rejected: &mut RejectedContent, comeback: Comeback<'_>) {
    rejected.retry_at = None;
    rejected.code = comeback.code.cloned();
    rejected.standing = ContentStanding::Retried;
    if comeback.reason == ReturnReason::OldContentFails {
        rejected.standing = ContentStanding::Excused;
        rejected.excuses = rejected.excuses.saturating_add(1);
    } else if ReturnRule::of(comeback.reason).is_fresh_start {
        rejected.retries = 0;
        rejected.excuses = 0;
    } else {
        rejected.retries = rejected.retries.saturating_add(1);
    }
}
