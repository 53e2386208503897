//! Takes `Ready` from a config whose change is published, and still does not run.

use kube_core::ResourceExt;
use quorate_crds::{DistributedConfig, head::Head};

use super::{
    ConditionSet,
    conditions::{reconciling, stalled},
};
use crate::{
    Reason,
    decide::{
        facts::{RolloutInputs, Times, words::name_list},
        releases::job_results,
    },
    observed::Pod,
};

/// Stalls a config whose Jobs keep failing with its change.
pub(super) fn with_jobs(conditions: ConditionSet, head: &Head) -> ConditionSet {
    let Some(jobs) = job_results::failures(head).filter(|_| conditions.reason == Reason::Published)
    else {
        return conditions;
    };
    let jobs = name_list(jobs.into_iter());
    stalled(
        Reason::JobsFailing,
        format!("the Jobs {jobs} have failed with it, and none has succeeded"),
    )
}

/// Stalls a config whose change a `subPath` hides from running containers. Right after the
/// publication a deploy tool only waits, since its release may be about to replace those pods.
pub(super) fn with_hidden_change(
    conditions: ConditionSet,
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> ConditionSet {
    if conditions.reason != Reason::Published || conditions.ready != Some(true) {
        return conditions;
    }
    let staying = || inputs.pods.staying_followers();
    let is_about_to_miss_it = |pod: &Pod| {
        let mut readers = pod.health.blind_readers();
        !inputs.is_for_restarts()
            && readers.any(|reader| {
                reader.config == config.name_any()
                    && reader.started_at < head.decided_at.as_second()
            })
    };
    let is_change = head.previous_hash.is_some() && head.restored.is_none();
    let is_fresh = inputs.seconds_since(head.decided_at).cast_signed() < Times::GRACE;
    if is_fresh && is_change && staying().any(is_about_to_miss_it) {
        reconciling(Reason::RestartNeeded, conditions.message)
    } else if staying().any(|pod| pod.health.misses_a_change()) {
        stalled(Reason::RestartNeeded, conditions.message)
    } else {
        conditions
    }
}
