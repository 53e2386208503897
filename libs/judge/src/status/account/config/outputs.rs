//! Gives a config the state of the protected workload that tries its outputs.

use quorate_crds::WorkloadState as State;

use super::{About, Advice, Facts, Reading};
use crate::{
    Reason,
    status::outputs::{Standing, Verdict},
};

fn verdict<'a>(facts: &Facts<'a>) -> Option<Verdict<'a>> {
    Verdict::of(
        facts.config,
        &facts.delivery.delivery,
        facts.head()?.revision,
    )
}

/// Replaces the state of a config whose output a workload has stopped, or leaves to a person.
pub(super) fn explain(facts: &Facts<'_>, reading: Reading) -> Reading {
    let Some(verdict) = verdict(facts) else {
        return reading;
    };
    let cause = verdict.condition().1;
    let state = match verdict.standing {
        Standing::AwaitsPerson if reading.cause.as_ref() == Some(&cause) => State::Held,
        Standing::Retrying if facts.conditions.message == cause => {
            return Reading::new(State::Waiting, About::Current, &cause, None);
        }
        _ if facts.conditions.reason != Reason::OutputRejected => return reading,
        Standing::RolledBack => State::TakenBack,
        Standing::Held => State::Held,
        _ => State::Failing,
    };
    let advice = verdict.next_step().map_or_else(
        || Advice::SeeOther(verdict.workload.clone().into()),
        |next| Advice::Follow(next.clone()),
    );
    Reading::new(state, About::Current, &cause, advice).quoting(Some(verdict.outcome()))
}

/// Counts the pods of the workload, for a config that no sidecar reads.
pub(super) fn serving(facts: &Facts<'_>, sidecars: usize) -> Option<String> {
    let Verdict {
        workload, account, ..
    } = verdict(facts)?;
    (sidecars == 0).then(|| format!("{workload}: {}", account.serving))
}

/// Whether a workload has tried the published outputs, and no workload has stopped them.
pub(super) fn have_passed(facts: &Facts<'_>) -> bool {
    verdict(facts).is_some_and(|verdict| verdict.standing == Standing::Passed)
}

/// Whether protected workloads read the outputs.
pub(super) fn are_tried(facts: &Facts<'_>) -> bool {
    verdict(facts).is_some()
}
