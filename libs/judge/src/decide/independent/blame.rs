//! Blames each rollback on parts of its content, and keeps the records of the parts up to date.

use quorate_crds::{RejectedKind, Rejection, RolloutState};
use quorate_resolve::inputs::Parts;

use super::{Choice, Comparison};
use crate::decide::{
    facts::{Desired, Split},
    rejections::{Blame, Rejections},
};

impl Comparison<'_> {
    /// The rejection that lacks its parts, and whether those are the present ones. That is the last
    /// rollback, or one whose content the sources have again in other words.
    #[must_use]
    pub fn unblamed(&self, written: Option<&Desired>) -> Option<(&Rejection, bool)> {
        let state = &self.head.rollout_state;
        // Earlier versions of the operator have counted the Secrets as a part of the edit.
        let has_secrets = self.written.dependent != self.written.edit;
        let mut all = state.health.rejections.iter().filter(|of| of.stands());
        if let Some(old) = all.find(|of| has_secrets && of.parts.contains(&self.written.dependent))
        {
            return Some((old, true));
        }
        let last = state.rolled_back.as_ref()?;
        let rejection = state.rejection_of(last).filter(|of| of.stands())?;
        let is_written = written.is_some_and(|of| of.is_known_as(&last.hash, last.inputs.as_ref()));
        let lacks_parts = rejection.parts.is_empty() || (is_written && !self.split.has(rejection));
        lacks_parts.then_some((rejection, is_written))
    }

    /// The state with up-to-date records. `failed` has the [`Self::unblamed`] rejection with its
    /// parts, and `replaced` has the parts that a pin has just rolled back.
    #[must_use]
    pub fn remember(
        &self,
        written: Option<&Desired>,
        failed: Option<(&Rejection, &Parts)>,
        replaced: Option<&Parts>,
    ) -> RolloutState {
        let mut state = self.head.rollout_state.clone();
        self.record_writes(&mut state);
        let mut rejections = Rejections::of(&mut state);
        if let Some((rejection, content)) = failed {
            let blame = self.blame(rejection, content);
            rejections.blame(rejection.rollback.revision, blame, self.times);
        }
        if let Some(written) = written.filter(|_| !self.is_pinned) {
            let holders = |_: &_| Choice::from([self.written.edit.clone()]);
            rejections.follow_undone(&self.split, &written.bundle, holders);
        }
        let sources = Split {
            written: self.written.all(),
            ..Split::clone(&self.split)
        };
        rejections.tidy(&sources, self.times, self.now);
        let published = &self.split.published;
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

    /// Chooses the parts of some content that get the blame for its rollback.
    fn blame(&self, rejection: &Rejection, content: &Parts) -> Blame {
        let (published, all) = (&self.split.published, content.all());
        let new = &all - published;
        let (parts, kind) = if content.edit != self.published.edit {
            (self.edit_with_suspects(content), RejectedKind::Settings)
        } else if content.dependent == self.published.dependent {
            (new.clone(), RejectedKind::Independent)
        } else if rejection.is_aborted() {
            (new.clone(), RejectedKind::Secrets)
        } else {
            // A Secret that is not independent may only lack another change, so the verdict holds
            // just for this edit and these Secrets.
            let secrets = content.dependent_values().map(|(_, part)| part.clone());
            let verdict_of = secrets.chain([content.edit.clone()]).chain(new.clone());
            (verdict_of.collect(), RejectedKind::Secrets)
        };
        let beside = match kind {
            RejectedKind::Settings => {
                &(&new | &self.split.secrets) - &[content.edit.clone()].into()
            }
            _ => Choice::new(),
        };
        Blame {
            parts,
            kind,
            beside,
            content: all,
        }
    }

    /// The correction of an edit may be in a Secret that has come with it, or has failed before.
    fn edit_with_suspects(&self, content: &Parts) -> Choice {
        let is_suspect = |(name, part): &(&String, &String)| {
            let has_failed = self.rejection(&self.with(&[(*part).clone()].into()));
            !self.split.published.contains(*part)
                && (!self.published.values.contains_key(*name)
                    || self.came_with_edit(name, part)
                    || has_failed.is_some())
        };
        let suspects = content.dependent_values().filter(is_suspect);
        let mut parts = Choice::from([content.edit.clone()]);
        parts.extend(suspects.map(|(_, part)| part.clone()));
        parts
    }
}
