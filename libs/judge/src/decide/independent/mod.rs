//! Chooses which changes of a config with a Secret or an independent source go to the pods.
//!
//! The inputs have parts: the value of each such source, and the edit, which is all the rest. A
//! rollback is blamed on parts, so that a rejected part stays rejected when other parts change. For
//! an independent password:
//!
//! | The pods have | The sources have | Rejected | Next |
//! |---|---|---|---|
//! | edit 1, password 1 | edit 2, password 1 | | edit 2, password 1, which fails |
//! | edit 1, password 1 | edit 2, password 2 | edit 2 | edit 1, password 2, which fails too |
//! | edit 1, password 1 | edit 3, password 2 | edit 2; password 2 | edit 3, password 1 |
//!
//! If a rollback or a pin removes an edit and a value together, the edit gets the blame, and the
//! value gets a try of its own.
//!
//! A Secret that is not independent may need the edit, so it differs in these points:
//!
//! - It is *bound* to an edit that was written together with it, and shares the fate of that edit.
//! - Each edit takes it along, unless a person has rolled it back.
//! - It passes no pin.

mod blame;
mod wishes;
mod writes;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use jiff::Timestamp;
use quorate_crds::{
    AppliedPin, DistributedConfigSpec, PartSet, Rejection, ReleaseStage, RolledBack, head::Head,
};
use quorate_resolve::inputs::Parts;

use super::{
    facts::{Action, Desired, Extent, RestoreReason, RolloutInputs, Split, Times},
    rejections::Blocking,
    verdict::archive::archived_as,
};
use crate::observed::Log;

pub use wishes::{Situation, Wish};
pub use writes::Writes;

/// Some parts, by their digests.
pub type Choice = PartSet;

/// The published inputs beside the present ones.
pub struct Comparison<'a> {
    /// The published revision.
    pub head: &'a Head,
    /// The parts of the published revision.
    pub published: &'a Parts,
    /// The parts that the sources have now.
    pub written: &'a Parts,
    /// When they were written.
    pub writes: &'a Writes,
    /// Whether every Secret that is not independent is bound, whenever it was written.
    pub binds_secrets: bool,
    /// Whether a pin keeps the edit back.
    pub is_pinned: bool,
    /// The revision that a person has asked to retry.
    pub retry: Option<i64>,
    /// The parts for the list of rejections, which [`Self::divided`] fills in.
    pub split: Arc<Split>,
    /// The windows of time.
    pub times: Times,
    /// The current time.
    pub now: Timestamp,
}

impl Comparison<'_> {
    /// Fills in the parts for the list of rejections. What a pin keeps back is not among them.
    #[must_use]
    pub fn divided(self) -> Self {
        let loose = self.loose_values().map(|(_, part)| part.clone());
        let secrets: Choice = loose.filter(|part| !self.is_undone(part)).collect();
        let split = Split {
            published: self.published.all(),
            written: if self.is_pinned {
                self.with(&secrets)
            } else {
                self.written.all()
            },
            secrets,
        };
        Self {
            split: Arc::new(split),
            ..self
        }
    }

    fn blocking(&self) -> Blocking<'_> {
        Blocking {
            state: &self.head.rollout_state,
            split: &self.split,
            retry: self.retry,
        }
    }

    /// The rejection that keeps content with these parts from the pods.
    #[must_use]
    pub fn rejection(&self, parts: &Choice) -> Option<&Rejection> {
        self.blocking().of_parts(parts)
    }

    /// Whether a pin has rolled this value back.
    #[must_use]
    pub fn is_undone(&self, part: &String) -> bool {
        let pin = self.head.rollout_state.health.pin.as_ref();
        pin.is_some_and(|pin| pin.undone.contains(part))
    }

    /// Whether a person has rolled this value back by itself, and has written none of the values
    /// again that were rolled back with it.
    fn was_aborted(&self, part: &String) -> bool {
        self.blocking().standing().any(|known| {
            known.is_aborted()
                && known.parts.contains(part)
                && !known.parts.contains(&self.written.edit)
        })
    }

    /// Whether the sources have an edit that the pods lack.
    #[must_use]
    pub fn has_edit(&self) -> bool {
        self.written.edit != self.published.edit
    }

    /// Whether a Secret or an independent source has a new value that is not bound to that edit.
    #[must_use]
    pub fn has_own_values(&self) -> bool {
        !self.split.secrets.is_empty()
    }

    /// Whether a choice has that edit.
    #[must_use]
    pub fn brings_edit(&self, choice: &Choice) -> bool {
        self.has_edit() && choice.contains(&self.written.edit)
    }

    /// The names and digests of the values that the pods lack. A source counts only if the
    /// published content has a value of it too.
    pub fn new_values(&self) -> impl Iterator<Item = (&String, &String)> {
        self.written.values.iter().filter_map(|(name, new)| {
            (self.published.values.get(name)? != new).then_some((name, new.as_ref()?))
        })
    }

    /// Whether a source is independent, and was so for the published content too.
    #[must_use]
    pub fn is_independent(&self, name: &str) -> bool {
        self.written.independent.contains(name) && self.published.independent.contains(name)
    }

    /// Whether a value was written together with an edit. Either may be written again later, so the
    /// published Secret keeps the answer.
    fn came_with_edit(&self, name: &str, part: &String) -> bool {
        let is_new = self.new_values().any(|(_, new)| new == part);
        let is_bound_anyway = self.binds_secrets && !self.is_independent(name);
        let recorded = &self.head.rollout_state.health.written_with_edit;
        recorded.contains(part)
            || (self.has_edit() && is_new && (is_bound_anyway || self.writes.is_with_edit(name)))
    }

    /// Whether a value reaches the pods only together with the edit.
    #[must_use]
    pub fn is_bound(&self, name: &str, part: &String) -> bool {
        self.has_edit() && !self.is_independent(name) && self.came_with_edit(name, part)
    }

    /// The new values that need not wait for the edit, or for the end of a pin.
    fn loose_values(&self) -> impl Iterator<Item = (&String, &String)> {
        self.new_values().filter(|(name, part)| {
            self.is_independent(name) || (!self.is_pinned && !self.is_bound(name, part))
        })
    }

    fn time_left(&self, name: &str) -> Option<Duration> {
        let may_be_bound = self.has_edit() && !self.is_independent(name);
        may_be_bound.then(|| self.writes.time_left(name, self.now))?
    }

    /// When a value that has just been written will be known to have come by itself.
    #[must_use]
    pub fn recheck_after(&self) -> Option<Duration> {
        let all = self.loose_values();
        all.filter_map(|(name, _)| self.time_left(name)).min()
    }

    /// Whether a choice has the present state of this source in place of the published one.
    #[must_use]
    pub fn takes(&self, choice: &Choice, name: &str) -> bool {
        let present = self.written.values.get(name).and_then(Option::as_ref);
        let follows_edit = self.brings_edit(choice)
            && !self.is_independent(name)
            && present.is_none_or(|part| !self.was_aborted(part));
        follows_edit || present.is_some_and(|part| choice.contains(part))
    }

    /// The parts that the published content would have with these new ones.
    #[must_use]
    pub fn with(&self, choice: &Choice) -> Choice {
        let base = if self.brings_edit(choice) {
            self.written
        } else {
            self.published
        };
        let mut parts = Choice::from([base.edit.clone()]);
        for (name, own) in &base.values {
            let chosen = if self.takes(choice, name) {
                self.written
            } else {
                self.published
            };
            parts.extend(chosen.values.get(name).unwrap_or(own).clone());
        }
        parts
    }

    /// The changes that could reach the pods without the other changes, in the order in which they
    /// are checked. All values together come first, because a certificate needs its key. Then comes
    /// each value alone, and then the edit. Secrets that were written together stay together, as a
    /// login and its password must, unless they are independent.
    #[must_use]
    pub fn choices(&self) -> Vec<Choice> {
        let is_open =
            |choice: &Choice| !choice.is_empty() && self.rejection(&self.with(choice)).is_none();
        let is_free = |(name, part): &(&String, &String)| {
            !self.is_undone(part) && !self.was_aborted(part) && self.time_left(name).is_none()
        };
        let free: Vec<_> = self.loose_values().filter(is_free).collect();
        let group = |(name, _): &(&String, &String)| -> Choice {
            let belongs = |other: &String| {
                let are_dependent = !self.is_independent(name) && !self.is_independent(other);
                other == *name || (are_dependent && self.writes.are_together(name, other))
            };
            let members = free.iter().filter(|(other, _)| belongs(other));
            members.map(|(_, part)| (*part).clone()).collect()
        };
        let groups: BTreeSet<_> = free.iter().map(group).filter(is_open).collect();
        let values: Choice = groups.iter().flatten().cloned().collect();
        let may_edit = !self.is_pinned && self.has_edit();
        let edit = may_edit.then(|| Choice::from([self.written.edit.clone()]));
        let all = [values].into_iter().chain(groups).chain(edit);
        let mut all: Vec<_> = all.filter(is_open).collect();
        all.dedup();
        all
    }

    /// Whether a candidate with these parts has values that the sources no longer have, or that
    /// have turned out to be bound to an edit which the candidate lacks.
    #[must_use]
    pub fn is_stray(&self, proposed: &Parts) -> bool {
        let (own, known) = (proposed.all(), &self.published.all() | &self.written.all());
        let has_bound_value =
            (self.new_values()).any(|(name, part)| own.contains(part) && self.is_bound(name, part));
        proposed.edit == self.published.edit && (!own.is_subset(&known) || has_bound_value)
    }

    /// Notes in the content with these parts how it differs from the published content.
    #[must_use]
    pub fn describe(&self, parts: &Parts, content: Desired) -> Desired {
        let has_changed =
            |name: &&String| parts.values.get(*name) != self.published.values.get(*name);
        let mut changed = parts.values.keys().filter(has_changed);
        Desired {
            is_rotation: self.is_rotation(parts, &content.hash),
            changes_only_secrets: parts.edit == self.published.edit
                && changed.all(|name| name.starts_with("secret/")),
            ..self.with_parts(parts, content)
        }
    }

    /// Notes in the content with these parts how it stands to the rejections.
    #[must_use]
    pub fn with_parts(&self, parts: &Parts, content: Desired) -> Desired {
        Desired {
            split: Arc::clone(&self.split),
            parts: parts.all(),
            ..content
        }
    }

    /// Whether the content with these parts and this hash is meant for the pods of every pod spec.
    ///
    /// A Secret that is not independent may have been written for the new program of a deploy, and
    /// must then stay away from the old pods. So it is a rotation only if it passes an edit while a
    /// release has other content.
    fn is_rotation(&self, content: &Parts, hash: &str) -> bool {
        let releases = self.head.rollout_state.health.releases.values();
        let mut contents = releases.filter_map(|release| release.content.as_ref());
        let passes_a_release = self.has_edit()
            && content.edit == self.published.edit
            && contents.any(|other| {
                other.stage != ReleaseStage::Over
                    && other.hash != hash
                    && other.hash != self.head.hash
            });
        content.dependent == self.published.dependent || passes_a_release
    }
}

/// Updates the records of pins and victims in `head`, which an action has made of `before`.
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
                undone: health.pin.take().map_or_default(|earlier| earlier.undone),
            };
            health.pin = spec.has_independent_source().then(|| Box::new(pin));
        }
        // New values may be published before the pods have recovered from a rollback. The affected
        // pods stay on record, so that they are still replaced and their failures count.
        (Action::Publish(desired), Some(before)) if desired.extent != Extent::Whole => {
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

#[cfg(test)]
mod tests;
