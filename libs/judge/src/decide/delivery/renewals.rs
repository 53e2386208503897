//! Keeps up with a Secret that changes about as fast as the bake time, such as a short-lived login.
//!
//! A *renewal* is a change of Secrets alone. Each one would begin the bake time anew, while the old
//! pods keep a value that expires. So a renewal has passed if its pods are healthy when the next
//! one arrives, and after two that have passed, a further one is *routine*, and waits at no canary.
//! Guarantees that a routine renewal takes no other change past its canary.

use quorate_crds::{Renewal, Rollout, RolloutState, head::Head};
use quorate_resolve::workload::Source;

use super::halt;
use crate::decide::{
    facts::{RolloutInputs, Times, proofs},
    pods::{self, Row, Sides},
};

/// The most renewals that are kept. That is enough for two Secrets that take turns.
const MAX_RENEWALS: usize = 6;

/// How many renewals of a Secret must have passed before one is routine.
const PRECEDENTS: usize = 2;

/// The state to write before the content with this hash is published, if it is a renewal.
#[must_use]
pub fn note(
    (rollout, head): (&Rollout, &Head),
    inputs: &RolloutInputs,
    changed: &[&Source],
    hash: &str,
) -> Option<RolloutState> {
    let workload = inputs.workload.as_ref()?;
    let last = head.rollout_state.health.renewals.first();
    let is_new = hash != head.hash && last.is_none_or(|last| last.hash != hash);
    let are_secrets = !changed.is_empty() && changed.iter().all(|source| source.is_secret);
    if !(workload.can_wait() && is_new && are_secrets) || has_other_change_open(head, inputs) {
        return None;
    }
    let early = pods::new_proof(head, inputs).filter(|_| passes_early(rollout, head, inputs));
    let mut state = proofs::with(&head.rollout_state, early);
    let has_had_pods = |last: &Renewal| {
        proofs::with_any_code(head, &last.hash).is_some()
            || head.rollout_state.rejected(&last.hash).is_some()
            || (last.hash == head.hash && !pods::started(head, inputs).is_empty())
    };
    let renewals = &mut state.health.renewals;
    if last.is_some_and(|last| !has_had_pods(last)) {
        renewals.remove(0);
    }
    let renewal = Renewal {
        hash: hash.to_owned(),
        secrets: changed.iter().map(ToString::to_string).collect(),
    };
    renewals.insert(0, renewal);
    renewals.truncate(MAX_RENEWALS);
    Some(state)
}

/// Whether some pods lack a change that has not passed, and is no renewal.
fn has_other_change_open(head: &Head, inputs: &RolloutInputs) -> bool {
    let is_halted =
        halt::standing(head, inputs).is_some() || proofs::owed(head, inputs.code()).is_some();
    let is_accepted = is_proven(head, inputs)
        || of_head(head).is_some()
        || inputs.pods.staying_fixed().all(|row| row.has(head));
    is_halted || !is_accepted
}

fn is_proven(head: &Head, inputs: &RolloutInputs) -> bool {
    (inputs.code()).is_some_and(|code| proofs::of_content(head, &head.hash, code).is_some())
}

/// Whether the published renewal has been healthy for a third of its bake time.
fn passes_early(rollout: &Rollout, head: &Head, inputs: &RolloutInputs) -> bool {
    let sides = Sides::of(rollout, head, inputs);
    let has_known_code = (inputs.code()).is_some_and(|code| proofs::of_code(head, code).is_some());
    of_head(head).is_some()
        && has_known_code
        && !is_proven(head, inputs)
        && !matches!(sides.row, Row::Failing | Row::Outage)
        && sides.new_well_for >= Some((sides.needed / 3).max(Times::GRACE))
}

/// The renewal that has brought the published content.
#[must_use]
pub fn of_head(head: &Head) -> Option<&Renewal> {
    (head.rollout_state.health.renewals.first()).filter(|last| last.hash == head.hash)
}

/// Whether the published content is a routine renewal.
#[must_use]
pub fn is_routine(head: &Head) -> bool {
    let state = &head.rollout_state;
    let has_just_passed = |earlier: &&Renewal| {
        let passed_at = proofs::with_any_code(head, &earlier.hash).map(|proof| proof.at);
        state.rejected(&earlier.hash).is_none()
            && passed_at
                .is_some_and(|at| head.decided_at.duration_since(at).as_secs() < Times::RENEWALS)
    };
    let has_precedents = |secret: &String| {
        let earlier = state.health.renewals.iter().skip(1);
        let own = earlier.filter(|earlier| earlier.secrets.contains(secret));
        own.take(PRECEDENTS).filter(has_just_passed).count() == PRECEDENTS
    };
    state.rejected(&head.hash).is_none()
        && of_head(head).is_some_and(|renewal| renewal.secrets.iter().all(has_precedents))
}
