//! Decides when a workload gets the `minReadySeconds` that its trial asks for.

use quorate_crds::{RestartState, RestartStatus};

use super::{
    halt, missing_copies,
    set_wait::SetWait,
    settle_time,
    stamp::{Restart, Stamp},
};
use crate::decide::{
    facts::{PodRow, Times},
    pods::Sides,
};

const fn of_set<'a>(facts: &Restart<'a>, sides: &'a Sides) -> SetWait<'a> {
    SetWait {
        head: facts.head,
        workload: facts.workload,
        inputs: facts.inputs,
        sides,
    }
}

/// Whether the stamp of a pending restart waits for the pods of a set to become old enough.
#[must_use]
pub fn awaits_older_pods(facts: &Restart<'_>, sides: &Sides, restart: &RestartStatus) -> bool {
    let patience = settle_time(facts.spec).seconds() + Times::AGEING;
    facts.inputs.seconds_since(restart.since.0) < patience && of_set(facts, sides).has_only_to_age()
}

/// The wait that the workload is to have after the next write; `None` if the field is somebody
/// else's.
#[must_use]
pub fn next(
    facts: &Restart<'_>,
    sides: &Sides,
    (restart, stamp): (&RestartStatus, Option<&Stamp>),
) -> Option<i64> {
    if !facts.workload.is_set() {
        let wanted = halt::canary_wait(sides, facts.head, facts.inputs)?;
        return timely(facts, wanted, (restart, stamp));
    }
    let set = of_set(facts, sides);
    let wanted = timely(facts, set.wanted(), (restart, stamp))?;
    let due = stamp.filter(|stamp| stamp.due_in.is_zero());
    Some(set.confine(wanted, due.map(|stamp| stamp.value.as_str())))
}

/// A Deployment passes `minReadySeconds` on to the ReplicaSet of its present template, which keeps
/// it. Young pods of that ReplicaSet then count as unavailable, and are the first that the next
/// rollout ends. So only a template with the published content gets a longer wait, and no wait
/// begins for a rollout that has replaced all pods, as it may have while protection was off.
fn timely(
    facts: &Restart<'_>,
    wanted: i64,
    (restart, stamp): (&RestartStatus, Option<&Stamp>),
) -> Option<i64> {
    let Restart {
        head,
        workload,
        inputs,
        ..
    } = *facts;
    let present = workload.wait?.seconds;
    let content = workload.current().and_then(|version| version.hash());
    let has_head = restart.state != RestartState::Pending
        && content.is_none_or(|content| *content == head.hash);
    let has_rolled_out = present == 0
        && workload.state.is_uniform
        && inputs.pods.staying_fixed().any(|row| row.pod.ready);
    // The workload is left with a rejected template, so it must not go on with that.
    let lacks_way_back =
        restart.state == RestartState::Pending && missing_copies::endanger_new_pods(head, inputs);
    Some(match stamp {
        Some(stamp) if stamp.due_in.is_zero() => wanted,
        None if lacks_way_back && present > 0 => workload.wait?.limit,
        _ if stamp.is_some() || (present > 0 && is_ahead_of_head(facts)) => present,
        _ if has_head && !has_rolled_out => wanted,
        _ => wanted.min(present),
    })
}

/// Whether admission has set the wait of a release whose content may be about to be published. The
/// first pod fixes that content, and in a set that pod has to wait for the end of an old one.
fn is_ahead_of_head(facts: &Restart<'_>) -> bool {
    let (workload, inputs) = (facts.workload, facts.inputs);
    let is_recent = |at| inputs.seconds_since(at).cast_signed() < Times::GRACE;
    match workload
        .current()
        .and_then(|version| version.content.as_ref())
    {
        Some((hash, _)) if *hash == facts.head.hash => false,
        _ if is_recent(workload.template_seen_at) => true,
        _ if !workload.is_set() => false,
        Some((_, fixed_at)) => is_recent(*fixed_at),
        None => workload.can_wait() && !inputs.pods.fixed().any(PodRow::is_current),
    }
}
