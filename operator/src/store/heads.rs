//! Caches heads, candidates and revision logs, as last read or written.

use std::{
    collections::{BTreeSet, HashSet},
    sync::Arc,
};

use k8s_openapi::api::core::v1::Secret;
use kube::{ResourceExt, core::PartialObjectMeta};
use quorate_crds::{DistributedConfig, head::Head, names};
use quorate_judge::{
    Key,
    observed::{HeadSnapshot, Log},
};

use super::{Inner, Store};

pub(super) struct HeadSlot {
    epoch: u64,
    snapshot: Option<HeadSnapshot>,
    /// The log and its highest revision from another config's list, for the next read of the head.
    log: Option<(Log, i64)>,
    /// The versions in events that arrived during a write; `None` between writes.
    writing: Option<Vec<String>>,
}

impl HeadSlot {
    fn new(epoch: u64) -> Self {
        Self {
            epoch,
            snapshot: None,
            log: None,
            writing: None,
        }
    }

    /// Has the head read again, even if a write is in progress.
    fn invalidate(&mut self, epoch: u64) {
        match &mut self.writing {
            // An empty version matches no write.
            Some(versions) => versions.push(String::new()),
            None => *self = Self::new(epoch),
        }
    }
}

impl Store {
    /// Records that a head or candidate changed or was deleted. Ignores this operator's own writes.
    pub fn head_changed(&self, head: &PartialObjectMeta<Secret>, deleted: bool) {
        let name = head.name_any();
        let is_candidate = name.strip_suffix(names::candidate_name("").as_str());
        let Some(config) =
            is_candidate.or_else(|| name.strip_suffix(names::head_name("").as_str()))
        else {
            return;
        };
        let key = Key {
            namespace: head.namespace().unwrap_or_default(),
            name: config.to_owned(),
        };
        let mut inner = self.lock();
        let epoch = inner.tick();
        let entry = inner.entries.get_mut(&key);
        let Some(entry) = entry.filter(|entry| entry.config.is_some()) else {
            return;
        };
        let version = head.resource_version().unwrap_or_default();
        let slot = entry.head.get_or_insert_with(|| HeadSlot::new(epoch));
        let is_known = slot.snapshot.as_ref().is_some_and(|snapshot| {
            if deleted {
                // This operator deleted the candidate.
                is_candidate.is_some() && snapshot.has_no_candidate()
            } else {
                snapshot.has_version(&version)
            }
        });
        match &mut slot.writing {
            // A deletion has a version of its own, which never equals that of the write.
            Some(versions) => versions.push(version),
            None if is_known => {}
            None => {
                *slot = HeadSlot::new(epoch);
                self.trigger(&mut inner, BTreeSet::from([key]));
            }
        }
    }

    /// Invalidates the heads and candidates that are missing from a complete list of Secrets
    /// (namespace and name). The list lacks log entries, whose deletion may have gone unnoticed. So
    /// all revisions have to be assessed again.
    pub fn heads_listed(&self, namespace: Option<&str>, listed: &HashSet<(String, String)>) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        let mut gone = BTreeSet::new();
        for (key, entry) in &mut inner.entries {
            if namespace.is_none_or(|n| n == key.namespace)
                && let Some(slot) = &mut entry.head
                && let Some(snapshot) = &mut slot.snapshot
            {
                snapshot.assessment = None;
                let is_listed = |name| listed.contains(&(key.namespace.clone(), name));
                if !snapshot.secrets(&key.name).all(is_listed) {
                    slot.invalidate(epoch);
                    gone.insert(key.clone());
                }
            }
        }
        self.trigger(&mut inner, gone);
    }

    /// The cached head of a config, and the epoch to cache a newer one under.
    #[must_use]
    pub fn head(&self, key: &Key) -> (u64, Option<HeadSnapshot>) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        let Some(entry) = inner.live_entry(key) else {
            return (epoch, None);
        };
        let slot = entry.head.get_or_insert_with(|| HeadSlot::new(epoch));
        (slot.epoch, slot.snapshot.clone())
    }

    /// The epoch of a head that is neither cached nor being written.
    pub(crate) fn unread_head(&self, key: &Key) -> Option<u64> {
        let mut inner = self.lock();
        let epoch = inner.tick();
        let entry = inner.live_entry(key)?;
        let slot = entry.head.get_or_insert_with(|| HeadSlot::new(epoch));
        (slot.snapshot.is_none() && slot.writing.is_none()).then_some(slot.epoch)
    }

    /// Caches a head that was read, unless an event arrived meanwhile.
    pub fn cache_head(&self, key: &Key, epoch: u64, snapshot: HeadSnapshot) {
        let mut inner = self.lock();
        if let Some(slot) = inner.head_slot(key).filter(|slot| slot.epoch == epoch) {
            (slot.snapshot, slot.log) = (Some(snapshot), None);
        }
    }

    /// The configs of a namespace that are about to list their logs, with the epochs to cache them
    /// under.
    #[must_use]
    pub fn awaiting_logs(&self, namespace: &str) -> Vec<(Arc<DistributedConfig>, u64)> {
        let mut inner = self.lock();
        let epoch = inner.tick();
        let awaiting = self
            .queue
            .backlog(namespace)
            .into_iter()
            .filter_map(|name| {
                let namespace = namespace.to_owned();
                let entry = inner.entries.get_mut(&Key { namespace, name })?;
                let config = entry.config.clone()?;
                let slot = entry.head.get_or_insert_with(|| HeadSlot::new(epoch));
                (slot.snapshot.is_none() && slot.log.is_none()).then_some((config, slot.epoch))
            });
        awaiting.collect()
    }

    /// Caches a listed log, unless the head was read or has changed meanwhile.
    pub fn cache_log(&self, key: &Key, epoch: u64, log: (Log, i64)) {
        if let Some(slot) = self.lock().head_slot(key)
            && slot.epoch == epoch
            && slot.snapshot.is_none()
        {
            slot.log = Some(log);
        }
    }

    /// Takes that log.
    #[must_use]
    pub fn take_log(&self, key: &Key) -> Option<(Log, i64)> {
        self.lock().head_slot(key)?.log.take()
    }

    /// Changes the cached head during a run, unless an event has dropped it meanwhile.
    pub fn amend_head(&self, key: &Key, amend: impl FnOnce(&mut HeadSnapshot)) {
        if let Some(known) = self
            .lock()
            .head_slot(key)
            .and_then(|slot| slot.snapshot.as_mut())
        {
            amend(known);
        }
    }

    /// Caches the assessment, and the log if it was just listed. Otherwise the cached log is newer.
    pub fn keep_assessment(&self, key: &Key, snapshot: &HeadSnapshot, is_listed: bool) {
        let mut inner = self.lock();
        let known = inner.head_slot(key).and_then(|slot| slot.snapshot.as_mut());
        if let Some(known) = known.filter(|known| known.published() == snapshot.published()) {
            if is_listed {
                known.log.clone_from(&snapshot.log);
            }
            known.highest = known.highest.max(snapshot.highest);
            known.assessment = snapshot.assessment;
        }
    }

    /// Begins a write of the head. Until [`Store::end_write`], events may stem from the write
    /// itself.
    pub fn begin_write(&self, key: &Key) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        if let Some(entry) = inner.live_entry(key) {
            let slot = entry.head.get_or_insert_with(|| HeadSlot::new(epoch));
            slot.writing = Some(Vec::new());
            // An event has dropped what the run has read. The write checks the head, but not the
            // log.
            if slot.snapshot.is_none() {
                slot.invalidate(epoch);
            }
        }
    }

    /// Ends a write of the head; `None` if its result is unknown.
    pub fn end_write(&self, key: &Key, snapshot: Option<HeadSnapshot>) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        if let (Some(entry), Some(snapshot)) = (inner.live_entry(key), &snapshot) {
            let head = snapshot.unarchived();
            entry.unarchived = head.map(|head| (snapshot.config_uid.clone(), head.revision));
        }
        // The config was deleted or recreated.
        let Some(slot) = inner.head_slot(key) else {
            return;
        };
        let Some(versions) = slot.writing.take() else {
            return;
        };
        let foreign = versions.iter().any(|version| {
            !snapshot
                .as_ref()
                .is_some_and(|snapshot| snapshot.has_version(version))
        });
        (slot.epoch, slot.log) = (epoch, None);
        slot.snapshot = snapshot.filter(|_| !foreign);
        if foreign {
            self.trigger(&mut inner, BTreeSet::from([key.clone()]));
        }
    }

    /// A revision that was written without its log entry. Its number must outlive its head.
    #[must_use]
    pub fn unarchived_revision(&self, key: &Key, config_uid: &str) -> Option<i64> {
        let inner = self.lock();
        let (uid, revision) = inner.entries.get(key)?.unarchived.as_ref()?;
        (uid == config_uid).then_some(*revision)
    }

    /// Drops the cached head and candidate, so that both are read again.
    pub fn invalidate_head(&self, key: &Key) {
        let mut inner = self.lock();
        let epoch = inner.tick();
        if let Some(slot) = inner.head_slot(key) {
            *slot = HeadSlot::new(epoch);
        }
    }

    /// Records the deletion of a Secret that may be a log entry. If a rollback relies on it, a run
    /// reads the log again, and writes the entry of the published revision anew.
    pub fn entry_vanished(&self, secret: &PartialObjectMeta<Secret>) {
        let name = secret.name_any();
        let Some((config, revision)) = names::parse_revision_name(&name) else {
            return;
        };
        let key = Key {
            namespace: secret.namespace().unwrap_or_default(),
            name: config.to_owned(),
        };
        self.entry_deleted(&key, revision, &secret.uid().unwrap_or_default());
        let mut inner = self.lock();
        let epoch = inner.tick();
        let is_relied_on =
            |head: &Head| head.revision == revision || head.last_good == Some(revision);
        if let Some(slot) = inner.head_slot(&key)
            // Without a snapshot, a list of the log may be under way.
            && slot.snapshot.as_ref().and_then(HeadSnapshot::head).is_none_or(is_relied_on)
        {
            slot.invalidate(epoch);
            self.trigger(&mut inner, BTreeSet::from([key]));
        }
    }

    /// Records that a log entry was deleted.
    pub fn entry_deleted(&self, key: &Key, revision: i64, uid: &str) {
        let mut inner = self.lock();
        if let Some(snapshot) = inner.head_slot(key).and_then(|slot| slot.snapshot.as_mut())
            && snapshot
                .log
                .get(&revision)
                .is_some_and(|entry| entry.uid == uid)
        {
            snapshot.log.remove(&revision);
        }
    }
}

impl Inner {
    fn head_slot(&mut self, key: &Key) -> Option<&mut HeadSlot> {
        self.entries.get_mut(key)?.head.as_mut()
    }
}
