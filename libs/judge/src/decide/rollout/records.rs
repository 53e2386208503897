//! Keeps what the published Secret records about pods in step with its revision and its rollout.

use jiff::Timestamp;
use quorate_crds::{
    ActiveRollout, CONFIRMATION_SECONDS, PodSet, Rollout, RolloutMode, RolloutState, head::Head,
    pod_id,
};

use super::rules_of_step;
use crate::decide::{
    facts::{RolloutInputs, Times},
    pods::{is_unhealthy, usual_exits},
};

/// The most pods that the published Secret names as unhealthy.
const MAX_UNHEALTHY: usize = 1000;

/// Completes a published Secret that is about to be written. Each write confirms a canary step.
pub fn update(rollout: &Rollout, before: Option<&Head>, head: &mut Head, inputs: &RolloutInputs) {
    let is_new = before.is_none_or(|before| before.revision != head.revision);
    let is_change = is_new && before.is_some() && head.restored.is_none();
    let state = &mut head.rollout_state;
    let earlier = before.and_then(|before| before.rollout_state.rollout.as_ref());
    let has_chosen = state.rollout.as_ref().is_some_and(|now| {
        now.mode.step().is_some()
            && earlier.is_none_or(|of| (&of.proposal, &of.mode) != (&now.proposal, &now.mode))
    });
    let is_limited = (state.rollout.as_ref()).is_some_and(|active| has_limit(rollout, active));
    let begins_trial = earlier.is_none() && (is_change || state.rollout.is_some());
    let is_superseded = state.rollout.is_none()
        && earlier.is_some_and(|active| Some(active.proposal.revision) == state.superseded);
    let is_idle = state.rollout.is_none() && !is_superseded;
    let is_same_trial = (state.rollout.as_ref().zip(earlier))
        .is_some_and(|(now, earlier)| now.proposal == earlier.proposal);
    let newest = (state.rollout.as_ref()).map_or(head.revision, |active| active.proposal.revision);
    let rejected = earlier.filter(|_| is_idle && !is_new);
    let health = &mut *state.health;
    if let Some(active) = rejected {
        health.turnover =
            (health.turnover.take()).and_then(|of| of.after_rollback(&active.proposal.hash));
    } else if is_change {
        health.turnover = None;
    }
    if !is_same_trial {
        (health.chosen_at, health.lost_canaries) = (None, None);
    }
    if has_chosen {
        health.chosen_at = Some(inputs.now);
    }
    // Only the next candidate may inherit the canary pods of an interrupted rollout, and that
    // candidate follows within moments. So a new revision, or a write without a rollout, drops
    // them.
    health
        .interrupted
        .take_if(|_| is_new || (is_idle && earlier.is_none()));
    if let Some(active) = earlier.filter(|_| is_superseded) {
        health.interrupted = interrupted(active, health.interrupted.take());
    }
    if let Some(before) = before.filter(|_| begins_trial) {
        (health.usual_exits, health.steady_seconds) = usual_exits::before_change(before, inputs);
    }
    if begins_trial || before.is_none() {
        health.judged_from.get_or_insert(newest);
    }
    health.untried.take_if(|untried| *untried != head.revision);
    if is_new {
        health.fallbacks = None;
        let interrupted = before.and_then(|before| before.rollout_state.baking_since);
        let interrupted = interrupted.filter(|_| is_change && inputs.workload.is_none());
        health.unproven_since = interrupted.map(|since| health.unproven_since.unwrap_or(since));
    }
    if is_change {
        (health.victims, health.withdrawn_at) = (None, None);
    }
    if is_change || has_chosen {
        health.unhealthy = unhealthy(inputs);
    }
    health.confirmed_at = is_limited.then_some(inputs.now);
}

/// The canary pods of a candidate that is being replaced. If they were inherited from an `earlier`
/// candidate and are still in the first step, their trial keeps its earlier start.
fn interrupted(active: &ActiveRollout, earlier: Option<PodSet>) -> Option<PodSet> {
    let RolloutMode::CanaryPods { step, pods } = &active.mode else {
        return None;
    };
    let earlier = earlier.filter(|_| *step == 0);
    (1..=MAX_UNHEALTHY).contains(&pods.len()).then(|| PodSet {
        at: earlier.map_or(active.since, |earlier| earlier.at),
        pods: pods.clone(),
    })
}

fn unhealthy(inputs: &RolloutInputs) -> Option<PodSet> {
    let unhealthy = inputs.pods.followers().filter(|pod| is_unhealthy(pod));
    let set = PodSet {
        at: inputs.now,
        pods: unhealthy.map(|pod| pod_id(&pod.uid)).collect(),
    };
    (inputs.pods.has_followers() && set.pods.len() <= MAX_UNHEALTHY).then_some(set)
}

/// Whether the present step needs to be confirmed in time. A pause does not, because a person has
/// taken over.
fn has_limit(rollout: &Rollout, active: &ActiveRollout) -> bool {
    let step = (active.mode.step()).and_then(|index| rules_of_step(rollout, index));
    !active.paused && step.is_some_and(|step| step.pause.is_none())
}

/// What the confirmation of a canary step needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmation {
    /// Nothing.
    Holds,
    /// A write of the published Secret.
    Due,
    /// The last confirmation was at this time. The pods may have left the candidate, so the step
    /// must begin anew.
    Lapsed(Timestamp),
}

impl Confirmation {
    pub fn of(state: &RolloutState, inputs: &RolloutInputs) -> Self {
        let Some(at) = state.confirmed_at() else {
            return Self::Holds;
        };
        let age = inputs.now.as_second() - at.as_second();
        if age >= CONFIRMATION_SECONDS {
            Self::Lapsed(at)
        } else if (-Times::CLOCK_SKEW..CONFIRMATION_SECONDS - Times::RENEWAL_MARGIN).contains(&age)
        {
            Self::Holds
        } else {
            Self::Due
        }
    }
}
