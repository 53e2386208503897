//! Gives a config the verdict of the protected Deployment whose release has come with its change.
//!
//! Such a Deployment judges its first new pods by itself. When it halts, it may end those pods
//! before the config's own gates have an answer, and the config would wait for them in vain.

use quorate_crds::{ActiveRollout, head::Head};

use super::change::Change;
use crate::{
    decide::facts::{DecisionInput, Verdict},
    observed::protections::Guard,
};

/// The verdict on a candidate whose release was halted during its trial.
#[must_use]
pub fn verdict_of_halt(
    context: &DecisionInput<'_>,
    head: &Head,
    active: &ActiveRollout,
) -> Option<Verdict> {
    let proposed_at = Change::of(context, head).proposed_at();
    let releases = &head.rollout_state.health.releases;
    context.inputs.guards.iter().find_map(|(workload, guard)| {
        let Guard::Halted(failure) = guard else {
            return None;
        };
        let came_with_it = releases.get(workload)?.tries(&active.proposal.hash);
        (came_with_it && failure.failed_at >= Some(proposed_at)).then(|| Verdict {
            cause: failure.cause,
            reason: format!("the release of {workload} is halted: {}", failure.reason),
        })
    })
}
