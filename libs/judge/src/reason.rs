//! The reasons of conditions. docs/operations.md tells what to do about each.

use std::fmt;

use quorate_resolve::ProblemKind;

/// The reason of a condition, and of the warning about it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// The content of the layers is published.
    Published,
    /// `spec.pin` holds the content of a revision.
    Pinned,
    /// `spec.suspend` is set.
    Suspended,
    /// A rollout is active.
    RolloutProgressing,
    /// A rollout is paused.
    RolloutPaused,
    /// The head of a deleted config of this name still exists.
    AwaitingPredecessor,
    /// The content of the layers was rolled back.
    RolledBack,
    /// Pods reject the published revision, and there is no earlier one to restore.
    Rejected,
    /// `spec.rollout` is contradictory.
    RolloutInvalid,
    /// The pinned revision is not in the log.
    PinnedRevisionGone,
    /// Layers or files are invalid: the kind of the first problem.
    Invalid(ProblemKind),
    /// Another object has the name of the head.
    HeadNameTaken,
    /// Another object has the name of the candidate.
    CandidateNameTaken,
    /// Another object has the name of a log entry.
    LogNameTaken,
    /// New content waits until the published or the last good revision is in the log.
    AwaitingArchive,
    /// Requests to the API server fail, or get no response.
    RequestFailed,
    /// A run has not finished in time.
    RunOverdue,
    /// The config or one of its Secrets has a field or value that this version does not know.
    Unsupported,
    /// The API server denies a read.
    ReadDenied,
    /// The API server denies a write.
    WriteDenied,
    /// The config or its sources exceed the namespace's share of the operator's memory.
    OverBudget,
    /// The config cannot be parsed.
    Unreadable,
    /// A majority of the clusters did not respond.
    QuorumLost,
    /// The clusters cannot decide.
    AgreementFailed,
    /// The operator has a bug.
    OperatorFailed,
    /// Exactly the accounts in `spec.access` have access.
    Granted,
    /// `spec.access` is not applied yet.
    AccessPending,
    /// Another object has the name of the Role or the RoleBinding.
    AccessNameTaken,
    /// The API server denies managing the Role or the RoleBinding.
    AccessDenied,
    /// Accounts that `spec.access` does not name may still have access.
    AccessNotRevoked,
    /// All outputs are written, or no restart is due.
    Delivered,
    /// Outputs are not written yet.
    OutputPending,
    /// An output cannot be written or deleted.
    OutputFailed,
    /// A protected workload has stopped the content of an output.
    OutputRejected,
    /// Restarts are due or in progress.
    Restarting,
    /// A restarted workload was not available in time.
    RestartFailed,
    /// A workload cannot be restarted.
    RestartBlocked,
    /// Another protected workload withholds the change of a Secret that this one runs with.
    SecretsDiffer,
    /// Somebody holds a workload on older content.
    RestartHeld,
    /// Sources have changes that are not published.
    ChangesWaiting,
    /// A certificate that pods have is invalid, or expires soon.
    RenewalNeeded,
    /// Changes supersede each other faster than a rollout ends.
    RolloutStarved,
    /// Pods that were healthy fail with the published revision.
    PodsFailing,
    /// Jobs have failed with the published revision, and none has succeeded.
    JobsFailing,
    /// Containers crash.
    PodsCrashing,
    /// Pods are not ready.
    PodsUnready,
    /// Pods are missing, because the webhook for sidecars did not answer.
    PodsRefused,
    /// Reload hooks fail, whatever the files are.
    ReloadFailing,
    /// Containers started on older content, and nothing reloads or restarts them.
    RestartNeeded,
    /// Pods could not start on the published revision, and have older content.
    FellBack,
    /// Pods are unhealthy, as they were before their revision.
    AlreadyUnhealthy,
}

impl Reason {
    /// Whether the failure most often passes by itself.
    #[must_use]
    pub const fn is_transient(self) -> bool {
        matches!(self, Self::RequestFailed | Self::RunOverdue)
    }

    /// The reason as the API writes it.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Published => "Published",
            Self::Pinned => "Pinned",
            Self::Suspended => "Suspended",
            Self::RolloutProgressing => "RolloutProgressing",
            Self::RolloutPaused => "RolloutPaused",
            Self::AwaitingPredecessor => "AwaitingPredecessor",
            Self::RolledBack => "RolledBack",
            Self::Rejected => "Rejected",
            Self::RolloutInvalid => "RolloutInvalid",
            Self::PinnedRevisionGone => "PinnedRevisionGone",
            Self::Invalid(kind) => kind.reason(),
            Self::HeadNameTaken => "HeadNameTaken",
            Self::CandidateNameTaken => "CandidateNameTaken",
            Self::LogNameTaken => "LogNameTaken",
            Self::AwaitingArchive => "AwaitingArchive",
            Self::RequestFailed => "RequestFailed",
            Self::RunOverdue => "RunOverdue",
            Self::Unsupported => "Unsupported",
            Self::ReadDenied => "ReadDenied",
            Self::WriteDenied => "WriteDenied",
            Self::OverBudget => "OverBudget",
            Self::Unreadable => "Unreadable",
            Self::QuorumLost => "QuorumLost",
            Self::AgreementFailed => "AgreementFailed",
            Self::OperatorFailed => "OperatorFailed",
            Self::Granted => "Granted",
            Self::AccessPending => "AccessPending",
            Self::AccessNameTaken => "AccessNameTaken",
            Self::AccessDenied => "AccessDenied",
            Self::AccessNotRevoked => "AccessNotRevoked",
            Self::Delivered => "Delivered",
            Self::OutputPending => "OutputPending",
            Self::OutputFailed => "OutputFailed",
            Self::OutputRejected => "OutputRejected",
            Self::Restarting => "Restarting",
            Self::RestartFailed => "RestartFailed",
            Self::RestartBlocked => "RestartBlocked",
            Self::SecretsDiffer => "SecretsDiffer",
            Self::RestartHeld => "RestartHeld",
            Self::ChangesWaiting => "ChangesWaiting",
            Self::RenewalNeeded => "RenewalNeeded",
            Self::RolloutStarved => "RolloutStarved",
            Self::PodsFailing => "PodsFailing",
            Self::JobsFailing => "JobsFailing",
            Self::PodsCrashing => "PodsCrashing",
            Self::PodsUnready => "PodsUnready",
            Self::PodsRefused => "PodsRefused",
            Self::ReloadFailing => "ReloadFailing",
            Self::RestartNeeded => "RestartNeeded",
            Self::FellBack => "FellBack",
            Self::AlreadyUnhealthy => "AlreadyUnhealthy",
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
