//! Brings the list up to date with the sources.

use jiff::Timestamp;
use quorate_crds::{FurtherTry, PartSet, RejectedKind, Rejection};

use super::{Failure, Rejections, pause_after};
use crate::decide::facts::{Split, Times};

/// The most rejections that are kept of changes which the sources no longer have.
const MAX_OUTDATED: usize = 4;

/// The parts of a failed content that get the blame. They are the smallest set that can have caused
/// the failure, or each new password would bring a bad edit back.
#[derive(Clone, Debug, Default)]
pub struct Blame {
    /// Those parts. The change is tried again when one of them is written.
    pub parts: PartSet,
    /// Their kind.
    pub kind: RejectedKind,
    /// The other new values that were on their way to the pods.
    pub beside: PartSet,
    /// All parts of the content.
    pub content: PartSet,
}

impl Rejections<'_> {
    /// Gives the rejection of a revision its parts. It takes the place of the earlier rejections of
    /// those parts, and of the further tries that have failed with it.
    pub fn blame(&mut self, revision: i64, blame: Blame, times: Times) {
        let all = &mut self.state.health.rejections;
        let is_own = |one: &Rejection| one.rollback.revision == revision && one.stands();
        let Some(index) = all
            .iter()
            .position(is_own)
            .filter(|_| !blame.parts.is_empty())
        else {
            return;
        };
        let mut own = all.remove(index);
        let is_news = own.parts.is_empty();
        for earlier in all.iter().filter(|earlier| earlier.parts == blame.parts) {
            own.tries = own.tries.max(earlier.tries);
            own.excuses = own.excuses.max(earlier.excuses);
            own.first_at = Some(own.since().min(earlier.since()));
            own.last_try = own.last_try.or(earlier.last_try.map(|last| FurtherTry {
                after: last.after.min(revision - 1),
                ..last
            }));
        }
        all.retain(|earlier| {
            let has_failed_with_it = !earlier.stands()
                && !earlier.parts.is_empty()
                && earlier.parts.is_subset(&blame.content);
            earlier.parts != blame.parts && !has_failed_with_it
        });
        let has_failed_alone = |other: &Rejection| {
            other.stands() && !other.parts.is_empty() && other.parts.is_subset(&blame.parts)
        };
        if blame.kind.has_only_values() && is_news {
            own.kind = blame.kind;
            own.retry_at = pause_after(&own, Failure::Other, times).or(own.retry_at);
        } else if all.iter().any(has_failed_alone) {
            // Its parts have pauses of their own.
            own.retry_at = None;
        }
        (own.parts, own.kind, own.beside) = (blame.parts, blame.kind, blame.beside);
        all.insert(index.min(all.len()), own);
    }

    /// Gives parts the names that their sources have now.
    pub fn rename_parts(&mut self, present: impl Fn(&String) -> String) {
        for rejection in &mut self.state.health.rejections {
            rejection.parts = rejection.parts.iter().map(&present).collect();
            rejection.beside = rejection.beside.iter().map(&present).collect();
        }
    }

    /// Ends the rejections of parts that have passed, and forgets changes that are long gone.
    pub fn tidy(&mut self, split: &Split, times: Times, now: Timestamp) {
        let last = self.state.rolled_back.as_ref().map(|last| last.revision);
        let has_passed = self.state.baking_since.is_none();
        let mut room = 0..MAX_OUTDATED;
        self.state.health.rejections.retain_mut(|rejection| {
            let new = split.new_parts(rejection);
            if rejection.parts.is_empty() {
                return true;
            }
            if new.is_empty() {
                return !has_passed || !rejection.stands();
            }
            // The next value of a Secret that has gone on alone is no correction of the rest.
            if rejection.kind == RejectedKind::Mixed && has_passed && new != rejection.parts {
                rejection.kind = split.kind_of(&new);
                rejection.parts.clone_from(&new);
            }
            let is_undone = rejection.undone.iter().any(|keys| !keys.is_empty());
            if split.has(rejection) || is_undone || Some(rejection.rollback.revision) == last {
                return true;
            }
            // A source that is missing for a moment is no change, and one that fails beside each
            // new password is known by its earlier rejection.
            let is_recent = now.as_second() - rejection.rollback.at.as_second() < times.memory();
            (is_recent || !new.is_disjoint(&split.written)) && room.next().is_some()
        });
    }
}
