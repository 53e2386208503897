//! Writes the list when a trial fails or begins, and when a change gets another try.

use quorate_crds::{FurtherTry, Outage, Rejection, ReturnReason, RolledBack};

use super::{Blocking, Rejections};
use crate::decide::facts::{Desired, Extent, RolloutInputs};

/// The most rejections that are known only by their hashes.
const MAX_WITHOUT_PARTS: usize = 8;

impl Rejections<'_> {
    /// Records a rollback. A further try that has parts stays in the list until the new rejection
    /// has its own, because it shows which sources have failed before.
    pub fn reject(&mut self, new: Rejection) {
        self.state.rolled_back = Some(new.rollback.clone());
        let all = &mut self.state.health.rejections;
        all.retain(|old| !old.parts.is_empty() || old.rollback.hash != new.rollback.hash);
        all.insert(0, new);
        let mut room = 0..MAX_WITHOUT_PARTS;
        all.retain(|one| !one.parts.is_empty() || room.next().is_some());
    }

    /// Gives a change another try. `tried` is a rejection of the list, or one with other parts that
    /// was made from it.
    pub fn try_again(
        &mut self,
        mut tried: Rejection,
        reason: ReturnReason,
        inputs: &RolloutInputs,
    ) {
        match reason {
            ReturnReason::Changed => (tried.tries, tried.excuses, tried.first_at) = (0, 0, None),
            ReturnReason::OldContentFails => tried.excuses = tried.excuses.saturating_add(1),
            _ => tried.tries = tried.tries.saturating_add(1),
        }
        tried.last_try = Some(FurtherTry {
            reason,
            at: inputs.now,
            after: self.state.highest.max(tried.rollback.revision),
            is_offer: reason == ReturnReason::PauseOver && inputs.pods.has_followers(),
        });
        tried.retry_at = None;
        if let Some(code) = inputs.code() {
            tried.pod_specs = [code.clone()].into();
        }
        // Content that has passed would otherwise go to all pods at once.
        let has_failed_late = reason == ReturnReason::OutageOver && tried.failed_after.is_some();
        if reason == ReturnReason::PauseOver || has_failed_late {
            (self.state.proven).retain(|proof| proof.hash != tried.rollback.hash);
        }
        self.state.rolled_back = None;
        let all = &mut self.state.health.rejections;
        all.retain(|old| {
            let has_same_parts = old.parts == tried.parts;
            let is_other = tried.parts.is_empty() && old.rollback.hash != tried.rollback.hash;
            !has_same_parts || (is_other && old.rollback.revision != tried.rollback.revision)
        });
        all.insert(0, tried);
    }

    /// Has `rolled_back` say that this rejection keeps the content with this hash from the pods.
    pub fn stand(&mut self, rejection: &Rejection, desired: &Desired) {
        let is_said = self.state.rolled_back.as_ref().is_some_and(|last| {
            last.revision == rejection.rollback.revision
                && desired.is_known_as(&last.hash, last.inputs.as_ref())
        });
        if !is_said {
            self.state.rolled_back = Some(RolledBack {
                hash: desired.hash.clone(),
                inputs: desired.inputs.clone(),
                ..rejection.rollback.clone()
            });
        }
    }

    /// The same while the desired content leaves the parts of this rejection out.
    pub fn stand_beside(&mut self, rejection: &Rejection) {
        let last = self.state.rolled_back.as_ref();
        if last.is_none_or(|last| last.revision != rejection.rollback.revision) {
            self.state.rolled_back = Some(rejection.rollback.clone());
        }
    }

    /// Gives the further tries that this content has its hash, by which their pods are known.
    pub fn name_tries(&mut self, desired: &Desired) {
        for tried in &mut self.state.health.rejections {
            let is_in_it = desired.split.has(tried) && tried.parts.is_subset(&desired.parts);
            if !tried.stands() && is_in_it && tried.rollback.hash != desired.hash {
                tried.rollback.hash.clone_from(&desired.hash);
                tried.rollback.inputs.clone_from(&desired.inputs);
            }
        }
    }

    /// Ends the rejections of content that begins a trial, as after `retry` or for a new pod spec.
    /// Content that leaves rejected sources out keeps their rollback in force.
    pub fn begin_trial(&mut self, desired: &Desired) {
        let blocking = Blocking {
            state: self.state,
            split: &desired.split,
            retry: None,
        };
        let ended: Vec<_> = blocking.of_content(desired).cloned().collect();
        let last = self.state.rolled_back.take_if(|_| !desired.keeps_rollback);
        let own = last.filter(|last| last.hash == desired.hash);
        self.state.health.rejections.retain(|rejection| {
            let rollback = &rejection.rollback;
            let is_own = own.iter().any(|own| own.revision == rollback.revision)
                || rollback.hash == desired.hash;
            let is_known_by_hash = rejection.stands() && rejection.parts.is_empty() && is_own;
            !is_known_by_hash && !ended.contains(rejection)
        });
        if desired.extent == Extent::Whole && !desired.keeps_rollback {
            self.forget_undone(|_| true);
        }
    }

    /// Ends the report of a rollback, because other content is on its way. The list stays.
    pub fn forget_last(&mut self) {
        self.state.rolled_back = None;
    }

    /// Ends all rejections, because the sources have the published content again. If somebody
    /// repeats a rejected edit, it is tried like a new one.
    pub fn forget_reverted(&mut self) {
        self.forget_last();
        self.forget(Rejection::stands);
    }

    /// Ends these rejections.
    pub fn forget(&mut self, mut is_meant: impl FnMut(&Rejection) -> bool) {
        (self.state.health.rejections).retain(|rejection| !is_meant(rejection));
    }

    /// The rejections that have the rollback of this revision.
    pub(super) fn of_revision(&mut self, revision: i64) -> impl Iterator<Item = &mut Rejection> {
        let all = self.state.health.rejections.iter_mut();
        all.filter(move |rejection| rejection.rollback.revision == revision && rejection.stands())
    }

    /// Notes a sign of an outage that has shown after the rollback of a revision.
    pub fn note_outage(&mut self, revision: i64, sign: Outage) {
        for rejection in self.of_revision(revision) {
            rejection.outage = Some(sign);
        }
    }

    /// Ends the pauses of the edits that were rolled back before this revision.
    pub fn end_pauses_before(&mut self, revision: i64) {
        for rejection in &mut self.state.health.rejections {
            if rejection.rollback.revision < revision && !rejection.kind.has_only_values() {
                rejection.retry_at = None;
            }
        }
    }

    /// Notes that a still older revision has been restored, after which no alternative is left.
    pub fn use_up_alternatives(&mut self) {
        for rejection in &mut self.state.health.rejections {
            rejection.alternative = None;
        }
    }

    /// Records the present inputs of the content that is blocked. The next version of the operator
    /// may render the same inputs to other files, and would take those files for a new change.
    pub fn note_inputs(&mut self, inputs: Option<&String>) {
        if let Some(rollback) = &mut self.state.rolled_back {
            rollback.inputs = inputs.cloned();
        }
    }

    /// Replaces the digest of a pod spec that an earlier version of the operator has computed.
    pub fn rename_pod_spec(&mut self, earlier: &str, present: &str) {
        for rejection in &mut self.state.health.rejections {
            if rejection.pod_specs.remove(earlier) {
                rejection.pod_specs.insert(present.to_owned());
            }
        }
    }
}
