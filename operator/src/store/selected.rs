//! Caches the ConfigMaps that the selectors of each config match.
//!
//! The members always come from lists by quorum. An event never adds or removes one: it only has
//! the config list that name again. So a watch that fails or lags cannot remove a file.

use std::{collections::BTreeSet, str::FromStr, sync::Arc, time::Duration};

use quorate_judge::{
    Key,
    observed::{Member, Members},
};
use quorate_resolve::{
    SourceRef,
    files_from::{ALL_NAMES, Labels, Selection},
};
use tokio::time::Instant;

use super::{Inner, Store};

/// The least time between two batches of events, so that the ConfigMaps of one chart make few
/// revisions. An event after a quiet time is a batch of its own, and does not wait.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// The most ConfigMaps that are listed by name. For more, one list of all is cheaper.
const MAX_OUTDATED: usize = 32;

/// The most events that are remembered during a list. After more, the list is repeated.
const MAX_MEANWHILE: usize = 1024;

/// An administrator's grant: the configs of a namespace may select the ConfigMaps of all others
/// that have a label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Collector {
    /// The namespace of the configs.
    pub namespace: String,
    /// The label's key.
    pub label: String,
}

impl FromStr for Collector {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split(':').collect::<Vec<_>>()[..] {
            [namespace, label]
                if !namespace.is_empty() && !label.is_empty() && !text.contains('=') =>
            {
                Ok(Self {
                    namespace: namespace.to_owned(),
                    label: label.to_owned(),
                })
            }
            _ => Err("expected NAMESPACE:LABEL, with the label's key and no value"),
        }
    }
}

/// The ConfigMaps that have to be listed again; `None` is all.
pub type Outdated = Option<BTreeSet<SourceRef>>;

/// What is known of a config's selections.
#[derive(Default)]
pub(super) struct Selected {
    selections: Vec<Selection>,
    pub(super) members: Arc<Members>,
    outdated: Outdated,
    /// Set during a list, which may contain these objects as they were before an event.
    meanwhile: Option<BTreeSet<SourceRef>>,
    /// Whether the members' keys were dropped for lack of room.
    lacks_keys: bool,
    /// When the latest batch of events is listed.
    batch_at: Option<Instant>,
}

impl Selected {
    fn outdate(&mut self, source: &SourceRef) {
        if let Some(outdated) = &mut self.outdated {
            outdated.insert(source.clone());
        }
        self.outdated.take_if(|all| all.len() > MAX_OUTDATED);
    }

    /// Adds an event to a batch, and returns the time until that batch is listed.
    fn join_batch(&mut self, may_begin: bool) -> Duration {
        let now = Instant::now();
        let at = match self.batch_at {
            Some(at) if at > now => at,
            _ if !may_begin => now + BATCH_DELAY,
            last => last.map_or(now, |last| now.max(last + BATCH_DELAY)),
        };
        self.batch_at = Some(at);
        at - now
    }
}

impl Store {
    /// Returns the members, unless a list is due. Forgets those of other selections.
    #[must_use]
    pub fn current_members(&self, key: &Key, selections: &[Selection]) -> Option<Arc<Members>> {
        let mut inner = self.lock();
        let known = inner.selected.get(key)?;
        if known.selections != selections {
            inner.selected.remove(key);
            return None;
        }
        if known.meanwhile.is_some() || known.lacks_keys {
            return None;
        }
        if !known.outdated.as_ref().is_some_and(BTreeSet::is_empty) {
            // A run for another reason, such as the last publication, leaves the batch whole.
            let wait = known.batch_at?.saturating_duration_since(Instant::now());
            if wait.is_zero() {
                return None;
            }
            self.queue.add_after(key.clone(), wait);
        }
        Some(Arc::clone(&known.members))
    }

    /// Records that a list begins, and returns the earlier members with what is outdated. Call it
    /// before the list, or an event is missed.
    #[must_use]
    pub fn begin_selection(&self, key: &Key, selections: &[Selection]) -> (Arc<Members>, Outdated) {
        let mut inner = self.lock();
        let known = inner.selected.remove(key).unwrap_or_default();
        if inner.live_entry(key).is_some() {
            let selected = Selected {
                selections: selections.to_vec(),
                members: Arc::clone(&known.members),
                outdated: Some(BTreeSet::new()),
                meanwhile: Some(BTreeSet::new()),
                lacks_keys: false,
                batch_at: known.batch_at,
            };
            inner.selected.insert(key.clone(), selected);
        }
        // A list that has failed took the names of its changes with it.
        let has_failed = known.meanwhile.is_some();
        (known.members, known.outdated.filter(|_| !has_failed))
    }

    /// Records the result of the list. The configs of a namespace keep half of its budget at most.
    pub fn finish_selection(&self, key: &Key, mut members: Arc<Members>) {
        let budget = self.budget() / 2;
        let mut inner = self.lock();
        let Some(mut known) = inner.selected.remove(key) else {
            return;
        };
        for source in known.meanwhile.take().unwrap_or_default() {
            if includes(&members, &source) {
                known.outdate(&source);
            }
        }
        if !known.outdated.as_ref().is_some_and(BTreeSet::is_empty) {
            self.batch(&mut inner, key.clone(), known.join_batch(true));
        }
        let neighbours = inner
            .selected
            .iter()
            .filter(|(of, _)| of.namespace == key.namespace);
        let all = neighbours
            .flat_map(|(_, of)| of.members.values())
            .chain(members.values());
        if all.map(Member::weight).sum::<usize>() > budget {
            for member in Arc::make_mut(&mut members).values_mut() {
                member.labelled.keys = Err(String::new());
            }
            known.lacks_keys = true;
        }
        known.members = members;
        inner.selected.insert(key.clone(), known);
    }

    /// Whether any config selects ConfigMaps.
    #[must_use]
    pub fn has_selections(&self) -> bool {
        !self.lock().selected.is_empty()
    }

    /// Records that a ConfigMap with these labels was created, changed or deleted. A deletion waits
    /// for its batch, because tools replace an object by deleting it first.
    pub fn labelled_changed(&self, source: &SourceRef, labels: &Labels, is_deleted: bool) {
        self.outdate(!is_deleted, |known| {
            let selections = || known.selections.iter();
            if !selections().any(|of| of.covers(&source.namespace)) {
                return false;
            }
            let is_affected = includes(&known.members, source)
                || selections().any(|of| of.selects(source, labels));
            if is_affected {
                known.outdate(source);
            } else if let Some(meanwhile) = &mut known.meanwhile {
                if meanwhile.len() < MAX_MEANWHILE {
                    meanwhile.insert(source.clone());
                } else {
                    known.outdated = None;
                }
            }
            is_affected
        });
    }

    /// Records that the watch of a namespace (`None` is all) may have missed events.
    pub fn labelled_relisted(&self, namespace: Option<&str>) {
        self.outdate(false, |known| {
            let is_affected = namespace
                .is_none_or(|namespace| known.selections.iter().any(|of| of.covers(namespace)));
            known.outdated.take_if(|_| is_affected);
            is_affected
        });
    }

    fn outdate(&self, may_begin: bool, is_affected: impl Fn(&mut Selected) -> bool) {
        let (mut inner, mut due) = (self.lock(), Vec::new());
        for (key, known) in &mut inner.selected {
            if is_affected(known) {
                due.push((key.clone(), known.join_batch(may_begin)));
            }
        }
        for (key, delay) in due {
            self.batch(&mut inner, key, delay);
        }
    }

    fn batch(&self, inner: &mut Inner, key: Key, delay: Duration) {
        if let Some(entry) = inner.live_entry(&key) {
            entry.triggered_at.get_or_insert_with(Instant::now);
        }
        self.queue.add_after(key, delay);
    }
}

fn includes(members: &Members, source: &SourceRef) -> bool {
    let whole_namespace = SourceRef {
        name: ALL_NAMES.to_owned(),
        ..source.clone()
    };
    members.contains_key(source) || members.contains_key(&whole_namespace)
}
