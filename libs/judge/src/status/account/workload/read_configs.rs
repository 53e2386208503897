//! Tells the owner of a protected workload about the configs that its sidecars read. Protection
//! does not cover their changes, which replace no pod.

use std::sync::Arc;

use quorate_crds::{Account, DistributedConfig, ReadConfig, WorkloadState};

use crate::status::{
    account::{Advice, MAX_TEXT_BYTES, Reading},
    shown_account, truncated,
};

/// A config that a workload's pod template names.
pub struct Neighbour {
    /// Its name.
    pub name: String,
    /// The config, if the operator has it.
    pub config: Option<Arc<DistributedConfig>>,
}

impl Neighbour {
    fn account(&self) -> Option<&Account> {
        shown_account(self.config.as_deref()?)
    }

    pub(super) fn describe(&self) -> ReadConfig {
        let message = self.config.as_deref().map_or_else(
            || "it does not exist, or Quorate cannot read it".to_owned(),
            news_for_readers,
        );
        ReadConfig {
            name: self.name.clone(),
            state: self.account().map(|account| account.state),
            message,
        }
    }
}

/// What the status of a workload says of a config that its sidecars read.
#[must_use]
pub fn news_for_readers(config: &DistributedConfig) -> String {
    let account = shown_account(config);
    let mut news = account
        .map_or("state unknown", |account| &account.summary)
        .to_owned();
    if let Some(account) = account.filter(|account| account.state.needs_person()) {
        let changes = account
            .change
            .iter()
            .filter(|change| !change.sources.is_empty());
        news.extend(changes.map(|change| format!("; last changed: {}", change.what())));
        news.extend(account.next.iter().map(|next| format!("; {next}")));
    }
    truncated(&news, MAX_TEXT_BYTES)
}

/// Gives failing pods the next step of a config whose change they fail with.
pub(super) fn suspect(reading: Reading, configs: &[Neighbour]) -> Reading {
    let failing = configs.iter().find_map(|config| {
        let own = config
            .account()
            .filter(|own| own.state == WorkloadState::Failing)?;
        let change = own
            .change
            .as_ref()
            .filter(|change| change.outcome.is_failure())?;
        Some((&config.name, change.subject(), own.next.clone()?))
    });
    let Some((name, change, next)) = failing else {
        return reading;
    };
    let suspicion = format!("that began with {change} of config {name}");
    reading.and(suspicion).advising(Advice::Follow(next))
}
