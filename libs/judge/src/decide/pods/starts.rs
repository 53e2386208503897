//! Judges a pod that has started on its content, as those of protected workloads always do. It has
//! no past of its own, so the pods before it say what to expect.
//!
//! Guarantees that time counts only while a container runs, so that a slow image pull or a pod
//! that cannot be scheduled is no failure. That time is the operator's own measure, so it
//! begins anew after a fail-over.

use quorate_crds::StartUp;

use super::{
    Exposure,
    stage::{down_for, running_for},
};
use crate::{
    decide::facts::{Times, Window},
    observed::{
        Pod,
        health::{Incident, Lifetime},
    },
};

/// How many times as long as its predecessors a container may take.
const SLACK: i64 = 3;

/// The most crashes of predecessors that count as a part of their start.
const MAX_USUAL_CRASHES: i32 = 3;

/// What is expected of such pods.
#[derive(Clone, Copy, Debug, Default)]
pub struct Starts {
    /// How their predecessors started, if that is known.
    pub usual: Option<StartUp>,
    /// The longest time that a container gets to become ready, in seconds.
    pub deadline: i64,
    /// The time in which incidents count.
    pub window: Window,
    /// Whether the new pods run in addition to those that serve, so that giving up on them costs
    /// nothing. Any other pod may be a database that recovers.
    pub are_surplus: bool,
    /// Whether the pods of a StatefulSet or DaemonSet have no data to replay and no peer to wait
    /// for, and run a pod spec whose start is known.
    pub have_nothing_to_recover: bool,
    /// Whether a pod that has been well for a bake time makes up for its incidents.
    pub forgives: bool,
}

/// The slowest start among these pods; `None` if none has become ready.
pub fn start_up<'a>(pods: impl Iterator<Item = &'a Pod>) -> Option<StartUp> {
    let all = pods.filter_map(|pod| {
        let start = &pod.health.start;
        Some(StartUp {
            seconds: start.ready?.took,
            crashes: pod.health.crashes().min(MAX_USUAL_CRASHES),
        })
    });
    all.reduce(|one, other| StartUp {
        seconds: one.seconds.max(other.seconds),
        crashes: one.crashes.max(other.crashes),
    })
}

/// The seconds after which a start is slow, if this one is usual.
pub(super) fn expected_start(usual: StartUp) -> i64 {
    let with_slack = usual.seconds.saturating_mul(SLACK);
    with_slack.max(Times::SHORTEST_START)
}

impl Starts {
    /// The same expectations for a pod's whole life.
    #[must_use]
    pub const fn at_any_time(self) -> Self {
        Self {
            window: Window::Open,
            ..self
        }
    }

    /// The incident by which a pod has failed, and its description.
    #[must_use]
    pub fn failure<'a>(&self, pod: &'a Pod) -> Option<(&'a Incident, String)> {
        let (health, whole_life) = (&pod.health, Exposure { pod, since: 0 });
        let counted =
            || (whole_life.incidents()).filter(|incident| self.window.covers(incident.from));
        let follows_readiness = |incident: &Incident| {
            let first = health.start.ready;
            first.is_some_and(|first| incident.from > first.at || incident.until.is_none())
        };
        if let Some(crash) = counted().rfind(|incident| incident.exit.is_some()) {
            let unusual = self.unusual_crashes(pod);
            let has_ended = health.lifetime == Lifetime::Failed;
            let has_crashed_at_work = follows_readiness(crash) && unusual > 0;
            // Kubelet repeats a failed start at once, so the second crash costs no time.
            let cannot_start = !pod.ready
                && !health.start.has_ready_containers
                && unusual > 1
                && !has_only_crashed_early(pod);
            if has_ended || has_crashed_at_work || cannot_start {
                return whole_life.failure(&[crash]);
            }
        }
        if health.start.ready.is_some() {
            let losses =
                counted().filter(|incident| incident.exit.is_none() && follows_readiness(incident));
            return whole_life.failure(&last_losses(&losses.collect::<Vec<_>>(), whole_life));
        }
        let unready = counted().find(|incident| incident.until.is_none())?;
        Some((unready, self.lateness(pod)?))
    }

    /// How many more times than its predecessors a pod has crashed.
    #[must_use]
    pub fn unusual_crashes(&self, pod: &Pod) -> i32 {
        let usual = pod.health.usual.or(self.usual);
        pod.health.crashes() - usual.unwrap_or_default().crashes
    }

    /// Describes a pod that has never been ready, once its time is over.
    fn lateness(&self, pod: &Pod) -> Option<String> {
        let (name, health) = (&pod.name, &pod.health);
        if let Some(since) = health.start.uncreatable_since {
            let is_late = health.listed_at - since >= Times::SHORTEST_START.min(self.deadline);
            return is_late.then(|| format!("kubelet cannot create a container of {name}"));
        }
        let limit = self.limit(pod);
        let is_late = health.start.running_since.is_some() && running_for(pod) >= limit;
        is_late.then(|| format!("{name} did not become ready within {limit} s"))
    }

    /// The seconds after which the start of a pod is slow, compared with those of its predecessors.
    #[must_use]
    pub fn expected(&self, pod: &Pod) -> i64 {
        let usual = pod.health.usual.or(self.usual);
        usual.map_or(self.deadline, expected_start)
    }

    fn limit(&self, pod: &Pod) -> i64 {
        let health = &pod.health;
        // A pod with a sidecar gets its old files back, and goes on running.
        let is_spared = health.origin.is_none()
            || (self.are_surplus && !health.is_member)
            || self.have_nothing_to_recover;
        let expected = if is_spared && !health.start.has_ready_containers {
            self.expected(pod)
        } else {
            self.deadline
        };
        expected.min(self.deadline).max(health.probes.startup) + health.probes.recovery
    }
}

/// An application may exit until its proxy is up, so those runs do not count. But the other
/// container may also be waiting for the application, so it gets only a minute.
#[must_use]
pub fn has_only_crashed_early(pod: &Pod) -> bool {
    let (health, start) = (&pod.health, pod.health.start);
    let is_overdue = start.has_starting_container && down_for(pod) >= Times::STRAY;
    health.origin.is_some() && health.crashes() <= start.early_runs && !is_overdue
}

/// The losses of readiness that speak against the content: one that has lasted too long and still
/// does, or the last two if they were close. A pod that has recovered by itself from a single loss
/// has shown that its content works.
fn last_losses<'a>(losses: &[&'a Incident], pod: Exposure<'a>) -> Vec<&'a Incident> {
    let is_close = |earlier: &Incident, later: &Incident| {
        earlier
            .until
            .is_some_and(|end| later.from - end < Times::STRAY)
    };
    match *losses {
        [.., last] if last.until.is_none() && pod.is_overdue(last) => vec![last],
        [.., earlier, last] if is_close(earlier, last) => vec![earlier, last],
        _ => Vec::new(),
    }
}
