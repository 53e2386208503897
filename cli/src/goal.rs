//! What a command that follows a config waits for.

use quorate_crds::{
    ConfigUsers, DistributedConfig, DistributedConfigStatus, Phase, RestartState, RestartStatus,
    WorkloadState,
};

use crate::{
    exit::Exit,
    outcome::{ConfigOutcome, fails_applications},
};

/// The event that ends the command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The rollout in progress ends.
    Finished,
    /// The change runs: see [`ConfigOutcome::overall`].
    Delivered,
    /// The same, and all configs that read its files have it too.
    Shared,
    /// A revision that was promoted has reached all pods, whatever has become of other changes.
    Promoted {
        /// That revision.
        revision: i64,
    },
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
        if let Some(status) = self.beside_rollback(config) {
            return outcome_of_published(config, status);
        }
        match self {
            Self::Delivered => ConfigOutcome::overall(config, false),
            Self::Shared => ConfigOutcome::overall(config, true),
            _ => ConfigOutcome::in_own_pods(config),
        }
    }

    /// The status, if the promoted revision is published while another change stays rolled back.
    #[must_use]
    pub fn beside_rollback(self, config: &DistributedConfig) -> Option<&DistributedConfigStatus> {
        let Self::Promoted { revision } = self else {
            return None;
        };
        config.status.as_ref().filter(|status| {
            let mut conditions = status.conditions.iter();
            let is_rollback = conditions.any(|of| of.type_ == "Ready" && of.reason == "RolledBack");
            let mut accounts = status.account.iter();
            let is_failing = accounts.any(|account| account.state == WorkloadState::Failing);
            is_rollback
                && !is_failing
                && status.revision == Some(revision)
                && status.rolled_back < Some(revision)
        })
    }

    /// The exit code, if the goal is reached. Uses only the status: other objects are read at other
    /// times, and may contradict it.
    #[must_use]
    pub fn reached(self, config: &DistributedConfig) -> Option<Exit> {
        let status = config.status.clone().unwrap_or_default();
        let baking = baking_revision(&status);
        let candidate = status.candidate.map(|candidate| candidate.revision);
        let finished = ConfigOutcome::of_rollout(config).final_exit();
        match self {
            Self::Undone { revision } if status.revision == Some(revision) => {
                finished.filter(|_| config.spec.suspend)
            }
            Self::Undone { .. } if status.phase == Some(Phase::RolledBack) => {
                (!status.restarts.iter().any(is_going_on)).then_some(Exit::Ok)
            }
            Self::Finished | Self::Undone { .. } => finished,
            Self::Delivered | Self::Shared | Self::Promoted { .. } => {
                self.outcome(config).final_exit()
            }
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

const fn is_going_on(restart: &RestartStatus) -> bool {
    matches!(
        restart.state,
        RestartState::Pending | RestartState::Restarting
    )
}

/// Whether the published revision has reached all pods, and they work with it.
fn outcome_of_published(
    config: &DistributedConfig,
    status: &DistributedConfigStatus,
) -> ConfigOutcome {
    let is_behind = |restart: &RestartStatus| {
        let is_done = matches!(
            restart.state,
            RestartState::Unchanged | RestartState::Restarted
        );
        is_going_on(restart) || (is_done && Some(restart.revision) < status.revision)
    };
    let is_stuck = |restart: &RestartStatus| {
        use RestartState::{Failed, Held, Paused};
        matches!(restart.state, Failed | Held | Paused)
    };
    let is_on_its_way = crate::pending::has_command(config)
        || status.baking_since.is_some()
        || status.pods.as_ref().is_some_and(|pods| pods.pending > 0)
        || status.restarts.iter().any(is_behind);
    if is_on_its_way {
        ConfigOutcome::InProgress
    } else if status.restarts.iter().any(is_stuck)
        || status.conditions.iter().any(fails_applications)
    {
        ConfigOutcome::Failed
    } else {
        ConfigOutcome::Ready
    }
}

pub(crate) fn users(config: &DistributedConfig) -> Option<&ConfigUsers> {
    config.status.as_ref()?.account.as_ref()?.users.as_deref()
}

/// The published revision, while it bakes.
#[must_use]
pub fn baking_revision(status: &DistributedConfigStatus) -> Option<i64> {
    status.baking_since.as_ref().and(status.revision)
}
