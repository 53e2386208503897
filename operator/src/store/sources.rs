//! Caches the content of ConfigMaps and Secrets, and knows which configs refer to them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
    sync::Arc,
};

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{Cause, DistributedConfig, ObjectVersion, ProtectedWorkload, head::Bundle};
use quorate_resolve::{
    Keys, SourceKind, SourceRef, Sources,
    shared::SharedRef,
    workload::{Content, Found, Source, Use, copies},
};

use super::{Inner, LastWrite, Members, Published, Store, Tool, config_ref, key_of, watched};
use crate::Key;

/// The limit for cached ConfigMaps and Secrets, in bytes. Beyond it, content is fetched again when
/// needed.
pub(super) const CONTENT_BUDGET: usize = 8 * 1024 * 1024;

/// What a key costs beside its name and its bytes. An object may have 100,000 empty ones.
const KEY_OVERHEAD: usize = 64;

/// The objects that a config refers to, as read for one run.
#[derive(Clone, Debug, Default)]
pub struct SourceSnapshot {
    /// Their content.
    pub content: Sources,
    /// Their size, without the configs that the store holds anyway.
    pub bytes: usize,
    /// The uids of the Secrets among them.
    pub secret_uids: BTreeMap<SourceRef, String>,
    /// The ConfigMaps and Secrets among them that a controller owns.
    pub controlled: BTreeSet<SourceRef>,
    /// The last write of each ConfigMap and Secret.
    pub writes: BTreeMap<SourceRef, SourceWrite>,
    /// What each config has published whose files are read.
    pub publications: BTreeMap<SourceRef, Arc<Published>>,
    /// The same with its tool, for selected ConfigMaps too.
    last_writes: BTreeMap<SourceRef, LastWrite>,
    /// The keys that ConfigMaps have in `binaryData`.
    binary_keys: BTreeMap<SourceRef, Arc<[String]>>,
    /// The versions of the ConfigMaps and Secrets.
    versions: BTreeMap<SourceRef, ObjectVersion>,
    /// One version for all ConfigMaps that the config selects.
    selected: Option<ObjectVersion>,
    /// Their version before the last list, which was by quorum and so has made none of them older.
    selected_before: Option<ObjectVersion>,
}

impl SourceSnapshot {
    /// Adds a file of another config, from the content of its published Secret.
    pub fn add_shared(&mut self, reference: SharedRef, secret: &SourceContent) {
        self.versions.insert(reference.secret(), secret.version());
        if let Some(Some(owner)) = self.content.configs.get(&reference.config)
            && let Some(published) = &secret.published
            && (published.owner.is_none() || published.owner == owner.metadata.uid)
        {
            let file = published.content.file(owner, &reference);
            self.bytes += published.bytes();
            self.publications
                .insert(reference.config.clone(), Arc::clone(published));
            self.content.shared.insert(reference, file);
        }
    }

    /// Adds the ConfigMaps that the config selects. Their version is a digest of all, so a view
    /// that lacks one of them, or has another version of it, proves nothing.
    pub fn add_selected(&mut self, members: &Members, before: &Members) {
        let version = |members: &Members| {
            let (mut all, mut newest) = (String::new(), 0_u128);
            for (uid, version) in members.values().map(|member| &member.version) {
                all += &format!("{uid} {version}\n");
                newest = newest.max(version.parse().unwrap_or_default());
            }
            ObjectVersion::new(Some(&all), None, Some(&newest.to_string()))
        };
        for (source, member) in members {
            let labelled = member.labelled.clone();
            self.content.labelled.insert(source.clone(), labelled);
            self.add_write(source, member.changed.as_ref());
        }
        (self.selected, self.selected_before) = (Some(version(members)), Some(version(before)));
    }

    fn add_write(&mut self, source: &SourceRef, change: Option<&SourceChange>) {
        (self.last_writes).extend(change.map(|change| (source.clone(), change.last_write())));
    }

    /// What these sources amount to for a workload that uses them so.
    #[must_use]
    pub fn of_workload(
        &self,
        namespace: &str,
        choices: &ProtectedWorkload,
        uses: &BTreeMap<Source, Use>,
    ) -> Content {
        let mut content = Content::of(choices, uses, |source| {
            let source = source.within(namespace);
            Some(Found {
                keys: self.content.keys.get(&source)?.as_deref()?,
                has_controller: self.controlled.contains(&source),
            })
        });
        for source in uses.keys() {
            let keys = self.binary_keys.get(&source.within(namespace));
            for key in keys.into_iter().flat_map(|keys| keys.iter()) {
                content.mark_as_binary(source, key);
            }
        }
        content
    }

    /// These sources as they would be if they had the content of a revision.
    #[must_use]
    pub fn with_content(&self, namespace: &str, bundle: &Bundle) -> Self {
        let mut sources = self.clone();
        for (source, keys) in copies(bundle) {
            (sources.content.keys).insert(source.within(namespace), Some(Arc::new(keys)));
        }
        sources
    }

    /// When and by which tool a ConfigMap or Secret was last written.
    #[must_use]
    pub fn last_write(&self, source: &SourceRef) -> Option<LastWrite> {
        self.last_writes.get(source).cloned()
    }

    /// The version of a ConfigMap or Secret.
    #[must_use]
    pub fn version(&self, source: &SourceRef) -> ObjectVersion {
        self.versions.get(source).cloned().unwrap_or_default()
    }

    /// The versions of a config and of these sources.
    #[must_use]
    pub fn view(&self, config: &DistributedConfig) -> Cause {
        self.view_with(config, self.selected.as_ref())
    }

    /// Whether a config and these sources are provably as new as those of another view.
    #[must_use]
    pub fn is_at_least(&self, config: &DistributedConfig, other: &Cause) -> bool {
        let mut versions = [&self.selected, &self.selected_before].into_iter();
        versions.any(|of| self.view_with(config, of.as_ref()).is_at_least(other))
    }

    fn view_with(&self, config: &DistributedConfig, selected: Option<&ObjectVersion>) -> Cause {
        let version = |config: &DistributedConfig, resource_version| {
            let metadata = &config.metadata;
            ObjectVersion::new(
                metadata.uid.as_deref(),
                metadata.generation,
                resource_version,
            )
        };
        // Rollout commands are annotations, which do not change the generation.
        let own = version(config, config.metadata.resource_version.as_deref());
        let taken_in = self.content.configs.iter().map(|(source, config)| {
            let version = config.as_ref().map(|config| version(config, None));
            (source.clone(), version.unwrap_or_default())
        });
        taken_in
            .chain(self.versions.clone())
            .chain([(config_ref(&Key::of(config)), own)])
            .map(|(source, version)| (source.to_string(), version))
            .chain(
                selected
                    .cloned()
                    .map(|version| (format!("SelectedConfigMaps {}", Key::of(config)), version)),
            )
            .collect()
    }
}

/// The sources that are not cached.
#[derive(Debug, Default)]
pub struct Unfetched {
    /// ConfigMaps and Secrets, with the epochs to cache them under.
    pub contents: Vec<(SourceRef, u64)>,
    /// Configs in namespaces whose configs are not listed, and withheld ones.
    pub configs: Vec<SourceRef>,
}

/// The cache entry of a source.
#[derive(Default)]
pub(super) struct ContentSlot {
    epoch: u64,
    last_use: u64,
    known: Option<SourceContent>,
}

/// A ConfigMap or Secret as fetched. All fields are `None` if it does not exist.
#[derive(Clone, Debug, Default)]
pub struct SourceContent {
    /// metadata.resourceVersion.
    pub resource_version: Option<String>,
    /// metadata.uid.
    pub uid: Option<String>,
    /// Its keys with their bytes.
    pub keys: Option<Arc<Keys>>,
    /// Its last change.
    pub changed: Option<SourceChange>,
    /// Whether a controller owns it.
    pub has_controller: bool,
    /// Its last write.
    pub write: Option<SourceWrite>,
    /// The keys of a ConfigMap's `binaryData`, if it has any.
    pub binary_keys: Option<Arc<[String]>>,
    /// Its files, if it is the published Secret of a config.
    pub published: Option<Arc<Published>>,
}

/// The last write of a ConfigMap or Secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SourceWrite {
    /// Its time, by the API server's clock.
    pub at: Timestamp,
    /// Who made it.
    pub writer: Writer,
}

/// Who has written a source, by the name of the field manager.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Writer {
    /// Helm, or a program with its library, together with the workloads of a release.
    Helm,
    /// The same as a hook, which comes before them and which no rollback restores.
    HelmHook,
    /// Argo CD.
    ArgoCd,
    /// Anybody else.
    Other,
}

impl SourceWrite {
    /// Reads the last write from an object's managedFields.
    #[must_use]
    pub fn of(object: &impl ResourceExt) -> Option<Self> {
        let (at, manager) = last_write(object)?;
        let is_hook = object.annotations().contains_key("helm.sh/hook");
        let writer = match (manager.contains("helm"), is_hook) {
            (true, true) => Writer::HelmHook,
            (true, false) => Writer::Helm,
            (false, _) if manager.starts_with("argocd") => Writer::ArgoCd,
            (false, _) => Writer::Other,
        };
        Some(Self { at, writer })
    }
}

/// The time and the field manager of an object's last change. Changes of the status do not count.
fn last_write(object: &impl ResourceExt) -> Option<(Timestamp, &String)> {
    let entries = object
        .managed_fields()
        .iter()
        .filter(|entry| entry.subresource.as_deref() != Some("status"));
    let writes =
        entries.filter_map(|entry| Some((entry.time.as_ref()?.0, entry.manager.as_ref()?)));
    writes.max_by_key(|(at, _)| *at)
}

impl SourceContent {
    /// Adds the object to the snapshot of a run.
    pub fn add_to(&self, source: &SourceRef, snapshot: &mut SourceSnapshot) {
        snapshot.bytes += self.key_bytes();
        let keys = self.keys.clone();
        snapshot.content.keys.insert(source.clone(), keys);
        snapshot.versions.insert(source.clone(), self.version());
        snapshot
            .controlled
            .extend(self.has_controller.then(|| source.clone()));
        (snapshot.writes).extend(self.write.map(|write| (source.clone(), write)));
        snapshot.add_write(source, self.changed.as_ref());
        (snapshot.binary_keys).extend(self.binary_keys.clone().map(|keys| (source.clone(), keys)));
        if let (SourceKind::Secret, Some(uid)) = (source.kind, &self.uid) {
            snapshot.secret_uids.insert(source.clone(), uid.clone());
        }
    }

    fn version(&self) -> ObjectVersion {
        ObjectVersion::new(self.uid.as_deref(), None, self.resource_version.as_deref())
    }

    /// What it takes of the cache.
    fn bytes(&self) -> usize {
        self.key_bytes() + self.published.as_deref().map_or(0, Published::bytes)
    }

    /// The size of its keys and their bytes.
    fn key_bytes(&self) -> usize {
        let keys = self.keys.iter().flat_map(|keys| &keys.0);
        keys.map(|(name, value)| KEY_OVERHEAD + name.len() + value.len())
            .sum()
    }
}

/// The last change of an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SourceChange {
    /// The time of the change, by the API server's clock, in whole seconds.
    pub at: Timestamp,
    /// The field manager, and the object it changed.
    pub changed_by: String,
    /// The field manager alone.
    pub manager: String,
}

impl SourceChange {
    /// Its time and its tool.
    #[must_use]
    pub fn last_write(&self) -> LastWrite {
        LastWrite {
            at: self.at,
            tool: Tool::of(&self.manager),
        }
    }

    /// Reads the last change from an object's managedFields. Changes of the status do not count.
    #[must_use]
    pub fn of(object: &impl ResourceExt, kind: &str) -> Option<Self> {
        let (at, manager) = last_write(object)?;
        let namespace = object.namespace().unwrap_or_default();
        Some(Self {
            at,
            manager: manager.clone(),
            changed_by: format!("{manager} ({kind} {namespace}/{})", object.name_any()),
        })
    }
}

impl Store {
    /// Records that a ConfigMap or Secret changed, or was deleted (`resource_version` is then
    /// `None`).
    pub fn source_changed(&self, source: &SourceRef, resource_version: Option<&str>) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        if let Some(content) = inner.contents.get_mut(source) {
            let unchanged = content
                .known
                .as_ref()
                .is_some_and(|k| k.resource_version.as_deref() == resource_version);
            if unchanged {
                return;
            }
            content.epoch = epoch;
            let freed = content.known.take().map_or(0, |k| k.bytes());
            inner.content_bytes -= freed;
        }
        if let Some(due) = inner.referrers.get(source).cloned() {
            self.trigger(&mut inner, due);
        }
    }

    /// The referenced sources of this kind and namespace that are missing from a complete list.
    #[must_use]
    pub fn unlisted(
        &self,
        kind: SourceKind,
        namespace: Option<&str>,
        listed: &HashSet<SourceRef>,
    ) -> Vec<SourceRef> {
        let inner = self.lock();
        let in_scope =
            |s: &&SourceRef| s.kind == kind && namespace.is_none_or(|n| n == s.namespace);
        inner
            .referrers
            .keys()
            .filter(in_scope)
            .filter(|s| !listed.contains(s))
            .cloned()
            .collect()
    }

    /// Whether any config refers to the source.
    #[must_use]
    pub fn is_referenced(&self, source: &SourceRef) -> bool {
        self.lock().referrers.contains_key(source)
    }

    /// Records the sources that a config refers to. Call it before fetching them, or an event is
    /// missed.
    pub fn set_references(&self, key: &Key, mut references: BTreeSet<SourceRef>) {
        references.extend(self.protections.sources(key));
        let mut inner = self.lock();
        if inner.live_entry(key).is_some() {
            inner.set_references(key, references);
        }
    }

    /// Records and returns the sources of a config that has had no run, as far as the known configs
    /// show them.
    pub(crate) fn follow_references(&self, config: &DistributedConfig) -> BTreeSet<SourceRef> {
        let mut sources = Sources::default();
        loop {
            let (all, known) = (watched(config, &sources), sources.configs.len());
            for target in all
                .iter()
                .filter(|of| of.kind == SourceKind::DistributedConfig)
            {
                sources
                    .configs
                    .insert(target.clone(), self.config(&key_of(target)));
            }
            if sources.configs.len() == known {
                self.set_references(&Key::of(config), all.clone());
                return all;
            }
        }
    }

    /// Whether another source is likely to fit into the cache.
    pub(crate) fn has_room_for_content(&self) -> bool {
        self.lock().content_bytes < CONTENT_BUDGET / 4 * 3
    }

    /// Takes the content of a namespace (`None` is all) out of the cache, with the epochs to cache
    /// it under again.
    pub(crate) fn take_contents(
        &self,
        namespace: Option<&str>,
    ) -> Vec<(SourceRef, u64, SourceContent)> {
        let inner = &mut *self.lock();
        let taken = inner.contents.iter_mut().filter_map(|(source, slot)| {
            let content = slot
                .known
                .take_if(|_| namespace.is_none_or(|n| n == source.namespace))?;
            inner.content_bytes -= content.bytes();
            Some((source.clone(), slot.epoch, content))
        });
        taken.collect()
    }

    /// Adds the cached sources to the snapshot, and returns the others.
    pub fn fill(&self, needed: &BTreeSet<SourceRef>, snapshot: &mut SourceSnapshot) -> Unfetched {
        let mut inner = self.lock();
        let mut unfetched = Unfetched::default();
        for source in needed {
            if source.kind == SourceKind::DistributedConfig {
                let key = key_of(source);
                match inner.config(&key).cloned() {
                    None if !inner.is_listed(&key.namespace) || inner.is_withheld(&key) => {
                        unfetched.configs.push(source.clone());
                    }
                    known => drop(snapshot.content.configs.insert(source.clone(), known)),
                }
                continue;
            }
            match inner.content(source) {
                (_, Some(known)) => known.add_to(source, snapshot),
                (epoch, None) => unfetched.contents.push((source.clone(), epoch)),
            }
        }
        unfetched
    }

    /// The epoch to cache a ConfigMap or Secret under, and what is cached of it.
    #[must_use]
    pub fn content(&self, source: &SourceRef) -> (u64, Option<SourceContent>) {
        let mut inner = self.lock();
        let (epoch, known) = inner.content(source);
        (epoch, known.cloned())
    }

    /// Returns all of these sources as unfetched, whatever is cached.
    pub fn bypass_cache(&self, needed: &BTreeSet<SourceRef>) -> Unfetched {
        let inner = self.lock();
        let mut unfetched = Unfetched::default();
        for source in needed.iter().cloned() {
            if source.kind == SourceKind::DistributedConfig {
                unfetched.configs.push(source);
            } else {
                let epoch = inner.contents.get(&source).map_or(0, |slot| slot.epoch);
                unfetched.contents.push((source, epoch));
            }
        }
        unfetched
    }

    /// Caches fetched content, unless an event arrived meanwhile.
    pub fn cache_content(&self, source: &SourceRef, epoch: u64, fetched: SourceContent) {
        let mut inner = self.lock();
        // Events are not tracked for sources without a referrer.
        if !inner.referrers.contains_key(source) {
            return;
        }
        let is_requested =
            |content: &&mut ContentSlot| content.epoch == epoch && content.known.is_none();
        let Some(content) = inner.contents.get_mut(source).filter(is_requested) else {
            return;
        };
        let bytes = fetched.bytes();
        content.known = Some(fetched);
        inner.content_bytes += bytes;
        inner.evict(source);
    }

    /// The author of the last change to a config or any of its sources.
    #[must_use]
    pub fn changed_by(&self, key: &Key) -> Option<String> {
        let inner = self.lock();
        let of_config = |key: &Key| {
            let written = inner
                .config(key)
                .filter(|of| !super::protections::is_generated(of));
            SourceChange::of(&**written?, "DistributedConfig")
        };
        let of_source = |source: &SourceRef| match source.kind {
            SourceKind::DistributedConfig => of_config(&key_of(source)),
            _ => inner.contents.get(source)?.known.as_ref()?.changed.clone(),
        };
        let references = inner.entries.get(key).map(|entry| &entry.references);
        let sources = references.into_iter().flatten().filter_map(of_source);
        let selected = inner.selected.get(key).into_iter();
        let members = selected.flat_map(|selected| selected.members.values());
        sources
            .chain(members.filter_map(|member| member.changed.clone()))
            .chain(of_config(key))
            .max_by_key(|change| change.at)
            .map(|change| change.changed_by)
    }
}

impl Inner {
    fn content(&mut self, source: &SourceRef) -> (u64, Option<&SourceContent>) {
        let now = self.tick();
        // The config of this run was deleted, so nothing would ever remove a cache entry.
        if !self.referrers.contains_key(source) {
            return (now, None);
        }
        let slot = self
            .contents
            .entry(source.clone())
            .or_insert_with(|| ContentSlot {
                epoch: now,
                ..ContentSlot::default()
            });
        slot.last_use = now;
        (slot.epoch, slot.known.as_ref())
    }

    pub(super) fn set_references(&mut self, key: &Key, references: BTreeSet<SourceRef>) {
        let old = std::mem::take(&mut self.entry(key).references);
        for source in old.difference(&references) {
            let Some(referrers) = self.referrers.get_mut(source) else {
                continue;
            };
            referrers.remove(key);
            if referrers.is_empty() {
                self.referrers.remove(source);
                let freed = self
                    .contents
                    .remove(source)
                    .and_then(|c| c.known)
                    .map_or(0, |k| k.bytes());
                self.content_bytes -= freed;
            }
        }
        for source in references.difference(&old) {
            self.referrers
                .entry(source.clone())
                .or_default()
                .insert(key.clone());
        }
        self.entry(key).references = references;
    }

    /// Drops content until the cache is within its budget: the least recently used of the namespace
    /// that has the most. So large sources do not push out those of other tenants. `newest` stays,
    /// since its run has yet to ask for its author.
    fn evict(&mut self, newest: &SourceRef) {
        if self.content_bytes <= CONTENT_BUDGET {
            return;
        }
        let mut slots: Vec<_> = self.contents.iter_mut().collect();
        slots.sort_by_key(|(_, slot)| Reverse(slot.last_use));
        // Each slot gets the size that its namespace has when the older slots are dropped.
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        let mut ranked = Vec::new();
        for (source, slot) in slots {
            let bytes = slot.known.as_ref().map_or(0, SourceContent::bytes);
            let size = sizes.entry(&source.namespace).or_default();
            *size += bytes;
            if bytes > 0 && source != newest {
                ranked.push((*size, bytes, slot));
            }
        }
        ranked.sort_by_key(|(size, ..)| *size);
        while self.content_bytes > CONTENT_BUDGET
            && let Some((_, bytes, slot)) = ranked.pop()
        {
            slot.known = None;
            self.content_bytes -= bytes;
        }
    }
}
