//! The condition by which a protected workload keeps Helm waiting, or fails it.

use jiff::Timestamp;

/// What Helm is told about its release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// A change of the release has yet to reach all pods.
    Wait,
    /// A change of the release does not run.
    Fail,
}

impl Answer {
    /// Both answers.
    pub const ALL: [Self; 2] = [Self::Wait, Self::Fail];

    /// The type of the condition that Helm reads as this answer, by the conventions of kstatus.
    #[must_use]
    pub const fn condition(self) -> &'static str {
        match self {
            Self::Wait => "Reconciling",
            Self::Fail => "Stalled",
        }
    }
}

/// An answer in the status of a workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal {
    /// The answer.
    pub answer: Answer,
    /// When it was written.
    pub since: Timestamp,
}
