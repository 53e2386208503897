//! Decides what to do with a config: a pure function of what was observed.
//!
//! [`decide`] chooses what is published. It goes through the list of named rules in `rules`, and
//! the first rule that applies ends the decision.
//!
//! For a protected workload, [`sources`] first says which content is desired, and admission asks
//! the same question for each new version of the pod template. [`plan`] then brings that content to
//! the workload.
//!
//! For a config with a Secret or an independent source, [`independent`] says which of its changes
//! are desired. Both leave out what the list of [`rejections`] blocks.
//!
//! The decision runs after every change and every restart, and depends on its arguments alone.
//! docs/design/architecture.md lists the modules below, whose imports run one way.

pub mod delivery;
pub mod facts;
pub mod independent;
pub mod logs;
mod next_head;
mod parts;
pub mod plan;
pub mod pods;
pub mod rejections;
pub mod releases;
pub mod rollout;

mod rules;
pub mod sources;
mod urgency;
pub mod verdict;

use quorate_crds::{DistributedConfigSpec, head::Head};

use self::facts::{Defaults, RolloutInputs};
pub use facts::{
    Action, ApplyOutcome, BlockReason, Decision, DecisionInput, Desired, NoOpReason, RestoreReason,
    Rule, inputs_hash, provenance_hash, rollout_of, secrets_hash,
};
pub use next_head::{NextHead, prunable_revisions};
pub use rules::decide;
pub use urgency::{had_pods, is_observed, is_urgent};
pub use verdict::good::good_revisions;

/// Applies what the published Secret records to the pods as they were listed: their usual exits,
/// their parts, and the time in which nobody saw them. Decisions and the status both need the
/// result.
pub fn interpret(inputs: &mut RolloutInputs, spec: &DistributedConfigSpec, head: Option<&Head>) {
    let rollout = rollout_of(spec);
    inputs.defaults = Defaults::of(spec, head);
    if let Some(head) = head {
        pods::usual_exits::classify(inputs, &rollout, head);
    }
    parts::assign(inputs, &rollout, head);
    pods::unseen::note_missed_readiness(inputs);
    pods::unseen::stop_deadlines(inputs);
    if let Some(head) = head {
        pods::unseen::mark_lapses(inputs, head);
        logs::forget_outdated(inputs, &rollout, head);
    }
}

#[cfg(test)]
pub(crate) mod tests;
