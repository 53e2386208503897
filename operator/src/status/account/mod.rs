//! Tells the owner of a protected workload what is happening to it. Pure.
//!
//! 1. `reading` turns the decision of a run into a state, a cause and a kind of advice.
//! 2. `history` continues the list of changes, and finds the one that the state is about.
//! 3. `pods`, `advice` and `notes` put the rest into words.
//!
//! [`config`] does the same for a sidecar's config, and `read_configs` repeats that for a workload.
//!
//! Guarantees that no text has the value of a variable, an argument or a key, or any output of a
//! container. No decision reads an account.

mod advice;
pub mod config;
mod events;
mod history;
mod notes;
mod plain_pods;
mod pods;
mod read_configs;
mod reading;
mod slow_start;
#[cfg(test)]
mod tests;

use jiff::Timestamp;
use k8s_openapi::{api::events::v1::Event, apimachinery::pkg::apis::meta::v1::Time};
use kube::ResourceExt;
use quorate_crds::{
    Account, BakeProgress, ChangeOutcome, ChangedSource, DistributedConfig, PinEffect, PodVersion,
    RestartStatus, WorkloadChange, WorkloadState,
    head::{Head, hex},
};
use quorate_resolve::Problems;
use sha2::{Digest, Sha256};

use self::{
    history::History,
    reading::{About, Detail, Reading},
};
use super::{
    ConditionSet, Findings, LackingSource, MAX_NOTE_BYTES, count, grounds, truncated, whole_seconds,
};
use crate::{
    Reason,
    decide::{
        ApplyOutcome,
        delivery::rotation::ServingPods,
        facts::{PinnedPod, RolloutInputs, rollout_of},
        pods::{Row, Sides, starts, working_times},
    },
    store::{Log, ObservedWorkload, SourceWrite, protections::HelmRevision},
};

pub use self::{
    events::{occasion, pin_warning, routine_note, state_event, taken_back},
    history::changed_source,
    notes::{add_readers, rejected_sources},
    read_configs::{Neighbour, news_for_readers},
};

/// The limit for a cause or a note, in bytes.
const MAX_TEXT_BYTES: usize = 600;

/// What a run knows of a protected workload.
pub struct Facts<'a> {
    /// Its config, as the run has read it.
    pub config: &'a DistributedConfig,
    /// The conditions that follow from the decision.
    pub conditions: &'a ConditionSet,
    /// The result of the decision.
    pub outcome: &'a ApplyOutcome,
    /// The problems of the sources, while an earlier change is tried.
    pub problems: Option<&'a Problems>,
    /// What was found of the sources.
    pub findings: &'a Findings,
    /// The published revision.
    pub head: &'a Head,
    /// The earlier ones.
    pub log: &'a Log,
    /// The pods, the gates and the time.
    pub inputs: &'a RolloutInputs,
    /// The workload.
    pub workload: &'a ObservedWorkload,
    /// How far it has come with the published revision.
    pub restart: Option<&'a RestartStatus>,
    /// The configs that its sidecars read.
    pub configs: &'a [Neighbour],
    /// The revisions of its Helm release, oldest first.
    pub helm_history: &'a [HelmRevision],
    /// The account of the run before.
    pub previous: Option<&'a Account>,
}

/// An account, and the same in two sentences for conditions, events and notifications.
#[derive(Clone, Debug)]
pub struct Told {
    /// The account.
    pub account: Account,
    /// The outcome with its cause, and then the next step.
    pub message: String,
}

impl Told {
    /// Gives an event these words.
    pub fn word(&self, event: &mut Event) {
        event.note = Some(truncated(&self.message, MAX_NOTE_BYTES));
    }
}

impl Facts<'_> {
    /// The two revisions whose difference [`Self::tell`] needs, if there is a new change.
    #[must_use]
    pub fn revisions_to_compare(&self) -> Option<[i64; 2]> {
        History::continued(self).revisions_to_compare()
    }

    /// Builds the account. `changed` is the difference between those revisions.
    #[must_use]
    pub fn tell(&self, changed: Option<Vec<ChangedSource>>) -> Told {
        let mut history = History::continued(self);
        history.record(changed);
        let reading = Reading::of(self, history.current());
        let change = history.settle(&reading);
        let (state, now) = (reading.state, self.inputs.now);
        let history = history.into_changes();
        let is_return = change
            .as_ref()
            .is_some_and(|change| is_return(change, &history));
        // A return brings the old version.
        let version =
            |pinned: &PinnedPod| match (pods::has_change(self, &reading, pinned), is_return) {
                (true, false) | (false, true) => PodVersion::New,
                _ => PodVersion::Old,
            };
        let pods = pods::groups(self.inputs, version);
        let mut account = Account {
            state,
            since: since(self.previous, (state, change.as_ref()), now),
            summary: String::new(),
            serving: pods::serving(&pods, self.workload.state.desired, &reading),
            cause: (reading.cause.as_deref()).map(|cause| truncated(cause, MAX_TEXT_BYTES)),
            next: advice::next_step(self, &reading, change.as_ref()),
            way_back: (advice::brought_template(self, change.as_ref()) && !is_return)
                .then(|| advice::way_back(self, change.as_ref())),
            judged: self.judged(state, change.as_ref()),
            bake: (state == WorkloadState::Trying).then(|| self.bake()),
            retry_at: self.retry_at().filter(|_| reading.about == About::Rejected),
            desired: count(self.workload.state.desired),
            pods,
            notes: notes::of(self, &reading, change.as_ref()),
            actions: advice::actions(self, &reading, change.as_ref()),
            observed_commands: Account::commands_in(self.config.annotations()),
            progress: None,
            pin: self.pin(),
            users: None,
            uses: Vec::new(),
            lacking_secrets: self
                .without_rotated_secrets()
                .map(|old| old.rotation.secrets.iter().cloned().collect())
                .unwrap_or_default(),
            configs: self.configs.iter().map(Neighbour::describe).collect(),
            history,
            change,
        };
        let is_degraded = reading.detail == Some(Detail::Degraded);
        if is_degraded || (state, reading.about) == (WorkloadState::Failing, About::Pods) {
            read_configs::suspect(&mut account, self.configs);
        }
        let subject = account.change.as_ref().filter(|change| {
            reading.about != About::Pods && change.outcome != ChangeOutcome::First
        });
        let (summary, outcome) = words(&account, subject, &reading);
        account.summary = summary.to_owned();
        Told {
            message: message(&account, outcome),
            account,
        }
    }

    fn pin(&self) -> Option<Box<PinEffect>> {
        let pinned_at = SourceWrite::of(self.config).map(|write| write.at);
        let mut writes =
            (self.lacking()).filter_map(|lacking| self.findings.writes.get(&lacking.source));
        let sources = PinnedSources {
            digest: self.findings.behind_pin.as_deref()?,
            predate_pin: writes
                .all(|write| pinned_at.is_none_or(|pinned_at| write.at <= pinned_at)),
            are_published: self.lacking().next().is_none(),
        };
        sources.effect(self.config, self.previous)
    }

    fn serving_pods(&self) -> Option<ServingPods<'_>> {
        let starts = starts(&rollout_of(&self.config.spec), self.head, self.inputs);
        ServingPods::of(self.head, self.inputs, starts)
    }

    /// The old pods, if some of them lack a Secret that was written while a release was stalled.
    fn without_rotated_secrets(&self) -> Option<ServingPods<'_>> {
        self.serving_pods()
            .filter(|old| old.lacking().next().is_some())
    }

    fn is_baking(&self) -> bool {
        self.head.rollout_state.baking_since.is_some() && self.config.spec.pin.is_none()
    }

    fn sides(&self) -> Sides {
        Sides::of(&rollout_of(&self.config.spec), self.head, self.inputs)
    }

    /// The sources whose changes the published content lacks. They were found before this run's
    /// decision, which may have published those that nothing held.
    fn lacking(&self) -> impl Iterator<Item = &LackingSource> {
        let has_published = matches!(self.outcome, ApplyOutcome::Published { .. });
        let all = self.findings.lacking.iter();
        all.filter(move |lacking| lacking.hold.is_some() || !has_published)
    }

    fn bake(&self) -> BakeProgress {
        let sides = self.sides();
        let tried = working_times(self.head, self.inputs).max();
        let end = |tried: u64| self.inputs.now.as_second() + sides.needed - tried.cast_signed();
        let end = tried.filter(|_| sides.row == Row::Open).map(end);
        BakeProgress {
            seconds: sides.needed,
            ends_at: end.and_then(|end| Timestamp::from_second(end).ok().map(Time)),
        }
    }

    fn retry_at(&self) -> Option<Time> {
        let state = &self.head.rollout_state;
        let due = state.rejected(&state.rolled_back.as_ref()?.hash)?.retry_at;
        let due = due.filter(|due| *due > self.inputs.now && self.config.spec.pin.is_none());
        due.map(|due| Time(whole_seconds(due)))
    }

    fn judged(&self, state: WorkloadState, change: Option<&WorkloadChange>) -> Option<String> {
        let change = change.filter(|_| !state.needs_person())?;
        let tries_releases = self.config.spec.workload.as_ref()?.releases;
        let is_restart = change.fields == [WorkloadChange::RESTART];
        match change.outcome {
            ChangeOutcome::Trying | ChangeOutcome::Passed | ChangeOutcome::Promoted => {
                grounds::line(self.config, self.head, self.inputs)
            }
            ChangeOutcome::Untried
                if change.sources.is_empty() && !tries_releases && !is_restart =>
            {
                Some(
                    "not judged, because only `quorate.io/protect: releases` tries a pod spec"
                        .into(),
                )
            }
            _ => None,
        }
    }
}

/// What the sources of a pinned config have.
struct PinnedSources<'a> {
    digest: &'a str,
    /// Whether they had it before the pin. This counts only when the pin is first seen.
    predate_pin: bool,
    are_published: bool,
}

impl PinnedSources<'_> {
    /// Whoever sets a pin means to keep the sources of that time away. Whoever writes later may not
    /// know of it.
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

/// The account of a config or a workload that the operator does not judge now. It keeps the
/// history.
#[must_use]
pub fn without_verdict(
    (config, previous): (&DistributedConfig, Option<&Account>),
    conditions: &ConditionSet,
    inputs: Option<&RolloutInputs>,
    now: Timestamp,
) -> Told {
    let desired = inputs.and_then(|inputs| Some(inputs.workload.as_ref()?.state.desired));
    let (state, next) = match (conditions.ready, conditions.reason) {
        (None, _) | (_, Reason::OverBudget) => (
            WorkloadState::Unknown,
            Some(
                "look at the pods yourself, and at Quorate's installation with `kubectl quorate \
                 check`"
                    .to_owned(),
            ),
        ),
        _ => (WorkloadState::Unprotected, None),
    };
    let reading = Reading::new(state, About::Pods);
    let pods = inputs.map(|inputs| pods::groups(inputs, |_| PodVersion::New));
    let pods = pods.unwrap_or_default();
    // A run that fails at its end has left an account in between, which nobody has seen.
    let shown = config
        .status
        .as_ref()
        .and_then(|status| status.account.as_deref());
    let shown = shown.filter(|shown| shown.state == state);
    let mut account = Account {
        serving: desired.map_or_else(
            || "nothing is known of its pods".to_owned(),
            |desired| pods::serving(&pods, desired, &reading),
        ),
        cause: Some(truncated(&conditions.message, MAX_TEXT_BYTES)),
        next,
        desired: count(desired.unwrap_or_default()),
        pods,
        observed_commands: Account::commands_in(config.annotations()),
        pin: previous
            .filter(|_| config.spec.pin.is_some())
            .and_then(|known| known.pin.clone()),
        history: previous.map(Account::changes).unwrap_or_default().to_vec(),
        ..Account::new(state, since(shown.or(previous), (state, None), now))
    };
    let (summary, mut outcome) = words(&account, None, &reading);
    if config.spec.workload.is_none() {
        "Quorate cannot check the config, and the pods keep their files".clone_into(&mut outcome);
    }
    account.summary = summary.to_owned();
    Told {
        message: message(&account, outcome),
        account,
    }
}

/// Whether a change takes the pods back from a failed one. A held change has reached none of them.
fn is_return(change: &WorkloadChange, history: &[WorkloadChange]) -> bool {
    let before = history.get(1).map(|before| before.outcome);
    change.outcome == ChangeOutcome::Reverted && before != Some(ChangeOutcome::Held)
}

/// A state begins anew with each change.
fn since(
    previous: Option<&Account>,
    (state, change): (WorkloadState, Option<&WorkloadChange>),
    now: Timestamp,
) -> Time {
    let same = previous.filter(|known| {
        let made_at = |change: &WorkloadChange| change.time.clone();
        known.state == state && known.change.as_ref().map(made_at) == change.map(made_at)
    });
    same.map_or_else(|| Time(whole_seconds(now)), |known| known.since.clone())
}

/// The state in a few words, and as a clause.
fn words(
    account: &Account,
    change: Option<&WorkloadChange>,
    reading: &Reading,
) -> (&'static str, String) {
    use WorkloadState as State;
    let alone = |summary, clause: &str| (summary, clause.to_owned());
    let subject = change.map_or_else(|| "a change".to_owned(), WorkloadChange::subject);
    let about = |summary, predicate: &str| (summary, format!("{subject} {predicate}"));
    let is_return = change.is_some_and(|change| is_return(change, &account.history));
    match account.state {
        _ if let Some(detail) = reading.detail => match detail {
            Detail::AwaitsCopies => alone(
                "waiting for its first copies",
                "the pods have no copies yet",
            ),
            Detail::HasStrays => alone(
                "pods are outdated",
                "pods may run other content than was deployed",
            ),
            Detail::Degraded => alone("some pods are unhealthy", "some pods are unhealthy"),
        },
        State::Halted if account.desired == 0 => about(
            "release halted",
            "has failed, and the next pods would get it",
        ),
        State::Stable if is_return => alone(
            "back on the earlier version",
            "the pods run the earlier version again",
        ),
        State::Stable => alone("up to date", "the pods run what was deployed"),
        State::Waiting | State::Trying | State::RollingOut if is_return => alone(
            "going back to the earlier version",
            "the pods are going back to the earlier version",
        ),
        State::Waiting | State::RollingOut if change.is_none() => {
            alone("starting pods", "the workload is starting pods")
        }
        State::Trying | State::RollingOut if reading.is_stuck => {
            about("a new pod cannot start", "is stuck")
        }
        State::Waiting => about("change waiting", "is waiting"),
        State::Trying => about("trying a change", "is being tried on the first pods"),
        State::RollingOut => about("rolling out", "is being rolled out"),
        State::Halted if reading.old_pods_fail => about(
            "failing, with a release halted",
            "is halted, and the workload is failing",
        ),
        State::Halted => about("release halted", "is halted, and the old pods keep serving"),
        State::TakenBack => about("change taken back", "was taken back"),
        State::Held => about("change held", "is held back from the pods"),
        State::Failing if reading.about == About::Rejected => {
            about("failing", "was taken back, but pods still have it")
        }
        State::Failing if change.is_some() => about("failing", "is failing, and was not stopped"),
        State::Failing => alone("failing", "pods are failing"),
        State::SecretsDiffer => alone(
            "out of step with another workload",
            "a Secret differs between two workloads",
        ),
        State::Unprotected => alone("not protected", "the workload is not protected"),
        State::Unknown => alone("state unknown", "Quorate cannot check the workload"),
    }
}

fn message(account: &Account, mut outcome: String) -> String {
    match (&account.cause, &account.judged) {
        (Some(cause), _) => outcome += &format!(": {cause}"),
        (None, Some(judged)) if account.state == WorkloadState::Stable => {
            outcome += &format!("; {judged}");
        }
        (None, _) => {}
    }
    with_next_step(outcome, account.next.as_deref())
}

fn with_next_step(outcome: String, next: Option<&str>) -> String {
    match next.and_then(|next| next.split_at_checked(1)) {
        Some((first, rest)) => format!("{outcome}. {}{rest}.", first.to_uppercase()),
        None => outcome,
    }
}
