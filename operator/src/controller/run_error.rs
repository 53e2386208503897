//! The errors of a run, their categories in metrics and their conditions.

use quorate_client::ApiError;
use quorate_coordination::quorum::OpenError;
use quorate_crds::DistributedConfig;
use quorate_judge::{
    Reason,
    status::{self, ConditionSet},
};
use quorate_telemetry::Category;

use crate::{agreement::AgreementError, apply::ApplyError, observe::ReadError};

/// Why a run failed.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// Head, log or sources could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The ClusterQuorum did not decide.
    #[error(transparent)]
    Agreement(#[from] AgreementError),
    /// Head or candidate could not be written.
    #[error(transparent)]
    Apply(#[from] ApplyError),
    /// Events or status could not be written.
    #[error(transparent)]
    Report(ApiError),
    /// A newer version has written the head or the candidate.
    #[error(
        "Secret {name} has {unknown}, which this operator does not know: upgrade the operator, or delete the Secret to have it made again"
    )]
    Unsupported {
        /// The Secret's name.
        name: String,
        /// The field or value.
        unknown: String,
    },
    /// The run is still at this step.
    #[error("{0} takes too long: {hint}", hint = overdue_hint(.0))]
    Overdue(&'static str),
    /// A worker process failed, which says nothing about its input.
    #[error("the process that resolves the layers failed, and is started again: {0}")]
    Worker(#[source] std::io::Error),
    /// The operator panicked.
    #[error("the operator panicked (this is a bug; its log has the location)")]
    Bug,
}

/// The step that waits for a worker process, and not for the API server.
pub(super) const RESOLVING: &str = "resolving the layers";

fn overdue_hint(step: &str) -> &'static str {
    if step == RESOLVING {
        "it waits behind costly configs or for CPU time, and continues by itself"
    } else {
        "check the API server and its admission webhooks"
    }
}

impl From<tokio::task::JoinError> for RunError {
    // The error is dropped, since it contains the panic's message, which may contain a secret
    // value.
    fn from(_: tokio::task::JoinError) -> Self {
        Self::Bug
    }
}

impl RunError {
    /// The category for metrics.
    #[must_use]
    pub fn category(&self) -> Category {
        match (self.api(), self) {
            (Some(error), _) => error.into(),
            (None, Self::Apply(ApplyError::Conflict)) => Category::ApiConflict,
            (None, Self::Agreement(_)) => Category::Quorum,
            (None, Self::Bug | Self::Worker(_)) => Category::Internal,
            (None, _) => Category::Content,
        }
    }

    /// Whether the run failed because no API server responded.
    pub(super) fn is_outage(&self) -> bool {
        self.api().is_some_and(|error| error.cause.is_outage())
    }

    /// The conditions that report the error.
    pub(super) fn conditions(&self, config: &DistributedConfig) -> ConditionSet {
        let reason = match self {
            _ if self.api().is_some_and(|error| !error.is_rejection()) => Reason::RequestFailed,
            Self::Agreement(
                AgreementError::NoMajority { .. } | AgreementError::Open(OpenError::Unknown { .. }),
            ) => Reason::QuorumLost,
            Self::Agreement(_) => Reason::AgreementFailed,
            Self::Apply(ApplyError::Conflict) | Self::Report(_) | Self::Worker(_) => {
                Reason::RequestFailed
            }
            Self::Read(ReadError::OverBudget(_)) => Reason::OverBudget,
            Self::Read(_) | Self::Apply(ApplyError::Read(_)) => Reason::ReadDenied,
            Self::Apply(_) => Reason::WriteDenied,
            Self::Unsupported { .. } => Reason::Unsupported,
            Self::Overdue(_) => Reason::RunOverdue,
            Self::Bug => Reason::OperatorFailed,
        };
        let source = match self {
            Self::Read(ReadError::Source { source_ref, .. }) => Some(source_ref),
            _ => None,
        };
        status::run_failed(config, reason, source, self)
    }

    /// The API server's error behind this one.
    fn api(&self) -> Option<&ApiError> {
        match self {
            Self::Read(ReadError::Source { error, .. } | ReadError::Head(error))
            | Self::Agreement(AgreementError::Api(error))
            | Self::Apply(ApplyError::Read(error) | ApplyError::Api(error))
            | Self::Report(error) => Some(error),
            _ => None,
        }
    }
}
