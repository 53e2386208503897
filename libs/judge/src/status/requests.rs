//! Says whether pods fail their requests. Such pods are ready, so their count alone would stand
//! over a service that is down.

use quorate_crds::{DistributedConfig, head::Head};

use crate::{
    decide::{
        facts::{RolloutInputs, Times, rollout_of},
        verdict::implied_gates::with_implied,
    },
    observed::{GateError, GateState},
};

/// The end of the sentence that counts the pods, while a gate sees that pods fail whatever the
/// change does.
pub(super) fn failure(
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<String> {
    // An answer from before the publication is about files that no pod has any more.
    let is_current = |at: jiff::Timestamp| {
        at >= head.decided_at && inputs.seconds_since(at).cast_signed() < Times::GATE_ANSWER_AGE
    };
    // The last answer of the new pods outlasts a candidate that was rolled back or withdrawn.
    let rollouts = &head.rollout_state;
    let has_candidate_left = rollouts.rollout.is_none() && rollouts.highest > head.revision;
    let fails = |state: &GateState| {
        // A gate that has never passed may not fit a protected workload.
        let is_trusted = inputs.workload.is_none() || state.has_passed;
        let old_pods_fail =
            (state.old).is_some_and(|old| old.failing_since.is_some() && is_current(old.at));
        let new_pods_fail = !has_candidate_left
            && matches!(state.last, Some((at, Err(GateError::Failing(_)))) if is_current(at));
        !state.is_blind && ((is_trusted && old_pods_fail) || new_pods_fail)
    };
    let rollout = rollout_of(&config.spec);
    let gates = with_implied(&rollout.gates, inputs);
    let gate = (gates.iter()).find(|gate| inputs.gates.get(&gate.name).is_some_and(fails))?;
    Some(if gate.metrics.is_some() {
        ", but their requests fail".to_owned()
    } else {
        format!(", but gate {} fails", gate.name)
    })
}
