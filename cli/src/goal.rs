//! What a command that follows a config waits for.

use quorate_crds::{ConfigUsers, DistributedConfig, Phase, RestartState, RestartStatus};

use crate::{exit::Exit, outcome::ConfigOutcome};

/// The event that ends the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The rollout in progress ends.
    Finished,
    /// The rollout and its restarts end, and the applications work with the result.
    Delivered,
    /// The same, and then for all configs that read its files.
    Shared,
    /// The rollout of a revision is aborted.
    Aborted {
        /// The revision of the candidate.
        revision: i64,
    },
    /// A change that had passed is taken back, and the pods have the earlier content.
    Undone {
        /// The revision of that change.
        revision: i64,
    },
    /// Rejected content is rolled out again, and this rollout ends.
    Retried {
        /// The revision that was rejected.
        rolled_back: i64,
        /// The revision that was published when the retry was requested.
        published: Option<i64>,
    },
}

impl Goal {
    /// What the output says of a config. For `watch`, that is also the exit code. The other
    /// commands exit by whether they have had their effect, which may be a rollback.
    #[must_use]
    pub fn outcome(self, config: &DistributedConfig) -> ConfigOutcome {
        let own = match rollout_outcome(config) {
            ConfigOutcome::Ready => ConfigOutcome::after_restarts(config),
            other => other,
        };
        match users(config).filter(|_| self == Self::Shared && own == ConfigOutcome::Ready) {
            Some(users) if users.rejected > 0 => ConfigOutcome::Failed,
            Some(users) if users.waiting > 0 => ConfigOutcome::InProgress,
            _ => own,
        }
    }

    /// The exit code, if the goal is reached. Uses only the status: other objects are read at other
    /// times, and may contradict it.
    #[must_use]
    pub fn reached(self, config: &DistributedConfig) -> Option<Exit> {
        let status = config.status.clone().unwrap_or_default();
        let baking = baking_revision(&status);
        let candidate = status.candidate.map(|candidate| candidate.revision);
        let finished = rollout_outcome(config).final_exit();
        match self {
            Self::Undone { revision } if status.revision == Some(revision) => {
                finished.filter(|_| config.spec.suspend)
            }
            Self::Undone { .. } if status.phase == Some(Phase::RolledBack) => {
                let is_going_on = |restart: &RestartStatus| {
                    matches!(
                        restart.state,
                        RestartState::Pending | RestartState::Restarting
                    )
                };
                (!status.restarts.iter().any(is_going_on)).then_some(Exit::Ok)
            }
            Self::Finished | Self::Undone { .. } => finished,
            Self::Delivered | Self::Shared => self.outcome(config).final_exit(),
            Self::Aborted { revision } if candidate == Some(revision) => None,
            Self::Aborted { revision } if baking == Some(revision) => finished,
            // The revision after it has restored earlier content.
            Self::Aborted { revision }
                if status
                    .history
                    .iter()
                    .any(|entry| entry.revision == revision + 1 && entry.restored.is_some()) =>
            {
                Some(Exit::Ok)
            }
            Self::Aborted { revision } => {
                // If the candidate was published, another revision may have replaced it since.
                let published = status
                    .history
                    .iter()
                    .map(|entry| entry.revision)
                    .chain(status.revision);
                Some(if published.into_iter().any(|r| r == revision) {
                    Exit::Failed
                } else {
                    Exit::Ok
                })
            }
            Self::Retried {
                rolled_back,
                published,
            } => {
                // The status still has the old rejection, and no failure that prevents a retry.
                let not_started = status.rolled_back == Some(rolled_back)
                    && candidate.is_none()
                    && status.revision == published
                    && status.phase != Some(Phase::Failed);
                if not_started { None } else { finished }
            }
        }
    }
}

/// The outcome of the last change or command, without what the applications make of it.
fn rollout_outcome(config: &DistributedConfig) -> ConfigOutcome {
    let pods = config
        .status
        .as_ref()
        .and_then(|status| status.pods.as_ref());
    match ConfigOutcome::of(config) {
        _ if crate::pending::has_command(config) => ConfigOutcome::InProgress,
        // These pods may still reject the revision.
        ConfigOutcome::Ready if pods.is_some_and(|pods| pods.pending > 0) => {
            ConfigOutcome::InProgress
        }
        outcome => outcome,
    }
}

pub(crate) fn users(config: &DistributedConfig) -> Option<&ConfigUsers> {
    config.status.as_ref()?.account.as_ref()?.users.as_deref()
}

/// The published revision, while it bakes.
#[must_use]
pub fn baking_revision(status: &quorate_crds::DistributedConfigStatus) -> Option<i64> {
    status.baking_since.as_ref().and(status.revision)
}
