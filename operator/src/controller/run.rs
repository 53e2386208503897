//! What the steps of a run share.

use quorate_resolve::Problems;

use crate::{
    decide::{ApplyOutcome, facts::Progress},
    status,
    store::HeadSnapshot,
};

/// The result of a run.
pub(super) struct Run {
    pub snapshot: HeadSnapshot,
    pub outcome: ApplyOutcome,
    pub progress: Option<Progress>,
    pub problems: Option<Problems>,
    pub findings: status::Findings,
    /// Whether the run ends with its head, and leaves log entry and report to the next one.
    pub is_deferred: bool,
}
