//! Keeps an edit that a person has rolled back away from the pods, until one of its own sources is
//! written again.
//!
//! A rollback names the whole content. The change of any other source gives other content, and
//! would bring the edit back with it. So the rollback moves on to that content, and the other
//! change waits. New values pass it, as they pass any edit that is stuck.

use std::collections::BTreeMap;

use kube_core::ResourceExt;
use quorate_crds::{
    Account, DistributedConfig, DistributedConfigSpec, RollbackCause, RolledBack, RolloutControl,
    RolloutState, UndoneEdit, head::Head,
};
use quorate_resolve::inputs::{Input, edit_by_object};

use super::{facts::Desired, independent::carry_over};
use crate::{
    Key,
    observed::{SourceSnapshot, kubectl_name},
};

/// The state to write first, if the record of the undone edit is outdated. `written` is the content
/// of the sources if they have any, and `account` lists the sources of each change.
#[must_use]
pub fn upkeep(
    config: &DistributedConfig,
    head: &Head,
    sources: &SourceSnapshot,
    written: Option<&Desired>,
    account: Option<&Account>,
) -> Option<RolloutState> {
    let state = &head.rollout_state;
    let recorded = state.health.undone_edit.as_deref();
    let aborted = state.rolled_back.as_ref().filter(|last| {
        state.rollback_cause(last) == RollbackCause::Aborted
            && written.is_some_and(|content| has(content, last))
    });
    if recorded.is_none() && aborted.is_none() {
        return None;
    }
    let present = digests(config, sources);
    let retry = RolloutControl::from_annotations(config.annotations()).retry;
    let has_returned = written.is_some_and(|content| {
        let mut active = state.rollout.iter();
        content.is_known_as(&head.hash, head.inputs.as_ref())
            || active
                .any(|active| content.is_known_as(&active.proposal.hash, active.inputs.as_ref()))
    });
    let holds = |edit: &UndoneEdit| {
        let mut own = edit.sources.iter();
        own.all(|(name, digest)| present.get(name) == Some(digest))
            && retry != Some(edit.rollback.revision)
            && !has_returned
            // The content of other clusters does not come from these sources.
            && config.spec.agreement.is_none()
    };
    let new = || describe(config, aborted?, account?, &present).filter(holds);
    let next = recorded.cloned().filter(holds).or_else(new);
    (next.as_ref() != recorded).then(|| {
        let mut state = state.clone();
        state.health.undone_edit = next.map(Box::new);
        state
    })
}

/// The state in which the rollback of the undone edit applies to all that the sources have now.
#[must_use]
pub fn keep_out(
    spec: &DistributedConfigSpec,
    head: &Head,
    written: &Desired,
) -> Option<RolloutState> {
    let state = &head.rollout_state;
    let rollback = &state.health.undone_edit.as_ref()?.rollback;
    let is_kept_out = (state.rolled_back.iter())
        .any(|last| last.revision == rollback.revision && has(written, last));
    let is_stopped = spec.pin.is_some() || spec.suspend;
    (!is_kept_out && !is_stopped).then(|| carry_over(head, rollback, &written.hash))
}

fn has(content: &Desired, rollback: &RolledBack) -> bool {
    content.is_known_as(&rollback.hash, rollback.inputs.as_ref())
}

/// The digests of the objects that an edit can have, by the names in the list of changes.
fn digests(config: &DistributedConfig, sources: &SourceSnapshot) -> BTreeMap<String, String> {
    let key = Key::of(config);
    // A shared file may have a password, which nobody must be able to guess from its digest.
    let all = edit_by_object(config, &sources.content, |object| {
        (sources.publications.get(object)).map_or("", |published| &published.uid)
    });
    all.into_iter()
        .map(|(object, digest)| (kubectl_name(&object, &key), digest))
        .collect()
}

/// The record for this rollback. There is none if its change has only new values, or has a source
/// whose correction would not show among the `present` digests.
fn describe(
    config: &DistributedConfig,
    rollback: &RolledBack,
    account: &Account,
    present: &BTreeMap<String, String>,
) -> Option<UndoneEdit> {
    let change = account.changes().iter().rfind(|change| {
        (change.to.as_ref()).is_some_and(|to| to.revision == Some(rollback.revision))
    })?;
    let (key, inputs) = (Key::of(config), Input::all(config));
    let values = inputs.iter().filter(|input| !input.belongs_to_edit());
    let values: Vec<_> = values
        .filter_map(|input| Some(kubectl_name(input.object()?, &key)))
        .collect();
    let names = change.sources.iter().map(|source| &source.name);
    let sources: BTreeMap<_, _> = names
        .filter(|name| !values.contains(name))
        .map(|name| Some((name.clone(), present.get(name)?.clone())))
        .collect::<Option<_>>()?;
    (!sources.is_empty()).then(|| UndoneEdit {
        sources,
        rollback: rollback.clone(),
    })
}
