//! What the steps of a run share.

use quorate_judge::{
    decide::{ApplyOutcome, facts::Progress},
    observed::HeadSnapshot,
    status,
};
use quorate_resolve::Problems;

/// The result of a run.
pub(super) struct Run {
    pub snapshot: HeadSnapshot,
    pub outcome: ApplyOutcome,
    pub progress: Option<Progress>,
    pub problems: Option<Problems>,
    pub findings: status::Findings,
    /// What the layers of a sidecar's config have.
    pub written: Option<Box<status::account::config::Written>>,
    /// Whether the run ends with its head, and leaves log entry and report to the next one.
    pub is_deferred: bool,
}
