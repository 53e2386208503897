//! Prints the operator's account of a protected workload, and decides nothing about it.
//!
//! [`screen`] is the text of `status`, which [`display`] keeps current for `watch`. [`tables`] has
//! the lists, and [`commands`] says what a command does to a workload. [`evidence`] reads what the
//! account must not store, and [`freshness`] finds out whether the account is still true.

pub mod commands;
pub mod display;
pub mod evidence;
pub mod freshness;
pub mod layout;
pub mod screen;
pub mod status;
pub mod tables;
#[cfg(test)]
mod tests;

use kube::ResourceExt;
use quorate_crds::{
    Account, ChangeOutcome, DistributedConfig, WorkloadChange, WorkloadRef, WorkloadState,
};

use crate::{format::Tone, protection::argument};

/// A workload together with its account.
#[derive(Clone, Debug, PartialEq)]
pub struct Protected {
    pub namespace: String,
    pub workload: WorkloadRef,
    pub account: Account,
}

impl Protected {
    /// Returns `None` for a sidecar's config, and while no operator has written an account.
    pub fn of(config: &DistributedConfig) -> Option<Self> {
        let status = config.status.as_ref()?;
        let mut account = status.account.as_deref()?.clone();
        // An operator that cannot read a config changes nothing but the state and the conditions.
        if account.state == WorkloadState::Unknown && !account.pods.is_empty() {
            let mut conditions = status.conditions.iter();
            let ready = conditions.find(|condition| condition.type_ == "Ready");
            account = without_verdict(account, ready.map(|ready| ready.message.clone()));
        }
        Some(Self {
            namespace: config.namespace().unwrap_or_default(),
            workload: config.spec.workload.as_ref()?.reference(),
            account,
        })
    }

    /// Names it as messages do: `Deployment shop/web`.
    pub fn title(&self) -> String {
        let WorkloadRef { kind, name } = &self.workload;
        format!("{kind:?} {}/{name}", self.namespace)
    }

    /// A command of the plugin for it, which can be pasted as it is.
    pub fn command(&self, words: &str) -> String {
        let (workload, namespace) = (argument(&self.workload), &self.namespace);
        format!("`kubectl quorate {words} {workload} -n {namespace}`")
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
            .filter(|_| is_about_the_return)
    }

    /// The change to show. After a return, that is the one which has failed.
    pub fn shown_change(&self) -> Option<&WorkloadChange> {
        self.reverted_change().or(self.account.change.as_ref())
    }

    /// Only a workload that runs what was deployed is green.
    pub fn tone(&self) -> Tone {
        match self.account.state {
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
