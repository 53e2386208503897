//! Says which rejection keeps some content from the pods.
//!
//! Admission asks too, in every replica. So the answer for parts depends on nothing but the list,
//! the sources and the annotation of `retry`.

use jiff::Timestamp;
use quorate_crds::{PartSet, Rejection, RolloutState};

use super::undone;
use crate::decide::facts::{Desired, RolloutInputs, Split, Times};

/// The rejections that stand, and are recent enough to be recognized by their hashes.
pub fn recent(
    state: &RolloutState,
    times: Times,
    now: Timestamp,
) -> impl Iterator<Item = &Rejection> {
    state.health.rejections.iter().filter(move |rejection| {
        let age = now.as_second() - rejection.rollback.at.as_second();
        // Another rejection of the same content may be on trial.
        let first = state.rejected(&rejection.rollback.hash);
        age < times.memory() && first.is_some_and(Rejection::stands)
    })
}

/// The list of rejections beside the present sources.
#[derive(Clone, Copy)]
pub struct Blocking<'a> {
    /// The state with the list.
    pub state: &'a RolloutState,
    /// The sources.
    pub split: &'a Split,
    /// The revision that a person has asked to retry.
    pub retry: Option<i64>,
}

impl Desired {
    /// The list of rejections beside the sources of this content.
    #[must_use]
    pub fn blocking<'a>(&'a self, state: &'a RolloutState, inputs: &RolloutInputs) -> Blocking<'a> {
        Blocking {
            state,
            split: &self.split,
            retry: inputs.control.retry,
        }
    }
}

impl<'a> Blocking<'a> {
    fn all(self) -> impl Iterator<Item = &'a Rejection> {
        self.state.health.rejections.iter()
    }

    /// Whether a person has asked for another try. That ends the earlier rejections too.
    fn is_retried(self, rejection: &Rejection) -> bool {
        let is_named = |other: &Rejection| Some(other.rollback.revision) == self.retry;
        Some(rejection.rollback.revision) <= self.retry && self.all().any(is_named)
    }

    /// Whether a further try has all new parts of a rejection, and is among these parts.
    fn is_part_of_a_try(self, rejection: &Rejection, parts: &PartSet) -> bool {
        let new = self.split.new_parts(rejection);
        self.all().any(|other| {
            let is_open_to_all = other.trial().is_some_and(|trial| !trial.is_offer);
            is_open_to_all && new.is_subset(&other.parts) && other.parts.is_subset(parts)
        })
    }

    /// The rejection that keeps content with these parts from the pods. What is offered to one pod
    /// stays rejected, so that no other change brings it to all.
    #[must_use]
    pub fn of_parts(self, parts: &PartSet) -> Option<&'a Rejection> {
        self.all().find(|rejection| self.blocks(rejection, parts))
    }

    fn blocks(self, rejection: &Rejection, parts: &PartSet) -> bool {
        rejection.trial().is_none_or(|trial| trial.is_offer)
            && rejection.parts.is_subset(parts)
            && !rejection.parts.is_subset(&self.split.published)
            && !self.is_retried(rejection)
            && !self.is_part_of_a_try(rejection, parts)
    }

    /// The rejections that stand, and whose changes the sources still have.
    pub fn standing(self) -> impl Iterator<Item = &'a Rejection> {
        let present = &self.split.published | &self.split.written;
        self.all().filter(move |rejection| {
            rejection.stands() && self.split.has(rejection) && self.blocks(rejection, &present)
        })
    }

    /// The further tries whose changes the sources still have.
    pub fn tries(self) -> impl Iterator<Item = &'a Rejection> {
        self.all()
            .filter(move |rejection| !rejection.stands() && self.split.has(rejection))
    }

    /// The parts that must keep their published state, each with its rejection.
    pub fn withheld(self) -> impl Iterator<Item = (String, &'a Rejection)> {
        let tried: PartSet = self.tries().flat_map(|of| of.parts.clone()).collect();
        self.standing().flat_map(move |rejection| {
            let held = &self.split.new_parts(rejection) - &tried;
            held.into_iter().map(move |part| (part, rejection))
        })
    }

    /// The rejections that stand, and keep this content from the pods by its parts or by the values
    /// that it has.
    pub fn of_content(self, desired: &'a Desired) -> impl Iterator<Item = &'a Rejection> {
        self.all().filter(move |rejection| {
            let is_undone = || !self.is_retried(rejection) && undone::is_in(rejection, desired);
            rejection.stands() && (self.blocks(rejection, &desired.parts) || is_undone())
        })
    }

    /// The recent rejection of exactly this content.
    #[must_use]
    pub fn of_hash(self, desired: &Desired, times: Times, now: Timestamp) -> Option<&'a Rejection> {
        let mut all = recent(self.state, times, now);
        all.find(|rejection| {
            let rollback = &rejection.rollback;
            let is_tried =
                !rejection.parts.is_empty() && self.is_part_of_a_try(rejection, &desired.parts);
            desired.is_known_as(&rollback.hash, rollback.inputs.as_ref())
                && rejection.stands()
                && !self.is_retried(rejection)
                && !is_tried
        })
    }
}
