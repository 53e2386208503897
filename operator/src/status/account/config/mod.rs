//! Tells the owner of a sidecar's config whether the pods have what was written. Pure.
//!
//! 1. `changes` continues the list of changes, and `edit` names the keys and layers of a new one.
//! 2. `reading` turns the decision of a run into a state, a cause and a kind of advice.
//! 3. `readers` and `advice` put the rest into words.
//! 4. `uses`, `users` and `secrets` tell of other configs, and of Secrets that wait.

mod advice;
mod changes;
mod edit;
mod readers;
mod reading;
mod secrets;
mod users;
mod uses;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, PinEffect, RolledBack, Strategy, WorkloadChange,
    WorkloadState as State, head::Head,
};
use quorate_resolve::{Problems, difference::ChangedKeys};

pub use self::changes::with_rollback;
use self::{
    advice::Advice,
    changes::Changes,
    readers::Readers,
    reading::{About, Reading},
};
use super::{MAX_TEXT_BYTES, PinnedSources, Told, since, with_next_step};
use crate::{
    decide::{
        ApplyOutcome, Desired,
        facts::{Progress, RolloutInputs, rollout_of},
    },
    status::{
        ConditionSet, DeliveryInputs, Findings, Independence, MAX_MESSAGE_BYTES, count, grounds,
        health::{self, Troubles},
        truncated, whole_seconds,
    },
    store::{Family, HeadSnapshot, SourceSnapshot},
};

/// What a config's layers and sources have now.
pub struct Written {
    /// Their files, or why pods cannot get any.
    pub content: Result<Desired, Problems>,
    /// The hash of the inputs, which also identifies a change without files.
    pub inputs: String,
    /// The sources.
    pub sources: SourceSnapshot,
}

impl Written {
    fn hash(&self) -> Option<&String> {
        Some(&self.content.as_ref().ok()?.hash)
    }

    fn is(&self, hash: &str, inputs: Option<&String>) -> bool {
        (self.content.as_ref()).is_ok_and(|content| content.is_known_as(hash, inputs))
    }

    /// A pinned config goes on without the decision of its other clusters.
    fn is_unknown(&self) -> bool {
        self.content
            .as_ref()
            .is_err_and(|problems| problems.0.is_empty())
    }
}

/// What a run knows of a sidecar's config.
pub struct Facts<'a> {
    /// The config, as the run has read it.
    pub config: &'a DistributedConfig,
    /// The conditions that follow from the decision.
    pub conditions: &'a ConditionSet,
    /// The result of the decision.
    pub outcome: &'a ApplyOutcome,
    /// The progress of a rollout or a bake time.
    pub progress: Option<&'a Progress>,
    /// What was found of the sources.
    pub findings: &'a Findings,
    /// What they have.
    pub written: &'a Written,
    /// The revisions.
    pub snapshot: &'a HeadSnapshot,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
    /// Outputs and restarts.
    pub delivery: &'a DeliveryInputs,
    /// The account of the run before.
    pub previous: Option<&'a Account>,
    /// The configs that use this one.
    pub users: &'a Family,
    /// Whether one of them waits for its trials.
    pub is_awaited: bool,
}

impl Facts<'_> {
    /// The revision that [`Self::tell`] needs compared with what was written, if that is new.
    #[must_use]
    pub fn revision_to_compare(&self) -> Option<i64> {
        Changes::continued(self).base_of_new_change()
    }

    /// Builds the account. `changed` is the result of that comparison, as far as it is known.
    #[must_use]
    pub fn tell(&self, changed: ChangedKeys) -> Told {
        let mut changes = Changes::continued(self);
        let pin = self.pin(changes.has_written());
        changes.record(changed);
        let readers = Readers::of(self);
        let troubles = self.head().map(|head| Troubles::of(head, self.inputs));
        let reading = Reading::of(self, &readers, troubles.as_ref(), pin.as_deref());
        let (change, history) = changes.settle(&reading, pin.as_deref());
        let (state, subject) = (reading.state, change.as_ref());
        let (summary, outcome) = words(self, &reading, subject);
        let account = Account {
            summary: summary.to_owned(),
            serving: readers.serving(&reading),
            cause: (reading.cause.as_deref()).map(|cause| truncated(cause, MAX_TEXT_BYTES)),
            next: (reading.advice.as_ref()).map(|advice| advice.next_step(self.config, subject)),
            judged: self.judged(subject).filter(|_| state == State::Stable),
            progress: self.progress(),
            retry_at: self.retry_at().filter(|_| state == State::TakenBack),
            desired: count(readers.len()),
            pods: readers.groups(&reading),
            notes: self.notes(&reading, &readers, &history),
            actions: advice::actions(self, &reading),
            observed_commands: Account::commands_in(self.config.annotations()),
            change: change.clone(),
            // Most configs are at rest, and the operator holds the status of each.
            history: if history == change.as_slice() {
                Vec::new()
            } else {
                history
            },
            pin,
            users: users::count(self).map(Box::new),
            uses: uses::files(self, &reading, &readers),
            ..Account::new(
                state,
                since(self.previous, (state, subject), self.inputs.now),
            )
        };
        // A list of problems is longer than the cause of an account may be.
        let cause =
            (reading.cause.as_deref()).map(|cause| truncated(cause, MAX_MESSAGE_BYTES * 3 / 4));
        let progress = account
            .progress
            .clone()
            .filter(|_| reading.about == About::Tried);
        let details: Vec<_> = [progress, cause].into_iter().flatten().collect();
        let outcome = match (details.join("; "), &account.judged) {
            (details, _) if !details.is_empty() => format!("{outcome}: {details}"),
            (_, Some(judged)) => format!("{outcome}; {judged}"),
            (_, None) => outcome,
        };
        Told {
            message: with_next_step(outcome, account.next.as_deref()),
            account,
        }
    }

    fn head(&self) -> Option<&Head> {
        self.snapshot.head()
    }

    fn rollback(&self) -> Option<&RolledBack> {
        let standing = self
            .independence()
            .and_then(|found| found.rollback.as_ref());
        standing.or(self.head()?.rollout_state.rolled_back.as_ref())
    }

    fn independence(&self) -> Option<&Independence> {
        self.findings.independence.as_deref()
    }

    fn is_baking(&self) -> bool {
        self.snapshot.baking_since().is_some()
            && self
                .head()
                .is_some_and(|head| !head.is_pinned(&self.config.spec))
    }

    /// Whether the published files are what was written.
    fn is_published(&self) -> bool {
        (self.head()).is_some_and(|head| self.written.is(&head.hash, head.inputs.as_ref()))
    }

    /// The revision in which pods have had what was written, before it was taken back.
    fn withdrawn_revision(&self) -> Option<i64> {
        let written = self.written;
        let rejected =
            (self.rollback()).filter(|last| written.is(&last.hash, last.inputs.as_ref()));
        let last_change = self
            .snapshot
            .log
            .iter()
            .rfind(|(_, entry)| entry.restored.is_none());
        let undone =
            last_change.filter(|(_, entry)| written.is(&entry.hash, entry.inputs.as_ref()));
        (rejected.map(|last| last.revision)).or(undone.map(|(revision, _)| *revision))
    }

    fn pin(&self, is_listed: bool) -> Option<Box<PinEffect>> {
        self.config.spec.pin.as_ref()?;
        if self.written.is_unknown() {
            return self.previous?.pin.clone();
        }
        let stuck = self.independence().and_then(Independence::behind_pin);
        let sources = PinnedSources {
            digest: stuck
                .as_ref()
                .or(self.written.hash())
                .unwrap_or(&self.written.inputs),
            predate_pin: is_listed || self.withdrawn_revision().is_some(),
            are_published: self.is_published(),
        };
        sources.effect(self.config, self.previous)
    }

    fn progress(&self) -> Option<String> {
        // The run that publishes has the progress of the candidate.
        let progress = self
            .progress
            .filter(|_| matches!(self.outcome, ApplyOutcome::NoOp(_)));
        let message = progress.map(|progress| truncated(&progress.message, MAX_TEXT_BYTES));
        match self.snapshot.active_rollout() {
            Some(_) => message,
            None => self
                .is_baking()
                .then(|| message.unwrap_or_else(|| "baking".into())),
        }
    }

    fn retry_at(&self) -> Option<Time> {
        let due = self
            .head()?
            .rollout_state
            .rejected(&self.rollback()?.hash)?
            .retry_at?;
        (due > self.inputs.now && self.config.spec.pin.is_none()).then(|| Time(whole_seconds(due)))
    }

    fn judged(&self, change: Option<&WorkloadChange>) -> Option<String> {
        let is_return = change.is_some_and(|change| change.outcome == ChangeOutcome::Reverted);
        let (head, rollout) = (
            self.head().filter(|_| !is_return)?,
            rollout_of(&self.config.spec),
        );
        health::untried(&rollout, head, self.inputs)
            .or_else(|| grounds::line(self.config, head, self.inputs))
    }

    /// Whether a vote, a canary or a gate has judged the published revision.
    fn was_tried(&self, head: &Head) -> bool {
        let rollout = rollout_of(&self.config.spec);
        (rollout.strategy != Strategy::Immediate || !rollout.gates.is_empty())
            && health::untried(&rollout, head, self.inputs).is_none()
    }

    /// Says so if the pods have the files of another cluster's layers.
    fn other_cluster(&self) -> Option<String> {
        let cluster = self.findings.decided_by.as_ref()?;
        self.is_published().then(|| {
            format!(
                "the files come from cluster {cluster}, which has made the last change, and not \
                 from this cluster's layers; values that differ between clusters belong in a \
                 second config"
            )
        })
    }

    fn notes(
        &self,
        reading: &Reading,
        readers: &Readers<'_>,
        changes: &[WorkloadChange],
    ) -> Vec<String> {
        let spec = &self.config.spec;
        let is_lacking = |last: &&WorkloadChange| {
            reading.about != About::Written
                && !self.is_published()
                && !self
                    .independence()
                    .is_some_and(Independence::lacks_only_values)
                && changes::revision_of(last).is_none()
        };
        let lacking = changes.first().filter(is_lacking).map(|last| {
            let problems = self.written.content.as_ref().err();
            let reason = problems.map(|problems| format!(": {problems}"));
            format!(
                "the pods lack {}{}",
                last.subject(),
                reason.unwrap_or_default()
            )
        });
        let is_ungated =
            reading.advice == Some(Advice::Undo) && rollout_of(spec).health_gate().is_none();
        let is_about_pin = matches!(
            reading.advice,
            Some(Advice::Unpin | Advice::CorrectAndUnpin)
        );
        let is_paused_at_rest = self.inputs.control.paused
            && rollout_of(spec).strategy != Strategy::Immediate
            && self.snapshot.active_rollout().is_none();
        let all = [
            lacking,
            (spec.pin.is_some() && !is_about_pin).then(|| {
                let unpin = advice::command(self.config, "unpin");
                format!("a pin keeps later changes from the pods until {unpin}")
            }),
            (spec.suspend && reading.advice != Some(Advice::Unsuspend))
                .then(|| "`spec.suspend` keeps later changes from the pods".to_owned()),
            is_paused_at_rest.then(|| {
                format!(
                    "rollouts are paused until {}",
                    advice::command(self.config, "resume")
                )
            }),
            is_ungated.then(|| {
                "the config has no health gate; with spec.selector, rollout.bakeTime and a \
                 podsReady gate, such a change is taken back by itself"
                    .to_owned()
            }),
            self.other_cluster(),
            readers.without_access().filter(|note| {
                reading.advice != Some(Advice::GrantAccess) && reading.cause.as_ref() != Some(note)
            }),
            readers.strangers(),
            secrets::waiting(self, reading, changes.first()),
            uses::awaited(self),
            users::trial(self),
        ];
        let shown = self.rollback().filter(|_| reading.about == About::Rejected);
        let of_values = self
            .independence()
            .map(|found| found.notes(shown.map(|last| last.revision)));
        all.into_iter()
            .flatten()
            .chain(of_values.into_iter().flatten())
            .map(|note| truncated(&note, MAX_TEXT_BYTES))
            .collect()
    }
}

/// The note of a rollback's event, which comes before its account.
#[must_use]
pub fn taken_back(
    config: &DistributedConfig,
    head: &Head,
    account: Option<&Account>,
    rollback: &RolledBack,
) -> String {
    let mut all = account.into_iter().flat_map(Account::changes);
    let change = all.find(|change| changes::revision_of(change) == Some(rollback.revision));
    let next = Advice::after(head, rollback).next_step(config, change);
    let outcome = format!(
        "{} {}: {}",
        subject(change),
        was_taken_back(rollback),
        rollback.reason
    );
    with_next_step(outcome, Some(&next))
}

/// The number tells the tries of one change apart.
fn was_taken_back(rollback: &RolledBack) -> String {
    format!("was taken back (revision {})", rollback.revision)
}

fn subject(change: Option<&WorkloadChange>) -> String {
    change.map_or_else(|| "a change".to_owned(), WorkloadChange::subject)
}

/// The state in a few words, and as a clause.
fn words(
    facts: &Facts<'_>,
    reading: &Reading,
    change: Option<&WorkloadChange>,
) -> (&'static str, String) {
    let alone = |summary, clause: &str| (summary, clause.to_owned());
    let about = |summary, predicate: &str| (summary, format!("{} {predicate}", subject(change)));
    match (reading.state, reading.about) {
        _ if facts.head().is_none() => alone("without files", "there are no files yet"),
        (State::Stable, _) => alone("up to date", "the files are up to date"),
        (State::TakenBack, About::Rejected) if let Some(rollback) = facts.rollback() => {
            about("change taken back", &was_taken_back(rollback))
        }
        (State::TakenBack, _) => about("change taken back", "was taken back"),
        (State::Held, About::Published) => about("change held", "is not delivered"),
        (State::Held, _) => about("change held", "is held back from the pods"),
        (State::Failing, About::Pods) => alone("failing", "pods are failing"),
        (State::Failing, About::Rejected) => {
            about("failing", "was taken back, but pods still fail")
        }
        (State::Failing, _) if change.is_none() => {
            alone("failing", "the files do not work in all pods")
        }
        (State::Failing, _) => about("failing", "does not work in all pods"),
        (State::Trying, About::Tried) => about("trying a change", "is being tried"),
        (_, About::Tried) => about("rollout paused", "waits for a person"),
        (_, About::Written) => about("change waiting", "is waiting"),
        _ => alone("reaching the pods", "the files have yet to reach all pods"),
    }
}
