//! Blames each rollback on parts of its content, and keeps those records up to date.

use quorate_crds::{
    ContentStanding, Doubt, RejectedContent, RejectedParts, ReturnReason, RollbackCause,
    RolledBack, RolloutState,
};
use quorate_resolve::inputs::Parts;

use super::{Choice, Comparison};
use crate::decide::rejected_changes::{Comeback, Occasion, RejectedChanges};

/// The most rollbacks that the published Secret keeps for parts which the sources no longer have.
const MAX_OUTDATED: usize = 4;

/// The most characters of each reason.
const MAX_REASON: usize = 1000;

impl Comparison<'_> {
    /// The state with an up-to-date record of rejected parts. `rolled_back` has the parts of the
    /// last rollback, and `replaced` has the parts that a pin has just rolled back.
    #[must_use]
    pub fn remember(
        &self,
        rolled_back: Option<&Parts>,
        replaced: Option<&Parts>,
        retry: Option<i64>,
    ) -> RolloutState {
        let before = &self.head.rollout_state;
        let mut state = before.clone();
        self.follow_edit(&mut state);
        // The other steps read the records that are published.
        if state != *before {
            return state;
        }
        let (published, written) = (self.published.all(), self.written.all());
        self.record_writes(&mut state);
        if let Some((rollback, content)) = before.rolled_back.as_ref().zip(rolled_back) {
            self.record_rollback(&mut state, rollback, content);
        }
        self.release_edit(&mut state);
        let mut room = 0..if published == written {
            0
        } else {
            MAX_OUTDATED
        };
        let present = &published | &written;
        RejectedChanges::of(&mut state).forget_parts(|rejected| {
            let age = self.now.as_second() - rejected.rollback.at.as_second();
            // Parts that are missing for a moment must not lose the last rollback.
            let is_last = before.rolled_back.as_ref().map(|last| last.revision)
                == Some(rejected.rollback.revision);
            let has_expired = age >= self.times.memory() && !is_last;
            Some(rejected.rollback.revision) == retry
                || rejected.parts.is_subset(&published)
                || (!rejected.parts.is_subset(&present) && (has_expired || room.next().is_none()))
        });
        state.health.pin.take_if(|_| !self.is_pinned);
        if let Some(pin) = &mut state.health.pin {
            pin.replaced = None;
            let only_values = replaced.filter(|of| of.dependent == self.published.dependent);
            pin.undone
                .extend(only_values.into_iter().flat_map(Parts::all));
            pin.undone
                .retain(|part| self.may_be_written(part) && !published.contains(part));
        }
        state
    }

    /// A source that is missing for a moment looks like a new value, and the record of its value
    /// would be lost. So any part may still be written while a source is missing.
    fn may_be_written(&self, part: &String) -> bool {
        let mut values = self.written.values.values();
        values.any(|value| value.as_ref().is_none_or(|own| own == part))
    }

    /// Keeps an edit rejected whose digest has changed, although it has not been corrected.
    fn follow_edit(&self, state: &mut RolloutState) {
        let (health, written) = (&self.head.rollout_state.health, self.written);
        let mut changes = RejectedChanges::of(state);
        // Earlier versions of the operator have counted the Secrets as a part of the edit.
        let mut known = health.rejected_parts.iter();
        if written.dependent != written.edit
            && let Some(earlier) = known.find(|known| known.parts.contains(&written.dependent))
        {
            changes.carry_over_parts(&written.dependent, &self.blamed(written, &earlier.rollback));
            return;
        }
        // Another source has changed, while those of an undone edit have not.
        let Some(undone) = health.undone_edit.as_ref().filter(|_| self.has_edit()) else {
            return;
        };
        let is_recorded = health.rejected_parts.iter().any(|known| {
            known.rollback.revision == undone.rollback.revision
                && known.parts.contains(&written.edit)
        });
        if !is_recorded {
            changes.forget_parts(|known| known.rollback.revision == undone.rollback.revision);
            changes.reject_parts(RejectedParts {
                parts: [written.edit.clone()].into(),
                beside: Choice::new(),
                rollback: undone.rollback.clone(),
            });
        }
    }

    /// Records which values were written together with the edit.
    fn record_writes(&self, state: &mut RolloutState) {
        let (health, published) = (&mut *state.health, self.published.all());
        // A value that outlasts the revert of its edit is meant for the published edit.
        health.written_with_edit.retain(|part| {
            self.may_be_written(part) && (self.has_edit() || published.contains(part))
        });
        let new: Vec<_> = self.new_values().collect();
        let together = (new.iter()).filter(|(name, part)| self.came_with_edit(name, part));
        let together: Choice = together.map(|(_, part)| (*part).clone()).collect();
        let is_deployed = |(name, part): &(&String, &String)| {
            let mut secrets = new.iter().filter(|(other, _)| !self.is_independent(other));
            together.contains(*part)
                || secrets.any(|(secret, _)| self.writes.are_together(name, secret))
        };
        health.deploy_brings_values = !self.written.independent.is_empty()
            && !health.releases.is_empty()
            && !new.is_empty()
            && new.iter().all(is_deployed);
        health.written_with_edit.extend(together);
    }

    /// The parts of some content that get the blame for its rollback. The content is tried again
    /// when one of them changes.
    fn blamed(&self, content: &Parts, rollback: &RolledBack) -> Choice {
        let published = self.published.all();
        if content.edit != self.published.edit {
            // The correction may be in a Secret that has come with the edit, or has failed before.
            let is_suspect = |(name, part): &(&String, &String)| {
                let has_failed = self.rejection(&self.with(&[(*part).clone()].into()));
                !published.contains(*part)
                    && (!self.published.values.contains_key(*name)
                        || self.came_with_edit(name, part)
                        || has_failed.is_some())
            };
            let suspects = content.dependent_values().filter(is_suspect);
            let mut parts = Choice::from([content.edit.clone()]);
            parts.extend(suspects.map(|(_, part)| part.clone()));
            return parts;
        }
        let mut parts = &content.all() - &published;
        let cause = self.head.rollout_state.rollback_cause(rollback);
        // A Secret that is not independent may only lack another change, so the verdict holds just
        // for this edit and these Secrets.
        if content.dependent != self.published.dependent && cause != RollbackCause::Aborted {
            parts.insert(content.edit.clone());
            parts.extend(content.dependent_values().map(|(_, part)| part.clone()));
        }
        parts
    }

    /// Blames the last rollback on parts of its content, unless that is already recorded.
    fn record_rollback(&self, state: &mut RolloutState, rollback: &RolledBack, content: &Parts) {
        let parts = self.blamed(content, rollback);
        let is_refused_offer = |known: &RejectedParts| {
            known.parts == parts && known.rollback.revision < rollback.revision
        };
        if self
            .rejection(&content.all())
            .is_some_and(|known| !is_refused_offer(known))
        {
            return;
        }
        let new = &content.all() - &self.published.all();
        if content.edit == self.published.edit {
            let edit = (state.health.rejected_parts.first())
                .filter(|edit| !edit.beside.is_disjoint(&parts));
            if let Some(revision) = edit.map(|edit| edit.rollback.revision) {
                doubt_edit(state, revision);
            }
            if content.dependent == self.published.dependent {
                RejectedChanges::of(state).plan_offer(rollback, self.times);
            } else {
                self.try_with_edit(state, rollback, &new);
            }
        } else if self.has_failed_on_a_canary(rollback)
            && self.loose_values().any(|(_, part)| !parts.contains(part))
        {
            doubt_edit(state, rollback.revision);
        }
        let reason = rollback.reason.chars().take(MAX_REASON).collect();
        let rollback = RolledBack {
            reason,
            ..rollback.clone()
        };
        RejectedChanges::of(state).reject_parts(RejectedParts {
            beside: &new - &parts,
            parts,
            rollback,
        });
    }

    /// Brings a rejected edit back after these values have failed without it. A new host and its
    /// password each fail alone if they are written one after the other.
    fn try_with_edit(&self, state: &mut RolloutState, rollback: &RolledBack, values: &Choice) {
        let (before, written) = (&self.head.rollout_state, self.written.all());
        let has_other_cause = before.rollback_cause(rollback) == RollbackCause::Aborted
            || (before.rejected(&rollback.hash))
                .is_some_and(|content| content.standing == ContentStanding::Withdrawn);
        let edit = (self.rejection(&written)).filter(|known| self.brings_edit(&known.parts));
        let is_current = !values.is_empty() && values.is_subset(&written);
        if let Some(edit) = edit.filter(|_| is_current && !has_other_cause) {
            let was_tried = values.is_subset(&edit.beside);
            let occasion = Occasion::LonePassword { was_tried };
            let comeback = self.comeback(ReturnReason::PasswordNeedsIt, occasion);
            RejectedChanges::of(state).bring_back(&edit.rollback, comeback);
        }
    }

    /// Gives an edit another try if a new value may have caused its rollback. The try waits until
    /// that value no longer stands in the way.
    fn release_edit(&self, state: &mut RolloutState) {
        let is_open = |(_, part): (_, &String)| self.rejection(&[part.clone()].into()).is_none();
        let is_dragged = |content: &&RejectedContent| {
            content.doubt == Some(Doubt::DuringRotation) && !content.standing.has_returned()
        };
        let Some(edit) = state
            .health
            .rejected
            .iter()
            .find(is_dragged)
            .map(|content| content.rollback.clone())
        else {
            return;
        };
        // An edit that has failed with the old values would fail again with them, so it waits until
        // the new values are published. An edit that has failed with the new values only waits
        // until they are published or rejected.
        let mut known = state.health.rejected_parts.iter();
        let had_new_values =
            known.any(|known| known.rollback.revision == edit.revision && !known.beside.is_empty());
        let waits = self
            .loose_values()
            .any(|value| !had_new_values || is_open(value));
        if state.rollout.is_none() && !waits {
            let occasion = Occasion::Evidence(self.times);
            let comeback = self.comeback(ReturnReason::RotationOver, occasion);
            RejectedChanges::of(state).bring_back(&edit, comeback);
        }
    }

    const fn comeback<'o>(&self, reason: ReturnReason, occasion: Occasion<'o>) -> Comeback<'o> {
        Comeback {
            reason,
            occasion,
            code: None,
            at: self.now,
        }
    }

    /// Whether the rollback came from canary pods that stopped working. A password that is not
    /// valid yet, or not any more, has the same effect, and another try only risks a canary.
    fn has_failed_on_a_canary(&self, rollback: &RolledBack) -> bool {
        use RollbackCause::{Crashed, Gate, NeverWorked, SharedOutage, Unready};
        let cause = self.head.rollout_state.rollback_cause(rollback);
        rollback.revision > self.head.revision
            && matches!(cause, Crashed | Gate | NeverWorked | SharedOutage | Unready)
    }
}

/// Notes that a value may be to blame for the rollback of this edit.
fn doubt_edit(state: &mut RolloutState, revision: i64) {
    RejectedChanges::of(state).doubt(revision, Doubt::DuringRotation, ReturnReason::RotationOver);
}
