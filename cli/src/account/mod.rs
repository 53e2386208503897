//! Prints the operator's account of a config or a protected workload, and decides nothing about it.
//!
//! [`screen`] is the text of `status`, which [`display`] keeps current for `watch`. [`tables`] has
//! the lists, [`view`] what scripts get, and [`commands`] says what a command does to a workload.
//! [`evidence`] reads what the account must not store, and [`freshness`] finds out whether the
//! account is still true.

pub mod commands;
pub mod display;
pub mod evidence;
pub mod freshness;
pub mod layout;
pub mod pod_log;
mod quotes;
pub mod screen;
pub mod tables;
#[cfg(test)]
mod tests;
mod trial;
mod upstream;
pub mod view;
pub mod written;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, ProtectedWorkload, WorkloadChange, WorkloadRef,
    WorkloadState,
};

use self::view::StatusView;
use crate::{
    format::Tone,
    outcome::{ConfigOutcome, condition_is_true},
    protection::argument,
};

/// A config or a workload, together with its account.
#[derive(Clone, Debug, PartialEq)]
pub struct Subject {
    pub namespace: String,
    /// The name of the config.
    pub name: String,
    /// The workload that it protects.
    pub workload: Option<WorkloadRef>,
    /// The published revision.
    pub revision: Option<i64>,
    pub account: Account,
}

impl Subject {
    /// Returns `None` while no operator has written an account.
    pub fn of(config: &DistributedConfig) -> Option<Self> {
        let status = config.status.as_ref()?;
        let mut account = status.account.as_deref()?.clone();
        // An operator that cannot read a config changes nothing but the state and the conditions.
        let is_left_over = condition_is_true(status, "Stalled") || !account.pods.is_empty();
        if account.state == WorkloadState::Unknown && is_left_over {
            let mut conditions = status.conditions.iter();
            let ready = conditions.find(|condition| condition.type_ == "Ready");
            account = without_verdict(account, ready.map(|ready| ready.message.clone()));
        }
        Some(Self::with(config, account))
    }

    /// The same for a protected workload, and `None` for a sidecar's config.
    pub fn protected(config: &DistributedConfig) -> Option<Self> {
        Self::of(config).filter(|subject| subject.workload.is_some())
    }

    /// For a config without an account, its phase and its message stand for one.
    pub fn from_conditions(config: &DistributedConfig, status: &StatusView) -> Self {
        let state = match status.outcome {
            ConfigOutcome::Ready => WorkloadState::Stable,
            ConfigOutcome::InProgress => WorkloadState::Waiting,
            ConfigOutcome::Failed => WorkloadState::Failing,
        };
        let conditions = config.status.iter().flat_map(|status| &status.conditions);
        let since = conditions.map(|one| one.last_transition_time.0).max();
        let account = Account {
            summary: status.phase().to_owned(),
            serving: status.pods.as_ref().map_or_else(
                || "nothing is known of its pods".to_owned(),
                |pods| format!("{} applied", pods.summary),
            ),
            cause: Some(status.message.clone()).filter(|message| !message.is_empty()),
            progress: status
                .candidate
                .as_ref()
                .map(|candidate| candidate.message.clone()),
            ..Account::new(state, Time(since.unwrap_or_default()))
        };
        Self::with(config, account)
    }

    fn with(config: &DistributedConfig, account: Account) -> Self {
        Self {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            workload: config
                .spec
                .workload
                .as_ref()
                .map(ProtectedWorkload::reference),
            revision: config.status.as_ref().and_then(|status| status.revision),
            account,
        }
    }

    /// Names it as messages do: `Deployment shop/web`, or `Config shop/orders`.
    pub fn title(&self) -> String {
        match &self.workload {
            Some(WorkloadRef { kind, name }) => format!("{kind:?} {}/{name}", self.namespace),
            None => format!("Config {}/{}", self.namespace, self.name),
        }
    }

    /// Names it as commands take it.
    pub fn argument(&self) -> String {
        self.workload
            .as_ref()
            .map_or_else(|| self.name.clone(), argument)
    }

    /// A command of the plugin for it, which can be pasted as it is.
    pub fn command(&self, words: &str) -> String {
        format!(
            "`kubectl quorate {words} {} -n {}`",
            self.argument(),
            self.namespace
        )
    }

    /// The failed change that the workload has gone back from, unless something else has happened.
    pub fn reverted_change(&self) -> Option<&WorkloadChange> {
        let account = &self.account;
        let is_about_the_return =
            account.change.as_ref() == account.history.first() && !account.state.needs_person();
        // A change that was only held has reached no pod.
        let has_reached_pods = |change: &&WorkloadChange| change.outcome != ChangeOutcome::Held;
        account
            .reverted_change()
            .filter(has_reached_pods)
            .filter(|_| is_about_the_return && self.workload.is_some())
    }

    /// The change to show. After a return, that is the one which has failed.
    pub fn shown_change(&self) -> Option<&WorkloadChange> {
        self.reverted_change().or(self.account.change.as_ref())
    }

    /// Only pods that run what was deployed are green.
    pub fn tone(&self) -> Tone {
        let lacks_pods =
            self.workload.is_none() && self.account.ready_pods() < self.account.desired;
        match self.account.state {
            WorkloadState::Stable if lacks_pods => Tone::Busy,
            WorkloadState::Stable => Tone::Good,
            state if state.needs_person() => Tone::Bad,
            _ => Tone::Busy,
        }
    }
}

/// Keeps only the history of an outdated account.
fn without_verdict(account: Account, cause: Option<String>) -> Account {
    Account {
        summary: "state unknown".into(),
        serving: "nothing is known of its pods".into(),
        change: None,
        cause,
        next: None,
        way_back: None,
        judged: None,
        bake: None,
        progress: None,
        configs: Vec::new(),
        retry_at: None,
        pods: Vec::new(),
        notes: Vec::new(),
        actions: Vec::new(),
        ..account
    }
}

/// Makes a sentence of a clause.
pub fn sentence(clause: &str) -> String {
    let mut characters = clause.trim_end_matches('.').chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).chain(['.']).collect()
}
