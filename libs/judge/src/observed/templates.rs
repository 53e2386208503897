//! Workloads and the versions of their pod templates, as far as restarts need them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use quorate_crds::{OutputKind, RestartStatus, WorkloadKind};
use quorate_protection::Level;

use super::Signal;

/// The estimated memory that the workloads of one namespace may take.
pub const TEMPLATE_BUDGET: usize = 4 << 20;

/// A kind of object with a pod template.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TemplateKind {
    /// A workload, which can be restarted.
    Workload(WorkloadKind),
    /// A version of the template of a Deployment or Rollout.
    ReplicaSet,
    /// A version of the template of another workload.
    ControllerRevision,
}

impl TemplateKind {
    /// The kind that stores the versions of a workload's template.
    #[must_use]
    pub const fn of_versions(workload: WorkloadKind) -> Self {
        match workload {
            WorkloadKind::Deployment | WorkloadKind::Rollout => Self::ReplicaSet,
            WorkloadKind::StatefulSet | WorkloadKind::DaemonSet => Self::ControllerRevision,
        }
    }
}

/// How far a workload has replaced its pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Availability {
    /// All pods have the template, and are available.
    Available,
    /// Some are not.
    #[default]
    Progressing,
    /// The workload's strategy waits for a person.
    Paused,
}

/// How a workload's controller replaces its pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Succession {
    /// A new pod starts beside the old ones.
    #[default]
    Surge,
    /// Some old pods end first, unready ones before others.
    InPlace,
    /// All old pods end first.
    Recreate,
    /// A StatefulSet that creates a member only while all lower ones are ready.
    Ordered,
    /// A StatefulSet that creates each missing member at once.
    Parallel,
}

/// An object with a pod template.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Template {
    /// metadata.uid.
    pub uid: String,
    /// metadata.resourceVersion.
    pub version: u64,
    /// metadata.creationTimestamp.
    pub created_at: Option<Timestamp>,
    /// The uid of its owner.
    pub owner: Option<String>,
    /// The configs in a workload's annotation `restart-on`.
    pub restart_on: Vec<String>,
    /// The configs that the template pins, and their revisions.
    pub pins: Vec<(String, i64)>,
    /// The configs whose outputs restarted it, and their generations.
    pub remaps: Vec<(String, i64)>,
    /// How many pods it has.
    pub pods: Option<i64>,
    /// The label selector of a workload, which also selects the versions of its template.
    pub selector: String,
    /// How many pods a workload wants.
    pub desired: usize,
    /// Whether it replaces none until a person does: it is paused, or its strategy is `OnDelete`.
    pub is_paused: bool,
    /// How its controller replaces them.
    pub succession: Succession,
    /// Whether its strategy is `Recreate`. Such a StatefulSet is still ordered or parallel.
    pub ends_all_first: bool,
    /// Whether its controller has tried to create a pod, and the API server has refused.
    pub lacks_pods: bool,
    /// How far a workload has replaced its pods.
    pub availability: Availability,
    /// Its pods with the current template, plus those of them that are surely available; `None`
    /// while its status is about an earlier template.
    pub progress: Option<i64>,
    /// Whether all pods of a workload have its current template.
    pub is_uniform: bool,
    /// The lowest ordinal of a StatefulSet's pods.
    pub first_ordinal: i64,
    /// How many of its lowest pods do not get a new template.
    pub partition: i64,
    /// Whether a StatefulSet's controller may make a deleted pod from its previous template. It
    /// does so under `RollingUpdate` without the block `rollingUpdate`.
    pub remakes_old_pods: bool,
    /// The ordinal of the highest pod with that previous template, during a rollout. Only the pods
    /// below it would be made from that again.
    pub remade_below: Option<i64>,
    /// What a workload says about its protection.
    pub marks: Marks,
    /// The configs that the sidecar of a workload's pods follows.
    pub configs: Vec<String>,
    /// Its sync wave in Argo CD.
    pub sync_wave: i32,
    /// The objects that a workload's containers take variables from.
    pub variables: Vec<(OutputKind, String)>,
    /// The name of a checksum annotation in a workload's template.
    pub checksum: Option<String>,
}

/// What a workload says about its protection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Marks {
    /// The value of its annotation, or else of its template's.
    pub protect: Option<Level>,
    /// A digest of the settings that its other annotations give.
    pub settings: Option<u64>,
    /// Whether its strategy is `OnDelete`.
    pub keeps_its_pods: bool,
    /// Whether its status shows a verdict, or a change that is under way.
    pub has_verdict: bool,
    /// Whether that verdict is a failure.
    pub has_failed: bool,
    /// What its status tells Helm.
    pub signal: Option<Signal>,
    /// Whether a controller owns it.
    pub has_controller: bool,
    /// Whether its template has a stamp, and it has `minReadySeconds`.
    pub may_wait: bool,
    /// With a stamp: its generation and its ready pods, whose changes concern its config.
    pub activity: Option<(i64, i64)>,
}

impl Marks {
    /// Whether the workload is to be protected, in a namespace with this label. The label does not
    /// begin to protect a workload whose pods only a person replaces.
    #[must_use]
    pub fn asks(self, label: Level) -> bool {
        let has_stamp = self.activity.is_some();
        let is_exempt = self.has_controller || (self.keeps_its_pods && !has_stamp);
        let by_label = if is_exempt { Level::Off } else { label };
        self.protect.unwrap_or(by_label) != Level::Off
    }
}

impl Template {
    /// Whether some pods go on serving while the first ones are replaced.
    #[must_use]
    pub const fn can_spare_a_pod(&self) -> bool {
        match self.succession {
            Succession::Surge => true,
            Succession::Recreate => false,
            _ => self.desired > 1 && !self.ends_all_first,
        }
    }

    /// The pinned revision of a config.
    #[must_use]
    pub fn pin(&self, config: &str) -> Option<i64> {
        let pin = self.pins.iter().find(|(name, _)| name == config);
        pin.map(|(_, revision)| *revision)
    }

    /// The generation of a config whose outputs restarted it.
    #[must_use]
    pub fn remapped(&self, config: &str) -> Option<i64> {
        let remap = self.remaps.iter().find(|(name, _)| name == config);
        remap.map(|(_, generation)| *generation)
    }

    /// The pinned revision of a config, if it is one that this restart was about to set.
    #[must_use]
    pub fn due_pin(&self, config: &str, restart: &RestartStatus) -> Option<i64> {
        self.pin(config)
            .filter(|pin| *pin > restart.revision && Some(*pin) <= restart.due)
    }

    /// Whether this is a version of the workload's template, and not older than `since`.
    #[must_use]
    pub fn is_version_of(&self, workload: &Self, since: Option<Timestamp>) -> bool {
        self.created_at >= since && self.owner.as_ref() == Some(&workload.uid)
    }

    /// The configs that it names.
    pub fn configs(&self) -> impl Iterator<Item = &String> {
        let pinned = self
            .pins
            .iter()
            .chain(&self.remaps)
            .map(|(config, _)| config);
        pinned.chain(&self.restart_on)
    }

    /// About how many bytes it takes.
    #[must_use]
    pub fn weight(&self) -> usize {
        let variables = self.variables.iter().map(|(_, name)| name);
        let names = self
            .configs()
            .chain(&self.configs)
            .chain(variables)
            .chain(&self.checksum);
        768 + self.selector.len() + names.map(|name| 64 + name.len()).sum::<usize>()
    }
}

/// Objects with pod templates, by kind and name.
pub type Templates = BTreeMap<(TemplateKind, String), Template>;

/// Why the workloads of a namespace are not known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WorkloadsUnknown {
    /// The feature is off.
    #[error("the operator does not watch workloads: set the chart's value workloads.enabled")]
    Disabled,
    /// A first list is not complete.
    #[error("workloads are not listed yet; if this lasts, the operator's log says why")]
    Unlisted,
    /// Some are not held.
    #[error(
        "the workloads of this namespace would take more than {} MiB of the operator's memory: \
         delete some, or old ReplicaSets",
        TEMPLATE_BUDGET >> 20
    )]
    OverBudget,
}
