//! Gives a rejected change another try.

use jiff::Timestamp;
use quorate_crds::{ContentStanding, RejectedContent, ReturnReason, Returned, RolledBack};

use super::{RejectedChanges, ReturnRule, is_secret, latest_withheld, may_return, of_revision};

/// One return of a rejected change.
#[derive(Clone, Copy, Debug)]
pub struct Comeback<'a> {
    /// What brings the change back.
    pub reason: ReturnReason,
    /// The digest of a protected workload's present pod spec.
    pub code: Option<&'a String>,
    /// The current time.
    pub at: Timestamp,
}

impl RejectedChanges<'_> {
    /// Ends a rollback, so that its content is tried again. Changes nothing, and returns false, if
    /// the reason [may not](may_return) do that.
    pub fn bring_back(&mut self, rollback: &RolledBack, comeback: Comeback<'_>) -> bool {
        let reason = comeback.reason;
        if !may_return(self.state, rollback, reason) {
            return false;
        }
        let are_secrets_first =
            reason == ReturnReason::OldContentFails && self.release_secrets_first();
        self.state.health.returned = Some(Returned {
            revision: rollback.revision,
            reason: if are_secrets_first {
                ReturnReason::SecretsFirst
            } else {
                reason
            },
            at: comeback.at,
            after: self.state.highest,
        });
        if are_secrets_first {
            return true;
        }
        self.forget_last();
        // The values of an offer stay rejected, so that no other change brings them to all pods.
        if reason != ReturnReason::Offer {
            self.forget_parts(|rejected| rejected.rollback.revision == rollback.revision);
        }
        match reason {
            // Each source keeps its own rollback, and together they are a new change.
            ReturnReason::JointTrial => {}
            // Both concern all sources, which are released when no rollback is left.
            ReturnReason::OldContentFails | ReturnReason::NewPodSpec => {
                self.count(rollback, comeback);
            }
            _ => {
                self.count(rollback, comeback);
                self.release_only(rollback.revision);
            }
        }
        true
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
    /// are tried once without the ConfigMaps that were rejected. Returns whether that try begins.
    ///
    /// A ConfigMap that was rejected after those Secrets has failed together with the revoked
    /// password, so the ConfigMap gets another try.
    fn release_secrets_first(&mut self) -> bool {
        let health = &mut self.state.health;
        let (mut secrets, mut maps): (Vec<_>, Vec<_>) = (health.rejected_sources.iter_mut())
            .filter(|rejected| !rejected.is_released)
            .partition(|rejected| is_secret(rejected));
        let digests: Vec<_> = secrets.iter().map(|secret| secret.digest.clone()).collect();
        let is_untried = !digests.is_empty() && maps.iter().any(|map| map.tried_without != digests);
        if !is_untried {
            return false;
        }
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
        true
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
