//! A protected workload and the versions of its pod template.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use quorate_crds::{WorkloadKind, WorkloadRef, head::hex, names};
use quorate_protection::{Settings, batch::Batch, pacing::Wait, restart::RestartCost};
use quorate_resolve::workload::{Source, Use};
use sha2::{Digest, Sha256};

use super::{LastWrite, Signal, Template, health::Origin};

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
    /// Its last write by anybody but the operator.
    pub template_write: Option<LastWrite>,
    /// Since when the workload has stayed as it is, with pods that cannot be created.
    pub refused_since: Option<Timestamp>,
    /// The name of the version that a StatefulSet's controller has chosen for that template.
    pub update_revision: Option<String>,
    /// The name of the version of its last complete rollout.
    pub current_revision: Option<String>,
    /// The sources of that template.
    pub uses: BTreeMap<Source, Use>,
    /// Whether two of its pods would share a volume.
    pub shares_a_volume: bool,
    /// Whether its pods have a volume that outlasts them.
    pub keeps_data: bool,
    /// How many old pods its strategy ends before a new one is ready.
    pub max_unavailable: usize,
    /// What it loses while its pods are replaced.
    pub restart_cost: RestartCost,
    /// Its `minReadySeconds`, unless the field is somebody else's.
    pub wait: Option<Wait>,
    /// How many pods a Deployment replaces at once.
    pub batch: Batch,
    /// The index of the operator's entry for those fields in `managedFields`, until it is removed.
    pub managed_entry: Option<usize>,
    /// Its ReplicaSets or ControllerRevisions.
    pub versions: Vec<TemplateVersion>,
    /// What its annotations ask for.
    pub settings: Settings,
    /// The tool that deploys it.
    pub deployer: Deployer,
    /// The verdict that its status shows.
    pub shown: Option<ShownVerdict>,
}

/// What the annotations and labels of a workload say about the tool that deploys it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Deployer {
    /// The name of its Helm release.
    pub helm_release: Option<String>,
    /// The namespace of that release.
    pub helm_namespace: Option<String>,
    /// The namespace of its Flux `HelmRelease`, where Flux stores the release by default.
    pub flux_namespace: Option<String>,
    /// The name of its Argo CD application.
    pub argo_application: Option<String>,
}

/// Why the pods of a workload do not run what was applied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShownVerdict {
    /// The reason of the workload's condition.
    pub reason: String,
    /// Its message.
    pub message: String,
    /// The digest of a Deployment's template, if deploy tools are to fail for it.
    pub failed_template: Option<String>,
    /// The status of the condition.
    pub acceptance: Acceptance,
}

/// What has become of a change that the pods do not run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Acceptance {
    /// It is under way, and nothing has failed.
    Open,
    /// It waits for something that a deploy tool must not wait for, such as the tool itself.
    Deferred,
    /// It has failed, or is held.
    #[default]
    Refused,
}

impl Acceptance {
    /// The status of the condition, as the API writes it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "Unknown",
            Self::Deferred => "True",
            Self::Refused => "False",
        }
    }
}

impl ShownVerdict {
    /// Whether deploy tools fail for this template.
    #[must_use]
    pub fn fails(&self, template: &TemplateId) -> bool {
        self.failed_template == Some(template.digest())
    }
}

/// Identifies a pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TemplateId {
    /// The stamp.
    pub stamp: Option<String>,
    /// A digest of the labels and the other annotations.
    pub metadata: String,
    /// A digest of the spec, with its containers and volumes.
    pub spec: String,
    /// The same without the names of the sources, which a generator changes with their content.
    pub code: String,
}

impl TemplateId {
    /// Whether two templates differ at most in their stamps.
    #[must_use]
    pub fn is_like(&self, other: &Self) -> bool {
        (&self.metadata, &self.spec) == (&other.metadata, &other.spec)
    }

    /// A digest of all but the stamp.
    #[must_use]
    pub fn digest(&self) -> String {
        let both = Sha256::new()
            .chain_update(&self.metadata)
            .chain_update(&self.spec);
        hex(&both.finalize()[..8])
    }

    /// A new stamp that asks for the content of a revision. It names the template too, because a
    /// release may keep it.
    #[must_use]
    pub fn stamp_for(&self, revision: i64, generation: i64) -> String {
        format!("{revision}.{generation}.{:.6}", self.digest())
    }

    /// Whether the operator has stamped this very template for a revision.
    #[must_use]
    pub fn is_stamped_for(&self, revision: i64) -> bool {
        let stamp = self.stamp.as_deref().unwrap_or_default();
        let generation = stamp.split('.').nth(1).and_then(|text| text.parse().ok());
        generation.is_some_and(|generation| self.stamp_for(revision, generation) == stamp)
    }

    /// Whether its pods use their sources, because they were refused with copies.
    #[must_use]
    pub fn is_aside(&self) -> bool {
        self.stamp.as_deref() == Some(names::STAMP_ASIDE)
    }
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
    /// For people, what the workload's present template has changed of this one.
    pub differences: Vec<String>,
    /// The optional sources that its pods go without.
    pub absent: BTreeSet<Source>,
    /// Its place in the workload's history. The controller renumbers a version that it returns to.
    pub number: i64,
    /// Whether it is a ReplicaSet that neither has nor wants a pod.
    pub is_scaled_down: bool,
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
    /// Whether another read of the workload shows the same release. A release brings another
    /// template, or at least another signal.
    #[must_use]
    pub fn has_same_release(&self, template: &TemplateId, signal: Option<Signal>) -> bool {
        self.template.is_like(template) && self.state.marks.signal == signal
    }

    /// Whether its rollout can wait at its first new pods.
    #[must_use]
    pub fn can_wait(&self) -> bool {
        self.wait.is_some_and(|wait| wait.limit > 0)
    }

    /// Whether it is a Deployment that can also stay at those pods after they have failed.
    #[must_use]
    pub fn can_halt(&self) -> bool {
        self.can_wait() && !self.is_set()
    }

    /// Whether it is a StatefulSet or a DaemonSet.
    #[must_use]
    pub const fn is_set(&self) -> bool {
        matches!(
            self.reference.kind,
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet
        )
    }

    /// The version with the workload's template, once the controller has made it.
    #[must_use]
    pub fn current(&self) -> Option<&TemplateVersion> {
        let same = self
            .versions
            .iter()
            .filter(|of| of.template == self.template);
        same.max_by_key(|version| version.content.is_some())
    }

    /// The version that the workload had before its present template.
    #[must_use]
    pub fn predecessor(&self) -> Option<&TemplateVersion> {
        let current = self.current()?;
        let earlier = self
            .versions
            .iter()
            .filter(|version| version.number < current.number);
        earlier.max_by_key(|version| version.number)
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
