//! The commands that the operator has yet to answer. They are annotations, which leave a config's
//! generation as it is, so a status from before them looks current.

use kube::ResourceExt;
use quorate_crds::{Account, DistributedConfig, Phase, WorkloadState, names};

/// The revision that the last `undo` of a protected workload has named.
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
    match config
        .status
        .as_ref()
        .and_then(|status| status.account.as_ref())
    {
        Some(account) if account.state == WorkloadState::Unknown => false,
        Some(account) => account.observed_commands != Account::commands_in(config.annotations()),
        None => has_retry_or_undo(config),
    }
}

/// An older operator writes no account, and so does not say which commands it has seen.
fn has_retry_or_undo(config: &DistributedConfig) -> bool {
    let spec = &config.spec;
    let is_followed = spec.workload.is_some() && spec.pin.is_none() && !spec.suspend;
    let Some(status) = config.status.as_ref().filter(|_| is_followed) else {
        return false;
    };
    let has = |name: &str, value: Option<String>| {
        value.is_some() && config.annotations().get(name) == value.as_ref()
    };
    let rolled_back = status
        .rolled_back
        .filter(|_| status.phase == Some(Phase::RolledBack));
    let published = status.revision.zip(status.hash.as_ref());
    has(
        names::RETRY,
        rolled_back.map(|revision| revision.to_string()),
    ) || has(
        names::UNDO,
        published.map(|(revision, hash)| format!("{revision}/{hash}")),
    )
}
