//! The state of a config or a protected workload, as lists and scripts get it.

use kube::ResourceExt;
use quorate_crds::{
    Account, CandidateStatus, DistributedConfig, GateStatus, Phase, PodCounts, WorkloadRef,
};
use serde::{Serialize, Serializer};

use super::Subject;
use crate::{format::Tone, outcome::ConfigOutcome, pause::PauseState, pending};

/// The conditions that share one reason and one message.
pub(crate) const KSTATUS: [&str; 3] = ["Ready", "Reconciling", "Stalled"];

/// The state of one config, as listed.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct StatusView {
    /// Namespace of the config.
    pub namespace: String,
    /// Name of the config.
    pub name: String,
    /// The workload that the config protects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadRef>,
    /// The overall state.
    pub outcome: ConfigOutcome,
    /// Whether the operator has observed the current spec.
    pub observed: bool,
    /// Status of the condition `Ready`.
    pub ready: String,
    /// Reason of the condition `Ready`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Message of the condition `Ready`.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// Messages of unmet conditions that `Ready` does not wait for, such as `OutputsWritten`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unmet: Vec<String>,
    /// Published, Progressing, Paused, RolledBack, Suspended, Pinned or Failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// The published revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<i64>,
    /// Content hash of the published revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// The revision in `spec.pin`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pinned: Option<i64>,
    /// The value of `spec.suspend`.
    pub suspended: bool,
    /// The last check of each gate.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub gates: Vec<GateStatus>,
    /// Whether rollouts are paused.
    pub paused: PauseState,
    /// How many pods have applied or rejected the revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pods: Option<PodCounts>,
    /// The rollout in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub candidate: Option<CandidateStatus>,
    /// What is happening to the config or its workload.
    #[serde(rename = "account", skip_serializing_if = "Option::is_none")]
    #[serde(serialize_with = "without_history")]
    pub(crate) subject: Option<Subject>,
    /// Whether the operator has yet to answer the last command.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub awaits_command: bool,
}

/// `history` has the changes.
#[allow(clippy::ref_option, reason = "the signature is serde's")]
fn without_history<S: Serializer>(
    subject: &Option<Subject>,
    serializer: S,
) -> std::result::Result<S::Ok, S::Error> {
    let account = subject.as_ref().map(|subject| Account {
        history: Vec::new(),
        ..subject.account.clone()
    });
    account.serialize(serializer)
}

impl StatusView {
    /// Derives the state from a config.
    #[must_use]
    pub fn of(config: &DistributedConfig) -> Self {
        let status = config.status.clone().unwrap_or_default();
        let ready = status
            .conditions
            .iter()
            .find(|condition| condition.type_ == "Ready");
        Self {
            namespace: config.namespace().unwrap_or_default(),
            name: config.name_any(),
            workload: config
                .spec
                .workload
                .as_ref()
                .map(quorate_crds::ProtectedWorkload::reference),
            outcome: ConfigOutcome::overall(config, false),
            observed: config.status.is_some()
                && status.reported_generation() >= config.metadata.generation,
            ready: ready.map_or("Unknown".into(), |condition| condition.status.clone()),
            reason: ready.map_or_default(|condition| condition.reason.clone()),
            message: ready.map_or_default(|condition| condition.message.clone()),
            unmet: status
                .conditions
                .iter()
                .filter(|c| c.status == "False" && !KSTATUS.contains(&c.type_.as_str()))
                .map(|c| format!("{}: {}", c.reason, c.message))
                .collect(),
            phase: status.phase,
            revision: status.revision,
            hash: status.hash,
            pinned: config.spec.pin.as_ref().map(|pin| pin.revision),
            gates: status.gates,
            suspended: config.spec.suspend,
            paused: PauseState::of(config),
            pods: status.pods,
            candidate: status.candidate,
            subject: Subject::of(config),
            awaits_command: pending::has_command(config),
        }
    }

    /// Whether the status is older than the spec or a command.
    #[must_use]
    pub const fn is_outdated(&self) -> bool {
        !self.observed || self.awaits_command
    }

    /// The colour of the state.
    #[must_use]
    pub fn tone(&self) -> Tone {
        match self.outcome {
            ConfigOutcome::Ready => Tone::Good,
            ConfigOutcome::InProgress => Tone::Busy,
            ConfigOutcome::Failed => Tone::Bad,
        }
    }

    /// The phase, or a substitute while there is none.
    #[must_use]
    pub fn phase(&self) -> &str {
        match (self.phase, self.observed) {
            (_, false) => "Unobserved",
            (Some(phase), true) => phase.as_str(),
            (None, true) => &self.reason,
        }
    }
}

/// Describes a rollout: `revision 42, Canary step 2 of 4`.
#[must_use]
pub fn describe_rollout(candidate: &CandidateStatus) -> String {
    let step = match (candidate.step, candidate.steps) {
        (Some(step), Some(steps)) => format!(" step {step} of {steps}"),
        _ => String::new(),
    };
    format!(
        "revision {}, {}{step}",
        candidate.revision, candidate.strategy
    )
}
