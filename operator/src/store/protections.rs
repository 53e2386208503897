//! Holds which workloads are protected, and what was last read of each.

mod turns;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::Timestamp;
use kube::ResourceExt;
use parking_lot::Mutex;
use quorate_crds::{ChangedSource, DistributedConfig, WorkloadKind, WorkloadRef, head::Bundle};
use quorate_judge::{
    Key,
    observed::{
        COPY_INFIX, ObservedWorkload, Signal,
        plain_pods::{Attempts, PlainPods},
        protections::{CopyObstacle, HelmRevision, Lack},
    },
};
use quorate_protection::Level;
use quorate_resolve::{
    SourceRef,
    workload::{MAX_SOURCES, Source},
};
use tokio::{sync::Notify, time::Instant};

pub use self::turns::Turn;
use super::{pod_watch::PodWatch, refusals::Refusals};

/// What a leader knows of the workload of one config.
#[derive(Clone, Debug, Default)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Protection {
    /// The workload; `None` if it does not exist, or was not read yet.
    pub workload: Option<Arc<ObservedWorkload>>,
    /// Whether that needs no new read, apart from what the watch has shown since.
    pub is_fresh: bool,
    /// Whether the watch has shown a change since.
    pub has_changed: bool,
    /// The watch on its pods, while they are judged.
    pub pod_watch: Option<Arc<PodWatch>>,
    /// What its pods without copies have read.
    pub plain: Arc<PlainPods>,
    /// The attempts to replace those that may have other content, while there are any.
    pub attempts: Option<Attempts>,
    /// The uid of the last version whose content the operator has tried to fix for such pods.
    pub fixed_version: Option<String>,
    /// Its place among the workloads that are restarted for their first copies.
    pub turn: Turn,
    /// How many signs there are that a copy may be missing.
    pub losses: u32,
    /// The revision of the last stamp, and how many stamps were written for it.
    pub stamps: (i64, u8),
    /// The revisions of its Helm release, as read after the write of the template at this time.
    pub helm_history: Option<(Timestamp, Arc<[HelmRevision]>)>,
    /// Small contents by their hash, while the sources differ from the published one.
    pub contents: Vec<(String, Arc<Bundle>)>,
    /// The sources that differ from it.
    pub lacking: Arc<BTreeMap<Source, Lack>>,
    /// Whether Helm still waits for a release that is halted.
    pub has_waiting_tool: bool,
    /// What Helm was last told. Before Kubernetes 1.37, a StatefulSet loses that condition.
    pub signal: Option<Signal>,
    /// The last write of the template for which Helm is known not to wait any more.
    pub answered_write: Option<Timestamp>,
    /// The Job that a pending release runs as a hook.
    pub running_hook: Option<String>,
    /// A digest of the objects that were last compared with the namespace's quotas.
    pub counted_for_quotas: Option<u64>,
    /// When it was last checked whether a new version could get copies, and what prevents that.
    pub copy_check: Option<(Instant, Option<CopyObstacle>)>,
    /// By their suffix, the hashes of the copies that pods from a backup use.
    pub restored: BTreeMap<String, String>,
    /// Who else reads the sources that were last rejected.
    pub readers: Option<Arc<Readers>>,
}

/// The workloads and CronJobs of a namespace that read some sources.
#[derive(Debug)]
pub struct Readers {
    /// Those sources.
    pub sources: Vec<ChangedSource>,
    /// When they were listed.
    pub listed_at: Timestamp,
    /// Each reader, after the name of its source.
    pub all: Vec<(String, String)>,
}

impl Protection {
    /// How many stamps were written for a revision.
    #[must_use]
    pub const fn stamps_for(&self, revision: i64) -> u8 {
        if self.stamps.0 == revision {
            self.stamps.1
        } else {
            0
        }
    }
}

/// A config with `spec.workload`.
struct Protector {
    uid: Option<String>,
    workload: WorkloadRef,
    /// Whether the annotation made it, and its creation time. The lowest protects the workload.
    rank: (bool, Option<Timestamp>),
    state: Protection,
}

#[derive(Default)]
struct Inner {
    configs: BTreeMap<Key, Protector>,
    /// The namespaces with the label; `None` until they are known.
    labelled: Option<BTreeMap<String, Level>>,
    /// The namespaces in which configs may have to be created or deleted.
    changed: BTreeSet<String>,
}

/// The configs with `spec.workload`, and the namespaces that ask for them.
#[derive(Default)]
pub struct Protections {
    /// Whether the operator protects workloads.
    pub is_enabled: bool,
    /// The kinds that it protects.
    pub kinds: Vec<WorkloadKind>,
    /// The pods that controllers keep asking for.
    pub refusals: Refusals,
    inner: Mutex<Inner>,
    has_changed: Notify,
}

impl Protections {
    /// Records a config or its deletion. Returns the configs that may have begun or ceased to
    /// protect their workload, which need a run.
    pub(super) fn config_changed(&self, key: &Key, new: Option<&DistributedConfig>) -> Vec<Key> {
        let new = new.and_then(|config| {
            Some(Protector {
                uid: config.uid(),
                workload: config.spec.workload.as_ref()?.reference(),
                rank: (
                    quorate_judge::observed::is_generated(config),
                    config.creation_timestamp().map(|time| time.0),
                ),
                state: Protection::default(),
            })
        });
        let mut inner = self.inner.lock();
        let due = match (inner.configs.get_mut(key), new) {
            (None, None) => return Vec::new(),
            // A config gains or loses its owner at any time, also during a run. Its state stays,
            // since that run would otherwise take the workload for deleted.
            (Some(known), Some(new)) if known.uid == new.uid && known.workload == new.workload => {
                if known.rank == new.rank {
                    return Vec::new();
                }
                known.rank = new.rank;
                inner.configs_of(&key.namespace, &new.workload)
            }
            (_, new) => inner.replace(key, new),
        };
        drop(inner);
        self.touch(&key.namespace);
        due
    }

    /// Records that a workload has changed, and returns its configs.
    pub(super) fn workload_changed(&self, namespace: &str, workload: &WorkloadRef) -> Vec<Key> {
        let configs = self.configs_of(namespace, workload);
        for key in &configs {
            self.amend(key, |state| state.has_changed = true);
        }
        configs
    }

    /// Records that a ConfigMap or Secret is gone. Returns the config whose copy it was.
    #[must_use]
    pub fn object_deleted(&self, object: &Key) -> Option<Key> {
        let (_, suffix) = object.name.rsplit_once(COPY_INFIX)?;
        let inner = self.inner.lock();
        let (key, _) = inner.within(&object.namespace).find(|(_, config)| {
            let mut versions = config.state.workload.iter().flat_map(|of| &of.versions);
            versions.any(|version| version.content.is_some() && version.suffix() == suffix)
        })?;
        let key = key.clone();
        drop(inner);
        self.amend(&key, |state| state.losses = state.losses.saturating_add(1));
        Some(key)
    }

    /// The configs that name a workload. The first one protects it: the oldest that a user wrote,
    /// or else that of the annotation.
    #[must_use]
    pub fn configs_of(&self, namespace: &str, workload: &WorkloadRef) -> Vec<Key> {
        self.inner.lock().configs_of(namespace, workload)
    }

    /// The configs of a namespace that name a workload.
    #[must_use]
    pub fn configs_in(&self, namespace: &str) -> Vec<Key> {
        let inner = self.inner.lock();
        inner
            .within(namespace)
            .map(|(key, _)| key.clone())
            .collect()
    }

    /// The configs of the workloads whose sidecars read this config.
    #[must_use]
    pub fn readers_of(&self, config: &Key) -> Vec<Key> {
        let inner = self.inner.lock();
        let readers = inner.within(&config.namespace).filter(|(_, other)| {
            let workload = other.state.workload.as_ref();
            workload.is_some_and(|workload| workload.state.configs.contains(&config.name))
        });
        readers.map(|(key, _)| key.clone()).collect()
    }

    /// What is known of a config's workload.
    #[must_use]
    pub fn get(&self, config: &Key) -> Protection {
        let inner = self.inner.lock();
        let known = inner.configs.get(config);
        known.map_or_default(|of| of.state.clone())
    }

    /// Changes it, unless the config is gone.
    pub fn amend(&self, config: &Key, amend: impl FnOnce(&mut Protection)) {
        if let Some(known) = self.inner.lock().configs.get_mut(config) {
            amend(&mut known.state);
        }
    }

    /// How many workloads have a watch on their pods.
    #[must_use]
    pub fn pod_watches(&self) -> usize {
        let inner = self.inner.lock();
        inner
            .configs
            .values()
            .filter(|config| config.state.pod_watch.is_some())
            .count()
    }

    /// Records that a version loses its record and its copies.
    pub fn forget_content(&self, config: &Key, version_uid: &str) {
        self.amend(config, |known| {
            let workload = known.workload.as_mut().map(Arc::make_mut);
            let versions = workload
                .into_iter()
                .flat_map(|workload| &mut workload.versions);
            for version in versions.filter(|version| version.uid == version_uid) {
                version.content = None;
            }
        });
    }

    /// Has all workloads read again.
    pub(super) fn forget_workloads(&self) {
        for known in self.inner.lock().configs.values_mut() {
            known.state = Protection::default();
        }
    }

    /// The sources of a config's workload that are read.
    #[must_use]
    pub fn sources(&self, config: &Key) -> BTreeSet<SourceRef> {
        let workload = self.get(config).workload;
        let all = workload.iter().flat_map(|workload| workload.uses.keys());
        let read = all.take(MAX_SOURCES);
        read.map(|source| source.within(&config.namespace))
            .collect()
    }

    /// What the label of a namespace asks for; `None` while that is not known.
    #[must_use]
    pub fn label(&self, namespace: &str) -> Option<Level> {
        let level = self.inner.lock().labelled.as_ref()?.get(namespace).copied();
        Some(level.unwrap_or(Level::Off))
    }

    /// Records all namespaces that have the label.
    pub fn set_labelled(&self, new: &BTreeMap<String, Level>) {
        let old = self.inner.lock().labelled.replace(new.clone());
        let old = old.unwrap_or_default();
        let all = old.keys().chain(new.keys());
        for namespace in all.filter(|name| old.get(*name) != new.get(*name)) {
            self.touch(namespace);
        }
    }

    /// Has the configs of a namespace compared with what its workloads ask for.
    pub fn touch(&self, namespace: &str) {
        if self.is_enabled {
            self.inner.lock().changed.insert(namespace.to_owned());
            self.has_changed.notify_one();
        }
    }

    /// Waits for namespaces that were touched, and takes them.
    pub async fn touched(&self) -> BTreeSet<String> {
        self.has_changed.notified().await;
        std::mem::take(&mut self.inner.lock().changed)
    }
}

impl Inner {
    /// Returns the other configs of the old and the new workload.
    fn replace(&mut self, key: &Key, new: Option<Protector>) -> Vec<Key> {
        let old = self.configs.remove(key);
        let workloads = old.iter().chain(&new).map(|config| &config.workload);
        let rivals = workloads.flat_map(|workload| self.configs_of(&key.namespace, workload));
        let rivals = rivals.collect();
        self.configs.extend(new.map(|new| (key.clone(), new)));
        rivals
    }

    fn within(&self, namespace: &str) -> impl Iterator<Item = (&Key, &Protector)> {
        let from = self.configs.range(Key::first_of(namespace)..);
        from.take_while(move |(key, _)| key.namespace == namespace)
    }

    fn configs_of(&self, namespace: &str, workload: &WorkloadRef) -> Vec<Key> {
        let own = self
            .within(namespace)
            .filter(|(_, of)| of.workload == *workload);
        let mut own: Vec<_> = own.collect();
        own.sort_by_key(|(_, config)| config.rank);
        own.into_iter().map(|(key, _)| key.clone()).collect()
    }
}
