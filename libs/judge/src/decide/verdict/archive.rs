//! Keeps a way back while log entries cannot be written: which revisions are archived and good,
//! and when new content has to wait.

use quorate_crds::head::Head;

use super::good::is_good;
use crate::{
    decide::facts::{Action, BlockReason, DecisionInput, rollout_of},
    observed::Log,
};

/// The newest revision in the log that has the content of this head.
#[must_use]
pub fn archived_as(head: &Head, log: &Log) -> Option<i64> {
    let mut entries = log.range(..=head.revision);
    let (revision, _) = entries.rfind(|(_, entry)| entry.hash == head.hash)?;
    Some(*revision)
}

/// The wait that new content needs over an unarchived head, if its entry may still be written, or
/// if no rollback could undo the content. Rollbacks, pins and aborts never wait.
#[must_use]
pub fn wait(context: &DecisionInput<'_>, head: &Head, action: &Action) -> Option<Action> {
    let is_new_content = matches!(
        action,
        Action::Publish(_) | Action::CreateCandidate(_) | Action::PublishCandidate
    );
    if is_new_content && context.is_archiving {
        return Some(Action::Block(BlockReason::AwaitingArchive(head.revision)));
    }
    if !is_new_content || archived_as(head, context.log).is_some() {
        return None;
    }
    let unarchived = if is_good(&rollout_of(context.spec), head, context.inputs) {
        Some(head.revision)
    } else {
        head.last_good
            .filter(|good| !context.log.contains_key(good))
    };
    unarchived.map(|good| Action::Block(BlockReason::AwaitingArchive(good)))
}
