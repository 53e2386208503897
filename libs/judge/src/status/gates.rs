//! Shows the last check of each gate.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{DistributedConfig, Gate, GateStatus, head::Head};

use super::{MAX_NOTE_BYTES, truncated, whole_seconds};
use crate::{
    decide::{
        facts::{RolloutInputs, rollout_of},
        verdict::implied_gates::with_implied,
    },
    observed::GateError,
    observed::GateState,
};

/// Returns the checks in memory. An entry of `shown` stays until there is a newer check, so that it
/// outlasts its step, a restart, and a change of the bounds that it was compared with.
pub(super) fn statuses(
    config: &DistributedConfig,
    shown: &[GateStatus],
    inputs: Option<&RolloutInputs>,
) -> Vec<GateStatus> {
    let status = |gate: &Gate| {
        let old = shown.iter().find(|old| old.name == gate.name);
        let new = inputs.and_then(|inputs| gate_status(gate, inputs.gates.get(&gate.name)?));
        let is_shown = |new: &GateStatus| {
            old.is_some_and(|old| {
                (&old.checked_at, old.failures, &old.inconclusive)
                    == (&new.checked_at, new.failures, &new.inconclusive)
            })
        };
        new.filter(|new| !is_shown(new)).or_else(|| old.cloned())
    };
    let own = &rollout_of(&config.spec).gates;
    let all = inputs.map_or(own.into(), |inputs| with_implied(own, inputs));
    let of_logs = super::logs::status(config, shown, inputs);
    all.iter().filter_map(status).chain(of_logs).collect()
}

/// Whether a check is about the change that the status shows. A failed check that outlasted its
/// change would seem to be about the next change, or about the files that the pods have kept.
pub(super) fn is_current(check: &GateStatus, head: &Head) -> bool {
    let state = &head.rollout_state;
    let is_since = |start: Timestamp| check.checked_at.0.as_second() >= start.as_second();
    match &state.rollout {
        _ if check.message.is_none() => true,
        Some(active) => is_since(active.since),
        None if state.rolled_back.is_some() => true,
        None => {
            head.restored.is_none() && state.highest <= head.revision && is_since(head.decided_at)
        }
    }
}

/// Describes the last check of a gate.
#[must_use]
pub fn gate_status(gate: &Gate, state: &GateState) -> Option<GateStatus> {
    let ((at, result), query) = (state.last.as_ref()?, gate.prometheus.as_ref());
    let error = result.as_ref().err();
    let text = error.map(|error| truncated(&error.to_string(), MAX_NOTE_BYTES));
    let (inconclusive, message) = match error {
        Some(error) if !error.is_failure() => (text, None),
        _ => (None, text),
    };
    Some(GateStatus {
        name: gate.name.clone(),
        checked_at: Time(whole_seconds(*at)),
        failures: state.failures.try_into().unwrap_or(i32::MAX),
        value: match result {
            Ok(value) | Err(GateError::OutOfBounds { value, .. }) => value.clone(),
            Err(_) => None,
        },
        min: query.and_then(|query| query.min),
        max: query.and_then(|query| query.max),
        message,
        inconclusive,
        warning: None,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::decide::tests::head;

    fn check(at: Timestamp, message: Option<&str>) -> GateStatus {
        let check = json!({"name": "page", "checkedAt": at, "failures": 1, "message": message});
        from_value(check).unwrap()
    }

    #[test]
    fn a_failed_gate_goes_with_its_change() {
        let mut head = head(1, "a", None);
        let later = head.decided_at + jiff::SignedDuration::from_mins(1);
        let (failed, passed) = (check(later, Some("500")), check(later, None));
        assert!(is_current(&failed, &head));
        // The gate has failed revision 2, and its author has reverted it.
        head.rollout_state.highest = 2;
        assert!(!is_current(&failed, &head));
        assert!(is_current(&passed, &head));
        // A later change is published.
        head.revision = 3;
        head.decided_at = later + jiff::SignedDuration::from_mins(1);
        assert!(!is_current(&failed, &head));
    }
}
