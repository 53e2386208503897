//! The state of a config or a protected workload, before it is put into words.

use quorate_crds::{DistributedConfig, RolledBack, WorkloadState as State, head::Head};

use super::advice::Advice;
use crate::status::rollbacks;

/// What a state is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum About {
    /// The change that all pods have, or are getting.
    Current,
    /// A config's change in a canary step, a vote or its bake time.
    Tried,
    /// The change that was rolled back.
    Rejected,
    /// What the sources have, and the pods lack.
    Lacking,
    /// The pods, whatever their version.
    Pods,
}

/// What sets a reading apart from others of the same state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Detail {
    /// The config has yet to get its first files.
    NoFiles,
    /// Another reader tries the config's change first.
    AwaitsReader,
    /// The workload has yet to get its first copies.
    AwaitsCopies,
    /// Pods without copies run other content.
    HasStrays,
    /// Some pods fail, while at least half serve and no change is to blame.
    Degraded,
}

/// A state, with its cause and the kind of its next step.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    pub state: State,
    pub about: About,
    pub cause: Option<String>,
    /// What a chat gets in place of a cause that may quote the output of a check or a hook.
    pub without_output: Option<String>,
    pub advice: Option<Advice>,
    /// Whether the pods without the change fail too.
    pub old_pods_fail: bool,
    /// Whether a new pod cannot start.
    pub is_stuck: bool,
    pub detail: Option<Detail>,
}

impl Reading {
    /// An empty cause stands for none.
    pub fn new(state: State, about: About, cause: &str, advice: impl Into<Option<Advice>>) -> Self {
        Self {
            state,
            about,
            cause: (!cause.is_empty()).then(|| cause.to_owned()),
            without_output: None,
            advice: advice.into(),
            old_pods_fail: false,
            is_stuck: false,
            detail: None,
        }
    }

    /// A state that needs neither a cause nor a next step.
    pub fn plain(state: State, about: About) -> Self {
        Self::new(state, about, "", None)
    }

    /// Adds a clause to the cause.
    pub fn and(mut self, clause: impl Into<Option<String>>) -> Self {
        let clauses: Vec<_> = self.cause.take().into_iter().chain(clause.into()).collect();
        self.cause = (!clauses.is_empty()).then(|| clauses.join("; "));
        self
    }

    /// Marks the cause as possibly quoting a program, if `without_output` has a clause to use
    /// instead.
    pub fn quoting(mut self, without_output: Option<String>) -> Self {
        self.without_output = without_output;
        self
    }

    /// Completes a cause that ends with the reason of this rollback.
    pub fn after(self, config: &DistributedConfig, head: &Head, rollback: &RolledBack) -> Self {
        let cause = head.rollout_state.rollback_cause(rollback);
        (self.and(rollbacks::next_try(head, rollback)))
            .quoting(rollbacks::without_output(config, cause))
    }

    pub fn advising(mut self, advice: Advice) -> Self {
        self.advice = Some(advice);
        self
    }

    pub const fn with(mut self, detail: Detail) -> Self {
        self.detail = Some(detail);
        self
    }
}
