//! The errors of a run, their categories in metrics and their conditions.

use quorate_coordination::quorum::OpenError;
use quorate_crds::DistributedConfig;
use quorate_telemetry::Category;

use crate::{
    Reason,
    agreement::AgreementError,
    api::ApiError,
    apply::ApplyError,
    observe::ReadError,
    status::{self, ConditionSet},
};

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
    /// The operator panicked.
    #[error("the operator panicked (this is a bug; its log has the location)")]
    Bug,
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
            (None, Self::Bug) => Category::Internal,
            (None, _) => Category::Content,
        }
    }

    /// The conditions that report the error, or `None` if it may be temporary.
    pub(super) fn conditions(&self, config: &DistributedConfig) -> Option<ConditionSet> {
        let is_final = self.api().is_none_or(ApiError::is_rejection);
        let failed = |reason| status::run_failed(config, reason, None, self);
        match self {
            // The loss of a majority is reported even if it may be temporary.
            Self::Agreement(
                AgreementError::NoMajority { .. } | AgreementError::Open(OpenError::Unknown { .. }),
            ) => Some(failed(Reason::QuorumLost)),
            Self::Agreement(AgreementError::Api(_)) if !is_final => None,
            Self::Agreement(_) => Some(failed(Reason::AgreementFailed)),
            Self::Apply(ApplyError::Conflict) | Self::Report(_) => None,
            _ if !is_final => None,
            Self::Read(ReadError::Source { source_ref, .. }) => {
                let (reason, source) = (Reason::ReadDenied, Some(source_ref));
                Some(status::run_failed(config, reason, source, self))
            }
            Self::Read(ReadError::Head(_)) | Self::Apply(ApplyError::Read(_)) => {
                Some(failed(Reason::ReadDenied))
            }
            Self::Apply(_) => Some(failed(Reason::WriteDenied)),
            Self::Read(ReadError::OverBudget(_)) => Some(failed(Reason::OverBudget)),
            Self::Bug => Some(failed(Reason::OperatorFailed)),
        }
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
