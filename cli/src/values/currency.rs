//! Finds out from its status whether a config has published what its sources have now. Pure.

use std::collections::BTreeMap;

use quorate_crds::{Account, DistributedConfig, Phase, UserState, WorkloadState};
use quorate_resolve::{SourceRef, config_reference};

use super::{reader::Snapshot, reference_to};
use crate::outcome::condition_is_true;

/// Says why the published files may differ from what was written, with the keys of a change that is
/// stuck.
pub fn doubt(config: &DistributedConfig, snapshot: &Snapshot) -> Option<String> {
    let name = name_of(config);
    let Some(status) = config.status.as_ref().filter(|of| of.revision.is_some()) else {
        return Some(format!("{name} has published nothing yet"));
    };
    let account = status.account.as_deref();
    let is_published = status.phase == Some(Phase::Published)
        && status.waiting_sources.is_empty()
        && condition_is_true(status, "Ready");
    let lacks_file = account.is_some_and(|account| {
        let mut files = account.uses.iter();
        files.any(|file| file.state != UserState::Updated)
    });
    if let Some(pin) = &config.spec.pin {
        let change = account.map_or_default(last_change);
        Some(format!(
            "{name} is pinned to revision {}{change}",
            pin.revision
        ))
    } else if is_unseen(config, snapshot) {
        Some(format!(
            "the operator has yet to see the last change of {name}"
        ))
    } else if !is_published || lacks_file {
        Some(state_of(config))
    } else {
        let decision = status.agreement.as_ref()?;
        Some(format!(
            "{name} has the files that cluster {} has made",
            decision.origin
        ))
    }
}

/// Whether the spec or a source has changed since the operator wrote the status.
pub fn is_unseen(config: &DistributedConfig, snapshot: &Snapshot) -> bool {
    config.status.as_ref().is_none_or(|status| {
        status.observed_generation < config.metadata.generation
            || has_unseen_source(&status.observed_sources, &snapshot.versions)
            || has_unseen_file(config, snapshot)
    })
}

/// Says so if the pods have yet to work with the published revision.
pub fn unfinished(config: &DistributedConfig) -> Option<String> {
    let status = config.status.as_ref()?;
    let state = status.account.as_ref().map(|account| account.state);
    let is_finished =
        status.baking_since.is_none() && state.is_none_or(|state| state == WorkloadState::Stable);
    (!is_finished).then(|| state_of(config))
}

fn name_of(config: &DistributedConfig) -> String {
    let SourceRef {
        namespace, name, ..
    } = reference_to(config);
    format!("{namespace}/{name}")
}

fn state_of(config: &DistributedConfig) -> String {
    let name = name_of(config);
    match config.status.as_ref().and_then(|of| of.account.as_deref()) {
        Some(account) => format!(
            "{name} says \"{}\"{}",
            account.summary,
            last_change(account)
        ),
        None => format!("{name} is not up to date"),
    }
}

fn last_change(account: &Account) -> String {
    let Some(change) = account.changes().first() else {
        return String::new();
    };
    let sources = change.sources.iter().map(|source| {
        if source.is_secret() || source.keys.is_empty() {
            source.name.clone()
        } else {
            format!("{} in {}", source.keys.join(", "), source.name)
        }
    });
    let all: Vec<_> = change.fields.iter().cloned().chain(sources).collect();
    if all.is_empty() {
        return String::new();
    }
    format!(" (last change: {})", all.join("; "))
}

fn has_unseen_source(
    observed: &BTreeMap<String, String>,
    versions: &BTreeMap<SourceRef, String>,
) -> bool {
    observed.iter().any(|(source, seen)| {
        let read = super::copies::observed_map(source).and_then(|map| versions.get(&map));
        read.is_some_and(|read| read != seen)
    })
}

/// Whether a shared config has published a revision since the status was written.
fn has_unseen_file(config: &DistributedConfig, snapshot: &Snapshot) -> bool {
    let account = config.status.as_ref().and_then(|of| of.account.as_deref());
    let published = |layer: &str| {
        let layer = config.spec.layers.iter().find(|of| of.name == layer)?;
        let owner = config_reference(config, layer.config_ref.as_ref()?);
        let owner = snapshot.sources.configs.get(&owner)?.as_ref()?;
        owner.status.as_ref()?.revision
    };
    let mut files = account.into_iter().flat_map(|account| &account.uses);
    files.any(|file| published(&file.layer) > Some(file.revision))
}
