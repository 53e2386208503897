//! Continues the list of a config's changes.
//!
//! A *change* is one state of the layers and sources, compared with what the pods had when it was
//! written. The newest change is listed first, and is what the sources have now. Guarantees that
//! each change is listed once, however often it is tried.

use quorate_crds::{
    Account, ChangeOutcome as Outcome, PinEffect, RolledBack, WorkloadChange,
    WorkloadState as State, WorkloadVersion, head::Head,
};
use quorate_resolve::difference::ChangedKeys;

use super::{Facts, edit, outputs, readers::witness};
use crate::{
    Reason,
    decide::{
        facts::{RolloutInputs, rollout_of},
        rollout::passed,
    },
    status::account::{
        About, Reading,
        history::{MAX_CHANGES, conclude, explain_untried, revision_of, roll_back},
        short_digest,
    },
};

/// The most failed changes that are kept beside the current ones.
const MAX_FAILURES: usize = 5;

/// The changes during one run.
pub(super) struct Changes<'a> {
    facts: &'a Facts<'a>,
    all: Vec<WorkloadChange>,
}

impl<'a> Changes<'a> {
    pub fn continued(facts: &'a Facts<'a>) -> Self {
        let all = facts.previous.map_or_default(Account::changes);
        Self {
            facts,
            all: all.to_vec(),
        }
    }

    /// Whether the newest change is what the sources have.
    pub fn has_written(&self) -> bool {
        let written = self.facts.written;
        let last = self.all.first().and_then(|last| last.to.as_ref());
        // New values change the inputs while an edit is stuck. The edit must not be listed
        // again for each value, so it is also recognized by its own digest.
        let stuck = self.facts.independence().filter(|found| found.lacks_edit);
        let stuck = stuck.and_then(|found| found.edit.as_deref());
        last.is_some_and(|last| {
            last.template.starts_with(&short_digest(&written.inputs))
                || stuck.is_some_and(|edit| last.template.ends_with(edit))
                || last
                    .hash
                    .as_ref()
                    .is_some_and(|hash| Some(hash) == written.hash())
        })
    }

    fn is_complete(&self) -> bool {
        self.has_written() || self.facts.written.is_unknown()
    }

    /// The revision that the pods had before a change that is not listed yet. There is no such
    /// revision for a config that an earlier operator has left at rest, so an upgrade of the
    /// operator compares nothing for that config.
    pub fn base_of_new_change(&self) -> Option<i64> {
        let facts = self.facts;
        let head = facts.head().filter(|_| !self.is_complete())?;
        if !facts.is_published() {
            return Some(head.revision);
        }
        let shown = facts
            .config
            .status
            .as_ref()
            .and_then(|status| status.revision);
        let is_listed = self.position(head.revision).is_some();
        let is_open = facts.is_baking() || head.rollout_state.blamed.is_some();
        let is_news = shown != Some(head.revision) || is_open && self.all.is_empty();
        let (before, _) = facts.snapshot.log.range(..head.revision).next_back()?;
        (is_news && !is_listed && head.restored.is_none())
            .then(|| self.base_of_unproven_change().unwrap_or(*before))
    }

    /// The base of a change that follows a failed or baking change. If only the newest difference
    /// were shown, a rotated password would get the blame for the edit before it. So the new change
    /// is compared with the base of that edit, and includes the edit.
    fn base_of_unproven_change(&self) -> Option<i64> {
        let (facts, last) = (self.facts, self.all.first()?);
        let is_unproven = last.outcome == Outcome::Failed
            || last.outcome == Outcome::Trying && (facts.is_baking() || outputs::are_tried(facts));
        let base = last.from.as_ref()?.revision?;
        let is_return = Some(&facts.snapshot.log.get(&base)?.hash) == facts.written.hash();
        (is_unproven && !is_return && facts.is_published()).then_some(base)
    }

    /// Adds what the sources have, if that is new.
    pub fn record(&mut self, changed: ChangedKeys) {
        let facts = self.facts;
        let lacking = self.all.first().filter(|last| {
            matches!(
                last.outcome,
                Outcome::Waiting | Outcome::Held | Outcome::TakenBack
            ) || revision_of(last) > facts.snapshot.published()
                || self.base_of_unproven_change().is_some()
        });
        let mut new = match (self.base_of_new_change(), self.all.first()) {
            (Some(base), _) => WorkloadChange {
                from: Some(WorkloadVersion {
                    revision: Some(base),
                    ..WorkloadVersion::default()
                }),
                ..edit::describe(facts, changed, lacking)
            },
            // The sources have returned to what the pods have. That makes no revision, but it is
            // listed as a change.
            (None, Some(last)) if !self.is_complete() && facts.is_published() => WorkloadChange {
                sources: last.sources.clone(),
                outcome: if last.outcome.is_failure() {
                    Outcome::Reverted
                } else {
                    Outcome::Untried
                },
                cause: (!last.outcome.is_failure())
                    .then(|| "the sources have returned to what the pods have".to_owned()),
                ..edit::describe(facts, changed, None)
            },
            (None, None) if let Some(first) = edit::first(facts) => first,
            (None, _) => return self.identify_newest(),
        };
        let edit = facts.independence().and_then(|found| found.edit.as_deref());
        new.to = Some(WorkloadVersion {
            template: short_digest(&facts.written.inputs) + edit.unwrap_or_default(),
            ..WorkloadVersion::default()
        });
        self.all.insert(0, new);
        self.identify_newest();
    }

    /// Gives the newest change the revision in which it has last gone to pods.
    fn identify_newest(&mut self) {
        let (facts, is_written) = (self.facts, self.has_written());
        let newest = self.all.first_mut().and_then(|last| last.to.as_mut());
        let Some(to) = newest.filter(|_| is_written) else {
            return;
        };
        let proposed = (facts.snapshot.active_rollout())
            .filter(|active| {
                facts
                    .written
                    .is(&active.proposal.hash, active.inputs.as_ref())
            })
            .map(|active| active.proposal.revision);
        let published = facts.snapshot.published().filter(|_| facts.is_published());
        let revision = proposed
            .or(published)
            .or_else(|| facts.withdrawn_revision());
        to.revision = revision.or(to.revision);
        to.hash = facts.written.hash().cloned().or(to.hash.take());
    }

    fn position(&self, revision: i64) -> Option<usize> {
        (self.all.iter()).position(|change| revision_of(change) == Some(revision))
    }

    /// Brings the outcomes up to date. Returns the change that the state is about, and all that are
    /// kept.
    pub fn settle(
        mut self,
        reading: &Reading,
        pin: Option<&PinEffect>,
    ) -> (Option<WorkloadChange>, Vec<WorkloadChange>) {
        let facts = self.facts;
        let Some(head) = facts.head() else {
            return (None, self.all);
        };
        let published = self.position(head.revision);
        let proposed = facts.snapshot.active_rollout();
        let proposed = proposed.and_then(|active| self.position(active.proposal.revision));
        let rejected = facts
            .rollback()
            .and_then(|last| WorkloadChange::position_of(&self.all, last.revision));
        let subject = match reading.about {
            About::Lacking => Some(0),
            About::Tried if facts.is_baking() => published,
            About::Tried => proposed,
            About::Rejected => rejected,
            About::Current | About::Pods => published,
        };
        let is_undone = pin.is_some_and(|pin| !pin.holds_change);
        for (index, change) in self.all.iter_mut().enumerate() {
            let own = (subject == Some(index) && reading.about != About::Pods).then_some(reading);
            let outcome = match Some(index) {
                _ if own
                    .is_some_and(|own| (own.state, own.about) == (State::Held, About::Lacking))
                    && revision_of(change).is_none() =>
                {
                    Outcome::Held
                }
                place if place == proposed => Outcome::Trying,
                place if place == published => of_published(facts, head, change, own),
                place if place == rejected => continue,
                Some(0) if is_undone && revision_of(change).is_some() => Outcome::TakenBack,
                Some(0) => change.outcome,
                _ if matches!(change.outcome, Outcome::Waiting | Outcome::Trying) => {
                    Outcome::Replaced
                }
                _ => change.outcome,
            };
            explain_untried(change, outcome, || facts.why_untried(head));
            // A pin that follows a failure changes the outcome, but must not replace the cause.
            let is_explained = change.cause.is_some()
                && (outcome == change.outcome || change.outcome == Outcome::Failed);
            let cause = own.and_then(|own| own.cause.as_deref());
            conclude(
                change,
                outcome,
                cause.filter(|_| outcome.is_failure() && !is_explained),
            );
            if outcome == Outcome::Failed && own.is_some() {
                change.witness = witness(head.revision, facts.inputs).or(change.witness.take());
            } else if outcome == Outcome::Trying {
                change.witness = None;
            }
        }
        if let Some((index, rollback)) = rejected.zip(facts.rollback()) {
            take_back(&mut self.all[index], rollback, facts.inputs);
        }
        let change = subject.and_then(|index| self.all.get(index)).cloned();
        (change, self.kept(&[Some(0), published, proposed, rejected]))
    }

    /// The last changes, those at these positions, and the last failures.
    fn kept(self, current: &[Option<usize>]) -> Vec<WorkloadChange> {
        let mut room = 0..MAX_FAILURES;
        let mut kept = Vec::new();
        for (index, mut change) in self.all.into_iter().enumerate() {
            let has_failed = change.outcome.is_failure()
                || change
                    .earlier_outcomes
                    .iter()
                    .any(|earlier| earlier.is_failure());
            let is_needed = current.contains(&Some(index)) || has_failed && room.next().is_some();
            if !is_needed {
                // The names of a Secret's keys serve a repair, and do not belong in a lasting list.
                change.forget_secret_keys();
            }
            if is_needed || index < MAX_CHANGES {
                kept.push(change);
            }
        }
        kept
    }
}

/// The outcome of the published change. `reading` is the state, if it is about that change.
fn of_published(
    facts: &Facts<'_>,
    head: &Head,
    change: &WorkloadChange,
    reading: Option<&Reading>,
) -> Outcome {
    match (reading.map(|reading| reading.state), change.outcome) {
        _ if facts.conditions.reason == Reason::RestartNeeded && change.from.is_some() => {
            Outcome::Untried
        }
        (Some(State::Failing), _) => Outcome::Failed,
        (Some(_), _) if facts.conditions.reason == Reason::OutputRejected => Outcome::Failed,
        _ if change.from.is_none() && change.outcome != Outcome::Failed => change.outcome,
        _ if facts.is_baking() => Outcome::Trying,
        (_, settled @ (Outcome::Passed | Outcome::Promoted))
        | (None, settled @ Outcome::Failed) => settled,
        _ if passed::was_skipped(&rollout_of(&facts.config.spec), head, facts.inputs) => {
            Outcome::Promoted
        }
        (Some(State::Stable), _) if outputs::have_passed(facts) => Outcome::Passed,
        (_, Outcome::Untried) => Outcome::Untried,
        (Some(State::Waiting | State::Trying), _) => Outcome::Trying,
        _ if facts.was_tried(head) => Outcome::Passed,
        _ => Outcome::Untried,
    }
}

fn take_back(change: &mut WorkloadChange, rollback: &RolledBack, inputs: &RolloutInputs) {
    if change.outcome != Outcome::TakenBack {
        change.witness = witness(rollback.revision, inputs).or(change.witness.take());
    }
    roll_back(change, rollback);
}

/// Notes a new rollback in the last status at once. By the end of the run, the pods may have other
/// reports, and the next change may have replaced the record of the rollback in the published
/// Secret.
#[must_use]
pub fn with_rollback(
    account: &Account,
    rollback: &RolledBack,
    inputs: &RolloutInputs,
) -> Option<Account> {
    let mut history = account.changes().to_vec();
    let index = WorkloadChange::position_of(&history, rollback.revision)?;
    let own = history.get_mut(index);
    take_back(
        own.filter(|own| own.outcome != Outcome::TakenBack)?,
        rollback,
        inputs,
    );
    Some(Account {
        history,
        ..account.clone()
    })
}
