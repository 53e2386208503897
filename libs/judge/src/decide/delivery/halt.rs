//! Decides how long a Deployment waits with its first new pods.
//!
//! A *halt* is an ordinary stalled rollout: the wait is not lifted, so the old pods stay.
//! Guarantees that nothing waits if the old pods had failed before the change, and none works.

use quorate_crds::{FailedRelease, Rollout, Stall, head::Head};

use super::renewals;
use crate::{
    decide::{
        facts::{RolloutInputs, Times, proofs},
        pods::{
            self, Row, Sides, old_pods,
            stage::{is_at_work, ready_for},
        },
    },
    observed::{Part, Pod},
};

/// The failure of the workload's present template, even if its content was taken back since.
#[must_use]
pub fn failure<'a>(head: &'a Head, inputs: &RolloutInputs) -> Option<&'a FailedRelease> {
    let template = inputs.workload.as_ref()?.template.digest();
    let failure = head.rollout_state.health.failed_release.as_ref();
    failure.filter(|failure| failure.template == template)
}

/// The failure of the template with this digest, while it keeps a revision baking.
#[must_use]
pub fn of_template<'a>(head: &'a Head, template: &str) -> Option<&'a FailedRelease> {
    let state = &head.rollout_state;
    state.health.failed_release.as_ref().filter(|failure| {
        let is_baking = failure.revision == head.revision && state.baking_since.is_some();
        is_baking && failure.template == template
    })
}

/// The same for the workload's present template.
#[must_use]
pub fn standing<'a>(head: &'a Head, inputs: &RolloutInputs) -> Option<&'a FailedRelease> {
    of_template(head, &inputs.workload.as_ref()?.template.digest())
}

/// What the head that follows `before` remembers of a halt, which may begin or end with it.
#[must_use]
pub fn next_stall(before: &Head, head: &Head, inputs: &RolloutInputs) -> Option<Box<Stall>> {
    let code = inputs.code();
    if head.rollout_state.baking_since.is_none()
        || (inputs.control.retry == Some(before.revision) && head.revision > before.revision)
    {
        return None;
    }
    let known = proofs::owed(before, code);
    let Some(failed) = [head, before]
        .into_iter()
        .find(|head| standing(head, inputs).is_some())
    else {
        return known.cloned().map(Box::new);
    };
    let failing = inputs.gates.iter().filter(|(_, gate)| gate.failures > 0);
    let of_logs = inputs.logs.harm().map(|_| Rollout::LOG_GATE.to_owned());
    let earlier = known.into_iter().flat_map(|known| &known.gates);
    Some(Box::new(Stall {
        code: code?.clone(),
        hash: failed.hash.clone(),
        since: known
            .map(|known| known.since)
            .or(failed.rollout_state.baking_since)?,
        gates: failing
            .map(|(name, _)| name)
            .chain(earlier)
            .cloned()
            .chain(of_logs)
            .collect(),
    }))
}

/// Whether a pod spec that was halted has yet to pass its new trial.
fn is_stalled(sides: &Sides, head: &Head, inputs: &RolloutInputs) -> bool {
    sides.row != Row::Passed && !sides.old.is_lost() && proofs::owed(head, inputs.code()).is_some()
}

/// Whether the workload can be halted, and has old pods to keep. A ReplicaSet that has just lost
/// its pods makes others.
#[must_use]
pub fn is_possible(head: &Head, inputs: &RolloutInputs) -> bool {
    inputs.workload.as_ref().is_some_and(|workload| {
        let mut old =
            (workload.versions.iter()).filter(|version| version.template != workload.template);
        workload.can_halt()
            && (!old_pods(head, inputs).is_empty() || old.any(|version| !version.is_scaled_down))
    })
}

/// Whether old pods serve, and can take all traffic. They can during the first batch, which leaves
/// as many as the strategy demands, and later for as long as they are the majority or half of the
/// replicas. Scaling adds pods to both versions, and leaves at least that half.
#[must_use]
pub fn can_do_without_new_pods(sides: &Sides, head: &Head, inputs: &RolloutInputs) -> bool {
    let (old, new) = (old_pods(head, inputs), pods::started(head, inputs));
    let demanded = (inputs.workload.as_ref()).map_or(0, |workload| {
        workload
            .batch
            .min_available
            .min(workload.state.desired.div_ceil(2))
    });
    is_possible(head, inputs)
        && sides.old_failing_for.is_none()
        && old.iter().any(|pod| is_at_work(pod))
        && old.len() >= demanded.min(new.len())
}

/// The new pods to evict: those of a closed canary, and any that is about to outlast the longest
/// wait of a release that must not go on. Its successor begins that wait anew.
#[must_use]
pub fn pods_to_evict<'a>(sides: &Sides, head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    let deployment = (inputs.workload.as_ref()).filter(|workload| !workload.is_set());
    let (failure, wait) = (standing(head, inputs), deployment.and_then(|of| of.wait));
    let Some(wait) =
        wait.filter(|wait| wait.seconds > 0 && head.rollout_state.baking_since.is_some())
    else {
        return Vec::new();
    };
    let can_spare_them = can_do_without_new_pods(sides, head, inputs);
    let is_closed = can_spare_them && failure.is_some_and(|failure| failure.is_closed);
    let fail_alike = sides.row == Row::Outage
        && old_pods(head, inputs)
            .iter()
            .filter(|pod| pod.ready)
            .count()
            >= pods::started(head, inputs).len();
    let is_stalled = is_stalled(sides, head, inputs);
    let must_stay = fail_alike
        || (can_spare_them && (failure.is_some() || is_stalled || sides.row == Row::Failing));
    let is_due = |pod: &&Pod| {
        let has_run = pod.health.start.running_since.is_some();
        (is_closed && has_run)
            || (must_stay && ready_for(pod, inputs.now) >= Some(wait.last_moment()))
    };
    let new = (inputs.pods.staying_fixed()).filter(|row| {
        row.is_current() && (row.has(head) || (is_stalled && !inputs.is_proven(row, head)))
    });
    new.map(|row| &row.pod).filter(is_due).collect()
}

/// The pods to delete, so that their successors run. While a halt stands, one is enough to compare.
#[must_use]
pub fn pods_to_free<'a>(head: &Head, inputs: &'a RolloutInputs) -> Vec<&'a Pod> {
    let count = match standing(head, inputs) {
        Some(failure) if failure.is_closed => 0,
        Some(_) if is_possible(head, inputs) => pods::started(head, inputs).is_empty().into(),
        _ => usize::MAX,
    };
    // The controller removes those of an earlier canary when the next one comes.
    let is_of_next_canary = |pod: &Pod| {
        let workload = inputs.workload.as_ref()?;
        let version = workload.version_of(pod.health.origin.as_ref()?)?;
        Some(version.template == workload.template && version.hash() == Some(&head.hash))
    };
    let is_stalled = proofs::owed(head, inputs.code()).is_some();
    let may_run = |pod: &&Pod| !is_stalled || is_of_next_canary(pod) != Some(false);
    inputs
        .pods
        .playing(Part::ShutOut)
        .map(|row| &row.pod)
        .filter(may_run)
        .take(count)
        .collect()
}

/// Whether the first pods with this content and this pod spec are going to be a canary.
#[must_use]
pub fn is_trial(head: &Head, (hash, code): (&str, &str), tries_code: bool) -> bool {
    let is_new_code = proofs::of_code(head, code).is_none();
    let is_change = hash != head.hash || head.rollout_state.baking_since.is_some();
    let is_routine = hash == head.hash && !is_new_code && renewals::is_routine(head);
    proofs::of_content(head, hash, code).is_none()
        && !is_routine
        && (is_change || (tries_code && is_new_code))
}

/// The `minReadySeconds` that a Deployment is to have. It is short at first, so that an operator
/// that dies costs little. Nothing waits on the way back to what has worked.
#[must_use]
pub fn canary_wait(sides: &Sides, head: &Head, inputs: &RolloutInputs) -> Option<i64> {
    let workload = inputs.workload.as_ref()?;
    let (limit, first) = (workload.wait?.limit, sides.needed + Times::WAIT_MARGIN);
    let ages =
        (pods::started(head, inputs).into_iter()).filter_map(|new| ready_for(new.pod, inputs.now));
    let is_running_out = ages.max() >= Some(first - Times::WAIT_RENEWAL);
    Some(match sides.row {
        _ if standing(head, inputs).is_some() || is_stalled(sides, head, inputs) => limit,
        _ if sides.old.is_lost()
            || !is_trial(head, (&head.hash, &workload.template.code), false) =>
        {
            0
        }
        Row::Passed | Row::Cure => 0,
        Row::Open if !is_running_out => first.min(limit),
        Row::Open | Row::Failing | Row::Outage => limit,
    })
}
