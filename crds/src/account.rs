//! `status.account`: what is happening to a config or a protected workload, in its owner's words.
//!
//! The operator builds it. The plugin, the dashboard, conditions, events and notifications only
//! print it. It names fields and keys, and never has the value of a variable, an argument or a key.

use std::{collections::BTreeMap, fmt};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::{ConfigUsers, Refuser, UsedFile, head::hex, names};

/// What is happening to a config or a protected workload.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Account {
    /// Stable: the pods run what was deployed. Waiting: a change has yet to reach them. Trying: the
    /// first pods have it. RollingOut: the others are being replaced. Halted: a release stays at
    /// its first pods. TakenBack: the pods have the last good ConfigMaps and Secrets again. Held:
    /// a change reaches no pod until a person acts. Failing: pods fail, and nothing has stopped
    /// that. SecretsDiffer: another workload lacks a change of a Secret that both use.
    /// Unprotected: Quorate leaves the workload alone. Unknown: the operator cannot look at it.
    pub state: WorkloadState,
    /// When this state began.
    pub since: Time,
    /// The state in a few words.
    pub summary: String,
    /// How many old and new pods serve, in words.
    pub serving: String,
    /// The change that the state is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change: Option<WorkloadChange>,
    /// Why the change has failed, is held, or makes no progress.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What a person should do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// Whether `next` is only there because a wait is late. Such a wait may still end by itself.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub late: bool,
    /// How to roll the change back, if it has changed the pod template. Quorate cannot do that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub way_back: Option<String>,
    /// Which probes and gates have judged the change, and which could not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub judged: Option<String>,
    /// The bake time of the change that is being tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bake: Option<BakeProgress>,
    /// How far a config's change has come with its steps, its votes or its bake time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub progress: Option<String>,
    /// What spec.pin keeps from the pods.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pin: Option<Box<PinEffect>>,
    /// The configs that the sidecars of a protected workload read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub configs: Vec<ReadConfig>,
    /// The configs that depend on this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub users: Option<Box<ConfigUsers>>,
    /// The files of other configs that this one reads.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub uses: Vec<UsedFile>,
    /// The Secrets whose new values the old pods of a stalled release lack.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub lacking_secrets: Vec<String>,
    /// When a change that was rolled back is tried again by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_at: Option<Time>,
    /// How many pods the workload wants, or how many read the config.
    pub desired: i32,
    /// The pods, grouped by their version and their state. Those in trouble come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub pods: Vec<PodGroup>,
    /// Why pods lack other changes, and who else reads a source that was rejected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub notes: Vec<String>,
    /// The commands of the plugin that have an effect in this state.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub actions: Vec<WorkloadAction>,
    /// A digest of the commands in the config's annotations that the operator has acted on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed_commands: Option<String>,
    /// The last ten changes, newest first. A config also keeps its current changes and its last
    /// five failures here, and nothing if that would only repeat `change`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub history: Vec<WorkloadChange>,
}

impl Account {
    /// The next step, unless it is only the advice for a wait that is late.
    #[must_use]
    pub fn required_step(&self) -> Option<&str> {
        self.next.as_deref().filter(|_| !self.late)
    }

    /// An account that says nothing but its state.
    #[must_use]
    pub const fn new(state: WorkloadState, since: Time) -> Self {
        Self {
            state,
            since,
            summary: String::new(),
            serving: String::new(),
            change: None,
            cause: None,
            next: None,
            late: false,
            way_back: None,
            judged: None,
            bake: None,
            progress: None,
            pin: None,
            configs: Vec::new(),
            users: None,
            uses: Vec::new(),
            lacking_secrets: Vec::new(),
            retry_at: None,
            desired: 0,
            pods: Vec::new(),
            notes: Vec::new(),
            actions: Vec::new(),
            observed_commands: None,
            history: Vec::new(),
        }
    }

    /// The changes that are kept, newest first.
    #[must_use]
    pub fn changes(&self) -> &[WorkloadChange] {
        if self.history.is_empty() {
            self.change.as_slice()
        } else {
            &self.history
        }
    }

    /// The change that has made a revision. A revert or a restart is listed with the revision that
    /// it has left as it was.
    #[must_use]
    pub fn change_of(&self, revision: i64) -> Option<&WorkloadChange> {
        let index = WorkloadChange::position_of(self.changes(), revision)?;
        self.changes().get(index)
    }

    /// Whether a pin keeps a change from the pods that was written after it.
    #[must_use]
    pub fn has_change_behind_pin(&self) -> bool {
        self.pin.as_ref().is_some_and(|pin| pin.holds_change)
    }

    /// The value of `observedCommands` for a config with these annotations.
    #[must_use]
    pub fn commands_in(annotations: &BTreeMap<String, String>) -> Option<String> {
        let commands = [
            names::ABORT,
            names::ALLOW,
            names::FORCE_PROMOTE,
            names::RETRY,
            names::UNDO,
        ];
        let given = commands.map(|command| annotations.get(command));
        let digest = Sha256::digest(format!("{given:?}"));
        given.iter().any(Option::is_some).then(|| hex(&digest[..6]))
    }

    /// How many pods are ready.
    #[must_use]
    pub fn ready_pods(&self) -> i32 {
        let ready = self.pods.iter().filter(|group| group.ready);
        ready.map(|group| group.count).sum()
    }

    /// The failed change that the last change has gone back from.
    #[must_use]
    pub fn reverted_change(&self) -> Option<&WorkloadChange> {
        let is_return = |change: &&WorkloadChange| change.outcome == ChangeOutcome::Reverted;
        self.history.first().filter(is_return)?;
        let is_passed_over = |change: &&WorkloadChange| {
            is_return(change) || change.outcome == ChangeOutcome::Untried
        };
        let earlier = self.history.iter().find(|change| !is_passed_over(change));
        earlier.filter(|change| change.outcome.is_failure())
    }
}

/// What spec.pin keeps from the pods.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct PinEffect {
    /// The pinned revision.
    pub revision: i64,
    /// A digest of what the sources had when the pin was set, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sources: Option<String>,
    /// Whether the pods lack a change that was written after the pin.
    pub holds_change: bool,
}

/// A config that the sidecars of a protected workload read.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadConfig {
    /// Its name.
    pub name: String,
    /// Its state, unless it does not exist or has none yet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<WorkloadState>,
    /// That state in words, with the change and the next step if it needs a person. It also says if
    /// the config has no health gate.
    pub message: String,
}

/// A pod whose log may show why a change has failed.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Witness {
    /// Its name.
    pub pod: String,
    /// What has refused the files in that pod, if anything has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[serde(deserialize_with = "crate::skew::if_known")]
    pub refused_by: Option<Refuser>,
}

/// The state of a config or a protected workload.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkloadState {
    /// The pods run what was deployed.
    Stable,
    /// A change has yet to reach the pods.
    Waiting,
    /// The first pods have a change.
    Trying,
    /// The pods are being replaced, and nothing waits for a trial.
    RollingOut,
    /// A release stays at its first pods.
    Halted,
    /// The pods have the last good content again.
    TakenBack,
    /// A change reaches no pod until a person acts.
    Held,
    /// Pods fail, and nothing has stopped that.
    Failing,
    /// Another workload lacks a change of a Secret that both use.
    SecretsDiffer,
    /// Quorate leaves the workload alone.
    Unprotected,
    /// The operator cannot look at the workload.
    Unknown,
}

impl WorkloadState {
    /// Whether the state lasts until somebody acts.
    #[must_use]
    pub const fn needs_person(self) -> bool {
        !matches!(
            self,
            Self::Stable | Self::Waiting | Self::Trying | Self::RollingOut
        )
    }
}

impl fmt::Display for WorkloadState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// A command of the plugin.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkloadAction {
    /// `retry` tries the change again.
    Retry,
    /// `promote --force` lets it through.
    Promote,
    /// `undo` rolls its ConfigMaps and Secrets back.
    Undo,
    /// `abort` halts a release whose pod spec cannot be rolled back.
    Halt,
    /// `allow` lets a held change pass.
    Allow,
    /// `unpin` ends a pin.
    Unpin,
}

/// The progress of a bake time.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct BakeProgress {
    /// How long a new pod must be healthy.
    pub seconds: i64,
    /// When that time is over. It is absent while no new pod is healthy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<Time>,
}

/// Pods with the same version and the same state.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PodGroup {
    /// New if they have the change, and Old if they do not.
    pub version: PodVersion,
    /// What they are doing, with kubelet's reason if they wait.
    pub state: String,
    /// Whether they are ready.
    pub ready: bool,
    /// How many they are.
    pub count: i32,
    /// The names of the first three. A config names none while all its pods are alike and ready.
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub names: Vec<String>,
}

/// Whether a pod has a change.
#[derive(
    JsonSchema, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize,
)]
pub enum PodVersion {
    /// It has, or it is a pod of the release that came with the change.
    New,
    /// It has not.
    Old,
}

/// One change of a config's sources, or of a workload's pod template and sources.
#[derive(KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadChange {
    /// When it was made.
    pub time: Time,
    /// The tool that made it, by metadata.managedFields.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The annotation kubernetes.io/change-cause that was written with it, cut at 256 bytes. It is
    /// never taken from a Secret, or from another namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub change_cause: Option<String>,
    /// What it changed in the pod template, such as image web:1.8 or variable MODE.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub fields: Vec<String>,
    /// The ConfigMaps and Secrets that it changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub sources: Vec<ChangedSource>,
    /// How far it has come, or how it has ended. First: the record began with it. Untried: it was
    /// rolled out without a trial. Promoted: a person let it through. Reverted: it went back from a
    /// failed change. Replaced: another change came before its verdict.
    pub outcome: ChangeOutcome,
    /// The other outcomes that it has had, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub earlier_outcomes: Vec<ChangeOutcome>,
    /// Why it last failed, was held, or was not tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// A pod with a sidecar that has failed with it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub witness: Option<Box<Witness>>,
    /// What the workload had before. It is absent if that is not known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<WorkloadVersion>,
    /// What the workload has with it. It is absent until the change is on its way to the pods. That
    /// of a config lacks only its revision until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<WorkloadVersion>,
}

impl WorkloadChange {
    /// Names the fields and the sources: `image web:1.8, configmap/web (MODE)`.
    #[must_use]
    pub fn what(&self) -> String {
        let sources = self.sources.iter().map(ToString::to_string);
        let all: Vec<_> = self.fields.iter().cloned().chain(sources).collect();
        first_three(&all)
    }

    /// Names it within a sentence: `the release of image web:1.8`.
    #[must_use]
    pub fn subject(&self) -> String {
        match (self.fields.as_slice(), self.sources.is_empty()) {
            ([], true) => "the change".to_owned(),
            ([], false) => format!("the change of {}", self.what()),
            ([only], true) if only == Self::RESTART => "the restart".to_owned(),
            _ => format!("the release of {}", self.what()),
        }
    }

    /// The position of the [change that has made a revision](Account::change_of).
    #[must_use]
    pub fn position_of(all: &[Self], revision: i64) -> Option<usize> {
        let has_it = |change: &Self| change.to.iter().any(|to| to.revision == Some(revision));
        let own = all.iter().enumerate().filter(|(_, change)| has_it(change));
        own.min_by_key(|(_, change)| (change.from.is_none(), change.sources.is_empty()))
            .map(|(index, _)| index)
    }

    /// Leaves out the names of the keys that have changed in Secrets.
    pub fn forget_secret_keys(&mut self) {
        for secret in self.sources.iter_mut().filter(|of| of.is_secret()) {
            secret.keys.clear();
        }
    }

    /// The field that stands for `kubectl rollout restart`.
    pub const RESTART: &str = "restart";
}

/// A ConfigMap, a Secret or a config's own spec that has changed.
#[derive(KubeSchema, Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedSource {
    /// Its kind and name, such as configmap/web.
    pub name: String,
    /// The layer that reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub layer: Option<String>,
    /// For a shared config, the objects behind it that have the changed values, as kubectl takes
    /// them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub origins: Vec<String>,
    /// The keys that were added, changed or removed, at most eight.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(extend("x-kubernetes-list-type" = "atomic"))]
    pub keys: Vec<String>,
}

impl ChangedSource {
    /// Whether it is a Secret.
    #[must_use]
    pub fn is_secret(&self) -> bool {
        self.name.starts_with("secret/")
    }

    /// The objects that a person must edit to correct it. A shared config has no values of its own,
    /// unless its layers are inline.
    #[must_use]
    pub fn editable(&self) -> &[String] {
        if self.origins.is_empty() {
            std::slice::from_ref(&self.name)
        } else {
            &self.origins
        }
    }
}

impl fmt::Display for ChangedSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            name, layer, keys, ..
        } = self;
        match (layer, keys.as_slice()) {
            (None, []) => f.write_str(name),
            (None, keys) => write!(f, "{name} ({})", first_three(keys)),
            (Some(layer), []) => write!(f, "layer {layer} ({name})"),
            (Some(layer), keys) => write!(f, "{} in layer {layer} ({name})", first_three(keys)),
        }
    }
}

/// A pod template together with the content of its sources.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadVersion {
    /// A digest of the pod template, or of a config's layers and sources.
    pub template: String,
    /// The name of a ReplicaSet or ControllerRevision with that template.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The hash of the content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// The revision with that content.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
}

/// How far a change has come, or how it has ended.
#[derive(JsonSchema, Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChangeOutcome {
    /// The record began with it.
    First,
    /// It has yet to reach a pod.
    Waiting,
    /// It is being tried.
    Trying,
    /// It has passed its trial.
    Passed,
    /// It was rolled out without a trial.
    Untried,
    /// A person has let it through.
    Promoted,
    /// It has gone back from a failed change to what had worked.
    Reverted,
    /// Another change came before its verdict.
    Replaced,
    /// It was halted at its first pods.
    Halted,
    /// Its content was rolled back.
    TakenBack,
    /// It was kept from the pods.
    Held,
    /// Pods have failed with it, and nothing could stop that.
    Failed,
}

impl ChangeOutcome {
    /// Whether the change was stopped, or should have been.
    #[must_use]
    pub const fn is_failure(self) -> bool {
        matches!(
            self,
            Self::Halted | Self::TakenBack | Self::Held | Self::Failed
        )
    }
}

impl fmt::Display for ChangeOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::First => "record began",
            Self::Waiting => "waiting",
            Self::Trying => "being tried",
            Self::Passed => "passed",
            Self::Untried => "not tried",
            Self::Promoted => "let through",
            Self::Reverted => "reverted the failed change",
            Self::Replaced => "replaced during its trial",
            Self::Halted => "halted",
            Self::TakenBack => "rolled back",
            Self::Held => "held",
            Self::Failed => "failed",
        })
    }
}

/// Lists at most three names, and the number of others.
fn first_three(names: &[String]) -> String {
    match names.split_at_checked(3) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}
