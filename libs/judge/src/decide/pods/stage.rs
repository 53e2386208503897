//! What a pod is doing now. It says whether the pod is a witness, and whether it may be ended.

use jiff::Timestamp;

use crate::{
    decide::facts::Times,
    observed::{Pod, health::Incident},
};

/// What a pod is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// It serves.
    Ready,
    /// The scheduler has found no node for it.
    Unscheduled,
    /// Its node does not answer, or has only just come back.
    Lost,
    /// It waits for its images, its volumes or its sidecar.
    Preparing,
    /// Kubelet cannot create one of its containers.
    Uncreatable,
    /// A container has crashed and waits for its restart, or is about to crash again.
    Crashing,
    /// A container has ended after its work, and waits for its restart.
    Resting,
    /// It runs, and has yet to become ready in this run.
    Starting,
    /// It runs, has been ready in this run, and is not now.
    Unready,
}

impl Stage {
    /// The stage by the last list, which needs no history.
    #[must_use]
    pub fn of(pod: &Pod) -> Self {
        let (health, start) = (&pod.health, pod.health.start);
        if pod.ready {
            return Self::Ready;
        }
        if start.is_unplaced {
            return Self::Unscheduled;
        }
        if start.uncreatable_since.is_some() {
            return Self::Uncreatable;
        }
        if health.is_backing_off {
            let has_finished = health.ends().next_back().is_some_and(Incident::is_finish);
            return if has_finished {
                Self::Resting
            } else {
                Self::Crashing
            };
        }
        match (start.running_since, health.lasting()) {
            (None, _) => Self::Preparing,
            // Its containers were ready when kubelet last reported.
            (Some(_), None) => Self::Lost,
            (Some(running_since), Some(down)) if down.from > running_since => Self::Unready,
            (Some(_), Some(_)) if repeats_its_crash(pod) => Self::Crashing,
            (Some(_), Some(_)) => Self::Starting,
        }
    }

    /// Whether the pod has no node that works.
    #[must_use]
    pub const fn lacks_node(self) -> bool {
        matches!(self, Self::Unscheduled | Self::Lost)
    }

    /// Whether the pod has shown anything of its content, or is about to.
    #[must_use]
    pub const fn is_witness(self) -> bool {
        !matches!(
            self,
            Self::Unscheduled | Self::Lost | Self::Preparing | Self::Resting
        )
    }

    /// Whether nothing runs in the pod that could be lost.
    #[must_use]
    pub const fn is_broken(self) -> bool {
        matches!(self, Self::Uncreatable | Self::Crashing)
    }
}

/// Whether a pod keeps crashing, and its present run has not outlived the last one.
fn repeats_its_crash(pod: &Pod) -> bool {
    let health = &pod.health;
    let last = health.ends().next_back().filter(|end| end.is_crash());
    let last_run = last.and_then(Incident::run_time);
    let was_short = last_run.filter(|seconds| *seconds < Times::STRAY);
    health.crashes() > 1
        && was_short.is_some_and(|seconds| running_for(pod) < seconds + Times::GRACE)
}

/// Whether a pod serves, or has ended after its work and is about to go on.
#[must_use]
pub fn is_at_work(pod: &Pod) -> bool {
    let has_finished = (pod.health.ends().next_back()).is_some_and(Incident::is_finish);
    pod.ready || (has_finished && matches!(Stage::of(pod), Stage::Resting | Stage::Starting))
}

/// The seconds for which the present run has been seen.
#[must_use]
pub const fn running_for(pod: &Pod) -> i64 {
    pod.health.listed_at - pod.health.start.running_seen_at
}

/// The seconds for which the pod has been seen without readiness.
#[must_use]
pub fn down_for(pod: &Pod) -> i64 {
    let health = &pod.health;
    health.lasting().map_or(0, |down| health.length(down))
}

/// The seconds for which its controller has counted a pod as ready. Kubelet may have reported that
/// late, or to another operator.
#[must_use]
pub fn ready_for(pod: &Pod, now: Timestamp) -> Option<i64> {
    let since = pod.health.ready_since.filter(|_| pod.ready)?;
    Some(now.as_second() - since)
}
