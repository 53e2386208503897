//! The memory that the configs of each namespace may take. Of a config beyond it, the store knows
//! only that it exists (ADR 043).

use std::collections::{BTreeSet, HashMap};

use kube::api::ObjectMeta;
use quorate_judge::{
    Key, Reason,
    observed::{Withheld, WithheldReason},
};

use super::{Inner, Store};

/// The default of `--namespace-budget-mib`.
pub const DEFAULT_BUDGET_MIB: u16 = 32;

/// The most that a pin or a suspension adds to a config's weight.
const SMALL_CHANGE: usize = 4096;

/// The limit, and what each namespace uses of it.
pub(super) struct Budgets {
    limit: usize,
    accounts: HashMap<String, Account>,
}

#[derive(Default)]
struct Account {
    used: usize,
    /// The length of the last list of all its pods.
    pods: usize,
    /// The weights and names of the configs that wait for room.
    waiting: BTreeSet<(usize, String)>,
}

impl Default for Budgets {
    fn default() -> Self {
        Self {
            limit: usize::from(DEFAULT_BUDGET_MIB) << 20,
            accounts: HashMap::new(),
        }
    }
}

impl Store {
    /// Creates a store with this budget for each namespace.
    #[must_use]
    pub fn with_budget(mebibytes: u16) -> Self {
        let store = Self::default();
        store.lock().budgets.limit = usize::from(mebibytes) << 20;
        store
    }

    /// The budget of a namespace, in bytes.
    #[must_use]
    pub fn budget(&self) -> usize {
        self.lock().budgets.limit
    }

    /// Whether the namespace has room for this version of a config.
    #[must_use]
    pub fn has_room(&self, identity: &ObjectMeta, weight: usize) -> bool {
        let (inner, key) = (self.lock(), Key::from(identity));
        let Budgets { limit, accounts } = &inner.budgets;
        let used = accounts
            .get(&key.namespace)
            .map_or(0, |account| account.used);
        let own = inner.entries.get(&key).map_or(0, |entry| entry.weight);
        // Neither the status that a config gets for being held, nor a rollback, may push it out.
        let is_held = inner.config(&key).is_some_and(|held| {
            is_same_spec(&held.metadata, identity)
                || held.metadata.uid == identity.uid && weight <= own + SMALL_CHANGE
        });
        let grace = if is_held { limit / 4 } else { 0 };
        weight <= own || used - own + weight <= limit + grace
    }

    /// Returns what a list of all pods of the namespace costs: the length of the last one, or 0.
    #[must_use]
    pub fn namespace_pods(&self, namespace: &str) -> usize {
        self.lock()
            .budgets
            .accounts
            .get(namespace)
            .map_or(0, |account| account.pods)
    }

    /// Records that length, for as long as the namespace has configs.
    pub fn namespace_pods_listed(&self, namespace: &str, pods: usize) {
        if let Some(account) = self.lock().budgets.accounts.get_mut(namespace) {
            account.pods = pods;
        }
    }

    /// Charges a config to its namespace, before [`Store::config_applied`].
    pub fn admit(&self, key: &Key, weight: usize) {
        self.charge(&mut self.lock(), key, (weight, None));
    }

    /// Drops what is held of a config. Triggers it and the configs that refer to it, if that is
    /// news.
    pub fn withhold(&self, withheld: Withheld) {
        let (mut inner, key) = (self.lock(), Key::from(&withheld.identity));
        for due in inner.set_peer(&key, None) {
            self.queue.add(due);
        }
        inner.set_references(&key, BTreeSet::new());
        self.user_changed(&mut inner, &key, None);
        let entry = inner.entry(&key);
        (entry.config, entry.head) = (None, None);
        let is_known = entry.withheld.as_ref().is_some_and(|known| {
            is_same_spec(&known.identity, &withheld.identity)
                && Reason::from(&known.reason) == Reason::from(&withheld.reason)
        });
        self.charge(&mut inner, &key, (0, Some(withheld)));
        if !is_known {
            let mut due = inner.referrers_of(&key);
            due.insert(key);
            self.trigger(&mut inner, due);
        }
    }

    /// What is known of a config, if it is withheld.
    #[must_use]
    pub fn withheld(&self, key: &Key) -> Option<Withheld> {
        self.lock().entries.get(key)?.withheld.as_deref().cloned()
    }

    /// All withheld configs.
    #[must_use]
    pub fn all_withheld(&self) -> Vec<(Key, Reason)> {
        let inner = self.lock();
        let entries = inner.entries.iter();
        entries
            .filter_map(|(key, entry)| {
                Some((key.clone(), Reason::from(&entry.withheld.as_ref()?.reason)))
            })
            .collect()
    }

    /// Replaces what a config costs and waits for. Triggers the smallest waiting config if it fits
    /// now, whose admission triggers the next one.
    pub(super) fn charge(
        &self,
        inner: &mut Inner,
        key: &Key,
        (weight, withheld): (usize, Option<Withheld>),
    ) {
        let awaited = |withheld: Option<&Withheld>| match withheld?.reason {
            WithheldReason::OverBudget(weight) => Some((weight, key.name.clone())),
            _ => None,
        };
        let Budgets { limit, accounts } = &mut inner.budgets;
        let account = accounts.entry(key.namespace.clone()).or_default();
        let entry = inner.entries.entry(key.clone()).or_default();
        if let Some(earlier) = awaited(entry.withheld.as_deref()) {
            account.waiting.remove(&earlier);
        }
        account.waiting.extend(awaited(withheld.as_ref()));
        account.used = account.used - entry.weight + weight;
        (entry.weight, entry.withheld) = (weight, withheld.map(Box::new));
        match account.waiting.first() {
            Some((weight, name)) if account.used + weight <= *limit => {
                self.queue.add(Key {
                    namespace: key.namespace.clone(),
                    name: name.clone(),
                });
            }
            None if account.used == 0 => drop(accounts.remove(&key.namespace)),
            _ => {}
        }
    }
}

/// Whether two versions of an object have the same uid and generation.
pub fn is_same_spec(a: &ObjectMeta, b: &ObjectMeta) -> bool {
    a.uid == b.uid && a.generation == b.generation
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_crds::DistributedConfig;

    #[test]
    fn a_full_namespace_has_room_for_a_pin() {
        let (store, full) = (Store::with_budget(1), 1 << 20);
        let spec = serde_json::from_str(r#"{"layers": [], "files": []}"#).unwrap();
        let config = DistributedConfig::new("web", spec);
        let mut changed = config.metadata.clone();
        store.admit(&Key::of(&config), full);
        store.config_applied(config);
        changed.generation = Some(2);
        assert!(store.has_room(&changed, full + 500));
        assert!(!store.has_room(&changed, full + 5000));
        changed.uid = Some("another".into());
        assert!(!store.has_room(&changed, full + 500));
    }
}
