//! The pods whose sidecar has no files yet. Without the right to read a config, such a
//! pod cannot report that it waits.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use kube::core::{Selector, SelectorExt};
use parking_lot::Mutex;
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Key,
    observed::{health::PodTemplate, jobs::JobPod},
};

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
    /// When it was created, in Unix seconds.
    pub created_at: i64,
    /// When its sidecar first started.
    pub started_at: Option<i64>,
    /// Its template, if it has a workload.
    pub template: Option<PodTemplate>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// The configs of which it has fixed content.
    pub pins: Vec<String>,
    /// The configs for which it has declared a reload hook or a watch of its files.
    pub told_of: Vec<String>,
    /// What is known of it as the pod of a Job.
    pub job: Option<JobPod>,
}

impl StartingPod {
    /// Whether `spec.access` leaves the pod out. A Role of its own may still let it read.
    #[must_use]
    pub fn is_left_out_by(&self, config: &DistributedConfig) -> bool {
        let mut named = (config.spec.access.iter()).flat_map(|access| &access.service_accounts);
        named.all(|account| *account != self.account)
    }

    /// Whether it will follow the published Secret of this config, and judge it.
    fn follows(&self, config: &DistributedConfig) -> bool {
        let is_selected = || {
            config.spec.selector.clone().is_none_or(|selector| {
                Selector::try_from(selector).is_ok_and(|selector| selector.matches(&self.labels))
            })
        };
        let name = config.metadata.name.as_ref();
        name.is_some_and(|name| self.configs.contains(name) && !self.pins.contains(name))
            && is_selected()
    }

    /// The name of its workload, if it follows this config and belongs to no Job. The name is empty
    /// for a pod without a workload.
    #[must_use]
    pub fn workload_for(&self, config: &DistributedConfig) -> Option<String> {
        let workload = self.template.as_ref().map(|of| of.workload.clone());
        (self.job.is_none() && self.follows(config)).then(|| workload.unwrap_or_default())
    }

    /// Its template, if it follows this config.
    #[must_use]
    pub fn template_for(&self, config: &DistributedConfig) -> Option<&PodTemplate> {
        self.template.as_ref().filter(|_| self.follows(config))
    }

    /// The same for the pod of a Job, which the selector need not have.
    #[must_use]
    pub fn job_for(&self, config: &DistributedConfig) -> Option<&JobPod> {
        let name = config.metadata.name.as_ref()?;
        let follows = self.configs.contains(name) && !self.pins.contains(name);
        self.job.as_ref().filter(|_| follows)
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

/// How `spec.access` stands to a pod that it leaves out, or has left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It lacks the pod's service account.
    Lacking,
    /// It has had that since this Unix second.
    Granted(i64),
}

struct Entry {
    pod: StartingPod,
    /// By the name of the config.
    admissions: BTreeMap<String, Admission>,
}

/// All such pods, by namespace and uid.
#[derive(Default)]
pub struct StartingPods(Mutex<HashMap<String, BTreeMap<String, Entry>>>);

impl StartingPods {
    /// Records a pod, or with `None` that it no longer waits. Returns what was known of it before,
    /// and the configs that have left it out.
    pub fn set(
        &self,
        namespace: &str,
        uid: &str,
        pod: Option<StartingPod>,
    ) -> Option<(StartingPod, Vec<String>)> {
        let mut all = self.0.lock();
        let pods = all.entry(namespace.to_owned()).or_default();
        let before = pods.remove(uid);
        if let Some(pod) = pod
            && pods.len() < MAX_PODS
        {
            let admissions = before
                .iter()
                .flat_map(|entry| entry.admissions.clone())
                .collect();
            pods.insert(uid.to_owned(), Entry { pod, admissions });
        }
        if pods.is_empty() {
            all.remove(namespace);
        }
        before.map(|entry| (entry.pod, entry.admissions.into_keys().collect()))
    }

    /// The name of the oldest pod that asks for this config.
    #[must_use]
    pub fn oldest_of(&self, config: &Key) -> Option<String> {
        let all = self.0.lock();
        let pods = all.get(&config.namespace)?.values().map(|entry| &entry.pod);
        let asking = pods.filter(|pod| pod.configs.contains(&config.name));
        let oldest = asking.min_by_key(|pod| (pod.created_at, &pod.name))?;
        Some(oldest.name.clone())
    }

    /// The templates of the pods that wait for this config.
    #[must_use]
    pub fn templates(&self, config: &DistributedConfig) -> Vec<PodTemplate> {
        let (key, all) = (Key::of(config), self.0.lock());
        let template = |Entry { pod, .. }: &Entry| {
            let mut template = pod.template_for(config)?.clone();
            template.start.is_told = pod.told_of.contains(&key.name);
            Some(template)
        };
        let pods = all.get(&key.namespace).into_iter();
        pods.flat_map(BTreeMap::values)
            .filter_map(template)
            .collect()
    }

    /// The workloads of the pods that wait for this config.
    #[must_use]
    pub fn workloads(&self, config: &DistributedConfig) -> BTreeSet<String> {
        let all = self.0.lock();
        let pods = all.get(&Key::of(config).namespace).into_iter();
        pods.flat_map(BTreeMap::values)
            .filter_map(|entry| entry.pod.workload_for(config))
            .collect()
    }

    /// The pods of Jobs that wait for this config.
    #[must_use]
    pub fn jobs(&self, config: &DistributedConfig) -> Vec<JobPod> {
        let all = self.0.lock();
        let pods = all.get(&Key::of(config).namespace).into_iter();
        pods.flat_map(BTreeMap::values)
            .filter_map(|entry| entry.pod.job_for(config).cloned())
            .collect()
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

    /// The pods that a config's `spec.access` leaves out or has left out, by uid.
    #[must_use]
    pub fn left_out_by(
        &self,
        config: &DistributedConfig,
        now: i64,
    ) -> BTreeMap<String, (StartingPod, Admission)> {
        let (Key { namespace, name }, mut all) = (Key::of(config), self.0.lock());
        let admission = |(uid, Entry { pod, admissions }): (&String, &mut Entry)| {
            let admission = match admissions.get(&name) {
                _ if pod.configs.contains(&name) && pod.is_left_out_by(config) => {
                    Admission::Lacking
                }
                Some(Admission::Lacking) => Admission::Granted(now),
                known => *known?,
            };
            admissions.insert(name.clone(), admission);
            Some((uid.clone(), (pod.clone(), admission)))
        };
        let pods = all.get_mut(&namespace).into_iter().flatten();
        pods.filter_map(admission).collect()
    }
}
