//! What the lists of changes of a config and of a protected workload have in common.

use std::collections::BTreeSet;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{ChangeOutcome as Outcome, ChangedSource, RolledBack, WorkloadChange};
use quorate_resolve::workload::{Source, without_hash};

use crate::{
    observed::LastWrite,
    status::compat::before_next_try,
    status::{truncated, whole_seconds},
};

/// The most sources of a change, and the most keys of each.
pub(super) const MAX_NAMES: usize = 8;

/// How many of the last changes are kept.
pub(super) const MAX_CHANGES: usize = 10;

/// The limit for the cause of a change, in bytes.
const MAX_CAUSE_BYTES: usize = 400;

/// Names a source with its first keys.
#[must_use]
pub fn changed_source(source: &Source, keys: &BTreeSet<String>) -> ChangedSource {
    ChangedSource {
        name: source.to_string(),
        layer: None,
        origins: Vec::new(),
        keys: keys.iter().take(MAX_NAMES).cloned().collect(),
    }
}

/// A change that has reached no pod yet.
pub(super) fn waiting(
    time: Timestamp,
    by: Option<String>,
    sources: Vec<ChangedSource>,
) -> WorkloadChange {
    WorkloadChange {
        time: Time(whole_seconds(time)),
        by,
        change_cause: None,
        fields: Vec::new(),
        sources,
        outcome: Outcome::Waiting,
        earlier_outcomes: Vec::new(),
        cause: None,
        witness: None,
        from: None,
        to: None,
    }
}

/// Gives a new change the change-cause of its write. An annotation stays on its object through
/// later edits, so a text that an earlier change of the same objects has is left out.
pub(super) fn note_change_cause(
    new: &mut WorkloadChange,
    write: Option<&LastWrite>,
    earlier: &[WorkloadChange],
) {
    let has_same_object = |old: &&WorkloadChange| {
        let is_shared = |source: &ChangedSource| {
            new.sources
                .iter()
                .any(|of| without_hash(&of.name) == without_hash(&source.name))
        };
        old.sources.iter().any(is_shared) || !old.fields.is_empty() && !new.fields.is_empty()
    };
    let mut related = earlier.iter().filter(has_same_object);
    let last = related.find_map(|old| old.change_cause.as_ref());
    let text = write.and_then(|write| write.change_cause.as_ref());
    if text.is_some() && text != last {
        new.change_cause = text.cloned();
    }
}

/// The revision in which a change has last gone to pods.
pub(super) fn revision_of(change: &WorkloadChange) -> Option<i64> {
    change.to.as_ref()?.revision
}

/// Gives a change another outcome. The previous outcome is kept if it was a failure, a pass or a
/// promotion.
pub(super) fn conclude(change: &mut WorkloadChange, outcome: Outcome, cause: Option<&str>) {
    let before = std::mem::replace(&mut change.outcome, outcome);
    if before.is_failure() || matches!(before, Outcome::Passed | Outcome::Promoted) {
        change.earlier_outcomes.push(before);
    }
    change
        .earlier_outcomes
        .retain(|earlier| *earlier != outcome);
    if let Some(cause) = cause {
        change.cause = Some(truncated(cause, MAX_CAUSE_BYTES));
    }
}

/// Records the rollback of a change. The list of changes outlasts the next try, and a mention of
/// that try would become outdated. So the cause leaves the next try out.
pub(super) fn roll_back(change: &mut WorkloadChange, rollback: &RolledBack) {
    let cause = before_next_try(&rollback.reason).unwrap_or(&rollback.reason);
    conclude(change, Outcome::TakenBack, Some(cause));
}

/// Gives a change that has just become untried its reason, and takes it from one that was tried
/// after all. It precedes [`conclude`].
pub(super) fn explain_untried(
    change: &mut WorkloadChange,
    outcome: Outcome,
    reason: impl FnOnce() -> String,
) {
    match (change.outcome, outcome) {
        (Outcome::Untried, Outcome::Untried) => {}
        (Outcome::Untried, _) => change.cause = None,
        // The cause of an earlier failure says more.
        (_, Outcome::Untried) => change.cause = change.cause.take().or_else(|| Some(reason())),
        _ => {}
    }
}
