//! Resolves configs from a snapshot, and follows their values through shared configs. It calls no
//! API server.
//!
//! A shared file whose published form the user may not read is rendered from the sources of its
//! config. Each config is resolved once, however many others read it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_crds::{DistributedConfig, Phase};
use quorate_resolve::{
    Merged, Problem, ProblemKind, Problems, Resolution, SourceKind, SourceRef, Sources, Tree,
    compat::Rules,
    difference::unvalidated,
    files_from::{ALL_NAMES, selections},
    limits::MAX_HOPS,
    merge_with_patches, pointer, references,
    shared::{SharedFile, SharedRef, wanted},
};
use serde::Serialize;
use serde_json::Value;

use super::{copies::workload_maps, currency, origin, reader::Snapshot, reference_to};
use crate::resolver::resolve_change;

/// What one layer says about a key.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Setting {
    /// The layer of the explained config through which it arrives.
    pub layer: String,
    /// The object that a person must edit to change it.
    pub origin: String,
    /// The value, if it is known and not from a Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<Value>,
    /// Whether it arrives through another config.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub inherited: bool,
}

/// A config, resolved from what is written in its sources now.
pub struct Traced {
    pub config: Arc<DistributedConfig>,
    /// Its own part of the snapshot, with the shared files that it reads.
    pub sources: Sources,
    pub resolution: Result<Resolution, Problems>,
    /// The values, also if they are invalid.
    pub merged: Option<Merged>,
    /// Why the published files may differ from these values.
    pub doubts: Vec<String>,
    /// Whether a source was written after the status.
    pub is_unseen: bool,
    /// The pod template of the workload that it protects, if the user may read that.
    pub template: Option<Arc<Value>>,
    owners: BTreeMap<SourceRef, Arc<Self>>,
}

fn gives_published_files(
    config: &DistributedConfig,
    result: &Result<Resolution, Problems>,
) -> bool {
    let published = config.status.as_ref().and_then(|of| of.hash.as_ref());
    result.as_ref().is_ok_and(|done| {
        let has_files = !done.bundle.files.is_empty();
        has_files && done.notes.unknown.is_empty() && Some(&done.bundle.hash()) == published
    })
}

/// Resolves by the current merge rules, unless the pods have what earlier ones give.
fn resolve_as_published(
    config: &DistributedConfig,
    sources: &mut Sources,
) -> Result<Resolution, Problems> {
    let current = resolve_change(config, sources, None);
    let is_at_rest = config.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::Published)
            && status.observed_generation == config.metadata.generation
    });
    if !is_at_rest || gives_published_files(config, &current) {
        return current;
    }
    for rules in Rules::EARLIER {
        sources.rules = rules;
        let old = resolve_change(config, sources, None);
        if gives_published_files(config, &old) || (current.is_err() && old.is_ok()) {
            return old;
        }
    }
    sources.rules = Rules::CURRENT;
    current
}

#[derive(Default)]
pub struct Tracer {
    shared: BTreeMap<SourceRef, Arc<Traced>>,
    /// The configs that are being traced, which a cycle would lead back to.
    open: BTreeSet<SourceRef>,
}

impl Tracer {
    pub fn trace(&mut self, snapshot: &Snapshot, config: &Arc<DistributedConfig>) -> Arc<Traced> {
        let reference = reference_to(config);
        if let Some(traced) = self.shared.get(&reference) {
            return Arc::clone(traced);
        }
        self.open.insert(reference.clone());
        let mut sources = part_of(&snapshot.sources, config);
        let mut doubts = Vec::from_iter(currency::doubt(config, snapshot));
        let mut owners = BTreeMap::new();
        for file in wanted(config, &sources) {
            let Some(owner) = self.owner(snapshot, &file) else {
                continue;
            };
            if !sources.shared.contains_key(&file) {
                doubts.extend(owner.doubts_about(&file));
                sources.shared.insert(file.clone(), owner.render(&file));
            }
            owners.insert(file.config, owner);
        }
        self.open.remove(&reference);
        let resolution = resolve_as_published(config, &mut sources);
        let is_published = gives_published_files(config, &resolution);
        if is_published {
            doubts.clear();
        }
        let mut seen = BTreeSet::new();
        doubts.retain(|doubt| seen.insert(doubt.clone()));
        // This process has no limits, so it merges only what the worker has finished.
        let mut problems = resolution
            .as_ref()
            .err()
            .into_iter()
            .flat_map(|problems| &problems.0);
        let is_past_a_limit = problems.any(|problem| problem.kind == ProblemKind::LimitExceeded);
        let merged = (!is_past_a_limit).then(|| merge_with_patches(config, &sources).ok());
        let traced = Arc::new(Traced {
            config: Arc::clone(config),
            merged: merged.flatten(),
            sources,
            resolution,
            doubts,
            is_unseen: currency::is_unseen(config, snapshot),
            template: snapshot.templates.get(&reference).cloned().flatten(),
            owners,
        });
        if !config.spec.shared_with.is_empty() {
            self.shared.insert(reference, Arc::clone(&traced));
        }
        traced
    }

    /// Traces the config that has a shared file.
    pub fn owner(&mut self, snapshot: &Snapshot, file: &SharedRef) -> Option<Arc<Traced>> {
        let config = snapshot.sources.configs.get(&file.config)?.as_ref()?;
        if self.open.contains(&file.config) || self.open.len() > MAX_HOPS {
            return None;
        }
        let owner = self.trace(snapshot, config);
        self.shared.insert(file.config.clone(), Arc::clone(&owner));
        Some(owner)
    }
}

/// The part of a snapshot that one config depends on, so that the work on a config does not grow
/// with the number of others.
pub fn part_of(all: &Sources, config: &DistributedConfig) -> Sources {
    let mut part = Sources::default();
    for reference in references(config, all)
        .into_iter()
        .chain(workload_maps(config))
    {
        if all.unknown.unread.contains(&reference) {
            part.unknown.unread.insert(reference.clone());
        }
        if let Some(config) = all.configs.get(&reference) {
            part.configs.insert(reference, config.clone());
        } else if let Some(keys) = all.keys.get(&reference) {
            part.keys.insert(reference, keys.clone());
        }
    }
    for file in wanted(config, all) {
        if let Some(content) = all.shared.get(&file) {
            part.shared.insert(file, content.clone());
        }
    }
    for selection in selections(config).unwrap_or_default() {
        let labelled = all.labelled.iter();
        let selected = labelled.filter(|(map, of)| selection.selects(map, &of.labels));
        (part.labelled).extend(selected.map(|(map, of)| (map.clone(), of.clone())));
        let unread = all.unknown.unread.iter();
        let lists = unread.filter(|of| of.name == ALL_NAMES && selection.covers(&of.namespace));
        part.unknown.unread.extend(lists.cloned());
    }
    part
}

impl Traced {
    /// Why a file that is rendered from these values may differ from what its readers get.
    pub fn doubts_about(&self, file: &SharedRef) -> Vec<String> {
        let on_trial = currency::unfinished(&self.config).filter(|_| file.waits);
        self.doubts.iter().cloned().chain(on_trial).collect()
    }

    /// Renders a shared file from these values, even if validation refuses them.
    pub fn render(&self, file: &SharedRef) -> Result<Arc<SharedFile>, Problem> {
        if self.resolution.is_err() && self.merged.is_some() {
            for lenient in unvalidated(&self.config) {
                if let Ok(done) = resolve_change(&lenient, &self.sources, None) {
                    return file.pick_resolved(&self.config, &done);
                }
            }
        }
        match &self.resolution {
            Ok(done) => file.pick_resolved(&self.config, done),
            Err(_) => Ok(file.unknown()),
        }
    }

    /// The shared files whose public values are not shown, because they also have one from a
    /// Secret.
    pub fn skipped_files(&self) -> Vec<&SharedRef> {
        let is_skipped = |file: &&SharedRef| {
            let content = self
                .sources
                .shared
                .get(file)
                .and_then(|of| of.as_ref().ok());
            let owner = self.owners.get(&file.config);
            content.is_some_and(|content| content.is_secret)
                && owner.is_none_or(|owner| owner.may_have_public_values(file))
        };
        self.sources.shared.keys().filter(is_skipped).collect()
    }

    fn may_have_public_values(&self, file: &SharedRef) -> bool {
        let declared = self
            .config
            .spec
            .files
            .iter()
            .find(|of| of.path == file.file);
        let from = declared
            .and_then(|of| of.from.as_deref())
            .unwrap_or_default();
        let Some(merged) = &self.merged else {
            return true;
        };
        let mut has_some = (merged.gaps().iter()).any(|gap| gap.source.kind != SourceKind::Secret);
        merged.tree.visit_leaves(&mut |key, leaf| {
            has_some |= matches!(leaf, Tree::Leaf { .. })
                && !leaf.secret()
                && crate::pointer::is_within(key, from.trim_end_matches('/'));
        });
        has_some || !self.skipped_files().is_empty()
    }

    /// The sources whose values or files are missing from the result.
    pub fn unknown(&self) -> BTreeSet<SourceRef> {
        let gaps = self.merged.iter().flat_map(Merged::gaps);
        let unread = self.sources.unknown.unread.iter();
        // A config that is unread matters only where it leaves a gap.
        let objects = unread.filter(|source| source.kind != SourceKind::DistributedConfig);
        gaps.map(|gap| &gap.source)
            .chain(objects)
            .cloned()
            .collect()
    }

    /// What the layers with these indexes say about a key, the winner first.
    pub fn settings(&self, path: &[String], layers: &[u16]) -> Vec<Setting> {
        let Some(merged) = &self.merged else {
            return Vec::new();
        };
        let mut all = Vec::new();
        for index in layers.iter().copied().map(usize::from) {
            let part = merged.patches.get(index).and_then(|patch| patch.at(path));
            let value = part
                .filter(|part| !part.secret())
                .map(|part| part.to_json());
            if let Some(layer) = merged.layers.get(index) {
                all.extend(self.settings_of(layer, path, value));
            }
        }
        all
    }

    /// The value that a layer gives to a key, with its origin. For a shared file, the values that
    /// it overrides within its config follow.
    pub fn settings_of(&self, layer: &str, path: &[String], value: Option<Value>) -> Vec<Setting> {
        let place = origin::place(&self.config, &self.sources, layer);
        let file = place.as_ref().and_then(|place| place.file.as_ref());
        let own = Setting {
            layer: layer.to_owned(),
            origin: place.as_ref().map_or_else(
                || origin::source(&self.config, layer),
                |place| place.origin.clone(),
            ),
            inherited: file.is_some() || layer.contains('/'),
            value,
        };
        // Nothing is told about the inside of a secret file.
        let behind = (file.zip(place.as_ref()).filter(|_| own.value.is_some()))
            .and_then(|(file, place)| self.behind(file, path.strip_prefix(&place.at[..])?));
        let Some(mut behind) = behind.filter(|behind| !behind.is_empty()) else {
            return vec![own];
        };
        for setting in &mut behind {
            (setting.layer, setting.inherited) = (own.layer.clone(), true);
        }
        behind[0].value = own.value;
        behind
    }

    /// The settings of a key of a shared file, within the config that renders the file.
    fn behind(&self, file: &SharedRef, path: &[String]) -> Option<Vec<Setting>> {
        let owner = self.owners.get(&file.config)?;
        let declared = owner
            .config
            .spec
            .files
            .iter()
            .find(|of| of.path == file.file)?;
        let from = pointer::tokens(declared.from.as_deref().unwrap_or_default())?;
        let path = [&from, path].concat();
        let merged = owner.merged.as_ref()?;
        let part = merged.tree.at(&path).filter(|part| !part.secret())?;
        // A ConfigMap that the user may not read could have the value that wins.
        let mut gaps = merged.gaps().iter();
        if gaps
            .any(|gap| gap.source.kind != SourceKind::Secret && gap.may_change(&merged.tree, &path))
        {
            return None;
        }
        Some(owner.settings(&path, part.layers()))
    }
}
