//! Keeps a way back while log entries cannot be written: which revisions are archived and good,
//! and when new content has to wait.

use std::collections::BTreeSet;

use quorate_crds::head::Head;

use super::{Action, BlockReason, DecisionInput, rollout::immediate::is_good, rollout_of};
use crate::store::Log;

/// The newest revision in the log that has the content of this head.
pub(super) fn archived_as(head: &Head, log: &Log) -> Option<i64> {
    let mut entries = log.range(..=head.revision);
    let (revision, _) = entries.rfind(|(_, entry)| entry.hash == head.hash)?;
    Some(*revision)
}

/// The good revisions in the log, from the good revision `newest` down. Each entry names the one
/// that was good before it.
pub fn good_revisions(newest: i64, log: &Log) -> impl Iterator<Item = i64> {
    let named = log.values().filter_map(|entry| entry.last_good);
    let good: BTreeSet<i64> = named.chain([newest]).collect();
    good.into_iter()
        .rev()
        .filter(move |revision| *revision <= newest && log.contains_key(revision))
}

/// Blocks new content over an unarchived head if its entry may still be written, or if no rollback
/// could undo it. Rollbacks, pins and aborts are never blocked.
pub(super) fn guard(context: &DecisionInput<'_>, head: &Head, action: Action) -> Action {
    let is_new_content = matches!(
        action,
        Action::Publish(_) | Action::CreateCandidate(_) | Action::PublishCandidate
    );
    if is_new_content && context.is_archiving {
        return Action::Block(BlockReason::AwaitingArchive(head.revision));
    }
    if !is_new_content || archived_as(head, context.log).is_some() {
        return action;
    }
    let unarchived = if is_good(&rollout_of(context.spec), head, context.inputs) {
        Some(head.revision)
    } else {
        head.last_good
            .filter(|good| !context.log.contains_key(good))
    };
    unarchived.map_or(action, |good| {
        Action::Block(BlockReason::AwaitingArchive(good))
    })
}
