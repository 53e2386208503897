//! Lets the gates `metrics` change how long the canary of a Deployment waits.

use crate::{decide::facts::RolloutInputs, store::GateState};

/// The seconds for which the canary waits in a bake time of this length: as long as possible if it
/// is suspect, and not at all if the old pods fail more. A wait that is over does not begin again,
/// because pods that serve would count as unavailable.
pub fn canary_seconds(bake: u64, inputs: &RolloutInputs) -> u64 {
    let wait = inputs.workload.as_ref().and_then(|workload| workload.wait);
    let is_waiting = wait.is_some_and(|wait| wait.seconds > 0);
    let longest = wait.and_then(|wait| u64::try_from(wait.limit).ok());
    let states = || inputs.gates.values();
    if is_waiting && states().any(GateState::is_suspect) {
        bake.max(longest.unwrap_or_default())
    } else if states().any(|state| state.is_better) {
        0
    } else {
        bake
    }
}
