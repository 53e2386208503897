//! Holds the controllers that lack pods, because the webhook for sidecars did not answer.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use quorate_judge::{
    Key,
    observed::{ObservedWorkload, RefusedPods},
};

use super::Store;

/// A controller that lacks pods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortfall {
    /// Its uid.
    pub uid: String,
    /// The configs that its pods read.
    pub configs: Vec<String>,
    /// What it lacks.
    pub pods: RefusedPods,
}

/// The shortfalls, by namespace and controller.
#[derive(Default)]
pub struct Shortfalls(Mutex<BTreeMap<Key, Shortfall>>);

impl Shortfalls {
    /// Those of a config's readers, or of the workload that it protects.
    #[must_use]
    pub fn of(&self, config: &Key, workload: Option<&ObservedWorkload>) -> Vec<RefusedPods> {
        let is_own = |shortfall: &Shortfall| match workload {
            Some(workload) => {
                let mut versions = workload.versions.iter();
                workload.state.uid == shortfall.uid || versions.any(|of| of.uid == shortfall.uid)
            }
            None => shortfall.configs.contains(&config.name),
        };
        let all = self.0.lock();
        let own = (all.iter()).filter(|(key, of)| key.namespace == config.namespace && is_own(of));
        own.map(|(_, shortfall)| shortfall.pods.clone()).collect()
    }

    pub(super) fn clear(&self) {
        self.0.lock().clear();
    }
}

impl Store {
    /// Records what a controller lacks, and triggers the configs for which that is news.
    pub fn set_shortfall(&self, controller: &Key, new: Option<Shortfall>) {
        let mut all = self.shortfalls.0.lock();
        let old = match new.clone() {
            Some(new) => all.insert(controller.clone(), new),
            None => all.remove(controller),
        };
        drop(all);
        if old == new {
            return;
        }
        for name in old.into_iter().chain(new).flat_map(|of| of.configs) {
            let namespace = controller.namespace.clone();
            let config = Key { namespace, name };
            let readers = self.protections.readers_of(&config);
            for key in readers.into_iter().chain([config]) {
                self.queue.add(key);
            }
        }
    }
}
