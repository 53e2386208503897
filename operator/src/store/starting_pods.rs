//! The pods whose sidecar runs, and has no files yet. Without the right to read a config, such a
//! pod cannot report that it waits.

use std::collections::{BTreeMap, HashMap};

use parking_lot::Mutex;
use quorate_crds::DistributedConfig;

use crate::Key;

/// The most such pods that are kept for a namespace. A status names only a few.
const MAX_PODS: usize = 256;

/// One such pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StartingPod {
    /// Its name.
    pub name: String,
    /// The configs that it asks for.
    pub configs: Vec<String>,
    /// Its service account.
    pub account: String,
    /// When its sidecar started, in Unix seconds.
    pub since: i64,
}

impl StartingPod {
    /// Whether `spec.access` leaves the pod out. A Role of its own may still let it read.
    #[must_use]
    pub fn is_left_out_by(&self, config: &DistributedConfig) -> bool {
        let mut named = (config.spec.access.iter()).flat_map(|access| &access.service_accounts);
        named.all(|account| *account != self.account)
    }

    /// What to do about that.
    #[must_use]
    pub fn remedy(&self) -> String {
        format!(
            "add its service account {} to spec.access.serviceAccounts",
            self.account
        )
    }
}

/// All such pods, by namespace and uid.
#[derive(Default)]
pub struct StartingPods(Mutex<HashMap<String, BTreeMap<String, StartingPod>>>);

impl StartingPods {
    /// Records a pod, or with `None` that it no longer waits. Returns what was known of it before.
    pub fn set(&self, namespace: &str, uid: &str, pod: Option<StartingPod>) -> Option<StartingPod> {
        let mut all = self.0.lock();
        let pods = all.entry(namespace.to_owned()).or_default();
        let before = pods.remove(uid);
        if let Some(pod) = pod
            && pods.len() < MAX_PODS
        {
            pods.insert(uid.to_owned(), pod);
        }
        if pods.is_empty() {
            all.remove(namespace);
        }
        before
    }

    /// The namespace and the uid of each pod in a namespace (`None` is all).
    #[must_use]
    pub fn within(&self, scope: Option<&str>) -> Vec<(String, String)> {
        let all = self.0.lock();
        let in_scope = all
            .iter()
            .filter(|(namespace, _)| scope.is_none_or(|scope| scope == *namespace));
        in_scope
            .flat_map(|(namespace, pods)| pods.keys().map(|uid| (namespace.clone(), uid.clone())))
            .collect()
    }

    /// The pods that ask for a config whose `spec.access` leaves them out, by uid.
    #[must_use]
    pub fn left_out_by(&self, config: &DistributedConfig) -> BTreeMap<String, StartingPod> {
        let (Key { namespace, name }, all) = (Key::of(config), self.0.lock());
        let pods = all.get(&namespace).into_iter().flatten();
        pods.filter(|(_, pod)| pod.configs.contains(&name) && pod.is_left_out_by(config))
            .map(|(uid, pod)| (uid.clone(), pod.clone()))
            .collect()
    }
}
