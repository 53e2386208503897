//! Holds which workloads are protected, and what was last read of each.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use jiff::Timestamp;
use kube::ResourceExt;
use parking_lot::Mutex;
use quorate_crds::{DistributedConfig, WorkloadKind, WorkloadRef, head::hex, names};
use quorate_resolve::{
    SourceRef,
    workload::{MAX_SOURCES, Source, Use},
};
use sha2::{Digest, Sha256};
use tokio::sync::Notify;

use super::{Template, health::Origin};
use crate::Key;

/// What stands between the name of a source and the suffix in the name of its copy.
pub const COPY_INFIX: &str = ".q-";

/// A protected workload and the versions of its pod template, as read by quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObservedWorkload {
    /// Its kind and name.
    pub reference: WorkloadRef,
    /// What is known of it as of any workload.
    pub state: Template,
    /// metadata.generation.
    pub generation: i64,
    /// Its pod template.
    pub template: TemplateId,
    /// When this operator first saw that template.
    pub template_seen_at: Timestamp,
    /// Since when the workload has stayed as it is, with pods that cannot be created.
    pub refused_since: Option<Timestamp>,
    /// The version with that template, if a StatefulSet's controller may make a pod from an older
    /// one instead. It does so under `RollingUpdate` without the block `rollingUpdate`.
    pub bypassed_version: Option<String>,
    /// The sources of that template.
    pub uses: BTreeMap<Source, Use>,
    /// A Deployment's `minReadySeconds`, unless the field is somebody else's.
    pub wait: Option<Wait>,
    /// Its ReplicaSets or ControllerRevisions.
    pub versions: Vec<TemplateVersion>,
}

/// Identifies a pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TemplateId {
    /// The stamp.
    pub stamp: Option<String>,
    /// A digest of the labels and the other annotations.
    pub metadata: String,
    /// A digest of the spec, with its containers and volumes.
    pub code: String,
}

impl TemplateId {
    /// Whether two templates differ at most in their stamps.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        (&self.metadata, &self.code) == (&other.metadata, &other.code)
    }

    /// Whether its pods use their sources, because they were refused with copies.
    #[must_use]
    pub fn is_aside(&self) -> bool {
        self.stamp.as_deref() == Some(names::STAMP_ASIDE)
    }
}

/// How long a Deployment waits for each new pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// The present time, in seconds.
    pub seconds: i64,
    /// The longest time that its strategy and its deadline allow, in seconds.
    pub limit: i64,
    /// The index of the operator's entry for the field in `managedFields`, until it is removed.
    pub entry: Option<usize>,
}

/// A ReplicaSet or ControllerRevision.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TemplateVersion {
    /// metadata.name.
    pub name: String,
    /// metadata.uid.
    pub uid: String,
    /// Its pod template.
    pub template: TemplateId,
    /// The hash of its content and when that was fixed, once its first pod was created.
    pub content: Option<(String, Timestamp)>,
}

impl TemplateVersion {
    /// The end of the names of its copies. The uid keeps them apart from those of a deleted version
    /// with the same template, which garbage collection is about to remove.
    #[must_use]
    pub fn suffix(&self) -> String {
        format!("{:.10}", hex(&Sha256::digest(&self.uid)))
    }

    /// The hash of its content.
    #[must_use]
    pub fn hash(&self) -> Option<&String> {
        self.content.as_ref().map(|(hash, _)| hash)
    }
}

impl ObservedWorkload {
    /// The version with the workload's template, once the controller has made it.
    #[must_use]
    pub fn current(&self) -> Option<&TemplateVersion> {
        let same = self
            .versions
            .iter()
            .filter(|of| of.template == self.template);
        same.max_by_key(|version| version.content.is_some())
    }

    /// The version that a pod was made from; `None` for the pod of another workload.
    #[must_use]
    pub fn version_of(&self, pod: &Origin) -> Option<&TemplateVersion> {
        self.versions.iter().find(|version| {
            if self.reference.kind == WorkloadKind::Deployment {
                pod.owner == version.uid
            } else {
                pod.owner == self.state.uid
                    && version.name == revision_name(&self.reference, &pod.version)
            }
        })
    }
}

/// The name of the ControllerRevision that a pod's label `controller-revision-hash` stands for.
#[must_use]
pub fn revision_name(workload: &WorkloadRef, label: &str) -> String {
    if workload.kind == WorkloadKind::DaemonSet {
        format!("{}-{label}", workload.name)
    } else {
        label.to_owned()
    }
}

/// What a leader knows of the workload of one config.
#[derive(Clone, Debug, Default)]
pub struct Protection {
    /// The workload; `None` if it does not exist, or was not read yet.
    pub workload: Option<Arc<ObservedWorkload>>,
    /// Whether that is as recent as the watch.
    pub is_fresh: bool,
    /// How many signs there are that a copy may be missing.
    pub losses: u32,
    /// The revision of the last stamp, and how many stamps were written for it.
    pub stamps: (i64, u8),
    /// The template for which the operator has stepped aside, until the workload is available.
    pub stepped_aside: Option<TemplateId>,
}

/// A config with `spec.workload`.
struct Protector {
    workload: WorkloadRef,
    /// Whether the annotation made it, and its creation time. The lowest protects the workload.
    rank: (bool, Option<Timestamp>),
    state: Protection,
}

#[derive(Default)]
struct Inner {
    configs: BTreeMap<Key, Protector>,
    /// The namespaces with the label; `None` until they are known.
    labelled: Option<BTreeSet<String>>,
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
    inner: Mutex<Inner>,
    has_changed: Notify,
}

/// Whether the operator has created a config for an annotation or a label.
#[must_use]
pub fn is_generated(config: &DistributedConfig) -> bool {
    config.spec.workload.as_ref().is_some_and(|workload| {
        config.name_any() == workload.reference().config_name()
            && (config.owner_references().iter()).any(|owner| owner.name == workload.name)
            // Who applies a file of their own over it has made it theirs.
            && !config.annotations().contains_key("kubectl.kubernetes.io/last-applied-configuration")
    })
}

impl Protections {
    /// Records a config or its deletion. Returns the other configs of the same workloads.
    pub(super) fn config_changed(&self, key: &Key, new: Option<&DistributedConfig>) -> Vec<Key> {
        let new = new.and_then(|config| {
            Some(Protector {
                workload: config.spec.workload.as_ref()?.reference(),
                rank: (
                    is_generated(config),
                    config.creation_timestamp().map(|time| time.0),
                ),
                state: Protection::default(),
            })
        });
        let mut inner = self.inner.lock();
        let old = inner.configs.get(key);
        if old.map(|of| (&of.workload, of.rank)) == new.as_ref().map(|of| (&of.workload, of.rank)) {
            return Vec::new();
        }
        let old = inner.configs.remove(key);
        let workloads = old.iter().chain(&new).map(|of| &of.workload);
        let rivals = workloads.flat_map(|workload| inner.configs_of(&key.namespace, workload));
        let rivals = rivals.collect();
        inner.configs.extend(new.map(|new| (key.clone(), new)));
        drop(inner);
        self.touch(&key.namespace);
        rivals
    }

    /// Records that a workload has changed, and returns its configs.
    pub(super) fn workload_changed(&self, namespace: &str, workload: &WorkloadRef) -> Vec<Key> {
        let configs = self.configs_of(namespace, workload);
        for key in &configs {
            self.amend(key, |state| state.is_fresh = false);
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

    /// What is known of a config's workload.
    #[must_use]
    pub fn get(&self, config: &Key) -> Protection {
        let inner = self.inner.lock();
        let known = inner.configs.get(config);
        known.map(|of| of.state.clone()).unwrap_or_default()
    }

    /// Changes it, unless the config is gone.
    pub fn amend(&self, config: &Key, amend: impl FnOnce(&mut Protection)) {
        if let Some(known) = self.inner.lock().configs.get_mut(config) {
            amend(&mut known.state);
        }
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

    /// Whether a namespace has the label; `None` while that is not known.
    #[must_use]
    pub fn is_labelled(&self, namespace: &str) -> Option<bool> {
        Some(self.inner.lock().labelled.as_ref()?.contains(namespace))
    }

    /// Records all namespaces that have the label.
    pub fn set_labelled(&self, new: &BTreeSet<String>) {
        let old = self.inner.lock().labelled.replace(new.clone());
        for namespace in old.unwrap_or_default().symmetric_difference(new) {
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
    fn within(&self, namespace: &str) -> impl Iterator<Item = (&Key, &Protector)> {
        let first = Key {
            namespace: namespace.to_owned(),
            name: String::new(),
        };
        let from = self.configs.range(first..);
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
