//! Applies a decision by one compare-and-swap of the head, and writes events and status.
//!
//! Calls the API server.

mod archive;
mod cas;
mod report;

use std::collections::BTreeSet;

use kube::{Client, ResourceExt};
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_judge::{
    Key,
    decide::{
        Action, ApplyOutcome, BlockReason, Desired, NextHead, NoOpReason, RestoreReason,
        facts::{RolloutInputs, encode_voters},
        good_revisions, prunable_revisions,
    },
    observed::{HeadSnapshot, ObservedCandidate, ObservedHead, Version},
};
use quorate_resolve::Problems;

use crate::{
    Operator,
    revisions::{self, inputs::InputHistory},
    store::Store,
};

pub use archive::archive_published;
pub use report::{emit_events, write_event, write_status};

/// Why an action failed.
#[derive(Debug, thiserror::Error)]
pub enum ApplyError {
    /// Another writer changed the head.
    #[error("the published Secret was changed by another writer")]
    Conflict,
    /// The candidate or a log entry could not be read.
    #[error(transparent)]
    Read(ApiError),
    /// The API server failed or rejected the write.
    #[error(transparent)]
    Api(#[from] ApiError),
}

/// Applies decisions for one config.
pub struct Applier<'a> {
    /// The client for the API server.
    pub client: &'a Client,
    /// The store, which learns the new head.
    pub store: &'a Store,
    /// The config.
    pub config: &'a DistributedConfig,
    /// The content that the layers produce, or why they produce none.
    pub desired: &'a Result<Desired, Problems>,
    /// The inputs that the decision was based on.
    pub inputs: &'a RolloutInputs,
    /// Whether the log entry of a new head is left to the next run.
    pub defers_log: bool,
}

impl Applier<'_> {
    /// Executes an action. `head_written` is called after the head was written, before its log
    /// entry is.
    ///
    /// # Errors
    /// [`ApplyError`]. Head and candidate are read again in the next run.
    pub async fn apply(
        &self,
        snapshot: HeadSnapshot,
        action: Action,
        head_written: impl FnOnce(),
    ) -> Result<(HeadSnapshot, ApplyOutcome), ApplyError> {
        let result = self.execute(snapshot, action, head_written).await;
        if result.is_err() {
            // The action may have been based on outdated data.
            self.store.invalidate_head(&Key::of(self.config));
        }
        result
    }

    /// Old log entries are kept: [`prune`] deletes them after their events were written.
    async fn execute(
        &self,
        snapshot: HeadSnapshot,
        action: Action,
        head_written: impl FnOnce(),
    ) -> Result<(HeadSnapshot, ApplyOutcome), ApplyError> {
        let repaired = match &snapshot.observed {
            ObservedHead::Damaged { reason, .. } => Some(reason.clone()),
            _ => None,
        };
        let published = |restored| ApplyOutcome::Published { restored, repaired };
        let (action, source, outcome) = match action {
            Action::NoOp(reason) => return Ok((snapshot, ApplyOutcome::NoOp(reason))),
            Action::Block(reason) => return Ok((snapshot, ApplyOutcome::Blocked(reason))),
            // The caller has to list again.
            Action::Relist => return Ok((snapshot, ApplyOutcome::Continue)),
            Action::CreateCandidate(desired) => {
                return self.create_candidate(snapshot, desired).await;
            }
            Action::DeleteCandidate(version) => {
                return self.delete_candidate(snapshot, &version).await;
            }
            Action::UpdateProvenance(_) => (action, None, ApplyOutcome::NoOp(NoOpReason::Current)),
            Action::UpdateRollout(_) => (action, None, ApplyOutcome::Continue),
            Action::Publish(_) => (action, None, published(None)),
            Action::PublishCandidate => {
                let candidate = self.read_candidate(&snapshot).await?;
                (action, Some(candidate), published(None))
            }
            Action::Restore { revision, reason } => {
                let restorable = self.restorable(&snapshot, revision, &reason).await?;
                match (restorable, self.desired) {
                    (Some((revision, source)), _) => {
                        let outcome = published(Some(reason.clone()));
                        let action = Action::Restore { revision, reason };
                        (action, Some(source), outcome)
                    }
                    // Pods cannot start without files.
                    (None, Ok(desired)) if reason == RestoreReason::HeadLost => {
                        (Action::Publish(desired.clone()), None, published(None))
                    }
                    (None, desired) => {
                        let reason = no_content_to_restore(&snapshot, revision, &reason, desired);
                        return Ok((snapshot, ApplyOutcome::Blocked(reason)));
                    }
                }
            }
        };
        let mut head = self.next_head(&snapshot, &action, source).await?;
        head.cause = snapshot.view.clone();
        let snapshot = if matches!(action, Action::UpdateRollout(_)) {
            self.update_rollout(snapshot, head).await?
        } else {
            self.write_head(snapshot, head, head_written).await?
        };
        Ok((snapshot, outcome))
    }

    /// The head that an action produces. Without a valid head, it continues the chain of the log.
    async fn next_head(
        &self,
        snapshot: &HeadSnapshot,
        action: &Action,
        source: Option<Head>,
    ) -> Result<Head, ApplyError> {
        let last_entry = match (&snapshot.observed, snapshot.log.last_key_value()) {
            (ObservedHead::Absent | ObservedHead::Damaged { .. }, Some((&revision, _))) => {
                revisions::log::read(self.client, self.config, revision)
                    .await
                    .map_err(ApplyError::Read)?
            }
            _ => None,
        };
        let before = match &snapshot.observed {
            ObservedHead::Owned(published) => Some(&published.head),
            _ => last_entry.as_ref(),
        };
        NextHead {
            spec: &self.config.spec,
            before,
            is_lost: snapshot.head().is_none(),
            log: &snapshot.log,
            highest: snapshot.highest,
            inputs: self.inputs,
        }
        .after(action, source)
        .ok_or(ApplyError::Conflict)
    }

    /// The content to restore and its revision: the pinned one, or else the newest suitable one
    /// that verifies.
    async fn restorable(
        &self,
        snapshot: &HeadSnapshot,
        newest: i64,
        reason: &RestoreReason,
    ) -> Result<Option<(i64, Head)>, ApplyError> {
        let revisions: Vec<i64> = match reason {
            RestoreReason::Pinned => vec![newest],
            RestoreReason::Rejected(_) => good_revisions(newest, &snapshot.log).collect(),
            RestoreReason::InvalidLayers(_) | RestoreReason::HeadLost => snapshot
                .log
                .range(..=newest)
                .rev()
                .map(|(revision, _)| *revision)
                .collect(),
        };
        for revision in revisions {
            if let Some(head) = revisions::log::read(self.client, self.config, revision)
                .await
                .map_err(ApplyError::Read)?
            {
                return Ok(Some((revision, head)));
            }
        }
        Ok(None)
    }

    /// Reads and verifies the candidate again, directly before it is published.
    async fn read_candidate(&self, snapshot: &HeadSnapshot) -> Result<Head, ApplyError> {
        let ObservedHead::Owned(published) = &snapshot.observed else {
            return Err(ApplyError::Conflict);
        };
        let Some(active) = &published.head.rollout_state.rollout else {
            return Err(ApplyError::Conflict);
        };
        let current = revisions::candidate::read(self.client, self.config)
            .await
            .map_err(ApplyError::Read)?;
        let same = current.uid().as_deref() == Some(active.proposal.uid.as_str());
        match Head::from_secret(&current) {
            Ok(head) if same && head.hash == active.proposal.hash => Ok(head),
            _ => Err(ApplyError::Conflict),
        }
    }

    async fn create_candidate(
        &self,
        mut snapshot: HeadSnapshot,
        desired: Desired,
    ) -> Result<(HeadSnapshot, ApplyOutcome), ApplyError> {
        let ObservedHead::Owned(published) = &snapshot.observed else {
            return Err(ApplyError::Conflict);
        };
        let highest = snapshot
            .highest
            .max(published.head.rollout_state.highest)
            .saturating_add(1);
        let (before, now) = (Some(&published.head), self.inputs.now);
        let mut head = Head::next(before, highest, desired.bundle, now);
        head.inputs = desired.inputs;
        head.changed_by = self.inputs.changed_by.clone();
        head.lamport = self.inputs.lamport(published.head.lamport);
        head.term = self.inputs.term_after(published.head.term);
        let key = Key::of(self.config);
        self.store.begin_write(&key);
        match revisions::candidate::create(
            self.client,
            self.config,
            &head,
            &encode_voters(&self.inputs.pods),
        )
        .await
        {
            Ok(slot) => snapshot.candidate = slot,
            Err(error) => {
                self.store.end_write(&key, None);
                return Err(if error.code() == Some(409) {
                    ApplyError::Conflict
                } else {
                    error.into()
                });
            }
        }
        self.store.end_write(&key, Some(snapshot.clone()));
        Ok((snapshot, ApplyOutcome::Continue))
    }

    async fn delete_candidate(
        &self,
        mut snapshot: HeadSnapshot,
        version: &Version,
    ) -> Result<(HeadSnapshot, ApplyOutcome), ApplyError> {
        let key = Key::of(self.config);
        self.store.begin_write(&key);
        if let Err(error) = revisions::candidate::delete(self.client, self.config, version).await {
            self.store.end_write(&key, None);
            return Err(error.into());
        }
        snapshot.candidate = ObservedCandidate::Absent;
        self.store.end_write(&key, Some(snapshot.clone()));
        Ok((snapshot, ApplyOutcome::Continue))
    }

    /// Writes the head, then its log entry.
    async fn write_head(
        &self,
        mut snapshot: HeadSnapshot,
        head: Head,
        head_written: impl FnOnce(),
    ) -> Result<HeadSnapshot, ApplyError> {
        let key = Key::of(self.config);
        self.store.begin_write(&key);
        let written = self.compare_and_swap(&snapshot.observed, &head).await;
        match written {
            Ok(published) => snapshot.observed = ObservedHead::Owned(published),
            Err(error) => {
                self.store.end_write(&key, None);
                return Err(error);
            }
        }
        head_written();
        snapshot.highest = snapshot.highest.max(head.revision);
        if !self.defers_log && snapshot.unarchived().is_some() {
            archive::append(self.client, self.config, &head, &mut snapshot).await;
        }
        self.store.end_write(&key, Some(snapshot.clone()));
        Ok(snapshot)
    }
}

/// Why no content can be restored.
fn no_content_to_restore(
    snapshot: &HeadSnapshot,
    revision: i64,
    reason: &RestoreReason,
    desired: &Result<Desired, Problems>,
) -> BlockReason {
    match (reason, desired) {
        (RestoreReason::InvalidLayers(problems), _) | (RestoreReason::HeadLost, Err(problems)) => {
            BlockReason::Invalid(problems.clone())
        }
        (RestoreReason::Rejected(verdict), _) => {
            BlockReason::NoGoodRevision(verdict.reason.clone())
        }
        (RestoreReason::Pinned | RestoreReason::HeadLost, _) => {
            let available = snapshot
                .log
                .keys()
                .copied()
                .filter(|r| *r != revision)
                .collect();
            BlockReason::PinnedRevisionMissing {
                revision,
                available,
            }
        }
    }
}

/// Deletes the log entries beyond `spec.revisionHistoryLimit`, and their stored inputs.
pub async fn prune(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    retained: &BTreeSet<i64>,
) {
    let (client, store, key) = (&operator.client, &operator.store, Key::of(config));
    for revision in prunable_revisions(&config.spec, &snapshot.observed, &snapshot.log) {
        let entry = snapshot.log.get(&revision);
        let Some(entry) = entry.filter(|_| !retained.contains(&revision)) else {
            continue;
        };
        if let Err(error) = revisions::log::delete(client, &key, revision, &entry.uid).await {
            // The next run tries again.
            tracing::warn!(config = %key, revision, %error, "an old history entry could not be deleted; retrying in the next run");
            return;
        }
        store.entry_deleted(&key, revision, &entry.uid);
    }
    if let Err(error) = Box::pin(
        InputHistory {
            client,
            store,
            config,
        }
        .prune(),
    )
    .await
    {
        tracing::warn!(config = %key, %error, "old inputs could not be deleted; retrying in the next run");
    }
}
