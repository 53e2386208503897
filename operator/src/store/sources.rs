//! Caches the content of ConfigMaps and Secrets, and knows which configs refer to them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashSet},
};

use jiff::Timestamp;
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    observed::{SourceChange, SourceContent, SourceSnapshot, key_of, watched},
};
use quorate_resolve::{SourceKind, SourceRef, Sources};

use super::{Inner, Store};

/// The limit for cached ConfigMaps and Secrets, in bytes. Beyond it, content is fetched again when
/// needed.
pub(super) const CONTENT_BUDGET: usize = 8 * 1024 * 1024;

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
    /// The number of keys and the time of the last recorded write, when it was last fetched.
    seen: (usize, Option<Timestamp>),
    /// When keys were removed by a write that has left no entry in `managedFields`.
    removed_at: Option<Timestamp>,
}

impl ContentSlot {
    /// Notices a removal of keys, which Kubernetes records for no field manager.
    fn compare_with(&mut self, fetched: &SourceContent, now: Timestamp) {
        let keys = fetched.keys.as_ref().map_or(0, |keys| keys.0.len());
        let written_at = fetched.changed.as_ref().map(|change| change.at);
        let (earlier_keys, earlier_write) = std::mem::replace(&mut self.seen, (keys, written_at));
        if written_at > earlier_write {
            self.removed_at = None;
        } else if keys < earlier_keys {
            self.removed_at = Timestamp::from_second(now.as_second()).ok();
        }
    }

    fn last_change(&self, source: &SourceRef) -> Option<SourceChange> {
        match self.removed_at {
            Some(at) => Some(SourceChange {
                at,
                changed_by: format!("unknown ({source})"),
                manager: String::new(),
                change_cause: None,
            }),
            None => self.known.as_ref()?.changed.clone(),
        }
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
        content.compare_with(&fetched, self.clock.now());
        content.known = Some(fetched);
        inner.content_bytes += bytes;
        inner.evict(source);
    }

    /// The author of the last change to a config or any of its sources.
    #[must_use]
    pub fn changed_by(&self, key: &Key) -> Option<String> {
        self.last_change(key).map(|change| change.changed_by)
    }

    /// The last change to a config or any of its sources.
    #[must_use]
    pub fn last_change(&self, key: &Key) -> Option<SourceChange> {
        let inner = self.lock();
        let of_config = |key: &Key| {
            let written = inner
                .config(key)
                .filter(|of| !quorate_judge::observed::is_generated(of));
            SourceChange::of(&**written?, "DistributedConfig")
        };
        let of_source = |source: &SourceRef| match source.kind {
            SourceKind::DistributedConfig => of_config(&key_of(source)),
            _ => inner.contents.get(source)?.last_change(source),
        };
        let references = inner.entries.get(key).map(|entry| &entry.references);
        let sources = references.into_iter().flatten().filter_map(of_source);
        let selected = inner.selected.get(key).into_iter();
        let members = selected.flat_map(|selected| selected.members.values());
        // Of two writes in one second, a Secret says less, because its keys are never shown.
        sources
            .chain(members.filter_map(|member| member.changed.clone()))
            .chain(of_config(key))
            .max_by_key(|change| (change.at, !change.is_of_secret()))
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
