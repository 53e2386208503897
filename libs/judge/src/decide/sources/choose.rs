//! Chooses the content that new pods get, for the operator and for admission alike.

use jiff::Timestamp;
use quorate_crds::{
    DistributedConfigSpec, ProtectedWorkload, Validation,
    head::{Bundle, Head},
};
use quorate_resolve::workload::{Content, Live, Source, origin};

use super::{Comparison, Hold, Holds};
use crate::decide::{
    facts::{Times, proofs},
    rejections::recent,
};

/// Why a workload gets new pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occasion {
    /// It has a pod spec that has yet to work, and may be made for the sources as they are.
    NewPodSpec,
    /// A template brings the changes of its sources, as by a checksum. Its tool must not succeed
    /// without them.
    Release,
    /// The operator or a person restarts it.
    Restart,
}

impl Occasion {
    /// The occasion of a template with this pod spec.
    #[must_use]
    pub fn of(head: &Head, code: &str, brings_sources: bool) -> Self {
        match proofs::of_code(head, code) {
            None => Self::NewPodSpec,
            Some(_) if brings_sources => Self::Release,
            Some(_) => Self::Restart,
        }
    }

    /// Whether the new pods go without a change that has this hold.
    #[must_use]
    pub fn honours(self, hold: &Hold) -> bool {
        match hold {
            Hold::FirstPods | Hold::NoWayBack => true,
            Hold::Rejected | Hold::Unfit | Hold::FailedRelease => self != Self::NewPodSpec,
            Hold::PendingRelease
            | Hold::Pioneer(_)
            | Hold::RejectedBy(_)
            | Hold::Restless
            | Hold::Reported => self == Self::Restart,
        }
    }

    /// The sources as they are, except that each held one keeps its published content.
    #[must_use]
    pub fn content(self, comparison: &Comparison<'_>, holds: &Holds) -> Bundle {
        comparison.without(|source| holds.get(source).is_some_and(|hold| self.honours(hold)))
    }
}

/// The choices that keep copying what the `published` files have, if the strategy `OnDelete` would
/// make some of it live. That would change the template, and bring back what was taken back.
pub fn keep_copies<'p>(
    choices: &ProtectedWorkload,
    present: &Content,
    published: impl Iterator<Item = &'p String>,
) -> Option<ProtectedWorkload> {
    let would_be_live = |source: &Source| present.live.get(source) == Some(&Live::OnDelete);
    let sources = published.filter_map(|path| Some(origin(path)?.0));
    let mut kept = choices.clone();
    kept.copied.extend(
        sources
            .filter(would_be_live)
            .map(|source| source.to_string()),
    );
    (kept != *choices).then_some(kept)
}

/// Whether the `published` files may take the place of the `present` sources. They must not replace
/// what is missing from a source under a new name, or a deploy with a misspelt name would succeed.
#[must_use]
pub fn may_stand_in(spec: &DistributedConfigSpec, published: &Bundle, present: &Content) -> bool {
    let is_published = |source: &Source| {
        let mut origins = published.files.keys().filter_map(|path| origin(path));
        origins.any(|(known, _)| known == *source)
    };
    is_held_by_person(spec) || present.incomplete.iter().all(is_published)
}

const fn is_held_by_person(spec: &DistributedConfigSpec) -> bool {
    spec.pin.is_some() || spec.suspend
}

/// A new version of a protected workload's pod template.
pub struct NewVersion<'a> {
    /// The digest of its pod spec.
    pub code: &'a str,
    /// What its sources amount to.
    pub sources: &'a Content,
    /// The windows of time.
    pub times: Times,
    /// The current time.
    pub now: Timestamp,
}

impl NewVersion<'_> {
    /// Whether it gets the published content in place of its sources.
    ///
    /// A new pod spec gets the sources as they are, as it would without Quorate, unless a person
    /// holds the config. A known one is spared what was rejected, lacks a key, is held as an
    /// accident, or has yet to pass the rules.
    #[must_use]
    pub fn gets_published(&self, spec: &DistributedConfigSpec, head: &Head) -> bool {
        let earlier = recent(&head.rollout_state, self.times, self.now).map(|of| &of.rollback);
        let mut rejected = head.rollout_state.rolled_back.iter().chain(earlier);
        let hash = self.sources.bundle.hash();
        let is_doubtful = spec.validation.as_ref().is_some_and(Validation::has_rules)
            || self.sources.is_held
            || !self.sources.problems.is_empty()
            || rejected.any(|rollback| rollback.hash == hash);
        let is_known = proofs::of_code(head, self.code).is_some();
        is_held_by_person(spec) || (is_doubtful && is_known)
    }
}
