//! Keeps the pods from restarting into half a release.
//!
//! A tool writes its sources first, then runs hooks such as a migration, and only then changes the
//! workload. Until then the old pod spec must not get the new content. Where nothing shows of a
//! release, nothing waits.

use jiff::Timestamp;

use super::Hold;
use crate::{
    decide::facts::Times,
    observed::{Answer, Signal, SourceWrite, Writer},
};

/// A Helm release, or a Job that runs as a hook.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// How far it has come.
    pub stage: StepStage,
    /// When it began, by the API server's clock.
    pub began: Timestamp,
    /// When it last changed, by the same clock.
    pub changed: Timestamp,
}

/// How far a release or a hook has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepStage {
    /// It runs.
    Pending,
    /// It has failed.
    Failed,
    /// It has succeeded.
    Done,
}

/// What shows of the tool that deploys a workload.
#[derive(Clone, Debug, Default)]
pub struct DeployTool {
    /// The revisions of its Helm release, oldest first.
    pub helm: Vec<Step>,
    /// The hooks that may come before the workload, oldest first.
    pub hooks: Vec<Step>,
    /// The name of the newest hook that is running.
    pub running_hook: Option<String>,
    /// Whether the config belongs to the Helm release, which then waits for the restart.
    pub wait_for_config: bool,
    /// Whether Helm has applied the workload, and [waits for it](Self::awaits_workload).
    pub has_reached_workload: bool,
}

/// The wait of one source.
#[derive(Clone, Copy)]
pub struct Moment {
    /// When the operator first saw its change.
    pub seen_at: Timestamp,
    /// Whether a pod is not ready. Helm may be waiting for that pod, and the change may be its
    /// cure.
    pub has_unready_pod: bool,
    /// The windows of time.
    pub times: Times,
    /// The current time.
    pub now: Timestamp,
}

impl Moment {
    fn age(self, of: Timestamp) -> i64 {
        self.now.duration_since(of).as_secs()
    }

    fn is_running(self, step: &Step) -> bool {
        step.stage == StepStage::Pending && self.age(step.began) < self.times.pending_release()
    }
}

impl DeployTool {
    /// Whether Helm is at work on the release.
    #[must_use]
    pub fn is_pending(&self, moment: Moment) -> bool {
        self.helm
            .last()
            .is_some_and(|release| moment.is_running(release))
    }

    /// Whether Helm has applied the workload, and may be waiting for its status.
    ///
    /// Admission sets the `signal` when Helm applies an unchanged template. Any other write shows
    /// in `applied_at`. The answer ends with the release, so that no later one meets it.
    #[must_use]
    pub fn awaits_workload(
        &self,
        signal: Option<Signal>,
        applied_at: Option<Timestamp>,
        moment: Moment,
    ) -> bool {
        let is_alive = |signal: &Signal| {
            signal.answer == Answer::Wait
                || moment.age(signal.since) < moment.times.pending_release()
        };
        let signal = signal.filter(is_alive);
        let Some(release) = self.helm.last() else {
            // Helm stores its releases elsewhere.
            return signal.is_some();
        };
        let is_of_release =
            |signal: Signal| signal.answer == Answer::Wait || signal.since >= release.began;
        let is_signalled = release.stage == StepStage::Pending && signal.is_some_and(is_of_release);
        is_signalled || (moment.is_running(release) && applied_at >= Some(release.began))
    }

    /// Whether the present revision of the release with this name answers for a source. A hook
    /// counts only in the revision that has written it, since `helm rollback` restores none.
    #[must_use]
    pub fn answers_for(&self, write: SourceWrite, name: &str) -> bool {
        match write.writer {
            Writer::Helm => write.is_of_release(name),
            Writer::HelmHook => self.helm.last().is_some_and(|last| last.began <= write.at),
            Writer::ArgoCd | Writer::Other => false,
        }
    }

    /// Why the change of a source waits.
    #[must_use]
    pub fn hold(&self, write: SourceWrite, moment: Moment) -> Option<Hold> {
        match write.writer {
            Writer::Helm | Writer::HelmHook => self.hold_for_helm(write, moment),
            Writer::ArgoCd => self.hold_for_hooks(write, moment),
            Writer::Other => None,
        }
    }

    fn hold_for_helm(&self, write: SourceWrite, moment: Moment) -> Option<Hold> {
        let release = self
            .helm
            .iter()
            .rfind(|release| release.began <= write.at)?;
        let (is_hook, is_last) = (
            write.writer == Writer::HelmHook,
            self.helm.last() == Some(release),
        );
        match release.stage {
            StepStage::Failed if write.at <= release.changed && (is_hook || is_last) => {
                Some(Hold::FailedRelease)
            }
            _ if !is_last || !moment.is_running(release) => None,
            // Helm gets a moment to apply the other readers, so that all agree on who goes first.
            _ if self.has_reached_workload => {
                (moment.age(moment.seen_at) < Times::WATCH_LAG).then_some(Hold::PendingRelease)
            }
            _ if self.wait_for_config => self.hold_for_hooks(write, moment),
            _ => (is_hook || !moment.has_unready_pod).then_some(Hold::PendingRelease),
        }
    }

    fn hold_for_hooks(&self, write: SourceWrite, moment: Moment) -> Option<Hold> {
        let later = || self.hooks.iter().filter(|hook| hook.began >= write.at);
        let last_sign = later()
            .map(|hook| hook.changed)
            .fold(moment.seen_at, Ord::max);
        if later().any(|hook| moment.is_running(hook)) {
            Some(Hold::PendingRelease)
        } else if later()
            .next_back()
            .is_some_and(|hook| hook.stage == StepStage::Failed)
        {
            Some(Hold::FailedRelease)
        } else {
            (moment.age(last_sign) < Times::NEXT_RELEASE_STEP).then_some(Hold::PendingRelease)
        }
    }
}
