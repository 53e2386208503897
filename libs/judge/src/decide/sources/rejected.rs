//! Divides the sources of a protected workload into parts for the list of rejections.
//!
//! Each source is one part. Sources that failed together stay together: a change of one releases
//! all, because it may be the correction. Guarantees that the change of any other source neither
//! waits for them nor brings them back.

use jiff::Timestamp;
use quorate_crds::{
    PartSet, Rejection, RolledBack, RolloutState,
    head::{Bundle, Head},
};
use quorate_resolve::{
    public_keys::Values,
    workload::{Source, View, without_hash},
};

use super::Comparison;
use crate::decide::{
    delivery::rotation::is_bystander,
    facts::{Split, Times},
    rejections::{Blame, Blocking, Rejections},
};

/// A part has the name of its source, and the digest of what the pods would see of it.
fn part(view: &View<'_>, source: &Source) -> String {
    format!("{source}@{}", view.digest(source))
}

fn name_and_digest(part: &str) -> (&str, &str) {
    part.split_once('@').unwrap_or_default()
}

/// Whether a change of this source gets the blame, alone or with others.
pub(super) fn blames(rejection: &Rejection, source: &Source) -> bool {
    let name = source.to_string();
    (rejection.parts.iter()).any(|part| name_and_digest(part).0 == name)
}

impl Comparison<'_> {
    /// The parts of a content.
    #[must_use]
    pub fn parts_of(&self, bundle: &Bundle) -> PartSet {
        let view = View::new(bundle, self.uses, self.content);
        view.sources().map(|source| part(&view, source)).collect()
    }

    /// The published and the present parts. A tool may delete a source in order to create it again,
    /// so a source that is missing keeps its rejected parts.
    #[must_use]
    pub fn split(&self, state: &RolloutState) -> Split {
        let (present, earlier) = (&self.present, &self.earlier);
        let is_missing = |part: &&String| {
            let mut missing = self.content.incomplete.iter();
            missing.any(|source| source.to_string() == name_and_digest(part).0)
        };
        let rejected = state.health.rejections.iter().flat_map(|of| &of.parts);
        let mut written: PartSet = rejected.filter(is_missing).cloned().collect();
        written.extend(present.sources().map(|source| part(present, source)));
        let is_secret = |part: &&String| part.starts_with("secret/");
        let published = (earlier.sources()).filter(|source| earlier.origin(source).is_some());
        Split {
            published: published.map(|source| part(earlier, source)).collect(),
            secrets: written.iter().filter(is_secret).cloned().collect(),
            written,
        }
    }

    /// The name that a part has now, after a generator has renamed its source.
    fn present_name(&self, recorded: &str) -> String {
        let (name, digest) = name_and_digest(recorded);
        if self.uses.keys().any(|source| source.to_string() == name) {
            return recorded.to_owned();
        }
        let mut changed = self.changed().map(|source| part(&self.present, source));
        let renamed = changed.find(|part| name_and_digest(part).1 == digest);
        renamed.unwrap_or_else(|| recorded.to_owned())
    }

    /// The present parts of the ConfigMaps that have these keys.
    fn holders(&self, keys: &Values) -> PartSet {
        let has_a_key = |source: &&Source| {
            let start = format!("configmap/{}/", without_hash(&source.name));
            !source.is_secret && keys.keys().any(|key| key.starts_with(&start))
        };
        let holders = self.changed().filter(has_a_key);
        holders.map(|source| part(&self.present, source)).collect()
    }

    /// Blames the sources in which a failed content differs from the published one. A Secret goes
    /// free if it has only failed beside ConfigMaps that had failed before, or as a bystander.
    fn blame(&self, head: &Head, state: &RolloutState, failed: &Bundle) -> Blame {
        let view = View::new(failed, self.uses, self.content);
        let changed = (view.sources()).filter(|source| !view.agrees_with(&self.earlier, source));
        let (secrets, maps): (Vec<_>, Vec<_>) = changed.partition(|source| source.is_secret);
        let has_failed_before = |source: &&Source| {
            let mut all = state.health.rejections.iter();
            all.any(|earlier| earlier.parts.contains(&part(&view, source)))
        };
        let is_suspect = |secret: &&Source| {
            let has_other_cause = maps.iter().all(has_failed_before) || is_bystander(head, secret);
            maps.is_empty() || !has_other_cause || has_failed_before(secret)
        };
        let suspects = (secrets.iter().copied().filter(is_suspect)).chain(maps.iter().copied());
        let parts: PartSet = suspects.map(|source| part(&view, source)).collect();
        let content = self.parts_of(failed);
        let new_secrets = self.changed().filter(|source| source.is_secret);
        let new_secrets = new_secrets.map(|secret| part(&self.present, secret));
        let is_secret = |part: &&String| part.starts_with("secret/");
        // A Secret without a rejection may have been written after this failure.
        let is_withheld = |new: &String| {
            let mut all = state.health.rejections.iter();
            !content.contains(new) && all.any(|earlier| earlier.parts.contains(new))
        };
        let kinds = Split {
            secrets: parts.iter().filter(is_secret).cloned().collect(),
            ..Split::default()
        };
        Blame {
            kind: kinds.kind_of(&parts),
            beside: new_secrets.filter(is_withheld).collect(),
            parts,
            content,
        }
    }
}

/// The last rollback, if its sources have yet to be blamed.
#[must_use]
pub fn unblamed(head: &Head) -> Option<&RolledBack> {
    let last = head.rollout_state.standing_rejection()?;
    (last.parts.is_empty() && last.stands()).then_some(&last.rollback)
}

/// The list of rejections as it stands beside the present sources.
pub struct Review {
    /// The state with that list.
    pub state: RolloutState,
    split: Split,
}

impl Review {
    /// `failed` is the content of the [`unblamed`] rollback, if that has been read.
    #[must_use]
    pub fn of(
        head: &Head,
        comparison: &Comparison<'_>,
        failed: Option<&Bundle>,
        (times, now): (Times, Timestamp),
    ) -> Self {
        let mut state = head.rollout_state.clone();
        if state.health.rejections.is_empty() {
            let split = Split::default();
            return Self { state, split };
        }
        Rejections::of(&mut state).rename_parts(|part| comparison.present_name(part));
        if let Some(rollback) = unblamed(head) {
            let present = &comparison.content.bundle;
            let failed = failed.or_else(|| (present.hash() == rollback.hash).then_some(present));
            let blame = failed.map_or_default(|failed| comparison.blame(head, &state, failed));
            Rejections::of(&mut state).blame(rollback.revision, blame, times);
        }
        let split = comparison.split(&state);
        let mut rejections = Rejections::of(&mut state);
        if comparison.content.incomplete.is_empty() {
            let holders = |keys: &Values| comparison.holders(keys);
            rejections.follow_undone(&split, &comparison.content.bundle, holders);
        }
        rejections.tidy(&split, times, now);
        Self { state, split }
    }

    /// The list, beside the revision that a person has asked to retry.
    #[must_use]
    pub const fn blocking(&self, retry: Option<i64>) -> Blocking<'_> {
        Blocking {
            state: &self.state,
            split: &self.split,
            retry,
        }
    }

    /// The sources that keep their published content, each with its rejection.
    #[must_use]
    pub fn withheld<'a>(
        &self,
        comparison: &Comparison<'a>,
        retry: Option<i64>,
    ) -> Vec<(&'a Source, &Rejection)> {
        let source_of = |held: &String| {
            let mut changed = comparison.changed();
            changed.find(|source| part(&comparison.present, source) == *held)
        };
        let all = self.blocking(retry).withheld();
        all.filter_map(|(held, rejection)| Some((source_of(&held)?, rejection)))
            .collect()
    }
}
