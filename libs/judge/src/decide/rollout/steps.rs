//! The rules of each canary step: its pods, its bake time, and how its pods are judged.

use std::borrow::Cow;

use quorate_crds::{ActiveRollout, IntOrPercent, Rollout, Step, Strategy, head::Head};

use crate::decide::{
    facts::{Defaults, RolloutInputs},
    pods::{self, Finding},
    rejections::least_bake_time,
};

/// The seconds that the first step leaves to each of the two that may follow.
const SHORTEST_LATER_BAKE: u64 = 15;

/// The rules of a step. The index after the last step gives the extra step for workloads that have
/// had no canary pod. Under a strategy without steps, that extra step tries an offer on one pod.
#[must_use]
pub fn rules_of_step(rollout: &Rollout, index: usize) -> Option<Cow<'_, Step>> {
    let of_workloads = || Step {
        pods: Some(IntOrPercent::Count(1)),
        bake_time: match rollout.strategy {
            Strategy::Canary => rollout.steps.iter().rev().find_map(|step| step.bake_time),
            Strategy::Immediate | Strategy::Quorum => rollout.bake_time,
        },
        ..Step::default()
    };
    let own = rollout.steps.get(index).map(Cow::Borrowed);
    own.or_else(|| (index == rollout.steps.len()).then(|| Cow::Owned(of_workloads())))
}

/// The bake time of the present step, in seconds. It covers what the probes of the canary pods need
/// to notice a failure.
///
/// The steps of a config without `rollout` share a limit. The first takes what its probes need,
/// because it risks the fewest pods, and the other two divide the rest.
fn usual_bake_time(rollout: &Rollout, active: &ActiveRollout, inputs: &RolloutInputs) -> u64 {
    let index = active.mode.step().unwrap_or_default();
    let asked = rules_of_step(rollout, index).and_then(|rules| rules.bake_time);
    let mut canaries = pods::canaries(active, inputs);
    canaries.retain(|_| inputs.defaults.heeds_health(active.proposal.revision));
    let needed = pods::bake_time(asked, &canaries);
    if !inputs.defaults.has_no_rules {
        return needed;
    }
    let first = needed.min(Defaults::LONGEST_BAKE - 2 * SHORTEST_LATER_BAKE);
    match index {
        0 => first,
        _ => needed.min((Defaults::LONGEST_BAKE - first) / 2),
    }
}

/// The same, but the first step of an offer lasts as long as the change took to fail.
pub(super) fn bake_time(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    inputs: &RolloutInputs,
) -> u64 {
    let usual = usual_bake_time(rollout, active, inputs);
    match active.mode.step() {
        Some(0) => usual.max(least_bake_time(head, &active.proposal.hash)),
        _ => usual,
    }
}

/// What the health of the pods says of a candidate, if no failure were tolerated.
#[must_use]
pub fn findings_of_step<'a>(
    (rollout, head): (&Rollout, &Head),
    active: &ActiveRollout,
    inputs: &'a RolloutInputs,
) -> Finding<'a> {
    let bake = bake_time((rollout, head), active, inputs);
    pods::of_candidate((rollout, head), active, (bake, 0), inputs)
}
