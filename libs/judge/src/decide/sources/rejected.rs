//! Remembers by source which changes were rolled back.
//!
//! Sources that failed together stay together: a change of one releases all, because it may be the
//! correction. Guarantees that the change of any other source neither waits for them nor brings
//! them back. But before two that have failed apart stay rejected, they get one trial together.

use jiff::Timestamp;
use quorate_crds::{
    RejectedSource, RolledBack, RolloutState,
    head::{Bundle, Head},
};
use quorate_resolve::workload::{Source, View};

use super::Comparison;
use crate::decide::{
    delivery::rotation::is_bystander,
    rejected_changes::{RejectedChanges, current_sources, latest_withheld},
};

/// The last rollback, if its sources have yet to be recorded.
#[must_use]
pub fn unrecorded<'a>(head: &'a Head, comparison: &Comparison<'_>) -> Option<&'a RolledBack> {
    let state = &head.rollout_state;
    let rollback = state.rolled_back.as_ref()?;
    let all = || state.health.rejected_sources.iter();
    let is_recorded = all().any(|rejected| rejected.revision == rollback.revision);
    let has_come_back =
        latest_withheld(state).is_none() && comparison.content.bundle.hash() == rollback.hash;
    (!is_recorded || has_come_back).then_some(rollback)
}

/// The rejected sources as they stand now. `failed` is the content of the [`unrecorded`] rollback.
#[must_use]
pub fn remember(
    head: &Head,
    comparison: &Comparison<'_>,
    failed: Option<&Bundle>,
) -> Vec<RejectedSource> {
    let state = &head.rollout_state;
    let known = &state.health.rejected_sources;
    let failed = (state.rolled_back.as_ref().zip(failed))
        .map(|(rollback, failed)| suspects((head, rollback), (comparison, failed), known));
    // A tool may delete a source in order to create it again.
    let incomplete = &comparison.content.incomplete;
    let is_unchanged = |rejected: &RejectedSource| {
        source_of(rejected, comparison).is_some()
            || incomplete
                .iter()
                .any(|source| source.to_string() == rejected.source)
    };
    current_sources(state, failed, is_unchanged)
}

/// The sources in which the content of a rollback differs from the published one. A Secret goes
/// free if it has only failed beside ConfigMaps that had failed before, or as a bystander.
fn suspects(
    (head, rollback): (&Head, &RolledBack),
    (comparison, failed): (&Comparison<'_>, &Bundle),
    before: &[RejectedSource],
) -> Vec<RejectedSource> {
    let failed = View::new(failed, comparison.uses, comparison.content);
    let changed =
        (failed.sources()).filter(|source| !failed.agrees_with(&comparison.earlier, source));
    let changed: Vec<_> = changed
        .map(|source| (source, failed.digest(source)))
        .collect();
    let earlier = |digest: &str| before.iter().find(|rejected| rejected.digest == digest);
    let maps = || changed.iter().filter(|(source, _)| !source.is_secret);
    let are_maps_known =
        maps().next().is_some() && maps().all(|(_, digest)| earlier(digest).is_some());
    let suspect = |(source, digest): &(&Source, String)| {
        let earlier = earlier(digest);
        let is_bystander = maps().next().is_some() && is_bystander(head, source);
        let is_free = (are_maps_known || is_bystander) && earlier.is_none();
        (!is_free).then(|| RejectedSource {
            source: source.to_string(),
            digest: digest.clone(),
            revision: rollback.revision,
            since: earlier.map_or(rollback.at, |earlier| earlier.since),
            is_released: false,
            is_on_joint_trial: false,
            tried_with: earlier.and_then(|earlier| earlier.tried_with.clone()),
            tried_without: earlier.map_or_default(|earlier| earlier.tried_without.clone()),
        })
    };
    changed.iter().filter_map(suspect).collect()
}

/// The source that has some rejected content now, under whatever name.
fn source_of<'a>(rejected: &RejectedSource, comparison: &Comparison<'a>) -> Option<&'a Source> {
    let same = (comparison.changed())
        .filter(|source| comparison.present.digest(source) == rejected.digest);
    same.max_by_key(|source| source.to_string() == rejected.source)
}

/// The sources that these records keep from the pods.
pub fn withheld<'a, 'r>(
    all: &'r [RejectedSource],
    comparison: &Comparison<'a>,
) -> impl Iterator<Item = (&'a Source, &'r RejectedSource)> {
    let standing = all.iter().filter(|rejected| !rejected.is_released);
    standing.filter_map(|rejected| Some((source_of(rejected, comparison)?, rejected)))
}

/// The state to write first, if the head does not say yet that these sources are rejected, and that
/// the content with `hash` has them.
#[must_use]
pub fn upkeep(
    head: &Head,
    all: Vec<RejectedSource>,
    hash: &str,
    now: Timestamp,
) -> Option<RolloutState> {
    let before = &head.rollout_state;
    let mut state = before.clone();
    RejectedChanges::of(&mut state).reject_sources(all);
    let is_joint = |state: &RolloutState| {
        (state.health.rejected_sources.iter()).any(|source| source.is_on_joint_trial)
    };
    if is_joint(&state)
        && !is_joint(before)
        && let Some(last) = &before.rolled_back
    {
        RejectedChanges::of(&mut state).begin_joint_trial(last, hash, now);
        return Some(state);
    }
    let latest = latest_withheld(&state);
    if let Some(revision) = latest {
        let is_current =
            |rollback: &RolledBack| rollback.hash == hash && rollback.revision <= revision;
        if !before.rolled_back.as_ref().is_some_and(is_current) {
            RejectedChanges::of(&mut state).carry_over(revision, hash);
        }
    }
    let matters =
        latest.is_some() || (latest_withheld(before).is_some() && before.rolled_back.is_some());
    (matters && state != *before).then_some(state)
}
