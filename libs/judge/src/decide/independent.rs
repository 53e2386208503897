//! Chooses which changes of a config with an independent source go to the pods.
//!
//! The inputs have parts: each independent value, and the edit, which is all the rest. A rollback
//! is blamed on parts, so that a rejected part stays rejected when other parts change:
//!
//! | The pods have | The sources have | Rejected | Next |
//! |---|---|---|---|
//! | edit 1, password 1 | edit 2, password 1 | | edit 2, password 1, which fails |
//! | edit 1, password 1 | edit 2, password 2 | edit 2 | edit 1, password 2, which fails too |
//! | edit 1, password 1 | edit 3, password 2 | edit 2; password 2 | edit 3, password 1 |
//!
//! If a rollback or a pin removes an edit and a value together, the edit gets the blame, and the
//! value gets a try of its own. The edit gets another try if the value fails alone too, or if the
//! edit failed on a canary while the value was new. That try waits until the value is published or
//! rejected.

use std::collections::BTreeSet;

use jiff::Timestamp;
use quorate_crds::{
    AppliedPin, DistributedConfigSpec, Doubt, RejectedContent, RejectedParts, ReturnReason,
    RollbackCause, RolledBack, RolloutState, head::Head,
};
use quorate_resolve::inputs::Parts;

use super::{
    facts::{Action, Extent, RestoreReason, RolloutInputs, Times},
    rejected_changes::{Comeback, Occasion, RejectedChanges, of_revision},
    verdict::archive::archived_as,
};
use crate::observed::Log;

/// The most rollbacks that the published Secret keeps for parts which the sources no longer have.
const MAX_OUTDATED: usize = 4;

/// The most characters of each reason.
const MAX_REASON: usize = 1000;

/// Some parts, by their digests.
pub type Choice = BTreeSet<String>;

/// The published inputs beside the present ones.
pub struct Comparison<'a> {
    /// The published revision.
    pub head: &'a Head,
    /// The parts of the published revision.
    pub published: &'a Parts,
    /// The parts that the sources have now.
    pub written: &'a Parts,
    /// Whether a pin keeps the edit back.
    pub is_pinned: bool,
    /// The windows of time.
    pub times: Times,
    /// The current time.
    pub now: Timestamp,
}

impl Comparison<'_> {
    /// The parts of some content that get the blame if the content is rolled back: the edit if it
    /// differs from the published edit, and otherwise the new values.
    fn blamed(&self, content: &Parts) -> Choice {
        if content.edit == self.published.edit {
            &content.all() - &self.published.all()
        } else {
            [content.edit.clone()].into()
        }
    }

    /// The state with an up-to-date record of rejected parts. `rolled_back` has the parts of the
    /// last rollback, and `replaced` has the parts that a pin has just rolled back.
    #[must_use]
    pub fn remember(
        &self,
        rolled_back: Option<&Parts>,
        replaced: Option<&Parts>,
        retry: Option<i64>,
    ) -> RolloutState {
        let mut state = self.head.rollout_state.clone();
        let (published, written) = (self.published.all(), self.written.all());
        if let Some((rollback, content)) = self
            .head
            .rollout_state
            .rolled_back
            .as_ref()
            .zip(rolled_back)
        {
            self.record_rollback(&mut state, rollback, content);
        }
        self.release_edit(&mut state);
        let mut room = 0..if published == written {
            0
        } else {
            MAX_OUTDATED
        };
        RejectedChanges::of(&mut state).forget_parts(|rejected| {
            Some(rejected.rollback.revision) == retry
                || rejected.parts.is_subset(&published)
                || (!rejected.parts.is_subset(&written) && room.next().is_none())
        });
        state.health.pin.take_if(|_| !self.is_pinned);
        if let Some(pin) = &mut state.health.pin {
            pin.replaced = None;
            pin.undone.extend(
                replaced
                    .into_iter()
                    .flat_map(|content| self.blamed(content)),
            );
            // A source that is missing for a moment looks like a new value, and the value that the
            // pin has undone would then return. So undone parts are kept while a source is missing.
            let is_complete = self.written.values.values().all(Option::is_some);
            pin.undone.retain(|part| {
                (written.contains(part) || !is_complete) && !published.contains(part)
            });
        }
        state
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
            .new_values()
            .any(|value| !had_new_values || is_open(value));
        if state.rollout.is_none() && !waits {
            let comeback = Comeback {
                reason: ReturnReason::RotationOver,
                occasion: Occasion::Evidence(self.times),
                code: None,
                at: self.now,
            };
            RejectedChanges::of(state).bring_back(&edit, comeback);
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

    /// Blames the last rollback on parts of its content, unless that is already recorded.
    fn record_rollback(&self, state: &mut RolloutState, rollback: &RolledBack, content: &Parts) {
        let parts = self.blamed(content);
        let is_refused_offer = |known: &RejectedParts| {
            known.parts == parts && known.rollback.revision < rollback.revision
        };
        if self
            .rejection(&content.all())
            .is_some_and(|known| !is_refused_offer(known))
        {
            return;
        }
        if content.edit == self.published.edit {
            RejectedChanges::of(state).plan_offer(rollback, self.times);
            let edit = state
                .health
                .rejected_parts
                .first()
                .filter(|edit| !edit.beside.is_disjoint(&parts));
            if let Some(revision) = edit.map(|edit| edit.rollback.revision) {
                doubt_edit(state, revision);
            }
        } else if self.new_values().next().is_some() && self.has_failed_on_a_canary(rollback) {
            doubt_edit(state, rollback.revision);
        }
        let beside = &(&content.all() - &self.published.all()) - &parts;
        let reason = rollback.reason.chars().take(MAX_REASON).collect();
        let rollback = RolledBack {
            reason,
            ..rollback.clone()
        };
        RejectedChanges::of(state).reject_parts(RejectedParts {
            parts,
            beside,
            rollback,
        });
    }

    /// The rollback that keeps content with these parts from the pods.
    #[must_use]
    pub fn rejection(&self, parts: &Choice) -> Option<&RejectedParts> {
        let mut all = self.head.rollout_state.health.rejected_parts.iter();
        all.find(|rejected| rejected.parts.is_subset(parts))
    }

    /// Whether a pin has rolled this value back.
    #[must_use]
    pub fn is_undone(&self, part: &String) -> bool {
        let pin = self.head.rollout_state.health.pin.as_ref();
        pin.is_some_and(|pin| pin.undone.contains(part))
    }

    /// The names and digests of the independent values that the pods lack. A source counts only if
    /// it was independent for the published content too.
    pub fn new_values(&self) -> impl Iterator<Item = (&String, &String)> {
        self.written.values.iter().filter_map(|(name, new)| {
            (self.published.values.get(name)? != new).then_some((name, new.as_ref()?))
        })
    }

    /// The parts that the published content would have with these new ones.
    #[must_use]
    pub fn with(&self, choice: &Choice) -> Choice {
        let mut parts = self.published.clone();
        if choice.contains(&self.written.edit) {
            parts.edit.clone_from(&self.written.edit);
        }
        for (name, part) in self.new_values().filter(|(_, part)| choice.contains(*part)) {
            parts.values.insert(name.clone(), Some(part.clone()));
        }
        parts.all()
    }

    /// The changes that could reach the pods without the other changes, in the order in which they
    /// are checked. All values together come first, because a certificate needs its key. Then comes
    /// each value alone, and then the edit.
    #[must_use]
    pub fn choices(&self) -> Vec<Choice> {
        let is_open =
            |choice: &Choice| !choice.is_empty() && self.rejection(&self.with(choice)).is_none();
        let alone = |part: &String| Choice::from([part.clone()]);
        let values = self.new_values().map(|(_, part)| part.clone());
        let values: Choice = values
            .filter(|part| !self.is_undone(part) && is_open(&alone(part)))
            .collect();
        let has_edit = !self.is_pinned && self.written.edit != self.published.edit;
        let singles = values
            .iter()
            .chain(has_edit.then_some(&self.written.edit))
            .map(alone);
        let mut all: Vec<_> = [values.clone()]
            .into_iter()
            .chain(singles)
            .filter(is_open)
            .collect();
        all.dedup();
        all
    }

    /// The rollback that `retry` ends, and that may end by itself. This is the newest rollback
    /// whose parts the sources still have, unless an offer is due for an earlier rollback.
    #[must_use]
    pub fn standing(&self) -> Option<&RejectedParts> {
        let mut parts = self.written.all();
        parts.retain(|part| !self.is_pinned || *part != self.written.edit && !self.is_undone(part));
        let state = &self.head.rollout_state;
        let is_offered = |known: &&RejectedParts| {
            let content = of_revision(state, known.rollback.revision);
            let is_due = content.is_some_and(|content| {
                let is_time = content.retry_at.is_some_and(|at| at <= self.now);
                content.offered_since.is_some() && (is_time || content.standing.has_returned())
            });
            is_due && known.parts.is_subset(&parts)
        };
        let offered = state.health.rejected_parts.iter().find(is_offered);
        offered.or_else(|| self.rejection(&parts))
    }
}

/// The state in which a rollback applies to the content with this hash. That content has the same
/// rejected parts, together with newer parts.
#[must_use]
pub fn carry_over(head: &Head, rollback: &RolledBack, hash: &str) -> RolloutState {
    let mut state = head.rollout_state.clone();
    RejectedChanges::of(&mut state).carry_over_values(rollback, hash);
    state
}

/// Notes that a value may be to blame for the rollback of this edit.
fn doubt_edit(state: &mut RolloutState, revision: i64) {
    RejectedChanges::of(state).doubt(revision, Doubt::DuringRotation, ReturnReason::RotationOver);
}

/// Updates the records of pins and parts in `head`, which an action has made of `before`.
pub(super) fn record(
    spec: &DistributedConfigSpec,
    action: &Action,
    before: Option<&Head>,
    head: &mut Head,
    (log, inputs): (&Log, &RolloutInputs),
) {
    let health = &mut *head.rollout_state.health;
    health.pin.take_if(|_| spec.pin.is_none());
    match (action, before) {
        (
            Action::Restore {
                revision,
                reason: RestoreReason::Pinned,
            },
            _,
        ) => {
            let pin = AppliedPin {
                revision: *revision,
                restored_as: head.revision,
                // A leader that had not yet seen the pin may have published a new value. Nobody has
                // asked to undo that value, so a pin that is applied again does not record it.
                replaced: before
                    .filter(|_| !inputs.was_pinned)
                    .map(|before| before.hash.clone()),
                undone: health
                    .pin
                    .take()
                    .map(|earlier| earlier.undone)
                    .unwrap_or_default(),
            };
            health.pin = spec.has_independent_source().then(|| Box::new(pin));
        }
        (Action::Publish(desired), _) if desired.extent == Extent::Whole => {
            RejectedChanges::of(&mut head.rollout_state).forget_parts(|_| true);
        }
        // New values may be published before the pods have recovered from a rollback. The affected
        // pods stay on record, so that they are still replaced and their failures count.
        (Action::Publish(_), Some(before)) => {
            let earlier = &before.rollout_state;
            health.victims.clone_from(&earlier.health.victims);
            let is_recent = |rollback: &&RolledBack| {
                head.decided_at.as_second() - rollback.at.as_second() < Times::LOOKBACK
            };
            let rollback = earlier.rolled_back.as_ref().filter(is_recent);
            let failed = rollback.and_then(|rollback| log.get(&rollback.revision));
            health.unproven_since = health.unproven_since.or(failed.map(|entry| entry.time));
        }
        _ => {}
    }
    // If a value fails while the config is pinned, the rollback must restore the pinned content,
    // and not the content that the pin has undone.
    if let Some(before) =
        before.filter(|before| before.applied_pin(spec).is_some() && before.is_pinned(spec))
        && matches!(action, Action::Publish(_) | Action::PublishCandidate)
    {
        head.last_good = archived_as(before, log);
    }
}
