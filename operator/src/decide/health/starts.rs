//! Judges a pod that has started on its content, as those of protected workloads always do. It has
//! no past of its own, so the pods before it say what to expect.
//!
//! Guarantees that time counts only while a container runs, so that a slow image pull or a pod
//! that cannot be scheduled is no failure. That time is the operator's own measure, so it
//! begins anew after a fail-over.

use quorate_crds::StartUp;

use super::Exposure;
use crate::store::{
    Pod,
    health::{Incident, Lifetime},
};

/// The least time that a container gets to become ready, in seconds.
const SHORTEST_START: i64 = 30;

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
    /// Incidents count if they begin before this time, in Unix seconds.
    pub until: i64,
    /// Whether a pod that has been well for a bake time makes up for its incidents.
    pub forgives: bool,
}

/// The slowest start among these pods; `None` if none has become ready.
pub fn start_up<'a>(pods: impl Iterator<Item = &'a Pod>) -> Option<StartUp> {
    let all = pods.filter_map(|pod| {
        let start = &pod.health.start;
        Some(StartUp {
            seconds: start.ready?.took,
            crashes: start.crashes.min(MAX_USUAL_CRASHES),
        })
    });
    all.reduce(|one, other| StartUp {
        seconds: one.seconds.max(other.seconds),
        crashes: one.crashes.max(other.crashes),
    })
}

impl Starts {
    /// The incident by which a pod has failed, and its description.
    #[must_use]
    pub fn failure<'a>(&self, pod: &'a Pod) -> Option<(&'a Incident, String)> {
        let (health, whole_life) = (&pod.health, Exposure { pod, since: 0 });
        let counted = || whole_life.incidents().filter(|one| one.from < self.until);
        let was_ready = |one: &Incident| {
            let first = health.start.ready;
            first.is_some_and(|first| one.from > first.at || one.until.is_none())
        };
        if let Some(crash) = counted().rfind(|one| one.exit.is_some()) {
            let (unusual, is_evicted) = (
                self.unusual_crashes(pod),
                health.lifetime == Lifetime::Evicted,
            );
            // Kubelet repeats a failed start at once, so the second crash costs no time.
            if is_evicted || was_ready(crash) && unusual > 0 || !pod.ready && unusual > 1 {
                return whole_life.failure(&[crash]);
            }
        }
        if health.start.ready.is_some() {
            let losses = counted().filter(|one| one.exit.is_none() && was_ready(one));
            return whole_life.failure(&losses.collect::<Vec<_>>());
        }
        let unready = counted().find(|one| one.until.is_none())?;
        let (start, limit) = (health.start, self.limit(pod));
        (start.running_since.is_some() && health.listed_at - start.running_seen_at >= limit).then(
            || {
                let text = format!("{} did not become ready within {limit} s", pod.name);
                (unready, text)
            },
        )
    }

    /// How many more times than its predecessors a pod has crashed.
    #[must_use]
    pub fn unusual_crashes(&self, pod: &Pod) -> i32 {
        let usual = pod.health.usual.or(self.usual);
        pod.health.crashes() - usual.unwrap_or_default().crashes
    }

    fn limit(&self, pod: &Pod) -> i64 {
        let probes = pod.health.probes;
        let usual = pod
            .health
            .usual
            .or(self.usual)
            .map_or(self.deadline, |usual| {
                usual.seconds.saturating_mul(SLACK).max(SHORTEST_START)
            });
        usual.min(self.deadline).max(probes.startup) + probes.recovery
    }
}
