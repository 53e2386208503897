//! Describes an ordered StatefulSet whose members wait for each other. Its controller replaces no
//! member above one that is not ready, and that one may be waiting for those above it.

use super::Facts;
use crate::{
    decide::{
        delivery::replace::ordinal,
        facts::{PodRow, Times, rollout_of, words::name_list},
        pods::{Stage, stage::running_for, starts},
    },
    observed::Succession,
    status::account::{Advice, Reading},
};

/// Adds the members that keep crashing on a version that has been replaced, and the way out.
pub(super) fn explain(facts: &Facts<'_>, reading: Reading) -> Reading {
    let members = || facts.inputs.pods.staying_fixed();
    let expected = |row: &PodRow| {
        let starts = starts(&rollout_of(&facts.config.spec), facts.head, facts.inputs);
        starts.expected(&row.pod).min(Times::STRAY)
    };
    let is_waiting = |row: &&PodRow| {
        facts.workload.state.succession == Succession::Ordered
            && row.is_current()
            && Stage::of(&row.pod) == Stage::Starting
            && running_for(&row.pod) >= expected(row)
    };
    let unready = members().filter(|row| !row.pod.ready);
    let Some(lowest) = unready
        .min_by_key(|row| ordinal(&row.pod))
        .filter(is_waiting)
    else {
        return reading;
    };
    let crashing = members().filter(|row| !row.is_current() && Stage::of(&row.pod).is_broken());
    let (names, waiting) = (
        name_list(crashing.map(|row| row.pod.name.as_str())),
        &lowest.pod.name,
    );
    if names.is_empty() {
        return reading;
    }
    let cause = format!(
        "these members keep crashing on a version that has been replaced, and get no successors \
         until {waiting} is ready: {names}"
    );
    (reading.and(cause)).advising(Advice::StartMembersTogether(waiting.clone()))
}
