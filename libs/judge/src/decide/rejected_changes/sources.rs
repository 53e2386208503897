//! Keeps the records of a protected workload's rejected sources.

use std::collections::BTreeSet;

use quorate_crds::{ContentStanding, RejectedSource, ReturnReason, RolloutState};

use super::{Occasion, is_secret, may_return, of_revision};

/// The records as they stand now. `failed` has the sources of a rollback that has yet to be
/// recorded, and `is_unchanged` says whether a source still has its rejected change.
pub fn current_sources(
    state: &RolloutState,
    failed: Option<Vec<RejectedSource>>,
    is_unchanged: impl Fn(&RejectedSource) -> bool,
) -> Vec<RejectedSource> {
    let mut all = state.health.rejected_sources.clone();
    if let Some(failed) = failed {
        add(state, &mut all, failed);
    }
    let corrected: BTreeSet<_> = (all.iter())
        .filter(|rejected| !rejected.is_released && !is_unchanged(rejected))
        .map(|rejected| rejected.revision)
        .collect();
    for rejected in &mut all {
        rejected.is_released |=
            state.rolled_back.is_none() || corrected.contains(&rejected.revision);
    }
    all
}

fn add(state: &RolloutState, all: &mut Vec<RejectedSource>, failed: Vec<RejectedSource>) {
    let was_joint = |new: &RejectedSource| {
        all.iter()
            .any(|old| old.is_on_joint_trial && old.digest == new.digest)
    };
    if !failed.is_empty() && failed.iter().all(was_joint) {
        // Each keeps its own rollback, so that a password is still retried without a typo.
        for old in all.iter_mut().filter(|old| old.is_on_joint_trial) {
            old.is_released = false;
            old.is_on_joint_trial = false;
        }
        return;
    }
    all.retain(|old| !old.is_released && failed.iter().all(|new| new.source != old.source));
    all.extend(failed);
    try_together(state, all);
}

/// Releases sources that have each failed beside the old content of the other, as a login and its
/// password do. What a person has taken back stays away.
fn try_together(state: &RolloutState, all: &mut [RejectedSource]) {
    let Some(last) = all.last().cloned() else {
        return;
    };
    let may_join = |source: &RejectedSource| match of_revision(state, source.revision) {
        Some(record) => {
            let occasion = Occasion::Sources(all);
            may_return(state, &record.rollback, ReturnReason::JointTrial, occasion)
        }
        None => has_untried_pair(all),
    };
    let returns_anyway = of_revision(state, last.revision)
        .is_some_and(|rejected| rejected.standing == ContentStanding::Withdrawn);
    if returns_anyway || !all.iter().all(may_join) {
        return;
    }
    for source in all {
        source.is_released = true;
        source.is_on_joint_trial = true;
        source.tried_with = Some(last.digest.clone());
    }
}

/// Whether the last of these sources has yet to be tried together with an earlier one.
pub(super) fn has_untried_pair(all: &[RejectedSource]) -> bool {
    let Some(last) = all.last() else {
        return false;
    };
    all.iter().any(|earlier| {
        earlier.revision != last.revision
            && !earlier.tried_without.contains(&last.digest)
            && earlier.tried_with.as_ref() != Some(&last.digest)
            && last.tried_with.as_ref() != Some(&earlier.digest)
    })
}

/// The digests of the Secrets that these records keep from the pods.
pub(super) fn withheld_secrets(all: &[RejectedSource]) -> Vec<String> {
    let secrets = all.iter().filter(|of| !of.is_released && is_secret(of));
    secrets.map(|secret| secret.digest.clone()).collect()
}
