//! Caches the ConfigMaps that the selectors of each config match.
//!
//! The members always come from complete lists by quorum. An event never adds or removes one: it
//! only has the config list again. So a watch that fails or lags cannot remove a file.

use std::{
    collections::{BTreeMap, BTreeSet},
    str::FromStr,
    sync::Arc,
    time::Duration,
};

use quorate_resolve::{
    SourceRef,
    files_from::{ALL_NAMES, Labelled, Labels, Selection},
};
use tokio::time::Instant;

use super::{Inner, SourceChange, Store};
use crate::Key;

/// The delay of a run after an event, so that the ConfigMaps of one chart make one revision.
const BATCH_DELAY: Duration = Duration::from_secs(1);

/// The most events that are remembered during a list. After more, the list is repeated.
const MAX_MEANWHILE: usize = 1024;

/// What a key costs beside its bytes.
const KEY_WEIGHT: usize = 320;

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

/// The number of keys, and the bytes of their values.
#[derive(Clone, Copy, Debug, Default)]
pub struct Size {
    /// The keys.
    pub keys: usize,
    /// The bytes.
    pub bytes: usize,
}

impl Size {
    /// The memory that the keys take.
    #[must_use]
    pub const fn weight(self) -> usize {
        self.bytes + self.keys * KEY_WEIGHT
    }
}

/// A selected ConfigMap.
#[derive(Clone, Debug)]
pub struct Member {
    /// Its uid and resourceVersion in the list.
    pub version: (String, String),
    /// Its labels and keys.
    pub labelled: Labelled,
    /// Its size, which stays known when the keys are dropped; zero if they were never read.
    pub size: Size,
    /// Its last change.
    pub changed: Option<SourceChange>,
}

impl Member {
    fn weight(&self) -> usize {
        self.labelled
            .keys
            .as_ref()
            .map_or(0, |_| self.size.weight())
    }
}

/// The ConfigMaps that a config selects.
pub type Members = BTreeMap<SourceRef, Member>;

/// What is known of a config's selections.
pub(super) struct Selected {
    selections: Vec<Selection>,
    pub(super) members: Arc<Members>,
    state: State,
}

enum State {
    Current,
    Outdated,
    /// A list is in progress, and may contain these objects as they were before an event.
    Listing(BTreeSet<SourceRef>),
}

impl Store {
    /// Returns the members, unless they may have changed. Forgets those of other selections.
    #[must_use]
    pub fn current_members(&self, key: &Key, selections: &[Selection]) -> Option<Arc<Members>> {
        let mut inner = self.lock();
        let known = inner.selected.get(key)?;
        if known.selections != selections {
            inner.selected.remove(key);
            return None;
        }
        matches!(known.state, State::Current).then(|| Arc::clone(&known.members))
    }

    /// Records that a list begins, and returns the earlier members. Call it before the list, or an
    /// event is missed.
    #[must_use]
    pub fn begin_selection(&self, key: &Key, selections: &[Selection]) -> Arc<Members> {
        let mut inner = self.lock();
        let known = inner.selected.remove(key).map(|known| known.members);
        let members = known.unwrap_or_default();
        if inner.live_entry(key).is_some() {
            let selected = Selected {
                selections: selections.to_vec(),
                members: Arc::clone(&members),
                state: State::Listing(BTreeSet::new()),
            };
            inner.selected.insert(key.clone(), selected);
        }
        members
    }

    /// Records the result of the list. The configs of a namespace keep half of its budget at most.
    pub fn finish_selection(&self, key: &Key, mut members: Arc<Members>) {
        let budget = self.budget() / 2;
        let mut inner = self.lock();
        let Some(mut known) = inner.selected.remove(key) else {
            return;
        };
        known.state = match &known.state {
            State::Listing(changed) if !changed.iter().any(|of| includes(&members, of)) => {
                State::Current
            }
            _ => {
                self.batch(&mut inner, key.clone());
                State::Outdated
            }
        };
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
            known.state = State::Outdated;
        }
        known.members = members;
        inner.selected.insert(key.clone(), known);
    }

    /// Whether any config selects ConfigMaps.
    #[must_use]
    pub fn has_selections(&self) -> bool {
        !self.lock().selected.is_empty()
    }

    /// Records that a ConfigMap with these labels was created, changed or deleted.
    pub fn labelled_changed(&self, source: &SourceRef, labels: &Labels) {
        self.outdate(|known| {
            let mut selections = known.selections.iter();
            if !selections.clone().any(|of| of.covers(&source.namespace)) {
                return false;
            }
            let is_overrun = match &mut known.state {
                State::Listing(changed) => {
                    changed.insert(source.clone()) && changed.len() > MAX_MEANWHILE
                }
                State::Current | State::Outdated => false,
            };
            is_overrun
                || includes(&known.members, source)
                || selections.any(|of| of.selects(source, labels))
        });
    }

    /// Records that the watch of a namespace (`None` is all) may have missed events.
    pub fn labelled_relisted(&self, namespace: Option<&str>) {
        self.outdate(|known| {
            namespace.is_none_or(|namespace| known.selections.iter().any(|of| of.covers(namespace)))
        });
    }

    fn outdate(&self, is_affected: impl Fn(&mut Selected) -> bool) {
        let (mut inner, mut due) = (self.lock(), Vec::new());
        for (key, known) in &mut inner.selected {
            if is_affected(known) {
                known.state = State::Outdated;
                due.push(key.clone());
            }
        }
        for key in due {
            self.batch(&mut inner, key);
        }
    }

    fn batch(&self, inner: &mut Inner, key: Key) {
        if let Some(entry) = inner.live_entry(&key) {
            entry.triggered_at.get_or_insert_with(Instant::now);
        }
        self.queue.add_after(key, BATCH_DELAY);
    }
}

fn includes(members: &Members, source: &SourceRef) -> bool {
    let whole_namespace = SourceRef {
        name: ALL_NAMES.to_owned(),
        ..source.clone()
    };
    members.contains_key(source) || members.contains_key(&whole_namespace)
}
