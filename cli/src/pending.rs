//! The commands that the operator has yet to answer. They are annotations, which leave a config's
//! generation as it is, so a status from before them looks current.

use kube::ResourceExt;
use quorate_crds::{Account, DistributedConfig, WorkloadState, names};

/// The revision that the last `undo` has named.
#[must_use]
pub fn undone_revision(config: &DistributedConfig) -> Option<i64> {
    config
        .annotations()
        .get(names::UNDO)?
        .split('/')
        .next()?
        .parse()
        .ok()
}

/// Whether the status is older than the last command.
#[must_use]
pub fn has_command(config: &DistributedConfig) -> bool {
    let account = (config.status.as_ref()).and_then(|status| status.account.as_ref());
    account.is_some_and(|account| {
        account.state != WorkloadState::Unknown
            && account.observed_commands != Account::commands_in(config.annotations())
    })
}
