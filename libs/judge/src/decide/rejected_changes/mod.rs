//! Owns what the published Secret records of rejected changes.
//!
//! [`RejectedChanges`] alone writes the last rollback, the rejected contents, the rejected sources
//! of a protected workload, and the rejected parts of a config with stored inputs. It has
//! four operations:
//!
//! | Operation | When |
//! |---|---|
//! | Reject | A change is rolled back |
//! | Carry over | Other content has the same rejected change, together with later ones |
//! | Bring back | A [reason](ReturnRule) gives the change another try |
//! | Forget | The sources no longer have the change, or it begins a trial |
//!
//! The evidence for each reason is a function beside the rule that finds it.

mod bring_back;
mod budgets;
mod carry_over;
mod forget;
mod reasons;
mod reject;
mod sources;

use quorate_crds::{RejectedContent, RejectedSource, RolloutState};

pub use bring_back::Comeback;
pub use budgets::{Budget, LAST_EXCUSE, Occasion, Unit};
pub use reasons::{Objection, ReturnRule, Way, may_return};
pub use sources::current_sources;

/// The most rejected contents that the published Secret remembers.
const MAX_CONTENTS: usize = 8;

/// The records of rejected changes in a state that is about to be written.
pub struct RejectedChanges<'a> {
    state: &'a mut RolloutState,
}

impl<'a> RejectedChanges<'a> {
    /// The records of this state.
    pub const fn of(state: &'a mut RolloutState) -> Self {
        Self { state }
    }

    /// The records of a revision: that of its own content, and those of the contents to which its
    /// rollback was carried over.
    fn contents_of(&mut self, revision: i64) -> impl Iterator<Item = &mut RejectedContent> {
        let all = self.state.health.rejected.iter_mut();
        all.filter(move |rejected| rejected.rollback.revision == revision)
    }

    /// Puts a record first, in place of any other for the same content.
    fn insert(&mut self, new: RejectedContent) {
        self.forget_content(&new.rollback.hash);
        let all = &mut self.state.health.rejected;
        all.insert(0, new);
        all.truncate(MAX_CONTENTS);
    }

    /// Lets these sources reach the pods again.
    fn release_sources(&mut self, is_meant: impl Fn(&RejectedSource) -> bool) {
        for source in &mut self.state.health.rejected_sources {
            source.is_released |= is_meant(source);
        }
    }
}

/// Whether a rejected source is a Secret.
#[must_use]
pub fn is_secret(rejected: &RejectedSource) -> bool {
    rejected.source.starts_with("secret/")
}

/// The last rollback that still keeps a source from the pods.
#[must_use]
pub fn latest_withheld(state: &RolloutState) -> Option<i64> {
    let all = state.health.rejected_sources.iter();
    all.filter(|rejected| !rejected.is_released)
        .map(|rejected| rejected.revision)
        .max()
}

/// What is remembered of the content of a revision.
#[must_use]
pub fn of_revision(state: &RolloutState, revision: i64) -> Option<&RejectedContent> {
    let mut all = state.health.rejected.iter();
    all.rfind(|rejected| rejected.rollback.revision == revision)
}

#[cfg(test)]
mod tests;
