//! Says which keys of which layers a new change has touched, when, and by which tool.

use std::collections::{BTreeMap, BTreeSet};

use quorate_crds::{Account, ChangeOutcome, ChangedSource, DistributedConfig, WorkloadChange};
use quorate_resolve::{
    SourceKind, SourceRef,
    difference::{ChangedKeys, Origins},
};

use super::{Facts, shared_origins::maps_with};
use crate::{
    Key,
    observed::{LastWrite, SourceChange, config_ref, kubectl_name as name, versioned},
    status::{
        account::history::{MAX_NAMES, note_change_cause, waiting},
        truncated,
    },
};

/// The limit for the name of a key, in bytes.
const MAX_KEY_BYTES: usize = 120;

/// Describes a new change. `lacking` is the previous change if the compared revision does not have
/// it, so that it may be a part of the new change.
pub(super) fn describe(
    facts: &Facts<'_>,
    mut changed: ChangedKeys,
    lacking: Option<&WorkloadChange>,
) -> WorkloadChange {
    if let Some(cluster) = &facts.findings.decided_by {
        // The files come from another cluster, whose objects are not known here. This cluster's
        // objects have not caused the change, so only the other cluster is named.
        let source = ChangedSource {
            name: format!("cluster/{cluster}"),
            layer: None,
            origins: Vec::new(),
            keys: first_keys(&changed.into_values().flatten().collect()),
        };
        return waiting(facts.inputs.now, None, vec![source]);
    }
    let (key, rewritten) = (Key::of(facts.config), rewritten(facts));
    let origins = Origins {
        config: facts.config,
        sources: &facts.written.sources.content,
    };
    let is_still_lacking = |source: &SourceRef| {
        let mut earlier = lacking.into_iter().flat_map(|change| &change.sources);
        earlier.any(|earlier| earlier.keys.is_empty() && earlier.name == name(source, &key))
    };
    // The changed keys do not show a change in the values of a Secret, in a template, or in a
    // document that does not parse. So such a source is named if it was rewritten.
    let has_keys = changed.values().any(|keys| !keys.is_empty());
    for (source, _) in all_sources(facts) {
        let is_secret = source.kind == SourceKind::Secret;
        let is_named = changed.keys().any(|(named, _)| *named == source);
        let is_bound = (facts.independence()).is_some_and(|found| found.goes_with_edit(&source));
        let is_touched =
            rewritten.contains(&source) || is_bound || is_secret && is_still_lacking(&source);
        if is_touched && !is_named && (is_secret || !has_keys) {
            let layer = origins.layer_of(&source);
            changed.insert((source, layer), BTreeSet::new());
        }
    }
    let writes = changed
        .keys()
        .filter_map(|(source, _)| Some((source, last_write(facts, source)?)));
    let write = writes.max_by_key(|(source, write)| (rewritten.contains(source), write.at));
    // A write that only removes keys leaves no entry in managedFields, so the last entry may belong
    // to an earlier change. An entry that is older than the previous change is ignored.
    let earlier = facts.previous.map(|account| {
        let last = account.changes().first();
        last.map_or(account.since.0, |last| last.time.0)
    });
    let write =
        (write.map(|(_, write)| write)).filter(|write| earlier.is_none_or(|at| write.at >= at));
    let edited = changed.keys().map(|(source, _)| source);
    let described = described_write(facts, edited.filter(|source| rewritten.contains(source)));
    let described = described.map(|(_, write)| write);
    let sources = changed
        .into_iter()
        .map(|((source, layer), keys)| ChangedSource {
            name: name(&source, &key),
            origins: objects_behind(facts, &source, layer.as_deref(), &keys, lacking),
            layer,
            keys: first_keys(&keys),
        });
    let mut new = waiting(
        write.as_ref().map_or(facts.inputs.now, |write| write.at),
        write.map(|write| write.tool.to_string()),
        sources.take(MAX_NAMES).collect(),
    );
    let listed = facts.previous.map_or_default(Account::changes);
    note_change_cause(&mut new, described.as_ref(), listed);
    new
}

/// The first revision is compared with nothing, so it is listed only if it has a change-cause.
pub(super) fn first(facts: &Facts<'_>) -> Option<WorkloadChange> {
    let shown = (facts.config.status.as_ref()).and_then(|status| status.revision);
    if shown.is_some() || !facts.is_published() {
        return None;
    }
    let all: Vec<_> = all_sources(facts).map(|(source, _)| source).collect();
    let (source, write) = described_write(facts, all.iter())?;
    let source = ChangedSource {
        name: name(source, &Key::of(facts.config)),
        layer: None,
        origins: Vec::new(),
        keys: Vec::new(),
    };
    Some(WorkloadChange {
        outcome: ChangeOutcome::First,
        change_cause: write.change_cause,
        ..waiting(write.at, Some(write.tool.to_string()), vec![source])
    })
}

/// The newest write with a change-cause. The readers of this status may have no right to read
/// another namespace, so its objects do not count.
fn described_write<'s>(
    facts: &Facts<'_>,
    sources: impl Iterator<Item = &'s SourceRef>,
) -> Option<(&'s SourceRef, LastWrite)> {
    let namespace = Key::of(facts.config).namespace;
    let own = sources.filter(|source| source.namespace == namespace);
    let writes = own.filter_map(|source| Some((source, last_write(facts, source)?)));
    let described = writes.filter(|(_, write)| write.change_cause.is_some());
    described.max_by_key(|(_, write)| write.at)
}

/// The objects that were edited behind a shared config, however many configs lie between. An
/// earlier edit that the pods still lack may be the one to correct, so its objects stay.
fn objects_behind(
    facts: &Facts<'_>,
    shared: &SourceRef,
    layer: Option<&str>,
    keys: &BTreeSet<String>,
    lacking: Option<&WorkloadChange>,
) -> Vec<String> {
    let key = Key::of(facts.config);
    let published = facts.written.sources.publications.get(shared);
    let changed_by = published.and_then(|published| published.content.head.changed_by.as_deref());
    // A Secret's keys are never shown. If keys have changed, its write was merely the last one.
    let edited = changed_by
        .and_then(SourceChange::object_in)
        .filter(|object| object.kind != SourceKind::Secret || keys.is_empty());
    let Some(edited) = edited else {
        return Vec::new();
    };
    let mut objects = vec![name(&edited, &key)];
    // If the last write has set none of the keys, it has removed an override, and is the only edit.
    let maps = layer.and_then(|layer| maps_with(facts, shared, layer, keys));
    let maps = maps
        .filter(|maps| maps.contains(&edited))
        .unwrap_or_default();
    let others = maps.iter().filter(|map| **map != edited);
    objects.extend(others.take(MAX_NAMES - 1).map(|map| name(map, &key)));
    let earlier = lacking.into_iter().flat_map(|change| &change.sources);
    let same = earlier.filter(|source| source.name == name(shared, &key));
    for object in same.flat_map(|source| &source.origins) {
        if !objects.contains(object) && objects.len() < MAX_NAMES {
            objects.push(object.clone());
        }
    }
    objects
}

fn first_keys(keys: &BTreeSet<String>) -> Vec<String> {
    let first = keys.iter().take(MAX_NAMES);
    first.map(|key| truncated(key, MAX_KEY_BYTES)).collect()
}

/// The config itself and the objects that it reads, each with its name among the versions.
fn all_sources(facts: &Facts<'_>) -> impl Iterator<Item = (SourceRef, String)> {
    let named = versioned(facts.config, &facts.written.sources.content).into_iter();
    named.chain([(config_ref(&Key::of(facts.config)), String::new())])
}

/// The objects of `all_sources` that were written since the last status.
fn rewritten(facts: &Facts<'_>) -> BTreeSet<SourceRef> {
    let Some(status) = &facts.config.status else {
        return BTreeSet::new();
    };
    let versions: BTreeMap<_, _> = facts.snapshot.view.versions().collect();
    let own = config_ref(&Key::of(facts.config));
    let is_rewritten = |(source, name): &(SourceRef, String)| {
        if *source == own {
            return status.observed_generation != facts.config.metadata.generation;
        }
        // An older operator wrote no `status.account`, and a source may have waited since before
        // its last status. So the sources that such a status lists as waiting count too.
        status.observed_sources.get(name) != versions.get(name)
            || status.account.is_none() && status.waiting_sources.contains(name)
    };
    all_sources(facts)
        .filter(is_rewritten)
        .map(|(source, _)| source)
        .collect()
}

fn last_write(facts: &Facts<'_>, source: &SourceRef) -> Option<LastWrite> {
    let sources = &facts.written.sources;
    // The last author of another config's spec need not be the author of its published file. So the
    // last write of a spec is used only if no published file is read from that config.
    if source.kind != SourceKind::DistributedConfig || sources.publications.contains_key(source) {
        return sources.last_write(source);
    }
    let config: &DistributedConfig = match sources.content.configs.get(source) {
        Some(other) => other.as_deref()?,
        None => facts.config,
    };
    Some(SourceChange::of(config, "DistributedConfig")?.last_write())
}
