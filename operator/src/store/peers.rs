//! Holds what each reader with pods has made of its sources, and wakes those whom that concerns.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    decide::{had_pods, sources::turns::Others},
    observed::peers::{Outcome, Peer, Stance},
};
use quorate_resolve::{SourceKind, SourceRef};

use super::{Inner, Store};

/// The protected workloads, and the configs with pods that take turns.
#[derive(Default)]
pub(super) struct Peers {
    by_source: BTreeMap<SourceRef, BTreeMap<Key, Arc<Peer>>>,
    by_config: BTreeMap<Key, Arc<Peer>>,
    /// The protected workloads that have yet to say which sources they use.
    unseen_workloads: BTreeSet<Key>,
    /// The configs with pods that have had no run under this leader.
    unseen_configs: BTreeSet<Key>,
}

/// The other configs in the namespace of `own`.
fn beside<'a, V>(
    all: &'a BTreeMap<Key, V>,
    own: &'a Key,
) -> impl Iterator<Item = (&'a Key, &'a V)> {
    let from = all.range(Key::first_of(&own.namespace)..);
    from.take_while(|(key, _)| key.namespace == own.namespace)
        .filter(move |(key, _)| *key != own)
}

/// The same for a set.
fn keys_beside<'a>(all: &'a BTreeSet<Key>, own: &'a Key) -> impl Iterator<Item = &'a Key> {
    let from = all.range(Key::first_of(&own.namespace)..);
    from.take_while(|key| key.namespace == own.namespace)
        .filter(move |key| *key != own)
}

impl Peers {
    /// Records that a config has yet to have its first run.
    pub(super) fn expect(&mut self, key: &Key, config: &DistributedConfig) {
        if config.spec.workload.is_some() {
            self.unseen_workloads.insert(key.clone());
        } else if had_pods(config) && config.spec.has_default_steps() {
            self.unseen_configs.insert(key.clone());
        }
    }

    fn others<'a>(
        &'a self,
        own: &'a Key,
        source: &SourceRef,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<Peer>)> + use<'a> {
        let readers = self.by_source.get(source).into_iter();
        readers.flat_map(|all| beside(all, own))
    }

    fn replace(&mut self, key: &Key, new: Option<&Arc<Peer>>) {
        for stance in self
            .by_config
            .remove(key)
            .iter()
            .flat_map(|old| &old.sources)
        {
            let readers = self.by_source.entry(stance.source.clone()).or_default();
            readers.remove(key);
            if readers.is_empty() {
                self.by_source.remove(&stance.source);
            }
        }
        let Some(new) = new else { return };
        for stance in &new.sources {
            let readers = self.by_source.entry(stance.source.clone()).or_default();
            readers.insert(key.clone(), Arc::clone(new));
        }
        self.by_config.insert(key.clone(), Arc::clone(new));
    }
}

fn has_failed(peer: &Peer, source: &SourceRef) -> bool {
    peer.stance(source)
        .is_some_and(|of| of.outcome == Outcome::Failed)
}

impl Inner {
    /// The other configs of the namespace that name a source, or select it by its labels.
    fn other_referrers<'a>(
        &'a self,
        own: &'a Key,
        source: &'a SourceRef,
    ) -> impl Iterator<Item = &'a Key> {
        let named = self.referrers.get(source).into_iter();
        let selecting =
            beside(&self.selected, own).filter(|(_, of)| of.members.contains_key(source));
        named
            .flat_map(|all| keys_beside(all, own))
            .chain(selecting.map(|(key, _)| key))
    }

    /// Records a reader, or that the config is none. Returns the configs that need a run.
    pub(super) fn set_peer(&mut self, key: &Key, mut new: Option<Peer>) -> BTreeSet<Key> {
        self.peers.unseen_workloads.remove(key);
        self.peers.unseen_configs.remove(key);
        let old = self.peers.by_config.get(key).cloned();
        for stance in new.iter_mut().flat_map(|new| &mut new.sources) {
            if let Some(before) = old.as_ref().and_then(|old| old.stance(&stance.source)) {
                stance.continue_from(before);
            }
        }
        let new = new.map(Arc::new);
        if old == new {
            return BTreeSet::new();
        }
        self.peers.replace(key, new.as_ref());
        let mut due = BTreeSet::new();
        // The awaited reader may have had its news during this run.
        if new.as_ref().is_some_and(|new| {
            !new.awaited.is_empty() && old.as_ref().is_none_or(|old| old.awaited != new.awaited)
        }) {
            due.insert(key.clone());
        }
        for (peer, other) in [(&old, &new), (&new, &old)] {
            let Some(peer) = peer else { continue };
            for stance in &peer.sources {
                let counterpart = other.as_ref().and_then(|of| of.stance(&stance.source));
                let is_news = counterpart != Some(stance);
                if is_news && self.concerns_all(key, stance) {
                    due.extend(self.other_referrers(key, &stance.source).cloned());
                    continue;
                }
                let frees_all = is_news && stance.outcome == Outcome::Passed;
                let waiting = self.peers.others(key, &stance.source).filter(|(_, of)| {
                    of.awaited.contains(&peer.reader) || (frees_all && !of.awaited.is_empty())
                });
                due.extend(waiting.map(|(key, _)| key.clone()));
            }
        }
        due
    }

    /// Whether readers at rest may have to act or to tell of it when this stance comes or goes.
    fn concerns_all(&self, own: &Key, stance: &Stance) -> bool {
        let source = &stance.source;
        let others = || {
            self.peers
                .others(own, source)
                .filter_map(|(_, peer)| peer.stance(source))
        };
        let is_disputed =
            |of: &Stance| of.outcome == Outcome::Failed || !of.withheld_keys.is_empty();
        // A second pass beside a failure tells nobody anything.
        let is_repeated =
            |of: &Stance| of.outcome == Outcome::Passed && of.version == stance.version;
        let is_secret = source.kind == SourceKind::Secret;
        match stance.outcome {
            Outcome::Failed => true,
            _ if is_secret => is_disputed(stance) || others().any(is_disputed),
            Outcome::Passed => {
                others().any(|of| of.outcome == Outcome::Failed) && !others().any(is_repeated)
            }
            Outcome::Lacking | Outcome::Untried | Outcome::Baking => false,
        }
    }
}

impl Store {
    /// Records what a config has made of its sources; `None` if it has no pods, or takes no turns.
    pub fn set_peer(&self, key: &Key, peer: Option<Peer>) {
        let mut inner = self.lock();
        let peer = peer.filter(|_| inner.config(key).is_some());
        for due in inner.set_peer(key, peer) {
            self.queue.add(due);
        }
    }

    /// Records that nobody need wait for the first run of a config, which has failed.
    pub fn give_up_on_peer(&self, key: &Key) {
        let peers = &mut self.lock().peers;
        peers.unseen_workloads.remove(key);
        peers.unseen_configs.remove(key);
    }

    /// A config or workload as the others see it.
    #[must_use]
    pub fn peer(&self, key: &Key) -> Option<Arc<Peer>> {
        self.lock().peers.by_config.get(key).cloned()
    }

    /// The other readers of a source in the namespace of `own`.
    #[must_use]
    pub fn other_readers(&self, own: &Key, source: &SourceRef) -> Others {
        let inner = self.lock();
        let is_any_other = |all: &BTreeSet<Key>| keys_beside(all, own).next().is_some();
        // The configs that select by label have no members before their first run.
        let is_shared =
            inner.other_referrers(own, source).next().is_some() || inner.selected.contains_key(own);
        Others {
            peers: inner
                .peers
                .others(own, source)
                .map(|(_, peer)| Arc::clone(peer))
                .collect(),
            may_lack_some: is_any_other(&inner.peers.unseen_workloads)
                || (is_shared && is_any_other(&inner.peers.unseen_configs)),
        }
    }

    /// Those of them that have failed with some version of it.
    #[must_use]
    pub fn failed_readers(&self, own: &Key, source: &SourceRef) -> Vec<Arc<Peer>> {
        let inner = self.lock();
        let failed = inner
            .peers
            .others(own, source)
            .filter(|(_, peer)| has_failed(peer, source));
        failed.map(|(_, peer)| Arc::clone(peer)).collect()
    }

    /// Whether another config in the namespace of `own` refers to a source, with or without pods.
    #[must_use]
    pub fn is_shared(&self, own: &Key, source: &SourceRef) -> bool {
        self.lock().other_referrers(own, source).next().is_some()
    }
}
