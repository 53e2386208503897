//! Says whether the pods without a change fail.
//!
//! The old pods fail if most of them fail. Guarantees that a pod does not count as failing if it is
//! merely starting, or if it has begun to wait for a node during the trial.

use quorate_crds::{Rollout, head::Head};

use super::{
    Baseline, Exposure, Groups, Stage, Starts,
    stage::{down_for, is_at_work},
};
use crate::{
    decide::facts::{RolloutInputs, proofs},
    observed::Pod,
};

/// What the health of the old pods says, whatever gates say.
#[derive(Clone, Copy, Debug, Default)]
pub struct OldSide {
    /// For how many seconds most of them have been down.
    pub down_for: Option<i64>,
    /// Whether the workload lacks pods because most of them had failed before the trial.
    pub had_failed: bool,
    /// Whether any of them works.
    pub serves: bool,
    /// The Unix second until which most of them had incidents beside the new pods.
    pub troubled_until: Option<i64>,
    /// The Unix second at which most of them were ready again, if they were down when the new pods
    /// got the change.
    pub recovered_at: Option<i64>,
}

impl OldSide {
    /// Judges the old pods of these groups.
    #[must_use]
    pub fn of(
        groups: &Groups<'_>,
        (rollout, head): (&Rollout, &Head),
        inputs: &RolloutInputs,
    ) -> Self {
        let (old, starts) = (&groups.old, super::starts(rollout, head, inputs));
        let stalled_at = proofs::owed(head, inputs.code()).map(|stall| stall.since);
        let began = (stalled_at.or(groups.began))
            .unwrap_or(inputs.now)
            .as_second();
        let working = old.iter().filter(|pod| is_at_work(pod)).count();
        let lacks_pods =
            (inputs.workload.as_ref()).is_some_and(|workload| working < workload.state.desired);
        let had_failed =
            |pod| (working == 0 || downtime(pod, starts, began).is_some()) && was_down(pod, began);
        let first_new_pod = groups.new.iter().map(|new| new.since).min();
        Self {
            down_for: of_most(old, |pod| downtime(pod, starts, began)),
            had_failed: lacks_pods && of_most(old, had_failed),
            serves: working > 0,
            troubled_until: first_new_pod
                .and_then(|since| troubled_until(old, since, inputs.workload.is_some())),
            recovered_at: first_new_pod.and_then(|since| of_most(old, |pod| recovery(pod, since))),
        }
    }

    /// Whether the old pods have lost their health during the trial.
    #[must_use]
    pub const fn has_gone_down(self) -> bool {
        self.down_for.is_some() && !self.had_failed
    }

    /// Whether the old pods had failed before the trial, and none is left that a wait would
    /// protect.
    #[must_use]
    pub const fn is_lost(self) -> bool {
        self.had_failed && !self.serves
    }
}

/// The greatest value that more than half of the pods reach.
fn of_most<'a, T: Ord + Default>(pods: &[&'a Pod], value: impl Fn(&'a Pod) -> T) -> T {
    reached_by(pods.len() / 2 + 1, pods, value)
}

/// The greatest value that so many of the pods reach.
fn reached_by<'a, T: Ord + Default>(
    count: usize,
    pods: &[&'a Pod],
    value: impl Fn(&'a Pod) -> T,
) -> T {
    let mut values: Vec<_> = pods.iter().copied().map(value).collect();
    values.sort_unstable();
    values
        .into_iter()
        .nth_back(count.saturating_sub(1))
        .unwrap_or_default()
}

fn downtime(pod: &Pod, starts: Starts, trial_began: i64) -> Option<i64> {
    let health = &pod.health;
    match Stage::of(pod) {
        _ if is_at_work(pod) => None,
        Stage::Starting | Stage::Preparing if starts.at_any_time().failure(pod).is_none() => None,
        Stage::Unscheduled | Stage::Lost => {
            (health.created_at <= trial_began).then_some(health.listed_at - health.created_at)
        }
        _ => Some(down_for(pod)),
    }
}

fn was_down(pod: &Pod, since: i64) -> bool {
    // Without a probe, a pod that keeps crashing is ready after each start, and so has no lasting
    // incident. Its earlier crashes show that it was down.
    let was_crashing = Stage::of(pod) == Stage::Crashing
        && Exposure { pod, since }.baseline() == Baseline::Unhealthy;
    was_crashing || pod.health.lasting().is_some_and(|down| down.from <= since)
}

/// The Unix second until which the old pods were in an outage. Pods that were in trouble before
/// show no outage by themselves, so at least one pod must have been healthy. An outage keeps the
/// release of a protected workload running, so most of its old pods must fail. A config's change is
/// merely rolled back and tried again, so half of the old pods are enough.
#[must_use]
pub fn troubled_until(old: &[&Pod], since: i64, is_protected: bool) -> Option<i64> {
    let mut all = old.iter().map(|pod| Exposure { pod, since });
    all.find(|pod| pod.baseline() == Baseline::Healthy && pod.troubled_until().is_some())?;
    let count = if is_protected {
        old.len() / 2 + 1
    } else {
        old.len().div_ceil(2)
    };
    reached_by(count, old, |pod| {
        let ends = pod
            .health
            .incidents
            .iter()
            .filter(|incident| incident.from < since);
        let of_earlier = ends
            .map(|incident| incident.until.unwrap_or(i64::MAX))
            .max();
        Exposure { pod, since }
            .troubled_until()
            .max(of_earlier.filter(|end| *end > since))
    })
}

/// When a pod that was down at this Unix second became ready again, if it is still ready.
fn recovery(pod: &Pod, second: i64) -> Option<i64> {
    let earlier = (pod.health.incidents.iter()).filter(|incident| incident.from <= second);
    let end = earlier.filter_map(|incident| incident.until).max()?;
    (pod.ready && end > second).then_some(end)
}
