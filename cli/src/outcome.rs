//! The overall state of a config, which an exit code can express.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_crds::{
    DistributedConfig, DistributedConfigStatus, Phase, RestartState, UsedFile, UserState,
    WorkloadState,
};
use serde::Serialize;

use crate::exit::Exit;

/// The overall state of a config.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub enum ConfigOutcome {
    /// The content of the current spec is published, and no rollout is in progress.
    Ready,
    /// The operator has work to do, or a rollout is in progress or paused.
    InProgress,
    /// Rolled back, stalled, or not ready for a reason that does not pass by itself.
    Failed,
}

impl ConfigOutcome {
    /// Derives the state from the status of a config alone.
    #[must_use]
    pub fn of(config: &DistributedConfig) -> Self {
        let Some(status) = &config.status else {
            return Self::InProgress;
        };
        if status.reported_generation() < config.metadata.generation || status.candidate.is_some() {
            return Self::InProgress;
        }
        if condition_is_true(status, "Stalled")
            || matches!(status.phase, Some(Phase::RolledBack | Phase::Failed))
        {
            return Self::Failed;
        }
        match status.phase {
            Some(Phase::Progressing | Phase::Paused) => Self::InProgress,
            _ if condition_is_true(status, "Ready") => Self::Ready,
            _ if condition_is_true(status, "Reconciling") => Self::InProgress,
            // The operator has not evaluated this config yet.
            _ if !status
                .conditions
                .iter()
                .any(|condition| condition.type_ == "Ready") =>
            {
                Self::InProgress
            }
            _ => Self::Failed,
        }
    }

    /// Whether the last change runs. `status`, `watch` and the lists all say this.
    ///
    /// A config without pods of its own runs only in its dependent configs, so it waits for them.
    /// Any other does so only if it `awaits_users`.
    #[must_use]
    pub fn overall(config: &DistributedConfig, awaits_users: bool) -> Self {
        let own = Self::in_own_pods(config);
        let account = (config.status.as_ref()).and_then(|status| status.account.as_ref());
        let Some(account) = account.filter(|_| own == Self::Ready) else {
            return own;
        };
        let has_no_pods = account.desired == 0;
        match &account.users {
            Some(users) if users.rejected > 0 => Self::Failed,
            Some(users) if users.waiting > 0 && (awaits_users || has_no_pods) => Self::InProgress,
            _ if awaits_trial_elsewhere(config) => Self::InProgress,
            _ => Self::Ready,
        }
    }

    /// The outcome of the last change or command, without what the applications make of it.
    #[must_use]
    pub fn of_rollout(config: &DistributedConfig) -> Self {
        let pods = (config.status.as_ref()).and_then(|status| status.pods.as_ref());
        match Self::of(config) {
            _ if crate::pending::has_command(config) => Self::InProgress,
            // These pods may still reject the revision.
            Self::Ready if pods.is_some_and(|pods| pods.pending > 0) => Self::InProgress,
            outcome => outcome,
        }
    }

    /// The same, but a config also fails while its applications do not work with the published
    /// content or lack it. It is in progress while a restart goes on by itself, since its failure
    /// rolls the content back.
    #[must_use]
    pub fn in_own_pods(config: &DistributedConfig) -> Self {
        let rollout = Self::of_rollout(config);
        let Some(status) = config.status.as_ref().filter(|_| rollout == Self::Ready) else {
            return rollout;
        };
        let has = |reason: &str| status.conditions.iter().any(|one| one.reason == reason);
        let mut states = status.restarts.iter().map(|restart| restart.state);
        let is_stuck = has("OutputFailed") || states.any(|state| state == RestartState::Paused);
        if has("Restarting") && !is_stuck {
            Self::InProgress
        } else if status.conditions.iter().any(fails_applications) {
            Self::Failed
        } else if is_starting_pods(config) {
            Self::InProgress
        } else {
            Self::Ready
        }
    }

    /// The exit code, unless there is more to wait for.
    #[must_use]
    pub fn final_exit(self) -> Option<Exit> {
        (self != Self::InProgress).then(|| self.exit())
    }

    /// The first word of a line of `watch`. Only pods that have what was written are ready.
    #[must_use]
    pub const fn word(self, state: WorkloadState) -> &'static str {
        match (self, state) {
            (Self::Failed, _) => "Failed",
            (Self::InProgress, _) => "Progressing",
            (Self::Ready, WorkloadState::Stable) => "Ready",
            (Self::Ready, _) => "Warning",
        }
    }

    /// The exit code for one config.
    #[must_use]
    pub const fn exit(self) -> Exit {
        match self {
            Self::Ready => Exit::Ok,
            Self::InProgress => Exit::InProgress,
            Self::Failed => Exit::Failed,
        }
    }

    /// The exit code for several configs: a failed one outweighs one in progress.
    #[must_use]
    pub fn worst_exit(all: impl IntoIterator<Item = Self>) -> Exit {
        let mut exit = Exit::Ok;
        for outcome in all {
            match outcome {
                Self::Failed => return Exit::Failed,
                Self::InProgress => exit = Exit::InProgress,
                Self::Ready => {}
            }
        }
        exit
    }
}

/// Whether a config is at rest, while another one has a newer file on trial that it waits for.
#[must_use]
pub fn awaits_trial_elsewhere(config: &DistributedConfig) -> bool {
    let account = (config.status.as_ref()).and_then(|status| status.account.as_ref());
    let is_behind = |file: &UsedFile| file.state == UserState::Waiting && file.bypassed.is_none();
    let follows_layers = config.spec.pin.is_none() && !config.spec.suspend;
    account.is_some_and(|account| {
        follows_layers
            && account.state == WorkloadState::Stable
            && account.uses.iter().any(is_behind)
    })
}

/// Whether a workload has yet to get a ready pod, or to replace its old ones. New pods get time to
/// start, so the successors of failed pods show no failure of their own yet.
fn is_starting_pods(config: &DistributedConfig) -> bool {
    let Some(status) = &config.status else {
        return false;
    };
    let were_unhealthy = (status.conditions.iter()).any(|one| one.reason == "AlreadyUnhealthy");
    status.account.as_ref().is_some_and(|account| {
        let has_no_ready_pod = account.ready_pods() == 0 && account.desired > 0;
        match account.state {
            WorkloadState::RollingOut => true,
            WorkloadState::Waiting => has_no_ready_pod,
            WorkloadState::Failing => has_no_ready_pod && !were_unhealthy,
            WorkloadState::Stable => {
                has_no_ready_pod && !were_unhealthy && !account.pods.is_empty()
            }
            _ => false,
        }
    })
}

/// Whether a condition says that applications do not work with the published content, or lack it.
#[must_use]
pub fn fails_applications(condition: &Condition) -> bool {
    const REASONS: [&str; 7] = [
        "FellBack",
        "PodsCrashing",
        "PodsUnready",
        "ReloadFailing",
        "RestartFailed",
        "RestartHeld",
        "RestartNeeded",
    ];
    REASONS.contains(&condition.reason.as_str())
}

/// Whether a condition is true.
#[must_use]
pub fn condition_is_true(status: &DistributedConfigStatus, type_: &str) -> bool {
    status
        .conditions
        .iter()
        .any(|condition| condition.type_ == type_ && condition.status == "True")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{candidate, config, config_with};

    #[test]
    fn outcome_of_each_status() {
        let of = |change: &dyn Fn(&mut DistributedConfig)| ConfigOutcome::of(&config_with(change));
        let status =
            |change: fn(&mut DistributedConfigStatus)| of(&|c| change(c.status.as_mut().unwrap()));
        let set = |s: &mut DistributedConfigStatus, type_: &str, value: &str| {
            s.conditions
                .iter_mut()
                .find(|c| c.type_ == type_)
                .unwrap()
                .status = value.into();
        };
        assert_eq!(ConfigOutcome::of(&config()), ConfigOutcome::Ready);
        assert_eq!(of(&|c| c.status = None), ConfigOutcome::InProgress);
        assert_eq!(
            of(&|c| c.metadata.generation = Some(99)),
            ConfigOutcome::InProgress
        );
        assert_eq!(
            status(|s| s.candidate = Some(candidate())),
            ConfigOutcome::InProgress
        );
        assert_eq!(
            status(|s| s.phase = Some(Phase::Paused)),
            ConfigOutcome::InProgress
        );
        assert_eq!(status(|s| s.conditions.clear()), ConfigOutcome::InProgress);
        // Even though the published revision stays.
        assert_eq!(
            status(|s| s.phase = Some(Phase::RolledBack)),
            ConfigOutcome::Failed
        );
        let not_ready = |type_: &'static str| {
            of(&|c| {
                let s = c.status.as_mut().unwrap();
                set(s, "Ready", "False");
                set(s, type_, "True");
            })
        };
        assert_eq!(not_ready("Reconciling"), ConfigOutcome::InProgress);
        assert_eq!(not_ready("Stalled"), ConfigOutcome::Failed);
        assert_eq!(
            of(&|c| set(c.status.as_mut().unwrap(), "Ready", "False")),
            ConfigOutcome::Failed
        );
    }

    #[test]
    fn containers_on_older_content_are_a_failure() {
        let outdated = config_with(&|config| {
            let conditions = &mut config.status.as_mut().unwrap().conditions;
            let mut health = conditions[0].clone();
            (health.type_, health.reason) = ("PodsHealthy".into(), "RestartNeeded".into());
            conditions.push(health);
        });
        let outcomes = [config(), outdated].map(|of| ConfigOutcome::overall(&of, false));
        assert_eq!(outcomes, [ConfigOutcome::Ready, ConfigOutcome::Failed]);
    }

    #[test]
    fn the_worst_outcome_gives_the_exit_code() {
        use ConfigOutcome::{Failed, InProgress, Ready};
        assert_eq!(ConfigOutcome::worst_exit([]), Exit::Ok);
        assert_eq!(
            ConfigOutcome::worst_exit([Ready, InProgress, Ready]),
            Exit::InProgress
        );
        assert_eq!(
            ConfigOutcome::worst_exit([InProgress, Failed, Ready]),
            Exit::Failed
        );
    }
}
