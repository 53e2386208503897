//! Tells the owner of a config or a protected workload what is happening to it. Pure.
//!
//! 1. [`config`] or [`workload`] decides the state, as a `Reading`. They differ in their evidence
//!    and in what counts as one change.
//! 2. The same module continues the `history`, and describes the `pods`.
//! 3. `Builder` derives the summary, the cause and the message of the conditions from the reading,
//!    and `advice` words its next step. `waits` finds one for a wait that is late.
//!
//! Guarantees that no text has the value of a variable, an argument or a key, or any output of a
//! container. No decision reads this status.

mod advice;
pub mod config;
mod events;
mod history;
mod pods;
mod reading;
mod refused_pods;
#[cfg(test)]
mod tests;
mod waits;
pub mod workload;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube_core::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, DistributedConfigSpec, PinEffect, RolledBack,
    WorkloadChange, WorkloadState as State,
    head::{Head, hex},
};
use sha2::{Digest, Sha256};

use self::{
    advice::{Advice, Terms},
    reading::{About, Detail, Reading},
    waits::Wait,
};
pub use self::{
    events::{occasion, routine_note, state_event, taken_back},
    history::changed_source,
};
use super::{
    ConditionSet, MAX_MESSAGE_BYTES, conditions::stalled, requests, shown_account, truncated,
    whole_seconds,
};
use crate::{
    Reason,
    decide::facts::{RolloutInputs, Times},
    observed::Answer,
};

/// The limit for a cause or a note, in bytes.
const MAX_TEXT_BYTES: usize = 600;

/// A status, and the conditions that say the same in two sentences.
#[derive(Clone, Debug)]
pub struct Told {
    /// The status.
    pub account: Account,
    /// The conditions. Their message has the outcome with its cause, and then the next step.
    pub conditions: ConditionSet,
    /// What a chat gets in place of a message that may quote the output of a check or a hook.
    pub without_output: Option<String>,
    /// The time after which the status is outdated, even if nothing happens.
    pub recheck_after: Option<Duration>,
    /// Whether a workload has a change that goes on by itself, and has yet to pass.
    pub is_pending: bool,
    /// What the Helm release that waits for a workload is told; `None` leaves Helm to its own view.
    pub answer: Option<Answer>,
}

impl Told {
    /// Stalls a config whose pin or suspension keeps a later change from the pods, because the
    /// deploy of that change would otherwise succeed without effect. `has_later_change` says
    /// whether the sources have a change that no rollout has begun with.
    fn with_stall(mut self, spec: &DistributedConfigSpec, has_later_change: bool) -> Self {
        let is_held = match spec.pin {
            Some(_) => self.account.has_change_behind_pin(),
            None => has_later_change,
        };
        let ConditionSet { ready, reason, .. } = self.conditions;
        if is_held && ready == Some(true) && matches!(reason, Reason::Pinned | Reason::Suspended) {
            self.conditions = stalled(reason, self.conditions.message);
        }
        self
    }
}

/// Derives from a state the parts of the status that all configs and workloads have in common.
struct Builder<'a> {
    config: &'a DistributedConfig,
    conditions: &'a ConditionSet,
    previous: Option<&'a Account>,
    /// The rollback that keeps a change from the pods.
    rollback: Option<(&'a Head, &'a RolledBack)>,
    reading: &'a Reading,
    now: Timestamp,
}

impl Builder<'_> {
    const fn is_config(&self) -> bool {
        self.config.spec.workload.is_none()
    }

    /// The status with only the state filled in. The time of a state begins anew with each change.
    fn begin(&self, change: Option<&WorkloadChange>) -> Account {
        let Reading { state, cause, .. } = self.reading;
        let same = self.previous.filter(|known| {
            let made_at = |change: &WorkloadChange| change.time.clone();
            known.state == *state && known.change.as_ref().map(made_at) == change.map(made_at)
        });
        let since = same.map_or(self.now, |known| known.since.0);
        Account {
            cause: (cause.as_deref()).map(|cause| truncated(cause, MAX_TEXT_BYTES)),
            retry_at: self.retry_at(),
            observed_commands: Account::commands_in(self.config.annotations()),
            change: change.cloned(),
            ..Account::new(*state, Time(whole_seconds(since)))
        }
    }

    fn retry_at(&self) -> Option<Time> {
        let (head, rollback) = self.rollback?;
        let due = head.rollout_state.rejection_of(rollback)?.retry_at?;
        let is_shown = self.reading.about == About::Rejected
            && (!self.is_config() || self.reading.state == State::TakenBack);
        let is_ahead = due > self.now && self.config.spec.pin.is_none();
        (is_shown && is_ahead).then(|| Time(whole_seconds(due)))
    }

    /// Completes a status whose pods are known: with the next step of a wait that is late, and with
    /// the failure of requests.
    fn finish_with_pods(&self, mut account: Account, head: Option<&Head>, wait: &Wait<'_>) -> Told {
        let until_late = wait.advise(&mut account, &Terms::of(self.config, None));
        let failure = head.and_then(|head| requests::failure(self.config, head, wait.inputs));
        let failure = failure.filter(|_| account.ready_pods() > 0);
        account.serving += failure.as_deref().unwrap_or_default();
        let until_outdated =
            failure.map(|_| Duration::from_secs(Times::STILL_DOWN.cast_unsigned()));
        Told {
            recheck_after: until_late.into_iter().chain(until_outdated).min(),
            ..self.finish(account)
        }
    }

    /// Adds the summary and the conditions to a status that has all its details.
    fn finish(&self, mut account: Account) -> Told {
        let (summary, outcome) = self.words(&account);
        // A config's list of problems may be longer than the cause in the status may be. So the
        // message of the conditions takes the cause from the reading, with a higher limit.
        let cause = match &self.reading.cause {
            Some(cause) if self.is_config() => Some(truncated(cause, MAX_MESSAGE_BYTES * 3 / 4)),
            _ => account.cause.clone(),
        };
        let progress = (account.progress.clone()).filter(|_| self.reading.about == About::Tried);
        let without_output =
            (self.reading.without_output.as_ref()).map(|cause| format!("{outcome}: {cause}"));
        let details: Vec<_> = [progress, cause].into_iter().flatten().collect();
        let outcome = match (details.join("; "), &account.judged) {
            (details, _) if !details.is_empty() => format!("{outcome}: {details}"),
            (_, Some(judged)) if account.state == State::Stable => format!("{outcome}; {judged}"),
            _ => outcome,
        };
        summary.clone_into(&mut account.summary);
        let conditions = ConditionSet {
            message: with_next_step(outcome, account.next.as_deref()),
            ..self.conditions.clone()
        };
        Told {
            account,
            conditions,
            without_output,
            recheck_after: None,
            is_pending: false,
            answer: None,
        }
    }

    /// The state in a few words, and as a clause.
    fn words(&self, account: &Account) -> (&'static str, String) {
        use State::{Failing, Halted, Held, RollingOut, Stable, TakenBack, Trying, Waiting};
        let (reading, is_config) = (self.reading, self.is_config());
        let change = (account.change.as_ref()).filter(|change| {
            reading.about != About::Pods && change.outcome != ChangeOutcome::First
        });
        let is_return = !is_config && change.is_some_and(|of| is_return(of, &account.history));
        let subject = change.map_or_else(|| "a change".to_owned(), WorkloadChange::subject);
        let about = |predicate: &str| format!("{subject} {predicate}");
        let unchecked =
            is_config.then_some("Quorate cannot check the config, and the pods keep their files");
        #[rustfmt::skip]
        let (summary, clause): (_, &str) = match (reading.state, reading.about) {
            _ if let Some(detail) = reading.detail => match detail {
                Detail::NoFiles => ("without files", "there are no files yet"),
                Detail::AwaitsReader => ("change waiting", &about("is waiting")),
                Detail::AwaitsCopies => ("waiting for its first copies", "the pods have no copies yet"),
                Detail::HasStrays => ("pods are outdated", "pods may run other content than was deployed"),
                Detail::Degraded => ("some pods are unhealthy", "some pods are unhealthy"),
            },
            (Stable, _) if is_config => ("up to date", "the files are up to date"),
            (Stable, _) if is_return => ("back on the earlier version", "the pods run the earlier version again"),
            (Stable, _) => ("up to date", "the pods run what was deployed"),
            (Trying, About::Tried) => ("trying a change", &about("is being tried")),
            (Waiting, About::Tried) => ("rollout paused", &about("waits for a person")),
            (Waiting | Trying, About::Current) if is_config => ("reaching the pods", "the files have yet to reach all pods"),
            (Waiting | Trying | RollingOut, _) if is_return => ("going back to the earlier version", "the pods are going back to the earlier version"),
            (Waiting | RollingOut, _) if change.is_none() && !is_config => ("starting pods", "the workload is starting pods"),
            (Trying | RollingOut, _) if reading.is_stuck => ("a new pod cannot start", &about("is stuck")),
            (Waiting, _) => ("change waiting", &about("is waiting")),
            (Trying, _) => ("trying a change", &about("is being tried on the first pods")),
            (RollingOut, _) => ("rolling out", &about("is being rolled out")),
            (Halted, _) if account.desired == 0 => ("release halted", &about("has failed, and the next pods would get it")),
            (Halted, _) if reading.old_pods_fail => ("failing, with a release halted", &about("is halted, and the workload is failing")),
            (Halted, _) => ("release halted", &about("is halted, and the old pods keep serving")),
            (TakenBack, About::Rejected) if let Some((_, rollback)) = self.rollback => ("change rolled back", &about(&was_taken_back(self.config, rollback))),
            (TakenBack, _) => ("change rolled back", &about("was rolled back")),
            (Held, About::Current) if is_config => ("change held", &about("is not delivered")),
            (Held, _) => ("change held", &about("is held back from the pods")),
            (Failing, About::Rejected) if is_config => ("failing", &about("was rolled back, but pods still fail")),
            (Failing, About::Rejected) => ("failing", &about("was rolled back, but pods still have it")),
            (Failing, _) if is_config && change.is_some() => ("failing", &about("does not work in all pods")),
            (Failing, _) if change.is_some() => ("failing", &about("is failing, and was not stopped")),
            (Failing, About::Current) if is_config => ("failing", "the files do not work in all pods"),
            (Failing, _) => ("failing", "pods are failing"),
            (State::SecretsDiffer, _) => ("out of step with another workload", "a Secret differs between two workloads"),
            (State::Unprotected, _) => ("not protected", unchecked.unwrap_or("the workload is not protected")),
            (State::Unknown, _) => ("state unknown", unchecked.unwrap_or("Quorate cannot check the workload")),
        };
        (summary, clause.to_owned())
    }
}

/// Says that a change was rolled back. For a config, the number of the revision tells the tries of
/// one change apart.
fn was_taken_back(config: &DistributedConfig, rollback: &RolledBack) -> String {
    match config.spec.workload {
        Some(_) => "was rolled back".to_owned(),
        None => format!("was rolled back (revision {})", rollback.revision),
    }
}

/// What the sources of a pinned config have.
struct PinnedSources<'a> {
    digest: &'a str,
    /// Whether the sources had this content before the pin. This counts only when the pin is first
    /// seen.
    predate_pin: bool,
    /// Whether another digest only means that other merge rules have rendered the same sources.
    are_only_rendered_anew: bool,
    are_published: bool,
}

impl PinnedSources<'_> {
    /// What the pin keeps from the pods. Whoever sets a pin means to keep the sources of that time
    /// away, but whoever writes later may not know of the pin. So only a later change counts as
    /// held.
    fn effect(
        &self,
        config: &DistributedConfig,
        previous: Option<&Account>,
    ) -> Option<Box<PinEffect>> {
        let (revision, digest) = (
            config.spec.pin.as_ref()?.revision,
            short_digest(self.digest),
        );
        let known = previous.and_then(|account| account.pin.as_deref());
        let sources = match known.filter(|known| known.revision == revision) {
            Some(known) if self.are_only_rendered_anew && !known.holds_change => {
                Some(digest.clone())
            }
            Some(known) => known.sources.clone(),
            None => self.predate_pin.then(|| digest.clone()),
        };
        Some(Box::new(PinEffect {
            revision,
            holds_change: !self.are_published && sources != Some(digest),
            sources,
        }))
    }
}

fn short_digest(text: &str) -> String {
    hex(&Sha256::digest(text)[..8])
}

/// The status of a config or a workload that the operator does not judge now. The list of changes
/// is kept.
#[must_use]
pub fn without_verdict(
    (config, previous): (&DistributedConfig, Option<&Account>),
    conditions: &ConditionSet,
    inputs: Option<&RolloutInputs>,
    now: Timestamp,
) -> Told {
    let (state, advice) = match (conditions.ready, conditions.reason) {
        (None, _) | (_, Reason::OverBudget) => (State::Unknown, Some(Advice::CheckInstallation)),
        _ => (State::Unprotected, None),
    };
    let cause = truncated(&conditions.message, MAX_TEXT_BYTES);
    let reading = Reading::new(state, About::Pods, &cause, advice);
    // A run that fails at its end leaves a status in memory that was never written. So the shown
    // status is preferred if it has the same state, and the state keeps its time.
    let shown = shown_account(config);
    let builder = Builder {
        config,
        conditions,
        previous: shown.filter(|shown| shown.state == state).or(previous),
        rollback: None,
        reading: &reading,
        now,
    };
    let mut account = Account {
        serving: "nothing is known of its pods".to_owned(),
        next: (reading.advice.as_ref()).map(|advice| advice.next_step(&Terms::of(config, None))),
        pin: previous
            .filter(|_| config.spec.pin.is_some())
            .and_then(|known| known.pin.clone()),
        history: previous.map_or_default(Account::changes).to_vec(),
        ..builder.begin(None)
    };
    if let Some(inputs) = inputs {
        workload::count_pods(&mut account, inputs, &reading);
    }
    builder.finish(account)
}

/// Whether a change returns the pods from a failed change to the earlier version. A held change has
/// reached no pod, so its revert is not such a return.
fn is_return(change: &WorkloadChange, history: &[WorkloadChange]) -> bool {
    let before = history.get(1).map(|before| before.outcome);
    change.outcome == ChangeOutcome::Reverted && before != Some(ChangeOutcome::Held)
}

fn with_next_step(outcome: String, next: Option<&str>) -> String {
    match next.and_then(|next| next.split_at_checked(1)) {
        Some((first, rest)) => format!("{outcome}. {}{rest}.", first.to_uppercase()),
        None => outcome,
    }
}
