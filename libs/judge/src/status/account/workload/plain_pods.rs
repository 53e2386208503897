//! Describes pods without copies: pods that await their first copies, and pods that have missed
//! their copies.

use quorate_crds::WorkloadState as State;

use super::Facts;
use crate::{
    decide::{
        delivery::{
            first_copies::{Delay, changed_sources},
            missing_copies::endanger_new_pods,
            strays::Strays,
        },
        facts::{proofs, words::name_list},
    },
    status::account::{About, Advice, Detail, Reading},
};

/// The state of a workload at rest that has yet to get its first copies.
pub(super) fn awaiting_copies(facts: &Facts<'_>) -> Option<Reading> {
    let delay = Delay::of(facts.head, facts.inputs, facts.restart)?;
    let reason = match delay {
        Delay::ChangedSources => {
            let sources: Vec<_> = changed_sources(facts.inputs)
                .map(ToString::to_string)
                .collect();
            match &sources[..] {
                [] => "it is not known what its pods have read".to_owned(),
                [only] => format!("{only} has changed since its pods started"),
                _ => format!(
                    "{} have changed since its pods started",
                    name_list(sources.iter().map(String::as_str))
                ),
            }
        }
        Delay::Outage(reason) => reason.to_owned(),
        Delay::Promised => "a restart was not safe when its protection began".to_owned(),
        Delay::UnreadyPods => "it is restarted when all its pods are ready".to_owned(),
        Delay::Turn => "only a few workloads are restarted at a time".to_owned(),
    };
    let is_proven = proofs::of_code(facts.head, &facts.workload.template.code).is_some();
    let waits = "so it waits for its next change or restart";
    let (state, cause) = match (delay.ends_by_itself(), is_proven) {
        (true, _) => (State::Waiting, reason),
        (false, true) => (
            State::Stable,
            format!("{reason}, {waits}; a bad change is rolled back all the same"),
        ),
        (false, false) => (
            State::Stable,
            format!("{reason}, {waits}; no content is known to be good until then"),
        ),
    };
    let advice = if delay == Delay::ChangedSources {
        Advice::CheckAndRestart
    } else {
        Advice::BeginNow
    };
    Some(Reading::new(state, About::Pods, &cause, advice).with(Detail::AwaitsCopies))
}

/// The state of a workload whose sources are in order again, while pods still run what they had.
pub(super) fn with_outdated_pods(facts: &Facts<'_>) -> Option<Reading> {
    let strays = Strays::of(facts.head, facts.inputs);
    let cause = "they started without copies, before the sources were last written";
    strays.run_other_content().then(|| {
        let advice = strays.need_a_person().then_some(Advice::DeleteStrays);
        Reading::new(State::Waiting, About::Pods, cause, advice).with(Detail::HasStrays)
    })
}

/// Names the pods that have missed their copies, and says what becomes of them.
pub(super) fn note_on_strays(facts: &Facts<'_>) -> Option<String> {
    let strays = Strays::of(facts.head, facts.inputs);
    let names = name_list(strays.all().map(|row| row.pod.name.as_str()));
    let remedy = if endanger_new_pods(facts.head, facts.inputs) {
        "but Quorate leaves them, because a new pod would get no copies either"
    } else if strays.need_a_person() {
        "so delete them when the workload can do without them"
    } else {
        "so Quorate replaces them one by one, as far as the other pods and a disruption budget \
         allow"
    };
    (!names.is_empty()).then(|| {
        format!(
            "these pods got no copies and may have a change that is kept from the workload, \
             {remedy}: {names}"
        )
    })
}
