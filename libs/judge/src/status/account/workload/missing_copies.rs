//! Says why the pods of a workload can get no copies, and what Quorate leaves undone meanwhile.

use super::Facts;
use crate::{
    Reason,
    decide::delivery::missing_copies::endanger_new_pods,
    observed::protections::CopyObstacle,
    status::account::{Advice, Reading},
};

/// The obstacle as a clause after "because".
pub(super) fn because(obstacle: &CopyObstacle) -> String {
    match obstacle {
        CopyObstacle::Quota { name, kind } => format!("the quota {name} has no room for {kind}"),
        CopyObstacle::SlowWrites => {
            "an admission webhook on Secrets or ConfigMaps is too slow".to_owned()
        }
        CopyObstacle::Refusal(answer) => format!("the API server refuses them: {answer}"),
    }
}

/// Adds the obstacle to a state in which the sources hold a change that the pods must not get, or
/// that waits for the history.
pub(super) fn explain(facts: &Facts<'_>, reading: Reading) -> Reading {
    let Some(obstacle) = &facts.inputs.protected.copy_obstacle else {
        return reading;
    };
    let because = because(obstacle);
    let clause = if endanger_new_pods(facts.head, facts.inputs) {
        format!(
            "a new pod would read the change, so Quorate replaces no serving pod: it can make no \
             copies, because {because}"
        )
    } else if facts.conditions.reason == Reason::AwaitingArchive {
        because
    } else {
        return reading;
    };
    let without_output = (reading.without_output.clone()).map(|plain| format!("{plain}; {clause}"));
    let quota = match obstacle {
        CopyObstacle::Quota { name, .. } => Some(name.clone()),
        CopyObstacle::SlowWrites | CopyObstacle::Refusal(_) => None,
    };
    let reading = reading.and(clause).quoting(without_output);
    reading.advising(Advice::MakeCopiesPossible(quota))
}
