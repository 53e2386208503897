//! Knows the users of each config from their specs, so that none is missed before its first run.

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    observed::{Family, key_of},
};
use quorate_resolve::{config_reference, is_shared_with};

use super::{Inner, Priority, Store};

/// How long the news of many users is gathered for one status of the config that they use.
const GATHERING: Duration = Duration::from_secs(1);

fn targets(config: &DistributedConfig) -> impl Iterator<Item = Key> {
    (config.spec.config_refs()).map(|target| key_of(&config_reference(config, target)))
}

/// What the account of a used config depends on.
fn news(config: &DistributedConfig) -> impl PartialEq {
    let status = config.status.as_ref();
    let account = status.and_then(|status| status.account.as_deref());
    (
        config.metadata.generation,
        status.map(|status| status.observed_generation),
        account.map(|account| (&account.uses, &account.users)),
    )
}

impl Store {
    /// The configs that use this one with its consent, and those that use their files in turn.
    #[must_use]
    pub fn users(&self, owner: &Arc<DistributedConfig>) -> Family {
        let (inner, own) = (self.lock(), Key::of(&**owner));
        let (mut family, mut queue) = (Family::new(), VecDeque::from([owner]));
        while let Some(used) = queue.pop_front() {
            for (key, user) in inner.users_of(used).filter(|(key, _)| **key != own) {
                if family.insert(key.clone(), Arc::clone(user)).is_none() {
                    queue.push_back(user);
                }
            }
        }
        family
    }

    /// Whether a config reads a file of this one with `waitForRollout`.
    #[must_use]
    pub fn is_awaited(&self, owner: &DistributedConfig) -> bool {
        self.has_user(owner, |reference| {
            reference.wait_for_rollout && reference.file.is_some()
        })
    }

    /// Whether a config merges the layers of this one with `waitForRollout`.
    #[must_use]
    pub fn are_layers_awaited(&self, owner: &DistributedConfig) -> bool {
        self.has_user(owner, |reference| {
            reference.wait_for_rollout && reference.file.is_none()
        })
    }

    fn has_user(
        &self,
        owner: &DistributedConfig,
        is_meant: impl Fn(&quorate_crds::ConfigRef) -> bool,
    ) -> bool {
        let key = Key::of(owner);
        self.lock().users_of(owner).any(|(_, user)| {
            (user.spec.config_refs().zip(targets(user)))
                .any(|(reference, target)| is_meant(reference) && target == key)
        })
    }

    /// Records what a config uses, before its version in the store is replaced or dropped.
    pub(super) fn user_changed(
        &self,
        inner: &mut Inner,
        key: &Key,
        new: Option<&DistributedConfig>,
    ) {
        let old = inner.config(key).cloned();
        self.tell_across_outputs(inner, key, [old.as_deref(), new]);
        let [before, after] = [old.as_deref(), new].map(|version| {
            version
                .into_iter()
                .flat_map(targets)
                .collect::<BTreeSet<_>>()
        });
        if before == after && old.as_deref().map(news) == new.map(news) {
            return;
        }
        for target in before.union(&after) {
            let users = inner.users.entry(target.clone()).or_default();
            if after.contains(target) {
                users.insert(key.clone());
            } else if users.remove(key) && users.is_empty() {
                inner.users.remove(target);
            }
            if inner.config(target).is_some() {
                self.queue
                    .schedule(target.clone(), GATHERING, Priority::Routine);
            }
        }
    }
}

impl Inner {
    fn users_of<'a>(
        &'a self,
        owner: &'a DistributedConfig,
    ) -> impl Iterator<Item = (&'a Key, &'a Arc<DistributedConfig>)> {
        let keys = self.users.get(&Key::of(owner)).into_iter().flatten();
        let all = keys.filter_map(|key| Some((key, self.config(key)?)));
        all.filter(move |(_, user)| is_shared_with(owner, user))
    }
}
