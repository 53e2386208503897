//! Why a pod cannot follow the head, and what it reports about that.

use quorate_crds::ReplicaState;
use quorate_telemetry::Category;

use crate::{
    files::content::ContentError, head::candidate::CandidateError,
    report::replica_report::ReplicaReport,
};

/// Why a pod cannot follow the head.
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error("reading Secret {name}: {reason}")]
    Api {
        name: String,
        reason: String,
        category: Category,
        code: Option<u16>,
        is_outage: bool,
    },
    #[error("the candidate, Secret {name}, is ignored: {reason}")]
    Candidate {
        name: String,
        reason: CandidateError,
    },
    #[error("the pod is to start on older content, but Secret {0} is missing or damaged")]
    Older(String),
    #[error("{0}")]
    Content(#[from] ContentError),
}

impl WatchError {
    pub const fn category(&self) -> Category {
        match self {
            Self::Api { category, .. } => *category,
            Self::Candidate { .. } | Self::Older(_) => Category::Content,
            Self::Content(ContentError::Unwritten { .. }) => Category::Disk,
            Self::Content(ContentError::Unchecked { .. }) => Category::CheckFailed,
        }
    }

    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Api { is_outage, .. } if *is_outage)
    }

    /// The report about content that cannot be applied or checked for now. It is no vote against
    /// the content.
    pub fn report(&self) -> Option<ReplicaReport> {
        let Self::Content(error) = self else {
            return None;
        };
        let report = ReplicaReport::new(ReplicaState::Stale, error.content().clone());
        Some(ReplicaReport {
            in_rollout: true,
            ..report.with_message(&self.to_string())
        })
    }
}
